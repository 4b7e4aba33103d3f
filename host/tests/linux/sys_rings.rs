//! `io_uring(7)`.

use crate::sys_support::*;
use io_uring::opcode::*;
use io_uring::squeue::{Entry, Flags};
use io_uring::types::{CancelBuilder, DestinationSlot, Fd, Fixed, SubmitArgs, TimeoutFlags, Timespec};
use io_uring::{IoUring, Probe};
use std::os::fd::AsRawFd;

cases![
    sizes_and_flags_of_the_setup,
    modes_of_a_ring,
    deferred_completions_need_a_call,
    what_breaks_a_link,
    an_invalid_entry_ends_the_submission,
    files_by_path,
    arguments_are_copied_at_the_submission,
    timeouts,
    cancellation,
    polls,
    a_drain_waits_for_all_before_it,
    overflow_and_notification,
    registered_files_and_buffers,
    provided_buffers,
    sockets,
    splices,
    operations_outlast_the_mappings_of_their_ring
];

const HERE: Fd = Fd(AT_FDCWD);
const LINK: Flags = Flags::IO_LINK;
/// A time in milliseconds that no case waits for.
const NEVER: u64 = 20_000;

/// A ring whose operations have the user data 1, 2, 3, ..
struct Ring(IoUring, u64);

impl Ring {
    fn new() -> Self {
        Ring(IoUring::new(16).unwrap(), 0)
    }

    unsafe fn submit(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.1 += 1;
            self.0.submission().push(&entry.clone().user_data(self.1)).unwrap();
        }
        io("submitted", self.0.submit());
    }

    /// Waits for completions, and returns them in the order of their operations.
    fn reap(&mut self, count: usize) -> Vec<(u64, i32, u32)> {
        let (mut all, limit) = (Vec::new(), Timespec::new().sec(5));
        while all.len() < count
            && self.0.submitter().submit_with_args(1, &SubmitArgs::new().timespec(&limit)).is_ok()
        {
            all.extend(self.0.completion().map(|entry| (entry.user_data(), entry.result(), entry.flags())));
        }
        all.sort_by_key(|(user_data, ..)| *user_data);
        all
    }

    fn expect(&mut self, label: &str, count: usize) {
        say(label, self.reap(count));
    }

    unsafe fn run(&mut self, label: &str, entries: &[Entry]) {
        self.submit(entries);
        self.expect(label, entries.len());
    }

    unsafe fn result(&mut self, entry: Entry) -> i32 {
        self.submit(&[entry]);
        self.reap(1)[0].1
    }
}

fn room() -> *mut u8 {
    vec![0u64; 64].leak().as_mut_ptr().cast()
}

fn after(millis: u64) -> *const Timespec {
    Box::leak(Box::new(Duration::from_millis(millis).into()))
}

fn nop() -> Entry {
    Nop::new().build()
}

fn reading(fd: i32, length: u32) -> Entry {
    Read::new(Fd(fd), room(), length).build()
}

/// Sets one byte of an entry.
unsafe fn patched(mut entry: Entry, offset: usize, value: u8) -> Entry {
    (&raw mut entry).cast::<u8>().add(offset).write(value);
    entry
}

fn outcome<T>(label: &str, result: std::io::Result<T>) {
    code(label, result.err().and_then(|error| error.raw_os_error()).unwrap_or(0));
}

unsafe fn sizes_and_flags_of_the_setup() {
    let sizes = [(0, 0, 0), (5, 0, 0), (40_000, 0, 0), (8, 8, 8), (8, 4, 8), (8, 100, 8)];
    for (entries, completions, flags) in
        sizes.into_iter().chain([2, 8, 9, 12, 13, 30].map(|bit| (4, 0, 1 << bit)))
    {
        let mut parameters = [0u32; 30];
        (parameters[1], parameters[2]) = (completions, flags);
        ok("setup", syscall(SYS_io_uring_setup, entries, &mut parameters));
        say("sizes", &parameters[..2]);
    }
    let ring = Ring::new();
    for (fd, flags) in [(900, 0), (1, 0), (ring.0.as_raw_fd(), 1 << 20)] {
        show("enter", syscall(SYS_io_uring_enter, fd, 0, 0, flags, 0usize, 0usize));
    }
    let mut probe = Probe::new();
    outcome("probe", ring.0.submitter().register_probe(&mut probe));
    say("supported", [PollAdd::CODE, Statx::CODE, 200].map(|code| probe.is_supported(code)));
}

