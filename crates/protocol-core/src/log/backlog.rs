//! What was appended and is not durable yet, and the space that is reserved for it.
//!
//! Each batch becomes one write of the journal, so its place in the ring is known when a record is admitted. A checkpoint in
//! parts takes its turns between the batches, with at most one of its steps in the queue.

use super::format::{ADAPTIVE_INTERVAL, LENGTH_PREFIX, PIECE, step_length};
use super::{LogError, LogLimits};
use seedfast_boundary::codec::Write;
use seedfast_boundary::{Buffer, HostNote, Outbox, note};
use seedfast_runtime::journal::frame::HEADER;
use seedfast_runtime::journal::{Journal, Layout, record_of};
use std::collections::VecDeque;

pub(super) struct LogBacklog<R> {
    layout: Layout,
    /// The writes that have not begun. Only the first one can be a whole checkpoint.
    writes: VecDeque<BacklogWrite>,
    records: VecDeque<PendingRecord<R>>,
    /// The sum of the lengths of `records`.
    pending_bytes: u64,
    /// Number of bytes of the ring that are free after all of `writes`.
    free: u64,
    /// The number of the latest checkpoint, until it is durable.
    pending_checkpoint: Option<u64>,
    draft: Option<CheckpointDraft>,
    records_since_checkpoint: u64,
    checkpoint_interval: Option<u32>,
    /// Number of further bytes of records after which a checkpoint is due, so that the state is measured again.
    bytes_until_measurement: Option<usize>,
    notes: SpaceNotes,
}

/// What the host is to learn about the space of the log.
#[derive(Default)]
struct SpaceNotes {
    /// The lengths of the largest record and checkpoint that the host has not been notified of.
    largest_record: Option<u64>,
    largest_checkpoint: Option<u64>,
    /// Whether a record was refused for lack of space, and no checkpoint has freed any since.
    lacks_space: bool,
    is_noted_as_full: bool,
}

pub(super) struct BacklogWrite {
    pub(super) content: WriteContent,
    /// The number up to which this write makes records and checkpoints durable, if it makes any.
    pub(super) last: Option<u64>,
    free_before: u64,
}

pub(super) enum WriteContent {
    Batch(Vec<u8>),
    Checkpoint(Buffer),
    BeginParts,
    /// Whole pieces, or none.
    Parts(Buffer),
    LastParts(Buffer),
}

/// A checkpoint in parts that lacks its last one.
struct CheckpointDraft {
    /// The bytes that are in no write yet. There is always one, so that a last piece remains.
    unwritten: Vec<u8>,
    length: usize,
    /// Number of bytes that the current step still takes. It is 0 while the previous one is being written.
    room: usize,
    /// Number of bytes of the ring that the checkpoint frees.
    freed: u64,
}

struct PendingRecord<R> {
    number: u64,
    length: u64,
    record: R,
}

impl<R> LogBacklog<R> {
    pub(super) fn new(journal: &Journal, recovered_records: u64, checkpoint_interval: Option<u32>) -> Self {
        LogBacklog {
            layout: *journal.layout(),
            writes: VecDeque::new(),
            records: VecDeque::new(),
            pending_bytes: 0,
            free: journal.free(),
            pending_checkpoint: None,
            draft: None,
            records_since_checkpoint: recovered_records,
            checkpoint_interval,
            bytes_until_measurement: None,
            notes: SpaceNotes::default(),
        }
    }

    pub(super) fn limits(&self) -> LogLimits {
        LogLimits {
            record: self.layout.segment as usize - HEADER - LENGTH_PREFIX,
            checkpoint: self.layout.area_capacity(PIECE) as usize,
        }
    }

    /// Notes the length of a checkpoint for the host, and checks it.
    pub(super) fn measure_checkpoint(&mut self, length: usize) -> Result<(), LogError> {
        self.notes.largest_checkpoint = self.notes.largest_checkpoint.max(Some(length as u64));
        let limit = self.limits().checkpoint;
        // The host warns from half of the limit. Half a ring of records can be as large as the whole limit, so a state could
        // otherwise outgrow it without any checkpoint in between.
        let is_watched = self.checkpoint_interval == Some(ADAPTIVE_INTERVAL) && 2 * length < limit;
        self.bytes_until_measurement = is_watched.then(|| (limit - length) / 3);
        check_length(length, limit)
    }

