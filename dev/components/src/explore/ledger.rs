//! A model of the journal's contents, built from the calls to the journal and its responses. Recovered journals are
//! compared with it.
//!
//! The model is independent of the on-disk format. It identifies a record by its number and its *descent*, a hash of
//! the record's contents and of the previous record's descent. The number is not enough: after a crash, numbers beyond
//! the recovered end are assigned again, so a record of an earlier incarnation may have the same number.

mod found;

pub(crate) use found::RecordChecker;

use seedfast_core::journal::{RecordKind, Restored, Snapshot, SnapshotFound};
use seedfast_core::random::mix;
use std::fmt;

/// The rules that a recovered journal must satisfy, numbered as in the parent module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// J1: every acknowledged record is recovered.
    Acknowledged,
    /// J2: every recovered record was appended, with identical contents.
    Appended,
    /// J3: the recovered records are contiguous, and the records missing before them are covered by the snapshot.
    Unbroken,
    /// J4: metadata, promise, decided prefix and snapshot never regress, and each of them was written before.
    Metadata,
    /// J5: the effects of a crash are never reported as damage, and recovery terminates.
    NoFalseAlarm,
    /// J6: the journal accepts and persists records after recovery.
    GoesOn,
    /// J7: a device that was damaged at rest is recovered completely or refused.
    Struck,
    /// J8: nothing panics.
    Panic,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "J{}", *self as u8 + 1)
    }
}

/// A broken rule and how it was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenRule {
    /// The broken rule.
    pub rule: Rule,
    /// The observation that contradicts the rule, in one sentence.
    pub what: String,
}

pub(super) fn wrong<T>(rule: Rule, what: impl Into<String>) -> Result<T, BrokenRule> {
    Err(BrokenRule { rule, what: what.into() })
}

#[derive(Clone, Debug)]
struct ExpectedRecord {
    kind: RecordKind,
    slot: u64,
    ballot: u64,
    epoch: u32,
    payload: Vec<u8>,
    descent: u64,
}

/// One state of the metadata, as it was requested.
#[derive(Clone, Debug, Default)]
struct ExpectedMetadata {
    descent: u64,
    promised: u64,
    decided: u64,
    snapshot: Option<ExpectedSnapshot>,
    epoch: u32,
    configuration: Vec<u8>,
    /// Every record up to this number may be missing under this state.
    covers: u64,
}

/// A snapshot as it was requested.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ExpectedSnapshot {
    slot: u64,
    digest: u64,
    pieces: u32,
}

/// The minimum that recovery must find at a given moment. It rises with each acknowledgement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Demand {
    /// Every record up to this number was acknowledged.
    pub(super) acked: u64,
    /// Index of the oldest metadata state that recovery may find.
    pub(super) state_from: usize,
    /// Index of the newest metadata state that recovery may find.
    pub(super) state_to: usize,
    /// The acknowledged decided prefix.
    pub(super) decided: u64,
    /// Whether the device was damaged. If so, the snapshot may be damaged too.
    pub(super) struck: bool,
}

/// The result of a recovery, reduced to what later demands are checked against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecoverySummary {
    pub(super) last: u64,
    descent: u64,
    state: u64,
    decided: u64,
    mark: u64,
}

impl RecoverySummary {
    /// Returns a hash of the outcome.
    pub(super) fn key(&self) -> u128 {
        let low = chained(1, [self.last, self.descent]);
        let high = chained(2, [self.state, self.decided, self.mark]);
        u128::from(high) << 64 | u128::from(low)
    }
}

/// The model of the journal's contents.
#[derive(Clone, Debug, Default)]
pub(super) struct JournalModel {
    entries: Vec<ExpectedRecord>,
    states: Vec<ExpectedMetadata>,
    /// The largest decided prefix that was passed to the journal.
    most_decided: u64,
    /// Snapshots that were begun: their slot and the number of the piece submitted.
    begun: Vec<(u64, u32)>,
}

