//! The quota of the state (I48). Only a snapshot frees the log, so the leader admits no command after which the
//! snapshot might not fit its area, unless that command may be the only way to shrink the state.
//!
//! A refused command is in no log, and a decided one is applied whatever the quota says. The state therefore does not
//! depend on the size of any device, and the sizes here may be estimates.
//!
//! This module tracks the size of the state, and [`admission`] has the decision table.
//!
//! A command is admitted if it adds nothing, or if the state, its growth and four times the growth in flight fit. The
//! factor covers proposals that the next leader does not see.

mod admission;

use super::Slot;
use super::service::Service;
use super::sessions::Sessions;
use crate::machine::ChunkedMachine;
use crate::time::Instant;
use admission::{CopyTrials, TermAdmissions};

/// A smaller area is meant for a state that does not grow. To measure it would take a snapshot at every slot.
const TINY_AREA: u64 = 64 << 10;
/// The first measurement comes in time for commands that add up to this many times their own length.
const FIRST_RATE: u64 = 256;
/// Commands that have added to a state may return after any number of updates, so their rate is kept. A higher one decays
/// to this, or a single large step would cause frequent snapshots for ever.
const LASTING_RATE: u64 = 16;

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
    /// The estimated length in bytes of the sessions and their replies, which share the area with the machine.
    pub sessions: u64,
}

impl QuotaStatus {
    /// Whether four fifths of the limit are used.
    pub fn is_near(&self) -> bool {
        is_near(self.used, self.limit)
    }
}

fn is_near(used: u64, limit: u64) -> bool {
    used >= limit - limit / 5
}

/// The lengths in bytes of the longest snapshots that fit, in descending order. All are 0 if there is no quota.
#[derive(Clone, Copy, Default)]
pub(crate) struct AreaCapacities {
    /// The capacity of this replica's area.
    pub(crate) own: u64,
    /// The smallest capacity that is known of a member.
    pub(crate) reported: u64,
    /// The smallest capacity that a member is known or presumed to have.
    pub(crate) presumed: u64,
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

/// The size of the state, and the growth that was admitted.
#[derive(Default)]
pub(crate) struct Quota {
    areas: AreaCapacities,
    /// Whether only snapshots show the size of the state.
    needs_snapshots: bool,
    measured: StateMeasurement,
    /// The bytes of the batches that were applied to the measured state. An empty one counts, because time may free space.
    pub(crate) unmeasured: u64,
    /// Whether a request was refused that the next snapshot may let in.
    pub(crate) is_waiting: bool,
    /// Number of consecutive snapshots that did not fit.
    pub(crate) misfits: u32,
    term: TermAdmissions,
    trials: CopyTrials,
    /// The length at which the state was found beyond the usual allowance for short commands. It outlasts a term, or
    /// elections would take the state beyond its area step by step.
    found_len: Option<u64>,
    /// When an [outdated](Self::is_outdated) measurement is repeated.
    pub(crate) measure_at: Instant,
}

impl Quota {
    pub(crate) fn new(areas: AreaCapacities, machine: &impl ChunkedMachine) -> Self {
        let needs_snapshots = machine.snapshot_len().is_none();
        let measured =
            StateMeasurement { interval: areas.presumed / FIRST_RATE, ..StateMeasurement::default() };
        Quota { areas, needs_snapshots, measured, ..Quota::default() }
    }

    /// The length of the longest snapshot that fits on every member.
    #[inline(always)]
    fn capacity(&self) -> u64 {
        self.areas.presumed
    }

    /// Adopts what has become known of the areas in the group, unless there is no quota.
    pub(crate) fn resize(&mut self, areas: AreaCapacities) {
        if self.capacity() == 0 {
            return;
        }
        if areas.presumed < self.capacity() {
            self.found_len = None;
            self.measured.interval = 0;
        }
        self.areas = areas;
    }

