//! Recovery, step by step: drain and persist, read, decide, repair, and only then return the journal.
//!
//! All decisions are made by the pure functions of `decide`; this module reads the bytes for them and writes the
//! repairs. A small journal is read at once. Of a larger one, the log is read first and held in memory. The snapshot
//! follows, and is verified piece by piece. On NVM with poisoned pages, the rest of the device is read last: a poisoned
//! page accepts only a write of all of it, so recovery has to find and clear those that later records and pieces will use.

mod found;
mod image;
mod reads;
mod repair;
mod snapshot;

pub use found::{Record, Restored, SnapshotFound};

use super::decide::{self, ExpectedOwner, LogEnd, LogView, ValidMetadata};
use super::frame::{HEADER, RecordKind};
use super::layout::unit_of;
use super::mark::{MARK, Mark, MarkCopy};
use super::metadata::{Metadata, Snapshot};
use super::pieces::{self, Draft, Pieces};
use super::refusal::Refusal;
use super::row::{Row, Rows};
use super::writer::{Journal, RecoveredState, ended};
use crate::codec::long;
use crate::ensures;
use crate::id::{DeviceId, Incarnation, OperationId};
use crate::outbox::Outbox;
use crate::storage::{Completion, Durability, Failure, Geometry, Media, Range, Step as ChainStep};
use image::DeviceImage;
use reads::{CHUNK, ReadQueue, ReadResult};
use repair::{clear_poison, erase, rewrite_marks};
use snapshot::SnapshotScan;

/// Maximum number of reads in flight with [`Recovery::with_read_ahead`].
const READ_AHEAD: u32 = 16;
/// An interrupted transfer is read up to this many bytes, or up to the size of the log if that is larger.
const MIN_PARTIAL_LIMIT: u64 = 16 << 20;
/// The number of the first operation of a run. It starts just below 2^32, so that every run exercises the
/// wrap-around, and not only one that was busy for a week.
const FIRST_OPERATION: u32 = u32::MAX - 24;

/// The device to recover a journal from, and the limits for doing so.
#[derive(Clone, Copy, Debug)]
pub struct RecoveryOptions {
    /// The owner that the device must have.
    pub expected: ExpectedOwner,
    /// The incarnation of the process that recovers the journal.
    pub incarnation: Incarnation,
    /// The device.
    pub device: DeviceId,
    /// The geometry of the device.
    pub geometry: Geometry,
    /// Maximum number of operations that the journal may have in flight.
    pub queue_depth: u32,
}

/// The result of one step of recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryStatus {
    /// The completion belongs to another operation than the one that recovery waits for.
    Ignored,
    /// Another operation is in flight.
    More,
    /// Recovery is complete, and [`Recovery::finish`] returns the journal.
    Recovered,
    /// The journal cannot be used, and the process must stop. No byte of the device was changed.
    Refused(Refusal),
    /// A repair or the sync before reading failed, and the process must stop.
    Failed(Failure),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Settle,
    Front,
    Log,
    Snapshot,
    Unused,
    Repair,
    Done,
}

/// The callbacks that receive what recovery has read.
struct Receivers<'a> {
    record: &'a mut dyn FnMut(Record<'_>),
    piece: &'a mut dyn FnMut(&[u8]),
}

/// The decision about the log, which takes effect once the snapshot was verified too.
struct LogDecision {
    copies: [MarkCopy; 2],
    end: LogEnd,
    /// The pieces of an interrupted transfer.
    draft: Option<Draft>,
}

/// A recovery in progress.
pub struct Recovery {
    setting: RecoveryOptions,
    stage: Stage,
    /// The latest operation.
    waiting: OperationId,
    reads: ReadQueue,
    image: DeviceImage,
    rows: Rows,
    device: Option<ValidMetadata>,
    /// Number of bytes of the inactive snapshot area that were read.
    inactive: u64,
    log: Option<LogDecision>,
    snapshot: Option<SnapshotScan>,
    done: Option<(Journal, Restored)>,
    /// Chooses the incarnation of the writer, given the lowest one that it may have.
    pub(crate) choose_incarnation: fn(u32) -> u32,
}

