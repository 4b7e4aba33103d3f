//! The writer: records are collected in a group, a group is one write and one sync, and checkpoints update the
//! metadata.
//!
//! At most one group is in flight. The durable mark depends on that: every record states up to which number all records
//! were durable when it was written, which is everything before its own group. A crash can therefore tear only the last
//! group of a log, and whatever is unreadable below a mark is damage.

mod checkpoint;
mod group;
mod rewrite;
mod space;

pub use space::record_of;

pub use checkpoint::Checkpoint;

use super::frame::{HEADER, Header, RecordKind};
use super::layout::{Identity, Layout};
use super::mark::Mark;
use super::metadata::{Head, Metadata, Snapshot};
use super::pieces::Pieces;
use super::write_buffer::WriteBuffer;
use crate::buffer::Buffer;
use crate::id::{DeviceId, Incarnation, OperationId};
use crate::outbox::Outbox;
use crate::storage::{Completion, Durability, Failure, Range, Step};
use crate::{ensures, requires};
use alloc::collections::VecDeque;
use checkpoint::Update;
use group::Group;

/// The log has no room left, not even in the reserve for promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

/// Why an operation cannot be started now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotNow {
    /// Another operation must complete first, or the queue of the device is full: try again after a completion.
    Busy,
    /// The data does not fit: the configuration into a metadata copy, or the piece into its area.
    TooLarge,
    /// The snapshot or piece does not exist: no snapshot was started, there is no current one, or it has no such piece.
    Nothing,
}

/// The result of a completed operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JournalEvent {
    /// The operation does not belong to this journal, or belongs to an earlier incarnation.
    NotOurs,
    /// The operation needs no further action: a mark was written.
    Nothing,
    /// A group is durable: see [`Journal::durable`].
    Durable,
    /// A checkpoint is durable in both copies and has taken effect.
    Checkpointed,
    /// A snapshot piece was written; it is not durable yet.
    PieceWritten(u32),
    /// The snapshot that was being written is durable: a checkpoint may refer to it now.
    SnapshotDurable(Snapshot),
    /// A piece that was read.
    Piece {
        /// Its number, from 1.
        number: u32,
        /// The snapshot's slot.
        slot: u64,
        /// The payload that was passed to [`Journal::write_piece`].
        payload: Buffer,
    },
    /// A piece could not be read, or is not the one that was written.
    PieceUnreadable(u32),
    /// The device is full. Call [`Journal::retry`] after a while; nothing becomes durable until it succeeds.
    NoSpace,
    /// The device failed, and data that was to become durable may be lost. The process must stop.
    Dead(Failure),
}

/// A write in flight, kept so that it can be repeated if the device was full.
pub(super) struct InFlight {
    pub(super) op: OperationId,
    pub(super) at: u64,
    pub(super) buffer: Buffer,
    /// The device was full: it waits for [`Journal::retry`].
    pub(super) waiting: bool,
}

/// A segment that holds records.
#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    /// Its first record.
    pub(super) first: Head,
    /// All votes and learned values in it are below this slot.
    pub(super) above: u64,
}

/// The end of the log as recovery found it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tail {
    /// The number of the last record.
    pub(super) last: u64,
    /// The checksum of the last record.
    pub(super) checksum: u64,
    /// The position at which it ends, a multiple of the grain.
    pub(super) end: u64,
    /// The decided prefix that the device stores.
    pub(super) decided: u64,
}

