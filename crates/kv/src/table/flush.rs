//! Removes all keys at once.
//!
//! Freeing ten million entries takes longer than an election timeout, on all replicas at the same time. A flush
//! therefore only detaches them, and each slot frees a limited number. Detached entries are not part of the state.

use super::{GROUPS, Table, group_of};
use alloc::collections::BTreeSet;

/// Maximum number of detached entries, and of the bytes of their values, that are freed at a time.
const FREED_ENTRIES: usize = 8 << 10;
const FREED_BYTES: usize = 16 << 20;

impl Table {
    /// Removes all entries, as one change.
    pub(crate) fn flush(&mut self) {
        if self.len() == 0 {
            return;
        }
        let old = core::mem::take(self);
        let Table { entries, order, deadlines, removals, totals, clocks, frozen, detached } = old;
        (self.clocks, self.frozen, self.detached) = (clocks, frozen, detached);
        self.set_lineage(totals.lineage);
        self.set_revision(totals.revision + 1);
        removals.into_iter().for_each(|(group, revision)| self.note_removal(group, revision));
        // As in Redis, a flush does not concern the watch of an absent key, as far as the groups tell keys apart.
        let mut emptied = BTreeSet::new();
        for group in order.iter().map(|place| group_of(place.hash)) {
            if emptied.insert(group) {
                self.note_removal(group, self.revision());
            }
            if emptied.len() == usize::from(GROUPS) {
                break;
            }
        }
        let old = Table { entries, order, deadlines, ..Table::default() };
        match &mut self.frozen {
            Some(frozen) if frozen.flushed.is_none() => frozen.flushed = Some(old),
            _ => self.detached.push(old),
        }
        self.free_detached();
    }

    /// Ends a freeze, if there is one.
    pub(crate) fn thaw(&mut self) {
        self.detached.extend(self.frozen.take().and_then(|frozen| frozen.flushed));
    }

    /// Returns whether detached entries have yet to be freed.
    #[inline]
    pub(crate) fn has_detached(&self) -> bool {
        !self.detached.is_empty()
    }

    /// Frees a limited number of detached entries.
    #[cold]
    pub(super) fn free_detached(&mut self) {
        let (mut entries, mut bytes) = (0, 0);
        while let Some(old) =
            self.detached.last_mut().filter(|_| entries < FREED_ENTRIES && bytes < FREED_BYTES)
        {
            old.deadlines.pop_first();
            match old.order.pop_first().and_then(|place| old.entries.remove(place.hash, &place.key)) {
                Some(entry) => (entries, bytes) = (entries + 1, bytes + entry.content.size()),
                None => drop(self.detached.pop()),
            }
        }
    }
}
