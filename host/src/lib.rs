//! Runs unmodified Rust programs as the nodes of a simulated cluster.
//!
//! ```no_run
//! use seedfast_host::prelude::*;
//! # mod shop { pub fn main() {} }
//! # mod customer { pub fn main() {} }
//!
//! #[seedfast::test(seeds = 200)]
//! fn no_order_is_confirmed_twice() -> impl Scenario {
//!     Cluster::new()
//!         .programs("shop", 3, shop::main)
//!         .clients("customer", 2, customer::main)
//!         .unique("order numbers are unique", |line| line.after("confirmed order "))
//! }
//! ```
//!
//! Each node runs a whole `main`, with its own threads, statics, heap, files, sockets and clocks. `docs/simulating/programs.md` is the
//! manual, and lists every source of nondeterminism. This crate defines functions of libc, so it belongs in
//! `[dev-dependencies]`. It needs Linux 5.11 or newer on x86-64, with glibc.
//!
//! - `cluster`, `plan`, `scene`, `nodes_of`: the scenario; [`record`], `history`, `antithesis`: judges
//! - `kernel`: the model of Linux, in safe code
//! - `sys_names`, `sys_traps`: the two ways from a program into the kernel
//! - `sys_space`, `sys_thread`, `sys_start`, `sys_statics`, `sys_heap`: the memory and the threads of a program
//! - `job`, `sys_job`: the process in which one worker's runs take place

#[cfg(not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")))]
compile_error!(
    "seedfast-host needs Linux on x86-64 with glibc: on an x86-64 machine, run the tests in a container of `rust:1`; on \
     another, such as Apple silicon, in a virtual machine that emulates x86-64 with its own kernel (qemu-system-x86_64)"
);

mod antithesis;
mod cluster;
mod history;
mod imports;
mod job;
mod kernel;
mod nodes_of;
mod place;
mod plan;
pub mod record;
mod scene;
mod sys_heap;
mod sys_job;
mod sys_names;
mod sys_space;
mod sys_start;
mod sys_statics;
mod sys_thread;
mod sys_traps;

pub use cluster::Cluster;

/// Everything that a test needs, so that this crate is its only dependency.
pub mod prelude {
    pub use crate::{Cluster, record};
    #[cfg(feature = "full")]
    pub use seedfast;
    #[cfg(not(feature = "full"))]
    pub use seedfast_campaign as seedfast;
    pub use seedfast_harness::judges::Judged;
    pub use seedfast_harness::sampler::generic::FaultFamily;
    pub use seedfast_sim::Scenario;
    pub use std::time::Duration;
}

/// Returns which instance of its program the calling node is, from 0.
///
/// # Panics
/// If the caller is not a simulated program.
pub fn instance() -> usize {
    let number = std::env::var(cluster::INSTANCE).ok().and_then(|number| number.parse().ok());
    number.expect("only a program of a `Cluster` has an instance")
}
