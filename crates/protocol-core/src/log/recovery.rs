//! Recovers the journal, and decodes the last checkpoint and the records after it.

use super::LogEvent;
use super::backlog::LogBacklog;
use super::error::{DEVICE_FAILED, damaged, other_program, refused, unreadable};
use super::format::{CheckpointForm, GROUP, LENGTH_PREFIX, checkpoint_interval, step_length};
use super::writer::LogWriter;
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_boundary::codec::Reader;
use seedfast_boundary::{Completion, DeviceId, Geometry, OperationId, Outbox, Start};
use seedfast_runtime::journal::{
    ExpectedOwner, Metadata, Record, Recovery, RecoveryOptions, RecoveryStatus, SnapshotFound,
};
use seedfast_typed::{StoredFailure, decode_stored};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

/// Maximum number of operations in flight. It bounds the pieces of a checkpoint that are copied in one turn.
const MAX_QUEUE_DEPTH: u32 = 8;

pub(super) struct LogRecovery {
    journal: Recovery,
    /// Whether a checkpoint in parts is returned in several events.
    in_parts: bool,
    has_read: bool,
    /// Whether the journal has been verified and repaired.
    pub(super) has_ended: bool,
    interval: Option<u32>,
    stored: StoredBytes,
    /// Number of bytes of the checkpoint that were returned, and removed from `stored`.
    returned: usize,
    /// The generation of each batch, with its offset in the stored records.
    batches: Vec<(u64, usize)>,
    /// The generation of the checkpoint that was durable when the last batch was written.
    durable_generation: u64,
}

/// The contents of a log.
#[derive(Default, PartialEq, Eq)]
pub(super) struct StoredBytes {
    pub(super) form: Option<CheckpointForm>,
    pub(super) checkpoint: Vec<u8>,
    /// The batches, concatenated.
    pub(super) records: Vec<u8>,
}

/// Describes a write of recovery.
pub(super) fn describe() -> String {
    "repair of the log".into()
}

impl LogRecovery {
    pub(super) fn begin(
        start: &Start,
        device: DeviceId,
        geometry: Geometry,
        in_parts: bool,
        out: &mut Outbox,
    ) -> Self {
        let options = RecoveryOptions {
            expected: ExpectedOwner { cluster: start.cluster, group: GROUP, node: start.node },
            incarnation: start.incarnation,
            device,
            geometry,
            // All devices share the queue.
            queue_depth: (start.queue_depth / start.devices.len() as u32).clamp(1, MAX_QUEUE_DEPTH),
        };
        let journal = Recovery::begin(options, out).with_read_ahead();
        LogRecovery {
            journal,
            in_parts,
            has_read: false,
            has_ended: false,
            interval: None,
            stored: StoredBytes::default(),
            returned: 0,
            batches: Vec::new(),
            durable_generation: 0,
        }
    }

