//! raft-rs's `Storage` in memory, and the changes from which it is rebuilt after a crash.

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Storage, StorageError};
use serde::{Deserialize, Serialize};

/// Index at which the first members begin. Any other node has nothing and needs a snapshot.
pub(crate) const FIRST_INDEX: u64 = 5;

/// The whole state of the application at an applied index.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct AppliedState {
    pub(crate) index: u64,
    pub(crate) term: u64,
    /// A hash of all applied entries.
    pub(crate) digest: u64,
    #[serde(with = "as_protobuf")]
    pub(crate) members: ConfState,
}

/// A change of a [`RaftStorage`]. A record of the write-ahead log is a list of them.
#[derive(Serialize, Deserialize)]
pub(crate) enum RaftChange {
    Append(#[serde(with = "as_protobuf")] Entry),
    SetHardState(#[serde(with = "as_protobuf")] HardState),
    /// A received snapshot replaces the log.
    Restore(AppliedState),
    /// The application saves its state and discards the entries up to an index.
    Compact(AppliedState, u64),
}

#[derive(Default)]
pub(crate) struct RaftStorage {
    pub(crate) hard_state: HardState,
    pub(crate) applied: AppliedState,
    /// Index and term of the last entry that was discarded.
    compacted: (u64, u64),
    entries: Vec<Entry>,
}

impl RaftStorage {
    pub(crate) fn compacted(&self) -> u64 {
        self.compacted.0
    }

    fn last(&self) -> u64 {
        self.compacted() + self.entries.len() as u64
    }

    /// Returns the position of the entry with this index in `entries`.
    fn position(&self, index: u64) -> usize {
        (index - self.compacted() - 1) as usize
    }

    pub(crate) fn change(&mut self, change: &RaftChange) {
        match change {
            RaftChange::Append(entry) => {
                assert!(entry.index <= self.last() + 1, "the log would have a gap");
                self.entries.truncate(self.position(entry.index));
                self.entries.push(entry.clone());
            }
            RaftChange::SetHardState(hard_state) => self.hard_state = hard_state.clone(),
            RaftChange::Restore(applied) => {
                self.hard_state.term = self.hard_state.term.max(applied.term);
                self.hard_state.commit = applied.index;
                self.compacted = (applied.index, applied.term);
                self.entries.clear();
                self.applied = applied.clone();
            }
            RaftChange::Compact(applied, to) => {
                // raft-rs refuses to start with an applied index above the commit index.
                self.hard_state.commit = self.hard_state.commit.max(applied.index);
                self.applied = applied.clone();
                let count = self.position(to + 1);
                if let Some(last) = self.entries.drain(..count).next_back() {
                    self.compacted = (last.index, last.term);
                }
            }
        }
    }
}

impl Storage for RaftStorage {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState { hard_state: self.hard_state.clone(), conf_state: self.applied.members.clone() })
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.compacted() {
            return Err(Error::Store(StorageError::Compacted));
        }
        let mut entries = self.entries[self.position(low)..self.position(high)].to_vec();
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == self.compacted() {
            return Ok(self.compacted.1);
        }
        if index < self.compacted() {
            return Err(Error::Store(StorageError::Compacted));
        }
        let entry = self.entries.get(self.position(index));
        entry.map(|entry| entry.term).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.compacted() + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, request_index: u64, _to: u64) -> raft::Result<Snapshot> {
        if self.applied.index < request_index || self.applied.index == 0 {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        let mut snapshot = Snapshot::default();
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (self.applied.index, self.applied.term);
        metadata.set_conf_state(self.applied.members.clone());
        snapshot.data = self.applied.digest.to_le_bytes().to_vec().into();
        Ok(snapshot)
    }
}

/// Serialises a protobuf message as its bytes.
pub(crate) mod as_protobuf {
    use protobuf::Message;
    use serde::{Deserialize, Deserializer, Serializer, de, ser};

    pub(crate) fn serialize<S: Serializer>(message: &impl Message, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&message.write_to_bytes().map_err(ser::Error::custom)?)
    }

    pub(crate) fn deserialize<'de, M: Message, D: Deserializer<'de>>(from: D) -> Result<M, D::Error> {
        M::parse_from_bytes(<&[u8]>::deserialize(from)?).map_err(de::Error::custom)
    }
}
