//! The length of the store's snapshot, and what a command adds to it. The replica's quota rests on both.

use super::Store;
use crate::command::Command;
use crate::expiry::Expiry;
use crate::lineage::Lineage;
use crate::snapshot::{HEAD, REMOVAL};
use crate::table::{OVERHEAD, deadline_size};

/// The length of a deadline, of a clock and of the digest.
const WORD: usize = 8;
/// The length of the longest integer in decimal form.
pub(super) const DIGITS: usize = 20;

/// Returns the length of a number in LEB128.
fn leb128_len(number: u64) -> usize {
    number.max(1).ilog2() as usize / 7 + 1
}

impl Store {
    /// Returns an upper bound of the snapshot's length.
    pub(super) fn encoded_len(&self) -> usize {
        let table = &self.table;
        // The limit of a legacy store leaves out the type, the revision and the two lengths of each entry.
        let uncounted = match table.lineage() {
            Lineage::Current => 0,
            Lineage::Legacy => OVERHEAD - WORD,
            Lineage::Migrated => {
                let numbers = [table.revision(), table.longest_key() as u64, table.largest() as u64];
                1 + numbers.into_iter().map(leb128_len).sum::<usize>()
            }
        };
        let clocks = 1 + usize::from(table.clocks.wall.is_some());
        HEAD + REMOVAL * table.removals().len()
            + table.bytes()
            + uncounted * table.len()
            + (clocks + 1) * WORD
    }

    /// Returns an upper bound of what a command adds to the entries now.
    pub(super) fn growth_by(&self, command: &[u8]) -> usize {
        self.growth_of_part(command, false)
    }

    fn growth_of_part(&self, command: &[u8], in_transaction: bool) -> usize {
        let stored = |key: &[u8], length: usize| match self.table.get(key) {
            // The entry may be removed first, which leaves a record of the removal.
            Some(old) if in_transaction => (length + REMOVAL).saturating_sub(old.size()),
            Some(old) => length.saturating_sub(old.size()),
            None => OVERHEAD + key.len() + length,
        };
        let deadline = |key: &[u8], expiry| match expiry {
            Expiry::Never | Expiry::Keep => 0,
            _ => WORD - self.table.deadline(key).map_or(0, deadline_size),
        };
        match Command::decode(command) {
            Ok(Command::Set { key, value, expiry, .. }) => stored(key, value.len() + deadline(key, expiry)),
            Ok(Command::MultiSet { pairs }) => {
                pairs.pairs().map(|(key, value)| stored(key, value.len())).sum()
            }
            Ok(Command::IncrementBy { key, .. }) => stored(key, DIGITS),
            Ok(Command::Expire { key, expiry, .. }) => deadline(key, expiry),
            Ok(Command::Transaction { commands, .. }) => {
                commands.iter().map(|part| self.growth_of_part(part, true)).sum()
            }
            Ok(Command::Delete { .. } | Command::DeleteIf { .. } | Command::Take { .. } | Command::Flush)
            | Err(_) => 0,
            Ok(other) if other.is_read_only() => 0,
            Ok(_) => OVERHEAD + command.len(),
        }
    }
}
