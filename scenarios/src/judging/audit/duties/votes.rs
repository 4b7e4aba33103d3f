//! A voter writes each promise and each value once (I23, I43). By the time its journal has nothing left to write, it has
//! sent its promise and acknowledged its votes, and it grants leases if it has them (I42).

use super::device::DeviceWork;
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::journal::frame::{HEADER, Header, RecordKind};
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::wire::{Message, kind};
use seedfast_core::paxos::{Ballot, Slot};

/// Length of a vote's record that contains only the id of its value.
const NAMED_VOTE: u32 = HEADER as u32 + 8;
/// Number of slots by which the decided prefix in a journal with room may lag.
const DECIDED_LAG: u64 = 64;

/// What one incarnation has yet to write and to send.
#[derive(Default)]
pub(super) struct VoteDuties {
    written_promise: Ballot,
    written_prefix: Slot,
    synced_prefix: Slot,
    /// The prefix in the last record of this incarnation.
    noted_prefix: Option<u64>,
    owes_promise: bool,
    unacknowledged: Vec<Slot>,
    /// The votes whose values the journal has already.
    repeated: Vec<(Slot, Ballot)>,
    /// The slot of a peer's snapshot that no record mentions yet.
    installed: Option<u64>,
    has_followed: bool,
    may_grant: bool,
}

