//! What passes between a thread and its kernel.

use libc::siginfo_t;

/// The result of a call after which a handler has to run. No real call returns it.
pub(crate) const INTERRUPTED: i64 = i64::MIN;
/// The result of an interrupted call that the thread has to make again.
pub(crate) const RESTART: i64 = i64::MIN + 1;

/// A system call of Linux on x86-64, or one of [`pseudo`](super::pseudo).
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SystemCall {
    pub(crate) number: i64,
    pub(crate) arguments: [usize; 6],
    pub(crate) may_be_preempted: bool,
}

impl SystemCall {
    #[inline(always)]
    pub(crate) fn new(number: i64, given: &[usize]) -> Self {
        let mut arguments = [0; 6];
        arguments[..given.len()].copy_from_slice(given);
        SystemCall { number, arguments, may_be_preempted: true }
    }
}

/// What a thread keeps on its stack while it runs a handler.
#[repr(C)]
pub(crate) struct SignalFrame {
    pub(crate) handler: usize,
    /// The mask and the result with which the thread continues afterwards.
    pub(crate) mask: usize,
    pub(crate) result: usize,
    pub(crate) info: siginfo_t,
}
