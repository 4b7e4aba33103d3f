//! Damaged memory. The digest is updated with each change, so it does not show a bit that flips later. A snapshot reads
//! every byte anyway, and adds up the shares of the entries again.

use super::{Revised, Table, hash_of, removal_share, share_of};
use crate::expiry::NEVER;

/// Returns an entry's share in the digest from its bytes, without any stored hash, plus 1 if it expires. A damaged
/// deadline stays in the index of deadlines when its entry is gone, and only this count shows that.
pub(crate) fn fresh_share(key: &[u8], fresh_hash: u64, content: &Revised) -> u64 {
    share_of(hash_of(key), fresh_hash, content).wrapping_add(u64::from(content.deadline != NEVER))
}

impl Table {
    /// Returns what the shares of all entries add up to, unless memory is damaged.
    pub(crate) fn sum_of_entries(&self) -> u64 {
        let removals = self.removals.iter().map(|(group, revision)| removal_share(*group, *revision));
        removals.fold(self.totals.sum, u64::wrapping_sub).wrapping_add(self.deadlines.len() as u64)
    }

    /// Changes an entry, if it exists, and leaves the digest as it is.
    pub(crate) fn flip_bit(&mut self, key: &[u8], field: u8) {
        let Some(entry) = self.entries.find_mut(hash_of(key), key) else { return };
        match field {
            0 => entry.content.value.flip_bit(),
            1 => entry.content.revision ^= 1 << 40,
            _ => entry.content.deadline ^= 1,
        }
    }
}
