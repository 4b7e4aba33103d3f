//! The quota of the state (I48). Only a snapshot frees the log, so the leader admits no command after which the
//! snapshot might not fit its area, unless that command may be the only way to shrink the state.
//!
//! A refused command is in no log, and a decided one is applied whatever the quota says. The state therefore does not
//! depend on the size of any device, and the sizes here may be estimates.

use super::acceptor::Acceptor;
use super::batch::{BatchCommands, COMMAND_HEADER, commands_of, largest_payload};
use super::leader::Leader;
use super::log::Log;
use super::service::Service;
use super::sessions::Sessions;
use super::snapshots::Snapshots;
use super::turn::Turn;
use super::{Ballot, Slot};
use crate::client::{NEAR_QUOTA, OVER_QUOTA, Request, Verb};
use crate::machine::ChunkedMachine;
use crate::time::{Duration, Instant, Now};
use alloc::collections::VecDeque;

/// Undecided commands count this many times. A successor may not see them and use up the quota, and a third leader may
/// still decide them, so they have to stay within the reserve.
const PENDING_WEIGHT: u64 = 4;
/// A command of unknown effect is presumed to remove something if it has at most this many bytes.
const SHORT_COMMAND: usize = 64;
/// A smaller area is meant for a state that does not grow. To measure it would take a snapshot at every slot.
const TINY_AREA: u64 = 64 << 10;
/// The time in nanoseconds that a trial is charged for each byte of the state.
const TRIAL_NANOS: u64 = 20;
/// How far trials may run ahead of the time that they are charged. Short commands get twice as much, so that a flood of
/// writes does not keep out a removal.
const TRIAL_BURST: Duration = Duration::from_millis(150);

/// How much of its quota the state of a replica uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuotaStatus {
    /// The length in bytes of the machine's snapshot, as the machine reports it or as it was last measured.
    pub used: u64,
    /// The length up to which the state may grow: the quota, or the machine's own limit if that is lower.
    pub limit: u64,
    /// Whether the last snapshot, of this replica or of a peer, did not fit the area. The log is not trimmed then.
    pub is_oversized: bool,
}

impl QuotaStatus {
    /// Whether four fifths of the limit are used.
    pub fn is_near(&self) -> bool {
        self.used >= self.limit - self.limit / 5
    }
}

/// What the last snapshot showed about the state.
#[derive(Default)]
struct StateMeasurement {
    /// The length of the machine's part, or the capacity if it did not fit.
    len: u64,
    /// Whether it is cause for an alarm that only another snapshot can end.
    is_alarming: bool,
    /// The bytes of commands after which the state is measured again.
    interval: u64,
    /// The bytes by which the state is assumed to grow for each byte of the log.
    rate: u64,
}

/// Returns the bytes of commands after which a small state is measured.
fn first_interval(capacity: u64) -> u64 {
    if capacity < TINY_AREA { u64::MAX } else { capacity / 4 }
}

fn has_long_command(batch: &[u8]) -> bool {
    let mut commands = BatchCommands::of(batch).into_iter().flatten().map_while(Result::ok);
    commands.any(|command| {
        matches!(command.verb, Verb::Command | Verb::Once) && command.payload.len() > SHORT_COMMAND
    })
}

/// The growth that is reserved for commands which are not applied yet.
#[derive(Default)]
struct PendingGrowth {
    slots: VecDeque<(Slot, u64)>,
    /// The sum of `slots`.
    bytes: u64,
    /// The term of this node that they belong to.
    term: Ballot,
}

/// The size of the state, and the growth that was admitted.
#[derive(Default)]
pub(crate) struct Quota {
    /// The length of the longest snapshot that fits on every member; 0 if there is no quota.
    capacity: u64,
    /// Whether only snapshots show the size of the state.
    needs_snapshots: bool,
    measured: StateMeasurement,
    /// The length from which the [extra grace](Self::extra_grace) is counted, once a presumed removal has used it.
    base_len: Option<u64>,
    /// The bytes of the commands that were applied to the measured state.
    pub(crate) unmeasured: u64,
    /// How many of them reach to the end of the last long command.
    unmeasured_to_long: u64,
    /// Whether a request was refused that the next snapshot may let in.
    pub(crate) is_waiting: bool,
    /// Number of consecutive snapshots that did not fit.
    pub(crate) misfits: u32,
    pending: PendingGrowth,
    /// The time up to which trials were charged.
    tried_until: Instant,
    /// When an [outdated](Self::is_outdated) measurement is repeated.
    pub(crate) measure_at: Instant,
}

