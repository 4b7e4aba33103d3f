//! What only executables can do: `fork(2)`, `wait(2)`, `execve(2)`, `shmget(2)`, `semop(2)`, `sigreturn(2)`.

use crate::sys_support::*;
use crate::sys_unix::receive_control;
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

cases![
    calibration_against_the_clock,
    waiting,
    clone_with_a_structure,
    groups_and_orphans,
    inheritance,
    scripts,
    shared_futexes,
    segments,
    semaphores,
    credentials,
    locks_of_two_processes,
    a_fault_on_the_signal_stack,
    a_loop_that_a_handler_ends,
];

pub unsafe fn child(main: impl FnOnce()) -> i32 {
    let id = fork();
    if id == 0 {
        main();
        _exit(0);
    }
    id
}

pub unsafe fn status_of(selector: i32) -> String {
    let mut status = 0;
    if waitpid(selector, &mut status, 0) < 0 { error_name(errno()) } else { format!("{status:#x}") }
}

unsafe fn shared<T>(fd: i32) -> *mut T {
    mmap(null_mut(), 4096, PROT_READ | PROT_WRITE, MAP_SHARED | if fd < 0 { MAP_ANONYMOUS } else { 0 }, fd, 0)
        .cast()
}

unsafe fn clone_with_a_structure() {
    // Containers deny the call. The case asserts instead of printing, so that it still checks the model there.
    let is_denied = syscall(SYS_clone3, 0, 0) == -1
        && errno() == ENOSYS
        && std::env::var_os("SEEDFAST_INSTANCE").is_none();
    if is_denied {
        return;
    }
    extern "C" fn handler(_: i32) {}
    signal(SIGUSR1, handler as *const () as usize);
    let mut descriptor = -1;
    let mut arguments: clone_args = zeroed();
    // The upper bit is `CLONE_CLEAR_SIGHAND`.
    arguments.flags = CLONE_PIDFD as u64 | 1 << 32;
    arguments.pidfd = &raw mut descriptor as u64;
    arguments.exit_signal = SIGCHLD as u64;
    assert_eq!((syscall(SYS_clone3, &arguments, 8_usize), errno()), (-1, EINVAL));
    let id = syscall(SYS_clone3, &arguments, size_of::<clone_args>());
    if id == 0 {
        _exit((signal(SIGUSR1, SIG_IGN) == SIG_DFL).into());
    }
    assert_eq!(status_of(id as i32), "0x100");
    assert_eq!(fcntl(descriptor, F_GETFD), FD_CLOEXEC);
}

unsafe fn waiting() {
    say("none", status_of(-1));
    say("exit", status_of(child(|| _exit(3))));
    let (id, mut info) = (child(|| _ = pause()), zeroed());
    let fd = syscall(SYS_pidfd_open, id, 0) as i32;
    let mut entry = pollfd { fd, events: POLLIN, revents: 0 };
    say("running", [waitpid(id, null_mut(), WNOHANG), poll(&mut entry, 1, 0)]);
    show("signal", syscall(SYS_pidfd_send_signal, fd, SIGTERM, 0, 0));
    show("ended", poll(&mut entry, 1, -1));
    show("look", waitid(P_PIDFD, fd as u32, &mut info, WEXITED | WNOWAIT));
    say("info", (info.si_signo, info.si_code, info.si_status(), info.si_pid() == id));
    show("a zombie", kill(id, 0));
    say("killed", status_of(id));
    show("gone", kill(id, 0));
    signal(SIGCHLD, SIG_IGN);
    say("ignored", status_of(child(|| ())));
}

unsafe fn groups_and_orphans() {
    let [first, second] = [0; 2].map(|_| child(|| _ = pause()));
    show("no such group", setpgid(second, first));
    say("join", (setpgid(first, 0), setpgid(second, first), getpgid(second) == first));
    show("signal", kill(-first, SIGKILL));
    say("both", [0; 3].map(|_| status_of(-first)));
    status_of(child(|| say("session", (setsid() == getpid(), setsid(), getsid(0) == getpid()))));
    let mut ends = [0; 2];
    pipe(ends.as_mut_ptr());
    status_of(child(|| {
        child(|| _ = (prctl(PR_SET_PDEATHSIG, SIGKILL as usize), put(ends[1], b"x"), pause()));
        get("the grandchild runs", ends[0], 1);
    }));
    close(ends[1]);
    get("it has ended with its parent", ends[0], 1);
}