impl VoteDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let after = turn.after;
        if turn.is_restart() {
            (self.written_promise, self.written_prefix) = (after.promised, after.decided);
        }
        if after.promised > turn.before.promised {
            (self.owes_promise, self.unacknowledged) = (false, Vec::new());
        }
        if turn.has_probe("snapshot-installed") {
            self.installed = Some(after.snapshot.0);
        }
        self.on_message(turn)?;
        self.on_replies(turn)?;
        if turn.device.has_failed {
            return Ok(());
        }
        if turn.has_region() {
            self.judge_closing(turn)?;
        }
        turn.device.written.iter().try_for_each(|record| self.on_record(turn, record))?;
        if turn.ends_burst() && !turn.device.has(DeviceWork::Records) {
            require!(
                "I4",
                self.written_promise == after.promised,
                "the promise of {} is not written",
                after.promised
            );
            require!("I42", !self.owes_promise, "the durable promise of {} is not sent", after.promised);
            require!(
                "I42",
                self.unacknowledged.is_empty(),
                "the slots {:?} are not acknowledged",
                self.unacknowledged
            );
            require!("I22", self.installed.is_none(), "no record shows that a peer's snapshot was installed");
            let lags = self.written_prefix.plus(DECIDED_LAG) <= after.decided
                || turn.has_region() && self.written_prefix < turn.members.first;
            require!(
                "I42",
                !lags || !turn.is_at_rest() || turn.before.decided < after.decided,
                "the decided prefix stays at slot {} in the journal",
                self.written_prefix
            );
            self.may_grant = self.has_followed;
        }
        Ok(())
    }

    /// Closing a region drops the votes of earlier configurations, so a restart must not return to one of them.
    fn judge_closing(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        if !turn.device.has(DeviceWork::Records) {
            self.synced_prefix = self.written_prefix;
        }
        let closes = turn
            .messages
            .observed
            .iter()
            .any(|observed| matches!(observed, Observation::RegionClosed { .. }));
        let is_durable =
            self.synced_prefix.max(turn.after.snapshot) >= turn.members.first || turn.ends_configuration;
        require!(
            "I39",
            !closes || is_durable,
            "the region is closed before configuration {} is durable",
            turn.members.epoch
        );
        Ok(())
    }

    fn on_message(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let promised = turn.after.promised;
        match turn.received().filter(|_| turn.is_voter() && !turn.ends_configuration) {
            Some((_, Message::Prepare(prepare))) => self.owes_promise |= prepare.ballot == promised,
            Some((_, Message::Heartbeat(_))) if turn.is_from_leader() => {
                let (has_leases, grants) = (turn.config.clock_drift > 0, turn.sends(kind::LEASE_GRANT));
                require!(
                    "I42",
                    grants == has_leases || !(grants || self.may_grant),
                    "a voter has to grant leases exactly if it has a bound of the drift"
                );
                self.has_followed = true;
            }
            Some((from, Message::Accept(accept))) if accept.ballot == promised => {
                let is_settled = turn.has_probe("proposal-for-decided-slot");
                if is_settled
                    && turn.has_state()
                    && accept
                        .entries
                        .iter()
                        .all(|entry| (turn.before.first..turn.before.decided).contains(&entry.slot))
                {
                    require!(
                        "I42",
                        turn.receivers(kind::LEARN).contains(from),
                        "a leader is not sent the decided value that it lacks"
                    );
                }
                let is_refused = is_settled
                    || turn.has_probe("acceptor-without-room")
                    || turn.has_probe("vote-refused-far-ahead");
                for entry in accept.entries.iter().filter(|_| !is_refused) {
                    let earlier = turn.roles.stored.vote(entry.slot);
                    // A vote that was recovered may belong to a later configuration, and then stands.
                    self.unacknowledged.extend(earlier.is_none().then_some(entry.slot));
                    if earlier.is_some_and(|vote| vote.value == entry.id && vote.ballot < promised)
                        && turn.device.is_idle()
                    {
                        self.repeated.push((entry.slot, promised));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn on_replies(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let sent = &turn.messages.sent;
        for (index, (_, message)) in sent.iter().enumerate() {
            match message {
                Message::Accepted(accepted) => self.unacknowledged.retain(|slot| {
                    !(accepted.first..accepted.first.plus(accepted.count.into())).contains(slot)
                }),
                // Requests for different slots get the same report if all of these are trimmed.
                Message::Promise(promise) if promise.from > turn.after.first => {
                    require!("I43", !sent[..index].contains(&sent[index]), "a promise is sent twice at once");
                }
                _ => {}
            }
        }
        if self.owes_promise {
            let is_left_out = turn.ends_configuration
                || turn.has_probe("promise-overtaken")
                || turn.has_probe("promise-on-its-way");
            self.owes_promise = !is_left_out && !turn.sends(kind::PROMISE);
        }
        if turn.ends_configuration {
            self.unacknowledged.clear();
        }
        for observed in &turn.messages.observed {
            if let Observation::Decide { slot, .. } = observed {
                require!("I43", *slot >= turn.before.decided, "slot {slot} is decided again");
            }
        }
        Ok(())
    }

    fn on_record(&mut self, turn: &DutyTurn<'_>, record: &Header) -> Verdict {
        let (slot, ballot) = (Slot(record.slot), Ballot(record.ballot));
        match RecordKind::of(record.kind) {
            Some(RecordKind::Promise) => {
                // Each grant of a region has a record of its own.
                let is_grant = turn.has_region() && ballot.node() != turn.me;
                require!(
                    "I43",
                    ballot > self.written_promise || is_grant,
                    "the promise of {ballot} is written again"
                );
                self.written_promise = ballot;
            }
            Some(RecordKind::Vote) if self.repeated.contains(&(slot, ballot)) => {
                require!("I23", record.length == NAMED_VOTE, "the value of slot {slot} is written again");
            }
            Some(RecordKind::Note) if record.slot == 0 && !turn.has_region() => {
                let grown = self.noted_prefix.map(|earlier| record.decided - earlier);
                require!(
                    "I43",
                    grown.is_none_or(|slots| slots >= DECIDED_LAG),
                    "a write has nothing but a few more decided slots"
                );
            }
            Some(RecordKind::Note) => drop(self.installed.take_if(|installed| *installed == record.slot)),
            _ => {}
        }
        self.written_prefix = self.written_prefix.max(Slot(record.decided));
        if record.kind != RecordKind::Piece as u8 {
            self.noted_prefix = Some(record.decided);
        }
        Ok(())
    }
}
