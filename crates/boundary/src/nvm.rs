//! Lowers storage chains to operations on persistent memory: stores of words, flushes of cache lines, and fences.
//!
//! A real runtime executes these operations on mapped memory, the simulator on a model of it that crashes can tear, so
//! that the code under test is the code that is shipped. It is safe code and does not allocate. A submission is lowered
//! one [`Micro`] operation at a time, so that a crash can happen between any two; [`run`] executes all of them.
//!
//! # Why this is sufficient
//!
//! - **Stores.** Memory is written by aligned 8-byte stores only, each one instruction (volatile, so that no compiler
//!   splits or merges it). The unit of failure atomicity is that instruction's word. A longer copy guarantees nothing
//!   about its parts, and no order of stores is relied upon, not even within one line: x86 would preserve that order,
//!   but compilers, other processors and remote writes do not.
//! - **Flush.** A cache-line write-back (`CLWB`) of each 64-byte line that was stored to starts to write those stores
//!   back and guarantees nothing yet.
//! - **Fence.** A store fence (`SFENCE`) after the write-backs waits until they have reached the persistence domain,
//!   which survives a power loss (the memory controller's queue, with ADR). Only then is a store durable.
//! - Stores that were not fenced may be durable anyway, word by word, because caches can evict a line at any time.
//! - Caches outlive a process. The stores of an earlier incarnation are visible but may still be volatile, and the
//!   [`DirtyLines`] of the current incarnation do not contain them: only [`Step::Persist`], which flushes a range whichever
//!   incarnation stored to it, makes them durable.
//!
//! # What is emitted
//!
//! | step | operations |
//! |---|---|
//! | [`Step::Write`] | its words in ascending order; its lines are recorded |
//! | [`Step::Barrier`] | a flush of every recorded line, also those of earlier chains; a fence is pending |
//! | the end of a [`Durability::Durable`] chain | the same |
//! | [`Step::Persist`] | a flush of every line in the range; a fence is pending |
//! | [`Step::Drain`] | nothing: a process that has ended stores nothing more |
//!
//! A pending fence is executed before the next store or at the end of the chain. So barriers with nothing between them
//! share one fence, and a barrier costs none if nothing was flushed since the last one: a durable append consists of
//! its stores, the flush of its lines and exactly one fence.
//!
//! Sources: Intel 64 and IA-32 Software Developer's Manual, volume 1, section 11.4.4 (write-back and ordering); Raad et
//! al., *Persistency Semantics of the Intel-x86 Architecture*, POPL 2020; Leblanc et al., *`PoWER` Never Corrupts*,
//! OSDI 2025 (aligned 8-byte chunks persist independently).

mod poison;

pub use poison::PoisonedPages;

use crate::storage::{Durability, Range, Step};

/// Size in bytes of an atomic store; offsets and lengths of writes are multiples of it.
pub const WORD: u64 = 8;
/// Size in bytes of a cache line, which is flushed as a whole.
pub const LINE: u64 = 64;

/// The operations on persistent memory that a chain needs.
pub trait PersistentMemory {
    /// Stores `value` in little-endian order at offset `at`, a multiple of [`WORD`]. The store is atomic and visible at
    /// once, and becomes durable whenever the cache evicts it.
    fn store_u64(&mut self, at: u64, value: u64);
    /// Starts the write-back of the lines in `range`, whose bounds are multiples of [`LINE`].
    fn flush(&mut self, range: Range);
    /// Returns when everything flushed before is durable.
    fn fence(&mut self);
}

/// One operation on persistent memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Micro {
    /// [`PersistentMemory::store_u64`].
    Store {
        /// Offset in bytes, a multiple of [`WORD`].
        at: u64,
        /// The word; its least significant byte is stored at `at`.
        value: u64,
    },
    /// [`PersistentMemory::flush`].
    Flush(Range),
    /// [`PersistentMemory::fence`].
    Fence,
}

impl Micro {
    /// Executes the operation.
    #[inline]
    pub fn execute(self, memory: &mut impl PersistentMemory) {
        match self {
            Micro::Store { at, value } => memory.store_u64(at, value),
            Micro::Flush(range) => memory.flush(range),
            Micro::Fence => memory.fence(),
        }
    }
}

/// Executes a whole submission. `lines` must be those of this device and this incarnation.
pub fn run(
    chain: &[Step],
    durability: Durability,
    lines: &mut DirtyLines,
    memory: &mut impl PersistentMemory,
) {
    let mut lowering = Lowering::default();
    while let Some(micro) = lowering.next(chain, durability, lines) {
        micro.execute(memory);
    }
}

/// Maximum number of ranges that [`DirtyLines`] records.
const MAX_DIRTY_RANGES: usize = 16;

/// The cache lines of a device that this incarnation has stored to and not flushed yet, and whether a fence is pending.
/// There is one for each device and incarnation: a new incarnation starts with an empty one, because it cannot know
/// what an earlier one left in the cache.
///
/// The number of recorded ranges is bounded. If one more is added, the oldest is flushed early, which is always
/// allowed. So no line is ever flushed that was not stored to.
#[derive(Clone, Debug, Default)]
pub struct DirtyLines {
    /// Ranges `first..last` in bytes, multiples of [`LINE`], disjoint, from the oldest to the newest.
    noted: [(u64, u64); MAX_DIRTY_RANGES],
    count: usize,
    /// Whether anything was flushed since the last fence.
    unfenced: bool,
    /// Whether a fence is needed before the next store.
    needs_fence: bool,
}