unsafe fn inheritance() {
    let (fd, mut private) = (open(c"file".as_ptr(), O_RDWR | O_CREAT, 0o600), 1);
    let wiped =
        mmap(null_mut(), 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0).cast::<u8>();
    madvise(wiped.cast(), 4096, MADV_WIPEONFORK);
    *wiped = 7;
    status_of(child(|| {
        private = 2;
        say("child", (put(fd, b"abc"), close(fd), chdir(c"/".as_ptr()), umask(0), wiped.read_volatile()));
    }));
    say("parent", (private, lseek(fd, 0, SEEK_CUR), access(c"file".as_ptr(), F_OK), umask(0), *wiped));
    dup2(fd, 8);
    dup3(fd, 9, O_CLOEXEC);
    signal(SIGUSR1, SIG_IGN);
    let script = "kill -USR1 $$; for fd in 8 9; do [ -e /proc/self/fd/$fd ]; echo $?; done";
    io("after exec", Command::new("/bin/sh").args(["-c", script]).status());
}

unsafe fn scripts() {
    let files = [
        ("./echo", "#! /bin/echo  one argument \n", 0o755),
        ("./nested", "#!./echo\n", 0o755),
        ("./loop", "#!./loop\n", 0o755),
        ("./orphan", "#!/missing\n", 0o755),
        ("./private", "#!/bin/sh\n", 0o644),
        ("./cut", "\x7fELF\x02\x01\x01", 0o755),
    ];
    for (path, text, mode) in files {
        std::fs::write(path, text).unwrap();
        std::fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
        say(path, Command::new(path).arg("last").status().map_err(|error| error.raw_os_error()));
    }
    io("a directory", Command::new("/usr").status());
}

