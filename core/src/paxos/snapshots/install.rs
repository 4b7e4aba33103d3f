//! Reading snapshots back, making them durable, and installing their state.

use super::fetch::{IGNORE_PERIOD, Offer};
use super::{SnapshotTask, Snapshots, StoredSnapshot};
use crate::buffer::Buffer;
use crate::id::{ClusterId, PeerSet};
use crate::journal::metadata::FIXED;
use crate::journal::{Checkpoint, NotNow, Snapshot};
use crate::machine::ChunkedMachine;
use crate::paxos::observe::{Observation, observe};
use crate::paxos::protocol::Paxos;
use crate::paxos::service::Service;
use crate::paxos::snapshot::{SnapshotHeader, SnapshotReader};
use crate::paxos::turn::StorageTurn;
use crate::paxos::{Members, QuarantineCause, Slot};
use crate::requires;
use alloc::vec::Vec;

/// A snapshot that is being decoded from its pieces. The state machine keeps its current state until the snapshot is
/// installed.
pub(crate) struct DecodedPieces {
    reading: SnapshotReader,
    /// The end offset of each piece that was read, which is needed to send the snapshot to peers.
    ends: Vec<u64>,
    is_malformed: bool,
    /// Whether it is malformed because it is damaged, and not because of its format.
    pub(crate) is_damaged: bool,
}

/// A snapshot that is read from this replica's own device. A fetched one is read back before it counts: a replica must
/// not discard its log for a snapshot that the device did not store correctly. The current one was read by recovery,
/// and only has to be checked.
pub(super) struct ReadingBack {
    /// The offer of a fetched snapshot that the metadata does not refer to yet. `None` for the current
    /// snapshot, whose state this run starts with.
    fetched: Option<Offer>,
    decoded: DecodedPieces,
    pieces: u32,
    waiting: bool,
    /// The result of the last read: the bytes of the piece, or `Some(None)` if it is unreadable.
    arrived: Option<Option<Buffer>>,
}

/// A snapshot whose pieces are all written, and which is being made durable.
pub(super) struct Persisting {
    held: StoredSnapshot,
    /// The configuration at its slot, which the metadata takes over from the stop-sign in the log.
    members: Option<Members>,
    /// The decoded state of a fetched snapshot, which replaces the current state when the snapshot is durable.
    reading: Option<SnapshotReader>,
    step: PersistPhase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PersistPhase {
    /// The pieces must be synced.
    Sync,
    /// The pieces are being synced.
    Syncing,
    /// The metadata must be updated to refer to the pieces.
    UpdateMetadata(Snapshot),
    /// The metadata is being updated. A crash may leave the old or the new version, so what either refers to must be
    /// kept.
    Updating,
    /// The metadata refers to the snapshot durably, so the snapshot may replace older state.
    Done,
}

impl DecodedPieces {
    /// Starts to decode a snapshot of `cluster`.
    pub(crate) fn new<M: ChunkedMachine>(cluster: ClusterId, service: &mut Service<M>) -> Self {
        let reading = SnapshotReader::begin(cluster, &mut service.machine, &service.sessions);
        DecodedPieces { reading, ends: Vec::new(), is_malformed: false, is_damaged: false }
    }

    /// Decodes the payload of the next piece.
    pub(crate) fn take(&mut self, machine: &mut impl ChunkedMachine, payload: &[u8]) {
        self.ends.push(self.ends.last().copied().unwrap_or(0) + payload.len() as u64);
        self.is_malformed = self.is_malformed || self.reading.take(machine, payload).is_err();
        self.is_damaged = self.is_malformed && machine.found_damage();
    }
}

impl ReadingBack {
    /// Starts to read the `pieces` pieces of a fetched snapshot.
    pub(super) fn fetched<M: ChunkedMachine>(
        fetched: Offer,
        pieces: u32,
        paxos: &Paxos,
        service: &mut Service<M>,
    ) -> Self {
        let decoded = DecodedPieces::new(paxos.acceptor.members.cluster, service);
        ReadingBack { fetched: Some(fetched), decoded, pieces, waiting: false, arrived: None }
    }

