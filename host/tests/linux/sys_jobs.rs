//! Calls that name another process: stops (`signal(7)`), `prlimit(2)`, `sched(7)`, subreapers (`prctl(2)`).

use crate::sys_children::{child, status_of};
use crate::sys_support::*;

cases![stops, calls_during_a_stop, orphaned_groups, subreapers, settings_of_a_child, timers_of_a_child];

pub unsafe fn change_of(id: i32, options: i32) -> String {
    let mut status = 0;
    match waitpid(id, &mut status, options) {
        -1 => error_name(errno()),
        0 => "none".into(),
        _ => format!("{status:#x}"),
    }
}

/// Blocks signals, so that [`received`] can report them.
pub unsafe fn block(signals: &[i32]) {
    let mut set = zeroed();
    signals.iter().for_each(|signal| _ = sigaddset(&mut set, *signal));
    sigprocmask(SIG_BLOCK, &set, null_mut());
}

/// Takes the pending signals, and prints their numbers and codes.
pub unsafe fn received(label: &str) {
    let mut set = zeroed();
    let mut info: siginfo_t = zeroed();
    sigfillset(&mut set);
    settle();
    let next = || (sigtimedwait(&set, &mut info, &nanos(0)) > 0).then_some((info.si_signo, info.si_code));
    say(label, Vec::from_iter(std::iter::from_fn(next)));
}

unsafe fn stops() {
    block(&[SIGCHLD]);
    let id = child(|| {
        show("raise", raise(SIGSTOP));
        pause();
    });
    received("stopped");
    say("changes", [WNOHANG, WUNTRACED, WUNTRACED | WNOHANG].map(|options| change_of(id, options)));
    kill(id, SIGCONT);
    received("continued");
    say(
        "changes",
        [WUNTRACED | WNOHANG, WCONTINUED, WCONTINUED | WNOHANG].map(|options| change_of(id, options)),
    );
    kill(id, SIGSTOP);
    say("again", change_of(id, WUNTRACED));
    kill(id, SIGTERM);
    settle();
    say("SIGTERM waits", change_of(id, WNOHANG));
    // Its number is below that of `SIGKILL`.
    kill(id, SIGHUP);
    kill(id, SIGKILL);
    say("SIGKILL does not", status_of(id));
}

unsafe fn calls_during_a_stop() {
    let (reader, writer) = new_pipe(0);
    let id = child(|| {
        show("epoll", epoll_wait(epoll_create1(0), &mut zeroed(), 1, -1));
        get("read", reader, 9);
    });
    for bytes in [&b""[..], b"late"] {
        settle();
        kill(id, SIGSTOP);
        change_of(id, WUNTRACED);
        put(writer, bytes);
        settle();
        println!("continuing");
        kill(id, SIGCONT);
    }
    status_of(id);
}

unsafe fn orphaned_groups() {
    let (reader, writer) = new_pipe(0);
    child(|| {
        setsid();
        show("no stop", raise(SIGTSTP));
        let id = child(|| {
            setpgid(0, 0);
            block(&[SIGHUP, SIGCONT]);
            raise(SIGTSTP);
            received("orphaned");
        });
        say("stop", change_of(id, WUNTRACED));
    });
    close(writer);
    get("end", reader, 1);
}

unsafe fn subreapers() {
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    let own = getpid();
    status_of(child(|| {
        waitid(P_PID, child(|| _exit(1)) as u32, &mut zeroed(), WEXITED | WNOWAIT);
        child(|| {
            settle();
            say("adopted", getppid() == own);
        });
    }));
    say("orphans", [0; 3].map(|_| status_of(-1)));
}

unsafe fn settings_of_a_child() {
    let (reader, writer) = new_pipe(0);
    let id = child(|| {
        get("woken", reader, 1);
        show("dup", dup(0));
        say("own", (sched_getscheduler(0), getpriority(PRIO_PROCESS, 0)));
    });
    let mut limit = rlimit { rlim_cur: 3, rlim_max: 9 };
    show("limit", prlimit(id, RLIMIT_NOFILE, &limit, null_mut()));
    show("policy", sched_setscheduler(id, SCHED_BATCH, &zeroed()));
    setpgid(id, id);
    show("nice", setpriority(PRIO_PGRP, id as u32, 19));
    say("read back", (sched_getscheduler(id), getpriority(PRIO_PROCESS, id as u32)));
    ok("affinity", sched_getaffinity(id, size_of::<cpu_set_t>(), &mut zeroed()));
    ok("process 1", sched_getscheduler(1));
    show("tkill", syscall(SYS_tkill, id, 0));
    put(writer, b"x");
    waitid(P_PID, id as u32, &mut zeroed(), WEXITED | WNOWAIT);
    limit.rlim_max = 0;
    say("zombie", (prlimit(id, RLIMIT_NOFILE, null(), &mut limit), limit.rlim_max));
    status_of(id);
    show("gone", sched_getscheduler(id));
}

unsafe fn timers_of_a_child() {
    let id = child(|| {
        setitimer(ITIMER_REAL, &itimerval { it_value: micros(20), it_interval: micros(0) }, null_mut());
        pause();
    });
    say("alarm", status_of(id));
}
