//! Handles each `Ready`: writes it in the background, sends its messages and applies its committed entries.

use super::requests::RaftResponse;
use super::steps::announced_step;
use super::{RaftProcess, node_id, node_set};
use crate::RaftDefect::{LostCommit, RemovedLeaderPanics, RemovedLeaderStays, StaleRead, TermTwice};
use crate::storage::{Protobuf, RaftChange};
use protobuf::Message as _;
use raft::eraftpb::{ConfChangeV2, Entry, EntryType, Message, MessageType};
use raft::{INVALID_ID, Ready, SnapshotStatus};
use seedfast::prelude::*;
use seedfast::{RaftStep, decode};

/// What remains to be reported of a `Ready` when the log is durable up to `record`.
pub(super) struct PendingReady {
    record: u64,
    number: u64,
    /// The new members. An operator may switch the former ones off, so a restart must not return to those.
    members: Option<(u64, PeerSet)>,
}

impl RaftProcess {
    pub(super) fn handle_readies(&mut self, cx: &mut Context<'_, Self>) -> Result<(), LogError> {
        while self.raw.has_ready() {
            let former_members = self.raw.store().applied.members;
            let mut ready = self.raw.ready();
            self.reported.reads = 0;
            if let Some(soft) = ready.ss() {
                cx.log(format_args!("is {:?} in term {}", soft.raft_state, self.raw.raft.term));
                self.abandon_requests(cx);
            }
            self.persist(&ready, cx)?;
            let number = ready.number();
            let own_copy = ready.entries().last().filter(|_| self.is_leader()).map(|entry| entry.index);
            let early = ready.take_messages();
            let late = ready.take_persisted_messages();
            let committed = ready.take_committed_entries();
            let reads = ready.take_read_states();
            self.raw.advance_append_async(ready);

            let must_wait = self.log.durable() < self.term_record && self.avoids(TermTwice);
            // Only a leader has early messages. A term that no other node has seen may be lost and led again.
            if !must_wait && !early.is_empty() && self.announced_term != self.raw.raft.term {
                self.announced_term = self.raw.raft.term;
                cx.log(format_args!("leads term {}", self.announced_term));
            }
            self.send(early, must_wait, cx);
            self.send(late, true, cx);
            if let Some(index) = own_copy {
                let term = self.raw.raft.term;
                self.log.step_when_durable(|| RaftStep::Acknowledges { term, index }, cx);
            }
            committed.iter().for_each(|entry| self.apply(entry, cx));
            self.serve_reads(reads, cx);
            let members = self.raw.store().applied.members.filter(|members| Some(*members) != former_members);
            self.pending.push_back(PendingReady { record: self.log.appended(), number, members });
            self.finish_durable(cx);
        }
        Ok(())
    }

    fn persist(&mut self, ready: &Ready, cx: &mut Context<'_, Self>) -> Result<(), LogError> {
        let former_term = self.raw.store().hard_state.0.term;
        let mut changes = Vec::new();
        if !ready.snapshot().is_empty() {
            cx.log(format_args!("installs a snapshot up to {}", ready.snapshot().get_metadata().index));
            changes.push(RaftChange::Restore(decode(&ready.snapshot().data).expect("a leader encoded it")));
        }
        changes.extend(ready.entries().iter().cloned().map(Protobuf).map(RaftChange::Append));
        changes.extend(ready.hs().cloned().map(Protobuf).map(RaftChange::SetHardState));
        changes.iter().for_each(|change| self.raw.mut_store().change(change));

        let must_write = ready.must_sync() || (ready.hs().is_some() && self.avoids(LostCommit));
        // A checkpoint also contains the changes that did not fit into the log.
        if must_write && (self.log.append(changes).is_err() || self.log.needs_checkpoint()) {
            self.raw.mut_store().compact();
            self.log.checkpoint(self.raw.store())?;
        }
        if self.raw.raft.term != former_term {
            self.term_record = self.log.appended();
        }
        Ok(())
    }

    fn send(&mut self, messages: Vec<Message>, must_wait: bool, cx: &mut Context<'_, Self>) {
        for message in messages {
            let Some(to) = node_id(message.to) else { continue };
            if message.msg_type == MessageType::MsgSnapshot {
                // The leader then probes the follower, and sends another snapshot if this one was lost.
                self.raw.report_snapshot(message.to, SnapshotStatus::Finish);
            }
            match announced_step(&message) {
                Some(step) if must_wait => self.log.step_when_durable(|| step, cx),
                Some(step) => cx.step(|| step),
                None => {}
            }
            if must_wait {
                self.log.send_when_durable(to, &Protobuf(message), cx);
            } else {
                cx.send(to, &Protobuf(message));
            }
        }
    }

    pub(super) fn finish_durable(&mut self, cx: &mut Context<'_, Self>) {
        while let Some(pending) = self.pending.pop_front_if(|pending| pending.record <= self.log.durable()) {
            self.raw.on_persist_ready(pending.number);
            if let Some((version, members)) = pending.members {
                cx.set_members(version, members);
            }
        }
        // raft-rs panics if a snapshot is reported as applied before it is persisted.
        let applied = self.raw.store().applied.index;
        let log = &self.raw.raft.raft_log;
        if log.applied < applied && applied <= log.persisted {
            self.raw.advance_apply_to(applied);
        }
        self.report_changes(cx);
    }

    fn apply(&mut self, entry: &Entry, cx: &mut Context<'_, Self>) {
        let write: Option<(u64, u64)> = decode(&entry.data).ok();
        cx.log(format_args!("applies {write:?} of term {} at index {}", entry.term, entry.index));
        let applied = &mut self.raw.mut_store().applied;
        invariant!("order", entry.index == applied.index + 1, "{} follows {}", entry.index, applied.index);
        applied.index = entry.index;
        applied.term = entry.term;
        applied.values.extend(write);
        if entry.entry_type == EntryType::EntryConfChangeV2 {
            self.apply_change(entry, cx);
        }
        if let Some(reply) = self.proposals.remove(&entry.context[..]) {
            cx.respond(reply, &RaftResponse::Done);
        }
    }

    fn apply_change(&mut self, entry: &Entry, cx: &mut Context<'_, Self>) {
        let change = ConfChangeV2::parse_from_bytes(&entry.data).expect("a leader encoded it");
        let configuration = self.raw.apply_conf_change(&change).expect("a committed change can be applied");
        cx.log(format_args!("has {configuration:?}"));
        let steps_down = if configuration.learners.contains(&self.raw.raft.id) {
            self.avoids(StaleRead)
        } else {
            self.avoids(RemovedLeaderPanics) && self.avoids(RemovedLeaderStays)
        };
        if self.is_leader() && !self.raw.raft.promotable() && steps_down {
            let term = self.raw.raft.term;
            self.raw.raft.become_follower(term, INVALID_ID);
        }
        let applied = &mut self.raw.mut_store().applied;
        if configuration.voters_outgoing.is_empty() {
            let members = node_set(&configuration.voters).or(node_set(&configuration.learners));
            applied.members = Some((entry.index, members));
        }
        applied.configuration = Protobuf(configuration);
    }
}
