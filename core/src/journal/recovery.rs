//! Recovery, step by step: drain and persist, read, decide, repair, and only then return the journal.
//!
//! All decisions are made by the pure functions of `decide`; this module reads the bytes for them and writes the
//! repairs. A small journal is read at once. After a medium error, the range is read again in halves, down to single
//! units.

mod found;
mod image;
mod repair;

pub use found::{Record, Restored, SnapshotFound};

use super::decide::{self, ExpectedOwner, LogEnd, LogView, ValidMetadata};
use super::frame::{HEADER, RecordKind};
use super::layout::{COPY_MAX, unit_of};
use super::mark::{MARK, Mark, MarkCopy};
use super::metadata::{Metadata, Snapshot};
use super::pieces::{self, Draft, Pieces};
use super::refusal::Refusal;
use super::row::{Row, Rows};
use super::writer::{Journal, RecoveredState, ended};
use crate::buffer::Buffer;
use crate::codec::long;
use crate::ensures;
use crate::id::{DeviceId, Incarnation, OperationId};
use crate::outbox::Outbox;
use crate::storage::{Completion, Durability, Failure, Geometry, Range, Step as ChainStep};
use alloc::vec;
use alloc::vec::Vec;
use image::DeviceImage;
use repair::{erase, rewrite_marks};

pub use crate::compat::names::journal_recovery::*;

/// Maximum number of bytes in one read, which is all of a small journal. Both metadata copies lie within the first
/// read.
const CHUNK: u64 = 512 << 10;
const _: () = assert!(CHUNK >= 2 * COPY_MAX);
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
    Rest,
    Repair,
}

