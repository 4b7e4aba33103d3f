//! The records that one recovery returned.

use super::{BrokenRule, JournalModel, Rule, wrong};
use seedfast_core::journal::{Record, RecordKind};

/// Compares the records that a recovery delivers with the ledger, one by one.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecordChecker {
    pub(crate) first: u64,
    pub(crate) next: u64,
    pub(crate) decided: u64,
    pub(crate) incarnation: u32,
    pub(crate) wrong: Option<BrokenRule>,
}

impl RecordChecker {
    /// Resets the comparison for a new recovery.
    pub(crate) fn clear(&mut self) {
        *self = RecordChecker::default();
    }

    /// Checks one recovered record.
    #[inline]
    pub(crate) fn take(&mut self, ledger: &JournalModel, record: &Record<'_>) {
        if self.wrong.is_none()
            && let Err(wrong) = self.check(ledger, record)
        {
            self.wrong = Some(wrong);
        }
    }

    fn check(&mut self, ledger: &JournalModel, record: &Record<'_>) -> Result<(), BrokenRule> {
        let number = record.number;
        if self.first == 0 {
            self.first = number;
        } else if number != self.next {
            return wrong(Rule::Unbroken, format!("record {number} follows record {}", self.next - 1));
        }
        self.next = number + 1;
        if record.incarnation < self.incarnation {
            return wrong(
                Rule::Unbroken,
                format!(
                    "record {number} of incarnation {} follows one of incarnation {}",
                    record.incarnation, self.incarnation
                ),
            );
        }
        self.incarnation = record.incarnation;
        self.decided = self.decided.max(record.decided);
        let entry = number.checked_sub(1).and_then(|at| ledger.entries.get(at as usize));
        let Some(entry) = entry else {
            return wrong(Rule::Appended, format!("record {number} was never appended"));
        };
        if entry.kind == RecordKind::Note && record.kind == RecordKind::Note {
            // The journal appended this record by itself. Apart from the decided prefix, its contents are internal to
            // the journal.
            return Ok(());
        }
        let same = entry.kind == record.kind
            && entry.slot == record.slot
            && entry.ballot == record.ballot
            && entry.epoch == record.epoch
            && entry.payload == record.payload;
        if same {
            return Ok(());
        }
        wrong(
            Rule::Appended,
            format!(
                "record {number} was recovered as {:?} slot {} ballot {} epoch {} with {} bytes, and appended as {:?} slot \
                 {} ballot {} epoch {} with {} bytes{}",
                record.kind,
                record.slot,
                record.ballot,
                record.epoch,
                record.payload.len(),
                entry.kind,
                entry.slot,
                entry.ballot,
                entry.epoch,
                entry.payload.len(),
                if entry.payload == record.payload { "" } else { ", other bytes" },
            ),
        )
    }
}
