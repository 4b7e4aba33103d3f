//! A safe handle for a queue pair that carries one-sided writes, with the memory that they come from or go to.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

use crate::sys_nvm::Mapping;
use crate::sys_rdma::{LOCAL_WRITE, QueuePair, SEND_SIGNALED, created};
use crate::sys_verbs::{MemoryRegion, WorkBuffer};
use seedfast_boundary::storage::Range;
use std::cell::RefCell;
use std::io;
use std::rc::Rc;

// Constants of the libraries.
const REMOTE_WRITE_AND_READ: i32 = 2 | 4;
const WRITE: u32 = 0;
const WRITE_WITH_IMMEDIATE: u32 = 1;
const READ: u32 = 4;

/// Where a card finds the memory of a peer.
#[derive(Clone, Copy)]
pub(crate) struct RemoteAddress {
    pub(crate) start: u64,
    pub(crate) key: u32,
}

/// A range of a mapping that is registered in the protection domain of one queue pair, so that no other can access it.
pub(crate) struct RegisteredRange {
    pair: Rc<QueuePair>,
    region: *mut MemoryRegion,
    memory: Rc<RefCell<Mapping>>,
    range: Range,
}

impl RegisteredRange {
    /// Registers `range` of `memory`. With `is_granted`, the other end may write and read it until this is dropped.
    pub(crate) fn new(
        pair: &Rc<QueuePair>,
        memory: Rc<RefCell<Mapping>>,
        range: Range,
        is_granted: bool,
    ) -> io::Result<Self> {
        let start = memory.borrow().place(range.at, range.length);
        let access = LOCAL_WRITE | if is_granted { REMOTE_WRITE_AND_READ } else { 0 };
        // SAFETY: the range was checked, and stays mapped until it is deregistered. No reference to the bytes of a
        // mapping ever exists, so the card may change them at any time.
        let region = created(unsafe {
            (pair.id.verbs.ibv_reg_mr)(pair.domain, start, range.length as usize, access)
        })?;
        Ok(RegisteredRange { pair: pair.clone(), region, memory, range })
    }

    /// The address with which the other end writes into the range.
    pub(crate) fn address(&self) -> RemoteAddress {
        let start = self.memory.borrow().place(self.range.at, 0) as u64;
        // SAFETY: the region is valid.
        RemoteAddress { start, key: unsafe { (*self.region).remote_key } }
    }

    /// Writes `bytes` at offset `at` of the peer's range, from the same offset of this one. There is one completion.
    ///
    /// With `flushes`, a read follows the write. The peer's card responds to it only after it has passed the write on
    /// to memory, and its process is not involved. Otherwise the write takes a receive, which wakes that process.
    pub(crate) fn write(&self, to: RemoteAddress, at: u64, bytes: &[u8], flushes: bool) -> io::Result<()> {
        let length = bytes.len() as u64;
        assert!(
            at.checked_add(length).is_some_and(|end| end <= self.range.length),
            "the caller checks the range"
        );
        let address = self.memory.borrow().place(self.range.at + at, length);
        // SAFETY: the range was checked, no reference to the mapping exists, and the region is valid.
        let local_key = unsafe {
            address.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len());
            (*self.region).local_key
        };
        let part = WorkBuffer { address, length: length as u32, local_key };
        let (remote, immediate) = ([to.start.wrapping_add(at), to.key.into()], (at as u32).to_le_bytes());
        if !flushes {
            return self.pair.post_request(
                0,
                part,
                Some((WRITE_WITH_IMMEDIATE, SEND_SIGNALED, immediate, remote)),
            );
        }
        self.pair.post_request(0, part, Some((WRITE, 0, immediate, remote)))?;
        let last = [to.start.wrapping_add(at + length.saturating_sub(8)), to.key.into()];
        self.pair.post_request(0, self.pair.buffer(0, 8), Some((READ, SEND_SIGNALED, immediate, last)))
    }
}

impl Drop for RegisteredRange {
    fn drop(&mut self) {
        // SAFETY: the region is deregistered once, before its domain is freed and its memory is unmapped.
        let result = unsafe { (self.pair.id.verbs.ibv_dereg_mr)(self.region) };
        // A revocation relies on this. It fails for a region with memory windows, of which there are none, and with `EIO`
        // for a card that was removed (`ibv_open_device(3)`).
        assert!(matches!(result, 0 | libc::EIO), "the card still has access to memory that was revoked");
    }
}
