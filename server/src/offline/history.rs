//! The combined history of several backups: a snapshot, every decided value after it, and the accepted values after
//! those.
//!
//! A value counts as decided by the same rules as for a replica that starts: it was learned, or a record states that
//! all slots below some slot are decided and this value was accepted there. Each later slot gets the value with the
//! highest ballot among all backups, as a new leader would propose it. The first slot without a value ends the history,
//! because no later slot can have been acknowledged, as far as these backups show.

use super::archive::Archive;
use super::dry::SyncDriver;
use super::medium::{GroupJournal, Shielded};
use seedfast_core::blocking::RecoveryOutcome;
use seedfast_core::journal::{DeviceOrigin, Record, RecordKind, Restored, Snapshot, SnapshotFound};
use seedfast_core::paxos::__private::{stored_trust, stores_dispute, stores_quarantine};
use seedfast_core::paxos::Members;
use seedfast_core::{Buffer, PeerSet};
use std::collections::BTreeMap;

/// The value of a slot: its ID in 8 bytes, then the batch.
type SlotValue = Vec<u8>;

#[derive(Clone, Debug, PartialEq, Eq)]
enum SlotState {
    Decided(SlotValue),
    /// A vote with its configuration and its ballot. One of an earlier configuration is void, whatever its ballot.
    Voted((u32, u64), SlotValue),
}

/// The contents of one journal.
struct Contents {
    snapshot: Option<(Snapshot, Vec<Buffer>)>,
    origin: DeviceOrigin,
    /// All slots below this one are decided.
    decided: u64,
    slots: BTreeMap<u64, SlotState>,
}

/// The combined contents of all backups.
pub(crate) struct MergedBackups {
    /// Slot and digest of the snapshot, and the payloads of its pieces.
    pub(crate) snapshot: Option<(u64, u64, Vec<Buffer>)>,
    /// The value of every slot from the snapshot on, without gaps.
    pub(crate) values: Vec<SlotValue>,
    /// The first slot without a value.
    pub(crate) end: u64,
    /// All slots below this one are known to be decided.
    pub(crate) decided: u64,
    /// The replicas among the backups that have all of their votes.
    pub(crate) voters: PeerSet,
    /// The configurations after the first one that the backups contain, in order. The last ones may not be decided.
    pub(crate) members: Vec<Members>,
}

impl MergedBackups {
    /// Returns the slot of the first of `values`.
    pub(crate) fn first(&self) -> u64 {
        self.snapshot.as_ref().map_or(0, |(slot, ..)| *slot)
    }

    /// Returns the configuration that decides `slot`, unless it is the first one.
    pub(crate) fn members_at(&self, slot: u64) -> Option<&Members> {
        self.members.iter().rfind(|members| members.first.0 <= slot)
    }

    /// Drops the values from `slot` on.
    ///
    /// # Errors
    /// The log does not have that slot.
    pub(crate) fn until(mut self, slot: u64) -> Result<Self, String> {
        let (first, end) = (self.first(), self.end);
        if !(first..=end).contains(&slot) {
            return Err(format!(
                "--until: the log in the backups lacks slot {slot}: name one from {first} to {end}"
            ));
        }
        self.values.truncate((slot - first) as usize);
        Ok(MergedBackups { end: slot, decided: self.decided.min(slot), ..self })
    }

    /// Drops all values that are not known to be decided.
    pub(crate) fn decided_only(mut self) -> Self {
        self.values.truncate((self.decided - self.first()) as usize);
        self.end = self.decided;
        self
    }
}

/// Reads the backups, which must be of one cluster, and combines their journals of the group with this index.
///
/// # Errors
/// A journal in one of the backups does not recover, or has no complete state.
pub(crate) fn read(archives: &[Archive], index: usize) -> Result<MergedBackups, String> {
    let (mut all, mut members) = (Vec::new(), Vec::new());
    for (position, archive) in archives.iter().enumerate() {
        let others = archives[..position].iter().chain(&archives[position + 1..]);
        let others: PeerSet = others.map(|other| other.identity.node).collect();
        let contents = read_journal(archive, index, others, &mut members);
        all.push(
            contents.map_err(|why| format!("the backup of replica {}: {why}", archive.identity.node.0))?,
        );
    }
    let voters = archives
        .iter()
        .zip(&all)
        .filter(|(_, contents)| contents.origin == DeviceOrigin::Founding)
        .map(|(archive, _)| archive.identity.node)
        .collect();
    let history = combine(all)?;
    members.extend(history.values.iter().filter_map(|value| Members::of_value(value.get(8..)?)));
    members.retain(|members| members.cluster == archives[0].identity.cluster);
    members.sort_by_key(|members| members.epoch);
    Ok(MergedBackups { voters, members, ..history })
}