unsafe fn modes_of_a_ring() {
    let mut polled = Ring(IoUring::builder().setup_sqpoll(1).build(4).unwrap(), 0);
    polled.0.submission().push(&nop()).unwrap();
    polled.expect("polled", 1);
    let mut ring = Ring(IoUring::builder().setup_r_disabled().setup_single_issuer().build(4).unwrap(), 0);
    outcome("disabled", ring.0.submit());
    (0..2).for_each(|_| outcome("enable", ring.0.submitter().register_enable_rings()));
    std::thread::scope(|scope| _ = scope.spawn(|| ring.submit(&[nop()])));
    let mut submitter = ring.0.submitter();
    outcome("register", submitter.register_ring_fd());
    io("registered", submitter.submit_and_wait(1));
    outcome("unregister", submitter.unregister_ring_fd());
}

unsafe fn deferred_completions_need_a_call() {
    let ring = IoUring::builder().setup_single_issuer().setup_defer_taskrun().setup_taskrun_flag().build(4);
    let (mut ring, (reader, writer)) = (Ring(ring.unwrap(), 0), new_pipe(0));
    ring.submit(&[reading(reader, 9), nop()]);
    put(writer, b"x");
    settle();
    say("posted", ring.0.completion().len());
    say("flag", ring.0.submission().taskrun());
    ring.expect("asked for", 2);
    say("flag", ring.0.submission().taskrun());
}

unsafe fn what_breaks_a_link() {
    let (mut ring, fd) = (Ring::new(), file("f", b"abc"));
    let firsts = [
        ("whole read", reading(fd, 3)),
        ("short read", reading(fd, 9)),
        ("closed", reading(900, 1)),
        ("sync of a closed file", Fsync::new(Fd(900)).build()),
        ("open", OpenAt::new(HERE, path("missing")).build()),
        ("timeout", Timeout::new(after(1)).build()),
        ("delay", Timeout::new(after(1)).flags(TimeoutFlags::ETIME_SUCCESS).build()),
    ];
    for (label, first) in firsts {
        ring.run(label, &[first.clone().flags(LINK), nop().flags(LINK), nop(), nop()]);
        ring.run("hard link", &[first.flags(Flags::IO_HARDLINK), nop()]);
    }
    // Linux 7.3 breaks a soft link at these errors, whereas earlier versions and the model continue it.
    let disputed = [
        ("sync of a pipe", Fsync::new(Fd(new_pipe(0).0)).build()),
        ("unlink", UnlinkAt::new(HERE, path("missing")).build()),
        ("statx", Statx::new(HERE, path("missing"), room().cast()).build()),
        ("shutdown", Shutdown::new(Fd(stream()), SHUT_WR).build()),
    ];
    for (label, first) in disputed {
        ring.run(label, &[first.flags(Flags::IO_HARDLINK), nop()]);
    }
    for length in [3, 9] {
        ring.submit(&[reading(fd, length).flags(LINK | Flags::SKIP_SUCCESS), nop()]);
        ring.expect("skipping", 1);
    }
}

unsafe fn an_invalid_entry_ends_the_submission() {
    let (mut ring, sync) = (Ring::new(), Fsync::new(Fd(file("f", b""))).build());
    for (offset, value) in [(0, 200), (1, 128), (1, 32), (2, 1), (16, 1), (28, 2), (42, 1)] {
        ring.run("invalid", &[nop().flags(LINK), patched(sync.clone(), offset, value), nop()]);
    }
    ring.run("timeout without a link", &[LinkTimeout::new(after(1)).build()]);
}

