//! The stacks on which a scenario's code runs. A typed message may be nested deeply, so they are large.

use std::thread::Builder;

#[cfg(feature = "typed")]
pub use seedfast_typed::STACK_BYTES;
#[cfg(feature = "typed")]
pub(crate) use seedfast_typed::with_large_stack;

/// The usual size of a main thread's stack.
#[cfg(not(feature = "typed"))]
pub const STACK_BYTES: usize = 8 << 20;

#[cfg(not(feature = "typed"))]
pub(crate) fn with_large_stack<T>(work: impl FnOnce() -> T) -> T {
    work()
}

/// Returns the builder of a thread that runs a scenario.
pub(crate) fn scenario_thread(name: String) -> Builder {
    Builder::new().name(name).stack_size(STACK_BYTES)
}
