//! The event queue, in the total order of (time, sequence number).
//!
//! Most events are due within milliseconds, and seldom at nearly the same time as another one. They go to a timing wheel
//! (Varghese and Lauck, "Hashed and hierarchical timing wheels", 1987) with room for one event in each tick. Two levels
//! of bits find its first event without a branch, whereas the processor mispredicts those of a heap or a sorted list. A
//! heap holds all other events, and the next event is the earlier one of the two first ones.

use crate::sorting::SharedSort;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Duration of a tick, in nanoseconds.
const TICK: u64 = 1 << 13;
/// Number of ticks in a word of bits, and number of words.
const WORD: usize = u64::BITS as usize;
/// Number of bits in the index of a payload.
const SLOT_BITS: u32 = 24;

/// When a payload is due.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueueEntry(u128);

impl QueueEntry {
    /// The entry is one number, because that is compared without a branch. The index of the payload is its lowest part,
    /// and never decides because sequence numbers differ.
    fn new(at: u64, sequence: u64, slot: u32) -> Self {
        QueueEntry(u128::from(at) << 64 | u128::from(sequence << SLOT_BITS | u64::from(slot)))
    }

    pub(crate) fn at(self) -> u64 {
        (self.0 >> 64) as u64
    }

    fn slot(self) -> u32 {
        self.0 as u32 % (1 << SLOT_BITS)
    }
}

/// The events of the next 33 ms, at most one in each tick.
struct Wheel {
    entries: Box<[QueueEntry; WORD * WORD]>,
    /// A bit for each tick that has an entry.
    ticks: [u64; WORD],
    /// A bit for each word of `ticks` that is not zero.
    words: u64,
    /// The word at which the wheel begins, counted from time zero. No entry is earlier, or a whole turn later.
    begin: u64,
}

impl Wheel {
    fn word_of(at: u64) -> u64 {
        at / TICK / WORD as u64
    }

    fn tick_of(at: u64) -> usize {
        (at / TICK) as usize % (WORD * WORD)
    }

    /// Adds an entry, unless its tick is taken or outside the wheel. Returns whether it was added.
    #[inline(always)]
    fn insert(&mut self, entry: QueueEntry) -> bool {
        let tick = Self::tick_of(entry.at());
        let (word, bit) = (tick / WORD, 1 << (tick % WORD));
        if Self::word_of(entry.at()).wrapping_sub(self.begin) >= WORD as u64 || self.ticks[word] & bit != 0 {
            return false;
        }
        self.entries[tick] = entry;
        self.ticks[word] |= bit;
        self.words |= 1 << word;
        true
    }

    #[inline(always)]
    fn first(&self) -> Option<QueueEntry> {
        let begin = self.begin as usize % WORD;
        let ahead = core::num::NonZero::new(self.words.rotate_right(begin as u32))?.trailing_zeros() as usize;
        let word = (begin + ahead) % WORD;
        Some(self.entries[word * WORD + self.ticks[word].trailing_zeros() as usize % WORD])
    }

    #[inline(always)]
    fn remove(&mut self, entry: QueueEntry) {
        let tick = Self::tick_of(entry.at());
        let word = tick / WORD;
        self.ticks[word] &= !(1 << (tick % WORD));
        self.words &= !(u64::from(self.ticks[word] == 0) << word);
    }
}

/// A queue of `T` that reuses its memory.
pub(crate) struct Queue<T> {
    wheel: Wheel,
    heap: BinaryHeap<Reverse<QueueEntry>>,
    slab: Vec<Option<T>>,
    free: Vec<u32>,
    pushed: u64,
}

impl<T> Queue<T> {
    pub(crate) fn new() -> Self {
        let entries = Box::new([QueueEntry::default(); WORD * WORD]);
        let wheel = Wheel { entries, ticks: [0; WORD], words: 0, begin: 0 };
        Queue { wheel, heap: BinaryHeap::new(), slab: Vec::new(), free: Vec::new(), pushed: 0 }
    }