    /// Takes over the current snapshot, all of whose pieces recovery has read.
    pub(super) fn recovered(decoded: DecodedPieces) -> Self {
        ReadingBack {
            fetched: None,
            pieces: decoded.ends.len() as u32,
            decoded,
            waiting: false,
            arrived: None,
        }
    }

    /// Whether a piece was requested and has not arrived.
    pub(super) fn is_waiting(&self) -> bool {
        self.waiting
    }

    /// Records the piece that was read, or that it is unreadable.
    pub(super) fn arrived(&mut self, payload: Option<Buffer>) {
        self.arrived = Some(payload);
    }
}

impl Persisting {
    /// Whether a sync or an update of the metadata is in flight.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.step, PersistPhase::Syncing | PersistPhase::Updating)
    }

    /// Whether the snapshot is that of a peer.
    pub(super) fn is_fetched(&self) -> bool {
        self.reading.is_some()
    }

    pub(super) fn new(
        held: StoredSnapshot,
        members: Option<Members>,
        reading: Option<SnapshotReader>,
    ) -> Self {
        Persisting { held, members, reading, step: PersistPhase::Sync }
    }

    /// Records that the pieces are durable.
    pub(super) fn synced(&mut self, snapshot: Snapshot) {
        self.step = PersistPhase::UpdateMetadata(snapshot);
    }

    /// Records that a metadata update is durable. It may be one that only released segments.
    pub(super) fn updated(&mut self) {
        if self.step == PersistPhase::Updating {
            self.step = PersistPhase::Done;
        }
    }
}

impl Snapshots {
    /// Decodes the piece that was read and requests the next one. Returns the header of the snapshot if its state was
    /// installed.
    pub(super) fn continue_reading<M: ChunkedMachine>(
        &mut self,
        paxos: &mut Paxos,
        service: &mut Service<M>,
        turn: &mut StorageTurn<'_>,
        mut back: ReadingBack,
    ) -> (SnapshotTask, Option<SnapshotHeader>) {
        if let Some(arrived) = back.arrived.take() {
            back.waiting = false;
            let Some(payload) = arrived else { return (self.cannot_read(turn, &back), None) };
            back.decoded.take(&mut service.machine, &payload);
        }
        // A snapshot of a newer version must stop this replica, and not count as damaged.
        paxos.versions.current =
            paxos.versions.current.max(back.decoded.reading.version().unwrap_or_default());
        if back.decoded.is_malformed {
            self.has_unknown_format = back.fetched.is_none();
            return (self.cannot_read(turn, &back), None);
        }
        // Only one read at a time, because its completion does not show whether a peer or this task requested it.
        if back.waiting || self.serving.is_reading() {
            return (SnapshotTask::ReadingBack(back), None);
        }
        if back.decoded.ends.len() == back.pieces as usize {
            return self.was_read(paxos, service, turn, back);
        }
        // No metadata refers to a fetched snapshot yet, so the journal still treats it as a draft.
        let asked = turn.storage.journal.read_draft(back.decoded.ends.len() as u32 + 1, turn.out);
        back.waiting = asked.is_ok();
        match asked {
            Ok(()) | Err(NotNow::Busy) => (SnapshotTask::ReadingBack(back), None),
            Err(_) => (self.cannot_read(turn, &back), None),
        }
    }

