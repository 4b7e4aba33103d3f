//! A leader halves the bytes that it has in flight when a heartbeat is late, and raises a limit that it reaches by a
//! quarter while they are in time. If the limit stays in the way, another node gets its turn (I27, I31).

use super::super::term::TermRecord;
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{HeartbeatReply, LeaseGrant, Message, kind};
use seedfast_core::{Duration, Instant};

/// A leader with this many bytes in flight causes no queue.
const LEAST: u64 = 8 << 10;

/// The limit that the heartbeats of one term call for.
#[derive(Default)]
pub(super) struct PaceDuties {
    pub(super) limit: Option<u64>,
    /// Whether a heartbeat was late while the bytes in flight were unknown, so that any limit may be right.
    pub(super) is_unknown: bool,
    /// The round that is timed, when it began, and whether it is late.
    timed: Option<(u64, Instant, bool)>,
    shortest: Option<Duration>,
    is_reached: bool,
    limited_since: Option<Instant>,
}

impl PaceDuties {
    /// Judges a turn that leaves `in_flight` bytes undecided, after `terms` that ended because of narrow links.
    pub(super) fn judge(
        &mut self,
        turn: &DutyTurn<'_>,
        term: &TermRecord,
        in_flight: Option<u64>,
        terms: u32,
    ) -> Verdict {
        self.is_reached |= turn.has_probe("window-full");
        if turn.sends(kind::HEARTBEAT) && !turn.peers().is_empty() {
            self.judge_office(turn, terms)?;
            self.check_delay(turn, in_flight);
            self.timed.get_or_insert((term.round, turn.now, false));
        } else if let Some((
            from,
            Message::HeartbeatReply(HeartbeatReply { ballot, .. })
            | Message::LeaseGrant(LeaseGrant { ballot, .. }),
        )) = turn.received()
            && Some(*ballot) == turn.after.leads
            && turn.peers().contains(from)
        {
            self.check_delay(turn, in_flight);
            self.on_reply(turn, term);
        }
        if let (Some(limit), Some(in_flight), false) = (self.limit, in_flight, self.is_unknown) {
            let is_one_batch = turn.replica.room(turn.config.group).requests
                <= turn.config.batch_commands.div_ceil(2) as usize;
            require!(
                "I31",
                !turn.has_room_for_a_batch() || in_flight < limit && is_one_batch,
                "a leader with {in_flight} bytes in flight has room beyond the {limit} that its links carry"
            );
        }
        Ok(())
    }

    /// Checks that a leader resigns because of its links exactly when they have limited it for long.
    pub(super) fn judge_office(&self, turn: &DutyTurn<'_>, terms: u32) -> Verdict {
        let patience = turn.config.election_max.times(4 << terms.min(6));
        let is_due = turn.is_timer(Timer::Heartbeat)
            && self.limited_since.is_some_and(|since| since + patience <= turn.now);
        require!(
            "I29",
            self.is_unknown || is_due == turn.after.leads.is_none(),
            "a leader has to resign after {patience} with narrow links, and no sooner"
        );
        Ok(())
    }

    fn check_delay(&mut self, turn: &DutyTurn<'_>, in_flight: Option<u64>) {
        let delay = turn.config.election_min.over(2);
        let Some((_, begun, is_late @ false)) = &mut self.timed else { return };
        *is_late = *begun + self.shortest.unwrap_or(delay) + delay < turn.now;
        self.is_unknown |= *is_late && in_flight.is_none();
        if let Some(in_flight) = in_flight.filter(|bytes| *is_late && *bytes > LEAST) {
            self.limit = Some(LEAST.max(in_flight.min(self.limit.unwrap_or(in_flight)) / 2));
            self.limited_since.get_or_insert(turn.now);
        }
    }

    fn on_reply(&mut self, turn: &DutyTurn<'_>, term: &TermRecord) {
        let confirmed =
            self.timed.take_if(|(round, ..)| turn.is_quorum(term.peers_with(|peer| peer.round >= *round)));
        let Some((_, begun, is_late)) = confirmed else { return };
        // At the lowest limit there is no queue, so the round trip is the distance.
        self.shortest = self
            .shortest
            .filter(|_| self.limit != Some(LEAST))
            .into_iter()
            .chain([turn.now.since(begun)])
            .min();
        let is_reached = std::mem::take(&mut self.is_reached);
        if is_reached && !is_late {
            let window = u64::from(turn.config.window) * u64::from(turn.config.batch_bytes);
            self.limit = self.limit.map(|limit| limit + limit / 4).filter(|limit| *limit < window);
        }
        self.limited_since.take_if(|_| self.limit.is_none() || !is_reached && !is_late);
    }
}
