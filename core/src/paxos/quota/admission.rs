//! Which requests a leader admits (I48, I53).
//!
//! The state *fits*, or it is *oversized*: this replica cannot take a snapshot of it, so the rest of the log has to last
//! until the state has shrunk. A request is admitted under these conditions:
//!
//! | request | the state fits | the state is oversized |
//! |---|---|---|
//! | a command that may add something | it stays within the quota, with the growth in flight | never |
//! | one for which the machine reports no growth | always | until an eighth of the log is left; then as a copy shows, if there is one |
//! | one that leaves a copy as long as it was | no member's area is outgrown | for an eighth of the log in each term, in the first three quarters |
//! | one that shortens a copy | always | in the first three quarters; then if it frees its share of the excess |
//! | a short one that follows such a removal, without time for a trial | as any other | [a few hundred](CopyTrials::credit) for each trial, in the first three quarters |
//! | a short one of unknown effect | it stays within the quota and an allowance | in the first three quarters |
//! | a query in the log | always | in the first quarter |
//! | a new session | it fits into the area | for an eighth of the log in each term, until a sixteenth is left |
//!
//! A state that only snapshots measure may be oversized unnoticed, so the last quarter of the log waits for a measurement.
//! The refusal is `near quota` if a measurement or the commands in flight may change the result, and otherwise `over quota`.

use super::Quota;
use crate::client::{NEAR_QUOTA, OVER_QUOTA, Request, Verb};
use crate::id::ConnectionId;
use crate::machine::ChunkedMachine;
use crate::paxos::acceptor::Acceptor;
use crate::paxos::batch::{COMMAND_HEADER, commands_of, largest_payload};
use crate::paxos::leader::Leader;
use crate::paxos::log::Log;
use crate::paxos::service::Service;
use crate::paxos::sessions::Sessions;
use crate::paxos::snapshots::Snapshots;
use crate::paxos::storage::{Storage, vote_of};
use crate::paxos::terms::MAX_TERMS_LEN;
use crate::paxos::turn::Turn;
use crate::paxos::{Ballot, Slot};
use crate::time::{Duration, Instant, Now};
use alloc::collections::{BTreeSet, VecDeque};
use core::cmp::Ordering;
use seedfast_runtime::JournalInternals;

/// Undecided commands count this many times. A successor may not see them and use up the quota, and a third leader may
/// still decide them, so they have to stay within the reserve.
const PENDING_WEIGHT: u64 = 4;
/// A command of unknown effect is presumed to remove something if it has at most this many bytes.
const SHORT_COMMAND: usize = 64;
/// The time in nanoseconds that a trial is charged for each byte of the state.
const TRIAL_NANOS: u64 = 20;
/// How far trials may run ahead of the time that they are charged. A short command gets as much again, and so does a
/// connection that is not known to send other commands than removals, so that a flood of writes does not keep those out.
const TRIAL_BURST: Duration = Duration::from_millis(150);
/// Number of [writers](CopyTrials::writers) at which they are forgotten, because most will have disconnected.
const MAX_WRITERS: usize = 4096;
/// Number of short commands that may follow a tried removal untried. They fill a few sectors.
const UNTRIED_REMOVALS: u32 = 256;
/// The length in bytes of a snapshot's header with all terms and the usual settings.
const HEADER_WITH_TERMS: u64 = 96 + MAX_TERMS_LEN as u64;

/// The growth to [reserve](Quota::reserve) for a request, or the payload of its refusal.
type QuotaDecision = Result<u64, &'static [u8]>;

/// What this node has admitted in its latest term as the leader.
#[derive(Default)]
pub(super) struct TermAdmissions {
    ballot: Ballot,
    /// The growth that is reserved for the commands which are not applied yet.
    reserved: VecDeque<(Slot, u64)>,
    /// The sum of `reserved`.
    pending: u64,
    /// The bytes of the log that updates have taken since a snapshot last fitted.
    pub(super) update_bytes: u64,
    /// The same for new sessions.
    pub(super) session_bytes: u64,
}

/// Who has used the time for trials on a copy of the state.
#[derive(Default)]
pub(super) struct CopyTrials {
    /// The time up to which trials were charged.
    until: Instant,
    /// The connections whose last trial showed no removal.
    writers: BTreeSet<ConnectionId>,
    /// The connection whose last trial showed a short removal, and how many more of its short commands are presumed to be
    /// removals. At the pace of trials each would take a sector, and the log would not last for thousands.
    credit: Option<(ConnectionId, u32)>,
    /// The least length at a tried removal since a snapshot last fitted. If that presumption was wrong and the state has
    /// grown, there is no credit until it is as short again.
    pub(super) least_len: Option<u64>,
}

