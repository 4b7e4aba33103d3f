//! I39, remote votes are reported: a vote that a leader counted from the completion of a one-sided write is in every
//! promise of a higher ballot that its voter makes. The completion may arrive after the promise, so both are kept.
//!
//! Promises cover only the last few slots. The voter's whole log is therefore checked too, whenever it has closed its
//! region. A report may lack a vote if it begins above its slot, or if another value is decided there.

use super::step::Votes;
use super::{By, ProtocolStep, Verdict, broken};
use seedfast_core::NodeId;
use seedfast_core::paxos::observe::VoteSeen;
use seedfast_core::paxos::{Ballot, Slot, ValueId};

/// A promise, or the log after a region was closed.
struct VoteReport {
    node: NodeId,
    /// It has to contain the votes of lower ballots, and those of this ballot from the grants up to this number.
    covers: (Ballot, u64),
    from: Slot,
    votes: Vec<VoteSeen>,
}

struct CountedVote {
    voter: NodeId,
    grant: u64,
    vote: VoteSeen,
}

/// The remote votes and the reports of one configuration.
#[derive(Default)]
pub struct RemoteVotes {
    counted: Vec<CountedVote>,
    reports: Vec<VoteReport>,
}

impl VoteReport {
    fn check(&self, counted: &CountedVote, decided: &mut impl FnMut(Slot) -> Option<ValueId>) -> Verdict {
        let CountedVote { voter, grant, vote: VoteSeen { slot, ballot, value } } = *counted;
        let is_owed = self.node == voter && (ballot, grant) <= self.covers && slot >= self.from;
        if !is_owed
            || self.votes.iter().any(|reported| reported.slot == slot && reported.ballot >= ballot)
            || decided(slot).is_some_and(|decided| decided != value)
        {
            return Ok(());
        }
        let report = match self.covers {
            (promised, 0) => format!("its promise of {promised}"),
            _ => "its log after closing the region".into(),
        };
        broken(
            "I39",
            format!("the leader of {ballot} counted a vote of {voter} at slot {slot}, which {report} lacks"),
        )
    }
}

impl RemoteVotes {
    /// Judges a step. `decided` returns the value that is decided at a slot, if there is one.
    ///
    /// # Errors
    /// I39 if a report lacks a vote.
    pub fn see(
        &mut self,
        by: By,
        step: &ProtocolStep<'_>,
        mut decided: impl FnMut(Slot) -> Option<ValueId>,
    ) -> Verdict {
        let report = |covers, from, votes: Votes<'_>| VoteReport {
            node: by.node,
            covers,
            from,
            votes: votes.iter().collect(),
        };
        let report = match *step {
            ProtocolStep::Promise { ballot, from, votes } => report((ballot, 0), from, votes),
            ProtocolStep::RegionClosed { ballot, grant, first, votes } => {
                report((ballot, grant), first, votes)
            }
            ProtocolStep::RemoteVote { voter, grant, vote } => {
                let counted = CountedVote { voter, grant, vote };
                self.reports.iter().try_for_each(|report| report.check(&counted, &mut decided))?;
                self.counted.push(counted);
                return Ok(());
            }
            _ => return Ok(()),
        };
        self.counted.iter().try_for_each(|counted| report.check(counted, &mut decided))?;
        self.reports.push(report);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    /// Whether the story holds if `decided` is decided at every slot.
    fn holds(story: &[Observed], decided: Option<u64>) -> bool {
        let mut oracle = RemoteVotes::default();
        feed(story, |by, step| oracle.see(by, step, |_| decided.map(ValueId))).is_ok()
    }

    #[test]
    fn a_closed_region_leaves_the_votes_of_its_grants_in_the_log() {
        let vote = at(0).remote_vote(1, 3, b(1, 0), 7);
        assert!(!holds(&[vote.clone(), at(1).region_closed(b(1, 0), 5)], None));
        assert!(holds(&[at(1).region_closed(b(1, 0), 4), vote], None));
    }

    #[test]
    fn a_promise_must_report_a_counted_vote_whichever_is_observed_first() {
        let (vote, silent) = (at(0).remote_vote(1, 3, b(1, 0), 7), at(1).promise(b(2, 2), &[]));
        assert!(
            !holds(&[vote.clone(), silent.clone()], None) && !holds(&[silent.clone(), vote.clone()], None)
        );
        assert!(!holds(&[vote.clone(), silent.clone()], Some(7)) && holds(&[vote.clone(), silent], Some(8)));
        let excused = [
            at(1).promise(b(2, 2), &[(3, b(1, 0), 7)]),
            at(1).promise_from(b(2, 2), 4, &[]),
            at(1).promise(b(1, 0), &[]),
            at(2).promise(b(2, 2), &[]),
        ];
        assert!(excused.into_iter().all(|promise| holds(&[vote.clone(), promise], None)));
    }
}