unsafe fn files_by_path() {
    let (mut ring, mut about) = (Ring::new(), zeroed::<statx>());
    ring.run("mkdir", &[MkDirAt::new(HERE, path("d")).mode(0o755).build()]);
    let fd = Fd(ring.result(OpenAt::new(HERE, path("d/f")).flags(O_CREAT | O_RDWR).mode(0o600).build()));
    let chain = [
        Write::new(fd, b"abc".as_ptr(), 3).offset(u64::MAX).build(),
        Write::new(fd, b"de".as_ptr(), 2).offset(u64::MAX).rw_flags(RWF_DSYNC).build(),
        Fallocate::new(fd, 7).build(),
        Fsync::new(fd).build(),
        Close::new(fd).build(),
        RenameAt::new(HERE, path("d/f"), HERE, path("g")).build(),
        LinkAt::new(HERE, path("g"), HERE, path("h")).build(),
        SymlinkAt::new(HERE, path("h"), path("i")).build(),
        UnlinkAt::new(HERE, path("d")).flags(AT_REMOVEDIR).build(),
        Statx::new(HERE, path("i"), (&raw mut about).cast()).mask(STATX_BASIC_STATS).build(),
        reading(fd.0, 1),
    ];
    ring.run("chain", &chain.map(|entry| entry.flags(LINK)));
    say("status", (about.stx_size, about.stx_mode, about.stx_nlink));
    contents("i");
    ring.run("close the ring", &[Close::new(Fd(ring.0.as_raw_fd())).build()]);
}

unsafe fn arguments_are_copied_at_the_submission() {
    let (mut ring, (reader, writer), mut bytes) = (Ring::new(), new_pipe(O_NONBLOCK), [0; 2]);
    let (mut buffer, name) = (vector(&mut bytes), path("d"));
    ring.submit(&[
        Readv::new(Fd(reader), &buffer, 1).build().flags(LINK),
        MkDirAt::new(HERE, name).mode(0o700).build(),
    ]);
    (&raw mut buffer).write_volatile(zeroed());
    name.cast_mut().write(0);
    close(reader);
    put(writer, b"ab");
    say("posted at once", !ring.0.completion().is_empty());
    ring.expect("completed", 2);
    say("effects", (bytes, access(path("d"), F_OK)));
}

unsafe fn timeouts() {
    let (mut ring, (reader, writer)) = (Ring::new(), new_pipe(0));
    let long = || Timeout::new(after(NEVER));
    ring.run("removed", &[long().build(), TimeoutRemove::new(1).build(), TimeoutRemove::new(99).build()]);
    ring.run("updated", &[long().build(), TimeoutUpdate::new(4, after(1)).build()]);
    ring.run("counted", &[long().count(2).build(), nop(), nop()]);
    ring.run("in the past", &[long().flags(TimeoutFlags::ABS | TimeoutFlags::REALTIME).build()]);
    ring.submit(&[Timeout::new(after(1)).count(3).flags(TimeoutFlags::MULTISHOT).build()]);
    ring.expect("repeated", 3);
    for millis in [1, NEVER] {
        ring.run(
            "linked",
            &[reading(reader, 1).flags(LINK), LinkTimeout::new(after(millis)).build().flags(LINK), nop()],
        );
        put(writer, b"x");
    }
    for _ in 0..2 {
        outcome("wait", ring.0.submitter().submit_with_args(2, &SubmitArgs::new().timespec(&*after(1))));
        ring.submit(&[nop()]);
    }
}

