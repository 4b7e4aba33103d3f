//! Descriptors: `dup(2)`, `fcntl(2)`, `ioctl(2)`, `readv(2)`, `eventfd(2)`.

use crate::sys_support::*;

cases![
    flags_of_each_kind,
    transfers_of_each_kind,
    status_of_each_kind,
    duplicates_share_all_but_close_on_exec,
    errors_of_duplication,
    ranges_are_closed,
    the_limit_comes_before_any_effect,
    vectors_and_their_flags,
    a_waiting_call_outlasts_its_descriptor,
    an_interrupted_call_keeps_nothing_open,
    counters,
    a_full_counter_makes_a_write_wait
];

/// Opens an object of each kind.
unsafe fn kinds() -> Vec<(&'static str, i32)> {
    let (reader, writer) = new_pipe(0);
    vec![
        ("file", file("f", b"abc")),
        ("read-only file", open_with("f", O_RDONLY | O_CLOEXEC | O_NOFOLLOW)),
        ("log", open_with("f", O_WRONLY | O_APPEND | O_SYNC)),
        ("path", open_with("f", O_PATH)),
        ("directory", open_with(".", O_DIRECTORY)),
        ("null", open_with("/dev/null", O_RDWR)),
        ("reader", reader),
        ("writer", writer),
        ("Unix", pair(SOCK_STREAM | SOCK_CLOEXEC).0),
        ("TCP", connection().0),
        ("eventfd", eventfd(0, EFD_NONBLOCK)),
        ("timerfd", timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC)),
        ("epoll", epoll_create1(EPOLL_CLOEXEC)),
    ]
}

unsafe fn flags_of_each_kind() {
    for (kind, fd) in kinds() {
        say(kind, (fcntl(fd, F_GETFL), fcntl(fd, F_GETFD)));
        show(kind, fcntl(fd, F_SETFL, O_NONBLOCK | O_APPEND | O_RDWR | O_SYNC | O_CREAT));
        show(kind, fcntl(fd, F_GETFL));
        for command in [F_GETPIPE_SZ, F_GETOWN, F_GETLEASE, F_GET_SEALS, 9_999] {
            show(&format!("{kind} {command}"), fcntl(fd, command, 0));
        }
    }
}

unsafe fn transfers_of_each_kind() {
    for (kind, fd) in kinds() {
        let label = |call| format!("{call} of {kind}");
        get(&label("empty read"), nonblocking(fd), 0);
        get(&label("read"), fd, 8);
        get_at(&label("pread"), fd, 8, 0);
        get_at(&label("negative pread"), fd, 8, -1);
        show(&label("empty readv"), readv(fd, null(), 0));
        show(&label("empty writev"), writev(fd, null(), 0));
        show(&label("empty write"), put(fd, b""));
        show(&label("write"), put(fd, b"12345678"));
        show(&label("pwrite"), pwrite(fd, b"12345678".as_ptr().cast(), 8, 0));
        show(&label("lseek"), lseek(fd, 0, SEEK_SET));
        show(&label("fsync"), fsync(fd));
        show(&label("ftruncate"), ftruncate(fd, 3));
    }
}

unsafe fn status_of_each_kind() {
    for (kind, fd) in kinds() {
        let (mut count, mut entry) = (-1, pollfd { fd, events: 0x23ff, revents: 0 });
        show(&format!("FIONREAD of {kind}"), ioctl(fd, FIONREAD, &mut count));
        show(&format!("terminal {kind}"), ioctl(fd, TIOCGWINSZ, &mut [0u8; 8]));
        show(&format!("watch of {kind}"), epoll_ctl(epoll_create(1), EPOLL_CTL_ADD, fd, &mut zeroed()));
        poll(&mut entry, 1, 0);
        say(kind, (count, entry.revents, status(fd).st_mode & S_IFMT));
    }
}

unsafe fn duplicates_share_all_but_close_on_exec() {
    let fd = file("f", b"abc");
    let copy = fcntl(fd, F_DUPFD_CLOEXEC, 100);
    say("numbers", (copy, fcntl(fd, F_DUPFD, 100)));
    say(
        "close on exec",
        [fd, copy, dup(copy), dup2(copy, 50), dup3(fd, 51, O_CLOEXEC), dup2(copy, copy)]
            .map(|fd| fcntl(fd, F_GETFD)),
    );
    lseek(copy, 1, SEEK_SET);
    put(fd, b"x");
    fcntl(copy, F_SETFL, O_APPEND);
    put(fd, b"y");
    fcntl(copy, F_SETFL, 0);
    pwrite(fd, b"z".as_ptr().cast(), 1, 0);
    contents("f");
    for request in [FIOCLEX, FIONCLEX] {
        say("ioctl", (ioctl(fd, request), fcntl(fd, F_GETFD)));
    }
}

