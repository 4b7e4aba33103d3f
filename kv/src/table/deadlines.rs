//! The table's clock, and the keys that expire.
//!
//! A key whose deadline has come is absent for every command, although its entry may remain for a while: each advance
//! of the clock removes a limited number, so that a million keys with the same deadline do not hold up a replica.

use super::{OccupiedEntry, Table, hash_of};
use crate::expiry::NEVER;
use seedfast_core::{Duration, WallTime};

/// Maximum number of expired entries that one advance of the clock removes.
const SWEEP: usize = 1024;

/// Returns a time in the unit of deadlines.
#[inline]
pub(crate) fn millis(time: WallTime) -> i64 {
    time.0.div_euclid(1_000_000)
}

impl Table {
    /// The timestamp of the last slot, in milliseconds.
    #[inline]
    pub(crate) fn now(&self) -> i64 {
        millis(self.clock)
    }

    /// The clock, if it is a part of the state. Without deadlines nothing depends on it, because it is set before every
    /// command. Such a state has the digest and the snapshot that it had before keys could expire.
    pub(crate) fn saved_clock(&self) -> Option<WallTime> {
        (!self.deadlines.is_empty()).then_some(self.clock)
    }

    /// Sets the clock, removes expired entries, and frees those of a flush.
    #[inline]
    pub(crate) fn advance(&mut self, time: WallTime) {
        if core::mem::replace(&mut self.clock, time) != time {
            self.remove_expired(SWEEP);
            if self.has_detached() {
                self.free_detached();
            }
        }
    }

    /// Sets the clock and all deadlines back, so that each key keeps its time to live.
    pub(crate) fn rewind(&mut self, by: Duration) {
        let before = self.now();
        self.clock.0 = self.clock.0.saturating_sub_unsigned(by.as_nanos());
        let shift = before - self.now();
        for (old, place) in core::mem::take(&mut self.deadlines) {
            let deadline = old.saturating_sub(shift);
            let entry = self.entries.find_mut(place.hash, &place.key).expect("a deadline has its entry");
            let mut found =
                OccupiedEntry { entry, totals: &mut self.totals, frozen: self.frozen.as_deref_mut() };
            found.revise(|content| content.deadline = deadline);
            self.deadlines.insert((deadline, place));
        }
    }

    /// Removes up to `most` entries, those that have been expired for longest.
    fn remove_expired(&mut self, most: usize) {
        for _ in 0..most {
            let first = self.deadlines.first().filter(|(deadline, _)| *deadline <= self.now());
            let Some((_, place)) = first.cloned() else { return };
            self.remove(&place.key);
        }
    }

    /// The earliest deadline of any entry.
    #[inline]
    pub(crate) fn first_deadline(&self) -> i64 {
        self.deadlines.first().map_or(NEVER, |(deadline, _)| *deadline)
    }

    /// Number of entries with a deadline.
    pub(crate) fn volatile(&self) -> usize {
        self.deadlines.len()
    }

    /// The deadline of a key, if the key exists.
    pub(crate) fn deadline(&self, key: &[u8]) -> Option<i64> {
        self.entries
            .find(hash_of(key), key)
            .map(|entry| entry.content.deadline)
            .filter(|deadline| *deadline > self.now())
    }

    /// Changes the deadline of a key, if it exists. A deadline that has come removes the key.
    pub(crate) fn set_deadline(&mut self, key: &[u8], deadline: i64) {
        if deadline <= self.now() {
            self.remove(key);
        } else if let Some(mut found) = self.find(hash_of(key), key) {
            let place = found.entry.place.clone();
            let old = found.revise(|content| core::mem::replace(&mut content.deadline, deadline));
            self.deadlines.remove(&(old, place.clone()));
            if deadline != NEVER {
                self.deadlines.insert((deadline, place));
                // The transactions of one slot can add more than `SWEEP` keys, which would fill the store in the end.
                self.remove_expired(1);
            }
        }
    }
}
