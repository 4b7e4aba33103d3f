//! A model of Linux on which unmodified programs run as the nodes of a simulated cluster.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! Tests depend on `seedfast-host`, which re-exports [`Cluster`] and has the guide. The model is a crate of its own
//! because the command `seedfast` needs it too.

#[cfg(has_model)]
mod cluster;
#[cfg(has_model)]
mod job;
pub mod record;
mod start_condition;
mod suite_runner;
#[cfg(not(has_model))]
mod unsupported;

#[cfg(has_model)]
pub use cluster::Cluster;
#[cfg(all(has_model, feature = "cluster-file"))]
pub use cluster::file as cluster_file;
#[doc(inline)]
pub use seedfast_kernel::{FileSystem, HealthCheck, RestartPolicy};
pub use start_condition::StartCondition;
pub use suite_runner::SuiteRunner;
#[cfg(not(has_model))]
pub use unsupported::Cluster;

#[cfg(has_model)]
use seedfast_kernel::{kernel, platform};

/// The variable that holds a node's instance.
const INSTANCE: &str = "SEEDFAST_INSTANCE";

/// Returns which instance of its program the calling node is, from 0.
///
/// # Panics
/// If the caller is not a simulated program.
pub fn instance() -> usize {
    let number = std::env::var(INSTANCE).ok().and_then(|number| number.parse().ok());
    number.expect("only a program of a `Cluster` has an instance")
}