/// Combines the contents of all journals.
fn combine(mut all: Vec<Contents>) -> Result<MergedBackups, String> {
    // The journal with the highest decided slot contains every value between its own snapshot and that slot.
    let most = all.iter().enumerate().max_by_key(|(index, contents)| {
        (contents.decided, contents.snapshot.as_ref().map(|(snapshot, _)| snapshot.slot), usize::MAX - index)
    });
    let Some((most, _)) = most else { return Err("there is no backup".to_owned()) };
    for (slot, state) in all.iter().flat_map(|contents| &contents.slots) {
        if let (SlotState::Decided(value), Some(SlotState::Decided(other))) =
            (state, all[most].slots.get(slot))
            && value.get(..8) != other.get(..8)
        {
            return Err(format!(
                "the backups differ in the decided slot {slot}: restore from backups that agree, or from the right backup alone"
            ));
        }
    }
    let (decided, snapshot) = (all[most].decided, all[most].snapshot.take());
    let first = snapshot.as_ref().map_or(0, |(snapshot, _)| snapshot.slot);
    let mut values = Vec::new();
    for slot in first..decided {
        match all[most].slots.remove(&slot) {
            Some(SlotState::Decided(value)) => values.push(value),
            _ => return Err(format!("slot {slot} is decided and its value is missing")),
        }
    }
    let mut end = decided;
    while let Some(value) = newest(all.iter_mut().filter_map(|contents| contents.slots.remove(&end))) {
        values.push(value);
        end += 1;
    }
    let snapshot = snapshot.map(|(snapshot, pieces)| (snapshot.slot, snapshot.digest, pieces));
    Ok(MergedBackups { snapshot, values, end, decided, voters: PeerSet::EMPTY, members: Vec::new() })
}

/// Returns the value that a new leader would have to propose.
fn newest(known: impl Iterator<Item = SlotState>) -> Option<SlotValue> {
    let rank = |known: &SlotState| match known {
        SlotState::Decided(_) => (u32::MAX, u64::MAX),
        SlotState::Voted(ballot, _) => *ballot,
    };
    known.max_by_key(rank).map(|known| match known {
        SlotState::Decided(value) | SlotState::Voted(_, value) => value,
    })
}

/// Reads the journal of one backup, and adds the configuration of its snapshot to `members`. The other
/// backups are those of `others`.
fn read_journal(
    archive: &Archive,
    index: usize,
    others: PeerSet,
    members: &mut Vec<Members>,
) -> Result<Contents, String> {
    let (expected, range) = archive.identity.journals().nth(index).ok_or("it has too few groups")?;
    let journal = GroupJournal(archive, range);
    let mut driver = SyncDriver::new(Shielded::new(&journal));
    let mut slots = Slots::default();
    let (_, outcome) = driver.recover(expected, &mut |record| slots.take(&record));
    let (mut journal, restored) = match outcome {
        RecoveryOutcome::Recovered(journal, restored) => (journal, restored),
        RecoveryOutcome::Refused(refusal) => return Err(refusal.to_string()),
        _ => return Err("it cannot be read".to_owned()),
    };
    // The state would be that of whichever backup has the most slots, and no alarm would be left.
    let trusted = stored_trust(restored.epoch).without(archive.identity.node);
    if stores_dispute(restored.epoch)
        && let Some(other) = others.iter().find(|other| !trusted.contains(*other))
    {
        return Err(format!(
            "its state is disputed, and not known to equal that of replica {}: \
             restore from backups that agree, or from the right backup alone",
            other.0
        ));
    }
    if stores_quarantine(restored.epoch) && !others.is_empty() {
        return Err("it is quarantined, and its state is not that of the others: restore from this backup alone, or without it".to_owned());
    }
    members.extend(Members::decode(&restored.configuration));
    let Restored { snapshot, origin, .. } = restored;
    let snapshot = match snapshot {
        SnapshotFound::None => None,
        SnapshotFound::Damaged(_) => return Err("its snapshot is damaged".to_owned()),
        SnapshotFound::Whole(snapshot) => {
            let pieces = driver.pieces(&mut journal, &snapshot);
            Some((snapshot, pieces.ok_or("its snapshot cannot be read")?))
        }
    };
    let first = snapshot.as_ref().map_or(0, |(snapshot, _)| snapshot.slot);
    let (decided, slots) = slots.end(first.max(journal.metadata().decided), first);
    Ok(Contents { snapshot, origin, decided, slots })
}

/// Values by slot, collected from the records.
#[derive(Default)]
struct Slots {
    known: BTreeMap<u64, SlotState>,
    decided: u64,
}

impl Slots {
    fn take(&mut self, record: &Record<'_>) {
        match record.kind {
            RecordKind::Learned => {
                self.known.insert(record.slot, SlotState::Decided(record.payload.to_vec()));
            }
            RecordKind::Vote => match self.known.get_mut(&record.slot) {
                Some(SlotState::Decided(_)) => {}
                // The record holds only the value's ID: the value is that of the previous vote.
                Some(SlotState::Voted(ballot, value))
                    if record.payload.len() == 8 && value.starts_with(record.payload) =>
                {
                    *ballot = (record.epoch, record.ballot);
                }
                _ => {
                    self.known.insert(
                        record.slot,
                        SlotState::Voted((record.epoch, record.ballot), record.payload.to_vec()),
                    );
                }
            },
            _ => {}
        }
        self.decide(record.decided);
    }

