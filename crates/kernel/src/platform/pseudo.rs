//! Numbers for the functions of libc that have no system call of their own, and for the events that stop a thread.

/// All numbers lie from this one up to [`END`].
pub(crate) const FIRST: i64 = 1_000;
pub(crate) const END: usize = 1_100;

pub(crate) const SPAWN: i64 = 1_000;
pub(crate) const SIGNAL_THREAD: i64 = 1_080;
pub(crate) const ENTER_HANDLER: i64 = 1_081;
pub(crate) const LEAVE_HANDLER: i64 = 1_082;
pub(crate) const JOIN: i64 = 1_001;
pub(crate) const DETACH: i64 = 1_002;
pub(crate) const END_THREAD: i64 = 1_003;
pub(crate) const DISCARD_THREAD: i64 = 1_070;
/// The end of `pthread_create`, from where its caller may be preempted.
pub(crate) const THREAD_STARTED: i64 = 1_071;
pub(crate) const CANCEL: i64 = 1_072;
pub(crate) const SET_NAME: i64 = 1_073;
pub(crate) const GET_NAME: i64 = 1_074;
pub(crate) const GET_ATTRIBUTES: i64 = 1_075;
/// What a preempted thread waits in. It returns its argument.
pub(crate) const HELD: i64 = 1_076;
/// A thread was stopped between two instructions: before a site, behind it, or in a loop that it cannot leave.
pub(crate) const BEFORE_SITE: i64 = 1_077;
pub(crate) const AFTER_SITE: i64 = 1_078;
pub(crate) const CYCLE: i64 = 1_079;
pub(crate) const RESOLVE: i64 = 1_004;
pub(crate) const HOST_NAME: i64 = 1_040;
pub(crate) const OWN_NODE: i64 = 1_041;
pub(crate) const PANIC: i64 = 1_005;
pub(crate) const FAULT: i64 = 1_006;
pub(crate) const SPIN: i64 = 1_007;
pub(crate) const REAL_CLOCK: i64 = 1_008;
/// Only executables have these: the start of the first, a fault of the processor, and a loop that a thread cannot leave.
pub(crate) const EXECUTE: i64 = 1_020;
pub(crate) const EXCEPTION: i64 = 1_021;
pub(crate) const ENDLESS_LOOP: i64 = 1_022;
/// Only a diagnostic replay, or a run under `max_memory`, has these. They never reach the scheduler.
pub(crate) const WAKER: i64 = 1_098;
pub(crate) const HEAP_GREW: i64 = 1_099;
