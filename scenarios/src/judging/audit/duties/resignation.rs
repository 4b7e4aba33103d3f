//! With each heartbeat timer a leader sends a heartbeat, or gives way to a node that would do better (I28).

use super::super::term::TermRecord;
use super::copies::CopyDuties;
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::kind;
use seedfast_core::{Duration, Instant};

/// The evidence of one term that the leader's device or its quorum is too slow.
#[derive(Default)]
pub(super) struct ResignationDuties {
    /// The decided prefix, and the last heartbeat at which it had grown or no slot was open.
    progress: (Slot, Instant),
    /// Whether one of the leader's votes was much later than those of the others.
    has_lagged: bool,
}

impl ResignationDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>, term: &TermRecord, votes: &CopyDuties) -> Verdict {
        let (now, timeout, decided) = (turn.now, turn.config.election_max, turn.after.decided);

        self.has_lagged |=
            votes.lags.iter().any(|lag| *lag >= turn.config.heartbeat.max(votes.usual.times(2)));
        if turn.before.leads.is_none() {
            self.progress = (decided, now);
        }
        if !turn.is_timer(Timer::Heartbeat) {
            return Ok(());
        }
        require!(
            "I42",
            turn.sends(kind::HEARTBEAT) || turn.peers().is_empty(),
            "a leader sends no heartbeat"
        );
        require!(
            "I28",
            !is_outpaced(turn, votes),
            "a leader stays although its votes are far behind those of the others"
        );
        if term.next <= decided || self.progress.0 != decided {
            self.progress = (decided, now);
        }
        let mut is_any_silent = false;
        for peer in turn.peers().iter() {
            let silence = now.since(term.last_reply(peer));
            require!(
                "I42",
                turn.replica.silence_of(peer) == Some(silence),
                "the leader does not report that {peer} has been silent for {silence}"
            );
            is_any_silent |= silence >= timeout;
        }
        let patience = timeout.times(4).max(votes.usual.max(turn.device.longest_wait).times(8));
        let is_stuck = is_any_silent && self.progress.1 + patience <= now && !turn.device.has_failed;
        require!(
            "I27",
            !is_stuck,
            "a leader that does not reach all voters stays after {patience} without a decision"
        );
        Ok(())
    }

    /// Judges the turn in which the term ends.
    pub(super) fn judge_end(&self, turn: &DutyTurn<'_>, votes: &CopyDuties) -> Verdict {
        if turn.has_probe("leader-without-votes") {
            let waited = turn.now.since(self.progress.1);
            require!(
                "I29",
                self.progress.0 == turn.after.decided
                    && waited >= turn.config.election_max.times(4).max(votes.usual.times(8)),
                "a leader resigns after only {waited} without a decision"
            );
        } else if turn.has_probe("leader-with-slow-device") {
            let hangs = turn.replica.is_stalled(turn.config.election_max.times(2).max(votes.usual.times(4)));
            let is_slow = is_outpaced(turn, votes) || hangs || self.has_lagged;
            require!("I29", is_slow, "a leader resigns although its device is as fast as the others");
        }
        Ok(())
    }
}

fn is_outpaced(turn: &DutyTurn<'_>, votes: &CopyDuties) -> bool {
    let lag = votes.outpaced.first().map_or(Duration::ZERO, |(_, since)| turn.now.since(*since));
    lag >= turn.config.election_max.max(votes.usual).times(2)
}