/// The journal in one incarnation of its process, created by recovery.
pub struct Journal {
    pub(super) layout: Layout,
    pub(super) identity: Identity,
    pub(super) device: DeviceId,
    /// The incarnation of the process, which is part of the id of every operation.
    pub(crate) incarnation: Incarnation,
    /// The incarnation in its records, which is higher than that of every earlier writer.
    pub(super) writer: u32,
    queue_depth: u32,
    operation: u32,
    /// The metadata that is in effect, because both of its copies are durable.
    pub(super) metadata: Metadata,
    update: Option<Update>,
    /// The position at which the ring ends. It follows from the metadata, and is stored because every turn needs it.
    limit: u64,
    /// The sizes in bytes of the ring and of its reserve for promises, which are stored for the same reason.
    lap: u64,
    reserve: u64,
    /// The position after the last group, a multiple of the unit.
    tail: u64,
    /// Number of bytes from `tail` to the end of its segment. Every command needs it, and it takes a division.
    left: u64,
    /// The checksum of the last record submitted.
    previous: u64,
    open: Option<WriteBuffer>,
    /// Upper bound of the position at which the open group ends, computed when its last record was appended. The checks
    /// for free space rely on it.
    latest_end: u64,
    group: Option<Group>,
    appended: u64,
    submitted: u64,
    durable: u64,
    durable_checksum: u64,
    /// The decided prefix that the next record may state, because its values are in earlier ones.
    pub(crate) appended_decided: u64,
    submitted_decided: u64,
    durable_decided: u64,
    segments: VecDeque<Segment>,
    /// The range of the device with the newest durable group.
    newest: Range,
    /// The highest mark that was submitted to the device.
    marked: u64,
    /// The copy of the mark that is written next: 0 for A, 1 for B.
    mark_copy: u64,
    mark: Option<InFlight>,
    pub(super) pieces: Pieces,
}

/// The state from which recovery creates the journal.
pub(super) struct RecoveredState {
    pub(super) device: DeviceId,
    pub(super) incarnation: Incarnation,
    pub(super) writer: u32,
    pub(super) queue_depth: u32,
    pub(super) operation: u32,
    pub(super) metadata: Metadata,
    pub(super) tail: Tail,
    pub(super) segments: VecDeque<Segment>,
    pub(super) marked: u64,
    pub(super) mark_copy: u64,
    pub(super) pieces: Pieces,
}

impl Journal {
    pub(super) fn new(beginnings: RecoveredState) -> Self {
        let RecoveredState { metadata, tail, .. } = beginnings;
        // It is not determined which of the last records a mark covers. The whole last segment counts as the newest
        // group.
        let last = tail.end.saturating_sub(1) / metadata.layout.segment * metadata.layout.segment;
        let newest = Range { at: metadata.layout.offset(last), length: metadata.layout.segment };
        Journal {
            newest,
            layout: metadata.layout,
            identity: metadata.identity,
            device: beginnings.device,
            incarnation: beginnings.incarnation,
            writer: beginnings.writer,
            queue_depth: beginnings.queue_depth,
            operation: beginnings.operation,
            update: None,
            limit: space::limit(&metadata),
            lap: metadata.layout.lap(),
            reserve: space::reserve(&metadata.layout),
            tail: metadata.layout.padded(tail.end),
            left: metadata.layout.left(metadata.layout.padded(tail.end)),
            previous: tail.checksum,
            open: None,
            latest_end: 0,
            group: None,
            appended: tail.last,
            submitted: tail.last,
            durable: tail.last,
            durable_checksum: tail.checksum,
            appended_decided: tail.decided,
            submitted_decided: tail.decided,
            durable_decided: tail.decided,
            segments: beginnings.segments,
            marked: beginnings.marked,
            mark_copy: beginnings.mark_copy,
            mark: None,
            pieces: beginnings.pieces,
            metadata,
        }
    }

    /// The owner of the device.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The layout of the journal on the device.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// The metadata as it is durable in both copies.
    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// The number of the last record appended.
    pub fn position(&self) -> u64 {
        self.appended
    }

    /// The number up to which every record is durable.
    pub fn durable(&self) -> u64 {
        self.durable
    }

    /// The range of the device with the newest durable group. Damage to this group may go undetected. Older records are
    /// safe from that, because a later record or a copy of the mark states that they were durable (`docs/internals/journal.md`,
    /// section 6).
    pub fn newest(&self) -> Range {
        self.newest
    }

    /// The decided prefix that is durable on the device, together with the values of all slots below it.
    pub fn durable_decided(&self) -> u64 {
        self.durable_decided
    }

    /// The decided prefix that was last submitted.
    pub fn submitted_decided(&self) -> u64 {
        self.submitted_decided
    }

