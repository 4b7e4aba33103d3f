//! Handles each `Ready` in the documented order, with blocking writes or with writes in the background.

use super::{APPLY, RaftNode};
use crate::options::RaftWrites;
use crate::scene::RaftEvent;
use crate::storage::{AppliedState, RaftChange};
use raft::eraftpb::Message;
use raft::{Ready, StateRole};
use seedfast_boundary::{BufferMut, Duration, Input, Now, Outbox};
use seedfast_typed::encode;
use std::collections::VecDeque;

/// Maximum number of readies that are written in the background.
const MOST_PENDING: usize = 60;
/// Number of ticks after which a `HardState` that needs no sync is written.
const COMMIT_TICKS: u64 = 20;

/// What remains to be done for a `Ready` when its writes are durable.
struct PendingReady {
    number: u64,
    /// Number of its last record in the log; 0 if it wrote nothing.
    record: u64,
    messages: Vec<Message>,
    /// Index of its snapshot.
    snapshot: Option<u64>,
}

#[derive(Default)]
pub(super) struct RaftReadies {
    /// The readies that are written in the background, in order.
    pending: VecDeque<PendingReady>,
    /// The ready whose write blocks the node.
    blocking: Option<(Ready, PendingReady)>,
    /// The inputs that arrived while the node was blocked.
    pub(super) deferred: VecDeque<Input>,
    /// Number of the last durable record.
    durable: u64,
    /// The tick since which the commit index is ahead of the written one.
    commit_unwritten_since: Option<u64>,
}

impl RaftReadies {
    pub(super) fn is_blocked(&self) -> bool {
        self.blocking.is_some()
    }

    pub(super) fn is_writing(&self) -> bool {
        !self.pending.is_empty()
    }
}

impl RaftNode {
    pub(super) fn handle_readies(&mut self, now: Now, out: &mut Outbox) {
        while !self.readies.is_blocked()
            && !self.application.is_removed
            && self.readies.pending.len() < MOST_PENDING
            && self.raft.has_ready()
        {
            self.handle_ready(out);
            self.replace_timeout(out);
            self.requests.respond_to_reads(self.raft.store().applied.index, out);
            if self.options.lazy && !self.application.committed.is_empty() {
                out.timer(APPLY, Some(now.monotonic + Duration::from_micros(self.random.below(30_000))));
            }
        }
    }

    fn handle_ready(&mut self, out: &mut Outbox) {
        let mut ready = self.raft.ready();
        self.requests.confirm_reads(ready.take_read_states());
        let (early, mut messages) = (ready.take_messages(), ready.take_persisted_messages());
        let is_elected =
            ready.must_sync() && ready.ss().is_some_and(|soft| soft.raft_state == StateRole::Leader);
        if self.options.hold_early_messages && (is_elected || self.readies.is_writing()) {
            messages.extend(early);
        } else {
            self.send(early, out);
        }

        let restore = self.restore(&ready, out);
        let snapshot = restore.is_some().then(|| self.raft.store().applied.index);
        self.application.committed.extend(ready.take_committed_entries());
        if !self.options.background && !self.options.lazy {
            self.apply(out);
        }
        if self.application.is_removed {
            return;
        }
        let record = self.persist(&ready, restore);
        let pending = PendingReady { number: ready.number(), record, messages, snapshot };
        if self.options.background {
            self.raft.advance_append_async(ready);
            self.readies.pending.push_back(pending);
            self.finish_pending(out);
            if !self.options.lazy {
                self.apply_and_advance(out);
            }
        } else if record == 0 {
            self.advance(ready, pending, out);
        } else {
            self.readies.blocking = Some((ready, pending));
        }
    }

