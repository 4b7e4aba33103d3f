//! Signals: `signal(7)`, `raise(3)`, `signalfd(2)`.

use crate::sys_support::*;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

cases![
    a_handler_runs,
    raise_returns_after_the_handler,
    the_default_action_ends_the_process,
    a_blocked_signal_waits,
    pending_signals,
    a_signal_interrupts_a_read,
    a_signal_interrupts_a_wait_for_events,
    a_signal_ends_a_pause,
    suspension_unblocks,
    a_handler_for_one_time,
    waiting_for_a_signal,
    signals_through_a_descriptor,
    a_broken_pipe_kills_by_default,
    a_process_that_does_not_exist,
    a_signal_for_another_process,
    exit_handlers,
    what_a_handler_sees,
    handlers_nest_and_real_time_signals_queue,
    a_thread_that_does_not_block_it_takes_a_signal,
    some_calls_are_restarted,
    an_interrupted_write_returns_its_part,
    a_signal_interrupts_a_futex,
    a_mask_for_one_wait,
    ignoring_discards_and_unblocking_kills,
    invalid_requests,
    several_signals_in_one_read,
    timers_send_signals
];

static HANDLED: AtomicU32 = AtomicU32::new(0);

extern "C" fn count(_: c_int) {
    HANDLED.fetch_add(1, SeqCst);
}

unsafe fn handle(signal: i32, flags: i32) -> i32 {
    let action = sigaction { sa_sigaction: count as *const () as usize, sa_flags: flags, ..zeroed() };
    sigaction(signal, &action, null_mut())
}

unsafe fn mask(how: i32, signal: i32) -> sigset_t {
    let mut set = zeroed();
    sigaddset(&mut set, signal);
    pthread_sigmask(how, &set, null_mut());
    set
}

unsafe fn a_handler_runs() {
    handle(SIGUSR1, 0);
    show("kill", kill(getpid(), SIGUSR1));
    settle();
    say("handled", HANDLED.load(SeqCst));
}

unsafe fn raise_returns_after_the_handler() {
    handle(SIGUSR1, 0);
    raise(SIGUSR1);
    say("handled", HANDLED.load(SeqCst));
}

unsafe fn the_default_action_ends_the_process() {
    raise(SIGWINCH);
    signal(SIGHUP, SIG_IGN);
    raise(SIGHUP);
    println!("alive");
    raise(SIGTERM);
    println!("still alive");
}

unsafe fn a_blocked_signal_waits() {
    handle(SIGUSR1, 0);
    mask(SIG_BLOCK, SIGUSR1);
    raise(SIGUSR1);
    raise(SIGUSR1);
    settle();
    say("handled", HANDLED.load(SeqCst));
    mask(SIG_UNBLOCK, SIGUSR1);
    settle();
    say("handled", HANDLED.load(SeqCst));
}

unsafe fn pending_signals() {
    show("sigpending", sigpending(&mut zeroed()));
}

/// Sends a handled signal to this thread again and again.
unsafe fn interrupt_me() {
    handle(SIGUSR1, 0);
    let me = pthread_self();
    std::thread::spawn(move || {
        for _ in 0..40 {
            settle();
            pthread_kill(me, SIGUSR1);
        }
    });
}

unsafe fn a_signal_interrupts_a_read() {
    let (client, server) = connection();
    interrupt_me();
    std::thread::spawn(move || (pause_for(3000), put(client, b"late")));
    get("read", server, 9);
}

unsafe fn a_signal_interrupts_a_wait_for_events() {
    interrupt_me();
    show("epoll_wait", epoll_wait(epoll_create1(0), &mut zeroed(), 1, 3000));
}

unsafe fn a_signal_ends_a_pause() {
    interrupt_me();
    show("pause", pause());
}

unsafe fn suspension_unblocks() {
    handle(SIGUSR1, 0);
    mask(SIG_BLOCK, SIGUSR1);
    raise(SIGUSR1);
    show("sigsuspend", sigsuspend(&zeroed()));
}

unsafe fn a_handler_for_one_time() {
    handle(SIGTERM, SA_RESETHAND);
    for _ in 0..2 {
        raise(SIGTERM);
        settle();
        say("handled", HANDLED.load(SeqCst));
    }
}

