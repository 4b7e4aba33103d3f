//! Stores batches and checkpoints one at a time, so that a crash leaves a prefix of them.

use super::backlog::{LogBacklog, WriteContent};
use super::error::DEVICE_FAILED;
use super::format::PIECE;
use super::operations::JournalOperations;
use seedfast_boundary::__private::IDLE_MARK;
use seedfast_boundary::{Buffer, Completion, OperationId, Outbox};
use seedfast_runtime::journal::{Checkpoint, Journal, JournalEvent, NotNow, RecordKind, Snapshot};
use std::fmt::Debug;

pub(super) struct LogWriter<R> {
    pub(super) backlog: LogBacklog<R>,
    journal: Journal,
    stage: WriteStage,
    /// The number up to which the current write makes records and checkpoints durable.
    last: u64,
}

enum WriteStage {
    Idle,
    Batch,
    /// A checkpoint is written to the unused area and synced.
    Pieces {
        bytes: Buffer,
        submitted: usize,
    },
    /// The metadata is updated to refer to that area.
    Metadata(Snapshot),
}

impl<R: Debug> LogWriter<R> {
    pub(super) fn new(journal: Journal, backlog: LogBacklog<R>) -> Self {
        LogWriter { backlog, journal, stage: WriteStage::Idle, last: 0 }
    }

    /// Submits what the current stage needs. The journal declines an operation that is already in flight or finds the
    /// device's queue full. In both cases a completion follows, and with it another call.
    pub(super) fn flush(&mut self, operations: &mut JournalOperations, out: &mut Outbox) {
        if matches!(self.stage, WriteStage::Idle) {
            self.begin_write(out);
        }
        let journal = &mut self.journal;
        let result = match &mut self.stage {
            WriteStage::Idle => {
                // Without the mark, damage to the last batch would look like a torn write.
                operations.submit(out, |out| journal.rest(out), || IDLE_MARK.into());
                Ok(())
            }
            WriteStage::Batch => {
                let describe = || {
                    let records = self.backlog.records_up_to(self.last).map(|record| format!("{record:?}"));
                    records.collect::<Vec<_>>().join(", ")
                };
                let result = operations.submit(out, |out| journal.commit(0, false, out), describe);
                result.map_err(|_| NotNow::TooLarge)
            }
            WriteStage::Pieces { bytes, submitted } => {
                let describe = || format!("checkpoint of {} bytes", bytes.len());
                operations.submit(out, |out| write_pieces(journal, bytes, submitted, out), describe)
            }
            WriteStage::Metadata(snapshot) => {
                let (covered, snapshot) = (snapshot.slot, Some(*snapshot));
                let update = Checkpoint { promised: 0, decided: 0, snapshot, covered, configuration: None };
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
        let generation = self.journal.snapshot().map_or(0, |snapshot| snapshot.slot);
        self.last = write.last;
        self.stage = match write.content {
            WriteContent::Batch(batch) => {
                self.journal.append(RecordKind::Learned, generation, 0, 0, &[&batch], out);
                WriteStage::Batch
            }
            WriteContent::Checkpoint(bytes) => {
                self.journal.begin_snapshot(generation + 1, 0).expect("the previous checkpoint is complete");
                WriteStage::Pieces { bytes, submitted: 0 }
            }
        };
    }

    /// Processes a completion. If it ends a write, returns the number up to which everything is durable.
    pub(super) fn complete(
        &mut self,
        op: OperationId,
        result: &Completion,
        out: &mut Outbox,
    ) -> Result<Option<u64>, String> {
        match self.journal.completed(op, result.clone(), out) {
            JournalEvent::Durable | JournalEvent::Checkpointed => {
                self.stage = WriteStage::Idle;
                return Ok(Some(self.last));
            }
            JournalEvent::SnapshotDurable(snapshot) => self.stage = WriteStage::Metadata(snapshot),
            JournalEvent::Dead(_) => return Err(DEVICE_FAILED.into()),
            _ => {}
        }
        Ok(None)
    }
}

fn write_pieces(
    journal: &mut Journal,
    bytes: &[u8],
    submitted: &mut usize,
    out: &mut Outbox,
) -> Result<(), NotNow> {
    for piece in bytes[*submitted..].chunks(PIECE as usize) {
        journal.write_piece(&[piece], *submitted + piece.len() == bytes.len(), out)?;
        *submitted += piece.len();
    }
    journal.finish_snapshot(0, out)
}
