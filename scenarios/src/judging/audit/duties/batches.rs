//! A leader proposes its open batch when `Config::eager` and `Config::gather` say so: not later, which costs latency, and
//! not earlier, which costs slots.

use super::super::term::TermRecord;
use super::pace::PaceDuties;
use super::requests::is_logged;
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{Message, kind};
use seedfast_core::{Input, Instant, Output};
use std::collections::VecDeque;

/// Bytes of a batch without commands, and those that a command takes besides its payload.
const BATCH_HEADER: usize = 12;
const COMMAND_HEADER: usize = 29;
/// Upper bound of the bytes of a journal that the next leader needs for a slot, besides its value.
const SLOT_OVERHEAD: u64 = 320;
/// Maximum number of chances to wait that are left out after a useless wait.
const MOST_SKIPS: u32 = 64;

/// Number of slots in which the expired or flushed keys of any workload are freed.
const MOST_SWEEPS: u32 = 16;

/// The clients that have received responses, and whose next commands may join the open batch.
struct ExpectedCommands {
    /// The size of the batch if all of them come, and if half of them do.
    all: u32,
    half: u32,
    until: Instant,
    is_waiting: bool,
}

/// What the wait of the open batch depends on.
#[derive(Default)]
struct ExpectedWait {
    proposed: Instant,
    answered: u32,
    expected: Option<ExpectedCommands>,
    skips_left: u32,
    backoff: u32,
}

/// The batches of one term.
#[derive(Default)]
pub(super) struct BatchDuties {
    /// Number of commands in the open batch, and their bytes.
    held: u32,
    bytes: usize,
    /// Whether a slot is needed even without commands.
    pub(super) owes_slot: bool,
    /// Whether an operator's command may need one.
    is_steered: bool,
    /// The number of commands in each slot that is not applied, and the bytes of its value if they are known.
    in_flight: VecDeque<(Slot, u32, Option<usize>)>,
    /// Number of empty slots in a row that have left expired keys in memory.
    futile_slots: u32,
    gathering: ExpectedWait,
    is_unsent: bool,
    may_need_time: bool,
}

