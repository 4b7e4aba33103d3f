//! Fills an empty table with all entries of a snapshot at once.
//!
//! Inserted one by one, each entry would miss the cache in its hash table, be moved whenever that grows, and be
//! compared with its predecessors in the ordered set. Here each hash table is built in one go, at its final size.

use super::{Entries, KeyPosition, PARTS, Revised, Table, TableEntry};
use alloc::vec;
use alloc::vec::Vec;

/// Entries that count in the totals of a table, and cannot be looked up in it yet.
#[derive(Clone, Debug)]
pub(crate) struct BulkLoad {
    /// The entries of each hash table.
    parts: Vec<Vec<TableEntry>>,
    order: Vec<KeyPosition>,
}

impl Default for BulkLoad {
    fn default() -> Self {
        BulkLoad { parts: vec![Vec::new(); PARTS], order: Vec::new() }
    }
}

impl BulkLoad {
    /// Adds an entry for `table`, unless its key is not the highest so far. Returns whether it was added.
    pub(crate) fn push(&mut self, table: &mut Table, hash: u64, key: &[u8], content: Revised) -> bool {
        if self.order.last().is_some_and(|last| (last.hash, &*last.key) >= (hash, key)) {
            return false;
        }
        let entry = table.account_for(hash, key, content);
        self.order.push(entry.place.clone());
        self.parts[Entries::part_of(hash)].push(entry);
        true
    }

    /// Moves the entries into `table`, which has none.
    pub(crate) fn finish(self, table: &mut Table) {
        for (part, entries) in table.entries.parts.iter_mut().zip(self.parts) {
            part.reserve(entries.len(), |entry| entry.place.hash);
            for entry in entries {
                part.insert_unique(entry.place.hash, entry, |entry| entry.place.hash);
            }
        }
        table.entries.count = self.order.len();
        table.order = self.order.into_iter().collect();
    }
}