impl CopyTrials {
    /// Takes one command from the credit of `connection`, and returns whether it had any.
    fn use_credit(&mut self, connection: ConnectionId) -> bool {
        let credit = self.credit.as_mut().filter(|(owner, left)| *owner == connection && *left > 0);
        credit.map(|(_, left)| *left -= 1).is_some()
    }
}

/// When and from where a request came.
#[derive(Clone, Copy)]
struct RequestArrival {
    now: Now,
    connection: ConnectionId,
}

impl TermAdmissions {
    /// Ends the reservations of the slots below `applied`.
    #[inline]
    pub(super) fn release(&mut self, applied: Slot) {
        while let Some((_, growth)) = self.reserved.pop_front_if(|(slot, _)| *slot < applied) {
            self.pending -= growth;
        }
    }
}

/// What a command does to the length of the snapshot.
#[derive(Clone, Copy)]
enum SizeEffect {
    /// With 0, the command may also be a removal.
    AddsAtMost(u64),
    Keeps,
    Frees(u64),
    Unknown,
}

/// The length of the machine's snapshot, as far as it is known.
#[derive(Clone, Copy)]
struct StateSize {
    len: u64,
    /// The estimated growth since `len` was measured, or `None` if `len` is current.
    drift: Option<u64>,
}

/// The leader's log, in memory and in the journal.
struct LogSpace<'a> {
    acceptor: &'a Acceptor,
    storage: &'a Storage,
}

impl LogSpace<'_> {
    fn is_filled(&self, quarters: u64) -> bool {
        self.storage.is_filled(quarters, self.acceptor.log.bytes(), &self.acceptor.config)
    }

    /// Returns about a quarter of the free bytes, which is the most that the journal admits at once.
    fn spare(&self) -> u64 {
        let Acceptor { log, config, .. } = self.acceptor;
        self.storage.spare(log).min(config.log_bytes.saturating_sub(log.bytes()) / 4)
    }

    fn capacity(&self) -> u64 {
        self.storage.journal.lap().min(self.acceptor.config.log_bytes)
    }

    /// Whether one of `parts` equal parts of the log is free.
    fn has_free_part(&self, parts: u64) -> bool {
        4 * self.spare() >= self.capacity() / parts
    }

    /// Returns the bytes that a command takes in a batch of its own.
    fn record_len(&self, command: &[u8]) -> u64 {
        self.storage.journal.layout().padded(vote_of(Some(COMMAND_HEADER + command.len())))
    }

    /// Adds a command to `used` unless that has reached an eighth of the log, and returns whether it did.
    fn charge(&self, used: &mut u64, command: &[u8]) -> bool {
        let has_room = *used + command.len() as u64 <= self.capacity() / 8;
        if has_room {
            *used += self.record_len(command);
        }
        has_room
    }

    /// Whether the log lasts for enough commands like this one, which frees `freed` bytes, to remove `excess`.
    fn lasts_for(&self, command: &[u8], freed: u64, excess: u64) -> bool {
        freed >= excess || excess.div_ceil(freed).saturating_mul(self.record_len(command)) <= self.spare()
    }
}

/// Returns `capacity` without the reserve for the header: one of `parts` equal parts, unless the terms need more.
#[inline(always)]
fn after_header<M>(capacity: u64, parts: u64, service: &Service<M>) -> u64 {
    let least = if service.definition.terms.is_empty() { 0 } else { HEADER_WITH_TERMS };
    capacity.saturating_sub((capacity / parts).max(least))
}

impl Snapshots {
    /// Decides on a request that needs a slot.
    #[inline(always)]
    pub(crate) fn admit<M: ChunkedMachine>(
        &mut self,
        leader: &Leader,
        acceptor: &Acceptor,
        service: &Service<M>,
        turn: &mut Turn<'_>,
        request: &Request<'_>,
        connection: ConnectionId,
    ) -> QuotaDecision {
        // A command that no batch can hold is refused as malformed.
        if !self.quota.applies(service)
            || request.payload.len() > largest_payload(acceptor.config.batch_bytes)
        {
            return Ok(0);
        }
        self.quota.enter_term(leader, &acceptor.log, service);
        let log = LogSpace { acceptor, storage: turn.storage };
        let result = self.quota.decide(request, service, RequestArrival { now: turn.now, connection }, &log);
        turn.out.sometimes(result == Err(OVER_QUOTA), "over-quota");
        if result.is_err() && self.quota.is_uncertain() {
            self.quota.is_waiting = true;
            self.request_newest(service.applied());
        }
        result
    }
}

