//! I4, durable votes and promises: a node's ballot never regresses, restarts included. A vote that the node announced
//! is present after every restart, under the same ballot or a higher one.
//!
//! I22, truncation only behind a durable snapshot: after a restart a vote may be missing only below the slot of the
//! node's snapshot. That slot never decreases. It increases only with a durable snapshot of slots that the node itself
//! applied or that a peer's snapshot covers. (The node normally reported the snapshot as durable, but a crash may
//! prevent the report.) Nothing is trimmed above that slot, and a node installs only that snapshot.
//!
//! If faults take an update from both copies of the metadata, the device is as it was before that update. The node
//! may then restart with an older snapshot, and must have every vote from that slot on.
//!
//! A node that lost its durable state has nothing left to preserve. I20 ensures that it does not vote.

use super::by_slot::BySlot;
use super::step::Votes;
use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::NodeId;
use seedfast_core::paxos::observe::VoteSeen;
use seedfast_core::paxos::{Ballot, Slot, ValueId};
use seedfast_sim::BTreeSet;

#[derive(Clone, Copy, Default)]
struct Vote {
    /// The ballot of the vote; [`Ballot::ZERO`] if there is none.
    ballot: Ballot,
    value: ValueId,
    /// The number of the restart that last reported this slot.
    reported: u32,
}

#[derive(Default)]
struct AnnouncedState {
    /// The highest ballot that the node announced in a promise or a vote.
    floor: Ballot,
    votes: BySlot<Vote>,
    restarts: u32,
    /// The first slot above the durable snapshot, which replaces the votes below.
    first: Slot,
    /// One above the highest slot that the node applied in any incarnation.
    applied: Slot,
    /// Whether a fault destroyed the node's durable state, and the node has not restarted since.
    struck: bool,
    /// Whether faults may have taken an update from both copies of the metadata with which the node restarts next.
    may_be_outdated: bool,
}

/// The promises, votes and snapshots that each node has announced.
pub struct DurableState {
    nodes: Vec<AnnouncedState>,
    /// The slots of all durable snapshots, on any node.
    snapshots: BTreeSet<Slot>,
}

impl DurableState {
    /// Creates the oracle for `nodes` nodes.
    pub fn new(nodes: usize) -> Self {
        DurableState {
            nodes: (0..nodes).map(|_| AnnouncedState::default()).collect(),
            snapshots: BTreeSet::new(),
        }
    }

    /// Records that a fault destroyed the durable state of `node`.
    pub fn struck(&mut self, node: NodeId) {
        self.nodes[usize::from(node.0)].struck = true;
    }

    /// Records that faults may have taken an update from both metadata copies of `node`.
    pub(super) fn may_lose_metadata_update(&mut self, node: NodeId) {
        self.nodes[usize::from(node.0)].may_be_outdated = true;
    }

    fn accept(&mut self, by: By, vote: VoteSeen) -> Verdict {
        let node = &mut self.nodes[by.index()];
        if vote.ballot < node.floor {
            return broken(
                "I4",
                format!(
                    "{} accepted slot {} under ballot {}, below its promise {}",
                    by.node, vote.slot, vote.ballot, node.floor
                ),
            );
        }
        node.floor = vote.ballot;
        let entry = node.votes.at(vote.slot);
        if vote.ballot > entry.ballot {
            entry.ballot = vote.ballot;
            entry.value = vote.value;
        }
        Ok(())
    }

    /// Judges a durable snapshot of everything below `slot`, which the node reported or found at a restart.
    fn snapshot(&mut self, by: By, slot: Slot) -> Verdict {
        let node = &mut self.nodes[by.index()];
        if slot < node.first {
            return broken(
                "I22",
                format!(
                    "{} had a durable snapshot below slot {} and now has one below slot {slot}",
                    by.node, node.first
                ),
            );
        }
        if slot > node.first && slot > node.applied && !self.snapshots.contains(&slot) {
            return broken(
                "I22",
                format!(
                    "{} has a snapshot of the slots below {slot}, which it never applied and no peer had",
                    by.node
                ),
            );
        }
        node.first = slot;
        // A snapshot found at a restart may be one that the node had no time to report as durable.
        self.snapshots.insert(slot);
        Ok(())
    }

    /// Judges a step that is correct only if the node's durable snapshot covers `slot`.
    fn rests(&self, by: By, slot: Slot, what: &str, holds: bool) -> Verdict {
        if holds {
            return Ok(());
        }
        let first = self.nodes[by.index()].first;
        broken(
            "I22",
            format!("{} {what} slot {slot}, but its durable snapshot is below slot {first}", by.node),
        )
    }

