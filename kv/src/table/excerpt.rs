//! A copy of a few entries, on which commands can be tried.

use super::{Table, hash_of};

impl Table {
    /// Returns a table with the same clock and lineage, and with those of `keys` that exist.
    pub(crate) fn excerpt<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) -> Table {
        let mut excerpt = Table { clock: self.clock, ..Table::default() };
        excerpt.set_lineage(self.lineage());
        for key in keys {
            let hash = hash_of(key);
            if let Some(entry) = self.entries.find(hash, key)
                && entry.content.deadline > self.now()
                && excerpt.entries.find(hash, key).is_none()
            {
                excerpt.insert_revised(hash, key, entry.content.clone());
            }
        }
        excerpt
    }
}