    /// Marks all slots below `decided` as decided: the value accepted there is the decided one.
    fn decide(&mut self, decided: u64) {
        if decided <= self.decided {
            return;
        }
        for (_, known) in self.known.range_mut(self.decided..decided) {
            if let SlotState::Voted(_, value) = known {
                *known = SlotState::Decided(std::mem::take(value));
            }
        }
        self.decided = decided;
    }

    /// Returns the first undecided slot, and the values from slot `first` on.
    fn end(mut self, decided: u64, first: u64) -> (u64, BTreeMap<u64, SlotState>) {
        self.decide(decided);
        let slots = self.known.split_off(&first);
        // Learned values that follow without a gap are decided as well.
        let mut decided = self.decided;
        while matches!(slots.get(&decided), Some(SlotState::Decided(_))) {
            decided += 1;
        }
        (decided, slots)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a record with the payload `value`, which states that all slots below `decided` are decided.
    fn record(kind: RecordKind, slot: u64, ballot: u64, decided: u64, value: &[u8]) -> Record<'_> {
        Record { number: 1, kind, slot, ballot, epoch: 0, incarnation: 1, decided, payload: value }
    }

    /// Returns the contents of a journal with these votes, in which all slots below `decided` are decided.
    fn contents(decided: u64, votes: &[(u64, u64, &str)]) -> Contents {
        let mut slots = Slots::default();
        for (slot, ballot, value) in votes {
            slots.take(&record(RecordKind::Vote, *slot, *ballot, 0, value.as_bytes()));
        }
        let (decided, slots) = slots.end(decided, 0);
        Contents { snapshot: None, origin: DeviceOrigin::Founding, decided, slots }
    }

    fn together(all: Vec<Contents>) -> (String, u64, u64) {
        let history = combine(all).expect("they are whole");
        (String::from_utf8(history.values.concat()).expect("letters"), history.decided, history.end)
    }

    #[test]
    fn above_the_decided_slots_the_highest_ballot_is_used() {
        let one = || contents(1, &[(0, 1, "a"), (1, 1, "b"), (2, 1, "x")]);
        let other = || contents(2, &[(0, 1, "a"), (1, 3, "B"), (2, 2, "c"), (3, 2, "d")]);
        assert_eq!(together(vec![one()]), ("abx".to_owned(), 1, 3));
        assert_eq!(together(vec![one(), other()]), ("aBcd".to_owned(), 2, 4));
        assert_eq!(together(vec![other(), one()]), ("aBcd".to_owned(), 2, 4));
    }

    #[test]
    fn a_vote_that_refers_to_an_earlier_value_has_its_own_ballot() {
        let again = || contents(0, &[(0, 1, "12345678 and more"), (0, 3, "12345678")]);
        assert_eq!(together(vec![again()]), ("12345678 and more".to_owned(), 0, 1));
        let between = || contents(0, &[(0, 2, "another")]);
        assert_eq!(together(vec![between(), again()]).0, "12345678 and more", "ballot 3 is above ballot 2");
    }

    #[test]
    fn values_after_a_slot_without_votes_are_ignored() {
        let one = contents(1, &[(0, 1, "a"), (3, 9, "z")]);
        let other = contents(1, &[(0, 1, "a"), (1, 1, "b")]);
        assert_eq!(together(vec![one, other]), ("ab".to_owned(), 1, 2));
    }

    #[test]
    fn a_value_that_was_learned_is_not_replaced_by_a_vote_of_any_ballot() {
        let mut slots = Slots::default();
        slots.take(&record(RecordKind::Vote, 0, 5, 0, b"x"));
        slots.take(&record(RecordKind::Learned, 0, 0, 0, b"a"));
        slots.take(&record(RecordKind::Vote, 0, 9, 0, b"y"));
        slots.take(&record(RecordKind::Vote, 1, 9, 0, b"b"));
        slots.take(&record(RecordKind::Vote, 1, 10, 2, b"c"));
        let (decided, known) = slots.end(0, 0);
        assert_eq!(decided, 2);
        assert_eq!(known[&0], SlotState::Decided(b"a".to_vec()));
        assert_eq!(known[&1], SlotState::Decided(b"c".to_vec()));
    }

    #[test]
    fn a_decided_slot_without_its_value_is_an_error_and_not_a_gap() {
        assert!(combine(vec![contents(2, &[(1, 1, "b")])]).is_err());
    }

    #[test]
    fn logs_that_differ_in_a_decided_slot_are_not_merged() {
        let all = vec![contents(1, &[(0, 1, "12345678")]), contents(1, &[(0, 2, "87654321")])];
        assert!(combine(all).is_err_and(|why| why.contains("slot 0")));
    }

    #[test]
    fn a_replacement_takes_only_what_is_decided() {
        let history =
            combine(vec![contents(1, &[(0, 1, "a"), (1, 1, "b")])]).expect("it is whole").decided_only();
        assert_eq!((history.values.len(), history.end), (1, 1));
    }
}