    fn restart(&mut self, by: By, promised: Ballot, first: Slot, votes: Votes<'_>) -> Verdict {
        let node = &mut self.nodes[by.index()];
        if std::mem::take(&mut node.may_be_outdated) {
            node.first = node.first.min(first);
        }
        self.snapshot(by, first)?;
        let node = &mut self.nodes[by.index()];
        if promised < node.floor {
            return broken(
                "I4",
                format!("{} had promised ballot {} and restarted with {promised}", by.node, node.floor),
            );
        }
        node.floor = promised;
        node.restarts += 1;
        for vote in votes.iter() {
            let entry = node.votes.at(vote.slot);
            entry.reported = node.restarts;
            if vote.ballot < entry.ballot || (vote.ballot == entry.ballot && vote.value != entry.value) {
                return broken(
                    "I4",
                    format!(
                        "{} had voted for {:016x} at slot {} under ballot {} and restarted with {:016x} under {}",
                        by.node, entry.value.0, vote.slot, entry.ballot, vote.value.0, vote.ballot
                    ),
                );
            }
        }
        let lost = node
            .votes
            .from(first)
            .find(|(_, vote)| vote.ballot > Ballot::ZERO && vote.reported != node.restarts);
        match lost {
            None => Ok(()),
            Some((slot, vote)) => broken(
                "I4",
                format!(
                    "{} had announced its vote at slot {slot} under ballot {} and restarted without it",
                    by.node, vote.ballot
                ),
            ),
        }
    }
}

