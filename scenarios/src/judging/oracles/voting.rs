//! I33, redundancy lasts: every voter that is not impaired votes again within the bound, while clients continue to
//! write. A group in which one replica only learns what the others decide serves clients just as well, but the next
//! failure stops it. A leader that is impaired itself, and perhaps reaches only a quorum, excuses every node.

use super::{By, Oracle, ProtocolStep, Verdict, broken};
use crate::deadlines::Deadlines;
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Instant, PeerSet};

/// A time in which slots are decided without a node's vote.
#[derive(Clone, Copy)]
struct MissedVotes {
    /// The time of the first such decision.
    since: Instant,
    /// The number of commands executed by then.
    commands: u64,
    /// When a new slot was first decided at least half the bound later. Until then the node owes no vote: it may have
    /// been starting or catching up during the last writes.
    chance: Option<Instant>,
}

/// Records since when each node has not voted.
pub struct Voting {
    deadlines: Deadlines,
    /// Number of commands executed so far, which bounds the size of a state transfer.
    served: u64,
    /// For each node, the decisions after its last vote.
    silent: Vec<Option<MissedVotes>>,
    /// The highest decided slot.
    newest: Option<Slot>,
    /// For each node, its latest ballot and the highest slot in which it voted for that. Proposals arrive in any order.
    voted: Vec<Option<(Ballot, Slot)>>,
    /// The leader with the highest ballot. Late promises can elect one with a lower ballot afterwards.
    pub(super) leader: PeerSet,
    ballot: Ballot,
}

impl Voting {
    /// Creates the oracle for a group of `nodes` replicas.
    pub fn new(nodes: usize, deadlines: Deadlines) -> Self {
        Voting {
            deadlines,
            served: 0,
            silent: vec![None; nodes],
            newest: None,
            voted: vec![None; nodes],
            leader: PeerSet::EMPTY,
            ballot: Ballot::ZERO,
        }
    }

    /// Restarts the bound, because a fault or an impairment began or ended.
    pub fn disturbed(&mut self) {
        self.silent.fill(None);
    }

    /// Counts `commands` more executed commands.
    pub fn served(&mut self, commands: u64) {
        self.served += commands;
    }

    /// Checks at time `at`, whenever a client takes a turn. `impaired` are the nodes with an impairment, and
    /// `is_excused` returns whether a node need not vote.
    ///
    /// # Errors
    /// I33 if a node has not voted within the bound, although new slots were still decided after half of it.
    pub fn look(&mut self, at: Instant, impaired: PeerSet, is_excused: impl Fn(usize) -> bool) -> Verdict {
        if self.leader.iter().any(|leader| impaired.contains(leader)) {
            self.disturbed();
        }
        for (node, silent) in self.silent.iter().enumerate() {
            let Some(MissedVotes { since, commands, chance: Some(chance) }) = *silent else { continue };
            if at > chance + self.deadlines.converged(commands).over(2) && !is_excused(node) {
                let silent = at.since(since);
                return broken(
                    "I33",
                    format!("n{node} has not voted for {silent}, while slots were decided"),
                );
            }
        }
        Ok(())
    }
}

impl Oracle for Voting {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        match step {
            ProtocolStep::Accept { vote } => {
                self.silent[by.index()] = None;
                self.voted[by.index()] = self.voted[by.index()].max(Some((vote.ballot, vote.slot)));
            }
            ProtocolStep::Restart { .. } => self.silent[by.index()] = None,
            ProtocolStep::Leader { ballot } if *ballot > self.ballot => {
                (self.leader, self.ballot) = (PeerSet::one(by.node), *ballot)
            }
            ProtocolStep::Decide { slot, .. } => {
                let is_new = self.newest < Some(*slot);
                self.newest = self.newest.max(Some(*slot));
                // The decision of a slot follows its votes. If no later one does, the group is idle.
                for (silent, voted) in self.silent.iter_mut().zip(&self.voted) {
                    if voted.is_none_or(|(_, highest)| highest < *slot) {
                        let missed = silent.get_or_insert(MissedVotes {
                            since: by.at,
                            commands: self.served,
                            chance: None,
                        });
                        if is_new && by.at >= missed.since + self.deadlines.converged(missed.commands).over(2)
                        {
                            missed.chance.get_or_insert(by.at);
                        }
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use seedfast_core::NodeId;
    use seedfast_core::paxos::Ballot;

    const BALLOT: Ballot = Ballot::new(1, NodeId(0));

    #[test]
    fn a_node_that_voted_in_the_last_slot_owes_no_vote() {
        let mut voting = Voting::new(1, DEADLINES);
        assert_holds(
            &mut voting,
            &[at(0).accept(5, BALLOT, 7), at(0).accept(4, BALLOT, 6), at(0).decide(5, 7)],
        );
        assert_eq!(voting.look(second(60), PeerSet::EMPTY, |_| false), Ok(()));
    }

    #[test]
    fn a_node_that_only_learns_is_caught_unless_it_is_excused() {
        let mut voting = Voting::new(2, DEADLINES);
        assert_holds(
            &mut voting,
            &[
                at(0).leader(BALLOT),
                at(0).after_millis(1_000).decide(5, 7),
                at(0).after_millis(5_000).accept(6, BALLOT, 8),
                at(0).after_millis(5_000).decide(6, 8),
            ],
        );
        let mut look =
            |seconds, impaired, excused| voting.look(second(seconds), impaired, |node| Some(node) == excused);
        assert_eq!(look(9, PeerSet::EMPTY, None), Ok(()));
        let violation = look(10, PeerSet::EMPTY, None).unwrap_err();
        assert_eq!(violation.invariant, "I33");
        assert!(violation.what.starts_with("n1 has not voted for 9.000s"), "{}", violation.what);
        assert_eq!(look(10, PeerSet::EMPTY, Some(1)), Ok(()));
        assert_eq!(look(10, PeerSet::one(NodeId(0)), None), Ok(()), "the leader is impaired");
        assert_eq!(look(10, PeerSet::EMPTY, None), Ok(()), "the bound started again");
    }

    #[test]
    fn a_node_that_missed_the_last_writes_owes_a_vote_only_some_time_after_the_next() {
        let mut voting = Voting::new(2, DEADLINES);
        let story = [at(0).after_millis(1_000).decide(5, 7), at(1).after_millis(8_000).decide(5, 7)];
        assert_holds(&mut voting, &story);
        assert_eq!(voting.look(second(60), PeerSet::EMPTY, |_| false), Ok(()));
        assert_holds(&mut voting, &[at(0).after_millis(60_000).decide(6, 8)]);
        assert_eq!(voting.look(second(64), PeerSet::EMPTY, |_| false), Ok(()));
        assert_eq!(voting.look(second(65), PeerSet::EMPTY, |_| false).unwrap_err().invariant, "I33");
    }

    #[test]
    fn a_vote_is_due_only_after_a_decision_and_later_in_a_larger_state() {
        let mut voting = Voting::new(2, DEADLINES);
        assert_eq!(voting.look(second(60), PeerSet::EMPTY, |_| false), Ok(()), "nothing was decided");
        voting.served(1_000);
        let story = [at(0).after_millis(1_000).decide(5, 7), at(0).after_millis(9_000).decide(6, 8)];
        assert_holds(&mut voting, &story);
        let mut look = |seconds| voting.look(second(seconds), PeerSet::EMPTY, |_| false);
        assert_eq!(look(17), Ok(()), "the transfer takes ten seconds");
        assert_eq!(look(18).unwrap_err().invariant, "I33");
    }
}
