//! Native asynchronous I/O.

use crate::sys_support::*;

cases![
    contexts,
    buffered_transfers_end_within_the_call,
    direct_transfers_and_syncs,
    invalid_blocks,
    polls_and_cancellation,
    a_pipe_blocks_the_submission,
    waits_and_signals,
    the_program_reads_the_ring,
];

const READ: u16 = 0;
const WRITE: u16 = 1;
const SYNC: u16 = 2;
const DATA_SYNC: u16 = 3;
const POLL: u16 = 5;
const READ_VECTOR: u16 = 7;
const WRITE_VECTOR: u16 = 8;
const WITH_COUNTER: u32 = 1;
const WITH_PRIORITY: u32 = 2;
const IO_PGETEVENTS: i64 = 333;

unsafe fn context() -> usize {
    let mut id = 0usize;
    assert_eq!(syscall(SYS_io_setup, 8, &raw mut id), 0);
    id
}

unsafe fn block(opcode: u16, fd: i32, address: usize, length: u64, offset: i64) -> iocb {
    let mut block: iocb = zeroed();
    block.aio_lio_opcode = opcode;
    block.aio_fildes = fd as u32;
    block.aio_buf = address as u64;
    block.aio_nbytes = length;
    block.aio_offset = offset;
    block
}

fn with(mut block: iocb, change: impl Fn(&mut iocb)) -> iocb {
    change(&mut block);
    block
}