/// The entries that [`JournalModel::branch`] removed, to be restored by [`JournalModel::rejoin`].
pub(super) struct Stash {
    entries: Vec<ExpectedRecord>,
    at: usize,
    states: Vec<ExpectedMetadata>,
    states_at: usize,
    begun: usize,
    most_decided: u64,
}

/// Hashes a list of numbers. `mix` maps zero to zero and is easily inverted, so a constant is added in each step.
fn chained(from: u64, fields: impl IntoIterator<Item = u64>) -> u64 {
    const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
    fields.into_iter().fold(from, |hash, field| {
        let rotated = hash.rotate_left(23).wrapping_mul(0xbb67_ae85_84ca_a73b);
        mix(rotated.wrapping_add(field).wrapping_add(STEP))
    })
}

fn bytes_hash(bytes: &[u8]) -> u64 {
    chained(bytes.len() as u64, bytes.iter().map(|byte| u64::from(*byte)))
}

/// Fills `bytes` with `length` bytes that are determined by `id`.
pub(super) fn fill(id: u64, length: usize, bytes: &mut Vec<u8>) {
    bytes.clear();
    for number in 0..length.div_ceil(8) as u64 {
        bytes.extend_from_slice(&mix(mix(id).wrapping_add(number)).to_le_bytes());
    }
    bytes.truncate(length);
}

impl JournalModel {
    /// Resets the ledger to a freshly formatted journal.
    pub(super) fn format(&mut self) {
        self.entries.clear();
        self.states.clear();
        self.begun.clear();
        self.most_decided = 0;
        self.states.push(ExpectedMetadata::default());
    }

    /// The number of the last record appended.
    pub(super) fn last(&self) -> u64 {
        self.entries.len() as u64
    }

    /// The index of the newest metadata state.
    pub(super) fn newest_state(&self) -> usize {
        self.states.len() - 1
    }

    /// Records that a record was appended.
    pub(super) fn append(
        &mut self,
        kind: RecordKind,
        (slot, ballot, epoch): (u64, u64, u32),
        payload: Vec<u8>,
    ) {
        let before = self.entries.last().map_or(0, |entry| entry.descent);
        let fields = [kind as u64, slot, ballot, epoch.into(), bytes_hash(&payload)];
        let descent = chained(before, fields);
        self.entries.push(ExpectedRecord { kind, slot, ballot, epoch, payload, descent });
    }

    /// Records that a decided prefix was passed to the journal.
    pub(super) fn decided(&mut self, below: u64) {
        self.most_decided = self.most_decided.max(below);
    }

    /// The highest ballot that was ever promised.
    pub(super) fn promised(&self) -> u64 {
        let records = self.entries.iter().filter(|entry| entry.kind == RecordKind::Promise);
        let states = self.states.iter().map(|state| state.promised);
        records.map(|entry| entry.ballot).chain(states).max().unwrap_or(0)
    }

    /// The last configuration that was appended as a record, unless the metadata holds it or a later one.
    pub(super) fn configuration(&self) -> Option<(u32, &[u8])> {
        let known = self.states.last().map_or(0, |state| state.epoch);
        let last = self.entries.iter().rev().find(|entry| entry.kind == RecordKind::Configuration)?;
        (last.epoch > known).then_some((last.epoch, &last.payload))
    }

    /// Records that a snapshot was begun (piece 0) or that another piece was submitted.
    pub(super) fn piece(&mut self, slot: u64, number: u32) {
        self.begun.push((slot, number));
    }

