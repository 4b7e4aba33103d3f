//! One device for several groups: each has an equal range of it, and they share its syncs.
//!
//! With ranges of their own, groups free their logs independently. In a single log an idle group would keep the oldest
//! segment in use, and force the others to wait for its snapshot.
//!
//! Only one submission with a sync is in flight at a time. The appends that arrive meanwhile share the next one, so the
//! number of syncs does not grow with the number of groups. It is also safer: a failed sync may discard the writes of
//! any group, and a concurrent one could report success for them before the failure stops the process.

use crate::id::{DeviceId, Incarnation, OperationId};
use crate::journal::layout::GRAIN;
use crate::outbox::Outbox;
use crate::storage::{Chain, Completion, Durability, Failure, Geometry, Media, Range, Step};
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// Returns the geometry of the range that each of `groups` groups has on a device. The range of the group with index
/// `i` begins at `i` times its capacity, and is formatted like a device of its own.
pub fn share(device: &Geometry, groups: usize) -> Geometry {
    let unit = u64::from(device.alignment.max(device.atomic)).max(GRAIN);
    Geometry { capacity: device.capacity / groups as u64 / unit * unit, ..*device }
}

/// The index of a group, and the id that it gave to an operation.
type GroupOperation = (usize, OperationId);

#[derive(Default)]
pub(super) struct SharedDevice {
    /// Bytes of each group.
    share: u64,
    is_nvm: bool,
    last: OperationId,
    /// The operations of the device, each with those of the groups that it contains.
    in_flight: Vec<(OperationId, GroupOperation)>,
    syncing: Option<OperationId>,
    /// Submissions with a sync that wait for their turn. The groups' queue depths bound their number.
    waiting: VecDeque<(GroupOperation, Chain, Durability)>,
}

fn only_writes(chain: &Chain) -> bool {
    chain.iter().all(|step| matches!(step, Step::Write { .. }))
}

impl SharedDevice {
    pub(super) fn new(incarnation: Incarnation, share: &Geometry) -> Self {
        let last = OperationId { incarnation, number: 0 };
        SharedDevice {
            share: share.capacity,
            is_nvm: share.media == Media::Nvm,
            last,
            ..SharedDevice::default()
        }
    }

    /// Returns the offset on the device of a range of a group.
    fn offset(&self, index: usize, at: u64, length: u64) -> u64 {
        assert!(at + length <= self.share, "a group used bytes outside its range of the device");
        index as u64 * self.share + at
    }

    fn begin(&mut self, owner: GroupOperation) -> OperationId {
        self.last.number = self.last.number.wrapping_add(1);
        self.in_flight.push((self.last, owner));
        self.last
    }

    pub(super) fn read(&mut self, owner: GroupOperation, range: Range, out: &mut Outbox) {
        let at = self.offset(owner.0, range.at, range.length);
        out.read(self.begin(owner), DeviceId(0), Range { at, ..range });
    }

    pub(super) fn submit(
        &mut self,
        owner: GroupOperation,
        mut chain: Chain,
        durability: Durability,
        out: &mut Outbox,
    ) {
        for step in &mut chain {
            match step {
                Step::Write { at, buffer } => *at = self.offset(owner.0, *at, buffer.len() as u64),
                Step::Persist(range) => range.at = self.offset(owner.0, range.at, range.length),
                Step::Barrier | Step::Drain => {}
            }
        }
        if durability == Durability::Visible && only_writes(&chain) {
            out.submit(self.begin(owner), DeviceId(0), chain, durability);
        } else {
            self.waiting.push_back((owner, chain, durability));
        }
    }

    /// Submits the oldest waiting chain, unless a sync is in flight. If it ends with a sync, all waiting chains without
    /// an order of their own join it.
    pub(super) fn start_sync(&mut self, out: &mut Outbox) {
        if self.syncing.is_some() {
            return;
        }
        let Some((owner, mut chain, durability)) = self.waiting.pop_front() else { return };
        let op = self.begin(owner);
        self.waiting.retain_mut(|(owner, writes, _)| {
            let joins = durability == Durability::Durable && only_writes(writes);
            if joins {
                out.sometimes(true, "sync-shared");
                chain.append(writes);
                out.recycle_chain(core::mem::take(writes));
                self.in_flight.push((op, *owner));
            }
            !joins
        });
        self.syncing = Some(op);
        out.submit(op, DeviceId(0), chain, durability);
    }

    /// Returns the result for the writes that have joined a submission. On NVM, a medium error concerns only the range
    /// that its first owner has persisted, and all writes are durable.
    pub(super) fn result_of_joined(&self, result: Completion) -> Completion {
        match result {
            Completion::Failed(Failure::Media) if self.is_nvm => Completion::Done,
            result => result,
        }
    }

    /// Removes and returns the next operation of a group that the completed operation `op` contained.
    pub(super) fn next_owner(&mut self, op: OperationId) -> Option<GroupOperation> {
        self.syncing.take_if(|syncing| *syncing == op);
        let index = self.in_flight.iter().position(|(id, _)| *id == op)?;
        Some(self.in_flight.remove(index).1)
    }
}