unsafe fn page(byte: u8) -> usize {
    let page = mmap(null_mut(), 8_192, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    memset(page, byte.into(), 8_192) as usize
}

unsafe fn submit(context: usize, blocks: &mut [iocb]) -> i64 {
    blocks.iter_mut().zip(0..).for_each(|(block, number)| block.aio_data = number);
    let pointers = Vec::from_iter(blocks.iter_mut().map(std::ptr::from_mut));
    syscall(SYS_io_submit, context, pointers.len(), pointers.as_ptr())
}

/// Prints the number and the result of each event.
unsafe fn events(context: usize, least: i64, millis: i64) {
    let mut events = [[0i64; 4]; 8];
    let count = syscall(SYS_io_getevents, context, least, events.len(), events.as_mut_ptr(), &nanos(millis));
    show("events", count);
    let mut results =
        Vec::from_iter(events[..count.max(0) as usize].iter().map(|event| (event[0], event[2])));
    results.sort_unstable();
    say("results", results);
}

unsafe fn perform(label: &str, context: usize, block: iocb) {
    let count = submit(context, &mut [block]);
    show(label, count);
    events(context, count.max(0), 9_000);
}

unsafe fn contexts() {
    for (count, mut id) in [(0, 0usize), (1, 1), (u32::MAX / 4, 0)] {
        show("setup", syscall(SYS_io_setup, count, &raw mut id));
    }
    show("no address", syscall(SYS_io_setup, 1, 0usize));
    let id = context();
    say(
        "is counted",
        std::fs::read_to_string("/proc/sys/fs/aio-nr").unwrap().trim().parse::<u32>().unwrap() >= 8,
    );
    show("nothing", submit(id, &mut []));
    show("negative", syscall(SYS_io_submit, id, -1i64, 0usize));
    show("no array", syscall(SYS_io_submit, id, 1i64, 0usize));
    events(id, 9, 0);
    events(id, -1, 0);
    let waiter = std::thread::spawn(move || events(id, 1, 9_000));
    settle();
    let destroyed = syscall(SYS_io_destroy, id);
    waiter.join().unwrap();
    show("destroy", destroyed);
    show("again", syscall(SYS_io_destroy, id));
    show("submit", submit(id, &mut []));
    events(context(), 0, 0);
}

unsafe fn buffered_transfers_end_within_the_call() {
    let (id, fd) = (context(), file("f", b"0123456789"));
    let mut parts = [*b"ab", *b"cd"];
    let vectors = parts.each_mut().map(|part| vector(part));
    let mut blocks = [
        block(WRITE_VECTOR, fd, vectors.as_ptr() as usize, 2, 1),
        with(block(WRITE, fd, page(b'x'), 2, 0), |block| block.aio_rw_flags = RWF_APPEND | RWF_DSYNC),
        block(READ_VECTOR, fd, vectors.as_ptr() as usize, 2, 9),
        block(READ, fd, page(0), 5, 99),
        block(READ, fd, 8, 5, 0),
        block(WRITE, fd, 0, 0, 0),
    ];
    show("submit", submit(id, &mut blocks));
    contents("f");
    say("read", parts);
    show("position", lseek(fd, 0, SEEK_CUR));
    show("no room for events", syscall(SYS_io_getevents, id, 1i64, 1i64, 8usize, 0usize));
    events(id, 0, 0);
}

unsafe fn direct_transfers_and_syncs() {
    let (id, counter) = (context(), eventfd(0, 0));
    let fd = open_with("f", O_CREAT | O_RDWR | O_DIRECT);
    let write = block(WRITE, fd, page(b'x'), 4_096, 0);
    perform("would wait", id, with(write, |block| block.aio_rw_flags = RWF_NOWAIT));
    for flags in [0, RWF_DSYNC, RWF_SYNC, RWF_APPEND, RWF_HIPRI] {
        perform("write", id, with(write, |block| block.aio_rw_flags = flags));
    }
    perform("unaligned", id, block(WRITE, fd, page(0), 100, 0));
    let to = page(0);
    perform("read", id, block(READ, fd, to, 8_192, 4_096));
    say("byte", *(to as *const u8));
    perform("directory", id, block(SYNC, open_with(".", O_RDONLY), 0, 0, 0));
    let mut blocks = [write, block(SYNC, fd, 0, 0, 0), block(DATA_SYNC, fd, 0, 0, 0)];
    for block in &mut blocks {
        block.aio_flags = WITH_COUNTER;
        block.aio_resfd = counter as u32;
    }
    show("submit", submit(id, &mut blocks));
    let other = dup(fd);
    close(fd);
    events(id, 3, 9_000);
    settle();
    get("counter", counter, 8);
    submit(id, &mut [block(WRITE, other, page(b'y'), 4_096, 0)]);
    show("destroy", syscall(SYS_io_destroy, id));
    get("has waited", open_with("f", O_RDONLY), 1);
}

unsafe fn invalid_blocks() {
    let (id, fd, buffer) = (context(), file("f", b"text"), page(0));
    let read = block(READ, fd, buffer, 4, 0);
    for (label, block) in [
        ("opcode", block(6, fd, 0, 0, 0)),
        ("descriptor", block(READ, 99, buffer, 1, 0)),
        ("mode", block(WRITE, open_with("f", O_RDONLY), buffer, 1, 0)),
        ("directory", block(READ, open_with(".", O_RDONLY), buffer, 1, 0)),
        ("offset", block(READ, fd, buffer, 1, -1)),
        ("length", block(READ, fd, buffer, u64::MAX, 0)),
        ("vector", block(READ_VECTOR, fd, 8, 1, 0)),
        ("long vector", block(READ_VECTOR, fd, buffer, 1_025, 0)),
        ("sync of a range", block(SYNC, fd, 0, 1, 0)),
        ("sync of a pipe", block(SYNC, new_pipe(0).1, 0, 0, 0)),
        ("write to a counter", block(WRITE, eventfd(0, 0), buffer, 8, 0)),
        ("offset of a socket", block(WRITE, pair(SOCK_STREAM).0, buffer, 1, 1)),
        ("events", block(POLL, fd, 1 << 16, 0, 0)),
        ("flags", with(read, |block| block.aio_rw_flags = 1 << 30)),
        ("unknown flag", with(read, |block| block.aio_flags = 64)),
        ("counter", with(read, |block| (block.aio_flags, block.aio_resfd) = (WITH_COUNTER, fd as u32))),
        ("priority", with(read, |block| (block.aio_flags, block.aio_reqprio) = (WITH_PRIORITY, 1))),
    ] {
        perform(label, id, block);
    }
    show("the second", submit(id, &mut [read, block(READ, 99, 0, 0, 0), read]));
}

unsafe fn polls_and_cancellation() {
    let (id, (from, to)) = (context(), new_pipe(0));
    let mut blocks = [block(POLL, from, POLLIN as usize, 0, 0); 2];
    show("submit", submit(id, &mut blocks));
    events(id, 1, 10);
    let cancel = || show("cancel", syscall(SYS_io_cancel, id, blocks.as_ptr(), page(0)));
    cancel();
    events(id, 1, 9_000);
    cancel();
    let writer = std::thread::spawn(move || {
        settle();
        put(to, b"x")
    });
    let mut event = [0i64; 4];
    show("ready", syscall(SYS_io_getevents, id, 1i64, 1i64, &raw mut event, 0usize));
    say("event", (event[1] == &raw const blocks[1] as i64, event[2] as i16 & POLLIN));
    writer.join().unwrap();
    perform("at once", id, block(POLL, to, POLLOUT as usize, 0, 0));
    submit(id, &mut [block(POLL, to, POLLIN as usize, 0, 0)]);
    close(to);
    ready("is still open", from);
    show("destroy", syscall(SYS_io_destroy, id));
    settle();
    ready("is closed", from);
}

unsafe fn alarm_soon() {
    extern "C" fn ignore(_: c_int) {}
    signal(SIGALRM, ignore as *const () as usize);
    syscall(SYS_setitimer, ITIMER_REAL, &[micros(0), micros(60)], 0usize);
}

unsafe fn a_pipe_blocks_the_submission() {
    let (id, (from, to)) = (context(), new_pipe(0));
    let read = block(READ, from, page(0), 9, 0);
    alarm_soon();
    perform("interrupted", id, read);
    std::thread::spawn(move || {
        settle();
        put(to, b"abc")
    });
    show("submit", submit(id, &mut [read]));
    events(id, 0, 0);
    nonblocking(from);
    perform("empty", id, read);
}

unsafe fn waits_and_signals() {
    let (id, began) = (context(), Instant::now());
    let read = block(READ, file("f", b"text"), page(0), 4, 0);
    submit(id, &mut [read]);
    events(id, 2, 30);
    took_at_least(began, 30);
    submit(id, &mut [read]);
    for _ in 0..2 {
        alarm_soon();
        events(id, 2, 9_000);
    }
    let blocked = 1u64 << (SIGALRM - 1);
    for size in [4, 8] {
        alarm_soon();
        let mask = [&raw const blocked as usize, size];
        show("masked", syscall(IO_PGETEVENTS, id, 1i64, 1i64, page(0), &nanos(120), &mask));
    }
}

unsafe fn the_program_reads_the_ring() {
    let id = context();
    let header = id as *mut [u32; 8];
    let read = block(READ, file("f", b"text"), page(0), 4, 0);
    for _ in 0..2 {
        while submit(id, &mut [read]) == 1 {}
        code("full", errno());
        let [_, slots, head, tail, constants @ ..] = header.read_volatile();
        say("header", (constants, (tail + slots - head) % slots >= 8));
        say("result", (id as *const [i64; 4]).add(1 + head as usize).read_volatile()[2]);
        (&raw mut (*header)[2]).write_volatile(tail);
        events(id, 0, 0);
    }
}