    /// Checks a snapshot whose pieces were all read. The current snapshot is installed as the state of this run; a
    /// fetched one is made durable next.
    ///
    /// A fetched snapshot must not be installed earlier: the next record of the journal would contain the new decided
    /// prefix, and after a crash the values below it would be neither in the log nor in the snapshot that the metadata
    /// refers to (I22).
    fn was_read<M: ChunkedMachine>(
        &mut self,
        paxos: &mut Paxos,
        service: &mut Service<M>,
        turn: &mut StorageTurn<'_>,
        back: ReadingBack,
    ) -> (SnapshotTask, Option<SnapshotHeader>) {
        let checked = back.decoded.reading.name().zip(back.decoded.reading.check(&service.machine).ok());
        // The metadata does not contain the name of the current snapshot. Recovery has verified its pieces instead,
        // each with its own checksum and that of the piece before.
        let expected = match (&back.fetched, turn.storage.journal.snapshot()) {
            (Some(Offer { name, digest, .. }), _) => Some((name.slot, *digest, Some(*name))),
            (None, Some(counts)) => Some((Slot(counts.slot), counts.digest, None)),
            (None, None) => None,
        };
        let Some(((name, head), (slot, digest, named))) = checked.zip(expected) else {
            self.has_unknown_format = back.fetched.is_none();
            return (self.cannot_read(turn, &back), None);
        };
        // The digest that a peer offered will be stored in the metadata, and each restart compares it with the header.
        // If a wrong one were accepted here, the next restart would lose the state.
        if (head.slot, head.digest) != (slot, digest) || named.is_some_and(|named| named != name) {
            return (self.cannot_read(turn, &back), None);
        }
        // The own history may be the only copy of acknowledged writes, so another one replaces it only in a repair (I54).
        if let Some(Offer { from, .. }) = back.fetched
            && !paxos.digests.standing.is_rejected()
            && slot >= service.applied()
            && service.definition.terms.is_contradicted_by(&head.terms)
        {
            turn.storage.journal.abandon_snapshot();
            paxos.digests.logs.report(&paxos.acceptor, turn.now, from, slot, turn.out);
            // Only a leader shows which history goes on. Any other peer may be alone with its own.
            if paxos.leader == Some(from) {
                paxos.digests.standing.concede(PeerSet::one(from));
                self.found_fault = Some(QuarantineCause::Outvoted);
            } else {
                self.ignored_peer = Some((from, turn.now.monotonic + IGNORE_PERIOD));
            }
            return (SnapshotTask::Idle, None);
        }
        let DecodedPieces { reading, ends, .. } = back.decoded;
        let held = StoredSnapshot { name, digest, ends };
        if back.fetched.is_some() {
            return (SnapshotTask::Persisting(Persisting::new(held, head.members, Some(reading))), None);
        }
        requires!(
            "C1",
            head.members.as_ref().is_none_or(|members| !paxos.acceptor.is_later(members)),
            "this run began in an earlier configuration than that of its snapshot"
        );
        self.held = Some(held);
        (SnapshotTask::Idle, self.install(paxos, service, reading))
    }

    /// Handles a snapshot on the device that is unreadable or does not match its name. A fetched one is discarded and
    /// fetched again. If it is the current one, this replica has no state and fetches a snapshot from a peer. It
    /// continues to vote, because its promises and votes are in the journal.
    fn cannot_read(&mut self, turn: &mut StorageTurn<'_>, back: &ReadingBack) -> SnapshotTask {
        if back.fetched.is_some() {
            turn.out.sometimes(true, "snapshot-checksum-wrong");
            turn.storage.journal.abandon_snapshot();
        } else {
            turn.out.sometimes(true, "snapshot-lost");
        }
        SnapshotTask::Idle
    }

    /// Replaces state machine and sessions with those of a snapshot that was read. The caller has checked that the
    /// snapshot is complete and durable.
    fn install<M: ChunkedMachine>(
        &mut self,
        paxos: &mut Paxos,
        service: &mut Service<M>,
        reading: SnapshotReader,
    ) -> Option<SnapshotHeader> {
        let machine_len = reading.machine_len;
        // This does not fail, because `was_read` has checked the snapshot. A replica that kept its older state here
        // could not continue, because the log is trimmed up to the snapshot.
        let head = reading.end(&mut service.machine, &mut service.sessions).ok()?;
        requires!(
            "I22",
            head.slot <= self.durable,
            "the snapshot at slot {} is installed but not durable",
            head.slot
        );
        service.installed(&head);
        self.quota.note_installed(machine_len, &service.sessions);
        paxos.digests.standing.quarantine = None;
        paxos.digests.discard_reports(paxos.acceptor.me);
        let acceptor = &mut paxos.acceptor;
        acceptor.has_state = true;
        // If this node leads later, its batches must have later timestamps than those in the snapshot.
        acceptor.clock.last = acceptor.clock.last.max(head.time);
        acceptor.log.reached.clone_from(&head.members);
        // The log keeps the votes from this slot on: a leader may have counted them (I4).
        acceptor.log.install(head.slot);
        Some(head)
    }

