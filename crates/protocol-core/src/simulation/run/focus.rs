//! The node at which seeds aim lasting faults: the one that has lately sent the most messages, which is usually the leader.

use super::nodes::{NodePhase, RunningNodes};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::{Fault, Target};

/// When a node's count reaches this, all counts are halved. A new leader thus has the highest after a few heartbeats.
const HALVING_COUNT: usize = 16;

impl RunningNodes {
    /// Counts a message once for each receiver.
    pub(super) fn count_sent(&self, from: NodeId, to: PeerSet) {
        let count = &self.slot(from).recently_sent;
        count.update(|count| count + to.without(from).len());
        if count.get() >= HALVING_COUNT {
            self.slots.iter().for_each(|slot| slot.recently_sent.update(|count| count / 2));
        }
    }

    pub(super) fn busiest_member(&self) -> Option<NodeId> {
        let running = self.members().iter().filter(|node| self.slot(*node).phase.get() == NodePhase::Running);
        running.max_by_key(|node| self.slot(*node).recently_sent.get())
    }
}

/// Returns the fault with the node in focus as its target, if it aims at that. Limits can count only named nodes.
pub(super) fn resolved(fault: &Fault, focus: Option<NodeId>) -> Fault {
    let mut fault = fault.clone();
    if let Some(target @ Target::Focus) = fault.target_mut() {
        *target = Target::Node(focus.unwrap_or_default().0);
    }
    fault
}
