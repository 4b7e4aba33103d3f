//! The requests between unmodified programs: `wire` decodes them, and `faults` injects and judges a fault at each.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
#![forbid(unsafe_code)]

mod faults;
mod support;
mod wire;

pub use faults::calm::{CalmRun, run_calmly};
pub use support::install;
pub use wire::sessions::{explain_failed_test, session_of};
