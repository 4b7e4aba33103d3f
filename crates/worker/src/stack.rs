//! The stacks on which a scenario's code runs, and what is printed if one overflows.

use std::thread::Builder;

#[cfg(feature = "typed")]
pub use seedfast_typed::{Nesting, OVERFLOW_ADVICE, overflow_report, with_overflow_report};
#[cfg(not(feature = "typed"))]
pub use untyped::{Nesting, OVERFLOW_ADVICE, overflow_report, with_overflow_report};

/// The usual size of a main thread's stack.
pub const STACK_BYTES: usize = Nesting::Ordinary.stack_bytes();

/// Without typed values, all work stays on the stack of its thread, and only the standard library reports an overflow.
#[cfg(not(feature = "typed"))]
mod untyped {
    use std::sync::Arc;

    /// Nothing is known of the cause of an overflow.
    pub const OVERFLOW_ADVICE: &str = "";

    /// The stack that work needs.
    pub enum Nesting {
        /// That of its thread.
        Ordinary,
    }

    impl Nesting {
        /// Returns the only kind of stack.
        pub fn deep_if(_: bool) -> Self {
            Nesting::Ordinary
        }

        /// Returns the size of the stack.
        pub const fn stack_bytes(self) -> usize {
            8 << 20
        }

        /// Runs `work` on the present stack.
        pub fn enter<T>(self, work: impl FnOnce() -> T) -> T {
            work()
        }

        /// Runs `work` on the present stack, as the first work of its thread.
        pub fn adopt<T>(self, work: impl FnOnce() -> T) -> T {
            work()
        }
    }

    /// Returns no report.
    pub fn overflow_report() -> Option<Arc<str>> {
        None
    }

    /// Runs `work`, and ignores the report.
    pub fn with_overflow_report<T>(_: Option<Arc<str>>, work: impl FnOnce() -> T) -> T {
        work()
    }
}

/// Returns the builder of a thread that runs a scenario. Its work has to pass through [`on_scenario_thread`].
pub fn scenario_thread(name: String) -> Builder {
    Builder::new().name(name).stack_size(STACK_BYTES)
}

/// Returns the work of such a thread, which reports an overflow as the calling thread would.
pub fn on_scenario_thread<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let report = overflow_report();
    move || Nesting::Ordinary.adopt(|| with_overflow_report(report, work))
}

/// Runs `work`. An overflow is reported with the name and the command that `describe` returns, unless a caller has
/// described the run already.
pub fn naming_overflow<T>(describe: &dyn Fn() -> (String, String), work: impl FnOnce() -> T) -> T {
    let report = overflow_report().unwrap_or_else(|| {
        let (run, command) = describe();
        format!("\nerror: stack overflow in {run}: {OVERFLOW_ADVICE}\n  {command} reproduces it\n").into()
    });
    with_overflow_report(Some(report), work)
}
