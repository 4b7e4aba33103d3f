//! The `Runtime` trait on a real machine: one thread, one `io_uring`.
//!
//! [`run`] creates a runtime and drives one future on it. All operations that tasks request while they run (sends,
//! receives, writes, syncs) are submitted to the kernel together, in one system call that also waits for the next
//! completion. The numbers of calls and requests are counted ([`RealRuntime::counts`]) and tested.
//!
//! - [`RealStream`], [`RealListener`]: TCP, received into shared buffers if the kernel supports them; or RDMA, for an
//!   address that begins with [`RDMA_PREFIX`]
//! - the endpoint is [`Mesh`](seedfast_runtime::transport::Mesh): framing and reconnecting are implemented in `seedfast-runtime`,
//!   as in the simulation
//! - [`RealDevice`]: a file or a block device, written directly where that is possible; or memory-mapped NVM; or memory that
//!   peers write into by RDMA
//! - [`Options`]: the options of a runtime; [`Abilities`]: the features that this kernel supports
//!
//! Unsafe code is in the files named `sys_*.rs`, each block with its reason.

mod address;
mod alarms;
mod compat;
mod connect;
mod contention;
pub mod device;
mod executor;
mod files;
mod listener;
mod machine;
mod options;
mod rdma;
mod runtime;
mod stream;
mod sys_memory;
mod sys_nvm;
mod sys_os;
mod sys_provided;
mod sys_rdma;
mod sys_region;
mod sys_ring;
mod sys_signal;
mod sys_socket;
mod sys_uring;
mod sys_verbs;
mod transports;

pub use crate::compat::names::root::*;
pub use device::RealDevice;
pub use options::Options;
pub use rdma::{RDMA_PREFIX, RdmaCounters, check_rdma};
pub use runtime::{RealAlarm, RealRuntime, RealTask, run};
pub use sys_os::entropy;
pub use sys_ring::{Abilities, RingCounters};
pub use transports::{RealListener, RealStream};
#[doc(hidden)]
pub use {
    runtime::ends_at_once,
    sys_os::{keep_freed_memory, open_more_files},
};