    pub(crate) fn backlog(&self) -> usize {
        self.slab.len() - self.free.len()
    }

    /// Removes all entries and keeps the allocated memory.
    pub(crate) fn clear(&mut self) {
        (self.wheel.ticks, self.wheel.words, self.wheel.begin) = ([0; WORD], 0, 0);
        self.heap.clear();
        self.slab.clear();
        self.free.clear();
        self.pushed = 0;
    }

    /// Queues a payload for time `at`, after all payloads that were pushed before for the same time.
    pub(crate) fn push(&mut self, at: u64, payload: T) {
        self.push_with(at, || payload);
    }

    /// Queues a payload that is built in its place. `push` builds it on the stack first, and the copy has to wait until
    /// each of its fields was stored.
    #[inline(always)]
    pub(crate) fn push_with(&mut self, at: u64, payload: impl FnOnce() -> T) {
        let slot = self.free.pop().unwrap_or_else(|| self.add_slot());
        self.slab[slot as usize].get_or_insert_with(payload);
        self.pushed += 1;
        let entry = QueueEntry::new(at, self.pushed, slot);
        if !self.wheel.insert(entry) {
            self.push_to_heap(entry);
        }
    }

    #[cold]
    fn add_slot(&mut self) -> u32 {
        assert!(self.slab.len() < 1 << SLOT_BITS, "too many events wait at once");
        self.slab.push(None);
        (self.slab.len() - 1) as u32
    }

    #[inline(never)]
    fn push_to_heap(&mut self, entry: QueueEntry) {
        self.heap.push(Reverse(entry));
    }

    /// The entry of the next payload.
    #[inline(always)]
    pub(crate) fn first(&self) -> Option<QueueEntry> {
        match (self.wheel.first(), self.heap.peek()) {
            (Some(near), Some(far)) => Some(near.min(far.0)),
            (near, far) => near.or(far.map(|far| far.0)),
        }
    }

    /// Returns in order the payloads of a time before which none is due.
    pub(crate) fn due_at(&self, at: u64) -> Vec<&T> {
        let candidates = self.heap.iter().map(|far| far.0).chain(self.wheel.first());
        let mut due: Vec<QueueEntry> = candidates.filter(|entry| entry.at() == at).collect();
        due.shared_sort_by_key(|entry| *entry);
        due.iter().filter_map(|entry| self.slab[entry.slot() as usize].as_ref()).collect()
    }

    /// Removes and returns the next payload, whose entry is `first`.
    #[inline(always)]
    pub(crate) fn remove(&mut self, first: QueueEntry) -> T {
        if self.heap.peek().is_some_and(|far| far.0 == first) {
            self.heap.pop();
        } else {
            self.wheel.remove(first);
        }
        self.wheel.begin = self.wheel.begin.max(Wheel::word_of(first.at()));
        let slot = first.slot();
        self.free.push(slot);
        self.slab[slot as usize].take().expect("an entry has a payload")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::random::Random;
    use std::collections::BTreeSet;

    #[test]
    fn entries_are_ordered_by_time_and_then_by_insertion() {
        let mut random = Random::new(&[3; 32]);
        let mut queue = Queue::new();
        // Delays within one tick, within one word, around one turn of the wheel, and far beyond it.
        for longest in [50, TICK * 50, TICK * 4_200, TICK * 100_000] {
            queue.clear();
            let (mut reference, mut now) = (BTreeSet::new(), 0_u64);
            for serial in 0..40_000 {
                if serial < 20_000 && random.below(100) < 51 {
                    // Some entries are due before the last one that was removed.
                    let at = (now + random.below(longest)).saturating_sub(longest / 50);
                    queue.push(at, serial);
                    reference.insert((at, serial));
                } else {
                    let next = queue.first().map(|first| (first.at(), queue.remove(first)));
                    assert_eq!(next, reference.pop_first());
                    now = next.map_or(now, |(at, _)| at);
                }
            }
            assert!(reference.is_empty());
            queue.push(now, 0);
        }
    }
}