    /// Installs the snapshot of a ready, if it has one, and returns the change to write.
    fn restore(&mut self, ready: &Ready, out: &mut Outbox) -> Option<RaftChange> {
        let snapshot = Some(ready.snapshot()).filter(|snapshot| !snapshot.is_empty())?;
        let metadata = snapshot.get_metadata();
        let (index, term, members) = (metadata.index, metadata.term, metadata.get_conf_state().clone());
        let digest = u64::from_le_bytes(snapshot.data[..].try_into().expect("a snapshot is a digest"));
        RaftEvent::Restored { index, digest }.report(out);
        let change = RaftChange::Restore(AppliedState { index, term, digest, members });
        self.raft.mut_store().change(&change);
        self.application.committed.clear();
        Some(change)
    }

    /// Stores the entries and the `HardState` of a ready. Returns the number of the last record, 0 if it needs none.
    fn persist(&mut self, ready: &Ready, restore: Option<RaftChange>) -> u64 {
        let mut changes = Vec::from_iter(restore);
        if self.options.writes == RaftWrites::SplitInOneFile && self.readies.commit_unwritten_since.is_some()
        {
            changes.push(self.hard_state());
        }
        for entry in ready.entries() {
            let change = RaftChange::Append(entry.clone());
            self.raft.mut_store().change(&change);
            changes.push(change);
        }
        if let Some(hard_state) = ready.hs() {
            self.raft.mut_store().hard_state = hard_state.clone();
            self.readies.commit_unwritten_since.get_or_insert(self.ticks);
        }
        if !ready.must_sync() {
            return 0;
        }
        if self.options.writes != RaftWrites::Atomic {
            if ready.hs().is_none() {
                return self.write(&changes);
            }
            if !changes.is_empty() {
                self.write(&std::mem::take(&mut changes));
                self.wal.barrier();
            }
        }
        self.readies.commit_unwritten_since = None;
        changes.push(self.hard_state());
        self.write(&changes)
    }

    fn hard_state(&self) -> RaftChange {
        RaftChange::SetHardState(self.raft.store().hard_state.clone())
    }

    pub(super) fn write(&mut self, changes: &[RaftChange]) -> u64 {
        self.wal.append(&encode(&changes, BufferMut::new()))
    }

    pub(super) fn write_overdue_commit(&mut self) {
        if self.readies.commit_unwritten_since.take_if(|since| *since + COMMIT_TICKS < self.ticks).is_some() {
            self.write(&[self.hard_state()]);
        }
    }

    pub(super) fn on_durable(&mut self, record: u64, now: Now, out: &mut Outbox) {
        self.readies.durable = record;
        self.finish_pending(out);
        if let Some((ready, pending)) = self.readies.blocking.take_if(|(_, pending)| pending.record <= record)
        {
            self.advance(ready, pending, out);
            self.handle_readies(now, out);
            while !self.readies.is_blocked()
                && !self.application.is_removed
                && let Some(input) = self.readies.deferred.pop_front()
            {
                self.step(now, input, out);
                self.handle_readies(now, out);
            }
        }
        self.replace_timeout(out);
    }

    /// Finishes a ready whose write blocked the node.
    fn advance(&mut self, ready: Ready, pending: PendingReady, out: &mut Outbox) {
        self.send(pending.messages, out);
        let mut light = self.raft.advance_append(ready);
        if let Some(commit) = light.commit_index() {
            self.raft.mut_store().hard_state.commit = commit;
            self.readies.commit_unwritten_since.get_or_insert(self.ticks);
        }
        if let Some(index) = pending.snapshot {
            self.raft.advance_apply_to(index);
        }
        self.application.committed.extend(light.take_committed_entries());
        self.send(light.take_messages(), out);
        if !self.options.lazy {
            self.apply_and_advance(out);
        }
    }

    /// Finishes the readies whose writes in the background are durable.
    fn finish_pending(&mut self, out: &mut Outbox) {
        let durable = self.readies.durable;
        while let Some(pending) = self.readies.pending.pop_front_if(|pending| pending.record <= durable) {
            self.raft.on_persist_ready(pending.number);
            // raft-rs panics if a snapshot is reported as applied before it is persisted.
            if let Some(index) = pending.snapshot.filter(|index| *index >= self.raft.raft.raft_log.applied) {
                self.raft.advance_apply_to(index);
            }
            self.send(pending.messages, out);
        }
    }
}