impl Quota {
    pub(crate) fn new(capacity: u64, machine: &impl ChunkedMachine) -> Self {
        let needs_snapshots = machine.snapshot_len().is_none();
        let measured = StateMeasurement { interval: first_interval(capacity), ..StateMeasurement::default() };
        Quota { capacity, needs_snapshots, measured, ..Quota::default() }
    }

    /// Adopts the capacity of the smallest area in the group.
    pub(crate) fn resize(&mut self, capacity: u64) {
        if self.capacity > 0 && self.capacity != capacity {
            self.base_len = None;
            self.capacity = capacity;
            self.measured.interval = 0;
        }
    }

    /// The quota of the machine. The rest of the area is for the sessions, and for errors of the estimates.
    #[inline]
    fn limit(&self, sessions: &Sessions) -> u64 {
        let for_sessions = sessions.max_len().min(self.capacity / 3);
        self.capacity.saturating_sub(for_sessions.max(sessions.estimated_len() + self.capacity / 8))
    }

    pub(crate) fn status<M: ChunkedMachine>(&self, service: &Service<M>) -> Option<QuotaStatus> {
        let used = service.machine.snapshot_len().unwrap_or(self.measured.len);
        let limit = self.limit(&service.sessions).min(service.machine.max_snapshot_len().unwrap_or(u64::MAX));
        (self.capacity > 0).then_some(QuotaStatus { used, limit, is_oversized: self.misfits > 0 })
    }

    /// Records that the slot before `applied` was applied, whose value is `batch`.
    #[inline]
    pub(crate) fn note_applied(&mut self, applied: Slot, batch: &[u8]) {
        if batch.len() > COMMAND_HEADER {
            self.unmeasured += batch.len() as u64;
        }
        if self.needs_snapshots && has_long_command(batch) {
            self.unmeasured_to_long = self.unmeasured;
        }
        while let Some((_, growth)) = self.pending.slots.pop_front_if(|(slot, _)| *slot < applied) {
            self.pending.bytes -= growth;
        }
    }

    /// Records the length of the machine's part of a snapshot, or `None` if it did not fit. Its state was frozen when
    /// [`unmeasured`](Self::unmeasured) was `covered`; that is 0 for a snapshot that was installed.
    pub(crate) fn measure(&mut self, len: Option<u64>, covered: u64, sessions: &Sessions) {
        self.misfits = if len.is_some() { 0 } else { self.misfits + 1 };
        self.unmeasured -= covered;
        self.is_waiting = false;
        let len = len.unwrap_or(self.capacity);
        let limit = self.limit(sessions);
        // What a long command added must not count against the removals.
        self.base_len.take_if(|_| len <= limit || self.unmeasured_to_long > 0);
        self.unmeasured_to_long = self.unmeasured_to_long.saturating_sub(covered);
        let seen = if covered > 0 { len.saturating_sub(self.measured.len).div_ceil(covered) } else { 0 };
        // A machine whose state stays small may take commands that are longer than its area.
        let rate = if len < self.capacity / 16 { 0 } else { seen.max(self.measured.rate / 2).max(1) };
        let interval = match limit.saturating_sub(len).max(self.capacity / 32).checked_div(2 * rate) {
            Some(interval) => interval,
            // A small state that does not grow is measured less and less often.
            None if seen == 0 => self.measured.interval.max(2 * covered).max(first_interval(self.capacity)),
            None => first_interval(self.capacity),
        };
        let is_near = QuotaStatus { used: len, limit, is_oversized: false }.is_near();
        let is_alarming =
            self.capacity > 0 && (self.misfits > 0 || (self.needs_snapshots && is_near && rate > 0));
        self.measured = StateMeasurement { len, is_alarming, interval, rate };
    }

    /// Records that a snapshot has replaced the state, and the length of the machine's part.
    pub(crate) fn note_installed(&mut self, len: u64, sessions: &Sessions) {
        (self.base_len, self.unmeasured, self.unmeasured_to_long) = (None, 0, 0);
        self.measure(Some(len), 0, sessions);
    }

    /// Whether the state may have used half of the room that its last snapshot showed.
    #[inline]
    pub(crate) fn needs_measurement(&self) -> bool {
        self.needs_snapshots && self.unmeasured > self.measured.interval
    }

