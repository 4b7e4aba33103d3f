//! Passes every kind of bad pointer to the calls that take pointers. Each line has the results of one call.

use crate::sys_support::*;
use io_uring::{IoUring, opcode, types};

cases![paths, files, descriptors, sockets, messages, clocks, signals, processes, rings];

const PAGE: usize = 4096;
static CONSTANT: [u8; PAGE] = [1; PAGE];

/// What a call does with the memory.
#[derive(Clone, Copy, PartialEq)]
enum PointerUse {
    Reads,
    Writes,
    /// It transfers data, of which Linux may copy the part before a bad page.
    Drains,
    Fills,
}

unsafe fn bad_pointers(usage: PointerUse) -> Vec<usize> {
    let map =
        |pages, protection| mmap(null_mut(), pages * PAGE, protection, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    let short = memfd_create(path("short"), 0);
    put(short, b"x");
    let beyond_file = mmap(null_mut(), 2 * PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, short, 0).addr() + PAGE;
    let heap = aligned_alloc(PAGE, PAGE);
    mprotect(heap, PAGE, PROT_NONE);
    let mut pointers = vec![8, 0x7000_0000, beyond_file, heap.addr(), map(1, PROT_NONE).addr()];
    // The simulator's page for traps, and the heap of another node.
    pointers.extend([0x2800_0000_0000, 0x3040_0000_0000]);
    pointers.extend([1 << 47, 1 << 62, 0xffff_8000_0000_0000, usize::MAX - 7, usize::MAX]);
    if matches!(usage, PointerUse::Writes | PointerUse::Fills) {
        pointers.extend([map(1, PROT_READ).addr(), CONSTANT.as_ptr().addr().next_multiple_of(8)]);
    }
    let hole = map(3, PROT_READ | PROT_WRITE).byte_add(PAGE);
    munmap(hole, PAGE);
    pointers.push(hole.addr());
    if matches!(usage, PointerUse::Reads | PointerUse::Writes) {
        hole.cast::<u8>().sub(1).write(b'x');
        pointers.push(hole.addr() - 1);
    }
    pointers
}

/// Returns the address of a value that is never freed.
fn at<T>(value: T) -> usize {
    Box::into_raw(Box::new(value)).expose_provenance()
}

fn room() -> usize {
    at([0_u64; 64])
}

unsafe fn outcome(number: c_long, given: &[usize]) -> String {
    let [a, b, c, d, e, f] = std::array::from_fn(|index| given.get(index).copied().unwrap_or(0));
    error_name(if syscall(number, a, b, c, d, e, f) < 0 { errno() } else { 0 })
}

macro_rules! sweep {
    ($usage:ident |$bad:ident| $($number:ident($($argument:expr),*)),* $(,)?) => {
        let pointers = bad_pointers(PointerUse::$usage);
        $(
            let results = Vec::from_iter(pointers.iter().map(|&$bad| outcome($number, &[$($argument as usize),*])));
            println!("{}: {}", stringify!($number($($argument),*)).replace('\n', " "), results.join(" "));
        )*
    };
}

/// Returns a socket at which a message has arrived.
unsafe fn readable(kind: i32) -> i32 {
    let (near, far) = pair(kind);
    put(far, b"12345678");
    close(far);
    near
}

unsafe fn paths() {
    file("f", b"");
    symlink(path("target"), path("link"));
    let name = path("f");
    sweep! { Reads |bad|
        SYS_open(bad), SYS_openat(AT_FDCWD, bad), SYS_openat2(AT_FDCWD, name, bad, 24), SYS_creat(bad), SYS_access(bad),
        SYS_stat(bad, room()), SYS_statx(AT_FDCWD, bad, 0, 0, room()), SYS_statfs(bad, room()), SYS_chdir(bad),
        SYS_chmod(bad), SYS_chown(bad), SYS_truncate(bad), SYS_mkdir(bad), SYS_mknod(bad, S_IFIFO), SYS_rmdir(bad),
        SYS_unlink(bad), SYS_link(name, bad), SYS_symlink(bad, path("new")), SYS_rename(bad, name), SYS_rename(name, bad),
        SYS_readlink(bad, room(), 8), SYS_utimensat(AT_FDCWD, name, bad), SYS_utimes(name, bad), SYS_utime(name, bad),
        SYS_getxattr(name, bad), SYS_setxattr(name, path("user.a"), bad, 8), SYS_memfd_create(bad),
    }
    sweep! { Writes |bad|
        SYS_stat(name, bad), SYS_lstat(name, bad), SYS_newfstatat(AT_FDCWD, name, bad), SYS_statx(AT_FDCWD, name, 0, 0, bad),
        SYS_statfs(name, bad), SYS_readlink(path("link"), bad, 8), SYS_getcwd(bad, PAGE),
    }
}

unsafe fn files() {
    let fd = file("f", b"12345678");
    let other = file("g", b"");
    sweep! { Reads |bad|
        SYS_readv(fd, bad, 2), SYS_pwritev(fd, bad, 2), SYS_fcntl(fd, F_SETLK, bad), SYS_fcntl(fd, F_GETLK, bad),
        SYS_sendfile(other, fd, bad, 1), SYS_copy_file_range(fd, bad, other, 0, 1),
    }
    sweep! { Writes |bad|
        SYS_fstat(fd, bad), SYS_fstatfs(fd, bad), SYS_ioctl(fd, FIONREAD, bad), SYS_getdents64(open_with(".", 0), bad, 512),
    }
    sweep! { Drains |bad| SYS_write(other, bad, 8), SYS_pwrite64(other, bad, 8), SYS_writev(other, at([bad, 8]), 1) }
    sweep! { Fills |bad|
        SYS_pread64(fd, bad, 8), SYS_preadv(fd, at([bad, 8]), 1), SYS_read(open_with("/dev/zero", 0), bad, 8),
        SYS_read(open_with("/dev/urandom", 0), bad, 8), SYS_getrandom(bad, 8),
    }
}

unsafe fn descriptors() {
    let epoll = epoll_create1(0);
    let counter = eventfd(1, 0);
    epoll_ctl(epoll, EPOLL_CTL_ADD, counter, &mut epoll_event { events: EPOLLIN as u32, u64: 0 });
    let (_, pipe) = new_pipe(O_NONBLOCK);
    sweep! { Reads |bad|
        SYS_poll(bad, 2), SYS_ppoll(0, 0, bad), SYS_ppoll(0, 0, room(), bad, 8), SYS_select(64, bad, 0, 0, room()),
        SYS_select(0, 0, 0, 0, bad), SYS_pselect6(0, 0, 0, 0, room(), bad), SYS_pselect6(0, 0, 0, 0, room(), at([bad, 8])),
        SYS_epoll_ctl(epoll, EPOLL_CTL_MOD, counter, bad), SYS_epoll_pwait(epoll, room(), 1, 0, bad, 8),
        SYS_epoll_pwait2(epoll, room(), 1, bad), SYS_ioctl(pipe, FIONBIO, bad), SYS_write(counter, bad, 8), SYS_vmsplice(pipe, bad, 1),
    }
    sweep! { Writes |bad| SYS_epoll_wait(epoll, bad, 1), SYS_pipe(bad), SYS_pipe2(bad), SYS_read(eventfd(1, 0), bad, 8) }
    sweep! { Drains |bad| SYS_write(new_pipe(0).1, bad, 8) }
}

unsafe fn sockets() {
    let (tcp, _) = connection();
    let (udp, _) = bound(SOCK_DGRAM);
    let unix = socket(AF_UNIX, SOCK_STREAM, 0);
    sweep! { Reads |bad|
        SYS_bind(stream(), bad, 16), SYS_bind(unix, bad, 16), SYS_connect(udp, bad, 16), SYS_connect(unix, bad, 16),
        SYS_sendto(udp, room(), 1, 0, bad, 16), SYS_setsockopt(tcp, SOL_SOCKET, SO_LINGER, bad, 8),
        SYS_setsockopt(tcp, SOL_SOCKET, SO_RCVTIMEO, bad, 16), SYS_setsockopt(tcp, IPPROTO_TCP, TCP_NODELAY, bad, 4),
        SYS_getsockopt(tcp, SOL_SOCKET, SO_TYPE, room(), bad), SYS_getsockname(tcp, room(), bad),
        SYS_ioctl(udp, SIOCGIFCONF, bad), SYS_ioctl(udp, SIOCGIFMTU, bad),
    }
    sweep! { Writes |bad|
        SYS_getsockname(tcp, bad, at(16)), SYS_getpeername(tcp, bad, at(16)), SYS_socketpair(AF_UNIX, SOCK_STREAM, 0, bad),
        SYS_getsockopt(tcp, SOL_SOCKET, SO_TYPE, bad, at(4)), SYS_getsockopt(tcp, IPPROTO_TCP, TCP_INFO, bad, at(64)),
        SYS_ioctl(udp, SIOCGIFCONF, at([400, bad])),
    }
    sweep! { Drains |bad| SYS_sendto(tcp, bad, 8) }
}

unsafe fn messages() {
    let (fd, _) = pair(SOCK_DGRAM | SOCK_NONBLOCK);
    let data = at([room(), 8]);
    // The words of a `msghdr` are the name, the buffers and the control messages, each with its length, and the flags.
    sweep! { Reads |bad|
        SYS_sendmsg(fd, bad), SYS_sendmmsg(fd, bad, 2), SYS_recvmsg(fd, bad), SYS_recvmmsg(fd, bad, 2),
        SYS_recvmmsg(fd, room(), 1, 0, bad), SYS_sendmsg(fd, at([bad, 16, data, 1, 0, 0, 0])),
        SYS_sendmsg(fd, at([0, 0, bad, 2, 0, 0, 0])), SYS_sendmsg(fd, at([0, 0, at([bad, 8]), 1, 0, 0, 0])),
        SYS_sendmsg(fd, at([0, 0, data, 1, bad, 24, 0])), SYS_recvmsg(fd, at([0, 0, bad, 2, 0, 0, 0])),
    }
    sweep! { Fills |bad|
        SYS_recvfrom(readable(SOCK_STREAM), bad, 8), SYS_recvmsg(readable(SOCK_DGRAM), at([0, 0, at([bad, 8]), 1, 0, 0, 0])),
    }
}

unsafe fn clocks() {
    let fd = timerfd_create(CLOCK_MONOTONIC, 0);
    let mut timer = 0_i32;
    syscall(SYS_timer_create, CLOCK_MONOTONIC, 0_usize, &raw mut timer);
    sweep! { Reads |bad|
        SYS_nanosleep(bad), SYS_clock_nanosleep(CLOCK_MONOTONIC, 0, bad), SYS_setitimer(ITIMER_REAL, bad),
        SYS_timerfd_settime(fd, 0, bad), SYS_timer_create(CLOCK_MONOTONIC, bad, room()), SYS_timer_settime(timer, 0, bad),
        SYS_futex(bad, FUTEX_WAIT, 7), SYS_futex(room(), FUTEX_WAIT, 0, bad),
    }
    sweep! { Writes |bad|
        SYS_clock_gettime(CLOCK_MONOTONIC, bad), SYS_clock_getres(CLOCK_MONOTONIC, bad), SYS_gettimeofday(bad),
        SYS_gettimeofday(0, bad), SYS_time(bad), SYS_times(bad), SYS_getitimer(ITIMER_REAL, bad), SYS_timerfd_gettime(fd, bad),
        SYS_timer_create(CLOCK_MONOTONIC, 0, bad), SYS_timer_gettime(timer, bad), SYS_setitimer(ITIMER_REAL, room(), bad),
    }
}

unsafe fn signals() {
    sweep! { Reads |bad|
        SYS_rt_sigaction(SIGUSR1, bad, 0, 8), SYS_rt_sigprocmask(SIG_BLOCK, bad, 0, 8), SYS_rt_sigsuspend(bad, 8),
        SYS_rt_sigtimedwait(bad, 0, room(), 8), SYS_rt_sigtimedwait(room(), 0, bad, 8), SYS_sigaltstack(bad),
        SYS_signalfd4(usize::MAX, bad, 8), SYS_rt_sigqueueinfo(getpid(), SIGURG, bad),
    }
    sweep! { Writes |bad|
        SYS_rt_sigaction(SIGUSR1, 0, bad, 8), SYS_rt_sigprocmask(SIG_BLOCK, 0, bad, 8), SYS_rt_sigpending(bad, 8),
        SYS_sigaltstack(0, bad),
    }
}

unsafe fn processes() {
    let pages = mmap(null_mut(), 2 * PAGE, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    let semaphores = semget(IPC_PRIVATE, 2, 0o600);
    let segment = shmget(IPC_PRIVATE, PAGE, 0o600);
    sweep! { Reads |bad|
        SYS_execve(bad), SYS_execve(path("/bin/sh"), bad), SYS_execve(path("/bin/sh"), at([bad, 0])),
        SYS_setrlimit(RLIMIT_CORE, bad), SYS_prlimit64(0, RLIMIT_CORE, bad), SYS_prctl(PR_SET_NAME, bad), SYS_capget(bad, room()),
        SYS_sched_setaffinity(0, 8, bad), SYS_sched_setparam(0, bad), SYS_sched_setscheduler(0, SCHED_OTHER, bad),
        SYS_semop(semaphores, bad, 2), SYS_semctl(semaphores, 0, SETALL, bad),
    }
    sweep! { Writes |bad|
        SYS_uname(bad), SYS_sysinfo(bad), SYS_getrusage(RUSAGE_SELF, bad), SYS_getrlimit(RLIMIT_CORE, bad), SYS_getcpu(bad),
        SYS_getresuid(room(), room(), bad), SYS_prctl(PR_GET_NAME, bad), SYS_sched_getaffinity(0, 1_024, bad),
        SYS_sched_getparam(0, bad), SYS_sched_rr_get_interval(0, bad), SYS_get_robust_list(0, bad, room()),
        SYS_mincore(pages, 2 * PAGE, bad), SYS_shmctl(segment, IPC_STAT, bad), SYS_semctl(semaphores, 0, GETALL, bad),
        SYS_semctl(semaphores, 0, IPC_STAT, bad),
    }
    semctl(semaphores, 0, IPC_RMID);
    shmctl(segment, IPC_RMID, null_mut());
}

unsafe fn rings() {
    const REGISTER_BUFFERS: u32 = 0;
    const REGISTER_FILES: u32 = 2;
    let mut ring = IoUring::new(4).unwrap();
    let fd = std::os::fd::AsRawFd::as_raw_fd(&ring);
    sweep! { Reads |bad|
        SYS_io_uring_setup(4, bad), SYS_io_uring_register(fd, REGISTER_BUFFERS, bad, 2),
        SYS_io_uring_register(fd, REGISTER_FILES, bad, 2),
    }
    let file = types::Fd(file("f", b"12345678"));
    let socket = types::Fd(readable(SOCK_DGRAM));
    for bad in bad_pointers(PointerUse::Drains) {
        let entries = [
            opcode::Read::new(file, bad as _, 8).build(),
            opcode::Write::new(file, bad as _, 8).build(),
            opcode::Readv::new(file, bad as _, 2).build(),
            opcode::Writev::new(file, at([bad, 8]) as _, 1).build(),
            opcode::SendMsg::new(socket, bad as _).build(),
            opcode::RecvMsg::new(socket, bad as _).build(),
            opcode::Connect::new(socket, bad as _, 16).build(),
            opcode::OpenAt::new(types::Fd(AT_FDCWD), bad as _).build(),
            opcode::Statx::new(types::Fd(AT_FDCWD), path("f"), bad as _).build(),
            opcode::Timeout::new(bad as _).build(),
        ];
        let results = entries.map(|entry| {
            ring.submission().push(&entry).unwrap();
            ring.submit_and_wait(1).unwrap();
            ring.completion().next().unwrap().result()
        });
        say("operations", results);
    }
}