    /// Records a requested update of the metadata. Votes below `covered` may be discarded.
    pub(super) fn checkpoint(
        &mut self,
        (promised, decided): (u64, u64),
        snapshot: Option<&Snapshot>,
        covered: u64,
        configuration: Option<(u32, &[u8])>,
    ) {
        let old = self.states.last().expect("there is one from the formatting");
        let mut state = old.clone();
        state.promised = state.promised.max(promised);
        state.decided = state.decided.max(decided);
        if let Some(Snapshot { slot, digest, pieces, .. }) = snapshot {
            state.snapshot = Some(ExpectedSnapshot { slot: *slot, digest: *digest, pieces: *pieces });
        }
        if let Some((epoch, bytes)) = configuration {
            state.epoch = epoch;
            state.configuration = bytes.to_vec();
        }
        let may_go = |entry: &&ExpectedRecord| match entry.kind {
            RecordKind::Vote | RecordKind::Learned => entry.slot < covered,
            RecordKind::Promise => entry.ballot <= state.promised,
            RecordKind::Configuration => entry.epoch <= state.epoch,
            RecordKind::Note | RecordKind::Piece => true,
        };
        // Records that were released by an earlier state need not be examined again.
        let kept = &self.entries[(state.covers as usize).min(self.entries.len())..];
        state.covers += kept.iter().take_while(may_go).count() as u64;
        self.decided(decided);
        // The hash covers only what recovery can observe, so that the same metadata requested by another incarnation
        // counts as equal.
        let (slot, digest) = state.snapshot.as_ref().map_or((0, 0), |image| (image.slot, image.digest));
        let fields = [slot, digest, state.epoch.into(), bytes_hash(&state.configuration)];
        state.descent = chained(0, fields);
        self.states.push(state);
    }

    /// Continues from a recovered state: later records and metadata states are removed, as if they had never existed.
    pub(super) fn cut(&mut self, outcome: &RecoverySummary) {
        self.entries.truncate(outcome.last as usize);
        self.states.truncate(self.place(outcome) + 1);
    }

    fn place(&self, outcome: &RecoverySummary) -> usize {
        self.states.iter().rposition(|state| state.descent == outcome.state).expect("it was found there")
    }

    /// Temporarily continues from the demanded state. Returns what [`rejoin`](Self::rejoin) restores.
    pub(super) fn branch(&mut self, demand: &Demand) -> Stash {
        let (at, states_at) = (demand.acked as usize, demand.state_from + 1);
        Stash {
            entries: self.entries.split_off(at.min(self.entries.len())),
            at,
            states: self.states.split_off(states_at),
            states_at,
            begun: self.begun.len(),
            most_decided: self.most_decided,
        }
    }

    pub(super) fn rejoin(&mut self, mut stash: Stash) {
        self.entries.truncate(stash.at);
        self.entries.append(&mut stash.entries);
        self.states.truncate(stash.states_at);
        self.states.append(&mut stash.states);
        self.begun.truncate(stash.begun);
        self.most_decided = stash.most_decided;
    }

    /// Returns the demand for exactly the recovered state.
    pub(super) fn exactly(&self, outcome: &RecoverySummary) -> Demand {
        let place = self.place(outcome);
        Demand {
            acked: outcome.last,
            state_from: place,
            state_to: place,
            decided: outcome.decided,
            struck: false,
        }
    }

    /// Judges a complete recovery.
    pub(super) fn judge(
        &self,
        found: &RecordChecker,
        restored: &Restored,
        demand: &Demand,
    ) -> Result<RecoverySummary, BrokenRule> {
        if let Some(wrong) = &found.wrong {
            return Err(wrong.clone());
        }
        let last = restored.last;
        if found.first != 0 && found.next != last + 1 {
            let what = format!(
                "records up to {} were recovered, but recovery reports {last} as the last one",
                found.next - 1
            );
            return wrong(Rule::Unbroken, what);
        }
        if last > self.last() {
            return wrong(
                Rule::Appended,
                format!("recovery reports {last} as the last record, but only {} were appended", self.last()),
            );
        }
        let state = self.state(restored, demand)?;
        let first = if found.first == 0 { last + 1 } else { found.first };
        if first > state.covers + 1 {
            let missing = state.covers + 1;
            let rule = if missing <= demand.acked { Rule::Acknowledged } else { Rule::Unbroken };
            return wrong(
                rule,
                format!(
                    "record {missing} is missing before the first one, {first}, and no snapshot covers it"
                ),
            );
        }
        let decided = found.decided.max(restored.decided);
        if decided > self.most_decided {
            let most = self.most_decided;
            return wrong(
                Rule::Metadata,
                format!("the decided prefix {decided} was recovered, but the highest one was {most}"),
            );
        }
        let descent = last.checked_sub(1).map_or(0, |at| self.entries[at as usize].descent);
        let outcome = RecoverySummary { last, descent, state: state.descent, decided, mark: restored.mark };
        self.satisfies(&outcome, demand)?;
        Ok(outcome)
    }

