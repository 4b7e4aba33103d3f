//! When a read can be answered: at the leader once a round has confirmed it, and at a follower once a read index shows
//! that its state is recent enough, or none can be expected.

use super::super::SLACK;
use super::super::term::TermRecord;
use super::turn::DutyTurn;
use seedfast_core::client::Verb;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::wire::{Message, kind};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Input, Instant, SessionId};
use seedfast_sim::Violation;
use std::collections::VecDeque;

/// The reads that wait at a leader.
#[derive(Default)]
pub(super) struct LeaderReadDuties {
    /// The index of each, and unless it has a lease, the last round before it.
    pub(super) waiting: VecDeque<(Slot, Option<u64>)>,
}

impl LeaderReadDuties {
    /// Returns whether a read is left that could be answered.
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>, term: &TermRecord) -> Result<bool, Violation> {
        for observed in &turn.messages.observed {
            match *observed {
                Observation::Ask { index, round, .. } => {
                    let is_outdated = turn.replica.is_outdated(turn.request().map(|request| request.payload));
                    let waits = turn.has_probe("read-waited-for-time");
                    require!(
                        "I43",
                        "needless-wait",
                        is_outdated || !waits || !turn.has_caught_up(),
                        "a read waits for a time that changes nothing"
                    );
                    require!(
                        "I35",
                        "leader-expiry",
                        waits || !is_outdated || !turn.has_room_for_a_batch(),
                        "a read whose reply has changed with time does not wait for a slot"
                    );
                    self.waiting.push_back((
                        if waits { term.next.max(index).next() } else { index },
                        (round > 0).then_some(term.round),
                    ));
                    require!(
                        "I18",
                        "waiting-reads",
                        self.waiting.len() <= turn.config.waiting as usize,
                        "too many reads wait at the leader"
                    );
                }
                Observation::Read { .. } => {
                    let (index, _) = self.waiting.pop_front().unwrap_or_default();
                    require!(
                        "I35",
                        "read-after-expiry",
                        index <= turn.after.applied,
                        "a read is served before slot {index} is reached"
                    );
                }
                _ => {}
            }
        }
        // A single voter sends no heartbeats, and confirms its reads at the end of the burst.
        let is_alone = turn.peers().is_empty();
        if turn.ends_burst() && !is_alone {
            let lacks_round = self.waiting.iter().any(|(_, earlier)| *earlier == Some(term.round));
            require!("I42", "read-round", !lacks_round, "no round begins for a read");
        }
        let is_confirmed = |earlier| {
            turn.is_quorum(term.peers_with(|peer| peer.round > earlier)) && (!is_alone || turn.ends_burst())
        };
        Ok(self
            .waiting
            .front()
            .is_some_and(|(index, earlier)| *index <= turn.after.applied && earlier.is_none_or(is_confirmed)))
    }
}

/// A read that allows for some staleness.
pub(super) struct BoundedRead {
    name: (SessionId, u64),
    arrived: Instant,
    /// The state has to be more recent than this.
    needs: Instant,
}

/// The reads that wait at a follower, and how recent its state is known to be.
#[derive(Default)]
pub(super) struct FollowerReadDuties {
    pub(super) waiting: Vec<BoundedRead>,
    /// By how much the clock in grants is ahead of the local one.
    offset: Option<u64>,
    /// The oldest read index that is not reached, and the time of its grant.
    pending: Option<(Slot, Instant)>,
    current: Instant,
    /// The last ballot whose leader has replied to a grant.
    leased: Ballot,
}

impl FollowerReadDuties {
    /// Returns whether a read is left that could be answered.
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Result<bool, Violation> {
        self.note_indexes(turn);
        let replies_twice = turn.after.promised == self.leased
            && turn.sends(kind::LEASE_GRANT)
            && turn.sends(kind::HEARTBEAT_REPLY);
        require!("I43", "single-reply", !replies_twice, "a leader that uses grants gets a second reply");
        let read = turn
            .request()
            .filter(|request| request.verb == Verb::QueryAnywhere && turn.after.leads.is_none());
        if let (Some(read), &Input::Request { session, sequence, .. }) = (&read, turn.input) {
            // Half of the allowed staleness is left as a margin for the drift of clocks.
            let needs = Instant::from_nanos(turn.now.as_nanos().saturating_sub(read.acknowledged_below / 2));
            let may_wait = turn.config.clock_drift > 0
                && turn.is_voter()
                && self.waiting.len() < turn.config.waiting as usize;
            require!(
                "I31",
                "read-redirected",
                may_wait || turn.status().is_some(),
                "a read waits at a follower that cannot serve it"
            );
            self.waiting.push(BoundedRead { name: (session, sequence), arrived: turn.now, needs });
        }
        if self.waiting.is_empty() {
            return Ok(false);
        }
        // Any other request is refused before the reads that wait are served.
        for response in turn.responses().skip(usize::from(read.is_none() && turn.status().is_some())) {
            self.waiting.extract_if(.., |read| read.name == (response.session, response.sequence)).next();
        }
        let patience = turn.config.election_max.times(SLACK);
        let is_hopeless = turn.after.leader.is_none()
            || !self.waiting.iter().any(|read| turn.now < read.arrived + patience);
        Ok(self.waiting.iter().any(|read| is_hopeless || read.needs < self.current))
    }

    fn note_indexes(&mut self, turn: &DutyTurn<'_>) {
        for (_, message) in &turn.messages.sent {
            if let Message::LeaseGrant(grant) = message {
                self.offset = Some(grant.clock.wrapping_sub(turn.now.as_nanos()));
            }
        }
        if let (Some((_, Message::ReadIndex(index))), Some(offset)) = (turn.received(), self.offset) {
            let granted = Instant::from_nanos(index.clock.wrapping_sub(offset));
            if index.ballot == turn.before.promised
                && (turn.roles.voter.started..=turn.now).contains(&granted)
            {
                self.pending.get_or_insert((index.commit, granted));
                self.leased = index.ballot;
            }
        }
        if let Some((_, granted)) = self.pending.take_if(|(commit, _)| *commit <= turn.after.applied) {
            self.current = self.current.max(granted);
        }
    }
}
