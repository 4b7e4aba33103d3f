//! Buffers that the kernel fills by itself.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

use crate::sys_memory::{AlignedMemory, PAGE};
use crate::sys_ring::Lease;
use io_uring::Submitter;
use io_uring::types::BufRingEntry;
use std::sync::atomic::{AtomicU16, Ordering};

/// Buffers that the kernel selects from when bytes arrive (`io_uring_register_buf_ring(3)`).
pub(crate) struct Provided {
    /// The list shared with the kernel: entries of 16 bytes, with the tail inside the first.
    pub(crate) list: AlignedMemory,
    pub(crate) buffers: AlignedMemory,
    pub(crate) count: u16,
    pub(crate) tail: u16,
}

/// The number by which requests select these buffers.
pub(crate) const GROUP: u16 = 0;
/// Size of each buffer, in bytes.
const BUFFER: usize = 8 << 10;

impl Provided {
    pub(crate) fn register(submitter: &Submitter<'_>, count: u16) -> Option<Self> {
        let count = count.max(1).checked_next_power_of_two().unwrap_or(1 << 15).min(1 << 15);
        let list =
            AlignedMemory::new((usize::from(count) * size_of::<BufRingEntry>()).next_multiple_of(PAGE));
        let buffers = AlignedMemory::new(usize::from(count) * BUFFER);
        let mut provided = Provided { list, buffers, count, tail: 0 };
        // SAFETY: the list is zeroed, page-aligned, long enough, and stays allocated until the ring is gone.
        let registered = unsafe {
            let start = provided.list.start() as u64;
            submitter.register_buf_ring_with_flags(start, count, GROUP, 0)
        };
        registered.ok()?;
        for index in 0..count {
            provided.give(index);
        }
        provided.publish();
        Some(provided)
    }

    pub(crate) fn bytes(&self, lease: Lease) -> &[u8] {
        let start = lease.index as usize * BUFFER;
        self.buffers.part(start..start + lease.length.min(BUFFER))
    }

    /// Adds a buffer to the list; the kernel sees it after the next [`publish`](Self::publish).
    pub(crate) fn give(&mut self, index: u16) {
        let place = usize::from(self.tail & (self.count - 1));
        let start = self.buffers.start().wrapping_add(usize::from(index) * BUFFER) as u64;
        // SAFETY: the list holds `count` entries, zeroed or written here; the kernel reads an entry only once the tail
        // has passed it, and its reserved field, the tail in the first entry, is not touched by these setters.
        let entry = unsafe { &mut *self.list.start().cast::<BufRingEntry>().add(place) };
        entry.set_addr(start);
        entry.set_len(BUFFER as u32);
        entry.set_bid(index);
        self.tail = self.tail.wrapping_add(1);
    }

    pub(crate) fn publish(&mut self) {
        // SAFETY: the tail lies in the list's first entry, aligned to two bytes; the kernel only reads it, and pairs
        // this release with an acquire.
        unsafe {
            let tail = BufRingEntry::tail(self.list.start().cast()).cast_mut();
            AtomicU16::from_ptr(tail).store(self.tail, Ordering::Release);
        }
    }
}
