//! The table's clocks, and the keys that expire.
//!
//! A key whose deadline has come is absent for every command, although its entry may remain for a while: each advance
//! of the clock removes a limited number, so that a million keys with the same deadline do not hold up a replica.

use super::{KeyPosition, OccupiedEntry, Table, hash_of};
use crate::clocks::{STEADY, StoreClocks, TIMESTAMP, WALL, millis};
use crate::expiry::NEVER;
use alloc::sync::Arc;
use seedfast_core::machine::TimeStep;
use seedfast_core::random::mix;
use seedfast_core::{Duration, WallTime};

/// Maximum number of expired entries that one advance of the clock removes.
const SWEEP: usize = 1024;

impl Table {
    /// The clocks, if they are a part of the state. Without deadlines nothing depends on them, because they are set before
    /// every command. Such a state has the digest and the snapshot that it had before keys could expire.
    pub(crate) fn saved_clocks(&self) -> impl Iterator<Item = WallTime> {
        [self.clocks.steady].into_iter().chain(self.clocks.wall).filter(|_| !self.deadlines.is_empty())
    }

    /// The share of the clocks in the digest's sum.
    pub(super) fn share_of_clocks(&self) -> u64 {
        self.saved_clocks().fold(0, |share, clock| mix(share ^ clock.0.cast_unsigned()))
    }

    /// Begins a slot that states no elapsed time.
    #[inline]
    pub(crate) fn advance(&mut self, time: WallTime) {
        if core::mem::replace(&mut self.clocks, StoreClocks::at(time)).steady != time {
            self.sweep();
        }
    }

    /// Begins a slot of a group that counts elapsed time.
    pub(crate) fn advance_by(&mut self, time: WallTime, step: TimeStep) {
        self.clocks = if self.deadlines.is_empty() {
            // A replica that has restored a snapshot does not have the earlier clocks. The timestamp may be far ahead,
            // so an unknown wall time starts where it lets nothing expire.
            StoreClocks {
                wall: Some(step.wall.unwrap_or_default()),
                ..StoreClocks::at(step.wall.unwrap_or(time))
            }
        } else {
            self.clocks_after(step)
        };
        self.sweep();
    }

    /// Returns the clocks after a step. The wall clock is not set back while that would revive an expired entry.
    pub(crate) fn clocks_after(&self, step: TimeStep) -> StoreClocks {
        let next = self.clocks.after(step);
        let Some(earlier) = next.wall.filter(|_| next.wall < self.clocks.wall) else { return next };
        let mut upcoming =
            [WALL, 0].into_iter().filter_map(|origin| self.first_from(origin + millis(earlier).max(0) + 1));
        let revives =
            upcoming.any(|(deadline, _)| self.clocks.has_passed(*deadline) && !next.has_passed(*deadline));
        if revives { StoreClocks { wall: self.clocks.wall, set_back_to: next.wall, ..next } } else { next }
    }

    fn first_from(&self, deadline: i64) -> Option<&(i64, KeyPosition)> {
        self.deadlines.range((deadline, KeyPosition { hash: 0, key: Arc::default() })..).next()
    }

    /// Removes expired entries, and frees those of a flush.
    fn sweep(&mut self) {
        self.remove_expired(SWEEP);
        if self.has_detached() {
            self.free_detached();
        }
    }

    /// Sets a clock that shows timestamps back with all deadlines, so that each key keeps its time to live.
    pub(crate) fn rewind(&mut self, by: Duration) {
        if self.clocks.wall.is_some() {
            return;
        }
        let before = millis(self.clocks.steady);
        self.clocks.steady.0 = self.clocks.steady.0.saturating_sub_unsigned(by.as_nanos());
        let shift = before - millis(self.clocks.steady);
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
            let Some(place) = self.first_expired(self.clocks).cloned() else { return };
            self.remove(&place.key);
        }
    }

    /// Returns the first entry that has expired by one of these clocks.
    #[inline]
    pub(crate) fn first_expired(&self, clocks: StoreClocks) -> Option<&KeyPosition> {
        let mut first = self.deadlines.first()?;
        for kind in [STEADY, TIMESTAMP] {
            if first.0 < kind && !clocks.has_passed(first.0) {
                // Most stores have one kind of deadline, and need no search.
                self.deadlines.last().filter(|last| last.0 >= kind)?;
                first = self.first_from(kind)?;
            }
        }
        clocks.has_passed(first.0).then_some(&first.1)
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
            .filter(|deadline| !self.clocks.has_passed(*deadline))
    }

    /// Changes the deadline of a key, if it exists. A deadline that has come removes the key.
    pub(crate) fn set_deadline(&mut self, key: &[u8], deadline: i64) {
        if self.clocks.has_passed(deadline) {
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