unsafe fn shared_futexes() {
    let fd = memfd_create(c"shared".as_ptr(), 0);
    ftruncate(fd, 4096);
    let semaphore = shared::<sem_t>(fd);
    sem_init(semaphore, 1, 0);
    let id = child(|| show("at another address", sem_wait(shared(fd))));
    settle();
    sem_post(semaphore);
    status_of(id);
    let (mutex, mut attributes) = (shared::<pthread_mutex_t>(-1), zeroed());
    pthread_mutexattr_setpshared(&mut attributes, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&mut attributes, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(mutex, &attributes);
    child(|| _ = (pthread_mutex_lock(mutex), sem_post(semaphore), settle()));
    sem_wait(semaphore);
    code("its owner has ended", pthread_mutex_lock(mutex));
}

unsafe fn segments() {
    show("empty", shmget(IPC_PRIVATE, 0, 0o600));
    let id = shmget(IPC_PRIVATE, 100, 0o600);
    let state = |label| {
        let mut state = zeroed();
        say(label, (shmctl(id, IPC_STAT, &mut state), state.shm_segsz, state.shm_nattch));
    };
    let memory = shmat(id, null(), 0).cast::<u8>();
    show("remove", shmctl(id, IPC_RMID, null_mut()));
    status_of(child(|| {
        memory.write_volatile(5);
        state("in the child");
    }));
    state("in the parent");
    say("stored, detach twice", (memory.read_volatile(), shmdt(memory.cast()), shmdt(memory.cast())));
    state("gone");
}

unsafe fn locks_of_two_processes() {
    let fd = open(c"file".as_ptr(), O_RDWR | O_CREAT, 0o600);
    let mut lock = flock { l_type: F_WRLCK as i16, ..zeroed() };
    status_of(child(|| show("until its end", fcntl(fd, F_SETLK, &lock))));
    show("free again", fcntl(fd, F_SETLK, &lock));
    status_of(child(|| {
        show("not inherited", fcntl(fd, F_SETLK, &lock));
        say("the holder", (fcntl(fd, F_GETLK, &mut lock), lock.l_pid == getppid()));
    }));
}

unsafe fn a_fault_on_the_signal_stack() {
    unsafe extern "C" fn skip(_: i32, info: *mut siginfo_t, context: *mut ucontext_t) {
        let mut stack = zeroed();
        sigaltstack(null(), &mut stack);
        say("handler", ((*info).si_code, (*info).si_addr(), stack.ss_flags));
        let registers = &mut (*context).uc_mcontext.gregs;
        registers[REG_RAX as usize] = 42;
        registers[REG_RIP as usize] += 3;
    }
    let memory = vec![0_u8; 1 << 16].leak();
    sigaltstack(
        &stack_t { ss_sp: memory.as_mut_ptr().cast(), ss_flags: 0, ss_size: memory.len() },
        null_mut(),
    );
    let action =
        sigaction { sa_sigaction: skip as *const () as usize, sa_flags: SA_SIGINFO | SA_ONSTACK, ..zeroed() };
    sigaction(SIGSEGV, &action, null_mut());
    let (mut value, mut vector) = (0x12_3456_usize, 1.5);
    std::arch::asm!("mov rax, [rax]", inout("rax") value, inout("xmm0") vector);
    say("registers", (value, vector));
}

unsafe fn a_loop_that_a_handler_ends() {
    static FLAG: AtomicU32 = AtomicU32::new(0);
    extern "C" fn set(signal: i32) {
        FLAG.store(signal as u32, SeqCst);
    }
    signal(SIGUSR1, set as *const () as usize);
    child(|| _ = (pause_for(1), kill(getppid(), SIGUSR1)));
    #[expect(clippy::missing_spin_loop, reason = "a `pause` would be a site, and the loop has to have none")]
    while FLAG.load(SeqCst) == 0 {}
    say("signal", &FLAG);
}

unsafe fn credentials() {
    let peer_of = |fd| {
        let (mut peer, mut length): (ucred, _) = (zeroed(), 12);
        getsockopt(fd, SOL_SOCKET, SO_PEERCRED, (&raw mut peer).cast(), &mut length);
        peer.pid
    };
    let (listener, (near, far)) = (UnixListener::bind("s").unwrap(), pair(SOCK_STREAM));
    set(far, SOL_SOCKET, SO_PASSCRED, 1);
    let id = child(|| {
        say("the server", peer_of(UnixStream::connect("s").unwrap().as_raw_fd()) == getppid());
        say("pairs", [peer_of(near) == getppid(), peer_of(pair(SOCK_DGRAM).0) == getpid()]);
        put(near, b"x");
    });
    status_of(id);
    say("the client", peer_of(listener.accept().unwrap().0.as_raw_fd()) == id);
    put(near, b"y");
    say("senders", [id, getpid()].map(|sender| receive_control(far, 64, 0)[0] == sender));
}

unsafe fn semaphores() {
    extern "C" fn ignore(_: i32) {}
    let id = semget(IPC_PRIVATE, 2, 0o600);
    let one = |sem_num, sem_op, flags: i32| sembuf { sem_num, sem_op, sem_flg: flags as i16 };
    let apply = |operations: &[sembuf]| semop(id, operations.as_ptr().cast_mut(), operations.len());
    let values = || {
        let mut values = [0_u16; 2];
        (semctl(id, 0, GETALL, &raw mut values), values)
    };
    let waiter = |change| {
        let process = child(|| _exit(if apply(&[one(0, change, 0)]) < 0 { errno() } else { 0 }));
        while semctl(id, 0, if change == 0 { GETZCNT } else { GETNCNT }) == 0 {
            pause_for(1);
        }
        process
    };
    show("an empty set", semget(IPC_PRIVATE, 0, 0o600));
    show("set", semctl(id, 0, SETALL, [1_u16, 5].as_ptr()));
    show("negative", semctl(id, 0, SETVAL, -1));
    show("beyond the set", semctl(id, 2, GETVAL));
    for second in [one(0, -2, IPC_NOWAIT), one(2, 1, 0), one(0, i16::MAX, 0)] {
        show("all or none", apply(&[one(1, -1, 0), second]));
    }
    show("timeout", syscall(SYS_semtimedop, id, &one(1, -6, 0), 1, &timespec { tv_sec: 0, tv_nsec: 1_000 }));
    let process = child(|| say("taken", (apply(&[one(1, -3, SEM_UNDO), one(1, 1, 0)]), values())));
    say("undone", (status_of(process), values(), semctl(id, 1, GETPID) == process));
    let process = waiter(0);
    say("a brief zero", (apply(&[one(0, -1, 0)]), apply(&[one(0, 1, 0)]), status_of(process)));
    signal(SIGUSR1, ignore as *const () as usize);
    for number in [SIGUSR1, SIGKILL] {
        let process = waiter(-2);
        say("signalled", (kill(process, number), status_of(process), semctl(id, 0, GETNCNT)));
    }
    let process = waiter(-2);
    say("handed over", (semctl(id, 0, SETVAL, 4), values(), status_of(process)));
    let mut status: semid_ds = zeroed();
    say("status", (semctl(id, 0, IPC_STAT, &raw mut status), status.sem_nsems, status.sem_otime > 0));
    let process = waiter(-9);
    say("removed", (semctl(id, 0, IPC_RMID), status_of(process)));
    show("gone", apply(&[one(0, 1, 0)]));
}

/// Doubles a batch of work until it takes long enough. The case is here because it holds only for executables.
unsafe fn calibration_against_the_clock() {
    // The later goals come after the thread has used up its allowance of pauses.
    for goal in [1, 10, 500].into_iter().chain([5; 80]).map(Duration::from_micros) {
        let began = Instant::now();
        let has_ended = (0..24).any(|doublings| {
            (0..1 << doublings).for_each(|round| _ = std::hint::black_box(round));
            began.elapsed() >= goal
        });
        say("ended", has_ended);
    }
}
