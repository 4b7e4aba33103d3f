//! The thread's side of the delivery of signals (`kernel/signals/delivery.rs`).
#![expect(unsafe_code, reason = "handlers of the program are called by their addresses")]

use crate::platform::function::sys_names::{names, real, simulate};
use crate::platform::function::sys_thread::{Fiber, call, current, exchange};
use crate::platform::{INTERRUPTED, RESTART, SignalFrame, SystemCall, pseudo};
use std::ffi::c_int;

type ProgramHandler = unsafe extern "C" fn(c_int, *mut libc::siginfo_t, *mut libc::ucontext_t);

names! {
    // glibc would hold a lock in the thread's control block, which a fatal signal would leave locked for later runs.
    pthread_kill(fiber, [thread, signal, ..]) => -simulate(fiber, pseudo::SIGNAL_THREAD, &[thread, signal]);
}

/// Runs the handler of the signal that interrupted the thread's last call, and returns the result of that call.
///
/// # Safety
/// `fiber` must be the current one.
#[cold]
#[inline(never)]
pub(crate) unsafe fn run_handler(fiber: *mut Fiber) -> i64 {
    let own = |number, arguments: &[usize]| SystemCall {
        may_be_preempted: false,
        ..SystemCall::new(number, arguments)
    };
    // SAFETY: zeros are valid for both structures, and the program registered the address as a handler.
    unsafe {
        let interrupted = (*fiber).call;
        // A wait may be interrupted any number of times, so this does not recurse for it.
        loop {
            let (mut frame, mut context): (SignalFrame, libc::ucontext_t) = std::mem::zeroed();
            call(fiber, own(pseudo::ENTER_HANDLER, &[&raw mut frame as usize]));
            let mask = (&raw mut context.uc_sigmask).cast::<usize>();
            *mask = frame.mask;
            let handler = std::mem::transmute::<usize, ProgramHandler>(frame.handler);
            handler(frame.info.si_signo, &raw mut frame.info, &raw mut context);
            let mut result = exchange(fiber, own(pseudo::LEAVE_HANDLER, &[*mask, frame.result]));
            if result == RESTART {
                result = exchange(fiber, interrupted);
            }
            if result != INTERRUPTED {
                return result;
            }
        }
    }
}
