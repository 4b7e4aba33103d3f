//! The contract between the ring and its two back ends.

use super::{Abilities, Lease, RingCounters, RingRequest, Wait};
use crate::files::FileSlot;
use crate::options::IoBackend;
use crate::sys_memory::BlockPool;
use std::io;
use std::os::fd::RawFd;

/// Executes requests, and reports their results as `io_uring` does.
///
/// # Safety
/// A driver does not access a request after its last completion. A result that is not negative is, for a read, the
/// number of bytes that were initialised, and for an accept, a descriptor that nothing else owns.
pub(crate) unsafe trait RingDriver {
    fn backend(&self) -> IoBackend;

    fn abilities(&self) -> Abilities;

    fn counts(&self) -> RingCounters;

    /// Registers a file with the kernel, if that is supported and there is room.
    fn register_file(&mut self, _: RawFd) -> Option<FileSlot> {
        None
    }

    /// Starts or queues a request, whose completions carry `name`.
    ///
    /// # Safety
    /// The request's buffers and descriptors must stay valid and untouched until its last completion is harvested.
    unsafe fn submit(&mut self, name: u64, request: &mut RingRequest, blocks: &BlockPool);

    /// Ends a request early, if that is still possible.
    fn cancel(&mut self, name: u64, request: &RingRequest);

    /// Makes the next [`enter`](Self::enter) return without waiting, because a task needs the completion of a send.
    fn hurry(&mut self) {}

    /// Starts the queued requests and, if there are no completions, waits. It may return early, and may wait a moment
    /// longer for `gather` completions.
    fn enter(&mut self, wait: Wait, gather: usize);

    /// Whether a harvest would find a completion, or would after an [`enter`](Self::enter).
    fn ready(&mut self) -> bool;

    /// Appends all available completions. Their leases are valid until the next `enter` or `ready`.
    fn harvest(&mut self, into: &mut Vec<RawCompletion>);

    /// The bytes in a leased buffer.
    fn leased(&self, lease: Lease) -> &[u8];

    /// Ends a lease.
    fn give_back(&mut self, _: Lease) {}
}

/// A completion that is not yet matched with its request.
pub(crate) struct RawCompletion {
    /// The name of the request, with [`SYNC`](super::SYNC) if the result is that of a linked sync.
    pub(super) name: u64,
    /// The number of bytes, the descriptor or the negated error number.
    pub(super) result: i32,
    /// Whether more completions of this request follow.
    pub(super) more: bool,
    pub(super) lease: Option<Lease>,
}

impl RawCompletion {
    /// Returns the last completion of a request.
    pub(super) fn last(name: u64, result: io::Result<usize>) -> Self {
        let result = match result {
            Ok(count) => i32::try_from(count).expect("no system call transfers 2 GiB"),
            Err(why) => -why.raw_os_error().unwrap_or(libc::EIO),
        };
        RawCompletion { name, result, more: false, lease: None }
    }
}
