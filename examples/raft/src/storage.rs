//! The state that survives a crash. A change takes effect in memory at once, and a message that reveals it waits until
//! it is durable.

use crate::Cx;
use crate::messages::{EntryId, RaftEntry, RaftMessage};
use crate::store::{RegisterStore, StoreResponse};
use seedfast::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Maximum number of messages that wait for a stalled device. Further ones are dropped, as the network might do.
const MAX_HELD: usize = 1024;

/// One change of the [`RaftState`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum RaftRecord {
    Term {
        term: u64,
        vote: Option<u8>,
    },
    /// Replaces the log from this index on.
    Entry(u64, RaftEntry),
}

/// What a checkpoint stores.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct RaftState {
    pub(crate) term: u64,
    pub(crate) vote: Option<u8>,
    /// The index up to which entries are committed, and applied to the store. It has no record, because a leader
    /// repeats it after a restart.
    pub(crate) commit: u64,
    pub(crate) store: RegisterStore,
    /// The last entry that was discarded, which `entries` follow.
    discarded: EntryId,
    entries: Vec<RaftEntry>,
}

impl RaftState {
    /// Returns the id of an entry, unless it is beyond either end of the log.
    pub(crate) fn id(&self, index: u64) -> Option<EntryId> {
        match index.checked_sub(self.discarded.index)? {
            0 => Some(self.discarded),
            place => self.entries.get(place as usize - 1).map(|entry| EntryId { term: entry.term, index }),
        }
    }

    pub(crate) fn last(&self) -> EntryId {
        self.id(self.discarded.index + self.entries.len() as u64).expect("the log has its last entry")
    }

    pub(crate) fn last_committed(&self) -> EntryId {
        self.id(self.commit).expect("only committed entries are discarded")
    }

    /// Whether the log has an entry of the current leader. Every leader has all committed entries (section 5.4).
    pub(crate) fn contains(&self, id: EntryId) -> bool {
        id.index <= self.discarded.index || self.id(id.index) == Some(id)
    }

    /// Returns the entries after one that has an [`id`](Self::id).
    pub(crate) fn entries_after(&self, index: u64) -> &[RaftEntry] {
        &self.entries[(index - self.discarded.index) as usize..]
    }

    fn apply(&mut self, record: RaftRecord) {
        match record {
            RaftRecord::Term { term, vote } => {
                self.term = term;
                self.vote = vote;
            }
            RaftRecord::Entry(index, entry) => {
                assert!(index > self.commit, "the committed entry {index} is overwritten");
                self.entries.truncate((index - 1 - self.discarded.index) as usize);
                self.entries.push(entry);
            }
        }
    }
}

#[derive(Default)]
pub(crate) struct StableStorage {
    state: RaftState,
    log: TypedLog<RaftRecord, RaftState>,
    /// Messages, each after the number of writes that it waits for and its receiver.
    held: VecDeque<(u64, NodeId, RaftMessage)>,
}

impl StableStorage {
    pub(crate) fn state(&self) -> &RaftState {
        &self.state
    }

    pub(crate) fn open(&mut self, start: &Start, cx: &mut Cx) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    /// Passes an input to the log. Returns whether it has completed the recovery.
    pub(crate) fn input(&mut self, input: &Input, cx: &mut Cx) -> bool {
        let Some(recovered) = self.log.input(input, cx.out).filter(|event| event.is_recovery) else {
            return false;
        };
        self.state = recovered.checkpoint.unwrap_or_default();
        for record in recovered.records {
            self.state.apply(record);
        }
        true
    }

    pub(crate) fn write(&mut self, record: RaftRecord, cx: &mut Cx) {
        self.state.apply(record);
        // If the log is full, the checkpoint stores the change instead.
        if self.log.append(record).is_err() || self.log.needs_checkpoint() {
            self.checkpoint(cx);
        }
    }

    /// Discards the committed entries, in memory and on the device (section 7).
    fn checkpoint(&mut self, cx: &mut Cx) {
        let committed = self.state.last_committed();
        self.state.entries = self.state.entries_after(committed.index).to_vec();
        self.state.discarded = committed;
        if let Err(error) = self.log.checkpoint(&self.state) {
            cx.out.halt(&error.to_string());
        }
    }

    /// Replaces the whole log with a leader's snapshot.
    pub(crate) fn install(&mut self, last: EntryId, store: RegisterStore, cx: &mut Cx) {
        self.state =
            RaftState { commit: last.index, store, discarded: last, entries: Vec::new(), ..self.state };
        self.checkpoint(cx);
    }

    /// Applies the entries up to `index`, and passes the response to each request to `respond`, with its index.
    pub(crate) fn commit(&mut self, index: u64, mut respond: impl FnMut(u64, StoreResponse)) {
        let state = &mut self.state;
        while state.commit < index {
            let entry = state.entries_after(state.commit)[0];
            state.commit += 1;
            if let Some(request) = entry.request {
                respond(state.commit, state.store.apply(request));
            }
        }
    }

    /// Holds a message until all changes so far are durable.
    pub(crate) fn send_after_sync(&mut self, to: NodeId, message: RaftMessage) {
        if self.held.len() < MAX_HELD {
            self.held.push_back((self.log.appended(), to, message));
        }
    }

    pub(crate) fn next_synced_message(&mut self) -> Option<(NodeId, RaftMessage)> {
        let (_, to, message) = self.held.pop_front_if(|(writes, ..)| *writes <= self.log.durable())?;
        Some((to, message))
    }
}