impl BatchDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>, term: &TermRecord, pace: &PaceDuties) -> Verdict {
        let config = turn.config;
        let command = turn.request().filter(is_logged).map(|request| COMMAND_HEADER + request.payload.len());
        let proposal = turn.proposals().next();
        let open = proposal.unwrap_or(term.next).0.saturating_sub(turn.after.decided.0);
        let most_bytes =
            pace.limit.filter(|_| command.is_some()).unwrap_or(u64::MAX).min(config.batch_bytes.into());
        let is_full = self.held >= config.batch_commands
            || BATCH_HEADER + self.bytes + command.unwrap_or(COMMAND_HEADER) > most_bytes as usize;
        if turn.ends_burst() {
            let is_eager = open < config.eager.into();
            let until = if is_eager && !is_full { self.gathering.wait(turn, self.held) } else { None };
            let due = turn.timers.due(Timer::Gather);
            require!(
                "I42",
                due == until,
                "a batch of {} commands waits until {due:?} instead of {until:?}",
                self.held
            );
            require!(
                "I43",
                !turn.sets(Timer::Gather) || due != turn.timers_before.due(Timer::Gather),
                "the timer of a batch is set again"
            );
            let is_due = is_eager && until.is_none();
            if proposal.is_some() {
                require!("I43", is_due, "a batch that could grow is proposed with {open} slots in flight");
                let is_needed = self.held > 0
                    || self.owes_slot
                    || self.may_need_time
                    || self.is_steered
                    || turn.holds_requests();
                require!("I43", is_needed, "an empty batch is proposed without a cause");
            } else if is_due && (self.held > 0 || self.owes_slot) {
                require!("I42", !turn.has_room_for_a_batch(), "a batch that is due is not proposed");
            }
        } else if command.is_some() && !pace.is_unknown {
            require!(
                "I43",
                is_full || proposal.is_none(),
                "a batch with room is proposed before the end of the burst"
            );
            require!(
                "I18",
                !is_full || self.held == 0 || proposal.is_some() || turn.status().is_some(),
                "a command joins a batch that is full"
            );
        }
        if turn.has_probe("window-full") {
            let may_be_paced = pace.is_unknown
                || pace
                    .limit
                    .is_some_and(|limit| self.bytes_in_flight(turn, term).is_none_or(|bytes| bytes >= limit));
            let fills_journal =
                5 * (open + 1) * (u64::from(config.batch_bytes) + SLOT_OVERHEAD) > turn.after.log_bytes;
            require!(
                "I42",
                open >= config.window.into() || open > 0 && (fills_journal || may_be_paced),
                "the window counts as full with {open} slots"
            );
        }
        self.note(turn, term, command);
        require!(
            "I41",
            self.futile_slots <= MOST_SWEEPS,
            "slots that only advance the time free no expired keys"
        );
        self.judge_sending(turn)
    }

    pub(super) fn bytes_in_flight(&self, turn: &DutyTurn<'_>, term: &TermRecord) -> Option<u64> {
        let is_complete = turn.after.decided.plus(self.in_flight.len() as u64) == term.next;
        self.in_flight
            .iter()
            .map(|(.., bytes)| bytes.map(|bytes| bytes as u64))
            .sum::<Option<u64>>()
            .filter(|_| is_complete)
    }

    fn note(&mut self, turn: &DutyTurn<'_>, term: &TermRecord, command: Option<usize>) {
        for slot in turn.proposals() {
            let is_plain =
                turn.before.leads.is_some() && !turn.has_probe("upgrade-proposed") && !turn.holds_requests();
            let bytes = if is_plain { Some(BATCH_HEADER + self.bytes) } else { sent_bytes(turn, slot) };
            self.in_flight.push_back((slot, std::mem::take(&mut self.held), bytes));
            (self.bytes, self.owes_slot, self.may_need_time, self.gathering.proposed, self.is_unsent) =
                (0, false, false, turn.now, true);
            self.gathering.end_wait(true);
        }
        if let (Some(bytes), None) = (command, turn.status()) {
            (self.held, self.bytes) = (self.held + 1, self.bytes + bytes);
        }
        for observed in &turn.messages.observed {
            let Observation::Apply { slot, time, .. } = *observed else { continue };
            let (_, commands, bytes) =
                self.in_flight.pop_front_if(|(first, ..)| *first == slot).unwrap_or_default();
            self.gathering.answered += commands;
            self.futile_slots = if bytes == Some(BATCH_HEADER) && turn.replica.has_expired(time) {
                self.futile_slots + 1
            } else {
                0
            };
        }
        self.owes_slot |= turn.has_probe("read-waited-for-time");
        self.is_steered |= matches!(turn.input, Input::Control(_));
        self.may_need_time |= turn.is_timer(Timer::Heartbeat)
            && term.next <= turn.after.decided
            && turn.replica.is_outdated(None);
    }

    /// Checks that proposals leave with their burst, and a new leader's at once.
    fn judge_sending(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let is_elected = turn.before.leads.is_none();
        if (turn.ends_burst() || is_elected)
            && std::mem::take(&mut self.is_unsent)
            && !self.in_flight.is_empty()
        {
            let reached =
                turn.outputs.iter().fold(turn.receivers(kind::ACCEPT), |reached, output| match output {
                    Output::RemoteWrite { to, .. } => reached.with(*to),
                    _ => reached,
                });
            require!("I42", reached == turn.peers(), "a proposal is sent only to {reached:?}");
        }
        if is_elected {
            let has_listeners = turn.members.learner.or(turn.members.leaving).is_some();
            require!(
                "I40",
                turn.sends(kind::HEARTBEAT) == has_listeners,
                "a term has to begin with a heartbeat exactly if some nodes get no accepts"
            );
        }
        Ok(())
    }
}

impl ExpectedWait {
    /// Returns until when a batch of `held` commands has to wait for the clients that were answered.
    fn wait(&mut self, turn: &DutyTurn<'_>, held: u32) -> Option<Instant> {
        let answered = std::mem::take(&mut self.answered);
        match &mut self.expected {
            Some(expected) if expected.is_waiting => expected.all += answered,
            _ if answered == 0 => {}
            _ if self.skips_left > 0 => (self.skips_left, self.expected) = (self.skips_left - 1, None),
            _ => {
                let until = turn.now + turn.now.since(self.proposed).min(turn.config.gather);
                self.expected = Some(ExpectedCommands {
                    all: held + answered,
                    half: held + answered.div_ceil(2),
                    until,
                    is_waiting: false,
                });
            }
        }
        let expected = self.expected.as_mut().filter(|_| held > 0)?;
        if held < expected.all && turn.now < expected.until {
            expected.is_waiting = true;
            return Some(expected.until);
        }
        let was_useful = held >= expected.half;
        self.end_wait(was_useful);
        None
    }

    fn end_wait(&mut self, was_useful: bool) {
        match self.expected.take().filter(|expected| expected.is_waiting) {
            Some(_) if was_useful => self.backoff /= 2,
            Some(_) => {
                self.backoff = (2 * self.backoff).clamp(1, MOST_SKIPS);
                self.skips_left = self.backoff;
            }
            None => {}
        }
    }
}

/// The length of the value that an accept of this turn has for `slot`. Those at the end of a burst are not decoded.
fn sent_bytes(turn: &DutyTurn<'_>, slot: Slot) -> Option<usize> {
    turn.messages.sent.iter().find_map(|(_, message)| match message {
        Message::Accept(accept) => {
            accept.entries.iter().find(|entry| entry.slot == slot).map(|entry| entry.value.len())
        }
        _ => None,
    })
}
