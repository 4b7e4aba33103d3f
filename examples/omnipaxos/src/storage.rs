//! The entries and snapshots of the application, and a `Storage` that records its changes for the write-ahead log.

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{Entry, Snapshot, StopSign, Storage, StorageOp, StorageResult};
use omnipaxos_storage::memory_storage::MemoryStorage;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

/// A command that inserts a key. `SNAPSHOTS` is the result of `Snapshot::use_snapshots`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct InsertKey<const SNAPSHOTS: bool>(pub(crate) u64);

/// The state of the application, which is also its snapshot, as in the key-value store of OmniPaxos's documentation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct InsertedKeys(pub(crate) BTreeSet<u64>);

impl<const S: bool> Entry for InsertKey<S> {
    type Snapshot = InsertedKeys;
}

impl<const S: bool> Snapshot<InsertKey<S>> for InsertedKeys {
    fn create(entries: &[InsertKey<S>]) -> Self {
        InsertedKeys(entries.iter().map(|entry| entry.0).collect())
    }

    fn merge(&mut self, delta: Self) {
        self.0.extend(delta.0);
    }

    fn use_snapshots() -> bool {
        S
    }
}

/// A `StorageOp` that can be serialised.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum OmniChange<const S: bool> {
    Append(Vec<InsertKey<S>>),
    AppendOnPrefix(usize, Vec<InsertKey<S>>),
    Promise(Ballot),
    Decided(usize),
    AcceptedRound(Ballot),
    Compacted(usize),
    Trim(usize),
    StopSign(Option<StopSign>),
    Snapshot(Option<InsertedKeys>),
}

impl<const S: bool> From<StorageOp<InsertKey<S>>> for OmniChange<S> {
    fn from(op: StorageOp<InsertKey<S>>) -> Self {
        match op {
            StorageOp::AppendEntry(entry) => Self::Append(vec![entry]),
            StorageOp::AppendEntries(entries) => Self::Append(entries),
            StorageOp::AppendOnPrefix(from, entries) => Self::AppendOnPrefix(from, entries),
            StorageOp::SetPromise(ballot) => Self::Promise(ballot),
            StorageOp::SetDecidedIndex(index) => Self::Decided(index),
            StorageOp::SetAcceptedRound(ballot) => Self::AcceptedRound(ballot),
            StorageOp::SetCompactedIdx(index) => Self::Compacted(index),
            StorageOp::Trim(index) => Self::Trim(index),
            StorageOp::SetStopsign(stop_sign) => Self::StopSign(stop_sign),
            StorageOp::SetSnapshot(snapshot) => Self::Snapshot(snapshot),
        }
    }
}

impl<const S: bool> OmniChange<S> {
    pub(crate) fn apply(self, memory: &mut MemoryStorage<InsertKey<S>>) -> StorageResult<()> {
        match self {
            Self::Append(entries) => memory.append_entries(entries),
            Self::AppendOnPrefix(from, entries) => memory.append_on_prefix(from, entries),
            Self::Promise(ballot) => memory.set_promise(ballot),
            Self::Decided(index) => memory.set_decided_idx(index),
            Self::AcceptedRound(ballot) => memory.set_accepted_round(ballot),
            Self::Compacted(index) => memory.set_compacted_idx(index),
            Self::Trim(index) => memory.trim(index),
            Self::StopSign(stop_sign) => memory.set_stopsign(stop_sign),
            Self::Snapshot(snapshot) => memory.set_snapshot(snapshot),
        }
    }
}

/// The changes that are not in the log yet, one list for each call. `OmniPaxos` owns its storage, so they are shared.
pub(crate) type UnwrittenCalls<const S: bool> = Rc<RefCell<Vec<Vec<OmniChange<S>>>>>;

/// The library's own `MemoryStorage`, with a record of every change.
pub(crate) struct RecordingStorage<const S: bool> {
    pub(crate) memory: MemoryStorage<InsertKey<S>>,
    pub(crate) unwritten: UnwrittenCalls<S>,
}

impl<const S: bool> RecordingStorage<S> {
    fn change(&mut self, changes: Vec<OmniChange<S>>) -> StorageResult<()> {
        self.unwritten.borrow_mut().push(changes.clone());
        changes.into_iter().try_for_each(|change| change.apply(&mut self.memory))
    }
}

impl<const S: bool> Storage<InsertKey<S>> for RecordingStorage<S> {
    fn write_atomically(&mut self, ops: Vec<StorageOp<InsertKey<S>>>) -> StorageResult<()> {
        self.change(ops.into_iter().map(OmniChange::from).collect())
    }

    fn append_entry(&mut self, entry: InsertKey<S>) -> StorageResult<()> {
        self.append_entries(vec![entry])
    }

    fn append_entries(&mut self, entries: Vec<InsertKey<S>>) -> StorageResult<()> {
        // Followers flush an empty batch at every timeout.
        if entries.is_empty() { Ok(()) } else { self.change(vec![OmniChange::Append(entries)]) }
    }

    fn append_on_prefix(&mut self, from: usize, entries: Vec<InsertKey<S>>) -> StorageResult<()> {
        self.change(vec![OmniChange::AppendOnPrefix(from, entries)])
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.change(vec![OmniChange::Promise(ballot)])
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.change(vec![OmniChange::Decided(index)])
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.change(vec![OmniChange::AcceptedRound(ballot)])
    }

    fn set_stopsign(&mut self, stop_sign: Option<StopSign>) -> StorageResult<()> {
        self.change(vec![OmniChange::StopSign(stop_sign)])
    }

    fn trim(&mut self, index: usize) -> StorageResult<()> {
        self.change(vec![OmniChange::Trim(index)])
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.change(vec![OmniChange::Compacted(index)])
    }

    fn set_snapshot(&mut self, snapshot: Option<InsertedKeys>) -> StorageResult<()> {
        self.change(vec![OmniChange::Snapshot(snapshot)])
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        self.memory.get_decided_idx()
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        self.memory.get_accepted_round()
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<InsertKey<S>>> {
        self.memory.get_entries(from, to)
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        self.memory.get_log_len()
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<InsertKey<S>>> {
        self.memory.get_suffix(from)
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        self.memory.get_promise()
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        self.memory.get_stopsign()
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        self.memory.get_compacted_idx()
    }

    fn get_snapshot(&self) -> StorageResult<Option<InsertedKeys>> {
        self.memory.get_snapshot()
    }
}
