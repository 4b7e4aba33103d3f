//! The bits that Linux accepts in a word of flags, although they have no meaning there.

use crate::sys_support::*;

cases![of_signals, of_files, of_memory, of_sockets, of_sleep_and_ipc];

/// A bit that none of these calls defines.
const UNDEFINED: i32 = 1 << 23;

unsafe fn of_signals() {
    // `SA_UNSUPPORTED`, `SA_EXPOSE_TAGBITS` and `SA_INTERRUPT`. Programs read them back to detect support.
    for flag in [0x400, 0x800, 0x2000_0000, UNDEFINED] {
        let mut action = sigaction { sa_sigaction: SIG_IGN, sa_flags: flag, ..zeroed() };
        show("set", sigaction(SIGUSR1, &action, null_mut()));
        sigaction(SIGUSR1, null(), &mut action);
        say("kept", action.sa_flags & flag);
    }
}

unsafe fn of_files() {
    const HIGH: i32 = 1 << 29;
    const LOCK_MAND_READ: i32 = 32 | 64;
    let fd = open_with("f", O_CREAT | O_RDWR | HIGH);
    say("kept", fcntl(fd, F_GETFL) & HIGH);
    let how = [HIGH as u64, 0, 0];
    ok("openat2", syscall(SYS_openat2, AT_FDCWD, path("f"), how.as_ptr(), size_of_val(&how)));
    show("mandatory lock", flock(fd, LOCK_MAND_READ));
    show("undefined lock", flock(fd, LOCK_SH | UNDEFINED));
}

unsafe fn of_memory() {
    const PROT_SEM: i32 = 8;
    let protection = PROT_READ | PROT_GROWSDOWN | UNDEFINED;
    let page = mmap(null_mut(), 4096, protection, MAP_PRIVATE | MAP_ANONYMOUS | UNDEFINED, -1, 0);
    ok("mmap", page as isize);
    for flag in [PROT_SEM, PROT_GROWSUP, UNDEFINED] {
        show("mprotect", mprotect(page, 4096, PROT_READ | flag));
    }
    for kind in [MAP_SHARED, MAP_SHARED_VALIDATE] {
        let fd = open_with("f", O_CREAT | O_RDWR);
        ok("shared", mmap(null_mut(), 4096, PROT_READ, kind | UNDEFINED, fd, 0) as isize);
    }
}

unsafe fn of_sockets() {
    let (client, server) = connection();
    let flags = MSG_FIN | MSG_SYN | MSG_RST | UNDEFINED;
    show("send", send(client, b"x".as_ptr().cast(), 1, flags));
    let epoll = epoll_create1(0);
    let mut event = epoll_event { events: (EPOLLIN | i32::from(POLLNVAL) | UNDEFINED) as u32, u64: 0 };
    show("watch", epoll_ctl(epoll, EPOLL_CTL_ADD, server, &mut event));
    show("wait", epoll_wait(epoll, &mut event, 1, -1));
    say("events", event.events);
    receive("receive", server, 9, flags);
}

unsafe fn of_sleep_and_ipc() {
    code("sleep", clock_nanosleep(CLOCK_MONOTONIC, UNDEFINED, &nanos(1), null_mut()));
    let semaphores = semget(IPC_PRIVATE, 1, 0o600 | IPC_NOWAIT | UNDEFINED);
    show("semaphores", semctl(semaphores, 0, IPC_RMID));
    let segment = shmget(IPC_PRIVATE, 4096, 0o600 | UNDEFINED);
    ok("attach", shmat(segment, null(), 0o600) as isize);
    show("segment", shmctl(segment, IPC_RMID, null_mut()));
}
