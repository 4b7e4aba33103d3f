//! The latest terms of a log, which show whether a snapshot continues a replica's own history (I54).
//!
//! A replica behind a trimmed log has no slot left to compare. PostgreSQL keeps a history of timelines for this problem, and
//! Kafka one of leader epochs. Decided values have no ballot, but a leader begins with a no-op. So a *term* here is a run of
//! batches between two no-ops, and the slot and timestamp of its first batch identify it.
//!
//! The other history is recognised from version 5 on, and only if at most 15 leaders have decided writes in the slots that
//! the replica lacks. For a machine that does not count elapsed time, an expiry between two writes counts as a further leader.
//! It is missed if the replica's own snapshot is damaged, or if the other history began with a full journal.
//!
//! ```text
//! terms: count u8 | (id u32 | end u64) ...
//! ```

use super::Slot;
use crate::codec::{Malformed, Reader, Write};
use crate::random::mix;
use crate::time::WallTime;
use alloc::vec::Vec;

/// Number of terms that are kept. More would crowd the state out of a small snapshot area.
const MAX_TERMS: usize = 16;
/// Maximum length of the encoded terms in bytes.
pub(crate) const MAX_TERMS_LEN: usize = 1 + 12 * MAX_TERMS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LogTerm {
    id: u32,
    /// The slot after its last batch.
    end: Slot,
}

/// The latest terms, oldest first. They depend only on the applied values, so equal logs never raise an alarm.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TermHistory(Vec<LogTerm>);

impl TermHistory {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records an applied batch that is no no-op. Only commands begin a term, so the elections of an idle group use up none.
    #[inline]
    pub(crate) fn record(&mut self, slot: Slot, time: WallTime, has_commands: bool) {
        if let Some(last) = self.0.last_mut().filter(|last| last.end == slot) {
            last.end = slot.next();
        } else if has_commands {
            if self.0.len() == MAX_TERMS {
                self.0.remove(0);
            }
            let id = mix(mix(slot.0) ^ time.0.cast_unsigned()) as u32;
            self.0.push(LogTerm { id, end: slot.next() });
        }
    }

    /// Whether `later`, the history of at least as many slots, is certain to lack the last batch of this one.
    pub(crate) fn is_contradicted_by(&self, later: &TermHistory) -> bool {
        let Some(own) = self.0.last() else { return false };
        match later.0.iter().position(|term| term.end >= own.end) {
            // The term of that batch may have been discarded.
            Some(0) if later.0.len() == MAX_TERMS => false,
            Some(index) => later.0[index].id != own.id,
            None => true,
        }
    }

    pub(crate) fn append_to(&self, bytes: &mut Vec<u8>) {
        bytes.u8(self.0.len() as u8);
        for term in &self.0 {
            bytes.u32(term.id);
            bytes.u64(term.end.0);
        }
    }

    pub(crate) fn read(fields: &mut Reader<'_>) -> Result<Self, Malformed> {
        let count = usize::from(fields.u8()?);
        if count > MAX_TERMS {
            return Err(Malformed);
        }
        let terms = (0..count).map(|_| Ok(LogTerm { id: fields.u32()?, end: Slot(fields.u64()?) }));
        terms.collect::<Result<_, _>>().map(TermHistory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies a log in which `-` is a no-op, `.` only lets time pass, and a letter is a write of that leader.
    fn history(log: &str) -> TermHistory {
        let mut terms = TermHistory::default();
        for (slot, value) in (0..).zip(log.bytes()).filter(|(_, value)| *value != b'-') {
            terms.record(Slot(slot), WallTime(value.into()), value != b'.');
        }
        terms
    }

    #[test]
    fn no_log_contradicts_its_prefix() {
        let log = "-aa.a--.b-.-c.".repeat(8);
        for end in 0..=log.len() {
            let later = history(&log[..end]);
            assert!((0..=end).all(|own| !history(&log[..own]).is_contradicted_by(&later)), "{end}");
        }
    }

    #[test]
    fn a_fork_is_found_from_both_sides_for_fifteen_terms() {
        let is_fork = |own: &str, later: &str| history(own).is_contradicted_by(&history(later));
        assert!(is_fork("-aa", "-a-bbb"));
        assert!(is_fork("-a-b", "-aaaaa"));
        assert!(is_fork("-a", "-bb"));
        assert!(is_fork("-aa", &alloc::format!("-a{}", "-.".repeat(100))));
        assert!(is_fork("-aa", &alloc::format!("-a{}", "-b".repeat(15))));
        assert!(!is_fork("-aa", &alloc::format!("-a{}", "-b".repeat(16))));
    }
}
