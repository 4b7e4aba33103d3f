//! Delays the end of a process that crashes, so that another thread can save or report its last input.
//!
//! The thread that crashed may have no stack left, or be inside the allocator. So its handler only sets a flag and
//! sleeps, and then lets the signal take its former course.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

use std::ptr;
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering::SeqCst};
use std::sync::{Once, OnceLock};

const SIGNALS: [(libc::c_int, &str); 6] = [
    (libc::SIGABRT, "SIGABRT (an abort or a failed allocation)"),
    (libc::SIGSEGV, "SIGSEGV (a stack overflow or an invalid access)"),
    (libc::SIGBUS, "SIGBUS (a stack overflow or an invalid access)"),
    (libc::SIGILL, "SIGILL"),
    (libc::SIGFPE, "SIGFPE"),
    (libc::SIGTRAP, "SIGTRAP"),
];
/// Stands for a call of `exit` in [`CAUSE`].
const EXIT: libc::c_int = -1;
/// The maximum delay, and the interval at which its end is checked, in milliseconds.
const MAX_DELAY: libc::c_int = 5000;
const INTERVAL: libc::c_int = 10;

/// The actions that the signals had before.
static FORMER: OnceLock<[libc::sigaction; SIGNALS.len()]> = OnceLock::new();
/// The signal whose thread waits, or 0.
static CAUSE: AtomicI32 = AtomicI32::new(0);
/// Number of threads that sleep forever.
static ABANDONED: AtomicUsize = AtomicUsize::new(0);
/// Number of values of [`CrashDelay`].
static DELAYS: AtomicUsize = AtomicUsize::new(0);

/// While such a value exists, a thread that crashes waits for up to five seconds before it ends the process.
pub struct CrashDelay(());

impl CrashDelay {
    /// Begins to delay crashes.
    pub fn begin() -> Self {
        FORMER.get_or_init(|| SIGNALS.map(|(signal, _)| install(signal)));
        DELAYS.fetch_add(1, SeqCst);
        CrashDelay(())
    }

    /// Begins to delay crashes, and also calls of `exit`, which run no destructors either.
    pub fn with_exits() -> Self {
        static REGISTERED: Once = Once::new();
        // SAFETY: the function only waits. If it cannot be registered, an exit is not delayed.
        REGISTERED.call_once(|| _ = unsafe { libc::atexit(on_exit) });
        Self::begin()
    }

    /// Returns why the process is about to end, if it is.
    pub fn cause(&self) -> Option<&'static str> {
        match CAUSE.load(SeqCst) {
            EXIT => Some("a call of exit"),
            cause => SIGNALS.iter().find(|(signal, _)| *signal == cause).map(|(_, name)| *name),
        }
    }

    /// Lets the process continue. The thread that crashed sleeps forever, and keeps its memory and its locks.
    pub fn abandon_thread(&self) {
        CAUSE.store(0, SeqCst);
        ABANDONED.fetch_add(1, SeqCst);
    }
}

impl Drop for CrashDelay {
    fn drop(&mut self) {
        DELAYS.fetch_sub(1, SeqCst);
    }
}

/// Installs the handler, and returns the former action.
fn install(signal: libc::c_int) -> libc::sigaction {
    // SAFETY: all zeros are the default action, with no flags and an empty mask.
    let [mut action, mut former]: [libc::sigaction; 2] = unsafe { std::mem::zeroed() };
    action.sa_sigaction = on_signal as extern "C" fn(libc::c_int, *mut libc::siginfo_t, *mut libc::c_void)
        as libc::sighandler_t;
    // The standard library gives each thread a stack for signals.
    action.sa_flags = libc::SA_ONSTACK | libc::SA_SIGINFO;
    // SAFETY: both actions outlive the call, and the handler does only what `signal-safety(7)` allows.
    unsafe { libc::sigaction(signal, &raw const action, &raw mut former) };
    former
}

extern "C" fn on_exit() {
    delay(EXIT);
}

extern "C" fn on_signal(signal: libc::c_int, info: *mut libc::siginfo_t, _: *mut libc::c_void) {
    let is_access = signal == libc::SIGSEGV || signal == libc::SIGBUS;
    // SAFETY: with `SA_SIGINFO`, the kernel passes a valid pointer.
    let is_from_process = unsafe { (*info).si_code } <= 0;
    // No access recurs after `kill`, so the process survives, as it does with the standard library's handler.
    if is_access && is_from_process {
        return;
    }
    delay(signal);
    // All are restored, because the standard library reports a stack overflow and then aborts.
    for ((signal, _), former) in SIGNALS.iter().zip(FORMER.get().into_iter().flatten()) {
        // SAFETY: the kernel has returned this action for this signal.
        unsafe { libc::sigaction(*signal, former, ptr::null_mut()) };
    }
    // An invalid access recurs after the return, with the address that the former handler needs.
    if !is_access {
        // SAFETY: the call accesses no memory. The signal is blocked until the return.
        unsafe { libc::raise(signal) };
    }
}

fn delay(cause: libc::c_int) {
    let abandoned = ABANDONED.load(SeqCst);
    CAUSE.store(cause, SeqCst);
    for _ in 0..MAX_DELAY / INTERVAL {
        // This is read first, because a thread is abandoned before its delay is dropped.
        let is_over = DELAYS.load(SeqCst) == 0;
        while ABANDONED.load(SeqCst) != abandoned {
            sleep(MAX_DELAY);
        }
        if is_over {
            return;
        }
        sleep(INTERVAL);
    }
}

fn sleep(millis: libc::c_int) {
    // SAFETY: without descriptors the call accesses no memory.
    unsafe { libc::poll(ptr::null_mut(), 0, millis) };
}
