//! The start of a replica: its journal is read, and the state of the protocol is restored from the records. The
//! snapshot is decoded while recovery verifies it, so that it is read only once.
//!
//! Until then the replica processes no message of a peer: any reply could contradict a promise or a vote that it has
//! yet to read (I4).

use super::acceptor::Acceptor;
use super::config::Config;
use super::ended::HaltReason;
use super::log::{Cell, Log, Value};
use super::meaning::{EarlierReplays, strict_incarnation};
use super::members::Members;
use super::observe::{Observation, VoteSeen, observe};
use super::protocol::Paxos;
use super::region::Region;
use super::repairs::RepairRequests;
use super::running::Running;
use super::service::Service;
use super::snapshots::{DecodedPieces, Snapshots};
use super::space::{Reservation, check_ring};
use super::standing::Standing;
use super::storage::{ID, Storage};
use super::turn::Effects;
use super::versions::{GroupSettings, LONGEST_SETTINGS, Versions};
use super::wire::least_frame_limit;
use super::{Ballot, Slot, ValueId, batch};
use crate::buffer::Buffer;
use crate::id::{DeviceId, OperationId};
use crate::input::Start;
use crate::invariant;
use crate::journal::{
    DeviceOrigin, ExpectedOwner, Record, RecordKind, Recovery, RecoveryOptions, RecoveryStatus, Restored,
    SnapshotFound,
};
use crate::machine::ChunkedMachine;
use crate::outbox::Outbox;
use crate::storage::Completion;
use crate::time::{Instant, Now, WallTime};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

const DEVICE: DeviceId = DeviceId(0);

/// A replica that reads its journal.
pub(crate) struct Restart {
    start: Start,
    /// When this run began. The first election timeout counts from then, because a running leader connects while the
    /// journal is read.
    started: Instant,
    recovery: Recovery,
    /// Copies of the records, kept until the first slot of the log is known.
    found: Vec<RecoveredRecord>,
    replays: EarlierReplays,
    /// The settings with which this replica was started. Decoding a snapshot replaces those of the state machine.
    settings: GroupSettings,
    /// The pieces of the snapshot so far, from the first one on.
    snapshot: Option<DecodedPieces>,
}

impl Restart {
    /// Starts to read the journal.
    pub(crate) fn new(
        now: Now,
        start: Start,
        config: &Config,
        machine: &impl ChunkedMachine,
        out: &mut Outbox,
    ) -> Self {
        let setting = RecoveryOptions {
            expected: ExpectedOwner { cluster: start.cluster, group: config.group, node: start.node },
            incarnation: start.incarnation,
            device: DEVICE,
            geometry: start.devices[0],
            // The region has one read in flight at a time.
            queue_depth: start.queue_depth.saturating_sub(u32::from(start.devices.len() > 1)),
        };
        let mut recovery = Recovery::begin(setting, out).with_read_ahead();
        seedfast_runtime::choose_incarnation(&mut recovery, strict_incarnation);
        let settings = GroupSettings::own(start.cluster, config, machine);
        Restart {
            start,
            started: now.monotonic,
            recovery,
            found: Vec::new(),
            replays: EarlierReplays::default(),
            settings,
            snapshot: None,
        }
    }

