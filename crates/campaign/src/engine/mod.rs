//! Runs many seeds on many workers, and adds up their results. It prints nothing.

pub(crate) mod behaviours;
pub(crate) mod board;
pub mod campaign;
pub(crate) mod canaries;
pub(crate) mod collect;
pub(crate) mod confirmation;
mod kept_timeouts;
pub(crate) mod new_process;
pub(crate) mod refusal;
pub(crate) mod regressions;
pub(crate) mod reruns;
pub mod tally;
pub(crate) mod worker;
