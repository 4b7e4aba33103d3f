//! The process and the machine: `getrlimit(2)`, `prctl(2)`, `credentials(7)`, `exit(3)`.

use crate::sys_support::*;

cases![
    limits,
    sets_of_capabilities,
    signals_for_input,
    limit_of_addresses,
    limit_of_data,
    capabilities,
    settings,
    ids,
    the_machine,
    state_of_libc,
    the_order_at_exit,
    an_immediate_exit
];

unsafe fn limits() {
    let mut old = zeroed();
    show("lower", setrlimit(RLIMIT_NOFILE, &rlimit { rlim_cur: 50, rlim_max: 100 }));
    show("above the hard limit", setrlimit(RLIMIT_NOFILE, &rlimit { rlim_cur: 101, rlim_max: 100 }));
    show("exchange", prlimit(0, RLIMIT_NOFILE, &rlimit { rlim_cur: 60, rlim_max: 100 }, &mut old));
    say("former, now", (old.rlim_cur, old.rlim_max, sysconf(_SC_OPEN_MAX)));
    show("unlimited", setrlimit(RLIMIT_NOFILE, &rlimit { rlim_cur: 60, rlim_max: RLIM_INFINITY }));
    show("resource", getrlimit(99, &mut old));
    show("process", prlimit(i32::MAX, RLIMIT_CORE, null(), &mut old));
}

unsafe fn settings() {
    let (mut name, mut signal) = ([1u8; 16], 0);
    prctl(PR_SET_NAME, c"a name that is too long".as_ptr());
    prctl(PR_GET_NAME, name.as_mut_ptr());
    say("name", name.escape_ascii().to_string());
    show("invalid", prctl(PR_SET_DUMPABLE, 7usize));
    say("dumpable", [prctl(PR_GET_DUMPABLE), prctl(PR_SET_DUMPABLE, 0usize), prctl(PR_GET_DUMPABLE)]);
    prctl(PR_SET_PDEATHSIG, SIGTERM as usize);
    prctl(PR_GET_PDEATHSIG, &mut signal);
    say("signal", signal);
}

unsafe fn ids() {
    std::thread::spawn(|| pause_for(1_000));
    show("setuid", setuid(getuid()));
    show("setegid", setegid(getegid()));
    say("group", getpgid(0) == getpgrp());
    show("no such process", getsid(i32::MAX));
    show("no children", waitpid(-1, null_mut(), WNOHANG));
}

unsafe fn sets_of_capabilities() {
    let (mut header, mut sets) = ([0u32; 2], [0u32; 6]);
    show("unknown version", syscall(SYS_capget, header.as_mut_ptr(), sets.as_mut_ptr()));
    say("newest version", header[0]);
    show("drop all", syscall(SYS_capset, header.as_mut_ptr(), sets.as_mut_ptr()));
    sets = [1; 6];
    show("raise", syscall(SYS_capset, header.as_mut_ptr(), sets.as_mut_ptr()));
    show("read", syscall(SYS_capget, header.as_mut_ptr(), sets.as_mut_ptr()));
    say("sets", sets);
}

unsafe fn signals_for_input() {
    let (mut pair, mut set) = ([0; 2], zeroed());
    sigaddset(&mut set, SIGIO);
    sigprocmask(SIG_BLOCK, &set, null_mut());
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair.as_mut_ptr());
    show("no such owner", fcntl(pair[0], F_SETOWN, i32::MAX));
    show("owner", fcntl(pair[0], F_SETOWN, getpid()));
    say("read back", fcntl(pair[0], F_GETOWN) == getpid());
    for (is_on, writer) in [(0, 1), (1, 0), (1, 1), (1, 1), (0, 1)] {
        ioctl(pair[0], FIOASYNC, &is_on);
        write(pair[writer], c"x".as_ptr().cast(), 1);
        show("signal", sigtimedwait(&set, null_mut(), &timespec { tv_sec: 0, tv_nsec: 1_000_000 }));
    }
}

unsafe fn the_machine() {
    let (mut usage, mut info, mut bytes) = zeroed::<(rusage, sysinfo, [u8; 9])>();
    show("scope", getrusage(7, &mut usage));
    getrusage(RUSAGE_SELF, &mut usage);
    sysinfo(&mut info);
    say("positive", (usage.ru_maxrss > 0, info.uptime > 0, info.totalram > 0, times(&mut zeroed()) != -1));
    for flags in [GRND_NONBLOCK, GRND_RANDOM | GRND_INSECURE, 0x80] {
        // From 2.41 on, glibc asks the vDSO if Linux has one for this, which accepts contradictory flags.
        show("getrandom", syscall(SYS_getrandom, bytes.as_mut_ptr(), bytes.len(), flags));
    }
}

unsafe fn state_of_libc() {
    say("unseeded", [rand(), rand()]);
    srand(7);
    say("seeded", rand());
    let first = strtok(path("a,b").cast_mut(), c",".as_ptr());
    say("tokens", (*first, *strtok(null_mut(), c",".as_ptr())));
    ok("mkstemp", mkstemp(path(&"X".repeat(6)).cast_mut()));
    printf(c"from C: %d\n".as_ptr(), 7);
}

extern "C" fn announce<const NUMBER: u8>() {
    println!("handler {NUMBER}");
}

unsafe fn the_order_at_exit() {
    struct Announced;
    impl Drop for Announced {
        fn drop(&mut self) {
            println!("thread-local");
        }
    }
    thread_local!(static LOCAL: Announced = const { Announced });
    atexit(announce::<1>);
    LOCAL.with(|_| ());
    atexit(announce::<2>);
}

unsafe fn an_immediate_exit() {
    atexit(announce::<1>);
    _exit(256 + 4);
}

unsafe fn limit_of_memory(resource: u32) {
    const PART: usize = 600 << 20;
    let map = |at, protection, flags| mmap(at, PART, protection, flags | MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    let allocate = |old, length| {
        let new = std::hint::black_box(realloc(old, length));
        code("realloc", if new.is_null() { errno() } else { 0 });
        new
    };
    show("setrlimit", setrlimit(resource, &rlimit { rlim_cur: 1 << 30, rlim_max: 1 << 30 }));
    allocate(null_mut(), 2 * PART);
    let block = allocate(allocate(null_mut(), 100), PART);
    ok("beside the heap", map(null_mut(), PROT_WRITE, 0) as isize);
    free(block);
    let first = map(null_mut(), PROT_WRITE, 0);
    ok("in place", map(first, PROT_WRITE, MAP_FIXED) as isize);
    ok("mremap", mremap(first, PART, 2 * PART, MREMAP_MAYMOVE) as isize);
    allocate(null_mut(), PART);
    let reserved = map(null_mut(), PROT_NONE, 0);
    ok("inaccessible", reserved as isize);
    show("mprotect", mprotect(reserved, PART, PROT_WRITE));
    munmap(first, PART);
    allocate(null_mut(), PART);
}

unsafe fn limit_of_addresses() {
    limit_of_memory(RLIMIT_AS);
}

unsafe fn limit_of_data() {
    limit_of_memory(RLIMIT_DATA);
}

unsafe fn capabilities() {
    [0usize, 200].into_iter().for_each(|capability| ok("bounding set", prctl(PR_CAPBSET_READ, capability)));
    for command in [PR_CAP_AMBIENT_CLEAR_ALL, PR_CAP_AMBIENT_IS_SET, 9] {
        show("ambient set", prctl(PR_CAP_AMBIENT, command as usize, 0usize, 0usize, 0usize));
    }
}
