//! Runs a thread and reaches its memory, for a [`function`] of the test or for an [`executable`].
//!
//! Each process has an [`AddressSpace`], behind which is one of the two. The kernel resumes a thread, receives its next
//! [`SystemCall`], and borrows the memory that the call names. It decides what is mapped where, and which thread runs;
//! nothing here depends on it. [`addresses`] has the map of a job's memory.

mod addresses;
mod clock;
mod events;
pub mod executable;
pub mod function;
pub(crate) mod internet;
pub mod machine_files;
pub mod processor;
pub(crate) mod pseudo;
pub mod results;
pub(crate) mod ring_abi;
pub(crate) mod socket_abi;
mod space;
mod sys_contents;
pub(crate) mod sys_mappings;
mod sys_memory;
mod sys_node;
pub(crate) mod sys_plain;
pub mod sys_status;

pub use addresses::{LOW, PAGE, node_at};
pub(crate) use addresses::{MAPPED, RELOCATED_BASE, USER_END};
pub(crate) use clock::{ClockPage, is_in_page, is_wall};
pub(crate) use events::{INTERRUPTED, RESTART, SignalFrame, SystemCall};
pub(crate) use executable::atomics::{SiteSelection, exports, functions};
pub(crate) use executable::breakpoints::BreakpointSite;
pub(crate) use executable::format;
pub use executable::format::ExecutableFormat;
pub(crate) use executable::format::{ElfProgram, has_magic};
pub(crate) use executable::sys_context::{GENERAL_REGISTERS, ThreadContext, VECTOR_STATE};
pub(crate) use executable::sys_pages::FilePage;
pub(crate) use executable::sys_process::go_home;
pub(crate) use function::symbols::KnownFunction;
pub(crate) use function::sys_inspect::{UnwoundFrame, resolve};
pub use function::sys_names::is_simulated;
pub(crate) use function::sys_stack::StackRequest;
pub use function::sys_start::{Launch, ProgramMain};
pub(crate) use function::sys_start::{PANICKED, ThreadEntry};
pub(crate) use function::{symbols, sys_wakers};
pub(crate) use internet::dns::{DnsKey, DnsMessage, DnsRecord, DomainName};
pub(crate) use internet::{NetworkInterface, dns, encode_address, encode_ipv4, node_address};
pub(crate) use machine_files::PathAspect;
pub(crate) use processor::sites::{CodeOrigin, CodeSite, SiteKind};
pub(crate) use ring_abi::{AioControlBlock, CompletionEntry, SubmissionEntry};
pub(crate) use socket_abi::{
    InetDiagCondition, InetDiagId, InetDiagInstruction, InetDiagRequest, InetDiagResponse, InterfaceList,
    InterfaceRequest, OldInetDiagRequest, UnixDiagRequest, UnixDiagResponse,
};
pub(crate) use space::{AddressSpace, MemoryMap};
pub use sys_contents::{FileContents, FileOrigin};
pub(crate) use sys_mappings::{MappingArea, SharedPages};
pub(crate) use sys_memory::address_of_copy;
pub use sys_node::{install, leave_nodes};
pub(crate) use sys_plain::{PlainData, SignalInfo, Unpadded, bytes_of, decode};
pub use sys_status::{in_kernel, job_status};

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
