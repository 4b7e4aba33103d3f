//! The requests between unmodified programs: `wire` decodes them, and `faults` injects and judges a fault at each.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
#![forbid(unsafe_code)]

mod faults;
mod support;
mod wire;

/// What the other crates of Seedfast need. It may change in any release.
#[doc(hidden)]
pub mod __private {
    pub use crate::faults::calm::{CalmRun, run_calmly};
    pub use crate::support::install;
    pub use crate::wire::sessions::{explain_failed_test, session_of};
}