impl Recovery {
    /// Starts a recovery. Before anything is read, the writes of earlier incarnations must have ended, and visible data
    /// must be made durable: this replica will report what it reads, and after a crash of the process alone, data can
    /// be visible that a later power loss would take away.
    pub fn begin(setting: RecoveryOptions, out: &mut Outbox) -> Self {
        let waiting = OperationId { incarnation: setting.incarnation, number: FIRST_OPERATION };
        let mut chain = out.chain();
        chain.push(ChainStep::Drain);
        chain.push(ChainStep::Persist(Range { at: 0, length: setting.geometry.capacity }));
        out.submit(waiting, setting.device, chain, Durability::Durable);
        Recovery {
            setting,
            stage: Stage::Settle,
            waiting,
            reads: ReadQueue::new(),
            image: DeviceImage::default(),
            rows: Rows::default(),
            device: None,
            inactive: 0,
            log: None,
            snapshot: None,
            done: None,
            choose_incarnation: core::convert::identity,
        }
    }

    /// Lets several reads be in flight, up to the queue depth, so that the device works while earlier bytes are
    /// processed. They may complete in any order. Without this, recovery has one operation in flight at a time.
    #[must_use]
    pub fn with_read_ahead(mut self) -> Self {
        self.reads.window = self.setting.queue_depth.clamp(1, READ_AHEAD) as usize;
        self
    }

    /// The valid metadata, which is known before any record or piece is returned.
    pub fn metadata(&self) -> Option<&Metadata> {
        let decided = self.done.as_ref().map(|(journal, _)| journal.metadata());
        decided.or(self.device.as_ref().map(|device| &device.metadata))
    }

    /// What was found in addition to the records, once all bytes were verified.
    pub fn restored(&self) -> Option<&Restored> {
        self.done.as_ref().map(|(_, restored)| restored)
    }

    /// The rows of the decision table that applied so far.
    pub fn rows(&self) -> Rows {
        self.rows
    }

    /// Number of bytes of the inactive snapshot area that were requested so far. Each time it grows, the pieces of an
    /// interrupted transfer are verified again from the first one.
    pub fn inactive_bytes(&self) -> u64 {
        self.inactive
    }