    /// The quota of the machine. The rest of the area is for the sessions, and for errors of the estimates.
    #[inline]
    fn limit(&self, sessions: &Sessions) -> u64 {
        let for_sessions = sessions.max_len().min(self.capacity() / 3);
        self.capacity().saturating_sub(for_sessions.max(sessions.estimated_len() + self.capacity() / 8))
    }

    pub(crate) fn status<M: ChunkedMachine>(&self, service: &Service<M>) -> Option<QuotaStatus> {
        let used = service.machine.snapshot_len().unwrap_or(self.measured.len);
        let limit = self.limit(&service.sessions).min(service.machine.max_snapshot_len().unwrap_or(u64::MAX));
        let sessions = service.sessions.estimated_len();
        (self.capacity() > 0).then_some(QuotaStatus { used, limit, is_oversized: self.misfits > 0, sessions })
    }

    /// Records that the slot before `applied` was applied, whose value is `batch`.
    #[inline]
    pub(crate) fn note_applied(&mut self, applied: Slot, batch: &[u8]) {
        self.unmeasured += batch.len() as u64;
        self.term.release(applied);
    }

    /// Records the length of the machine's part of a snapshot, or `None` if it did not fit. Its state was frozen when
    /// [`unmeasured`](Self::unmeasured) was `covered`; that is 0 for a snapshot that was installed.
    pub(crate) fn measure(&mut self, len: Option<u64>, covered: u64, sessions: &Sessions) {
        self.misfits = if len.is_some() { 0 } else { self.misfits + 1 };
        self.unmeasured -= covered;
        self.is_waiting = false;
        if len.is_some() {
            self.term.update_bytes = 0;
            self.term.session_bytes = 0;
            self.trials.least_len = None;
        }
        let len = len.unwrap_or(self.areas.own);
        let limit = self.limit(sessions);
        self.found_len.take_if(|_| len <= limit);
        let seen = if covered > 0 { len.saturating_sub(self.measured.len).div_ceil(covered) } else { 0 };
        let lasting = if self.is_small(len) { 0 } else { self.measured.rate.min(LASTING_RATE) };
        let rate = seen.max(self.measured.rate / 2).max(lasting);
        // A machine whose state stays small may take commands that are longer than its area.
        let rate = if self.is_small(len) && rate <= 1 { 0 } else { rate.max(1) };
        // A rate is trusted only a few times as far as it was observed, and for half of the room.
        let trusted = self.measured.interval.max(4 * covered).max(self.capacity() / FIRST_RATE);
        let room = limit.saturating_sub(len).max(self.capacity() / 32);
        let interval = room.checked_div(2 * rate.max(seen)).map_or(trusted, |half| half.min(trusted));
        let is_nearly_full = self.needs_snapshots && is_near(len, limit) && !self.is_small(len);
        let is_alarming = self.capacity() > 0 && (self.misfits > 0 || is_nearly_full);
        self.measured = StateMeasurement { len, is_alarming, interval, rate };
    }

    /// Records that a snapshot has replaced the state, and the length of the machine's part.
    pub(crate) fn note_installed(&mut self, len: u64, sessions: &Sessions) {
        self.unmeasured = 0;
        self.measure(Some(len), 0, sessions);
    }

    fn is_small(&self, len: u64) -> bool {
        len < self.capacity() / 16
    }

    /// Whether snapshots are taken in order to measure the state.
    #[inline(always)]
    pub(crate) fn is_watched(&self) -> bool {
        self.needs_snapshots && (self.areas.own >= TINY_AREA || !self.is_small(self.measured.len))
    }

    /// Whether the state may have used half of the room that its last snapshot showed.
    pub(crate) fn needs_measurement(&self) -> bool {
        self.unmeasured > self.measured.interval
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

    /// Estimates what `bytes` of the log add to the state.
    fn growth_by(&self, bytes: u64) -> u64 {
        match self.measured.rate {
            // A small state may begin to grow. That is the less likely, the longer it has stayed as it is.
            0 => bytes / (self.measured.interval / self.capacity().div_ceil(4)).max(1),
            rate => bytes.saturating_mul(rate),
        }
    }
}