    /// Whether the last snapshot was cause for an alarm, and the state may have shrunk since.
    #[inline]
    pub(crate) fn is_outdated(&self) -> bool {
        self.measured.is_alarming && self.unmeasured > 0
    }

    /// Whether the size of the state is known only after another snapshot.
    fn is_uncertain(&self) -> bool {
        self.unmeasured > 0 && (self.needs_snapshots || self.misfits > 0)
    }
}

impl Snapshots {
    /// Decides on a request that needs a slot, and returns the growth to [reserve](Quota::reserve).
    ///
    /// # Errors
    /// The payload of the refusal.
    #[inline(always)]
    pub(crate) fn admit<M: ChunkedMachine>(
        &mut self,
        leader: &Leader,
        acceptor: &Acceptor,
        service: &Service<M>,
        turn: &mut Turn<'_>,
        request: &Request<'_>,
    ) -> Result<u64, &'static [u8]> {
        // A command that no batch can hold is refused as malformed.
        if !self.quota.applies(service)
            || request.payload.len() > largest_payload(acceptor.config.batch_bytes)
        {
            return Ok(0);
        }
        self.quota.enter_term(leader, &acceptor.log, service);
        let is_filled = |quarters| turn.storage.is_filled(quarters, acceptor.log.bytes(), &acceptor.config);
        let result = self.quota.decide(request, service, turn.now, is_filled);
        turn.out.sometimes(result == Err(OVER_QUOTA), "over-quota");
        if result.is_err() && self.quota.is_uncertain() {
            self.quota.is_waiting = true;
            self.request_newest(service.applied());
        }
        result
    }
}

/// Admission.
impl Quota {
    /// Whether requests have to pass [`decide`](Self::decide). They do not if machine and sessions keep to limits of
    /// their own that fit.
    #[inline(always)]
    fn applies<M: ChunkedMachine>(&self, service: &Service<M>) -> bool {
        let room = (self.capacity - self.capacity / 16).saturating_sub(service.sessions.max_len());
        let is_bounded = || match service.machine.max_snapshot_len() {
            Some(most) => most <= room,
            None => self.needs_snapshots && self.measured.rate == 0 && self.capacity < TINY_AREA,
        };
        self.capacity > 0 && (self.misfits > 0 || !is_bounded())
    }

    /// Counts the values that a new leader took over, unless that was done in this term.
    fn enter_term<M: ChunkedMachine>(&mut self, leader: &Leader, log: &Log, service: &Service<M>) {
        if core::mem::replace(&mut self.pending.term, leader.ballot) == leader.ballot {
            return;
        }
        self.pending.slots.clear();
        self.pending.bytes = 0;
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

    fn estimate(&self, command: &[u8]) -> u64 {
        self.growth_by((COMMAND_HEADER + command.len()) as u64)
    }

    /// Returns how much the state may have grown since it was measured.
    fn drift(&self) -> u64 {
        self.growth_by(self.unmeasured)
    }

    /// Estimates what `bytes` of the log add to the state.
    fn growth_by(&self, bytes: u64) -> u64 {
        match self.measured.rate {
            // A small state may begin to grow. That is the less likely, the longer it has stayed as it is.
            0 => bytes / (self.measured.interval / self.capacity.div_ceil(4)).max(1),
            rate => bytes.saturating_mul(rate),
        }
    }

    /// How far presumed removals may take the state beyond the quota.
    fn grace(&self) -> u64 {
        self.capacity / 16
    }

    /// The grace of a state that was found beyond the usual one, with the length `base`. Whatever took it there, it
    /// could never shrink otherwise. It gets a quarter of the room that is left. If that holds no command, a snapshot
    /// that does not fit is the lesser risk, and the usual grace is counted from `base`.
    fn extra_grace(&self, base: u64, sessions: &Sessions) -> u64 {
        let quarter = self.capacity.saturating_sub(base).saturating_sub(sessions.snapshot_len()) / 4;
        let room = if quarter < SHORT_COMMAND as u64 { self.grace() } else { quarter };
        base.saturating_add(room).saturating_sub(self.limit(sessions)).max(self.grace())
    }

    /// Reserves the growth of a command until its slot is applied.
    #[inline(always)]
    pub(crate) fn reserve(&mut self, slot: Slot, growth: u64) {
        if growth > 0 {
            let growth = growth.min(self.capacity);
            self.pending.slots.push_back((slot, growth));
            self.pending.bytes += growth;
        }
    }

    /// A client may need a session to remove something. So it is refused only where the reserve cannot hold the largest
    /// table, and the sessions have taken the rest of the area.
    fn decide_session<M: ChunkedMachine>(&self, service: &Service<M>) -> Result<u64, &'static [u8]> {
        if self.misfits > 0 || service.sessions.max_len() <= self.capacity / 3 {
            return Ok(0);
        }
        let large = service.sessions.len_and_growth().filter(|(table, _)| *table > self.capacity / 8);
        let Some((table, growth)) = large else { return Ok(0) };
        let reported = service.machine.snapshot_len();
        let machine = reported.unwrap_or(self.measured.len);
        let drift = if reported.is_some() { 0 } else { self.drift() };
        match (self.capacity - self.capacity / 32).checked_sub(machine.saturating_add(table + growth)) {
            // With its weight, one long command in flight would keep sessions out of a half empty area.
            Some(room) if room >= drift.saturating_add(self.pending.bytes) => Ok(growth),
            Some(_) => Err(NEAR_QUOTA),
            None => Err(OVER_QUOTA),
        }
    }