    /// Maximum length in bytes of a record's payload.
    pub fn largest(&self) -> usize {
        self.layout.segment as usize - HEADER
    }

    /// Whether a write found the device full and waits for [`retry`](Self::retry).
    #[inline(always)]
    pub fn is_stuck(&self) -> bool {
        let waits = |write: &InFlight| write.waiting;
        self.group.as_ref().is_some_and(|group| waits(&group.write))
            || self.mark.as_ref().is_some_and(waits)
            || self.update.as_ref().is_some_and(|update| update.waiting)
            || self.pieces.is_stuck()
    }

    /// Whether an operation is in flight, or waits because the device was full.
    pub fn is_busy(&self) -> bool {
        self.group.is_some() || self.mark.is_some() || self.update.is_some() || self.pieces.in_flight() > 0
    }

    fn in_flight(&self) -> u32 {
        let own = u32::from(self.group.is_some())
            + u32::from(self.mark.is_some())
            + u32::from(self.update.is_some());
        own + self.pieces.in_flight()
    }

    /// Whether the log is idle, and the device does not store yet how far it is durable.
    pub fn needs_idle_mark(&self) -> bool {
        // Records in the open group do not count as activity, because they may have to wait for a long time.
        let resting = self.group.is_none() && self.mark.is_none();
        resting && self.marked < self.durable
    }

    /// Writes the durable mark if the log is idle and the device does not store yet how far it is durable. This is
    /// called at the end of a burst, after [`commit`](Self::commit), or some time later. The older of the two copies is
    /// overwritten. The write needs no sync, and no reply waits for it.
    pub fn rest(&mut self, out: &mut Outbox) {
        if !self.needs_idle_mark() || !self.may_submit(1) {
            return;
        }
        let mark = Mark {
            cluster: self.identity.cluster,
            group: self.identity.group,
            incarnation: self.writer,
            number: self.durable,
            checksum: self.durable_checksum,
        };
        let mut bytes = out.buffer();
        bytes.extend_from_slice(&mark.encode(self.identity.serial));
        bytes.resize(self.layout.unit as usize, 0);
        let (at, buffer) = (self.layout.mark(self.mark_copy), bytes.freeze());
        let op = self.write(at, &buffer, Durability::Visible, out);
        self.mark = Some(InFlight { op, at, buffer, waiting: false });
        self.mark_copy = 1 - self.mark_copy;
        self.marked = self.durable;
    }

    /// Repeats every write that found the device full, with the same bytes at the same offsets.
    pub fn retry(&mut self, out: &mut Outbox) {
        if let Some(mut group) = self.group.take() {
            self.write_again(&mut group.write, Durability::Durable, out);
            self.group = Some(group);
        }
        if let Some(mut mark) = self.mark.take() {
            self.write_again(&mut mark, Durability::Visible, out);
            self.mark = Some(mark);
        }
        if let Some(mut update) = self.update.take() {
            if core::mem::take(&mut update.waiting) {
                update.op = self.submit_update(&update.copies, &update.bytes, out);
            }
            self.update = Some(update);
        }
        self.retry_pieces(out);
    }

