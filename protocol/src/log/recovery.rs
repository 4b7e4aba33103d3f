//! Recovers the journal, and decodes the last checkpoint and the records after it.

use super::LogEvent;
use super::backlog::LogBacklog;
use super::error::{DEVICE_FAILED, damaged, other_program, refused};
use super::format::{GROUP, checkpoint_interval};
use super::writer::LogWriter;
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_boundary::codec::Reader;
use seedfast_boundary::{Completion, DeviceId, Geometry, OperationId, Outbox, Start};
use seedfast_runtime::journal::{
    ExpectedOwner, Record, Recovery, RecoveryOptions, RecoveryStatus, SnapshotFound,
};
use seedfast_typed::decode;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

/// Maximum number of operations in flight. It bounds the pieces of a checkpoint that are copied in one turn.
const MAX_QUEUE_DEPTH: u32 = 8;

pub(super) struct LogRecovery {
    journal: Recovery,
    has_read: bool,
    checkpoint: Vec<u8>,
    /// The batches of the highest generation in the ring, concatenated.
    batches: Vec<u8>,
    generation: u64,
}

/// Describes a write of recovery.
pub(super) fn describe() -> String {
    "repair of the log".into()
}

impl LogRecovery {
    pub(super) fn begin(start: &Start, device: DeviceId, geometry: Geometry, out: &mut Outbox) -> Self {
        let options = RecoveryOptions {
            expected: ExpectedOwner { cluster: start.cluster, group: GROUP, node: start.node },
            incarnation: start.incarnation,
            device,
            geometry,
            // All devices share the queue.
            queue_depth: (start.queue_depth / start.devices.len() as u32).clamp(1, MAX_QUEUE_DEPTH),
        };
        let journal = Recovery::begin(options, out).with_read_ahead();
        LogRecovery { journal, has_read: false, checkpoint: Vec::new(), batches: Vec::new(), generation: 0 }
    }

    /// Processes a completion. Returns whether recovery has ended.
    pub(super) fn step(
        &mut self,
        op: OperationId,
        result: &Completion,
        out: &mut Outbox,
    ) -> Result<bool, String> {
        // A short `TypedWal` leaves the second copy of the metadata intact. The journal would restore the first one
        // from it, over the records.
        if let Completion::Data(bytes) = result
            && !std::mem::replace(&mut self.has_read, true)
            && begins_with_wal(bytes)
        {
            return Err(other_program("the records of a `TypedWal`"));
        }
        let mut on_batch = |batch: Record<'_>| {
            if batch.slot != self.generation {
                self.generation = batch.slot;
                self.batches.clear();
            }
            self.batches.extend_from_slice(batch.payload);
        };
        let mut on_piece = |piece: &[u8]| self.checkpoint.extend_from_slice(piece);
        match self.journal.step_with_pieces(op, result, &mut on_batch, &mut on_piece, out) {
            RecoveryStatus::Ignored | RecoveryStatus::More => Ok(false),
            RecoveryStatus::Recovered => Ok(true),
            RecoveryStatus::Refused(refusal) => Err(refused(refusal)),
            RecoveryStatus::Failed(_) => Err(DEVICE_FAILED.into()),
        }
    }

    pub(super) fn finish<R: DeserializeOwned + Debug, S: DeserializeOwned>(
        self,
    ) -> Result<(LogWriter<R>, LogEvent<R, S>), String> {
        let (journal, restored) = self.journal.finish();
        let interval = checkpoint_interval(&restored.configuration)?;
        let (generation, checkpoint) = match restored.snapshot {
            SnapshotFound::None => (0, None),
            SnapshotFound::Whole(snapshot) => {
                let state =
                    decode(&self.checkpoint).map_err(|_| other_program("a checkpoint of another type"))?;
                (snapshot.slot, Some(state))
            }
            SnapshotFound::Damaged(_) => return Err(damaged("its checkpoint is invalid")),
        };
        if self.generation > generation {
            return Err(damaged("its last checkpoint is missing"));
        }
        // The ring keeps some batches that the checkpoint has replaced.
        let mut reader = Reader::new(if self.generation == generation { &self.batches } else { &[] });
        let mut records = Vec::new();
        while reader.remaining() > 0 {
            records.push(
                reader.block().and_then(decode).map_err(|_| other_program("a record of another type"))?,
            );
        }
        let backlog = LogBacklog::new(&journal, records.len() as u64, interval);
        Ok((LogWriter::new(journal, backlog), LogEvent { checkpoint, records, is_recovery: true }))
    }
}

/// Whether a device begins with a valid write of [`seedfast_boundary::wal`].
fn begins_with_wal(bytes: &[u8]) -> bool {
    let mut reader = Reader::new(bytes);
    let (Ok(length), Ok(checksum)) = (reader.u32(), reader.u64()) else { return false };
    reader.bytes(length as usize).is_ok_and(|body| xxh3_64_with_seed(body, 0) == checksum)
}
