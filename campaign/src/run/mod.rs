//! Runs plans, one at a time or in a pool, and reads and compares their traces.

mod descriptions;
pub(crate) mod events;
pub mod execute;
pub mod executor;
pub(crate) mod extra_runs;
#[doc(hidden)]
pub(crate) mod failure_kind;
#[doc(hidden)]
pub(crate) mod known;
pub(crate) mod monitor;
#[doc(hidden)]
pub(crate) mod pool;
pub(crate) mod relatives;
pub(crate) mod replayed;
pub mod rerun;
mod submissions;
pub(crate) mod template;
pub(crate) mod threads;
#[doc(hidden)]
pub(crate) mod trial;
pub(crate) mod triggers;
pub(crate) mod variation;
