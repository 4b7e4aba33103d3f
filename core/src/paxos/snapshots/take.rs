//! Taking a snapshot of this replica's own state while commands are executed.
//!
//! The state is frozen at one slot, and then encoded and written piece by piece, each after the completion of the one
//! before. So neither the duration of a turn nor the memory for encoded bytes depends on the size of the state.

use super::install::Persisting;
use super::{SnapshotTask, Snapshots, StoredSnapshot};
use crate::ensures;
use crate::journal::NotNow;
use crate::machine::ChunkedMachine;
use crate::paxos::Slot;
use crate::paxos::protocol::Paxos;
use crate::paxos::quarantine::QuarantineCause;
use crate::paxos::service::Service;
use crate::paxos::sessions::Sessions;
use crate::paxos::snapshot::{SnapshotHeader, SnapshotWriter};
use crate::paxos::storage::{Storage, vote_of};
use crate::paxos::turn::StorageTurn;
use crate::time::{Duration, Instant};
use alloc::vec::Vec;
use seedfast_runtime::JournalInternals;

/// Delay before the next attempt after a snapshot that did not fit. It doubles with each failure, because each
/// attempt freezes the whole state. The delay is a time and not a number of slots, since a full log decides nothing.
const BACK_OFF: Duration = Duration::from_secs(1);
/// Maximum number of times that [`BACK_OFF`] doubles.
const MAX_DOUBLINGS: u32 = 6;

/// A snapshot of this replica's own state that is being written.
pub(super) struct Taking {
    writing: SnapshotWriter,
    /// Encoded bytes that were not submitted to the device yet.
    staged: Vec<u8>,
    /// The end offset of each piece, which is needed to send the snapshot to peers.
    ends: Vec<u64>,
    /// Whether a piece is being written. The next one is encoded only afterwards.
    pub(super) in_flight: bool,
    begun: Instant,
    /// The bytes of commands between the last measured state and this one.
    covered: u64,
}

impl Taking {
    /// Cancels the snapshot.
    pub(super) fn abandon<M: ChunkedMachine>(self, service: &mut Service<M>) {
        self.writing.abandon(&mut service.machine, &mut service.sessions);
    }

    /// Records that the piece was written.
    pub(super) fn written(&mut self) {
        self.in_flight = false;
    }

    fn is_written(&self) -> bool {
        !self.in_flight && self.writing.is_done() && self.staged.is_empty()
    }
}

impl Snapshots {
    /// Whether a snapshot of the applied state is to be taken now.
    pub(crate) fn is_due(&self, paxos: &Paxos, turn: &StorageTurn<'_>, applied: Slot) -> bool {
        let (acceptor, storage) = (&paxos.acceptor, &turn.storage);
        let config = &acceptor.config;
        // A snapshot that cannot be read any more may be replaced by another one of the same slot.
        let renewed = self.wanted.is_some() && self.held.is_none();
        let newer = applied > self.durable || (renewed && applied > Slot(0));
        let remeasures = self.quota.is_outdated() && self.quota.measure_at <= turn.now.monotonic;
        let backs_off = !remeasures && self.not_before.is_some_and(|at| turn.now.monotonic < at);
        if !acceptor.has_state || !newer || backs_off || !matches!(self.work, SnapshotTask::Idle) {
            return false;
        }
        // A peer is fetching the current snapshot: keep it while clients can do without a new one, and for a limited
        // time after that.
        let is_fetched = self.held.is_some() && self.serving.is_busy(turn.now, config.retransmit);
        if is_fetched && (self.serving.defers_snapshot(turn.now) || !self.is_urgent(paxos, storage)) {
            return false;
        }
        remeasures || self.is_needed(paxos, storage, applied)
    }

    /// Whether clients are refused without a new snapshot: the log is nearly full, or the quota needs a measurement.
    pub(super) fn is_urgent(&self, paxos: &Paxos, storage: &Storage) -> bool {
        self.quota.is_waiting || storage.is_filled(3, paxos.acceptor.log.bytes(), &paxos.acceptor.config)
    }