    /// Processes a completion. Returns whether the journal was read, so that [`finish`](Self::finish) may be called.
    ///
    /// # Errors
    /// Why this replica cannot use the device.
    pub(crate) fn completed<M: ChunkedMachine>(
        &mut self,
        op: OperationId,
        result: &Completion,
        service: &mut Service<M>,
        out: &mut Outbox,
    ) -> Result<bool, HaltReason> {
        let mut record = |record: Record<'_>| {
            self.replays.note(&record);
            self.found.push(RecoveredRecord::from(&record));
        };
        let mut piece = |payload: &[u8]| {
            let decoded =
                self.snapshot.get_or_insert_with(|| DecodedPieces::new(self.start.cluster, service));
            decoded.take(&mut service.machine, payload);
        };
        let step = self.recovery.step_with_pieces(op, result, &mut record, &mut piece, out);
        if matches!(step, RecoveryStatus::Recovered | RecoveryStatus::Refused(_)) {
            self.recovery.rows().iter().for_each(|row| out.sometimes(true, row.probe()));
        }
        match step {
            RecoveryStatus::Ignored | RecoveryStatus::More => Ok(false),
            RecoveryStatus::Recovered => {
                service.definition.replayed = self.replays.below();
                Ok(true)
            }
            RecoveryStatus::Refused(refusal) => Err(HaltReason::Refused(refusal)),
            RecoveryStatus::Failed(_) => Err(HaltReason::Storage),
        }
    }

    /// Starts to take part in the protocol. The journal was read, and everything read from it is durable, so this
    /// replica may report it from here on.
    ///
    /// # Errors
    /// The configuration does not fit the device or the transport.
    pub(crate) fn finish(self, now: Now, config: &Config, out: &mut Outbox) -> Result<Running, HaltReason> {
        let Restart { start, started, recovery, found, settings, snapshot, .. } = self;
        let (journal, mut restored) = recovery.finish();
        // Releases up to 0.1.3 stored damaged memory under valid checksums (I52).
        if let SnapshotFound::Whole(stored) = restored.snapshot
            && snapshot.as_ref().is_some_and(|decoded| decoded.is_damaged)
        {
            restored.snapshot = SnapshotFound::Damaged(stored);
        }
        let most = journal.largest();
        // Any leader may propose a value of the maximum size. A node that cannot write it as one record, or send it in
        // one frame, could neither vote for it nor report its vote to a candidate. It therefore does not start.
        if ID + config.batch_bytes as usize > most {
            return Err(HaltReason::Segments(most));
        }
        if start.frame_limit < least_frame_limit(config.batch_bytes) {
            return Err(HaltReason::Frames(start.frame_limit));
        }
        if settings.encode().len() > LONGEST_SETTINGS.min(batch::largest_payload(config.batch_bytes)) {
            return Err(HaltReason::Settings);
        }
        let mut acceptor = restore_all(&start, config, &restored, found);
        let standing = Standing::restore(restored.epoch, &acceptor);
        acceptor.has_state &= !standing.is_rejected();
        let first = acceptor.log.base();
        out.sometimes(acceptor.log.end() > Slot(0), "votes-recovered");
        out.sometimes(acceptor.log.first() < first, "votes-below-damaged-snapshot");
        if acceptor.amnesiac {
            observe(out, || Observation::Amnesiac);
        }
        let serial = journal.identity().serial;
        let region = start.devices.get(1).and_then(|device| Region::new(device, serial)).map(Box::new);
        check_ring(config, journal.layout(), out);
        let reservation = Reservation::new(config, journal.layout(), region.is_some());
        let (promised, mut storage) = (acceptor.promised, Storage::new(journal, reservation));
        storage.begin_epoch(acceptor.members.epoch);
        out.sometimes(matches!(restored.snapshot, SnapshotFound::Damaged(_)), "snapshot-lost");
        let is_whole = matches!(restored.snapshot, SnapshotFound::Whole(_));
        let snapshots = Snapshots::new(now, first, snapshot.filter(|_| is_whole && !standing.is_rejected()));
        let mut paxos = Paxos::new(started, acceptor, Versions::new(settings), &start.entropy);
        paxos.region = region;
        paxos.digests.standing = standing;
        paxos.election.arm_first(now, config, out);
        let seen = |(slot, cell): (Slot, &Cell)| VoteSeen { slot, ballot: cell.ballot, value: cell.vote.id };
        // The oracles compare this with every promise and vote that this node sent in earlier runs (I4).
        observe(out, || {
            let votes = paxos.acceptor.log.votes_from(Slot(0)).map(seen).collect();
            Observation::Restart { promised, first, votes }
        });
        paxos.announce_members(out);
        storage.observe_durable(out);
        Ok(Running {
            paxos,
            storage,
            snapshots,
            effects: Effects::default(),
            repairs: RepairRequests::default(),
        })
    }
}

/// Restores the acceptor from the records and the metadata. Whether the device is a replacement is part of the
/// metadata, so that an amnesiac remains one in all later runs (I20).
fn restore_all(start: &Start, config: &Config, restored: &Restored, found: Vec<RecoveredRecord>) -> Acceptor {
    // The log begins at the snapshot's slot even if the snapshot is damaged: since the metadata refers to it, the
    // records of lower slots may have been released.
    let snapshot = match restored.snapshot {
        SnapshotFound::None => None,
        SnapshotFound::Whole(snapshot) | SnapshotFound::Damaged(snapshot) => Some(snapshot),
    };
    // Records of slots that the snapshot covers may be missing; those of later slots are complete.
    let mut log = Log::behind(Slot(snapshot.map_or(0, |snapshot| snapshot.slot)));
    let (mut promised, mut last_time) = (Ballot::ZERO, WallTime(0));
    if matches!(restored.snapshot, SnapshotFound::Damaged(_)) && start.devices.len() == 1 {
        restore_covered_votes(&mut log, &found);
    }
    // In the order of the journal: a later vote in the same slot replaces an earlier one.
    for found in found {
        restore(&mut log, &mut promised, &mut last_time, found);
    }
    // The record of the highest promise may have been released too. The checkpoint that released it stored the ballot
    // in the metadata (I4).
    let promised = promised.max(Ballot(restored.promised));
    let mut acceptor = Acceptor::new(config.clone(), start, log, promised);
    // The metadata has the configuration at the snapshot's slot, so that a replica with a damaged snapshot can vote.
    let decided = acceptor.log.reached.take().or_else(|| Members::decode(&restored.configuration).ok());
    let members = decided.filter(|members| acceptor.is_later(members));
    acceptor.set_members(members.unwrap_or_else(|| acceptor.members.clone()));
    // Restored votes of an earlier configuration help no candidate of this one.
    acceptor.log.trim(acceptor.members.first.min(acceptor.log.base()));
    // If this node leads later, its batches must have later timestamps than those that it has voted for.
    acceptor.clock.last = last_time;
    // Without a snapshot, the log begins at slot 0 and the initial state is complete. With one, its state must be
    // installed first.
    acceptor.has_state = snapshot.is_none();
    acceptor.amnesiac = restored.origin == DeviceOrigin::Replacement;
    acceptor
}

