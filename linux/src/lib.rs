//! A model of Linux on which unmodified programs run as the nodes of a simulated cluster.
//!
//! Tests depend on `seedfast-host`, which re-exports this crate and has the guide. The model is a crate of its own
//! because the command `seedfast` needs it too, and `seedfast-host` depends on that package.

#[cfg(not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")))]
compile_error!(
    "seedfast-host needs Linux on x86-64 with glibc: on an x86-64 machine, run the tests in a container of `rust:1`; on \
     another, such as Apple silicon, in a virtual machine that emulates x86-64 with its own kernel (qemu-system-x86_64)"
);

mod cluster;
mod job;
mod kernel;
mod platform;

#[cfg(feature = "cluster-file")]
#[doc(hidden)]
pub use cluster::file as cluster_file;
pub use cluster::{Cluster, record};
pub use kernel::file_system::FileSystem;

/// Returns which instance of its program the calling node is, from 0.
///
/// # Panics
/// If the caller is not a simulated program.
pub fn instance() -> usize {
    let number = std::env::var(cluster::INSTANCE).ok().and_then(|number| number.parse().ok());
    number.expect("only a program of a `Cluster` has an instance")
}
