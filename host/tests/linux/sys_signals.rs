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
    exit_handlers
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