    /// Processes the completion of an operation.
    pub fn completed(&mut self, op: OperationId, result: Completion, out: &mut Outbox) -> JournalEvent {
        if op.incarnation != self.incarnation {
            return JournalEvent::NotOurs;
        }
        if let Some(group) = self.group.take_if(|group| group.write.op == op) {
            return match ended(&result) {
                Ok(()) => {
                    requires!("I7", group.last > self.durable, "a group completed twice");
                    self.newest = Range { at: group.write.at, length: group.write.buffer.len() as u64 };
                    out.pool().recycle(group.write.buffer);
                    self.durable = group.last;
                    self.durable_checksum = group.checksum;
                    self.durable_decided = group.decided;
                    self.marked = self.marked.max(group.mark);
                    JournalEvent::Durable
                }
                Err(failure) => {
                    let write = InFlight { waiting: true, ..group.write };
                    self.group = Some(Group { write, ..group });
                    failed(failure)
                }
            };
        }
        if let Some(mark) = self.mark.take_if(|mark| mark.op == op) {
            return match ended(&result) {
                Ok(()) => {
                    out.pool().recycle(mark.buffer);
                    JournalEvent::Nothing
                }
                Err(failure) => {
                    self.mark = Some(InFlight { waiting: true, ..mark });
                    failed(failure)
                }
            };
        }
        if let Some(update) = self.update.take_if(|update| update.op == op) {
            return match ended(&result) {
                Ok(()) => {
                    self.finish_rewrite(&update);
                    out.pool().recycle(update.bytes);
                    self.segments.drain(..update.freed);
                    self.marked = self.marked.max(update.metadata.mark);
                    self.act_on_snapshot(&update.metadata);
                    self.limit = space::limit(&update.metadata);
                    self.metadata = update.metadata;
                    ensures!(
                        "I18",
                        self.segments
                            .front()
                            .is_none_or(|first| first.first.number == self.metadata.head.number),
                        "the log begins with record {}, which is not in its first segment",
                        self.metadata.head.number
                    );
                    JournalEvent::Checkpointed
                }
                Err(failure) => {
                    self.update = Some(Update { waiting: true, ..update });
                    failed(failure)
                }
            };
        }
        self.piece_completed(op, result, out)
    }

    /// Whether the device's queue has room for one more operation and `spared` others.
    pub(super) fn may_submit(&self, spared: u32) -> bool {
        let in_flight = self.in_flight();
        // If nothing is in flight, the operation is always allowed. Otherwise a device with a queue depth of one would
        // never accept an operation that leaves places free.
        in_flight == 0 || in_flight + spared < self.queue_depth
    }

    /// Returns the id of a new operation. Those on other devices get theirs here too, so that no two are equal.
    pub(crate) fn next_operation(&mut self) -> OperationId {
        // An operation's number has to be unique only while the operation is in flight.
        self.operation = self.operation.wrapping_add(1);
        OperationId { incarnation: self.incarnation, number: self.operation }
    }

    /// Submits one write.
    #[inline(always)]
    pub(super) fn write(
        &mut self,
        at: u64,
        buffer: &Buffer,
        durability: Durability,
        out: &mut Outbox,
    ) -> OperationId {
        let op = self.next_operation();
        let mut chain = out.chain();
        chain.push(Step::Write { at, buffer: buffer.clone() });
        out.submit(op, self.device, chain, durability);
        op
    }

    pub(super) fn write_again(&mut self, write: &mut InFlight, durability: Durability, out: &mut Outbox) {
        if core::mem::take(&mut write.waiting) {
            write.op = self.write(write.at, &write.buffer, durability, out);
        }
    }
}

/// Adds a record to the list of segments that contain records.
pub(super) fn note_segment(segments: &mut VecDeque<Segment>, layout: &Layout, header: &Header) {
    let index = header.position / layout.segment;
    if segments.back().is_none_or(|segment| segment.first.position / layout.segment != index) {
        let first = Head { number: header.number, position: header.position, previous: header.previous };
        segments.push_back(Segment { first, above: 0 });
    }
    if let Some(segment) = segments.back_mut()
        && matches!(RecordKind::of(header.kind), Some(RecordKind::Vote | RecordKind::Learned))
    {
        segment.above = segment.above.max(header.slot + 1);
    }
}

/// Returns the result of a write or a sync.
pub(super) fn ended(result: &Completion) -> Result<(), Failure> {
    match result {
        Completion::Done => Ok(()),
        Completion::Failed(failure) => Err(*failure),
        // It is unknown whether the data is durable, so this counts as a failure.
        Completion::Data(_) | Completion::Unknown | Completion::Volatile => Err(Failure::Device),
    }
}

/// Returns the consequence of a failed write or sync: a write that found the device full is repeated later, and every
/// other failure stops the process.
pub(super) fn failed(failure: Failure) -> JournalEvent {
    match failure {
        Failure::NoSpace => JournalEvent::NoSpace,
        failure => JournalEvent::Dead(failure),
    }
}