    /// Processes a completion.
    pub(super) fn step(
        &mut self,
        op: OperationId,
        result: &Completion,
        out: &mut Outbox,
    ) -> Result<(), String> {
        // A short `TypedWal` leaves the second copy of the metadata intact. The journal would restore the first one
        // from it, over the records.
        if let Completion::Data(bytes) = result
            && !std::mem::replace(&mut self.has_read, true)
            && begins_with_wal(bytes)
        {
            return Err(other_program("the records of a `TypedWal`"));
        }
        let mut on_batch = |batch: Record<'_>| {
            self.batches.push((batch.slot, self.stored.records.len()));
            self.durable_generation = batch.slot.saturating_sub(batch.ballot);
            self.stored.records.extend_from_slice(batch.payload);
        };
        let mut on_piece = |piece: &[u8]| self.stored.checkpoint.extend_from_slice(piece);
        match self.journal.step_with_pieces(op, result, &mut on_batch, &mut on_piece, out) {
            RecoveryStatus::Ignored | RecoveryStatus::More => {}
            RecoveryStatus::Recovered => self.has_ended = true,
            RecoveryStatus::Refused(refusal) => return Err(refused(refusal)),
            RecoveryStatus::Failed(_) => return Err(DEVICE_FAILED.into()),
        }
        if let Some(metadata) = self.journal.metadata() {
            self.interval = checkpoint_interval(&metadata.configuration)?;
            self.stored.form = metadata.snapshot.map(|snapshot| match snapshot.digest {
                0 => CheckpointForm::Whole,
                _ => CheckpointForm::Parts,
            });
        }
        if self.has_ended { self.verify() } else { Ok(()) }
    }

    pub(super) fn metadata(&self) -> &Metadata {
        self.journal.metadata().expect("recovery has ended")
    }

    fn checkpoint_generation(&self) -> u64 {
        self.metadata().snapshot.map_or(0, |snapshot| snapshot.slot)
    }

    fn verify(&mut self) -> Result<(), String> {
        if self.journal.restored().is_some_and(|found| matches!(found.snapshot, SnapshotFound::Damaged(_))) {
            return Err(damaged("its checkpoint is invalid"));
        }
        let generation = self.checkpoint_generation();
        if self.durable_generation > generation {
            return Err(damaged("its last checkpoint is missing"));
        }
        // The ring keeps some batches that the checkpoint has replaced.
        let first = self.batches.iter().find(|(own, _)| *own >= generation);
        self.stored.records.drain(..first.map_or(self.stored.records.len(), |(_, offset)| *offset));
        Ok(())
    }

    /// Decodes as much of the checkpoint as this turn may return.
    pub(super) fn take_checkpoint<R: DeserializeOwned, S: DeserializeOwned>(
        &mut self,
    ) -> Result<LogEvent<R, S>, String> {
        let mut event = LogEvent { checkpoint: None, records: Vec::new(), is_recovery: true };
        let unread = |failure| unreadable(failure, "a checkpoint of another type");
        let budget = match (self.in_parts, self.has_ended) {
            (false, false) => 0,
            (true, true) => step_length(self.interval, self.returned),
            // Before the end, the reads bound the work of a turn.
            (true, false) | (false, true) => usize::MAX,
        };
        let (bytes, mut taken) = (&self.stored.checkpoint, 0);
        if self.stored.form == Some(CheckpointForm::Whole) && self.has_ended {
            event.checkpoint = Some(decode_stored(bytes).map_err(unread)?);
            taken = bytes.len();
        }
        while self.stored.form == Some(CheckpointForm::Parts) && taken < budget.min(bytes.len()) {
            let decoded = next_value(&mut Reader::new(&bytes[taken..])).and_then(|value| {
                match self.returned + taken {
                    0 => event.checkpoint = Some(decode_stored(value)?),
                    _ => event.records.push(decode_stored(value)?),
                }
                Ok(LENGTH_PREFIX + value.len())
            });
            match decoded {
                Ok(length) => taken += length,
                Err(failure) if self.has_ended => return Err(unread(failure)),
                // The value is incomplete, or the journal is about to report damage.
                Err(_) => break,
            }
        }
        self.stored.checkpoint.drain(..taken);
        self.returned += taken;
        Ok(event)
    }

    /// Whether only the records after the checkpoint remain to be returned.
    pub(super) fn has_returned_checkpoint(&self) -> bool {
        self.has_ended && self.stored.checkpoint.is_empty()
    }

    pub(super) fn records<R: DeserializeOwned>(&self) -> Result<Vec<R>, String> {
        let mut reader = Reader::new(&self.stored.records);
        let mut records = Vec::new();
        while reader.remaining() > 0 {
            let record = next_value(&mut reader).and_then(decode_stored);
            records.push(record.map_err(|failure| unreadable(failure, "a record of another type"))?);
        }
        Ok(records)
    }

    /// Returns the writer of a log with this number of records, and the bytes that were not taken.
    pub(super) fn finish<R: Serialize + Debug>(self, records: usize) -> (LogWriter<R>, StoredBytes) {
        let generation = self.batches.last().map_or(0, |(own, _)| *own).max(self.checkpoint_generation());
        let (journal, _) = self.journal.finish();
        let mut backlog = LogBacklog::new(&journal, records as u64, self.interval);
        backlog.measure_checkpoint(self.returned).expect("it was stored");
        backlog.count_growth(self.stored.records.len());
        (LogWriter::new(journal, backlog, generation), self.stored)
    }
}

fn next_value<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], StoredFailure> {
    reader.block().or(Err(StoredFailure::Malformed))
}

/// Whether a device begins with a valid write of [`seedfast_boundary::wal`].
fn begins_with_wal(bytes: &[u8]) -> bool {
    let mut reader = Reader::new(bytes);
    let (Ok(length), Ok(checksum)) = (reader.u32(), reader.u64()) else { return false };
    reader.bytes(length as usize).is_ok_and(|body| xxh3_64_with_seed(body, 0) == checksum)
}
