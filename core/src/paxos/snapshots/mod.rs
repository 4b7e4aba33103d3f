//! Snapshot management: when a snapshot is taken, how it becomes durable while commands are executed, and how it is
//! read back.
//!
//! Only one task runs at a time, because a device has one inactive snapshot area: writing a snapshot of this replica's
//! own state ([`take`]), fetching one from a peer ([`fetch`]), reading one back, or making a complete one durable and
//! referring to it in the metadata ([`install`]). Each turn does a bounded part of the task.
//!
//! **Durable first.** The pieces of a snapshot are synced, then the metadata refers to them, and only when that is
//! durable too is older state discarded or replaced. A fetched snapshot is first read back from the device, checked
//! against its name, and decoded beside the current state. A crash at any point leaves either the old state or the new
//! one (I22).

mod fetch;
mod install;
mod quarantine;
mod scrub;
mod serve;
mod take;

pub(crate) use install::DecodedPieces;

use super::Slot;
use super::observe::{Observation, observe};
use super::protocol::Paxos;
use super::quarantine::QuarantineCause;
use super::quota::Quota;
use super::service::{Service, Waiter};
use super::snapshot::SnapshotHeader;
use super::storage::Storage;
use super::timer::Timer;
use super::turn::StorageTurn;
use super::wire::SnapshotName;
use crate::client::Status;
use crate::id::NodeId;
use crate::journal::{Checkpoint, JournalEvent};
use crate::machine::ChunkedMachine;
use crate::time::{Duration, Instant, Now};
use crate::{invariant, requires};
use alloc::vec::Vec;
use fetch::{Fetching, Offer};
use install::{Persisting, ReadingBack};
use scrub::MemoryScrub;
use serve::Serving;
use take::Taking;

/// The durable snapshot of this replica, once all of its bytes were written or read back in this run.
struct StoredSnapshot {
    name: SnapshotName,
    digest: u64,
    /// The end offset of each of its pieces, in bytes of the snapshot.
    ends: Vec<u64>,
}

/// The current snapshot task.
#[derive(Default)]
enum SnapshotTask {
    #[default]
    Idle,
    Taking(Taking),
    Fetching(Fetching),
    ReadingBack(ReadingBack),
    Persisting(Persisting),
}

impl SnapshotTask {
    /// Whether there is a task, and it does not only wait for a write.
    fn can_continue(&self) -> bool {
        match self {
            SnapshotTask::Idle => false,
            SnapshotTask::Taking(taking) => !taking.in_flight,
            SnapshotTask::Persisting(persisting) => !persisting.is_waiting(),
            SnapshotTask::Fetching(_) | SnapshotTask::ReadingBack(_) => true,
        }
    }
}

/// The state of a replica's snapshot management.
#[derive(Default)]
pub(crate) struct Snapshots {
    work: SnapshotTask,
    held: Option<StoredSnapshot>,
    serving: Serving,
    scrub: MemoryScrub,
    /// A snapshot that a peer has offered and that was not considered yet.
    offer: Option<Offer>,
    /// A peer that did not send the snapshot which it had offered, and the time until which its offers are ignored.
    ignored_peer: Option<(NodeId, Instant)>,
    /// The slot of the snapshot that the device's metadata refers to.
    durable: Slot,
    /// The lowest slot of a snapshot that was requested: because a peer needs a newer one, the current one cannot be
    /// read, the journal is short of room, or an operator asked for it.
    wanted: Option<Slot>,
    /// Total size in bytes of the values applied since the last snapshot was started.
    applied_bytes: u64,
    /// No snapshot is begun before this time, because the last one did not fit.
    not_before: Option<Instant>,
    pub(crate) quota: Quota,
    /// Whether the task needs another turn soon. A timer causes it, because there may be no other input.
    soon: bool,
    /// An empty buffer that is reused for the encoded bytes of the next snapshot.
    staged: Vec<u8>,
    timer: Option<Instant>,
    /// The slot below which the oracles were last informed that the log is discarded.
    trimmed: Slot,
    /// Whether the last step left nothing that time or another turn could continue, and no slot that was applied since
    /// has called for a snapshot.
    is_settled: bool,
    /// Whether the current snapshot matches its checksums and cannot be decoded, so that the replica has to stop.
    pub(crate) has_unknown_format: bool,
    /// Why the state has to be given up, if a scrub or a snapshot has just shown that.
    pub(crate) found_fault: Option<QuarantineCause>,
    /// The command that gets its response once the standing is durable.
    pub(crate) operator: Option<Waiter>,
}

