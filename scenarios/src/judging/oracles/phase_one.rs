//! I6, the rule of phase 1: a leader proposes the value that the promises of its quorum require.
//!
//! The value must be that of the highest ballot among the votes that the quorum's promises report at the slot. The
//! leader may choose it freely only if they report none. The quorum must be a majority, each of its members must have
//! promised this ballot, and the leader must not propose below the slots that its prepare covered.
//!
//! A member may have promised one ballot in two incarnations, with different votes, and the observations
//! do not show which promise the leader counted. The oracle therefore checks whether the value follows from *some*
//! choice of one promise for each member.

use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::paxos::observe::VoteSeen;
use seedfast_core::paxos::{Ballot, Slot, ValueId};
use seedfast_core::{NodeId, PeerSet};
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

/// One promise.
struct ObservedPromise {
    /// The first slot that the promise covers.
    from: Slot,
    /// The reported votes, ordered by slot.
    votes: Vec<VoteSeen>,
}

#[derive(Default)]
struct BallotPromises {
    /// The lowest slot that a prepare of this ballot covered.
    from: Option<Slot>,
    /// The distinct promises of each node.
    reports: Vec<Vec<ObservedPromise>>,
}

/// The promises under every ballot.
pub struct PhaseOne {
    voters: PeerSet,
    stop_signs: Vec<ValueId>,
    rounds: BTreeMap<Ballot, BallotPromises>,
}

fn vote_at(report: &ObservedPromise, slot: Slot) -> Option<&VoteSeen> {
    let found = report.votes.binary_search_by_key(&slot, |vote| vote.slot);
    found.ok().map(|index| &report.votes[index])
}

fn ballot_at(report: &ObservedPromise, slot: Slot) -> Ballot {
    vote_at(report, slot).map_or(Ballot::ZERO, |vote| vote.ballot)
}

impl PhaseOne {
    /// Creates the oracle for a configuration with these voters.
    pub fn new(voters: PeerSet) -> Self {
        PhaseOne { voters, stop_signs: Vec::new(), rounds: BTreeMap::new() }
    }

    fn round(&mut self, ballot: Ballot) -> &mut BallotPromises {
        let nodes = self.voters.iter().last().map_or(0, |last| last.0 + 1);
        self.rounds.entry(ballot).or_insert_with(|| BallotPromises {
            from: None,
            reports: (0..nodes).map(|_| Vec::new()).collect(),
        })
    }

    fn propose(&mut self, by: By, ballot: Ballot, slot: Slot, value: ValueId, quorum: PeerSet) -> Verdict {
        let voters = self.voters;
        let short =
            |why: String| broken("I6", format!("{} proposed slot {slot} under {ballot} {why}", by.node));
        if quorum.and(voters) != quorum || quorum.len() < voters.majority() {
            return short(format!(
                "with promises of {quorum:?}, which is no majority of {} nodes",
                voters.len()
            ));
        }
        let Some(round) = self.rounds.get(&ballot) else {
            return short("but never prepared that ballot".into());
        };
        if round.from.is_none_or(|from| slot < from) {
            return short("but its prepare did not cover that slot".into());
        }
        // A promise that begins above the slot reports nothing about it.
        let reports = |node: NodeId| {
            round.reports[usize::from(node.0)].iter().filter(move |report| report.from <= slot)
        };
        if let Some(absent) = quorum.iter().find(|node| reports(*node).next().is_none()) {
            return short(format!("counting a promise that {absent} never sent"));
        }
        // Take for each member the lowest ballot that any of its promises reports at the slot. The highest of these is
        // a lower bound of the ballot that binds the leader.
        let least = quorum
            .iter()
            .map(|node| reports(node).map(|report| ballot_at(report, slot)).min().unwrap_or_default())
            .max()
            .unwrap_or_default();
        if least == Ballot::ZERO {
            return Ok(());
        }
        let obliged = quorum
            .iter()
            .flat_map(reports)
            .filter_map(|report| vote_at(report, slot))
            .filter(|vote| vote.ballot >= least);
        let (mut found, mut strongest) = (false, None::<&VoteSeen>);
        for vote in obliged {
            // A stop-sign with a later vote above it cannot have been decided, and leaves the choice free (C1).
            let is_later = |other: &VoteSeen| other.slot > slot && other.ballot > vote.ballot;
            let is_void = self.stop_signs.contains(&vote.value)
                && round.reports.iter().flatten().any(|report| report.votes.iter().any(is_later));
            found |= vote.value == value || is_void;
            strongest = strongest.filter(|best| best.ballot >= vote.ballot).or(Some(vote));
        }
        match strongest {
            Some(vote) if !found => short(format!(
                "with {:016x}, though its quorum {quorum:?} reported a vote for {:016x} under {}",
                value.0, vote.value.0, vote.ballot
            )),
            _ => Ok(()),
        }
    }
}