    /// Counts bytes of records that may have enlarged the state since it was measured.
    pub(super) fn count_growth(&mut self, bytes: usize) {
        self.bytes_until_measurement = self.bytes_until_measurement.map(|left| left.saturating_sub(bytes));
    }

    pub(super) fn note_sizes(&mut self, out: &mut Outbox) {
        if let Some(bytes) = self.notes.largest_record.take() {
            note(out, HostNote::Record { bytes, limit: self.limits().record as u64 });
        }
        if let Some(bytes) = self.notes.largest_checkpoint.take() {
            note(out, HostNote::Checkpoint { bytes, limit: self.limits().checkpoint as u64 });
        }
        // A checkpoint in parts is about to free space.
        let is_full = self.notes.lacks_space && self.draft.is_none();
        if std::mem::replace(&mut self.notes.is_noted_as_full, is_full) != is_full {
            note(out, HostNote::LogFull(is_full));
        }
    }

    pub(super) fn push_record(&mut self, number: u64, record: R, bytes: &[u8]) -> Result<(), LogError> {
        self.notes.largest_record = self.notes.largest_record.max(Some(bytes.len() as u64));
        check_length(bytes.len(), self.limits().record)?;
        let length = LENGTH_PREFIX + bytes.len();
        // Checkpoints free the ring before they are written, so it does not bound the memory if the device stalls.
        if self.pending_bytes + length as u64 > 2 * self.layout.lap() {
            return Err(LogError::Full);
        }
        if let Some(write) = self.writes.back_mut()
            && let WriteContent::Batch(batch) = &mut write.content
            && let Some(free) = free_after(&self.layout, write.free_before, batch.len() + length)
        {
            batch.block(bytes);
            write.last = Some(number);
            self.free = free;
        } else {
            let Some(free) = free_after(&self.layout, self.free, length) else {
                self.notes.lacks_space = true;
                return Err(LogError::Full);
            };
            let mut batch = Vec::with_capacity(length);
            batch.block(bytes);
            self.push_write(WriteContent::Batch(batch), Some(number));
            self.free = free;
        }
        self.records.push_back(PendingRecord { number, length: length as u64, record });
        self.pending_bytes += length as u64;
        self.records_since_checkpoint += 1;
        self.count_growth(length);
        Ok(())
    }

    /// Queues a checkpoint in place of all writes that have not begun, whose effects it contains.
    pub(super) fn push_checkpoint(&mut self, number: u64, bytes: Buffer) -> Result<(), LogError> {
        self.measure_checkpoint(bytes.len())?;
        self.draft = None;
        let free_before = self.writes.front().map_or(self.free, |write| write.free_before);
        self.writes.clear();
        self.writes.push_back(BacklogWrite {
            content: WriteContent::Checkpoint(bytes),
            last: Some(number),
            free_before,
        });
        self.free = self.free_after_checkpoint(free_before);
        self.notes.lacks_space = false;
        self.pending_checkpoint = Some(number);
        self.records_since_checkpoint = 0;
        Ok(())
    }

    /// The journal keeps the segment that it wrote last, and continues in the rest of it.
    fn free_after_checkpoint(&self, free: u64) -> u64 {
        self.layout.lap() - self.layout.segment + free % self.layout.segment
    }

    /// Begins a checkpoint in parts. The earlier batches stay in the queue, because it may never end.
    pub(super) fn begin_parts(&mut self, head: &[u8]) -> Result<(), LogError> {
        let length = LENGTH_PREFIX + head.len();
        if length > self.limits().checkpoint {
            return self.measure_checkpoint(length);
        }
        if let Some(abandoned) = self.queued_step() {
            self.writes.remove(abandoned);
        }
        let mut unwritten = Vec::new();
        unwritten.block(head);
        let freed = self.free_after_checkpoint(self.free).saturating_sub(self.free);
        self.draft = Some(CheckpointDraft { unwritten, length, room: 0, freed });
        self.push_write(WriteContent::BeginParts, None);
        self.records_since_checkpoint = 0;
        Ok(())
    }

    /// Returns how many bytes of parts the log takes now, unless it takes none.
    pub(super) fn room_for_parts(&self) -> Option<usize> {
        self.draft.as_ref().map(|draft| draft.room).filter(|room| *room > 0)
    }

