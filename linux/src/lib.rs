//! A model of Linux on which unmodified programs run as the nodes of a simulated cluster.
//!
//! Tests depend on `seedfast-host`, which re-exports this crate and has the guide. The model is a crate of its own
//! because the command `seedfast` needs it too, and `seedfast-host` depends on that package.

#[cfg(not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")))]
compile_error!(
    "seedfast-host needs Linux on x86-64 with glibc: on an x86-64 machine, run the tests in a container of `rust:1`; on \
     another, such as Apple silicon, in a virtual machine that emulates x86-64 with its own kernel (qemu-system-x86_64)"
);

// - `cluster`, `plan`, `scene`, `nodes_of`, `boot`: the scenario; `record`, `history`, `antithesis`: judges
// - `cluster_file`: the same scenario in TOML; `readiness`: the order of starts; `libraries`: what executables need
// - `kernel`: the model of Linux, in safe code
// - `sys_names`, `sys_traps`: the two ways from a program into the kernel
// - `sys_space`, `sys_thread`, `sys_start`, `sys_statics`, `sys_heap`: the memory and the threads of a program
// - `processor`, `sys_code`, `sys_patch`, `sys_spin`, `switches`: the instructions that are emulated or preempted
// - `executables`, `image`: executables as programs, and the real processes in which they run
// - `explain`, `place`, `symbols`, `sys_stack`, `sys_wakers`: what a diagnostic replay reports
// - `job`, `sys_job`: the process in which one worker's runs take place

mod antithesis;
mod boot;
mod calendar;
mod certificates;
mod cluster;
#[cfg(feature = "cluster-file")]
#[doc(hidden)]
pub mod cluster_file;
mod crash_points;
mod crashes;
mod executables;
mod explain;
mod file_system;
mod history;
mod image;
mod imports;
mod job;
mod kernel;
mod libraries;
mod nodes_of;
mod place;
mod plan;
mod processor;
mod readiness;
pub mod record;
mod scene;
mod switches;
mod symbols;
mod sys_code;
mod sys_coverage;
mod sys_heap;
mod sys_job;
mod sys_libc;
mod sys_mappings;
mod sys_names;
mod sys_patch;
mod sys_pthread;
mod sys_resolver;
mod sys_signals;
mod sys_space;
mod sys_spin;
mod sys_stack;
mod sys_start;
mod sys_statics;
mod sys_thread;
mod sys_traps;
mod sys_users;
mod sys_wakers;

pub use cluster::Cluster;
pub use file_system::FileSystem;

/// Returns which instance of its program the calling node is, from 0.
///
/// # Panics
/// If the caller is not a simulated program.
pub fn instance() -> usize {
    let number = std::env::var(cluster::INSTANCE).ok().and_then(|number| number.parse().ok());
    number.expect("only a program of a `Cluster` has an instance")
}