/// Restores the votes that a damaged snapshot should have replaced, as far as the journal still holds them. The only
/// replica with a state that this one reaches may lack these slots. It can then find their values in phase 1 and decide
/// them again, and afterwards supply a snapshot.
///
/// A promise must report the last vote of every slot that it covers (I8). Segments are released oldest first, so the last
/// vote that was found in a slot is the last one cast, but a slot without any may have had one. The log therefore extends
/// only down to the first such slot. The caller excludes replicas with a region, whose last votes there may not have been
/// copied to the journal.
fn restore_covered_votes(log: &mut Log, found: &[RecoveredRecord]) {
    let mut votes: BTreeMap<Slot, (Ballot, u32, &Value)> = BTreeMap::new();
    for record in found.iter().filter(|record| record.kind == RecordKind::Vote && record.slot < log.first()) {
        // A record with only the id refers to the vote before it, whose segment may have been released.
        let named =
            votes.remove(&record.slot).map(|(_, _, value)| value).filter(|value| value.id == record.value.id);
        if let Some(value) = if record.value.bytes.is_empty() { named } else { Some(&record.value) } {
            votes.insert(record.slot, (record.ballot, record.epoch, value));
        }
    }
    while let Some((slot, (ballot, epoch, value))) = votes.pop_last()
        && slot.next() == log.first()
    {
        log.prepend_vote(ballot, epoch, value.clone());
    }
}

/// A record of the journal, kept until the first slot of the log is known.
struct RecoveredRecord {
    kind: RecordKind,
    slot: Slot,
    ballot: Ballot,
    value: Value,
    decided: Slot,
    epoch: u32,
}

impl From<&Record<'_>> for RecoveredRecord {
    fn from(record: &Record<'_>) -> Self {
        // The payload begins with the value's id. A vote for the same value as the slot's previous vote ends there, and
        // `restore` looks up the value (I23).
        let mut value = Value::default();
        if let (RecordKind::Vote | RecordKind::Learned, Some((id, bytes))) =
            (record.kind, record.payload.split_first_chunk::<ID>())
        {
            value = Value { id: ValueId(u64::from_le_bytes(*id)), bytes: Buffer::copy_from(bytes) };
        }
        let (slot, ballot, decided) = (Slot(record.slot), Ballot(record.ballot), Slot(record.decided));
        RecoveredRecord { kind: record.kind, slot, ballot, value, decided, epoch: record.epoch }
    }
}

/// Returns the value of a vote in `slot` whose record contains only the value's id: that of the vote before it (I23).
fn named(log: &Log, slot: Slot, id: ValueId) -> Value {
    let value = log.vote_for(slot, id);
    invariant!("I23", value.is_some(), "the journal names a value of slot {slot} and does not hold it");
    value.expect("I23: the journal holds every value that it names").clone()
}

/// Restores the state that one journal record describes. Votes and learned values below the log's base are
/// skipped, because a snapshot covers them.
fn restore(log: &mut Log, promised: &mut Ballot, last_time: &mut WallTime, found: RecoveredRecord) {
    let RecoveredRecord { kind, slot, ballot, value, decided, epoch } = found;
    log.epoch = epoch;
    if let Ok(time) = batch::time_of(&value.bytes) {
        *last_time = (*last_time).max(time);
    }
    // A vote implies a promise, because an acceptor never votes below its promise (I4).
    if matches!(kind, RecordKind::Promise | RecordKind::Vote) {
        *promised = (*promised).max(ballot);
    }
    match kind {
        RecordKind::Vote if slot >= log.base() => {
            let value = if value.bytes.is_empty() { named(log, slot, value.id) } else { value };
            // Everything that was read is durable, and so is position 0.
            log.vote(slot, ballot, value, 0);
        }
        // A learned value is the decided one, whatever this node has voted for in the slot.
        RecordKind::Learned if slot >= log.base() => log.choose(slot, value),
        _ => {}
    }
    // Every slot below `decided` was decided when this record was written, and its value is in this record or an
    // earlier one. Where no learned value was written, it is that of the last vote: a learned value is written unless
    // the last vote is for it, and once this node has learned that a slot is decided, it votes for no other value there
    // (I3).
    while log.decided() < decided {
        let slot = log.decided();
        let vote = log.get(slot).filter(|cell| cell.ballot != Ballot::ZERO).map(|cell| cell.vote.clone());
        invariant!(
            "I3",
            vote.is_some(),
            "slot {slot} was decided according to the journal, which has no value for it"
        );
        let Some(vote) = vote else { break };
        log.choose(slot, vote);
    }
}
