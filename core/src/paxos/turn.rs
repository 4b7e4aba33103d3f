//! What a step of the protocol may read, and the effects that it leaves behind.
//!
//! A step changes nothing outside [`Paxos`](super::protocol::Paxos). It reads the time and the state of the storage,
//! and returns effects: messages and timers in the outbox, everything else in [`Effects`]. Only [`StorageTurn::step`]
//! passes records to the journal.

use super::Slot;
use super::region::RegionOperation;
use super::storage::{AcceptorRecord, PendingReply, Storage};
use crate::id::NodeId;
use crate::outbox::Outbox;
use crate::time::Now;
use alloc::vec::Vec;

/// What the other parts of the replica have to do after a step of the protocol.
#[derive(Default)]
pub(crate) struct Effects {
    /// The records to append to the journal, in order.
    records: Vec<AcceptorRecord>,
    /// Number of bytes that these will take in the journal.
    record_bytes: u64,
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
    /// The journal is short of room, and a new snapshot would free some.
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
    /// Requests that a record is made durable. Returns the position that it will have in the journal.
    pub(crate) fn persist(&mut self, record: AcceptorRecord) -> u64 {
        self.effects.record_bytes += record.size();
        self.effects.records.push(record);
        self.position()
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

    /// Whether the journal has room for a value of `bytes` bytes without using its reserve.
    #[inline(always)]
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.storage.has_room(self.effects.record_bytes, bytes)
    }

    /// Whether [`has_room`](Self::has_room) holds if `reserved` more bytes are left free.
    pub(crate) fn has_room_beside(&self, reserved: u64, bytes: usize) -> bool {
        self.storage.has_room(self.effects.record_bytes + reserved, bytes)
    }

    /// Whether `records` bytes of records fit if they may use the reserve.
    pub(crate) fn fits_with_reserve(&self, records: u64) -> bool {
        self.storage.fits_with_reserve(self.effects.record_bytes, records)
    }

    /// Whether `records` bytes of records fit, with a promise and a no-op in addition. They may use the reserve,
    /// because deciding slots is what frees space.
    pub(crate) fn has_room_to_lead(&self, records: u64) -> bool {
        self.fits_with_reserve(records + super::storage::own_slot())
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

    fn store(&mut self) {
        self.effects.record_bytes = 0;
        for record in self.effects.records.drain(..) {
            self.storage.append(&record, self.out);
        }
        for (position, reply) in self.effects.replies.drain(..) {
            self.storage.hold(position, reply);
        }
    }
}
