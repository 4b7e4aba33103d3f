//! Names a stack overflow, with the report that the thread's host has prepared.
//!
//! The standard library knows no seed, and only the stacks with which threads begin.
#![expect(unsafe_code, reason = "it handles signals")]

use libc::{c_int, c_void};
use seedfast_typed::report_overflow;
use std::ptr;
use std::sync::OnceLock;

/// macOS raises the second one at a guard page.
const SIGNALS: [c_int; 2] = [libc::SIGSEGV, libc::SIGBUS];

/// The actions that the signals had before.
static FORMER: OnceLock<[libc::sigaction; SIGNALS.len()]> = OnceLock::new();

/// Installs the handler, once for the process.
pub fn name_overflows() {
    FORMER.get_or_init(|| SIGNALS.map(install));
}

fn install(signal: c_int) -> libc::sigaction {
    // SAFETY: all zeros are the default action, with no flags and an empty mask.
    let [mut action, mut former]: [libc::sigaction; 2] = unsafe { std::mem::zeroed() };
    action.sa_sigaction =
        on_signal as extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void) as libc::sighandler_t;
    // The standard library gives each thread a stack for signals.
    action.sa_flags = libc::SA_ONSTACK | libc::SA_SIGINFO;
    // SAFETY: both actions outlive the call, and the handler does only what `signal-safety(7)` allows.
    unsafe { libc::sigaction(signal, &raw const action, &raw mut former) };
    former
}

extern "C" fn on_signal(_: c_int, info: *mut libc::siginfo_t, _: *mut c_void) {
    // SAFETY: with `SA_SIGINFO`, the kernel passes a valid pointer.
    let (code, address) = unsafe { ((*info).si_code, (*info).si_addr().addr()) };
    // No access recurs after `kill`, so the process survives, as it does with the standard library's handler.
    if code <= 0 {
        return;
    }
    if report_overflow(address, print) {
        std::process::abort();
    }
    // The access recurs after the return, and reaches the former handler.
    for (signal, former) in SIGNALS.iter().zip(FORMER.get().into_iter().flatten()) {
        // SAFETY: the kernel has returned this action for this signal.
        unsafe { libc::sigaction(*signal, former, ptr::null_mut()) };
    }
}

/// The thread may hold the lock of `Stderr`.
fn print(text: &str) {
    // SAFETY: the call reads these bytes.
    unsafe { libc::write(libc::STDERR_FILENO, text.as_ptr().cast(), text.len()) };
}