    /// Processes a completion. `each` receives every record, in order, in the step that makes the decision. The replica
    /// may rely on the records and send messages only after [`RecoveryStatus::Recovered`] was returned, because the
    /// repairs are durable only then.
    pub fn step(
        &mut self,
        op: OperationId,
        result: &Completion,
        each: &mut dyn FnMut(Record<'_>),
        out: &mut Outbox,
    ) -> RecoveryStatus {
        self.step_with_pieces(op, result, each, &mut |_| {}, out)
    }

    /// Like [`step`](Self::step), and `piece` receives the payloads of the current snapshot in order, each as soon as
    /// it is verified, so that the snapshot need not be read again. They are the whole snapshot only if recovery ends
    /// with [`SnapshotFound::Whole`].
    pub fn step_with_pieces(
        &mut self,
        op: OperationId,
        result: &Completion,
        record: &mut dyn FnMut(Record<'_>),
        piece: &mut dyn FnMut(&[u8]),
        out: &mut Outbox,
    ) -> RecoveryStatus {
        match self.stage {
            Stage::Settle | Stage::Repair if op == self.waiting => {
                let is_nvm = self.setting.geometry.media == Media::Nvm;
                match ended(result) {
                    Err(Failure::Media) if is_nvm && self.stage == Stage::Settle => {
                        self.image.has_poison = true
                    }
                    Err(failure) => return RecoveryStatus::Failed(failure),
                    Ok(()) => {}
                }
                if self.stage == Stage::Repair {
                    self.stage = Stage::Done;
                    return RecoveryStatus::Recovered;
                }
                self.stage = Stage::Front;
                let alignment = u64::from(self.setting.geometry.alignment.max(1));
                let length = self.setting.geometry.capacity.min(CHUNK) / alignment * alignment;
                self.image.add(Range { at: 0, length });
                self.reads.push(Range { at: 0, length }, 0);
            }
            Stage::Settle | Stage::Repair | Stage::Done => return RecoveryStatus::Ignored,
            Stage::Front | Stage::Log | Stage::Snapshot | Stage::Unused => {
                let Some(index) = self.reads.find(op) else { return RecoveryStatus::Ignored };
                match result {
                    Completion::Data(bytes) => self.reads.complete(index, bytes),
                    Completion::Failed(Failure::Media) => self.reads.narrow(index, self.unit()),
                    _ => return RecoveryStatus::Refused(Refusal::Device),
                }
            }
        }
        let has_poison = self.image.has_poison;
        match self.advance(&mut Receivers { record, piece }, out) {
            Err(Refusal::Unreadable { offset }) if has_poison => {
                RecoveryStatus::Refused(Refusal::Poisoned { offset })
            }
            result => result.unwrap_or_else(RecoveryStatus::Refused),
        }
    }

    /// Returns the journal, and what was found in addition to the records.
    ///
    /// # Panics
    /// Possible if called before [`RecoveryStatus::Recovered`] was returned.
    pub fn finish(self) -> (Journal, Restored) {
        self.done.expect("recovery is finished after Step::Recovered")
    }

    /// The smallest range that can be unreadable, in bytes.
    fn unit(&self) -> u64 {
        self.device.as_ref().map_or(unit_of(&self.setting.geometry), |device| device.metadata.layout.unit)
    }

    /// Processes the reads that have ended, and begins the next stage whenever one has all of its bytes.
    fn advance(&mut self, to: &mut Receivers<'_>, out: &mut Outbox) -> Result<RecoveryStatus, Refusal> {
        while let Some(ReadResult { range, bytes, is_readable }) = self.reads.pop() {
            if !is_readable {
                self.image.bad.push(range);
            }
            match (&mut self.snapshot, &self.device) {
                _ if self.stage == Stage::Unused => {}
                (Some(scan), Some(device)) => scan.take(&device.metadata, &bytes, &self.image.bad, to.piece),
                _ => self.image.store(range.at, &bytes),
            }
        }
        while self.reads.is_empty() {
            match self.stage {
                Stage::Front => self.process_metadata()?,
                Stage::Log => self.process_log(to.piece)?,
                Stage::Snapshot if self.image.has_poison => self.read_unused()?,
                _ => return self.decide(to.record, out),
            }
        }
        self.reads.submit(&mut self.waiting, self.setting.device, out);
        Ok(RecoveryStatus::More)
    }

    /// Selects the valid metadata after the first bytes were read, then requests the marks, the beginning of the
    /// inactive snapshot area, and the log. The whole ring is read, and not only the part after the head: a record
    /// anywhere in it may carry the mark that distinguishes damage from a torn tail.
    fn process_metadata(&mut self) -> Result<(), Refusal> {
        let (geometry, expected) = (&self.setting.geometry, Some(&self.setting.expected));
        let read = self.image.take();
        let found = decide::device(&read, &self.image.bad, geometry, expected, &mut self.rows)?;
        let layout = found.metadata.layout;
        let inactive = layout.snapshot(inactive_area(found.metadata.snapshot));
        self.device = Some(found);
        self.stage = Stage::Log;
        let front = read.len() as u64;
        if front >= layout.end() {
            self.inactive = layout.area;
        } else {
            self.inactive = layout.area.min(CHUNK.max(front.saturating_sub(inactive)));
            let marks = Range { at: layout.mark(0), length: 2 * layout.unit };
            for range in [marks, Range { at: inactive, length: self.inactive }] {
                self.image.add(range);
                self.reads.push(range, front);
            }
            self.image.add_log(&layout);
            self.reads.push(layout.log_range(), front);
            self.image.store(0, &read);
        }
        self.image.front = read;
        Ok(())
    }

    /// Decides about the log and the inactive snapshot area after they were read, then requests the snapshot.
    fn process_log(&mut self, piece: &mut dyn FnMut(&[u8])) -> Result<(), Refusal> {
        let metadata = &self.device.as_ref().ok_or(Refusal::Device)?.metadata;
        let layout = metadata.layout;
        // A transfer may have left more pieces than were read.
        let area = inactive_area(metadata.snapshot);
        let read = self.image.range(layout.snapshot(area), self.inactive);
        let (draft, more) = pieces::chain(&metadata.identity, &layout, area as u8, read, &self.image.bad);
        let later = metadata.snapshot.is_none_or(|snapshot| draft.slot() > snapshot.slot);
        // A transfer can continue after any piece. Its first ones are sufficient, because all that is read stays in
        // memory until the log is decided.
        let is_wanted = later && self.inactive < layout.lap().max(MIN_PARTIAL_LIMIT);
        if more && (is_wanted || draft.is_empty()) {
            // Each time as much again, because all pieces are verified anew.
            let length = self.inactive.max(CHUNK).min(layout.area - self.inactive);
            self.reads.push(Range { at: layout.snapshot(area) + self.inactive, length }, 0);
            self.image.extend(layout.snapshot(area), length);
            self.inactive += length;
            return Ok(());
        }
        let draft = (later && !draft.is_empty()).then_some(draft);
        let copies = [0, 1].map(|index| {
            let range = Range { at: layout.mark(index), length: MARK as u64 };
            if decide::overlaps(&self.image.bad, range) {
                return MarkCopy::Unreadable;
            }
            Mark::read(&metadata.identity, self.image.range(range.at, range.length))
        });
        self.image.complete_log(&layout);
        let end = decide::log(&log_view(metadata, &self.image, copies), &mut self.rows)?;
        // The state that is decoded from the snapshot can use this memory.
        self.image.keep_log(&layout, metadata.head.position, &end);
        self.log = Some(LogDecision { copies, end, draft });
        self.stage = Stage::Snapshot;
        self.snapshot = SnapshotScan::new(metadata);
        if let Some(scan) = &mut self.snapshot {
            let (Range { at, length }, front) = (scan.range, &self.image.front);
            let within_front = |offset: u64| offset.min(front.len() as u64) as usize;
            scan.take(metadata, &front[within_front(at)..within_front(at + length)], &self.image.bad, piece);
            self.reads.push(scan.range, front.len() as u64);
        }
        Ok(())
    }

    /// Requests the bytes that no decision needs: the ends of both snapshot areas, and those after the journal.
    fn read_unused(&mut self) -> Result<(), Refusal> {
        let Metadata { layout, snapshot, .. } = self.device.as_ref().ok_or(Refusal::Device)?.metadata;
        let (inactive, front) = (inactive_area(snapshot), self.image.front.len() as u64);
        for (area, used) in
            [(inactive, self.inactive), (1 - inactive, snapshot.map_or(0, |active| active.bytes))]
        {
            let length = layout.area.saturating_sub(used);
            self.reads.push(Range { at: layout.snapshot(area) + used, length }, front);
        }
        self.reads.push(Range { at: 0, length: self.setting.geometry.capacity }, layout.end().max(front));
        self.stage = Stage::Unused;
        Ok(())
    }

    /// Decides about the snapshot after everything was read, returns the records, and starts the repairs.
    fn decide(
        &mut self,
        each: &mut dyn FnMut(Record<'_>),
        out: &mut Outbox,
    ) -> Result<RecoveryStatus, Refusal> {
        let (ValidMetadata { metadata, stale }, LogDecision { copies, end, draft }) =
            self.device.take().zip(self.log.take()).ok_or(Refusal::Device)?;
        let (layout, identity) = (metadata.layout, metadata.identity);
        let (snapshot, whole) = snapshot::verdict(self.snapshot.take(), &self.image.bad, &mut self.rows)?;
        let view = log_view(&metadata, &self.image, copies);
        if draft.is_some() {
            self.rows.meet(Row::PartialSnapshot);
        }
        emit_records(&view, &end, each);

        let highest = end.incarnation.max(metadata.incarnation);
        let own = self.setting.incarnation.0;
        let writer = if own > highest { own } else { highest.saturating_add(1) };
        let writer = (self.choose_incarnation)(writer);
        ensures!(
            "I4",
            writer > highest || highest == u32::MAX,
            "this incarnation writes as {writer}, and the journal has records of {highest}"
        );
        let restored = Restored {
            origin: identity.origin,
            promised: metadata.promised,
            decided: metadata.decided,
            last: end.tail.last,
            mark: end.mark,
            snapshot,
            partial: draft.as_ref().map(Draft::partial),
            epoch: metadata.epoch,
            configuration: metadata.configuration.clone(),
        };
        let mut chain = out.chain();
        if self.image.has_poison {
            clear_poison(&self.image.bad, &mut chain, out);
        }
        if let Some(at) = stale {
            let mut bytes = out.buffer();
            metadata.encode(&mut bytes);
            let padded = layout.padded(bytes.len() as u64);
            bytes.resize(padded as usize, 0);
            chain.push(ChainStep::Write { at, buffer: bytes.freeze() });
        }
        let marks_rewritten = rewrite_marks(&metadata, &copies, &end, writer, &mut chain, out);
        erase(&view, &end, &mut chain, out);

        // The next mark replaces the older copy. One that was just rewritten names the last record.
        let number = |copy: &MarkCopy| match copy {
            MarkCopy::Whole(mark) => mark.number,
            MarkCopy::Unreadable => end.tail.last,
            _ => 0,
        };
        let mark_copy = u64::from(number(&copies[1]) < number(&copies[0]));
        let marked = if marks_rewritten { end.tail.last } else { end.mark };
        let repair = !chain.is_empty();
        self.stage = if repair { Stage::Repair } else { Stage::Done };
        if repair {
            self.waiting.number = self.waiting.number.wrapping_add(1);
            out.submit(self.waiting, self.setting.device, chain, Durability::Durable);
        } else {
            out.recycle_chain(chain);
        }
        out.pool().recycle(core::mem::take(&mut self.image).front);
        let journal = Journal::new(RecoveredState {
            device: self.setting.device,
            incarnation: self.setting.incarnation,
            writer,
            queue_depth: self.setting.queue_depth,
            operation: self.waiting.number,
            metadata,
            tail: end.tail,
            segments: end.segments,
            marked,
            mark_copy,
            pieces: Pieces::recovered(whole, draft),
        });
        self.done = Some((journal, restored));
        Ok(if repair { RecoveryStatus::More } else { RecoveryStatus::Recovered })
    }
}

/// Returns the input for the decision about the log.
fn log_view<'a>(metadata: &'a Metadata, image: &'a DeviceImage, copies: [MarkCopy; 2]) -> LogView<'a> {
    let Metadata { identity, layout, head, mark, decided, .. } = metadata;
    LogView {
        bytes: image.log(layout),
        bad: &image.bad,
        identity,
        layout,
        head: *head,
        mark: *mark,
        decided: *decided,
        copies,
    }
}

/// The area to which the metadata does not refer.
fn inactive_area(snapshot: Option<Snapshot>) -> u64 {
    snapshot.map_or(0, |snapshot| 1 - u64::from(snapshot.area))
}

/// Passes the records of the log to `each`. They were verified before.
fn emit_records(view: &LogView<'_>, end: &LogEnd, each: &mut dyn FnMut(Record<'_>)) {
    let (mut at, mut previous) = (view.head.position, view.head.previous);
    for number in view.head.number..=end.tail.last {
        let Some((position, header)) = view.taken(at, number, previous) else { return };
        let bytes = &view.rest(position)[..header.length as usize];
        let Some(kind) = RecordKind::of(header.kind) else { return };
        each(Record {
            number,
            kind,
            slot: header.slot,
            ballot: header.ballot,
            epoch: header.epoch,
            incarnation: header.incarnation,
            decided: header.decided,
            payload: &bytes[HEADER..],
        });
        previous = long(bytes, 0);
        at = position + header.padded();
    }
}