impl Oracle for DurableState {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        match *step {
            ProtocolStep::Promise { ballot, .. } => {
                let floor = &mut self.nodes[by.index()].floor;
                if ballot < *floor {
                    return broken(
                        "I4",
                        format!("{} promised ballot {ballot} after ballot {floor}", by.node),
                    );
                }
                *floor = ballot;
                Ok(())
            }
            ProtocolStep::Accept { vote } => self.accept(by, vote),
            ProtocolStep::Restart { promised, first, votes } => self.restart(by, promised, first, votes),
            ProtocolStep::Snapshot { slot, .. } => self.snapshot(by, slot),
            ProtocolStep::Install { slot, .. } => {
                self.rests(by, slot, "installed a snapshot below", slot == self.nodes[by.index()].first)
            }
            ProtocolStep::Trim { below } => {
                self.rests(by, below, "trimmed its log below", below <= self.nodes[by.index()].first)
            }
            ProtocolStep::Apply { slot, .. } => {
                let applied = &mut self.nodes[by.index()].applied;
                *applied = slot.next().max(*applied);
                Ok(())
            }
            ProtocolStep::Amnesiac => {
                let node = &mut self.nodes[by.index()];
                // State that the node received after the damage, such as its snapshot, must be preserved as on any
                // other node.
                if node.struck {
                    *node = AnnouncedState { applied: node.applied, ..AnnouncedState::default() };
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    fn breaks(story: &[Observed]) {
        assert_breaks(&mut DurableState::new(1), "I4", story);
    }

    #[test]
    fn a_node_that_keeps_its_promises_and_votes_passes() {
        let story = [
            at(0).promise(b(1, 1), &[]),
            at(0).accept(0, b(1, 1), 7),
            at(0).accept(0, b(1, 1), 7),
            at(0).accept(1, b(2, 2), 8),
            // A restart may find a vote that was never announced, and a slot may have been voted on again.
            at(0).incarnation(2).restart(b(3, 1), &[(0, b(2, 2), 9), (1, b(2, 2), 8), (2, b(2, 2), 9)]),
            at(0).incarnation(2).promise(b(3, 1), &[]),
        ];
        assert_holds(&mut DurableState::new(1), &story);
    }

    #[test]
    fn a_regressing_ballot_is_caught_within_an_incarnation_and_across_a_restart() {
        breaks(&[at(0).promise(b(2, 1), &[]), at(0).promise(b(1, 1), &[])]);
        breaks(&[at(0).promise(b(2, 1), &[]), at(0).accept(0, b(1, 1), 7)]);
        breaks(&[at(0).accept(0, b(2, 1), 7), at(0).promise(b(1, 1), &[])]);
        breaks(&[at(0).promise(b(2, 1), &[]), at(0).incarnation(2).restart(b(1, 1), &[])]);
        breaks(&[at(0).accept(0, b(2, 1), 7), at(0).incarnation(2).restart(b(1, 1), &[(0, b(2, 1), 7)])]);
    }

    #[test]
    fn an_announced_vote_that_a_restart_lost_or_changed_is_caught() {
        let vote = at(0).accept(4, b(2, 1), 7);
        breaks(&[vote.clone(), at(0).incarnation(2).restart(b(2, 1), &[])]);
        breaks(&[vote.clone(), at(0).incarnation(2).restart(b(2, 1), &[(4, b(1, 1), 7)])]);
        breaks(&[vote.clone(), at(0).incarnation(2).restart(b(2, 1), &[(4, b(2, 1), 8)])]);
        let kept = at(0).incarnation(2).restart(b(2, 1), &[(4, b(2, 1), 7)]);
        breaks(&[vote, kept, at(0).incarnation(3).restart(b(2, 1), &[])]);
    }

    #[test]
    fn a_vote_may_be_missing_only_below_a_durable_snapshot() {
        let before = |slot: u64, first: u64| {
            let mut story =
                vec![at(0).accept(slot, b(2, 1), 7), at(0).apply(0, 7, 1, &[]), at(0).apply(1, 7, 2, &[])];
            story.extend([
                at(0).snapshot(2, 2),
                at(0).trim(2),
                at(0).incarnation(2).restart_from(b(2, 1), first, &[]),
            ]);
            story
        };
        assert_holds(&mut DurableState::new(1), &before(1, 2));
        breaks(&before(2, 2));
        // The node crashed before it could report its snapshot as durable. A peer may still fetch that snapshot.
        let unsaid = [
            at(0).apply(0, 7, 1, &[]),
            at(0).incarnation(2).restart_from(b(0, 0), 1, &[]),
            at(1).snapshot(1, 1),
        ];
        assert_holds(&mut DurableState::new(2), &unsaid);
    }

    #[test]
    fn trimming_and_installing_require_a_durable_snapshot() {
        let breaks = |story: &[Observed]| assert_breaks(&mut DurableState::new(2), "I22", story);
        let own = [at(0).apply(0, 7, 1, &[]), at(0).apply(1, 7, 2, &[]), at(0).snapshot(2, 2)];
        let then = |more: Observed| [&own[..], &[more]].concat();
        assert_holds(&mut DurableState::new(2), &then(at(0).trim(2)));
        assert_holds(&mut DurableState::new(2), &then(at(1).snapshot(2, 2)));
        assert_holds(&mut DurableState::new(2), &then(at(0).incarnation(2).restart_from(b(0, 0), 2, &[])));
        breaks(&then(at(0).trim(3)));
        breaks(&then(at(0).install(3, 3)));
        breaks(&then(at(0).install(1, 3)));
        breaks(&then(at(1).install(2, 2)));
        breaks(&then(at(1).trim(1)));
        breaks(&then(at(0).snapshot(3, 3)));
        breaks(&then(at(0).snapshot(1, 1)));
        breaks(&then(at(0).incarnation(2).restart_from(b(0, 0), 1, &[])));
        breaks(&then(at(0).incarnation(2).restart(b(0, 0), &[])));
        breaks(&then(at(1).incarnation(2).restart_from(b(0, 0), 3, &[])));
    }

    #[test]
    fn a_node_with_outdated_metadata_may_restart_with_an_older_snapshot_and_all_its_votes() {
        let outdated = || {
            let mut oracle = DurableState::new(1);
            oracle.may_lose_metadata_update(NodeId(0));
            oracle
        };
        let own = [at(0).accept(0, b(2, 1), 7), at(0).apply(0, 7, 1, &[]), at(0).snapshot(1, 1)];
        let then = |more: Observed| [&own[..], &[more]].concat();
        let whole = then(at(0).incarnation(2).restart(b(2, 1), &[(0, b(2, 1), 7)]));
        assert_holds(&mut outdated(), &whole);
        assert_breaks(&mut DurableState::new(1), "I22", &whole);
        assert_breaks(&mut outdated(), "I4", &then(at(0).incarnation(2).restart(b(2, 1), &[])));
        assert_breaks(&mut outdated(), "I22", &then(at(0).snapshot(0, 1)));
    }

    #[test]
    fn a_node_that_lost_its_state_must_preserve_what_it_received_since() {
        let known = [at(0).accept(0, b(2, 1), 7), at(1).apply(0, 7, 1, &[]), at(1).snapshot(1, 1)];
        let lost = [
            at(0).incarnation(2).amnesiac(),
            at(0).incarnation(2).restart(b(0, 0), &[]),
            at(0).incarnation(2).snapshot(1, 1),
            at(0).incarnation(3).amnesiac(),
        ];
        let struck = || {
            let mut oracle = DurableState::new(2);
            assert_holds(&mut oracle, &known);
            oracle.struck(NodeId(0));
            oracle
        };
        let then = |more: Observed| [&lost[..], &[more]].concat();
        assert_holds(&mut struck(), &then(at(0).incarnation(3).restart_from(b(0, 0), 1, &[])));
        assert_breaks(&mut struck(), "I22", &then(at(0).incarnation(3).restart(b(0, 0), &[])));
        assert_breaks(&mut struck(), "I4", &[at(0).incarnation(2).restart(b(0, 0), &[])]);

        // After a second damage, the node may have a snapshot of slots that it applied before, although it could not
        // report it.
        let mut oracle = struck();
        assert_holds(&mut oracle, &then(at(0).incarnation(3).apply(1, 7, 2, &[])));
        oracle.struck(NodeId(0));
        assert_holds(
            &mut oracle,
            &[at(0).incarnation(4).amnesiac(), at(0).incarnation(4).restart_from(b(0, 0), 2, &[])],
        );
    }
}
