//! The fixed addresses of a job. A program sees the same ones in every run, so changing them changes traces.
//!
//! Linux, glibc, jemalloc and mimalloc place nothing in the named ranges.
//!
//! ```text
//! 0x0000_0001_0000  LOW         an executable's code and break, and what it maps by address
//! 0x0100_0000_0000
//! 0x2400_0000_0000  ARENA       the simulator's heap, once the processes of the job share it
//! 0x2800_0000_0000  LOCAL       the page for traps and the stacks that each real process has for itself
//!                   CHECKPOINT  the copy of shared memory after a boot, without FILE_PAGES
//!                   FILE_PAGES  the contents of simulated files; those of the boot are copied on write
//! 0x3000_0000_0000  SIMULATED   64 nodes of 256 GiB ───►    0 GiB  HEAP          `malloc` of a function
//!                                                          16 GiB  LONG_STACKS   stacks that fit in no slot
//!                                                          64 GiB  WIDE_SLOTS    its first 1,024 threads
//!                                                         128 GiB  RINGS         the queues of io_uring
//!                                                         172 GiB  NARROW_SLOTS  its further threads
//! 0x4000_0000_0000  MAPPED      what `mmap` returns: all of it for an executable, a share for a function
//! 0x5500_0000_0000              the test, its libraries and its stack, where Linux has put them
//! 0x8000_0000_0000  USER_END
//! ```

use std::ops::Range;

pub const PAGE: usize = 4096;
const GIB: usize = 1 << 30;

pub const LOW: Range<usize> = 0x1_0000..0x100_0000_0000;
/// Where a position-independent executable begins. Its break follows it.
pub(crate) const RELOCATED_BASE: usize = 0x55_0000_0000;
pub(super) const ARENA: Range<usize> = 0x2400_0000_0000..0x2800_0000_0000;
pub(super) const LOCAL: Range<usize> = ARENA.end..ARENA.end + (512 << 10);
pub(super) const CHECKPOINT: Range<usize> = LOCAL.end..LOCAL.end + (2 << 40);
pub(super) const FILE_PAGES: Range<usize> = CHECKPOINT.end..CHECKPOINT.end + (2 << 40);
pub(crate) const SIMULATED: Range<usize> = 0x3000_0000_0000..0x4000_0000_0000;
pub(crate) const MAPPED: Range<usize> = 0x4000_0000_0000..0x5500_0000_0000;
pub(crate) const USER_END: usize = 1 << 47;

/// The number of parts of [`CHECKPOINT`] and [`FILE_PAGES`]: one for each checkpoint, and one for the current run.
pub(super) const CHECKPOINT_SLOTS: usize = 32;
pub(super) const NODES: usize = 64;
pub(super) const NODE: usize = 256 * GIB;
/// The parts of a node's addresses, as offsets.
pub(super) const HEAP: Range<usize> = 0..16 * GIB;
pub(super) const LONG_STACKS: Range<usize> = 16 * GIB..64 * GIB;
const WIDE_SLOTS: Range<usize> = 64 * GIB..128 * GIB;
pub(super) const RINGS: Range<usize> = 128 * GIB..172 * GIB;
const NARROW_SLOTS: Range<usize> = 172 * GIB..NODE;

/// The addresses for one thread of a function. A narrow slot holds the usual stack of 8 MiB.
const WIDE_SLOT: usize = 64 << 20;
const NARROW_SLOT: usize = 12 << 20;
const WIDE_THREADS: usize = 1_024;
/// Maximum number of threads of a function.
pub(super) const FUNCTION_THREADS: usize = 8_192;

const _: () = {
    assert!(are_in_order(&[LOW, ARENA, LOCAL, CHECKPOINT, FILE_PAGES, SIMULATED, MAPPED], USER_END));
    assert!(are_in_order(&[HEAP, LONG_STACKS, WIDE_SLOTS, RINGS, NARROW_SLOTS], NODE));
    assert!(SIMULATED.start + NODES * NODE == SIMULATED.end && SIMULATED.end == MAPPED.start);
    assert!(thread_slot(WIDE_THREADS - 1).end == WIDE_SLOTS.end);
    assert!(thread_slot(FUNCTION_THREADS - 1).end == NARROW_SLOTS.end);
    assert!(lies_in(LOW, RELOCATED_BASE));
};

/// Whether ranges begin at pages, ascend without overlapping, and lie below `end`.
const fn are_in_order(ranges: &[Range<usize>], end: usize) -> bool {
    let [earlier @ .., last] = ranges else { return true };
    last.start.is_multiple_of(PAGE)
        && last.start < last.end
        && last.end <= end
        && are_in_order(earlier, last.start)
}

/// Like [`Range::contains`], which takes several calls in an unoptimised build.
#[inline(always)]
pub(crate) const fn lies_in(range: Range<usize>, address: usize) -> bool {
    range.start <= address && address < range.end
}

/// Returns the offsets of the stack and the thread-local storage of a function's thread.
pub(super) const fn thread_slot(thread: usize) -> Range<usize> {
    let (start, length) = match thread.checked_sub(WIDE_THREADS) {
        None => (WIDE_SLOTS.start + thread * WIDE_SLOT, WIDE_SLOT),
        Some(further) => (NARROW_SLOTS.start + further * NARROW_SLOT, NARROW_SLOT),
    };
    start..start + length
}

/// Returns one of the [`CHECKPOINT_SLOTS`] parts of a range.
pub(super) fn checkpoint_slot(range: Range<usize>, slot: usize) -> Range<usize> {
    let length = range.len() / CHECKPOINT_SLOTS;
    range.start + slot * length..range.start + (slot + 1) * length
}

/// Returns the part of [`MAPPED`] for the function of a node, in a cluster of this size.
pub(super) fn share_of_mapped(node: usize, nodes: usize) -> Range<usize> {
    let length = MAPPED.len() / nodes / HEAP.len() * HEAP.len();
    let start = MAPPED.start + node * length;
    start..start + length
}

/// Returns the node whose function has its memory at an address, in a cluster of this size.
pub fn node_at(address: usize, nodes: usize) -> Option<usize> {
    if SIMULATED.contains(&address) {
        return Some((address - SIMULATED.start) / NODE);
    }
    MAPPED.contains(&address).then(|| (address - MAPPED.start) / share_of_mapped(0, nodes).len())
}
