//! What a step of the protocol may read, and the effects that it leaves behind.
//!
//! A step changes nothing outside [`Paxos`](super::protocol::Paxos). It reads the time and the state of the storage,
//! and returns effects: messages and timers in the outbox, everything else in [`Effects`]. Only [`StorageTurn::step`]
//! passes records to the journal.

use super::log::Log;
use super::region::RegionOperation;
use super::storage::{AcceptorRecord, PendingReply, Storage};
use super::{Ballot, Slot};
use crate::id::NodeId;
use crate::outbox::Outbox;
use crate::time::Now;
use alloc::vec::Vec;

/// What the other parts of the replica have to do after a step of the protocol.
#[derive(Default)]
pub(crate) struct Effects {
    /// The records to append to the journal, in order, each with the decided prefix before it.
    records: Vec<(AcceptorRecord, Slot)>,
    /// Number of bytes that these will take in the journal.
    record_bytes: u64,
    /// The slot of a peer's snapshot, whose note has to precede the next record. That record states the slots below as
    /// decided, although this node's votes there may be for other values, so recovery has to notice a lost checkpoint.
    pub(crate) installed: Option<Slot>,
    /// The highest promise that has no record.
    metadata_promise: Ballot,
    /// The replies to hold back, each with the journal position that must be durable first.
    replies: Vec<(u64, PendingReply)>,
    /// The one-sided operations to start, in order.
    pub(crate) operations: Vec<RegionOperation>,
    pub(crate) tasks: Tasks,
}

/// The effects that concern the service and the snapshots.
///
/// `running.rs` carries them out before it applies decided slots. A leader that was succeeded must first give up its
/// waiting requests, or their clients would receive results of another leader's commands (I14).
#[derive(Default)]
pub(crate) struct Tasks {
    /// This node lost its leadership. It had proposed all slots below this one, so another leader may still decide
    /// them.
    pub(crate) lost_leadership: Option<Slot>,
    /// A peer requested slots that are not in the log any more. It needs a snapshot of at least this slot.
    pub(crate) offer_snapshot: Option<(NodeId, Slot)>,
    /// A peer was sent all decided values that it lacks, so the log need not be kept for it.
    pub(crate) supplied: Option<NodeId>,
    /// A value that is larger than the reservation waits for space.
    pub(crate) free_room: bool,
}

impl Tasks {
    /// Whether there is nothing to do.
    pub(crate) fn is_empty(&self) -> bool {
        self.lost_leadership.is_none()
            && self.offer_snapshot.is_none()
            && self.supplied.is_none()
            && !self.free_room
    }
}

/// The context of one step of the protocol.
pub(crate) struct Turn<'a> {
    /// The time at which the step takes place. It does not advance during the step.
    pub(crate) now: Now,
    /// The storage as it was before the step. The methods of this type also count the step's own effects.
    pub(crate) storage: &'a Storage,
    pub(crate) effects: &'a mut Effects,
    /// The messages, timers and observations of the step.
    pub(crate) out: &'a mut Outbox,
}

impl Turn<'_> {
    /// Requests that a record is made durable, before it changes `log`. Returns the position that it will have in the
    /// journal.
    pub(crate) fn persist(&mut self, record: AcceptorRecord, log: &Log) -> u64 {
        self.effects.record_bytes = self.staged() + record.size();
        if let Some(slot) = self.effects.installed.take() {
            self.effects.records.push((AcceptorRecord::Note(slot), log.decided()));
        }
        self.effects.records.push((record, log.decided()));
        self.position()
    }

    /// Requests that a promise is made durable: as a record, which takes one sync, or else in the metadata, which takes
    /// two and no space.
    pub(crate) fn persist_promise(&mut self, ballot: Ballot, log: &Log) {
        if self.is_short(log) {
            self.out.sometimes(true, "candidate-without-room");
            self.effects.metadata_promise = ballot;
        } else {
            self.persist(AcceptorRecord::Promise(ballot), log);
        }
    }

    /// Whether no promise waits for an update of the metadata.
    pub(crate) fn has_durable_promise(&self) -> bool {
        self.effects.metadata_promise.0 <= self.storage.journal.metadata().promised
    }

    /// Number of bytes of the records that precede the next one and are not appended yet.
    #[inline(always)]
    pub(crate) fn staged(&self) -> u64 {
        self.effects.record_bytes + self.effects.installed.map_or(0, |slot| AcceptorRecord::Note(slot).size())
    }

    /// The position of the last record. It is durable once [`Storage::durable`] reaches it.
    pub(crate) fn position(&self) -> u64 {
        self.storage.position() + self.effects.records.len() as u64
    }

    /// Holds a reply back until the journal is durable up to `position`.
    pub(crate) fn hold(&mut self, position: u64, reply: PendingReply) {
        self.effects.replies.push((position, reply));
    }

    /// Whether a reply for which `is_wanted` holds is held back.
    pub(crate) fn holds(&self, is_wanted: impl Fn(&PendingReply) -> bool) -> bool {
        self.storage.pending().chain(&self.effects.replies).any(|(_, reply)| is_wanted(reply))
    }
}

/// The context of the parts that write to the storage: the replica itself and its snapshot task.
pub(crate) struct StorageTurn<'a> {
    pub(crate) now: Now,
    pub(crate) storage: &'a mut Storage,
    pub(crate) effects: &'a mut Effects,
    pub(crate) out: &'a mut Outbox,
}

impl StorageTurn<'_> {
    /// Runs a step of the protocol, and passes its records and pending replies to the storage.
    #[inline(always)]
    pub(crate) fn step<T>(&mut self, step: impl FnOnce(&mut Turn<'_>) -> T) -> T {
        let result =
            step(&mut Turn { now: self.now, storage: self.storage, effects: self.effects, out: self.out });
        if !self.effects.records.is_empty() || !self.effects.replies.is_empty() {
            self.store();
        }
        if !self.effects.operations.is_empty() {
            self.storage.start_all(&mut self.effects.operations, self.out);
        }
        result
    }

    /// Whether no promise waits for an update of the metadata.
    pub(crate) fn has_durable_promise(&self) -> bool {
        self.effects.metadata_promise.0 <= self.storage.journal.metadata().promised
    }

    /// Removes and returns the next pending reply if all that it reports is durable.
    pub(crate) fn next_reply(&mut self) -> Option<PendingReply> {
        self.storage.next_reply(self.has_durable_promise())
    }

    fn store(&mut self) {
        self.effects.record_bytes = 0;
        for (record, decided) in self.effects.records.drain(..) {
            self.storage.append(&record, self.storage.epoch, decided, self.out);
        }
        for (position, reply) in self.effects.replies.drain(..) {
            self.storage.hold(position, reply);
        }
    }
}