unsafe fn waiting_for_a_signal() {
    let set = mask(SIG_BLOCK, SIGTERM);
    show("none", sigtimedwait(&set, null_mut(), &nanos(10)));
    kill(getpid(), SIGTERM);
    show("one", sigtimedwait(&set, null_mut(), &nanos(1000)));
}

unsafe fn signals_through_a_descriptor() {
    let fd = signalfd(-1, &mask(SIG_BLOCK, SIGTERM), SFD_NONBLOCK);
    ready("none", fd);
    kill(getpid(), SIGTERM);
    ready("one", fd);
    let mut info: signalfd_siginfo = zeroed();
    show("read", read(fd, (&raw mut info).cast(), 128));
    say("signal", info.ssi_signo);
}

unsafe fn a_broken_pipe_kills_by_default() {
    signal(SIGPIPE, SIG_DFL);
    let (client, _server) = connection();
    shutdown(client, SHUT_WR);
    show("with MSG_NOSIGNAL", send(client, b"x".as_ptr().cast(), 1, MSG_NOSIGNAL));
    show("without", put(client, b"x"));
}

unsafe fn a_process_that_does_not_exist() {
    // Above the largest id that Linux gives out. Signal 0 only asks, as a check of a stale pid file does.
    show("kill", kill(i32::MAX, 0));
}

unsafe fn a_signal_for_another_process() {
    show("kill", kill(i32::MAX, SIGTERM));
}

unsafe fn exit_handlers() {
    extern "C" fn farewell() {
        // SAFETY: the bytes are constant.
        unsafe { put(1, b"handler\n") };
    }
    atexit(farewell);
    exit(3);
}

extern "C" fn describe(signal: c_int, info: *mut siginfo_t, _: *mut c_void) {
    // SAFETY: the handler was installed with `SA_SIGINFO`.
    unsafe {
        let (info, blocked) = (*info, blocked_now());
        say("signal, code, value", (signal, info.si_code, info.si_value().sival_ptr));
        say("own, on the main thread, blocked", (info.si_pid() == getpid(), gettid() == getpid(), blocked));
    }
}

unsafe fn blocked_now() -> Vec<i32> {
    let mut set = zeroed();
    pthread_sigmask(SIG_BLOCK, null(), &mut set);
    (1..=64).filter(|signal| sigismember(&set, *signal) == 1).collect()
}

unsafe fn describe_on(signal: i32, flags: i32) {
    let mut action =
        sigaction { sa_sigaction: describe as *const () as usize, sa_flags: SA_SIGINFO | flags, ..zeroed() };
    sigaddset(&mut action.sa_mask, SIGHUP);
    sigaction(signal, &action, null_mut());
}

unsafe fn what_a_handler_sees() {
    describe_on(SIGUSR1, 0);
    describe_on(SIGUSR2, SA_NODEFER);
    raise(SIGUSR1);
    kill(getpid(), SIGUSR2);
    std::thread::spawn(|| raise(SIGUSR1)).join().unwrap();
    say("afterwards", blocked_now());
}

unsafe fn handlers_nest_and_real_time_signals_queue() {
    let signals = [SIGRTMIN() + 1, SIGRTMIN(), SIGRTMIN(), SIGUSR1, SIGUSR1];
    for (index, signal) in signals.into_iter().enumerate() {
        describe_on(signal, 0);
        mask(SIG_BLOCK, signal);
        sigqueue(getpid(), signal, sigval { sival_ptr: index as *mut c_void });
    }
    pthread_sigmask(SIG_SETMASK, &zeroed(), null_mut());
}

unsafe fn a_thread_that_does_not_block_it_takes_a_signal() {
    describe_on(SIGUSR1, 0);
    let other = std::thread::spawn(|| show("pause", pause()));
    settle();
    mask(SIG_BLOCK, SIGUSR1);
    kill(getpid(), SIGUSR1);
    other.join().unwrap();
}

unsafe fn some_calls_are_restarted() {
    let (reader, writer) = new_pipe(0);
    interrupt_me();
    handle(SIGUSR1, SA_RESTART);
    let late = std::thread::spawn(move || (pause_for(150), put(writer, b"late"), pause_for(100)));
    get("read", reader, 9);
    say("joined", late.join().is_ok());
    show("poll", poll(null_mut(), 0, -1));
    let mut left = zeroed();
    show("nanosleep", nanosleep(&nanos(9_900), &mut left));
    say("left", left.tv_sec);
}