    /// Whether there is a reason for a snapshot of the applied state, even if it has to wait.
    pub(super) fn is_needed(&self, paxos: &Paxos, storage: &Storage, applied: Slot) -> bool {
        let config = &paxos.acceptor.config;
        let is_filled = |quarters| storage.is_filled(quarters, paxos.acceptor.log.bytes(), config);
        // Half of a ring of two segments is always in use. That must not cause a snapshot at every slot.
        let (_, lap) = storage.journal.log_used();
        let worth_it = self.applied_bytes * 8 >= lap.min(config.log_bytes);
        // Replicas take a snapshot at each multiple of `snapshot_slots`. These have equal bytes, so that a transfer can
        // continue at another peer (I32). The other conditions can hold at different slots on different replicas: they
        // serve a request, or bound the size of the log (I18).
        self.wanted.is_some()
            || applied.0.is_multiple_of(config.snapshot_slots)
            || self.applied_bytes >= config.snapshot_bytes
            || (is_filled(2) && worth_it)
            || is_filled(3)
            || (self.quota.is_watched() && self.is_measurement_due(paxos, storage, applied))
    }

    /// Any command may take a state of unknown size beyond its area. That has to be noticed while every replica still has
    /// room for removals (I53), although their logs begin at different slots. So each measures after a quarter of its log.
    #[inline(never)]
    fn is_measurement_due(&self, paxos: &Paxos, storage: &Storage, applied: Slot) -> bool {
        let slots = applied.0.saturating_sub(self.durable.0);
        let padding = slots * storage.journal.layout().padded(vote_of(None));
        let has_used_quarter = self.applied_bytes + padding >= storage.journal.lap() / 4
            || self.applied_bytes >= paxos.acceptor.config.log_bytes / 4;
        has_used_quarter || self.quota.needs_measurement()
    }

    /// Records that the slot before `applied` was applied, whose value is `batch`. Returns whether there is a
    /// reason for a snapshot now.
    pub(crate) fn note_applied(
        &mut self,
        paxos: &Paxos,
        storage: &Storage,
        applied: Slot,
        batch: &[u8],
    ) -> bool {
        self.applied_bytes += batch.len() as u64;
        self.quota.note_applied(applied, batch);
        let is_needed = self.is_needed(paxos, storage, applied);
        self.is_settled &= !is_needed && !self.quota.is_outdated();
        is_needed
    }

    /// Freezes the current state and starts to write it. The caller has checked that a snapshot is due, and `head`
    /// describes the state as it is now.
    pub(crate) fn take<M: ChunkedMachine>(
        &mut self,
        paxos: &Paxos,
        service: &mut Service<M>,
        turn: &mut StorageTurn<'_>,
        head: SnapshotHeader,
    ) {
        match turn.storage.journal.begin_snapshot(head.slot.0, paxos.acceptor.members.epoch) {
            Ok(()) => {}
            // The journal may be updating its metadata. The caller tries again in the next turn. If another slot is
            // applied by then, the snapshot at a multiple of `snapshot_slots` is left out, which I32 allows once.
            Err(NotNow::Busy) => return,
            Err(_) => {
                self.back_off(turn);
                return self.quota.measure(None, 0, &service.sessions);
            }
        }
        self.scrub.pause(service, turn.now);
        let mut staged = core::mem::take(&mut self.staged);
        let writing = SnapshotWriter::begin(head, &mut service.machine, &mut service.sessions, &mut staged);
        // Values that are applied while the snapshot is written are not in it, so they count towards the next one.
        self.applied_bytes = 0;
        let begun = turn.now.monotonic;
        let covered = self.quota.unmeasured;
        self.work = SnapshotTask::Taking(Taking {
            writing,
            staged,
            ends: Vec::new(),
            in_flight: false,
            begun,
            covered,
        });
    }

    /// Delays the next snapshot, because this one did not fit. Clients may reduce the state meanwhile, so attempts
    /// never end.
    fn back_off(&mut self, turn: &mut StorageTurn<'_>) {
        turn.out.sometimes(true, "snapshot-too-large");
        let delay = BACK_OFF.times(1 << self.quota.misfits.min(MAX_DOUBLINGS));
        self.not_before = Some(turn.now.monotonic + delay);
    }