    /// Finds the metadata state that was recovered.
    fn state(&self, restored: &Restored, demand: &Demand) -> Result<&ExpectedMetadata, BrokenRule> {
        let snapshot = match &restored.snapshot {
            SnapshotFound::None => None,
            SnapshotFound::Whole(snapshot) => Some(snapshot),
            SnapshotFound::Damaged(snapshot) if demand.struck => Some(snapshot),
            SnapshotFound::Damaged(snapshot) => {
                return wrong(
                    Rule::NoFalseAlarm,
                    format!(
                        "the snapshot at slot {} is reported as damaged, but no fault damaged it",
                        snapshot.slot
                    ),
                );
            }
        };
        let same = |state: &&ExpectedMetadata| {
            let image = state.snapshot.as_ref();
            let snapshots = match (image, snapshot) {
                (None, None) => true,
                (Some(a), Some(b)) => a.slot == b.slot && a.digest == b.digest && a.pieces == b.pieces,
                _ => false,
            };
            snapshots && state.epoch == restored.epoch && state.configuration == restored.configuration
        };
        let allowed = &self.states[demand.state_from..=demand.state_to];
        let Some(state) = allowed.iter().rev().find(same) else {
            let slot = snapshot.map_or_else(|| "no snapshot".to_owned(), |s| format!("snapshot {}", s.slot));
            let older = self.states[..demand.state_from].iter().any(|state| same(&state));
            return wrong(
                Rule::Metadata,
                format!(
                    "the metadata recovered ({slot}, configuration {}) {}",
                    restored.epoch,
                    if older { "is older than what was acknowledged" } else { "was never requested" }
                ),
            );
        };
        if restored.promised < state.promised || restored.promised > self.promised() {
            return wrong(
                Rule::Metadata,
                format!(
                    "the metadata holds promise {}, {} was requested, and the highest promise is {}",
                    restored.promised,
                    state.promised,
                    self.promised()
                ),
            );
        }
        if let Some(partial) = &restored.partial
            && !self.begun.iter().any(|(slot, pieces)| *slot == partial.slot && *pieces >= partial.pieces)
        {
            return wrong(
                Rule::Appended,
                format!(
                    "{} pieces of a snapshot at slot {} were never written",
                    partial.pieces, partial.slot
                ),
            );
        }
        Ok(state)
    }

    /// Whether an outcome that was judged before also satisfies another demand.
    #[inline]
    pub(super) fn satisfies(&self, outcome: &RecoverySummary, demand: &Demand) -> Result<(), BrokenRule> {
        let RecoverySummary { last, descent, state, decided, mark } = *outcome;
        if last < demand.acked {
            return wrong(
                Rule::Acknowledged,
                format!("record {} was acknowledged, and {last} is the last recovered", demand.acked),
            );
        }
        let known = last.checked_sub(1).map_or(Some(0), |at| Some(self.entries.get(at as usize)?.descent));
        if known != Some(descent) {
            return wrong(
                Rule::Appended,
                format!("record {last} was recovered, although an earlier recovery had discarded it"),
            );
        }
        if !self.states[demand.state_from..=demand.state_to].iter().any(|known| known.descent == state) {
            return wrong(Rule::Metadata, "the metadata recovered is older than what was acknowledged");
        }
        if decided < demand.decided {
            return wrong(
                Rule::Metadata,
                format!("the decided prefix {} was acknowledged, {decided} was recovered", demand.decided),
            );
        }
        if mark > last {
            return wrong(Rule::Metadata, format!("the mark {mark} is beyond the last record, {last}"));
        }
        Ok(())
    }
}