unsafe fn an_interrupted_write_returns_its_part() {
    let (_reader, writer) = new_pipe(0);
    interrupt_me();
    show("write", put(writer, &vec![0; 100_000]));
    show("again", put(writer, b"x"));
}

unsafe fn a_signal_interrupts_a_futex() {
    interrupt_me();
    let word = 0u32;
    show("wait", syscall(SYS_futex, &word, FUTEX_WAIT, 0, 0usize));
    show("wake", syscall(SYS_futex, &word, FUTEX_WAKE, 1));
}

unsafe fn a_mask_for_one_wait() {
    describe_on(SIGUSR1, 0);
    mask(SIG_BLOCK, SIGUSR1);
    show("timeout", ppoll(null_mut(), 0, &nanos(1), &zeroed()));
    raise(SIGUSR1);
    say("blocked", blocked_now());
    show("epoll_pwait", epoll_pwait(epoll_create1(0), &mut zeroed(), 1, 3_000, &zeroed()));
    say("blocked", blocked_now());
}

unsafe fn ignoring_discards_and_unblocking_kills() {
    for number in [SIGUSR1, SIGTERM] {
        mask(SIG_BLOCK, number);
        raise(number);
    }
    signal(SIGUSR1, SIG_IGN);
    let mut set = zeroed();
    sigpending(&mut set);
    say("pending", [SIGUSR1, SIGTERM].map(|number| sigismember(&set, number)));
    mask(SIG_UNBLOCK, SIGTERM);
    println!("not killed");
}

unsafe fn invalid_requests() {
    show("SIGKILL", handle(SIGKILL, 0));
    show("kill", kill(getpid(), 65));
    show("how", sigprocmask(9, &zeroed(), null_mut()));
    show("thread", syscall(SYS_tgkill, getpid(), i32::MAX, 0));
    mask(SIG_BLOCK, SIGKILL);
    say("blocked", blocked_now());
    say("SIGPIPE is ignored", signal(SIGPIPE, SIG_DFL) == SIG_IGN);
    show("small stack", sigaltstack(&stack_t { ss_size: 8, ..zeroed() }, null_mut()));
}

unsafe fn several_signals_in_one_read() {
    let mut set = mask(SIG_BLOCK, SIGUSR2);
    let fd = signalfd(-1, &set, SFD_NONBLOCK);
    mask(SIG_BLOCK, SIGUSR1);
    sigaddset(&mut set, SIGUSR1);
    say("changed", signalfd(fd, &set, 0) == fd);
    sigqueue(getpid(), SIGUSR2, sigval { sival_ptr: 7 as *mut c_void });
    kill(getpid(), SIGUSR1);
    get("short", fd, 100);
    let mut infos: [signalfd_siginfo; 3] = zeroed();
    show("read", read(fd, infos.as_mut_ptr().cast(), size_of_val(&infos)));
    say(
        "fields",
        infos.map(|info| {
            (info.ssi_signo, info.ssi_code, info.ssi_int, info.ssi_ptr, info.ssi_pid as i32 == getpid())
        }),
    );
    get("empty", fd, 128);
}

unsafe fn timers_send_signals() {
    describe_on(SIGALRM, 0);
    let once = itimerval { it_value: micros(50), it_interval: micros(0) };
    syscall(SYS_setitimer, ITIMER_REAL, &once, 0usize);
    show("pause", pause());
    let (set, mut timer, mut event, mut info) =
        (mask(SIG_BLOCK, SIGUSR1), zeroed(), zeroed::<sigevent>(), zeroed());
    event.sigev_signo = SIGUSR1;
    timer_create(CLOCK_MONOTONIC, &mut event, &mut timer);
    timer_settime(timer, 0, &itimerspec { it_value: nanos(5), it_interval: nanos(5) }, null_mut());
    settle();
    show("signal", sigwaitinfo(&set, &mut info));
    say("code, overruns", (info.si_code, timer_getoverrun(timer) >= 5));
    show("deleted", timer_delete(timer));
    show("again", timer_delete(timer));
    say("alarm", (alarm(100), alarm(0), alarm(0)));
    signal(SIGALRM, SIG_DFL);
    syscall(SYS_setitimer, ITIMER_REAL, &once, 0usize);
    pause();
}
