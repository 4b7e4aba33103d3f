//! The commands: each turns its options into runs, and passes the results to a report.

mod bundles;
#[cfg(all(feature = "commands", feature = "jepsen"))]
pub(crate) mod check;
mod ci;
pub(crate) mod explore;
pub(crate) mod fixed;
mod fresh;
pub(crate) mod keep;
pub(crate) mod merge;
mod reliability;
pub mod replay;
pub(crate) mod run;
pub(crate) mod shrink;
mod state;