impl DirtyLines {
    fn remove(&mut self, index: usize) -> (u64, u64) {
        let stretch = self.noted[index];
        self.noted.copy_within(index + 1..self.count, index);
        self.count -= 1;
        stretch
    }

    /// Removes the oldest range and returns the operation that flushes it.
    fn flush_oldest(&mut self) -> Micro {
        let (first, last) = self.remove(0);
        self.unfenced = true;
        Micro::Flush(Range { at: first, length: last - first })
    }

    /// Records `first..last`, merged with the ranges that it touches. If there was no room, the error is the flush of
    /// the range that was removed for it.
    fn note(&mut self, mut first: u64, mut last: u64) -> Result<(), Micro> {
        for index in (0..self.count).rev() {
            let (other_first, other_last) = self.noted[index];
            if other_first <= last && first <= other_last {
                first = first.min(other_first);
                last = last.max(other_last);
                self.remove(index);
            }
        }
        let evicted = if self.count == MAX_DIRTY_RANGES { Err(self.flush_oldest()) } else { Ok(()) };
        self.noted[self.count] = (first, last);
        self.count += 1;
        evicted
    }

    /// Removes `first..last`, which is being flushed. A range that extends beyond it on both sides is kept.
    fn forget(&mut self, first: u64, last: u64) {
        for index in (0..self.count).rev() {
            let (other_first, other_last) = self.noted[index];
            match (first <= other_first, other_last <= last) {
                (true, true) => {
                    self.remove(index);
                }
                (true, false) => self.noted[index].0 = other_first.max(last),
                (false, true) => self.noted[index].1 = other_last.min(first),
                (false, false) => {}
            }
        }
    }
}

/// The progress of a submission. The chain and its durability must be the same in every call.
#[derive(Clone, Debug, Default)]
pub struct Lowering {
    step: usize,
    /// Number of bytes of the write at `step` that were stored.
    stored: usize,
}

impl Lowering {
    /// The index of the current step. After a store this is its write, and after a flush for a barrier it is the
    /// barrier. After a fence or any other flush it is the next step, or the chain's length at its end.
    pub fn step(&self) -> usize {
        self.step
    }

    /// Whether a write is in progress: some of its words are not stored yet, or its lines are not recorded yet.
    pub fn is_inside_write(&self) -> bool {
        self.stored > 0
    }

    /// Takes the rest of a write whose first word was stored, with its offset. This is for a host in which nothing can
    /// happen between these stores, so that it need not request them word by word.
    pub fn take_rest<'a>(&mut self, chain: &'a [Step]) -> Option<(u64, &'a [u8])> {
        let Some(Step::Write { at, buffer }) = chain.get(self.step).filter(|_| self.stored > 0) else {
            return None;
        };
        let from = core::mem::replace(&mut self.stored, buffer.len());
        Some((at + from as u64, &buffer[from..]))
    }

    /// Returns the next operation; `None` when every step was carried out.
    ///
    /// # Panics
    /// If a write's offset or length is not a multiple of [`WORD`]: the host of the process refuses those earlier.
    #[inline]
    pub fn next(&mut self, chain: &[Step], durability: Durability, lines: &mut DirtyLines) -> Option<Micro> {
        loop {
            match chain.get(self.step) {
                Some(Step::Write { at, buffer }) if self.stored < buffer.len() => {
                    if lines.needs_fence {
                        return Some(fence(lines));
                    }
                    let from = self.stored;
                    self.stored += WORD as usize;
                    let at = at + from as u64;
                    let word = buffer.get(from..self.stored).and_then(|word| word.try_into().ok());
                    assert!(
                        at.is_multiple_of(WORD) && word.is_some(),
                        "a write to persistent memory has an offset and a length that are multiples of {WORD}"
                    );
                    return word.map(|word| Micro::Store { at, value: u64::from_le_bytes(word) });
                }
                Some(Step::Write { at, buffer }) => {
                    // The lines are recorded now and not earlier, so that a flush for another submission in between
                    // cannot remove them.
                    let end = at + buffer.len() as u64;
                    let evicted = if buffer.is_empty() {
                        Ok(())
                    } else {
                        lines.note(at / LINE * LINE, end.div_ceil(LINE) * LINE)
                    };
                    self.step += 1;
                    self.stored = 0;
                    if let Err(flush) = evicted {
                        return Some(flush);
                    }
                }
                Some(Step::Persist(range)) => {
                    self.step += 1;
                    let (first, last) =
                        (range.at / LINE * LINE, (range.at + range.length).div_ceil(LINE) * LINE);
                    if range.length > 0 {
                        lines.forget(first, last);
                        (lines.unfenced, lines.needs_fence) = (true, true);
                        return Some(Micro::Flush(Range { at: first, length: last - first }));
                    }
                }
                Some(Step::Drain) => self.step += 1,
                Some(Step::Barrier) => {
                    if let Some(flush) = barrier(lines) {
                        return Some(flush);
                    }
                    self.step += 1;
                }
                None => {
                    if durability == Durability::Durable
                        && let Some(flush) = barrier(lines)
                    {
                        return Some(flush);
                    }
                    return lines.needs_fence.then(|| fence(lines));
                }
            }
        }
    }
}

/// Returns the next flush of a barrier. When none is left, a fence is pending if anything was flushed since the last
/// one.
fn barrier(lines: &mut DirtyLines) -> Option<Micro> {
    if lines.count > 0 {
        return Some(lines.flush_oldest());
    }
    lines.needs_fence |= lines.unfenced;
    None
}

fn fence(lines: &mut DirtyLines) -> Micro {
    (lines.unfenced, lines.needs_fence) = (false, false);
    Micro::Fence
}

#[cfg(test)]
mod tests;
