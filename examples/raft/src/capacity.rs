//! Keeps the store small enough for the checkpoints of every member.
//!
//! All nodes have to refuse the same keys, whatever their devices. So they report their capacities to the leader, which
//! writes the smallest into the log. After `grow` has enlarged that device, the same mechanism raises it.

use crate::messages::{RaftCommand, RaftMessage};
use crate::store::{MAX_PAIR_BYTES, RegisterStore};
use crate::{Cx, Raft, RaftRole};
use seedfast::prelude::*;

/// The capacity before the first entry that sets one. Release 0.1.5 refused further keys, so its entries must keep doing so.
const INITIAL_CAPACITY: u64 = 50_000;
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// A checkpoint also holds the uncommitted entries. With 8 bytes for each key, they may reach twice their bound.
const BYTES_PER_KEY: usize = MAX_PAIR_BYTES + 8;

/// Returns the number of keys that fit into a checkpoint of this length.
pub(crate) fn device_capacity(checkpoint_bytes: usize) -> u64 {
    (checkpoint_bytes / BYTES_PER_KEY) as u64
}

/// Returns the bound of uncommitted entries. A leader that is cut off would collect them without end.
pub(crate) fn max_uncommitted(capacity: u64) -> u64 {
    (capacity / 16).min(4096)
}

impl RegisterStore {
    /// Returns the number of keys from which new ones are refused.
    pub(crate) fn capacity(&self) -> u64 {
        self.cluster.capacity.unwrap_or(INITIAL_CAPACITY)
    }
}

impl Raft {
    /// The report is repeated, because it may be lost. It also shows that a node which is storing a snapshot still runs.
    pub(crate) fn report_capacity(&mut self, leader: NodeId, cx: &mut Cx) {
        let term = self.storage.state().term;
        if (term, cx.now.monotonic) >= self.next_report {
            self.next_report = (term, cx.now.monotonic + REPORT_INTERVAL);
            cx.send(leader, &RaftMessage::Capacity { term, keys: self.storage.capacity });
        }
    }

    pub(crate) fn on_capacity(&mut self, from: NodeId, keys: u64, cx: &mut Cx) {
        if let Some(follower) = self.responder(from, cx) {
            follower.capacity = Some(keys);
        }
    }

    pub(crate) fn adjust_capacity(&mut self, cx: &mut Cx) {
        let (members, state) = (self.members(cx), self.storage.state());
        let RaftRole::Leader(leader) = &mut self.role else { return };
        let reports = || members.iter().map(|node| leader.progress[&node].capacity);
        let (present, smallest) = (state.store.capacity(), reports().flatten().min().unwrap_or(u64::MAX));
        leader.max_uncommitted = max_uncommitted(present.min(smallest));
        if smallest == present || state.commit < leader.capacity_index {
            return;
        }
        // A silent member may have a smaller device, or a release that cannot read the entry.
        let is_certain = reports().all(|report| report.is_some());
        let is_urgent = smallest < present.min(state.store.keys + 2 * leader.max_uncommitted);
        if is_certain || (is_urgent && leader.outdated_node(cx).is_none()) {
            leader.capacity_index = state.last().index + 1;
            self.propose(Some(RaftCommand::Capacity(smallest)), cx);
        }
    }
}