unsafe fn cancellation() {
    let (mut ring, first, second) = (Ring::new(), new_pipe(0).0, eventfd(0, 0));
    ring.run(
        "by user data",
        &[reading(first, 1).flags(LINK), nop(), AsyncCancel::new(1).build(), AsyncCancel::new(99).build()],
    );
    ring.submit(&[
        reading(first, 1),
        reading(first, 1),
        reading(second, 8),
        Timeout::new(after(NEVER)).build(),
    ]);
    for selection in [CancelBuilder::fd(Fd(first)).all(), CancelBuilder::any()] {
        ring.submit(&[AsyncCancel2::new(selection).build()]);
        ring.expect("several", 3);
    }
    ring.submit(&[reading(first, 1)]);
    (0..2).for_each(|_| {
        outcome(
            "synchronous",
            ring.0.submitter().register_sync_cancel(None, CancelBuilder::user_data(ring.1)),
        )
    });
    ring.expect("synchronous", 1);
}

unsafe fn polls() {
    let (mut ring, (reader, writer)) = (Ring::new(), new_pipe(0));
    let polling = |fd| PollAdd::new(Fd(fd), (POLLIN | POLLOUT) as u32);
    ring.submit(&[polling(reader).multi(true).build(), polling(reader).build()]);
    for count in [2, 1] {
        put(writer, b"x");
        ring.expect("written", count);
    }
    ring.submit(&[PollRemove::new(1).build()]);
    ring.expect("removed", 2);
    ring.run("ready", &[writer, reader, file("f", b""), 900].map(|fd| polling(fd).build()));
    close(writer);
    ring.run("hung up", &[polling(reader).build()]);
}

unsafe fn a_drain_waits_for_all_before_it() {
    let (mut ring, (reader, writer)) = (Ring::new(), new_pipe(0));
    ring.submit(&[reading(reader, 1), nop().flags(Flags::IO_DRAIN), nop()]);
    settle();
    ready("ring", ring.0.as_raw_fd());
    put(writer, b"x");
    ring.expect("drained", 3);
}

unsafe fn overflow_and_notification() {
    let (mut ring, counter) = (Ring(IoUring::new(2).unwrap(), 0), eventfd(0, EFD_NONBLOCK));
    [1, counter, counter]
        .into_iter()
        .for_each(|fd| outcome("register", ring.0.submitter().register_eventfd(fd)));
    ring.submit(&[nop(), nop()]);
    get("counter", counter, 8);
    ready("ring", ring.0.as_raw_fd());
    (0..2).for_each(|_| outcome("unregister", ring.0.submitter().unregister_eventfd()));
    (0..3).for_each(|_| ring.submit(&[nop(), nop()]));
    say("overflow", ring.0.submission().cq_overflow());
    ring.expect("all", 8);
    say("overflow", ring.0.submission().cq_overflow());
    Ring::new().run("message", &[MsgRingData::new(Fd(ring.0.as_raw_fd()), 5, 77, None).build()]);
    ring.expect("message", 1);
}

unsafe fn registered_files_and_buffers() {
    let (mut ring, fd, memory) = (Ring::new(), file("f", b"abc"), room());
    let fixed = |file, length, buffer| ReadFixed::new(Fixed(file), memory, length, buffer).build();
    outcome("closed", ring.0.submitter().register_files(&[fd, 900]));
    for _ in 0..2 {
        outcome("files", ring.0.submitter().register_files(&[fd, -1, -1]));
        outcome(
            "buffers",
            ring.0.submitter().register_buffers(&[iovec { iov_base: memory.cast(), iov_len: 8 }]),
        );
    }
    close(fd);
    ring.run("read", &[fixed(0, 8, 0), fixed(1, 8, 0), fixed(9, 8, 0), fixed(0, 9, 0), fixed(0, 8, 1)]);
    let opening = |slot| OpenAt::new(HERE, path("f")).file_index(Some(slot)).build();
    ring.run(
        "direct",
        &[opening(DestinationSlot::try_from_slot_target(1).unwrap()).flags(LINK), fixed(1, 8, 0)],
    );
    (0..2).for_each(|_| ring.run("allocated", &[opening(DestinationSlot::auto_target())]));
    io("update", ring.0.submitter().register_files_update(0, &[-1, -2]));
    ring.run("close", &[0, 1, 9].map(|index| Close::new(Fixed(index)).build()));
    for _ in 0..2 {
        outcome("files", ring.0.submitter().unregister_files());
        outcome("buffers", ring.0.submitter().unregister_buffers());
    }
}

