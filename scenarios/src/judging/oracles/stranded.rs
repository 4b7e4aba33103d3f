//! The replicas that cannot be part of a quorum because their snapshot is damaged.
//!
//! Such a replica still votes, but its promise covers only the slots from which on its journal holds every vote (I8).
//! Only a replica with a state can lead. If all of those that are not impaired lack an earlier slot, no candidate can
//! count that promise, and the liveness oracles must not count the replica either. An amnesiac never leads, so its state
//! helps only if another replica can take it over.

use super::{By, ProtocolStep};
use seedfast_core::paxos::Slot;
use seedfast_core::{NodeId, PeerSet};

#[derive(Clone, Copy)]
enum ReplicaReach {
    /// The replica is down, or has not read its journal.
    Absent,
    /// It can report its votes from `votes_from` on, and needs a snapshot that is not older than its own.
    Stateless { votes_from: Slot, snapshot: Slot },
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
            ProtocolStep::Restart { first, votes, .. } => ReplicaReach::Stateless {
                votes_from: votes.iter().map(|vote| vote.slot).fold(first, Slot::min),
                snapshot: first,
            },
            ProtocolStep::Install { slot, .. } => ReplicaReach::Applied(slot),
            ProtocolStep::Apply { slot, .. } => ReplicaReach::Applied(slot.next()),
            _ => return,
        };
    }

    /// Returns the stranded replicas among those for which `is_struck` holds: no other one may be without a state.
    /// The states of the `unavailable` nodes do not count.
    pub(super) fn all(
        &self,
        unavailable: PeerSet,
        is_struck: impl Fn(usize) -> bool,
        is_amnesiac: impl Fn(usize) -> bool,
    ) -> PeerSet {
        let nodes = || self.0.iter().copied().enumerate();
        let available = || nodes().filter(|(node, _)| !unavailable.contains(NodeId(*node as u8)));
        let applied = |(_, reach)| match reach {
            ReplicaReach::Applied(slot) => Some(slot),
            _ => None,
        };
        let newest = available().filter_map(applied).max();
        let has_candidate =
            available().filter(|(node, _)| !is_amnesiac(*node)).any(|(_, reach)| match reach {
                ReplicaReach::Absent => false,
                ReplicaReach::Stateless { snapshot, .. } => newest >= Some(snapshot),
                ReplicaReach::Applied(_) => true,
            });
        let is_stranded = |&(node, reach): &(usize, ReplicaReach)| match reach {
            ReplicaReach::Stateless { votes_from, .. } => {
                is_struck(node) && (!has_candidate || newest < Some(votes_from))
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
    fn oracle(votes: &[u64]) -> Stranded {
        let votes: Vec<_> = votes.iter().map(|slot| (*slot, b(2, 0), 7)).collect();
        let story =
            [at(0).apply(34, 7, 1, &[]), at(2).apply(30, 7, 1, &[]), at(1).restart_from(b(2, 0), 32, &votes)];
        let mut oracle = Stranded::new(3);
        let fed = feed(&story, |by, step| {
            oracle.see(by, step);
            Ok(())
        });
        assert_eq!(fed, Ok(()));
        oracle
    }

    fn stranded(votes: &[u64], impaired: u8, struck: usize) -> PeerSet {
        oracle(votes).all(PeerSet::one(NodeId(impaired)), |node| node == struck, |_| false)
    }

    #[test]
    fn the_state_of_an_amnesiac_counts_only_if_another_replica_can_take_it_over() {
        let stranded = |impaired, amnesiac| {
            oracle(&[31, 32, 33]).all(PeerSet::one(NodeId(impaired)), |_| true, |node| node == amnesiac)
        };
        assert_eq!(
            stranded(0, 2),
            PeerSet::one(NodeId(1)),
            "n2 cannot lead, and its state is too old for n1"
        );
        assert_eq!(stranded(2, 0), PeerSet::EMPTY, "n1 can fetch the state of n0");
    }

    #[test]
    fn a_replica_is_stranded_only_if_no_working_state_reaches_its_votes() {
        assert_eq!(stranded(&[32, 33], 0, 1), PeerSet::one(NodeId(1)));
        assert_eq!(stranded(&[31, 32, 33], 0, 1), PeerSet::EMPTY, "n2 finds slot 31 in phase 1");
        assert_eq!(stranded(&[32, 33], 2, 1), PeerSet::EMPTY, "n0 has the state");
        assert_eq!(stranded(&[32, 33], 0, 2), PeerSet::EMPTY, "no fault explains the missing state");
    }
}