impl Quota {
    /// Whether requests have to pass [`decide`](Self::decide). They do not if machine and sessions keep to limits of
    /// their own that fit.
    #[inline(always)]
    fn applies<M: ChunkedMachine>(&self, service: &Service<M>) -> bool {
        let room = after_header(self.capacity(), 16, service).saturating_sub(service.sessions.max_len());
        let is_bounded = || match service.machine.max_snapshot_len() {
            Some(most) => most <= room,
            None => self.needs_snapshots && !self.is_watched(),
        };
        self.capacity() > 0 && (self.misfits > 0 || !is_bounded())
    }

    /// Counts the values that a new leader took over, unless that was done in this term.
    fn enter_term<M: ChunkedMachine>(&mut self, leader: &Leader, log: &Log, service: &Service<M>) {
        if self.term.ballot == leader.ballot {
            return;
        }
        self.term = TermAdmissions { ballot: leader.ballot, ..TermAdmissions::default() };
        let proposed = log
            .range(service.applied(), leader.next())
            .map(|cell| cell.chosen.as_ref().unwrap_or(&cell.vote));
        for (slot, value) in (service.applied().0..).map(Slot).zip(proposed).chain(leader.inherited()) {
            for command in commands_of(&value.bytes).unwrap_or_default() {
                let growth = service.machine.growth(command).unwrap_or_else(|| self.estimate(command));
                self.reserve(slot, growth);
            }
        }
    }

    /// Reserves the growth of a command until its slot is applied.
    #[inline(always)]
    pub(crate) fn reserve(&mut self, slot: Slot, growth: u64) {
        if growth > 0 {
            let growth = growth.min(self.capacity());
            self.term.reserved.push_back((slot, growth));
            self.term.pending += growth;
        }
    }

    fn estimate(&self, command: &[u8]) -> u64 {
        self.growth_by((COMMAND_HEADER + command.len()) as u64).max(1)
    }

    fn size(&self, machine: &impl ChunkedMachine) -> StateSize {
        let drift = self.is_uncertain().then(|| self.growth_by(self.unmeasured));
        let measured = StateSize { len: self.measured.len, drift };
        machine.snapshot_len().map_or(measured, |len| StateSize { len, drift: None })
    }

    /// Returns the length that the state may reach without another command.
    fn expected(&self, size: StateSize) -> u64 {
        size.len.saturating_add(size.drift.unwrap_or(0)).saturating_add(PENDING_WEIGHT * self.term.pending)
    }

    fn is_oversized(&self, size: StateSize) -> bool {
        self.misfits > 0 || size.len > self.areas.own
    }

    #[inline(never)]
    fn decide<M: ChunkedMachine>(
        &mut self,
        request: &Request<'_>,
        service: &Service<M>,
        arrival: RequestArrival,
        log: &LogSpace<'_>,
    ) -> QuotaDecision {
        let may_have_grown = self.needs_snapshots && self.unmeasured + self.term.pending > 0;
        let has_misfit = self.misfits > 0;
        match request.verb {
            _ if may_have_grown && !has_misfit && log.is_filled(3) => Err(NEAR_QUOTA),
            Verb::Command | Verb::Once => self.decide_command(request, service, arrival, log),
            Verb::OpenSession if !has_misfit => self.decide_session(service),
            Verb::OpenSession => {
                let is_admitted = log.has_free_part(16) && log.charge(&mut self.term.session_bytes, &[]);
                if is_admitted { Ok(0) } else { Err(self.refusal_of_oversized()) }
            }
            Verb::QueryInLog if has_misfit && log.is_filled(1) => Err(self.refusal_of_oversized()),
            _ => Ok(0),
        }
    }

