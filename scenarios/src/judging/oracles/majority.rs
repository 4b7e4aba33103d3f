//! I10, the rule of decision: a majority accepted a value under one ballot before any node reports it as decided.

use super::by_slot::BySlot;
use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::PeerSet;
use seedfast_core::paxos::{Ballot, Slot, ValueId};

struct VoteCount {
    ballot: Ballot,
    value: ValueId,
    voters: PeerSet,
}

#[derive(Default)]
struct SlotVotes {
    tallies: Vec<VoteCount>,
    proven: Option<ValueId>,
}

/// The nodes that voted, for each slot and ballot.
pub struct Majority {
    slots: BySlot<SlotVotes>,
    quorum: usize,
}

impl Majority {
    /// Creates the oracle for a group of `nodes` voters.
    pub fn new(nodes: usize) -> Self {
        Majority { slots: BySlot::default(), quorum: PeerSet::first(nodes).majority() }
    }

    /// The value that a node has reported as decided at `slot`, if any.
    pub fn proven(&mut self, slot: Slot) -> Option<ValueId> {
        self.slots.at(slot).proven
    }

    fn decided(&mut self, by: By, slot: Slot, value: ValueId) -> Verdict {
        let at = self.slots.at(slot);
        if at.proven == Some(value) {
            return Ok(());
        }
        if at.tallies.iter().any(|tally| tally.value == value && tally.voters.len() >= self.quorum) {
            at.proven = Some(value);
            return Ok(());
        }
        let most =
            at.tallies.iter().filter(|tally| tally.value == value).map(|tally| tally.voters.len()).max();
        broken(
            "I10",
            format!(
                "{} decided {:016x} at slot {slot} with {} votes under one ballot; a quorum has {}",
                by.node,
                value.0,
                most.unwrap_or(0),
                self.quorum
            ),
        )
    }
}

impl Oracle for Majority {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        match *step {
            ProtocolStep::Accept { vote } => {
                let tallies = &mut self.slots.at(vote.slot).tallies;
                let known = |tally: &&mut VoteCount| tally.ballot == vote.ballot && tally.value == vote.value;
                match tallies.iter_mut().rev().find(known) {
                    Some(tally) => tally.voters = tally.voters.with(by.node),
                    None => tallies.push(VoteCount {
                        ballot: vote.ballot,
                        value: vote.value,
                        voters: PeerSet::one(by.node),
                    }),
                }
                Ok(())
            }
            ProtocolStep::Decide { slot, value } | ProtocolStep::Apply { slot, value, .. } => {
                self.decided(by, slot, value)
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    #[test]
    fn a_majority_under_one_ballot_decides() {
        let story = [
            at(0).accept(0, b(1, 0), 7),
            at(1).accept(0, b(1, 0), 7),
            at(0).decide(0, 7),
            at(2).decide(0, 7),
            at(2).apply(0, 7, 1, &[]),
        ];
        assert_holds(&mut Majority::new(3), &story);
    }

    #[test]
    fn a_minority_a_repeated_vote_and_votes_under_different_ballots_do_not_decide() {
        let breaks = |story: &[Observed]| assert_breaks(&mut Majority::new(3), "I10", story);
        breaks(&[at(0).accept(0, b(1, 0), 7), at(0).decide(0, 7)]);
        breaks(&[
            at(0).accept(0, b(1, 0), 7),
            at(0).incarnation(2).accept(0, b(1, 0), 7),
            at(0).decide(0, 7),
        ]);
        breaks(&[at(0).accept(0, b(1, 0), 7), at(1).accept(0, b(2, 1), 7), at(0).decide(0, 7)]);
        breaks(&[at(0).accept(0, b(1, 0), 7), at(1).accept(1, b(1, 0), 7), at(0).decide(0, 7)]);
    }
}