impl Snapshots {
    /// Creates the state of a replica that has just read its journal: `durable` is the slot of the snapshot that the
    /// metadata refers to, and `decoded` its pieces if recovery found all of them. The first step installs their state.
    pub(crate) fn new(now: Now, durable: Slot, decoded: Option<DecodedPieces>) -> Self {
        let work = decoded.map(ReadingBack::recovered).map_or(SnapshotTask::Idle, SnapshotTask::ReadingBack);
        Snapshots { durable, trimmed: durable, work, scrub: MemoryScrub::new(now), ..Snapshots::default() }
    }

    /// Whether a snapshot of a peer is being fetched or installed.
    pub(crate) fn is_fetching(&self) -> bool {
        match &self.work {
            SnapshotTask::Idle | SnapshotTask::Taking(_) => false,
            SnapshotTask::Fetching(_) | SnapshotTask::ReadingBack(_) => true,
            SnapshotTask::Persisting(persisting) => persisting.is_fetched(),
        }
    }

    /// The slot of the durable snapshot, which covers all slots below; 0 without one.
    pub(crate) fn durable(&self) -> Slot {
        self.durable
    }

    /// Requests a snapshot of at least `slot`, which is applied. A snapshot that is being written now may be older, and
    /// does not satisfy the request then.
    fn want(&mut self, slot: Slot) {
        self.wanted = self.wanted.max(Some(slot));
    }

    /// Requests a snapshot of everything below `applied`, unless there is one.
    pub(crate) fn request_newest(&mut self, applied: Slot) {
        if applied > self.durable {
            self.want(applied);
        }
    }

    /// Whether a snapshot is being read from this replica's own device.
    fn is_reading_back(&self) -> bool {
        matches!(self.work, SnapshotTask::ReadingBack(_))
    }

    /// Processes the completion of a journal operation for a snapshot.
    pub(crate) fn on_io(&mut self, paxos: &Paxos, turn: &mut StorageTurn<'_>, happened: JournalEvent) {
        match (&mut self.work, happened) {
            (SnapshotTask::Taking(taking), JournalEvent::PieceWritten(_)) => taking.written(),
            (SnapshotTask::Fetching(fetching), JournalEvent::PieceWritten(_)) => fetching.written(),
            (SnapshotTask::Persisting(persisting), JournalEvent::SnapshotDurable(snapshot)) => {
                persisting.synced(snapshot)
            }
            (SnapshotTask::Persisting(persisting), JournalEvent::Checkpointed) => persisting.updated(),
            (_, JournalEvent::Checkpointed) => quarantine::announce(paxos, turn),
            (SnapshotTask::ReadingBack(back), JournalEvent::Piece { payload, .. }) if back.is_waiting() => {
                back.arrived(Some(payload));
            }
            (SnapshotTask::ReadingBack(back), JournalEvent::PieceUnreadable(_)) if back.is_waiting() => {
                back.arrived(None)
            }
            // Any other piece was read for a peer.
            (_, JournalEvent::Piece { number, slot, payload }) => {
                self.serve_piece(paxos, turn, number, Slot(slot), &payload);
            }
            (_, JournalEvent::PieceUnreadable(_)) => {
                turn.out.sometimes(true, "snapshot-unreadable");
                // This snapshot helps no peer any more, and a restart might not get its state from it. A new one
                // replaces it, even if no slot was applied since.
                self.serving.stop();
                self.held = None;
                self.want(self.durable);
            }
            _ => {}
        }
    }

    /// Does a bounded part of the current task. Returns the header of a snapshot if it replaced state machine and
    /// sessions.
    pub(crate) fn step<M: ChunkedMachine>(
        &mut self,
        paxos: &mut Paxos,
        service: &mut Service<M>,
        turn: &mut StorageTurn<'_>,
    ) -> Option<SnapshotHeader> {
        self.soon = false;
        let mut installed = None;
        // Most turns have no such work, and moving it out and back would cost them more than this check.
        if self.work.can_continue() || self.offer.is_some() {
            let work = core::mem::take(&mut self.work);
            (self.work, installed) = match self.take_offer(paxos, service, turn, work) {
                SnapshotTask::Idle => (SnapshotTask::Idle, None),
                SnapshotTask::Taking(taking) => (self.continue_taking(paxos, service, turn, taking), None),
                SnapshotTask::Fetching(fetching) => {
                    (self.continue_fetching(paxos, service, turn, fetching), None)
                }
                SnapshotTask::ReadingBack(back) => self.continue_reading(paxos, service, turn, back),
                SnapshotTask::Persisting(persisting) => {
                    self.continue_persisting(paxos, service, turn, persisting)
                }
            };
        }
        if self.is_fetching() {
            self.scrub.pause(service, turn.now);
        }
        let is_writing = match &self.work {
            SnapshotTask::Taking(_) => true,
            SnapshotTask::Persisting(persisting) => !persisting.is_fetched(),
            _ => false,
        };
        turn.storage.snapshot_time.note(turn.now, is_writing);
        turn.storage.snapshot_time.is_awaited = self.quota.is_waiting;
        // The task comes first, because it may have made a snapshot durable: what that snapshot covers is then
        // discarded in the same turn.
        self.release_segments(paxos, turn);
        let is_stored = quarantine::store_standing(paxos, turn);
        if let Some(waiter) = self.operator.take_if(|_| is_stored) {
            waiter.respond(Status::Done, paxos.leader, &[], turn.out);
        }
        self.serve(paxos, turn);
        self.trim_log(paxos, turn);
        self.set_timer(paxos, turn);
        self.check_progress(turn);
        self.is_settled = self.timer.is_none()
            && is_stored
            && !self.quota.is_outdated()
            && !self.is_needed(paxos, turn.storage, service.applied());
        installed
    }

