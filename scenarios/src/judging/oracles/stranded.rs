//! The replicas that cannot be part of a quorum because their snapshot is damaged.
//!
//! Such a replica still votes, but its promise covers only the slots from which on its journal holds every vote (I8).
//! Only a replica with a state can lead. If all of those that are not impaired lack an earlier slot, no candidate can
//! count that promise, and the liveness oracles must not count the replica either.

use super::{By, ProtocolStep};
use seedfast_core::paxos::Slot;
use seedfast_core::{NodeId, PeerSet};

#[derive(Clone, Copy)]
enum ReplicaReach {
    /// The replica is down, or has not read its journal.
    Absent,
    /// It has no state, and can report its votes from this slot on.
    VotesFrom(Slot),
    /// It has a state, with the slots below this one.
    Applied(Slot),
}

/// How far the state or the log of each replica reaches.
pub(super) struct Stranded(Vec<ReplicaReach>);

impl Stranded {
    pub(super) fn new(nodes: usize) -> Self {
        Stranded(vec![ReplicaReach::Absent; nodes])
    }

    /// Records that the process of a node ended.
    pub(super) fn down(&mut self, node: NodeId) {
        self.0[usize::from(node.0)] = ReplicaReach::Absent;
    }

    /// Records one step.
    pub(super) fn see(&mut self, by: By, step: &ProtocolStep<'_>) {
        self.0[by.index()] = match *step {
            ProtocolStep::Restart { first: Slot(0), .. } => ReplicaReach::Applied(Slot(0)),
            ProtocolStep::Restart { first, votes, .. } => {
                ReplicaReach::VotesFrom(votes.iter().map(|vote| vote.slot).fold(first, Slot::min))
            }
            ProtocolStep::Install { slot, .. } => ReplicaReach::Applied(slot),
            ProtocolStep::Apply { slot, .. } => ReplicaReach::Applied(slot.next()),
            _ => return,
        };
    }

    /// Returns the stranded replicas among those for which `is_struck` holds: no other one may be without a state.
    /// The states of the `unavailable` nodes do not count.
    pub(super) fn all(&self, unavailable: PeerSet, is_struck: impl Fn(usize) -> bool) -> PeerSet {
        let nodes = || self.0.iter().copied().enumerate();
        let applied = |(node, reach)| match reach {
            ReplicaReach::Applied(slot) if !unavailable.contains(NodeId(node as u8)) => Some(slot),
            _ => None,
        };
        let is_stranded = |&(node, reach): &(usize, ReplicaReach)| match reach {
            ReplicaReach::VotesFrom(first) => {
                is_struck(node) && nodes().filter_map(applied).max() < Some(first)
            }
            _ => false,
        };
        nodes().filter(is_stranded).map(|(node, _)| NodeId(node as u8)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    /// n0 has applied slot 34 and n2 slot 30. n1 restarts with a damaged snapshot below slot 32, and with these votes.
    fn stranded(votes: &[u64], impaired: u8, struck: usize) -> PeerSet {
        let votes: Vec<_> = votes.iter().map(|slot| (*slot, b(2, 0), 7)).collect();
        let story =
            [at(0).apply(34, 7, 1, &[]), at(2).apply(30, 7, 1, &[]), at(1).restart_from(b(2, 0), 32, &votes)];
        let mut oracle = Stranded::new(3);
        let fed = feed(&story, |by, step| {
            oracle.see(by, step);
            Ok(())
        });
        assert_eq!(fed, Ok(()));
        oracle.all(PeerSet::one(NodeId(impaired)), |node| node == struck)
    }

    #[test]
    fn a_replica_is_stranded_only_if_no_working_state_reaches_its_votes() {
        assert_eq!(stranded(&[32, 33], 0, 1), PeerSet::one(NodeId(1)));
        assert_eq!(stranded(&[31, 32, 33], 0, 1), PeerSet::EMPTY, "n2 finds slot 31 in phase 1");
        assert_eq!(stranded(&[32, 33], 2, 1), PeerSet::EMPTY, "n0 has the state");
        assert_eq!(stranded(&[32, 33], 0, 2), PeerSet::EMPTY, "no fault explains the missing state");
    }
}
