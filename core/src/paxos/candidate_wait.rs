//! How long a voter waits for the candidate that it has promised.
//!
//! A candidate's prepares keep its voters from campaigning and from granting other pre-votes, so that a slow device can
//! complete the quorum. That quorum may never come: a voter whose device hangs still grants pre-votes, and promises can
//! be lost where shorter messages pass. The wait is therefore limited, and the voters can elect another node (I27).
//!
//! The wait begins only when the promise is sent. So a voter with a slow journal stays with the candidate, and refuses
//! the pre-votes of those that have stopped waiting.
//!
//! Successive waits double, up to 32 times the first. From the third one on, an election can take
//! longer than I27 allows.

use super::config::Config;
use super::{Ballot, Slot};
use crate::id::NodeId;
use crate::time::Instant;
use alloc::collections::BTreeMap;
use core::ops::Range;

/// The first wait for a node, in multiples of `election_max`.
const FIRST_WAIT: u64 = 2;
/// Limit of the backoff: no wait is longer than 2 to the power of this, times the first.
const MAX_DOUBLINGS: u32 = 5;

/// A voter's waits for candidates since there last was a leader.
#[derive(Default)]
pub(crate) struct CandidateWait {
    current: Option<AwaitedBallot>,
    /// How many waits each node has outlasted. Each doubles its next one, because phase 1 may just need that long.
    outlasted: BTreeMap<NodeId, u32>,
}

struct AwaitedBallot {
    ballot: Ballot,
    /// The end of the part of the votes with which the wait began.
    reported: Slot,
    since: Instant,
    /// Whether a prepare has arrived after the wait ended.
    is_outlasted: bool,
}

impl CandidateWait {
    /// Records that this node sent its promise of `ballot` with the votes in `slots`. A new ballot, or the next part of
    /// a long report, begins a new wait.
    pub(crate) fn note_promise(&mut self, now: Instant, ballot: Ballot, slots: Range<Slot>) {
        if let Some(wait) = &self.current {
            if wait.ballot == ballot && slots.start < wait.reported {
                return;
            }
            *self.outlasted.entry(wait.ballot.node()).or_default() += u32::from(wait.is_outlasted);
        }
        self.current = Some(AwaitedBallot { ballot, reported: slots.end, since: now, is_outlasted: false });
    }

    /// Records a prepare of the promised `ballot`. Returns whether it still defers other campaigns.
    pub(crate) fn note_prepare(&mut self, now: Instant, config: &Config, ballot: Ballot) -> bool {
        let Some(wait) = self.current.as_mut().filter(|wait| wait.ballot == ballot) else { return true };
        let doublings = self.outlasted.get(&ballot.node()).map_or(0, |count| MAX_DOUBLINGS.min(*count));
        wait.is_outlasted = wait.since + config.election_max.times(FIRST_WAIT << doublings) <= now;
        !wait.is_outlasted
    }

    /// Ends all waits, because there is a leader or another configuration.
    pub(crate) fn reset(&mut self) {
        // Every accept calls this, so the map is cleared only after a wait.
        if self.current.take().is_some() {
            self.outlasted.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{GroupId, PeerSet};

    /// Returns the remaining wait for `ballot` at `since`, in multiples of `election_max`.
    fn timeouts_waited(wait: &mut CandidateWait, since: Instant, ballot: Ballot) -> u64 {
        let config = Config::new(GroupId(0), PeerSet::first(3));
        let has_ended =
            |count: &u64| !wait.note_prepare(since + config.election_max.times(*count), &config, ballot);
        (0..1_000).find(has_ended).expect("the wait ends")
    }

    #[test]
    fn only_the_next_part_of_a_report_restarts_the_wait() {
        let (ballot, later) = (Ballot::new(1, NodeId(0)), Instant::from_nanos(60_000_000_000));
        let mut wait = CandidateWait::default();
        wait.note_promise(Instant::default(), ballot, Slot(0)..Slot(10));
        wait.note_promise(later, ballot, Slot(10)..Slot(20));
        assert_eq!(timeouts_waited(&mut wait, later, ballot), 2);

        let mut wait = CandidateWait::default();
        wait.note_promise(Instant::default(), ballot, Slot(0)..Slot(10));
        wait.note_promise(later, ballot, Slot(9)..Slot(20));
        assert_eq!(timeouts_waited(&mut wait, later, ballot), 0);
    }

    #[test]
    fn the_wait_for_one_node_doubles_five_times_and_leaves_that_for_others_alone() {
        let mut wait = CandidateWait::default();
        let mut promise = |round, node| {
            let ballot = Ballot::new(round, NodeId(node));
            wait.note_promise(Instant::default(), ballot, Slot(0)..Slot::END);
            timeouts_waited(&mut wait, Instant::default(), ballot)
        };
        assert_eq!([1, 2, 3, 4, 5, 6, 7].map(|round| promise(round, 0)), [2, 4, 8, 16, 32, 64, 64]);
        assert_eq!(promise(8, 1), 2);
    }
}
