//! A leader carries out each step of a transfer (I34), a change of the members (C2) and an upgrade (I38) as soon as it
//! can, and gives up in time when it cannot.

use super::super::term::TermRecord;
use super::operator::responsive;
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::client::Status;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{Message, kind};
use seedfast_core::paxos::{MemberChange, Slot};
use seedfast_core::{Input, Instant, PeerSet};
use seedfast_sim::Violation;

/// For how many of the longest election timeouts a leader starts no transfer by itself after the first that failed.
const RETRY_DELAY: u64 = 8;

/// How far a leader has come with ending its term.
#[derive(Clone, Copy, Debug, Default)]
enum TransitionStep {
    #[default]
    Serving,
    Seeking {
        nominees: PeerSet,
        until: Instant,
    },
    /// The time begins with the end of the burst, as does that of `Draining`.
    HandingOver {
        until: Option<Instant>,
        is_sent: bool,
    },
    Confirming {
        voters: PeerSet,
        slot: Slot,
        until: Instant,
    },
    Draining {
        until: Option<Instant>,
    },
    /// The stop-sign is proposed, or two transitions overlap.
    Ending,
}

/// The transitions of one term.
#[derive(Default)]
pub(super) struct TransitionDuties {
    step: TransitionStep,
    pub(super) has_failed_change: bool,
    failed_transfers: u32,
    paused_until: Instant,
    /// The last round before an upgrade was requested, the peers that have to confirm a later one, and by when.
    upgrade: Option<(u64, PeerSet, Instant)>,
    is_upgrade_confirmed: bool,
    upgrade_slot: Option<Slot>,
}

impl TransitionDuties {
    /// Returns whether the leader needs a slot because of this turn. It `is_idle` if no request waits.
    pub(super) fn judge(
        &mut self,
        turn: &DutyTurn<'_>,
        term: &TermRecord,
        is_idle: bool,
    ) -> Result<bool, Violation> {
        use TransitionStep::{Confirming, Draining, Ending, HandingOver, Serving};
        let has_stop_sign =
            turn.messages.observed.iter().any(|observed| matches!(observed, Observation::StopSign(..)));
        if has_stop_sign || turn.before.leads.is_none() && turn.holds_requests() {
            require!("C1", turn.holds_requests(), "requests are admitted after the stop-sign");
            require!("I34", is_idle, "the stop-sign is proposed while requests wait");
            self.step = Ending;
        }
        let was_confirming = matches!(self.step, Confirming { .. });
        match turn.input {
            _ if matches!(self.step, Ending) => return Ok(false),
            Input::Control(command) if turn.status() == Some(Status::Done) => {
                self.on_command(turn, term, &command.bytes)?
            }
            Input::Receive { .. } => self.on_message(turn, term)?,
            Input::EndOfBurst => self.end_burst(turn, term, is_idle && term.next <= turn.after.decided)?,
            _ if turn.is_timer(Timer::Heartbeat) => self.on_heartbeat(turn)?,
            _ => {}
        }
        let step = self.step;
        require!(
            "I34",
            turn.after.steering.is_transferring != matches!(step, Serving),
            "a leader that should be {step:?} reports {:?}",
            turn.after.steering
        );
        if !matches!(step, Serving | Ending) {
            let is_finishing =
                matches!(step, HandingOver { until: Some(_), .. } | Draining { until: Some(_) });
            require!(
                "I34",
                turn.holds_requests() == is_finishing,
                "a leader that is {step:?} has the wrong room"
            );
        }
        Ok(self.judge_upgrade(turn, term)? || !was_confirming && matches!(step, Confirming { .. }))
    }

    fn seek(&mut self, turn: &DutyTurn<'_>, nominees: PeerSet) -> Verdict {
        self.step = TransitionStep::Seeking { nominees, until: turn.now + turn.config.election_max };
        judge_nomination(turn, nominees)
    }

    fn on_command(&mut self, turn: &DutyTurn<'_>, term: &TermRecord, text: &[u8]) -> Verdict {
        let (voters, command) = (turn.members.voters, turn.command());
        let ends_search = command == Some(Control::Drain)
            || command == Some(Control::Undrain) && turn.before.steering.is_drained;
        if ends_search && matches!(self.step, TransitionStep::Seeking { .. }) {
            (self.step, self.paused_until) = (TransitionStep::Serving, Instant::ZERO);
        }
        match (MemberChange::parse(text), command) {
            (Some(MemberChange::Remove(node)), _) if voters.contains(node) && voters.len() % 2 == 1 => {
                let until = turn.now + turn.config.election_max.times(4);
                self.step =
                    TransitionStep::Confirming { voters: voters.without(node), slot: term.next, until };
            }
            (Some(_), _) => self.step = TransitionStep::Draining { until: None },
            (_, Some(Control::Transfer(to))) if to != Some(turn.me) => {
                self.seek(turn, to.map_or(turn.peers(), PeerSet::one))?
            }
            (_, Some(Control::Drain)) if matches!(self.step, TransitionStep::Serving) && voters.len() > 1 => {
                self.seek(turn, turn.peers())?
            }
            (_, Some(Control::Upgrade { .. }))
                if turn.replica.version().max(turn.config.least_version) < turn.config.newest_version =>
            {
                self.upgrade =
                    Some((term.round, responsive(turn, term), turn.now + turn.config.election_max.times(2)));
                self.is_upgrade_confirmed = false;
            }
            _ => {}
        }
        Ok(())
    }