    /// The next snapshot may fit if anything was applied since the last attempt.
    fn refusal_of_oversized(&self) -> &'static [u8] {
        if self.is_uncertain() { NEAR_QUOTA } else { OVER_QUOTA }
    }

    /// A client may need a session to remove something. So it is refused only where the reserve cannot hold the largest
    /// table, and the sessions have taken the rest of the area.
    fn decide_session<M: ChunkedMachine>(&self, service: &Service<M>) -> QuotaDecision {
        let capacity = self.areas.reported;
        if service.sessions.max_len() <= capacity / 3 {
            return Ok(0);
        }
        let Some((table, growth)) = service.sessions.len_and_growth() else { return Ok(0) };
        if table + self.term.pending <= capacity / 8 {
            return Ok(growth);
        }
        let StateSize { len, drift } = self.size(&service.machine);
        match after_header(capacity, 32, service).checked_sub(len.saturating_add(table + growth)) {
            // With its weight, one long command in flight would keep sessions out of a half empty area.
            Some(room) if room >= drift.unwrap_or(0).saturating_add(self.term.pending) => Ok(growth),
            None if drift.is_none() && table > capacity / 8 => Err(OVER_QUOTA),
            _ => Err(NEAR_QUOTA),
        }
    }

    fn decide_command<M: ChunkedMachine>(
        &mut self,
        request: &Request<'_>,
        service: &Service<M>,
        arrival: RequestArrival,
        log: &LogSpace<'_>,
    ) -> QuotaDecision {
        let (machine, sessions, command) = (&service.machine, &service.sessions, request.payload);
        let stores_reply = request.verb == Verb::Command && sessions.max_len() > self.capacity() / 3;
        let reply = if stores_reply { machine.reply_size(command) as u64 } else { 0 };
        let (size, limit, estimate) = (self.size(machine), self.limit(sessions), self.estimate(command));
        self.found_len.take_if(|_| size.len <= limit);
        // A small state takes a command of any length, but it counts against those that follow.
        let guess = if self.measured.rate == 0 && self.is_small(size.len) { 0 } else { estimate };

        // A trial copies the state, so it is made only where the decision depends on it.
        let (size, effect) = match (machine.growth(command), self.is_oversized(size)) {
            (Some(growth), false) | (Some(growth @ 1..), true) => (size, SizeEffect::AddsAtMost(growth)),
            // Trials would slow removals down so much that each took a sector of its own.
            (Some(0), true) if log.has_free_part(8) => (size, SizeEffect::AddsAtMost(0)),
            (None, false) if self.check(size, guess.saturating_add(reply), limit).is_ok() => {
                return Ok(estimate.saturating_add(reply));
            }
            (reported, _) => {
                let untried = (size, reported.map_or(SizeEffect::Unknown, SizeEffect::AddsAtMost));
                self.try_on_copy(machine, command, size, arrival, log)?.unwrap_or(untried)
            }
        };
        if self.is_oversized(size) {
            return self.decide_oversized(command, effect, size, sessions, log);
        }
        match effect {
            // The log of that member is not trimmed, and it may be needed for the removal.
            SizeEffect::Keeps if size.len > self.areas.reported => Err(OVER_QUOTA),
            SizeEffect::AddsAtMost(0) | SizeEffect::Keeps | SizeEffect::Frees(_) if reply == 0 => Ok(0),
            SizeEffect::Keeps | SizeEffect::Frees(_) => self.check(size, reply, limit),
            SizeEffect::AddsAtMost(growth) => self.check(size, growth.saturating_add(reply), limit),
            SizeEffect::Unknown => {
                // A final refusal must not rest on the rate of other commands.
                let growth = guess.min(command.len() as u64) + reply;
                let is_short = command.len() <= SHORT_COMMAND;
                let ceiling = if is_short { self.ceiling_of_short(size, growth, sessions)? } else { limit };
                self.check(size, growth, ceiling).map(|_| estimate.saturating_add(reply))
            }
        }
    }

    fn decide_oversized(
        &mut self,
        command: &[u8],
        effect: SizeEffect,
        size: StateSize,
        sessions: &Sessions,
        log: &LogSpace<'_>,
    ) -> QuotaDecision {
        let is_admitted = match effect {
            SizeEffect::AddsAtMost(growth) => growth == 0,
            // A removal may need such a command first.
            SizeEffect::Keeps => !log.is_filled(3) && log.charge(&mut self.term.update_bytes, command),
            SizeEffect::Frees(_) if !log.is_filled(3) => true,
            // A removal in flight may free the same bytes.
            SizeEffect::Frees(_) if self.term.pending > 0 => return Err(NEAR_QUOTA),
            SizeEffect::Frees(freed) => {
                let excess = (size.len + sessions.snapshot_len()).saturating_sub(self.areas.own);
                log.lasts_for(command, freed, excess)
            }
            // The last quarter is left for a build that reports the growth.
            SizeEffect::Unknown => command.len() <= SHORT_COMMAND && !log.is_filled(3),
        };
        // The byte marks the command as in flight.
        if is_admitted { Ok(1) } else { Err(self.refusal_of_oversized()) }
    }

    /// Admits `growth` if the state stays within `ceiling`.
    fn check(&self, size: StateSize, growth: u64, ceiling: u64) -> QuotaDecision {
        if self.expected(size).saturating_add(growth) <= ceiling {
            Ok(growth)
        } else if size.drift.is_some() || size.len.saturating_add(growth) <= ceiling {
            Err(NEAR_QUOTA)
        } else {
            Err(OVER_QUOTA)
        }
    }

    /// Applies a command to a copy of the state, if the machine can make one and the command is not presumed a removal.
    ///
    /// # Errors
    /// Earlier trials have used up the time.
    fn try_on_copy(
        &mut self,
        machine: &impl ChunkedMachine,
        command: &[u8],
        size: StateSize,
        RequestArrival { now, connection }: RequestArrival,
        log: &LogSpace<'_>,
    ) -> Result<Option<(StateSize, SizeEffect)>, &'static [u8]> {
        let may_presume = self.is_oversized(size) && !log.is_filled(3);
        let is_writer = self.trials.writers.contains(&connection);
        let is_short = command.len() <= SHORT_COMMAND;
        let burst = TRIAL_BURST.times(1 + u64::from(is_short) + u64::from(!is_writer));
        if self.trials.until > now.monotonic + burst {
            let is_presumed = is_short && may_presume && self.trials.use_credit(connection);
            return if is_presumed { Ok(None) } else { Err(NEAR_QUOTA) };
        }
        // A machine may rely on a time that never decreases.
        let time = log.acceptor.time(now).max(log.acceptor.clock.last);
        let (size, effect) = if let Some((before, after)) = machine.lengths_on_copy(time, command) {
            let effect = match after.cmp(&before) {
                Ordering::Greater => SizeEffect::AddsAtMost(after - before),
                Ordering::Equal => SizeEffect::Keeps,
                Ordering::Less => SizeEffect::Frees(before - after),
            };
            (StateSize { len: before, drift: None }, effect)
        } else if let Some(growth) = machine.growth_on_copy(time, command) {
            (size, SizeEffect::AddsAtMost(growth))
        } else {
            return Ok(None);
        };
        let cost = Duration::from_nanos(size.len.min(self.areas.own) * TRIAL_NANOS);
        self.trials.until = self.trials.until.max(now.monotonic) + cost;
        if self.trials.writers.len() >= MAX_WRITERS {
            self.trials.writers.clear();
        }
        match effect {
            SizeEffect::Frees(_) => self.trials.writers.remove(&connection),
            _ => self.trials.writers.insert(connection),
        };
        self.trials.credit.take_if(|(owner, _)| *owner == connection);
        let has_grown = self.trials.least_len.is_some_and(|least| size.len > least);
        if may_presume && is_short && !has_grown && matches!(effect, SizeEffect::Frees(_)) {
            self.trials.least_len = Some(size.len);
            self.trials.credit = Some((connection, UNTRIED_REMOVALS));
        }
        Ok(Some((size, effect)))
    }

    /// Returns the length up to which short commands of unknown effect may take the state: the quota and an allowance.
    ///
    /// A state that is found beyond that could never shrink, so it gets a quarter of the room that is left, once after each start.
    /// If that holds no command, a snapshot that does not fit is the lesser risk, and it gets the usual allowance again.
    ///
    /// # Errors
    /// Earlier commands might use up that room, so they have to be measured first.
    fn ceiling_of_short(
        &mut self,
        size: StateSize,
        growth: u64,
        sessions: &Sessions,
    ) -> Result<u64, &'static [u8]> {
        let allowance = self.capacity() / 16;
        let usual = self.limit(sessions) + allowance;
        if size.len + growth <= usual {
            return Ok(usual);
        }
        let found = self.found_len.unwrap_or(size.len).min(size.len);
        let quarter = self.areas.reported.saturating_sub(found + sessions.snapshot_len()) / 4;
        let room = if quarter < SHORT_COMMAND as u64 { allowance } else { quarter };
        if self.found_len.is_none() && self.expected(size) > found + room / 2 {
            return Err(NEAR_QUOTA);
        }
        self.found_len = Some(found);
        Ok(found + room)
    }
}