    /// Records that the snapshot of a peer does not fit this device.
    pub(super) fn decline_transfer(&mut self, sessions: &Sessions) -> SnapshotTask {
        self.quota.measure(None, 0, sessions);
        SnapshotTask::Idle
    }

    /// Passes the result of a snapshot to the quota. Snapshots that only measure take a tenth of the time at most.
    fn measure(&mut self, taking: &Taking, len: Option<u64>, sessions: &Sessions, now: Instant) {
        self.quota.measure(len, taking.covered, sessions);
        self.quota.measure_at = now + now.since(taking.begun).times(10).max(BACK_OFF);
    }

    /// Writes the next piece if the previous one is written.
    pub(super) fn continue_taking<M: ChunkedMachine>(
        &mut self,
        paxos: &Paxos,
        service: &mut Service<M>,
        turn: &mut StorageTurn<'_>,
        mut taking: Taking,
    ) -> SnapshotTask {
        if taking.in_flight {
            return SnapshotTask::Taking(taking);
        }
        if taking.is_written() {
            self.measure(&taking, Some(taking.writing.machine_len), &service.sessions, turn.now.monotonic);
            self.not_before = None;
            self.staged = taking.staged;
            self.serving.write_time = turn.now.monotonic.since(taking.begun);
            let held = StoredSnapshot {
                name: taking.writing.name(),
                digest: taking.writing.head.digest,
                ends: taking.ends,
            };
            // The pieces are written but not durable, so the log that they replace must be kept for now (I22).
            return SnapshotTask::Persisting(Persisting::new(held, taking.writing.head.members, None));
        }
        let room = turn.storage.journal.piece_room().min(paxos.acceptor.config.piece_bytes as usize);
        // Only one piece is encoded in a turn, so that a large state does not delay heartbeats.
        if taking.staged.len() < room {
            taking.writing.fill(&mut service.machine, &mut service.sessions, room, &mut taking.staged);
        }
        let done = taking.writing.is_done();
        // The previous snapshot and the log after it are intact, and must not be replaced (I52).
        if done && (service.machine.found_damage() || service.sessions.found_damage) {
            turn.storage.journal.abandon_snapshot();
            self.found_fault = Some(QuarantineCause::DamagedMemory);
            return SnapshotTask::Idle;
        }
        // The work for one chunk is bounded, so it may be short. It is extended in the next turns, because each piece
        // takes a record header and a write.
        if !done && taking.staged.len() < room / 2 {
            self.soon = true;
            return SnapshotTask::Taking(taking);
        }
        let length = taking.staged.len().min(room);
        ensures!(
            "I18",
            length <= paxos.acceptor.config.piece_bytes as usize,
            "a piece of {length} bytes of a snapshot was encoded in one turn"
        );
        // The last piece may be empty: that the state has ended may become apparent only after everything was written.
        // The journal still needs a piece that is marked as the last one.
        let last = done && length == taking.staged.len();
        let written = if room == 0 && !last {
            Err(NotNow::TooLarge)
        } else {
            turn.storage.journal.write_piece(&[&taking.staged[..length]], last, turn.out)
        };
        match written {
            Ok(_) => {
                // The name covers exactly the bytes that the journal has accepted. The others remain staged for the
                // next piece.
                taking.writing.leave(&taking.staged[..length]);
                taking.staged.drain(..length);
                taking.ends.push(taking.ends.last().copied().unwrap_or(0) + length as u64);
                taking.in_flight = true;
                SnapshotTask::Taking(taking)
            }
            Err(NotNow::Busy) => SnapshotTask::Taking(taking),
            // The state outgrew the snapshot area. The previous snapshot remains, so the log is not trimmed, and the
            // leader admits only what may shrink the state.
            Err(_) => {
                turn.storage.journal.abandon_snapshot();
                self.back_off(turn);
                self.measure(&taking, None, &service.sessions, turn.now.monotonic);
                taking.abandon(service);
                SnapshotTask::Idle
            }
        }
    }
}