unsafe fn errors_of_duplication() {
    let (reader, writer) = new_pipe(0);
    show("closed", dup2(900, writer));
    show("closed to itself", dup2(900, 900));
    show("negative", dup2(reader, -1));
    show("too high", dup2(reader, i32::MAX));
    show("dup3 to itself", dup3(reader, reader, 0));
    show("unknown flag", dup3(reader, 60, O_APPEND));
    show("negative minimum", fcntl(reader, F_DUPFD, -1));
    ready("still open", reader);
    dup2(reader, writer);
    ready("replaced", reader);
    close(reader);
    show("close twice", close(reader));
    say("lowest is reused", dup(writer) == reader);
}

unsafe fn ranges_are_closed() {
    let all = [70, 71, 73, 75].map(|fd| dup2(1, fd));
    for (first, last, flags) in [(71, 73, 0), (74, u32::MAX, CLOSE_RANGE_CLOEXEC), (71, 70, 0), (70, 70, 64)]
    {
        show("close_range", syscall(SYS_close_range, first, last, flags));
        say("flags", all.map(|fd| fcntl(fd, F_GETFD)));
    }
}

unsafe fn the_limit_comes_before_any_effect() {
    let (server, address) = listener();
    dial(stream(), address);
    setrlimit(RLIMIT_NOFILE, &rlimit { rlim_cur: 40, rlim_max: 40 });
    while dup(1) >= 0 {}
    show("dup", dup(1));
    show("dup2", dup2(1, 40));
    show("F_DUPFD", fcntl(1, F_DUPFD, 40));
    show("create", open_with("new", O_CREAT | O_WRONLY));
    show("created", access(path("new"), F_OK));
    show("accept", take(server));
    show("socket", stream());
    show("epoll", epoll_create(1));
    show("poll", poll([pollfd { fd: -1, events: 0, revents: 0 }; 41].as_mut_ptr(), 41, 0));
    close(39);
    show("pipe", pipe([0; 2].as_mut_ptr()));
    show("socketpair", socketpair(AF_UNIX, SOCK_STREAM, 0, [0; 2].as_mut_ptr()));
    show("accept", take(server));
}

unsafe fn vectors_and_their_flags() {
    let (fd, mut first, mut second) = (file("f", b"abcdef"), [b'1'; 2], [b'2'; 3]);
    let buffers = [vector(&mut first), vector(&mut []), vector(&mut second)];
    for (at, flags) in
        [(0, RWF_APPEND), (-1, RWF_DSYNC), (-1, RWF_APPEND), (1, RWF_HIPRI), (-2, 0), (0, 1 << 20)]
    {
        show("pwritev2", pwritev2(fd, buffers.as_ptr(), 3, at, flags));
        show("position", lseek(fd, 0, SEEK_CUR));
    }
    contents("f");
    show("preadv2", preadv2(fd, buffers.as_ptr(), 3, 0, 0));
    say("buffers", (first, second));
    show("no wait", preadv2(eventfd(0, 0), &vector(&mut [0; 8]), 1, -1, RWF_NOWAIT));
    show("too many", writev(fd, [buffers[0]; 1_025].as_ptr(), 1_025));
    show("negative count", readv(fd, buffers.as_ptr(), -1));
    show(
        "negative length",
        writev(fd, [buffers[0], iovec { iov_len: usize::MAX, ..buffers[0] }].as_ptr(), 2),
    );
    show("null", write(fd, null(), 1));
}

unsafe fn a_waiting_call_outlasts_its_descriptor() {
    for (reader, writer) in [new_pipe(0), pair(SOCK_STREAM)] {
        let waiting = std::thread::spawn(move || get("read", reader, 9));
        settle();
        close(reader);
        settle();
        put(writer, b"late");
        waiting.join().unwrap();
        ready("writer", writer);
    }
}

unsafe fn an_interrupted_call_keeps_nothing_open() {
    extern "C" fn ignore(_: i32) {}
    sigaction(SIGALRM, &sigaction { sa_sigaction: ignore as *const () as usize, ..zeroed() }, null_mut());
    setitimer(ITIMER_REAL, &itimerval { it_interval: micros(20), it_value: micros(20) }, null_mut());
    let (reader, writer) = new_pipe(0);
    get("read", reader, 1);
    close(reader);
    show("write", put(writer, b"x"));
    mkfifo(path("fifo"), 0o600);
    show("open", open_with("fifo", O_RDONLY));
    show("open to write", open_with("fifo", O_WRONLY | O_NONBLOCK));
}

unsafe fn counters() {
    let counter = eventfd(2, EFD_NONBLOCK);
    for added in [u64::MAX, u64::MAX - 3, 1, 0] {
        show("add", put(counter, &added.to_ne_bytes()));
        ready("counter", counter);
    }
    show("short write", put(counter, &[0; 7]));
    [7, 16, 8].into_iter().for_each(|length| get("read", counter, length));
    let semaphore = eventfd(2, EFD_NONBLOCK | EFD_SEMAPHORE);
    (0..3).for_each(|_| get("semaphore", semaphore, 8));
    show("unknown flag", eventfd(0, 2));
}

unsafe fn a_full_counter_makes_a_write_wait() {
    let counter = eventfd(2, 0);
    let writer = std::thread::spawn(move || put(counter, &(u64::MAX - 1).to_ne_bytes()));
    settle();
    get("first", counter, 8);
    show("write", writer.join().unwrap());
    get("second", counter, 8);
}