    /// Whether a [`step`](Self::step) would do nothing, and no snapshot is due. That holds in most turns.
    #[inline(always)]
    pub(crate) fn is_idle(&self, paxos: &Paxos, storage: &Storage) -> bool {
        self.is_settled
            && matches!(self.work, SnapshotTask::Idle)
            && self.offer.is_none()
            && self.wanted.is_none()
            && !self.soon
            && self.serving.is_idle()
            && !storage.is_filled(2, paxos.acceptor.log.bytes(), &paxos.acceptor.config)
    }

    /// What must hold after every turn, so that the log always gets room again.
    fn check_progress(&self, turn: &StorageTurn<'_>) {
        invariant!(
            "I18",
            !turn.storage.is_ring_filled(2) || !turn.storage.journal.can_release(self.durable.0),
            "half of the journal is in use, and it keeps a segment that the durable snapshot at slot {} covers",
            self.durable
        );
    }

    /// Releases journal segments that the durable snapshot already covers, once half of the ring is in use. Without a
    /// leader there is no new snapshot to release them, and promises alone would fill the ring.
    fn release_segments(&mut self, paxos: &Paxos, turn: &mut StorageTurn<'_>) {
        let covered = self.durable.0;
        if !turn.storage.is_ring_filled(2) || !turn.storage.journal.can_release(covered) {
            return;
        }
        // The metadata takes over the highest promise, because the record of it may be in a segment that is released
        // (I4).
        let checkpoint = Checkpoint {
            promised: paxos.acceptor.promised.0,
            decided: covered,
            snapshot: None,
            covered,
            configuration: None,
        };
        if turn.storage.journal.checkpoint(&checkpoint, turn.out).is_ok() {
            turn.out.sometimes(true, "segments-released");
        }
    }

    /// Discards the slots that the durable snapshot covers, except for a tail from which a peer that lags a little can
    /// catch up. If memory is short, the tail is discarded too. A damaged snapshot replaces nothing.
    fn trim_log(&mut self, paxos: &mut Paxos, turn: &mut StorageTurn<'_>) {
        // `durable` advances only when the pieces of a snapshot and the metadata that refers to them are durable (I22).
        let (durable, config) = (self.durable, &paxos.acceptor.config);
        let log = &mut paxos.acceptor.log;
        let short = log.bytes() * 2 >= config.log_bytes;
        let tail = if short { 0 } else { config.tail_slots };
        let below = Slot(durable.0.saturating_sub(tail));
        requires!(
            "I22",
            below <= durable,
            "trimming below {below}, but the durable snapshot ends at {durable}"
        );
        if below > log.first() && paxos.acceptor.has_state {
            log.trim(below);
        }
        let first = log.first();
        if first > self.trimmed {
            self.trimmed = first;
            observe(turn.out, || Observation::Trim { below: first });
        }
    }

    fn set_timer(&mut self, paxos: &Paxos, turn: &mut StorageTurn<'_>) {
        let now = turn.now.monotonic;
        // The timer must not be due within the current burst. The driver would run it before it collects other inputs,
        // such as heartbeats.
        let soon = now + Duration::from_micros(1);
        let at = if self.soon { Some(soon) } else { self.fetch_deadline(paxos, turn.now, self.timer) };
        if at != self.timer {
            self.timer = at;
            turn.out.timer(Timer::Snapshot.id(), at);
        }
    }

    /// Causes another turn soon, even without other inputs. The replica also needs this for reads that exceed the limit
    /// of one burst.
    pub(crate) fn schedule_turn(&mut self, paxos: &Paxos, turn: &mut StorageTurn<'_>) {
        self.soon = true;
        self.set_timer(paxos, turn);
    }

    /// Processes the timer. A task that only needed another turn continues in [`step`](Self::step), which follows every
    /// input; a transfer may have to repeat its requests.
    pub(crate) fn on_timer(&mut self, paxos: &Paxos, turn: &mut StorageTurn<'_>) {
        self.timer = None;
        quarantine::announce(paxos, turn);
        self.fetch_is_late(paxos, turn);
    }
}