    /// `is_filled` returns whether that many quarters of the log are in use.
    #[inline(never)]
    fn decide<M: ChunkedMachine>(
        &mut self,
        request: &Request<'_>,
        service: &Service<M>,
        now: Now,
        is_filled: impl Fn(u64) -> bool,
    ) -> Result<u64, &'static [u8]> {
        let (machine, command) = (&service.machine, request.payload);

        match request.verb {
            // While no snapshot fits, the log is kept for the commands that make one fit.
            Verb::QueryInLog if self.misfits > 0 && is_filled(2) => return Err(OVER_QUOTA),
            Verb::Command | Verb::Once => {}
            Verb::OpenSession => return self.decide_session(service),
            _ => return Ok(0),
        }
        let stores_reply = request.verb == Verb::Command && service.sessions.max_len() > self.capacity / 3;
        let reply = if stores_reply { machine.reply_size(command) as u64 } else { 0 };
        let reported = machine.snapshot_len().filter(|_| self.misfits == 0);
        let len = reported.unwrap_or(self.measured.len);
        let drift = if reported.is_some() { 0 } else { self.drift() };
        let expected = drift.saturating_add(len).saturating_add(PENDING_WEIGHT * self.pending.bytes);
        let limit = self.limit(&service.sessions);
        let fits = |len: u64, growth: u64| len.saturating_add(growth).saturating_add(reply) <= limit;
        self.base_len.take_if(|_| len <= limit);

        let estimate = self.estimate(command);
        // A small state takes a command of any length, but it counts against those that follow.
        let needed = if self.measured.rate == 0 { 0 } else { estimate };
        let is_short = command.len() <= SHORT_COMMAND;
        let known = match machine.growth(command) {
            Some(growth) => Some(growth),
            None if fits(expected, needed) => return Ok(estimate + reply),
            None if self.tried_until > now.monotonic + TRIAL_BURST.times(1 + u64::from(is_short)) => {
                return Err(NEAR_QUOTA);
            }
            None => machine.growth_on_copy(now.wall, command).inspect(|_| {
                let cost = Duration::from_nanos(len.min(self.capacity) * TRIAL_NANOS);
                self.tried_until = self.tried_until.max(now.monotonic) + cost;
            }),
        };
        // A presumed removal may use a part of the reserve, and is the only hope of a state that does not fit.
        let is_presumed = known.is_none() && is_short;
        let growth = known.unwrap_or(needed.min(command.len() as u64));
        let is_beyond = is_presumed && self.misfits == 0 && !fits(len.saturating_sub(self.grace()), growth);
        let base = is_beyond.then(|| len.min(self.base_len.unwrap_or(len)));
        let grace = match base {
            Some(base) => self.extra_grace(base, &service.sessions),
            None if is_presumed => self.grace(),
            None => 0,
        };
        let is_harmless = growth == 0 && reply == 0 && known.is_some();
        let is_last_hope = is_presumed && self.misfits > 0 && !is_filled(3);
        if is_harmless || is_last_hope || fits(expected.saturating_sub(grace), growth) {
            self.base_len = base.or(self.base_len);
            return Ok(known.unwrap_or(estimate).saturating_add(reply));
        }
        let may_fit_soon = self.is_uncertain() || fits(len.saturating_sub(grace), growth);
        Err(if may_fit_soon { NEAR_QUOTA } else { OVER_QUOTA })
    }
}
