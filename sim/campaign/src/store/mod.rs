//! What is saved and read again: bundles, the inputs of their runs, and the files that describe scenarios.

pub mod bundle;
mod caught_panics;
mod excused_panics;
pub(crate) mod inputs;
pub(crate) mod machine;
pub(crate) mod other_failures;
pub(crate) mod privacy;
pub(crate) mod rate;
pub mod recorded;
pub(crate) mod regression;
pub(crate) mod regression_directories;
mod replaced;
pub mod scenario_files;
mod scenario_source;
pub(crate) mod scenarios;
mod still_clocks;
pub(crate) mod target;
pub(crate) mod written_plan;
pub(crate) mod written_times;
