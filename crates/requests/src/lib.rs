//! The requests between unmodified programs: `wire` decodes them, `faults` injects and judges a fault at each, and
//! `explain` reports what the programs of a run did.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
#![forbid(unsafe_code)]

mod explain;
mod faults;
mod support;
mod wire;

pub use faults::calm::{CalmRun, run_calmly};
pub use support::install;
pub use wire::sessions::{explain_failed_test, session_of};