unsafe fn provided_buffers() {
    let (mut ring, (client, server)) = (Ring::new(), connection());
    let receiving = [RecvMulti::new(Fd(server), 7).build()];
    ring.run("no group", &receiving);
    ring.run(
        "provide",
        &[ProvideBuffers::new(room(), 4, 4, 7, 10).build(), RemoveBuffers::new(1, 7).build()],
    );
    ring.run(
        "file",
        &[
            reading(file("f", b"abcdef"), 0),
            Read::new(Fd(file("g", b"abcdef")), null_mut(), 9)
                .buf_group(7)
                .build()
                .flags(Flags::BUFFER_SELECT),
        ],
    );
    ring.submit(&receiving);
    put(client, b"0123456789");
    ring.expect("exhausted", 3);
    let shared = mmap(null_mut(), 4_096, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    shared.cast::<[u64; 4]>().write([room() as u64, 8 | 5 << 32 | 2 << 48, room() as u64, 8 | 6 << 32]);
    [3, 2, 2].into_iter().for_each(|count| {
        outcome("register", ring.0.submitter().register_buf_ring_with_flags(shared as u64, count, 7, 0))
    });
    ring.run("shared", &receiving);
    close(client);
    ring.expect("end", 1);
    (0..2).for_each(|_| outcome("unregister", ring.0.submitter().unregister_buf_ring(7)));
}

unsafe fn sockets() {
    let (mut ring, (listener, address)) = (Ring::new(), listener());
    let client = Fd(ring.result(Socket::new(AF_INET, SOCK_STREAM, 0).build()));
    for (fd, (address, length)) in [(Fd(stream()), encode(bound(SOCK_STREAM).1)), (client, encode(address))] {
        ring.run("connect", &[Connect::new(fd, (&raw const address).cast(), length).build()]);
    }
    let server = Fd(ring.result(AcceptMulti::new(Fd(listener)).build()));
    let (receiving, sending) =
        (|flags| Recv::new(server, room(), 4).flags(flags).build(), || Send::new(client, room(), 2).build());
    ring.run("nothing", &[receiving(MSG_DONTWAIT)]);
    ring.run("short", &[receiving(0).flags(LINK), nop(), sending()]);
    ring.submit(&[receiving(MSG_WAITALL), sending()]);
    settle();
    ring.submit(&[SendZc::new(client, room(), 2).build()]);
    ring.expect("whole", 4);
    let mut buffer = iovec { iov_base: room().cast(), iov_len: 3 };
    ring.run(
        "messages",
        &[
            RecvMsg::new(server, &mut message(&mut buffer)).build(),
            SendMsg::new(client, &message(&mut buffer)).build(),
        ],
    );
    signal(SIGPIPE, SIG_DFL);
    ring.run("ended", &[Shutdown::new(client, SHUT_WR).build().flags(LINK), sending(), receiving(0)]);
}

unsafe fn splices() {
    let (mut ring, fd, (reader, writer), second) =
        (Ring::new(), file("f", b"abcdef"), new_pipe(0), new_pipe(0));
    ring.run(
        "moved",
        &[
            Splice::new(Fd(fd), 1, Fd(writer), -1, 3).build().flags(LINK),
            Tee::new(Fd(reader), Fd(second.1), 9).build(),
        ],
    );
    get("read", second.0, 9);
}

unsafe fn operations_outlast_the_mappings_of_their_ring() {
    let (mut ring, (reader, writer)) = (Ring::new(), new_pipe(0));
    ring.submit(&[reading(reader, 1)]);
    let copy = dup(ring.0.as_raw_fd());
    drop(ring);
    put(writer, b"x");
    settle();
    ready("ring", copy);
}