    /// Makes a complete snapshot durable: syncs its pieces, and then updates the metadata to refer to them. Only after
    /// that may it replace older state. Returns the header of a fetched snapshot if its state was installed.
    ///
    /// The journal may refuse a step for the moment. Another operation is in flight then, and its completion causes the
    /// turn in which the step is tried again.
    pub(super) fn continue_persisting<M: ChunkedMachine>(
        &mut self,
        paxos: &mut Paxos,
        service: &mut Service<M>,
        turn: &mut StorageTurn<'_>,
        mut persisting: Persisting,
    ) -> (SnapshotTask, Option<SnapshotHeader>) {
        let (slot, digest) = (persisting.held.name.slot, persisting.held.digest);
        // One sync makes all pieces durable, because it is submitted only after their writes have completed.
        if persisting.step == PersistPhase::Sync
            && turn.storage.journal.finish_snapshot(digest, turn.out).is_ok()
        {
            persisting.step = PersistPhase::Syncing;
        }
        // The metadata refers to the pieces only after they are durable, so it never refers to a snapshot that a power
        // loss could destroy.
        if let PersistPhase::UpdateMetadata(snapshot) = persisting.step {
            let members = persisting.members.as_mut().map(|members| {
                // The rest fits into the smallest metadata, and the snapshot has the addresses too.
                if FIXED + members.encode().len() as u64 > turn.storage.journal.layout().copy {
                    members.addresses.clear();
                }
                (members.epoch, members.encode())
            });
            let stored = turn.storage.journal.metadata();
            let (epoch, members) = members.unwrap_or_else(|| (stored.epoch, stored.configuration.clone()));
            // One update stores both, so that no restart takes the state of a peer for this replica's own (I51).
            paxos.digests.standing.is_copy |= persisting.is_fetched();
            let field = paxos.digests.standing.encode(epoch, paxos.limits.stored, &paxos.acceptor);
            // Only the slots that the snapshot covers are certain to be durable on the device. The segment with the
            // record of the highest promise may be released, so the metadata takes over the promise (I4).
            let checkpoint = Checkpoint {
                promised: paxos.acceptor.promised.0,
                decided: slot.0,
                snapshot: Some(snapshot),
                covered: slot.0,
                configuration: Some((field, &members)),
            };
            if turn.storage.journal.checkpoint(&checkpoint, turn.out).is_ok() {
                persisting.step = PersistPhase::Updating;
            }
        }
        if persisting.step != PersistPhase::Done {
            return (SnapshotTask::Persisting(persisting), None);
        }
        requires!("I22", slot >= self.durable, "the durable snapshot got older: {slot}");
        // From here on, `trim_log` may discard the slots below this one.
        self.durable = slot;
        self.held = Some(persisting.held);
        // A request for a later slot remains. It arrived while this snapshot was being written.
        self.wanted = self.wanted.filter(|wanted| *wanted > slot);
        observe(turn.out, || Observation::Snapshot { slot, digest });
        // While a snapshot was read back and made durable, this replica may have applied later slots from the log of a
        // peer. The snapshot would then move its state back (I11).
        let is_useful = !paxos.acceptor.has_state || slot > service.applied();
        let installed = persisting.reading.filter(|_| is_useful).and_then(|reading| {
            turn.out.sometimes(true, "snapshot-installed");
            // Requests of a leader wait for slots that the snapshot replaces, and would never get a response.
            turn.step(|turn| paxos.step_down(turn));
            turn.effects.installed = Some(slot);
            self.install(paxos, service, reading)
        });
        (SnapshotTask::Idle, installed)
    }
}
