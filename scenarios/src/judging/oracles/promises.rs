//! I8, truthful promises: a promise reports every vote that its node announced at the requested slots, under the
//! announced ballot or a higher one.
//!
//! A promise may begin above the requested slot, and states its first slot. This happens when the node has trimmed the
//! slots below, because a snapshot replaces them (I22). A candidate that requested a lower slot does not count the
//! promise for the trimmed slots (I6).

use super::by_slot::BySlot;
use super::step::Votes;
use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_sim::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Default)]
struct Announced {
    /// The ballot of the latest vote that the node announced; [`Ballot::ZERO`] if there is none.
    ballot: Ballot,
    /// The number of the last checked promise that reported this slot, and the ballot that it reported.
    checked: u32,
    reported: Ballot,
}

/// The votes of every node, and the slots that every ballot requested.
pub struct TruthfulPromises {
    votes: Vec<BySlot<Announced>>,
    /// The first slot that each node has not trimmed.
    trimmed: Vec<Slot>,
    /// For each ballot, the first slots of its prepares. A long promise is sent in parts, each requested by a prepare
    /// of its own.
    asked: BTreeMap<Ballot, BTreeSet<Slot>>,
    checks: u32,
    /// The first slot of the next configuration. Votes from there on are void, and need not be reported.
    end: Slot,
}

impl TruthfulPromises {
    /// Creates the oracle for `nodes` nodes.
    pub fn new(nodes: usize) -> Self {
        let votes = (0..nodes).map(|_| BySlot::default()).collect();
        let trimmed = vec![Slot(0); nodes];
        TruthfulPromises { votes, trimmed, asked: BTreeMap::new(), checks: 0, end: Slot::END }
    }

    /// Records that the next configuration begins at `first`, and returns its oracle.
    pub fn end_at(&mut self, first: Slot) -> Self {
        self.end = first;
        TruthfulPromises { trimmed: self.trimmed.clone(), ..TruthfulPromises::new(self.votes.len()) }
    }

    fn promise(&mut self, by: By, ballot: Ballot, from: Slot, votes: Votes<'_>) -> Verdict {
        let Some(asked) = self.asked.get(&ballot) else {
            return broken(
                "I8",
                format!("{} promised ballot {ballot}, for which no node sent a prepare", by.node),
            );
        };
        // A promise that reports more slots than requested hides nothing.
        let Some(&asked) = asked.range(..=from).next_back().or(asked.first()) else { return Ok(()) };
        self.checks += 1;
        let announced = &mut self.votes[by.index()];
        for vote in votes.iter() {
            let entry = announced.at(vote.slot);
            entry.checked = self.checks;
            entry.reported = vote.ballot;
        }
        // A vote under the promised ballot itself is a proposal of that ballot's leader, so a repeated promise need not
        // report it.
        let trimmed = self.trimmed[by.index()];
        let forgotten = |slot| slot < from && from <= trimmed;
        let hidden = self.votes[by.index()].from(asked).find(|(slot, entry)| {
            entry.ballot > Ballot::ZERO
                && entry.ballot < ballot
                && (entry.checked != self.checks || entry.reported < entry.ballot)
                && !forgotten(*slot)
                && *slot < self.end
        });
        match hidden {
            None => Ok(()),
            Some((slot, entry)) => broken(
                "I8",
                format!(
                    "{} had voted at slot {slot} under {}, but its promise of {ballot} lacks the vote",
                    by.node, entry.ballot
                ),
            ),
        }
    }
}

impl Oracle for TruthfulPromises {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        match *step {
            ProtocolStep::Prepare { ballot, from } => {
                self.asked.entry(ballot).or_default().insert(from);
                Ok(())
            }
            ProtocolStep::Accept { vote } => {
                let entry = self.votes[by.index()].at(vote.slot);
                entry.ballot = entry.ballot.max(vote.ballot);
                Ok(())
            }
            ProtocolStep::Promise { ballot, from, votes } => self.promise(by, ballot, from, votes),
            ProtocolStep::Trim { below: slot } | ProtocolStep::Restart { first: slot, .. } => {
                let trimmed = &mut self.trimmed[by.index()];
                *trimmed = slot.max(*trimmed);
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

    const B: Ballot = b(5, 1);

    #[test]
    fn a_promise_that_reports_every_requested_vote_passes() {
        let story = [
            at(0).accept(0, b(1, 1), 6),
            at(0).accept(1, b(1, 1), 7),
            at(0).accept(2, b(2, 2), 8),
            at(1).prepare(B, 1),
            at(0).promise(B, &[(1, b(1, 1), 7), (2, b(2, 2), 8)]),
            at(0).accept(3, B, 9),
            at(0).promise(B, &[(1, b(1, 1), 7), (2, b(2, 2), 8)]),
        ];
        assert_holds(&mut TruthfulPromises::new(2), &story);
    }

    #[test]
    fn a_promise_may_leave_out_trimmed_slots_if_it_begins_after_them() {
        let late = |trimmed: Observed, from: u64| {
            let vote = at(0).accept(1, b(2, 2), 7);
            [vote, at(1).prepare(B, 0), trimmed, at(0).promise_from(B, from, &[])]
        };
        assert_holds(&mut TruthfulPromises::new(2), &late(at(0).trim(2), 2));
        assert_holds(&mut TruthfulPromises::new(2), &late(at(0).incarnation(2).restart_from(B, 2, &[]), 2));
        assert_breaks(&mut TruthfulPromises::new(2), "I8", &late(at(0).trim(2), 1));
        assert_breaks(&mut TruthfulPromises::new(2), "I8", &late(at(0).trim(1), 2));
        assert_breaks(&mut TruthfulPromises::new(2), "I8", &late(at(1).trim(2), 2));
    }

    #[test]
    fn a_missing_vote_an_older_vote_and_a_promise_without_a_prepare_are_caught() {
        let (vote, prepare) = (at(0).accept(1, b(2, 2), 7), at(1).prepare(B, 1));
        let breaks = |story: &[Observed]| assert_breaks(&mut TruthfulPromises::new(2), "I8", story);
        breaks(&[vote.clone(), prepare.clone(), at(0).promise(B, &[])]);
        breaks(&[vote.clone(), prepare.clone(), at(0).promise(B, &[(1, b(1, 1), 6)])]);
        breaks(&[vote, prepare, at(0).incarnation(2).promise(B, &[])]);
        breaks(&[at(0).promise(B, &[])]);
    }
}
