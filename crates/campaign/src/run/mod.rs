//! Runs plans, one at a time or in a pool, and reads and compares their traces.

pub(crate) mod events;
pub mod execute;
pub mod executor;
pub(crate) mod extra_runs;
pub(crate) mod failure_kind;
pub(crate) mod known;
pub(crate) mod monitor;
pub(crate) mod pool;
pub(crate) mod relatives;
pub(crate) mod replayed;
pub mod rerun;
pub(crate) mod template;
pub(crate) mod trial;
pub(crate) mod triggers;
pub(crate) mod variation;

pub(crate) use seedfast_worker::threads;
