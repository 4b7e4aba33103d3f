//! The event queue, in the total order of (time, sequence number).
//!
//! A run seldom has more than a few dozen pending events, and most new ones are due before most of those. A short
//! sorted list therefore holds the next events: adding one moves a few entries, and removing one moves none. A heap
//! holds the events for which the list has no room.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Maximum number of entries in the sorted list.
const NEAR: usize = 64;
/// Number of bits in the index of a payload.
const SLOT_BITS: u32 = 24;

/// When a payload is due.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct QueueEntry {
    at: u64,
    /// The sequence number, and below it the index of the payload, which never decides because sequence numbers differ.
    order: u64,
}

/// A queue of `T` that reuses its memory.
pub(crate) struct Queue<T> {
    /// Entries in descending order, all due before those in `far`. It is empty only if `far` is.
    near: Vec<QueueEntry>,
    far: BinaryHeap<Reverse<QueueEntry>>,
    slab: Vec<T>,
    free: Vec<u32>,
    pushed: u64,
}

impl<T: Default> Queue<T> {
    pub(crate) fn new() -> Self {
        Queue { near: Vec::new(), far: BinaryHeap::new(), slab: Vec::new(), free: Vec::new(), pushed: 0 }
    }

    /// Removes all entries and keeps the allocated memory.
    pub(crate) fn clear(&mut self) {
        self.near.clear();
        self.far.clear();
        self.slab.clear();
        self.free.clear();
        self.pushed = 0;
    }

    /// Queues a payload for time `at`, after all payloads that were pushed before for the same time.
    #[inline(always)]
    pub(crate) fn push(&mut self, at: u64, payload: T) {
        let slot = self.free.pop().unwrap_or_else(|| self.add_slot());
        self.slab[slot as usize] = payload;
        self.insert(at, slot);
    }

    #[cold]
    fn add_slot(&mut self) -> u32 {
        assert!(self.slab.len() < 1 << SLOT_BITS, "too many events wait at once");
        self.slab.push(T::default());
        (self.slab.len() - 1) as u32
    }

    fn insert(&mut self, at: u64, slot: u32) {
        self.pushed += 1;
        let entry = QueueEntry { at, order: self.pushed << SLOT_BITS | u64::from(slot) };
        if self.near.len() == NEAR {
            self.far.extend(self.near.drain(..NEAR / 2).map(Reverse));
        }
        if self.far.peek().is_some_and(|first| first.0.at <= at) {
            self.far.push(Reverse(entry));
        } else {
            let mut hole = self.near.len();
            self.near.push(QueueEntry { at: 0, order: 0 });
            let near = &mut self.near[..=hole];
            while hole > 0 && near[hole - 1].at <= at {
                near[hole] = near[hole - 1];
                hole -= 1;
            }
            near[hole] = entry;
        }
    }

    /// Time of the next payload.
    #[inline]
    pub(crate) fn next_at(&self) -> Option<u64> {
        self.near.last().map(|entry| entry.at)
    }

    /// Removes and returns the next payload.
    #[inline]
    pub(crate) fn pop(&mut self) -> Option<T> {
        let slot = (self.near.pop()?.order % (1 << SLOT_BITS)) as u32;
        if self.near.is_empty() {
            self.near.extend(self.far.pop().map(|first| first.0));
        }
        self.free.push(slot);
        Some(core::mem::take(&mut self.slab[slot as usize]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::random::Random;

    #[test]
    fn entries_are_ordered_by_time_and_then_by_insertion() {
        let mut random = Random::new(&[3; 32]);
        let mut queue = Queue::new();
        let mut reference: Vec<(u64, u64)> = Vec::new();
        let mut serial = 0;
        for _ in 0..20_000 {
            if random.below(5) < 3 {
                let at = random.below(50);
                queue.push(at, serial);
                reference.push((at, serial));
                serial += 1;
            } else if let Some(expected) = reference.iter().copied().min() {
                assert_eq!(queue.next_at(), Some(expected.0));
                assert_eq!(queue.pop(), Some(expected.1));
                reference.retain(|&entry| entry != expected);
            }
        }
        reference.sort_unstable();
        for (at, serial) in reference {
            assert_eq!((queue.next_at(), queue.pop()), (Some(at), Some(serial)));
        }
        assert_eq!(queue.pop(), None);
    }
}
