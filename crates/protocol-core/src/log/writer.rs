//! Executes the writes of the backlog one at a time, so that a crash leaves a prefix of them.

use super::backlog::{LogBacklog, WriteContent};
use super::error::DEVICE_FAILED;
use super::format::{CheckpointForm, PIECE, upgraded};
use super::operations::{CompletedOperation, JournalOperations};
use seedfast_boundary::{Buffer, Completion, IDLE_MARK, Outbox};
use seedfast_runtime::durable_position;
use seedfast_runtime::journal::{Checkpoint, Journal, JournalEvent, NotNow, RecordKind, Snapshot};
use seedfast_typed::describe_value;
use serde::Serialize;
use std::fmt::Debug;

pub(super) struct LogWriter<R> {
    pub(super) backlog: LogBacklog<R>,
    journal: Journal,
    stage: WriteStage,
    /// The generation of the latest checkpoint that has begun.
    generation: u64,
    /// The number up to which the current write makes records and checkpoints durable.
    last: u64,
}

enum WriteStage {
    Idle,
    Batch,
    /// The metadata gets this configuration, before anything is written that version 1 does not have.
    Upgrade(Vec<u8>),
    /// A step of a checkpoint in parts has no whole piece to write.
    Pause,
    /// Bytes of a checkpoint are written to the unused area. If they are its `end`, the area is synced.
    Pieces {
        bytes: Buffer,
        submitted: usize,
        written: usize,
        end: Option<CheckpointForm>,
    },
    /// The metadata is updated to refer to that area.
    Metadata(Snapshot),
}

impl<R: Serialize + Debug> LogWriter<R> {
    pub(super) fn new(journal: Journal, backlog: LogBacklog<R>, generation: u64) -> Self {
        LogWriter { backlog, journal, stage: WriteStage::Idle, generation, last: 0 }
    }

    pub(super) fn position(&self) -> u64 {
        durable_position(&self.journal)
    }

    /// Submits what the current stage needs. The journal declines an operation that is already in flight or finds the
    /// device's queue full. In both cases a completion follows, and with it another call.
    pub(super) fn flush(&mut self, operations: &mut JournalOperations, out: &mut Outbox) {
        if matches!(self.stage, WriteStage::Idle) {
            self.begin_write(out);
        }
        let journal = &mut self.journal;
        let unchanged =
            Checkpoint { promised: 0, decided: 0, snapshot: None, covered: 0, configuration: None };
        let result = match &mut self.stage {
            WriteStage::Idle => {
                // Without the mark, damage to the last batch would look like a torn write.
                operations.submit(out, |out| journal.rest(out), || IDLE_MARK.into());
                Ok(())
            }
            WriteStage::Batch => {
                let describe = || {
                    let records = self.backlog.records_up_to(self.last).map(describe_value);
                    records.collect::<Vec<_>>().join(", ")
                };
                let result = operations.submit(out, |out| journal.commit(0, false, out), describe);
                result.map_err(|_| NotNow::TooLarge)
            }
            WriteStage::Upgrade(configuration) => {
                let update = Checkpoint { configuration: Some((0, configuration)), ..unchanged };
                operations.submit(out, |out| journal.checkpoint(&update, out), || "version of the log".into())
            }
            WriteStage::Pause => {
                operations.pause(out);
                Ok(())
            }
            WriteStage::Pieces { bytes, submitted, end, .. } => {
                let describe = || match end {
                    Some(CheckpointForm::Whole) => format!("checkpoint of {} bytes", bytes.len()),
                    _ => format!("{} bytes of a checkpoint in parts", bytes.len()),
                };
                operations.submit(out, |out| write_pieces(journal, bytes, submitted, *end, out), describe)
            }
            WriteStage::Metadata(snapshot) => {
                let update = Checkpoint { snapshot: Some(*snapshot), covered: snapshot.slot, ..unchanged };
                operations.submit(
                    out,
                    |out| journal.checkpoint(&update, out),
                    || "commit of the checkpoint".into(),
                )
            }
        };
        assert!(matches!(result, Ok(()) | Err(NotNow::Busy)), "the backlog admits only what fits");
    }

    fn begin_write(&mut self, out: &mut Outbox) {
        let Some(write) = self.backlog.next_write() else { return };
        self.last = write.last.unwrap_or(self.last);
        let pieces = |bytes, end| WriteStage::Pieces { bytes, submitted: 0, written: 0, end };
        self.stage = match write.content {
            WriteContent::Batch(batch) => {
                let unfinished =
                    self.generation - self.journal.snapshot().map_or(0, |snapshot| snapshot.slot);
                self.journal.append(RecordKind::Learned, self.generation, unfinished, 0, &[&batch], out);
                WriteStage::Batch
            }
            WriteContent::Checkpoint(bytes) => {
                self.begin_generation();
                pieces(bytes, Some(CheckpointForm::Whole))
            }
            WriteContent::BeginParts => {
                self.begin_generation();
                upgraded(&self.journal.metadata().configuration)
                    .map_or(WriteStage::Pause, WriteStage::Upgrade)
            }
            WriteContent::Parts(bytes) if bytes.is_empty() => WriteStage::Pause,
            WriteContent::Parts(bytes) => pieces(bytes, None),
            WriteContent::LastParts(bytes) => pieces(bytes, Some(CheckpointForm::Parts)),
        };
    }

    fn begin_generation(&mut self) {
        self.generation += 1;
        self.journal.abandon_snapshot();
        self.journal.begin_snapshot(self.generation, 0).expect("the previous write is complete");
    }

    /// Processes a completion. If it ends a write, returns the number up to which everything is durable.
    pub(super) fn complete(
        &mut self,
        operation: CompletedOperation,
        result: &Completion,
        out: &mut Outbox,
    ) -> Result<Option<u64>, String> {
        let has_ended = match operation {
            CompletedOperation::Pause => true,
            CompletedOperation::Journal(op) => {
                match (self.journal.completed(op, result.clone(), out), &mut self.stage) {
                    (JournalEvent::Durable | JournalEvent::Checkpointed, _) => true,
                    (JournalEvent::PieceWritten(_), WriteStage::Pieces { bytes, written, end: None, .. }) => {
                        *written += PIECE as usize;
                        *written == bytes.len()
                    }
                    (JournalEvent::SnapshotDurable(snapshot), stage) => {
                        *stage = WriteStage::Metadata(snapshot);
                        false
                    }
                    (JournalEvent::Dead(_), _) => return Err(DEVICE_FAILED.into()),
                    _ => false,
                }
            }
        };
        if has_ended {
            self.stage = WriteStage::Idle;
            self.backlog.end_write();
        }
        Ok(has_ended.then_some(self.last))
    }
}

fn write_pieces(
    journal: &mut Journal,
    bytes: &[u8],
    submitted: &mut usize,
    end: Option<CheckpointForm>,
    out: &mut Outbox,
) -> Result<(), NotNow> {
    for piece in bytes[*submitted..].chunks(PIECE as usize) {
        journal.write_piece(&[piece], end.is_some() && *submitted + piece.len() == bytes.len(), out)?;
        *submitted += piece.len();
    }
    end.map_or(Ok(()), |form| journal.finish_snapshot(form as u64, out))
}
