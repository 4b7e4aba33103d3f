//! The work of a command (I58). All replicas execute it at the same time, and send no heartbeat meanwhile.
//!
//! Most work is bounded by the length of the command, by the limit of its reply, or by the budget of `scan.rs`. This file
//! counts the rest, which grows with stored values. Only admission depends on it, so logged commands keep their meaning.

use super::Store;
use super::size::DIGITS;
use crate::command::{Command, Condition};
use crate::limits::{FLUSH_BYTES, WORK_BYTES};
use crate::value::StoredValue;
use alloc::collections::BTreeMap;

/// A part of a command that can take much longer than its length suggests.
enum CostlyStep<'a> {
    /// The string at this key is hashed.
    Hash(&'a [u8]),
    /// A value is changed, and grows by at most `added` bytes. During a snapshot, the first change copies it.
    Change {
        key: &'a [u8],
        added: usize,
    },
    Flush,
}

fn for_each_step<'a>(command: &Command<'a>, visit: &mut impl FnMut(CostlyStep<'a>)) {
    if let Command::Set { key, condition, .. } | Command::DeleteIf { key, condition } = *command
        && matches!(condition, Condition::IfDigestEqual(_) | Condition::IfDigestNotEqual(_))
    {
        visit(CostlyStep::Hash(key));
    }
    match *command {
        Command::Digest { key } => visit(CostlyStep::Hash(key)),
        Command::Set { key, value, .. } | Command::Append { key, suffix: value } => {
            visit(CostlyStep::Change { key, added: value.len() })
        }
        Command::MultiSet { pairs } => {
            pairs.pairs().for_each(|(key, value)| visit(CostlyStep::Change { key, added: value.len() }))
        }
        Command::IncrementBy { key, .. } => visit(CostlyStep::Change { key, added: DIGITS }),
        // No command hashes a list, so its growth does not matter.
        Command::PushRight { key, .. } | Command::Expire { key, .. } => {
            visit(CostlyStep::Change { key, added: 0 })
        }
        Command::Flush => visit(CostlyStep::Flush),
        Command::Transaction { commands, .. } => {
            commands.iter().flat_map(Command::decode).for_each(|part| for_each_step(&part, visit))
        }
        // They are all named, so that a new command has to be classified.
        Command::Get { .. }
        | Command::MultiGet { .. }
        | Command::Take { .. }
        | Command::ListRange { .. }
        | Command::Scan { .. }
        | Command::Keys { .. }
        | Command::Delete { .. }
        | Command::DeleteIf { .. }
        | Command::Exists { .. }
        | Command::StringLength { .. }
        | Command::ListLength { .. }
        | Command::Type { .. }
        | Command::TimeToLive { .. }
        | Command::Count
        | Command::Revision => {}
    }
}

impl Store {
    /// Whether a command may exceed [`WORK_BYTES`] after the strings have grown by `pending` bytes in all.
    pub(super) fn exceeds_work(&self, command: &Command<'_>, pending: usize) -> bool {
        // The limits of values bound a command on one key, which a client could not split.
        matches!(command, Command::Transaction { .. } | Command::MultiSet { .. })
            && self.work_on_largest_values(command) > WORK_BYTES
            && self.work(command, pending) > WORK_BYTES
    }

    /// Returns an upper bound of the work that needs no lookup.
    fn work_on_largest_values(&self, command: &Command<'_>) -> usize {
        let mut bytes = 0;
        for_each_step(command, &mut |step| {
            bytes += match step {
                CostlyStep::Hash(_) => self.limits.value,
                CostlyStep::Change { .. } => self.table.largest(),
                CostlyStep::Flush => FLUSH_BYTES,
            };
        });
        bytes
    }

    fn work(&self, command: &Command<'_>, pending: usize) -> usize {
        let stored = |key: &[u8]| self.table.get(key).map_or(0, StoredValue::size);
        let mut hashes = BTreeMap::<&[u8], usize>::new();
        let mut grown = BTreeMap::<&[u8], usize>::new();
        let mut bytes = 0;
        for_each_step(command, &mut |step| match step {
            CostlyStep::Hash(key) => {
                let size = stored(key) + grown.get(key).unwrap_or(&0);
                bytes += size.min(self.limits.value);
                *hashes.entry(key).or_default() += 1;
            }
            CostlyStep::Change { key, added } => *grown.entry(key).or_default() += added,
            CostlyStep::Flush => bytes += FLUSH_BYTES,
        });
        // At worst, all pending bytes go to the string that is hashed most often.
        let unknown = pending.saturating_mul(hashes.values().copied().max().unwrap_or(0));
        bytes += unknown.min(hashes.values().sum::<usize>() * self.limits.value);
        bytes + grown.into_keys().map(stored).sum::<usize>()
    }
}
