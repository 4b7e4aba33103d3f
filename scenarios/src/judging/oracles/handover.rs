//! I28, a leader must be able to write: a leader whose own votes do not become durable steps down.
//!
//! A quorum decides without the leader's vote, so nothing else would end its leadership. Its journal cannot be trimmed,
//! however, and once the journal is full the leader refuses every command.

use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::paxos::Slot;
use seedfast_core::{Duration, Instant};
use std::collections::VecDeque;

/// Tracks, for each leader, which of its own votes are not durable yet.
pub struct Handover {
    bound: Duration,
    /// For each node, the slots that it proposed as leader and when, until its own vote there is durable.
    votes: Vec<VecDeque<(Slot, Instant)>>,
}

impl Handover {
    /// Creates the oracle for `nodes` nodes: a leader's own vote may take up to `bound` to become durable.
    pub fn new(nodes: usize, bound: Duration) -> Self {
        Handover { bound, votes: vec![VecDeque::new(); nodes] }
    }

    /// Restarts the bound at `at` for every pending vote.
    pub fn disturbed(&mut self, at: Instant) {
        self.votes.iter_mut().flatten().for_each(|(_, since)| *since = at);
    }

    /// Records that the process of a node ended.
    pub fn down(&mut self, node: usize) {
        self.votes[node].clear();
    }

    /// Checks at time `at`, whenever a client takes a turn.
    ///
    /// # Errors
    /// I28 if a leader's vote has been pending for longer than the bound.
    pub fn look(&self, at: Instant) -> Verdict {
        for (node, votes) in self.votes.iter().enumerate() {
            if let Some((slot, since)) = votes.front().filter(|(_, since)| at > *since + self.bound) {
                let waited = at.since(*since);
                let what = format!(
                    "n{node} still leads, but its own vote at slot {slot} is not durable after {waited}"
                );
                return broken("I28", what);
            }
        }
        Ok(())
    }
}

impl Oracle for Handover {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        let votes = &mut self.votes[by.index()];
        match step {
            ProtocolStep::Propose { slot, .. } => votes.push_back((*slot, by.at)),
            // Votes become durable in the order in which they were cast.
            ProtocolStep::Accept { vote } => {
                while votes.front().is_some_and(|(slot, _)| *slot <= vote.slot) {
                    votes.pop_front();
                }
            }
            ProtocolStep::Leader { .. } | ProtocolStep::StepDown { .. } | ProtocolStep::Halt { .. } => {
                votes.clear()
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

    const BOUND: Duration = Duration::from_secs(6);

    fn leads() -> Handover {
        let mut handover = Handover::new(3, BOUND);
        let story = [
            at(0).leader(b(1, 0)),
            at(0).propose(b(1, 0), 0, 7, &[0, 1], &[]),
            at(0).after_millis(1_000).propose(b(1, 0), 1, 8, &[0, 1], &[]),
            at(1).after_millis(1_001).accept(1, b(1, 0), 8),
        ];
        assert_holds(&mut handover, &story);
        handover
    }

    #[test]
    fn a_leader_whose_vote_does_not_become_durable_is_caught() {
        let mut handover = leads();
        assert_eq!(handover.look(second(6)), Ok(()));
        assert_eq!(handover.look(second(7)).unwrap_err().invariant, "I28");
        assert_holds(&mut handover, &[at(0).accept(0, b(1, 0), 7)]);
        assert_eq!(handover.look(second(7)), Ok(()), "the next vote is more recent");
        assert!(handover.look(second(8)).unwrap_err().what.contains("slot 1"));
        handover.disturbed(second(8));
        assert_eq!(handover.look(second(14)), Ok(()));
        assert_eq!(handover.look(second(15)).unwrap_err().invariant, "I28");
    }

    #[test]
    fn a_leader_that_stepped_down_crashed_or_wrote_its_vote_passes() {
        let mut stepped = leads();
        assert_holds(&mut stepped, &[at(0).step_down(b(1, 0))]);
        let mut wrote = leads();
        assert_holds(&mut wrote, &[at(0).accept(1, b(1, 0), 8)]);
        let mut died = leads();
        died.down(0);
        for handover in [stepped, wrote, died] {
            assert_eq!(handover.look(second(60)), Ok(()));
        }
    }
}