    /// Lets the checkpoint take all of its parts in one step.
    pub(super) fn lift_back_pressure(&mut self) {
        self.draft.as_mut().expect("a checkpoint has begun").room = usize::MAX;
    }

    /// Adds a part, or abandons the checkpoint if that does not fit.
    pub(super) fn push_part(&mut self, part: &[u8]) -> Result<(), LogError> {
        let mut draft = self.draft.take().expect("a checkpoint has begun");
        draft.length += LENGTH_PREFIX + part.len();
        if draft.length > self.limits().checkpoint {
            return self.measure_checkpoint(draft.length);
        }
        draft.unwritten.block(part);
        draft.room = draft.room.saturating_sub(LENGTH_PREFIX + part.len());
        if draft.room == 0 {
            // Only the last piece may be short, or less than the limit would fit.
            let whole = (draft.unwritten.len() - 1) / PIECE as usize * PIECE as usize;
            self.push_write(WriteContent::Parts(Buffer::copy_from(&draft.unwritten[..whole])), None);
            draft.unwritten.drain(..whole);
        }
        self.draft = Some(draft);
        Ok(())
    }

    /// Queues the end of the checkpoint. It follows all records so far, because the parts may show their effects.
    pub(super) fn finish_parts(&mut self, number: u64) {
        let draft = self.draft.take().expect("a checkpoint has begun");
        self.measure_checkpoint(draft.length).expect("every part was checked");
        self.push_write(WriteContent::LastParts(draft.unwritten.into()), Some(number));
        self.free += draft.freed;
        self.notes.lacks_space = false;
        self.pending_checkpoint = Some(number);
    }

    fn push_write(&mut self, content: WriteContent, last: Option<u64>) {
        self.writes.push_back(BacklogWrite { content, last, free_before: self.free });
    }

    /// Returns the position in the queue of the step of an unfinished checkpoint.
    fn queued_step(&self) -> Option<usize> {
        self.writes
            .iter()
            .position(|write| matches!(write.content, WriteContent::BeginParts | WriteContent::Parts(_)))
    }

    /// Notes that no write is in progress, which makes room for further parts once the previous ones are written.
    pub(super) fn end_write(&mut self) {
        if self.queued_step().is_none()
            && let Some(draft) = &mut self.draft
        {
            draft.room = step_length(self.checkpoint_interval, draft.length);
        }
    }

    pub(super) fn needs_checkpoint(&self) -> bool {
        let is_due =
            self.checkpoint_interval.is_some_and(|records| self.records_since_checkpoint >= records.into());
        self.pending_checkpoint.is_none()
            && self.draft.is_none()
            && (is_due || self.bytes_until_measurement == Some(0) || self.free <= self.layout.lap() / 2)
    }

    pub(super) fn next_write(&mut self) -> Option<BacklogWrite> {
        self.writes.pop_front()
    }

    pub(super) fn records_up_to(&self, last: u64) -> impl Iterator<Item = &R> {
        self.records.iter().take_while(move |pending| pending.number <= last).map(|pending| &pending.record)
    }

    /// Removes everything up to the number `last`, and returns the records.
    pub(super) fn take_durable(&mut self, last: u64) -> Vec<R> {
        self.pending_checkpoint.take_if(|number| *number <= last);
        let count = self.records.partition_point(|pending| pending.number <= last);
        self.pending_bytes -= self.records.range(..count).map(|pending| pending.length).sum::<u64>();
        self.records.drain(..count).map(|pending| pending.record).collect()
    }
}

fn check_length(length: usize, limit: usize) -> Result<(), LogError> {
    let (bytes, limit) = (length as u64, limit as u64);
    if bytes > limit { Err(LogError::TooLarge { bytes, limit }) } else { Ok(()) }
}

/// Returns what remains of `free` bytes after a batch of `length` bytes, if it fits. The free space ends with a segment,
/// and a batch skips the rest of the current segment if that is too short.
fn free_after(layout: &Layout, free: u64, length: usize) -> Option<u64> {
    let size = layout.padded(record_of(length));
    let rest = free % layout.segment;
    let skipped = if size > rest { rest } else { 0 };
    free.checked_sub(skipped + size).filter(|_| size <= layout.segment)
}
