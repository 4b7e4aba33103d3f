//! How a follower copies the leader's log (sections 5.3 and 7).

use crate::messages::{EntryId, RaftEntry, RaftMessage};
use crate::storage::RaftRecord;
use crate::store::RegisterStore;
use crate::{Cx, Raft};
use seedfast::prelude::*;

impl Raft {
    pub(crate) fn on_append(
        &mut self,
        leader: NodeId,
        id: u64,
        previous: EntryId,
        entries: Vec<RaftEntry>,
        commit: u64,
        cx: &mut Cx,
    ) {
        self.follow(Some(leader), cx);
        let state = self.storage.state();
        if !state.contains(previous) {
            let last = state.last().index;
            let hint = if last < previous.index { last } else { state.commit };
            return cx
                .send(leader, &RaftMessage::Rejected { term: state.term, previous: previous.index, hint });
        }
        let mut index = previous.index;
        for entry in entries {
            index += 1;
            // A late message must not cut off the entries that came after it.
            if !self.storage.state().contains(EntryId { term: entry.term, index }) {
                cx.out.sometimes(index <= self.storage.state().last().index, "log-truncated");
                self.storage.write(RaftRecord::Entry(index, entry), cx);
            }
        }
        // Beyond `index`, the log may still have the entries of a former leader.
        self.storage.commit(commit.min(index), |_, _| ());
        self.acknowledge(leader, id, index);
    }

    pub(crate) fn on_snapshot(
        &mut self,
        leader: NodeId,
        id: u64,
        last: EntryId,
        store: RegisterStore,
        cx: &mut Cx,
    ) {
        self.follow(Some(leader), cx);
        // A log that contains the snapshot's last entry is kept, because its later entries may have been acknowledged.
        if !self.storage.state().contains(last) {
            cx.out.sometimes(true, "snapshot-installed");
            self.storage.install(last, store, cx);
        }
        self.acknowledge(leader, id, last.index);
    }

    fn acknowledge(&mut self, leader: NodeId, id: u64, index: u64) {
        let term = self.storage.state().term;
        self.storage.send_after_sync(leader, RaftMessage::Appended { term, id, index });
    }
}