    fn on_message(&mut self, turn: &DutyTurn<'_>, term: &TermRecord) -> Verdict {
        use TransitionStep::{Draining, Ending, HandingOver, Seeking, Serving};
        match turn.received() {
            Some((from, Message::Volunteer(volunteer))) if Some(volunteer.ballot) == turn.after.leads => {
                let is_better = volunteer.priority > turn.after.steering.priority
                    || turn.has_probe("leader-with-slow-snapshot");
                self.step = match self.step {
                    Serving if is_better && self.paused_until <= turn.now => {
                        HandingOver { until: None, is_sent: false }
                    }
                    Seeking { nominees, .. } if nominees.contains(from) => {
                        HandingOver { until: None, is_sent: false }
                    }
                    Draining { .. } => Ending,
                    step => step,
                };
            }
            Some(_) if turn.has_probe("learner-promoted") => {
                require!(
                    "C2",
                    matches!(self.step, Serving) && turn.has_caught_up(),
                    "a busy leader promotes the learner"
                );
                self.step = Draining { until: None };
            }
            Some((from, Message::HeartbeatReply(reply)))
                if Some(from) == turn.members.learner && Some(reply.ballot) == turn.after.leads =>
            {
                let is_ready =
                    matches!(self.step, Serving) && turn.has_caught_up() && !self.has_failed_change;
                require!(
                    "C2",
                    !is_ready || !turn.is_quorum(responsive(turn, term)),
                    "a learner that has caught up is not promoted"
                );
            }
            _ => {}
        }
        Ok(())
    }

    fn on_heartbeat(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        use TransitionStep::{Confirming, Draining, Ending, HandingOver, Seeking, Serving};
        let (now, is_drained) = (turn.now, turn.after.steering.is_drained);
        match self.step {
            Serving if is_drained && self.paused_until <= now => self.seek(turn, turn.peers())?,
            Confirming { .. } | Draining { .. } if is_drained => self.step = Ending,
            Seeking { until, .. } if until <= now => (self.step, self.paused_until) = (Serving, now),
            Seeking { nominees, .. } => judge_nomination(turn, nominees)?,
            HandingOver { until: Some(until), .. } if until <= now => {
                self.paused_until =
                    now + turn.config.election_max.times(RETRY_DELAY << self.failed_transfers.min(6));
                (self.step, self.failed_transfers) = (Serving, self.failed_transfers + 1);
            }
            HandingOver { ref mut is_sent, .. } => *is_sent = false,
            _ => {}
        }
        Ok(())
    }

    fn end_burst(&mut self, turn: &DutyTurn<'_>, term: &TermRecord, is_idle: bool) -> Verdict {
        use TransitionStep::{Confirming, Draining, HandingOver, Serving};
        let (now, timeout) = (turn.now, turn.config.election_max);
        if let Confirming { voters, slot, until } = self.step {
            if term.peers_with(|peer| peer.voted > slot).with(turn.me).and(voters).len() >= voters.majority()
            {
                self.step = Draining { until: None };
            } else if until <= now {
                self.step = Serving;
            }
        }
        // Reads are served after the leader has ended its burst.
        let is_idle = is_idle && turn.responses().next().is_none();
        match &mut self.step {
            HandingOver { until, is_sent } => {
                until.get_or_insert(now + timeout);
                let is_due = is_idle && !*is_sent;
                require!(
                    "I34",
                    turn.sends(kind::TAKE_OVER) == is_due,
                    "a leader has to hand over when it is idle, once for each heartbeat"
                );
                require!(
                    "I34",
                    !is_due || turn.sets(Timer::Transfer),
                    "requests will not wait for the successor"
                );
                *is_sent |= is_due;
            }
            Draining { until } => {
                require!(
                    "C2",
                    !is_idle || !turn.is_at_rest(),
                    "an idle leader does not propose the stop-sign"
                );
                if *until.get_or_insert(now + timeout.times(4)) <= now {
                    (self.step, self.has_failed_change) = (Serving, true);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns whether an upgrade needs a slot because of this turn.
    fn judge_upgrade(&mut self, turn: &DutyTurn<'_>, term: &TermRecord) -> Result<bool, Violation> {
        let (config, applied) = (turn.config, turn.after.applied);
        if applied > turn.before.applied && turn.has_caught_up() {
            let least = if self.upgrade_slot.is_some_and(|slot| slot < applied) {
                config.newest_version
            } else {
                config.least_version
            };
            require!("I38", turn.replica.version() >= least, "the group has not reached version {least}");
        }
        let Some((round, awaited, _)) = self.upgrade.filter(|(.., until)| turn.now < *until) else {
            return Ok(false);
        };
        if turn.has_probe("upgrade-proposed") {
            (self.upgrade, self.upgrade_slot) = (None, self.upgrade_slot.or(turn.proposals().next()));
            return Ok(false);
        }
        require!(
            "I42",
            !turn.ends_burst() || term.round > round || turn.peers().is_empty(),
            "no round begins for an upgrade"
        );
        let is_confirmed = term.peers_with(|peer| peer.round_of_new_build > round).and(awaited) == awaited;
        let is_new = !std::mem::replace(&mut self.is_upgrade_confirmed, is_confirmed);
        if is_confirmed
            && !is_new
            && turn.is_at_rest()
            && matches!(self.step, TransitionStep::Serving)
            && self.failed_transfers == 0
        {
            let is_idle = term.next <= applied && !turn.timers.is_set(Timer::Gather);
            require!(
                "I38",
                !is_idle || !turn.has_room_for_a_batch(),
                "an upgrade that all voters have confirmed is not proposed"
            );
        }
        Ok(is_confirmed && is_new && !turn.holds_requests())
    }
}

fn judge_nomination(turn: &DutyTurn<'_>, nominees: PeerSet) -> Verdict {
    require!("I34", turn.receivers(kind::NOMINATE) == nominees, "{nominees:?} are not nominated");
    Ok(())
}
