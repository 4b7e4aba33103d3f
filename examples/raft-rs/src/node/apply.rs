//! The application: it applies committed entries to a digest, changes the members and compacts the log.

use super::RaftNode;
use crate::scene::RaftEvent;
use crate::storage::RaftChange;
use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeV2, Entry, EntryType};
use seedfast_boundary::Outbox;
use seedfast_boundary::random::mix;
use std::collections::VecDeque;

#[derive(Default)]
pub(super) struct RaftApplication {
    /// The committed entries that are not applied yet.
    pub(super) committed: VecDeque<Entry>,
    /// Whether the process has halted because it was removed.
    pub(super) is_removed: bool,
    wants_compaction: bool,
}

/// Returns a hash of an entry's type and data.
pub(super) fn hash(entry: &Entry) -> u64 {
    entry.data.iter().fold(entry.entry_type as u64 + 1, |hash, byte| mix(hash) ^ u64::from(*byte))
}

impl RaftNode {
    /// Applies the committed entries and reports the applied index to raft-rs.
    pub(super) fn apply_and_advance(&mut self, out: &mut Outbox) {
        self.apply(out);
        let (index, log) = (self.raft.store().applied.index, &self.raft.raft.raft_log);
        if !self.application.is_removed && log.applied < index && index <= log.persisted {
            self.raft.advance_apply_to(index);
        }
    }

    pub(super) fn apply(&mut self, out: &mut Outbox) {
        while let Some(entry) = self.application.committed.pop_front() {
            self.change_members(&entry, out);
            let applied = &mut self.raft.mut_store().applied;
            let (index, term, digest) = (entry.index, entry.term, mix(applied.digest ^ hash(&entry)));
            (applied.index, applied.term, applied.digest) = (index, term, digest);
            RaftEvent::Applied { index, term, digest }.report(out);
            self.requests.respond_to_write(&entry, out);
            if self.application.is_removed {
                return out.halt("this node was removed from the group");
            }
            self.application.wants_compaction |= self.random.below(1_000_000) < self.options.compactions;
        }
        self.requests.respond_to_reads(self.raft.store().applied.index, out);
    }

    fn change_members(&mut self, entry: &Entry, out: &mut Outbox) {
        let result = match entry.entry_type {
            EntryType::EntryNormal => return,
            EntryType::EntryConfChange => {
                self.raft.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data).expect("a change"))
            }
            EntryType::EntryConfChangeV2 => {
                self.raft.apply_conf_change(&ConfChangeV2::parse_from_bytes(&entry.data).expect("a change"))
            }
        };
        match result {
            Ok(members) => {
                let is_member = self.raft.raft.prs().get(self.raft.raft.id).is_some();
                self.application.is_removed |= self.options.stop_when_removed && !is_member;
                self.raft.mut_store().applied.members = members;
            }
            Err(error) => RaftEvent::ChangeRefused { index: entry.index, why: error.to_string() }.report(out),
        }
    }

    /// Saves the applied state and discards the log up to any applied index, if a compaction is due.
    pub(super) fn compact(&mut self) {
        let (reported, storage) = (self.raft.raft.raft_log.applied, self.raft.store());
        if !self.application.wants_compaction
            || reported < storage.applied.index
            || reported <= storage.compacted()
        {
            return;
        }
        self.application.wants_compaction = false;
        let to = storage.compacted() + self.random.below(reported - storage.compacted() + 1);
        let change = RaftChange::Compact(storage.applied.clone(), to);
        self.raft.mut_store().change(&change);
        self.write(&[change]);
    }
}