/// A recovery in progress.
pub struct Recovery {
    setting: RecoveryOptions,
    stage: Stage,
    waiting: OperationId,
    reading: Range,
    /// The ranges that are still to be read. The last one is read next.
    pending: Vec<Range>,
    image: DeviceImage,
    bad: Vec<Range>,
    rows: Rows,
    device: Option<ValidMetadata>,
    /// Number of bytes of the inactive snapshot area that were read.
    inactive: u64,
    done: Option<(Journal, Restored)>,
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
            reading: Range::default(),
            pending: Vec::new(),
            image: DeviceImage::default(),
            bad: Vec::new(),
            rows: Rows::default(),
            device: None,
            inactive: 0,
            done: None,
        }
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
        if op != self.waiting || self.done.is_some() && self.stage != Stage::Repair {
            return RecoveryStatus::Ignored;
        }
        match self.stage {
            Stage::Settle => match ended(result) {
                Ok(()) => {
                    self.stage = Stage::Front;
                    let alignment = u64::from(self.setting.geometry.alignment.max(1));
                    let length = self.setting.geometry.capacity.min(CHUNK) / alignment * alignment;
                    if length == 0 {
                        return self.process_metadata(each, out);
                    }
                    self.image.add(Range { at: 0, length });
                    self.read(Range { at: 0, length }, out);
                    RecoveryStatus::More
                }
                Err(failure) => RecoveryStatus::Failed(failure),
            },
            Stage::Front | Stage::Rest => match result {
                Completion::Data(bytes) => {
                    self.take(bytes);
                    self.advance(each, out)
                }
                Completion::Failed(Failure::Media) => {
                    self.narrow();
                    self.advance(each, out)
                }
                _ => RecoveryStatus::Refused(Refusal::Device),
            },
            Stage::Repair => match ended(result) {
                Ok(()) => {
                    self.stage = Stage::Rest;
                    RecoveryStatus::Recovered
                }
                Err(failure) => RecoveryStatus::Failed(failure),
            },
        }
    }

    /// Returns the journal, and what was found in addition to the records.
    ///
    /// # Panics
    /// Possible if called before [`RecoveryStatus::Recovered`] was returned.
    pub fn finish(self) -> (Journal, Restored) {
        self.done.expect("recovery is finished after Step::Recovered")
    }

    fn read(&mut self, range: Range, out: &mut Outbox) {
        self.waiting.number = self.waiting.number.wrapping_add(1);
        self.reading = range;
        out.read(self.waiting, self.setting.device, range);
    }

    /// Stores the bytes of the last read.
    fn take(&mut self, bytes: &Buffer) {
        let Range { at, length } = self.reading;
        let count = bytes.len().min(length as usize);
        self.image.store(at, &bytes.slice(0, count));
        if count < length as usize {
            self.mark_unreadable(Range { at: at + count as u64, length: length - count as u64 });
        }
    }

    /// Records that a range is unreadable. Zeros take its place.
    fn mark_unreadable(&mut self, range: Range) {
        self.image.store(range.at, &Buffer::from(vec![0; range.length as usize]));
        self.bad.push(range);
    }

    /// Handles a medium error in the last read: its halves are read separately, and a single unit is given up as
    /// unreadable.
    fn narrow(&mut self) {
        let Range { at, length } = self.reading;
        let unit = self
            .device
            .as_ref()
            .map_or(unit_of(&self.setting.geometry), |device| device.metadata.layout.unit);
        if length <= unit {
            return self.mark_unreadable(self.reading);
        }
        let half = (length / 2).next_multiple_of(unit);
        self.pending.push(Range { at: at + half, length: length - half });
        self.pending.push(Range { at, length: half });
    }

    fn advance(&mut self, each: &mut dyn FnMut(Record<'_>), out: &mut Outbox) -> RecoveryStatus {
        if let Some(range) = self.pending.pop() {
            self.read(range, out);
            return RecoveryStatus::More;
        }
        if self.stage == Stage::Front {
            self.process_metadata(each, out)
        } else {
            self.process_log(each, out)
        }
    }

    /// Selects the valid metadata after the first bytes were read, then reads the parts of the journal that it
    /// describes.
    fn process_metadata(&mut self, each: &mut dyn FnMut(Record<'_>), out: &mut Outbox) -> RecoveryStatus {
        let (geometry, expected) = (&self.setting.geometry, Some(&self.setting.expected));
        let read = self.image.take();
        let found = match decide::device(&read, &self.bad, geometry, expected, &mut self.rows) {
            Ok(found) => found,
            Err(refusal) => return RecoveryStatus::Refused(refusal),
        };
        let layout = found.metadata.layout;
        let snapshot = found.metadata.snapshot;
        self.device = Some(found);
        self.stage = Stage::Rest;
        let front = read.len() as u64;
        if front >= layout.end() {
            (self.inactive, self.image.whole) = (layout.area, Some(read));
            return self.process_log(each, out);
        }
        let inactive = layout.snapshot(inactive_area(snapshot));
        self.inactive = layout.area.min(CHUNK.max(front.saturating_sub(inactive)));
        // The last range comes first, because the stack is emptied from its end.
        self.image.add_log(&layout);
        self.want(front, layout.log_range());
        let active = snapshot
            .map(|snapshot| Range { at: layout.snapshot(snapshot.area.into()), length: snapshot.bytes });
        let marks = Range { at: layout.mark(0), length: 2 * layout.unit };
        for range in active.into_iter().chain([Range { at: inactive, length: self.inactive }, marks]) {
            self.image.add(range);
            self.want(front, range);
        }
        self.image.store(0, &read);
        self.advance(each, out)
    }

    /// Schedules reads for the part of `range` that lies after the first `front` bytes, in chunks.
    fn want(&mut self, front: u64, range: Range) {
        let from = range.at.max(front);
        let mut end = range.at + range.length;
        while end > from {
            let start = from.max(end.saturating_sub(CHUNK));
            self.pending.push(Range { at: start, length: end - start });
            end = start;
        }
    }

    /// Decides about the log and the snapshots after everything was read, repairs them, and returns the records.
    fn process_log(&mut self, each: &mut dyn FnMut(Record<'_>), out: &mut Outbox) -> RecoveryStatus {
        let Some(device) = &self.device else { return RecoveryStatus::Refused(Refusal::Device) };
        let metadata = &device.metadata;
        let layout = metadata.layout;
        // A transfer may have left more pieces than were read.
        let area = inactive_area(metadata.snapshot);
        let read = self.image.range(layout.snapshot(area), self.inactive);
        let (draft, more) = pieces::chain(&metadata.identity, &layout, area as u8, read, &self.bad);
        let later = metadata.snapshot.is_none_or(|snapshot| draft.slot() > snapshot.slot);
        // A transfer can continue after any piece. Its first ones are sufficient, because all that is read stays in
        // memory until recovery ends.
        let is_wanted = later && self.inactive < layout.lap().max(MIN_PARTIAL_LIMIT);
        if more && (is_wanted || draft.is_empty()) {
            // Each time as much again, because all pieces are verified anew.
            let length = self.inactive.max(CHUNK).min(layout.area - self.inactive);
            self.want(0, Range { at: layout.snapshot(area) + self.inactive, length });
            self.image.extend(layout.snapshot(area), length);
            self.inactive += length;
            return self.advance(each, out);
        }
        let draft = (later && !draft.is_empty()).then_some(draft);
        self.decide(draft, each, out)
    }

    fn decide(
        &mut self,
        draft: Option<Draft>,
        each: &mut dyn FnMut(Record<'_>),
        out: &mut Outbox,
    ) -> RecoveryStatus {
        let Some(ValidMetadata { metadata, stale }) = self.device.take() else {
            return RecoveryStatus::Refused(Refusal::Device);
        };
        let (layout, identity) = (metadata.layout, metadata.identity);
        let copies = [0, 1].map(|index| {
            let range = Range { at: layout.mark(index), length: MARK as u64 };
            if decide::overlaps(&self.bad, range) {
                return MarkCopy::Unreadable;
            }
            Mark::read(&identity, self.image.range(range.at, range.length))
        });
        let view = LogView {
            bytes: self.image.log(&layout),
            bad: &self.bad,
            identity: &identity,
            layout: &layout,
            head: metadata.head,
            mark: metadata.mark,
            decided: metadata.decided,
            copies,
        };
        let end = match decide::log(&view, &mut self.rows) {
            Ok(end) => end,
            Err(refusal) => return RecoveryStatus::Refused(refusal),
        };
        let (snapshot, whole) = verify_snapshot(&metadata, &self.image, &self.bad, &mut self.rows);
        if let SnapshotFound::Damaged(damaged) = snapshot {
            let range = Range { at: layout.snapshot(damaged.area.into()), length: damaged.bytes };
            if let Some(bad) = self.bad.iter().find(|bad| decide::overlaps(&[**bad], range)) {
                self.rows.meet(Row::Unreadable);
                return RecoveryStatus::Refused(Refusal::Unreadable { offset: bad.at });
            }
        }
        if draft.is_some() {
            self.rows.meet(Row::PartialSnapshot);
        }
        emit_records(&view, &end, each);

        let highest = end.incarnation.max(metadata.incarnation);
        let own = self.setting.incarnation.0;
        let writer = if own > highest { own } else { highest.saturating_add(1) };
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
        if repair {
            self.waiting.number = self.waiting.number.wrapping_add(1);
            self.stage = Stage::Repair;
            out.submit(self.waiting, self.setting.device, chain, Durability::Durable);
        } else {
            out.recycle_chain(chain);
        }
        if let Some(bytes) = core::mem::take(&mut self.image).whole {
            out.pool().recycle(bytes);
        }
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
        if repair { RecoveryStatus::More } else { RecoveryStatus::Recovered }
    }
}

/// Verifies the snapshot that the metadata refers to.
fn verify_snapshot(
    metadata: &Metadata,
    image: &DeviceImage,
    bad: &[Range],
    rows: &mut Rows,
) -> (SnapshotFound, Vec<pieces::Piece>) {
    let Some(snapshot) = metadata.snapshot else {
        rows.meet(Row::NoSnapshot);
        return (SnapshotFound::None, Vec::new());
    };
    let layout = &metadata.layout;
    let bytes = image.range(layout.snapshot(snapshot.area.into()), snapshot.bytes);
    let (draft, _) = pieces::chain(&metadata.identity, layout, snapshot.area, bytes, bad);
    match pieces::whole(&snapshot, draft) {
        Some(whole) => {
            rows.meet(Row::WholeSnapshot);
            (SnapshotFound::Whole(snapshot), whole)
        }
        None => {
            rows.meet(Row::DamagedSnapshot);
            (SnapshotFound::Damaged(snapshot), Vec::new())
        }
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