impl Oracle for PhaseOne {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        match *step {
            ProtocolStep::Prepare { ballot, from } => {
                let round = self.round(ballot);
                round.from = Some(round.from.map_or(from, |before| before.min(from)));
                Ok(())
            }
            ProtocolStep::Promise { ballot, from, votes } => {
                let reports = &mut self.round(ballot).reports[by.index()];
                let same = |report: &ObservedPromise| {
                    report.from == from && votes.iter().eq(report.votes.iter().copied())
                };
                if !reports.iter().any(same) {
                    let mut votes: Vec<VoteSeen> = votes.iter().collect();
                    votes.shared_sort_by_key(|vote| vote.slot);
                    reports.push(ObservedPromise { from, votes });
                }
                Ok(())
            }
            ProtocolStep::StopSign { value, .. } => {
                self.stop_signs.push(value);
                Ok(())
            }
            ProtocolStep::Propose { ballot, slot, value, quorum, .. } => {
                self.propose(by, ballot, slot, value, quorum)
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    const B: Ballot = b(5, 0);

    fn breaks(story: &[Observed]) {
        assert_breaks(&mut PhaseOne::new(PeerSet::first(3)), "I6", story);
    }

    #[test]
    fn the_highest_reported_vote_binds_and_an_open_slot_is_free() {
        let story = [
            at(0).prepare(B, 1),
            at(0).promise(B, &[(1, b(2, 1), 7)]),
            at(1).promise(B, &[(1, b(3, 2), 8)]),
            at(1).promise(b(9, 2), &[]),
            at(0).propose(B, 1, 8, &[0, 1], &[]),
            at(0).propose(B, 2, 9, &[0, 1], &[]),
        ];
        assert_holds(&mut PhaseOne::new(PeerSet::first(3)), &story);
    }

    #[test]
    fn a_node_that_promised_twice_may_have_been_counted_either_way() {
        let steps = [
            at(0).prepare(B, 0),
            at(0).promise(B, &[]),
            at(1).promise(B, &[]),
            at(1).incarnation(2).promise(B, &[(0, b(1, 1), 7)]),
        ];
        for value in [7, 8] {
            let mut story = steps.to_vec();
            story.push(at(0).propose(B, 0, value, &[0, 1], &[]));
            assert_holds(&mut PhaseOne::new(PeerSet::first(3)), &story);
        }
    }

    #[test]
    fn a_value_that_ignores_a_reported_vote_is_caught() {
        let steps = [at(0).prepare(B, 0), at(0).promise(B, &[]), at(1).promise(B, &[(0, b(1, 1), 7)])];
        let mut story = steps.to_vec();
        story.push(at(0).propose(B, 0, 9, &[0, 1], &[]));
        breaks(&story);
        let lower = [
            at(0).prepare(B, 0),
            at(0).promise(B, &[(0, b(2, 2), 8)]),
            at(1).promise(B, &[(0, b(1, 1), 7)]),
            at(0).propose(B, 0, 7, &[0, 1], &[]),
        ];
        breaks(&lower);
    }

    #[test]
    fn an_incomplete_quorum_and_one_with_other_promises_are_caught() {
        let start = at(0).prepare(B, 0);
        let own = at(0).promise(B, &[]);
        breaks(&[start.clone(), own.clone(), at(0).propose(B, 0, 7, &[0], &[])]);
        breaks(&[start.clone(), own.clone(), at(0).propose(B, 0, 7, &[0, 1], &[])]);
        let other = at(1).promise(b(4, 1), &[]);
        breaks(&[start.clone(), own.clone(), other, at(0).propose(B, 0, 7, &[0, 1], &[])]);
        breaks(&[own.clone(), at(1).promise(B, &[]), at(0).propose(B, 0, 7, &[0, 1], &[])]);
        let behind = at(1).promise_from(B, 1, &[]);
        breaks(&[start.clone(), own.clone(), behind, at(0).propose(B, 0, 7, &[0, 1], &[])]);
        let above = at(0).prepare(B, 5);
        breaks(&[above, own, at(1).promise(B, &[]), at(0).propose(B, 4, 7, &[0, 1], &[])]);
    }
}
