//! Runs a thread and reaches its memory, for a [`function`] of the test or for an [`executable`].
//!
//! Each process has an [`AddressSpace`], behind which is one of the two. The kernel resumes a thread, receives its next
//! [`SystemCall`], and borrows the memory that the call names. It decides what is mapped where, and which thread runs;
//! nothing here depends on it. [`addresses`] has the map of a job's memory.

mod addresses;
mod clock;
mod events;
pub(crate) mod executable;
pub(crate) mod function;
pub(crate) mod internet;
pub(crate) mod machine_files;
pub(crate) mod processor;
pub(crate) mod pseudo;
pub(crate) mod ring_abi;
pub(crate) mod socket_abi;
mod space;
mod sys_contents;
pub(crate) mod sys_mappings;
mod sys_memory;
mod sys_node;
pub(crate) mod sys_plain;
pub(crate) mod sys_status;

pub(crate) use addresses::{LOW, MAPPED, PAGE, RELOCATED_BASE, USER_END, node_at};
pub(crate) use clock::{ClockPage, is_in_page, is_wall};
pub(crate) use events::{INTERRUPTED, RESTART, SignalFrame, SystemCall};
pub(crate) use executable::format::ElfProgram;
pub(crate) use executable::sys_context::ThreadContext;
pub(crate) use function::symbols::portable;
pub(crate) use function::sys_start::{Launch, ThreadEntry};
pub(crate) use processor::sites::CodeSite;
pub(crate) use space::{AddressSpace, MemoryMap};
pub(crate) use sys_contents::FileContents;
pub(crate) use sys_mappings::{MappingArea, SharedPages};
pub(crate) use sys_memory::address_of_copy;

/// The former paths of these items.
pub(crate) mod sys_space {
    pub(crate) use super::AddressSpace;
    pub(crate) use super::addresses::{PAGE, SIMULATED, lies_in};
    pub(crate) use super::function::sys_inspect;
    pub(crate) use super::sys_mappings::map;
    pub(crate) use super::sys_node::{install, job_control, leave_nodes};
}

/// A program has named memory that it cannot access in that way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BadAddress;

/// Why the platform did not carry out a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PlatformError {
    /// It fails on Linux too, with this error number.
    Errno(i32),
    /// It exceeds a limit of the platform, which the text names.
    Unsupported(&'static str),
}

pub(crate) type PlatformResult<T> = Result<T, PlatformError>;
