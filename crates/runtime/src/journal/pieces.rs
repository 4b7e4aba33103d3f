//! Snapshots on the device: pieces in the inactive area, durable before the metadata refers to them.

use super::frame::{self, HEADER, Header, LAST, PIECE, PIECE_IN_B, RecordKind, VERSION};
use super::layout::{Identity, Layout};
use super::metadata::{Metadata, Snapshot};
use super::write_buffer::WriteBuffer;
use super::writer::{InFlight, Journal, JournalEvent, NotNow, ended, failed};
use crate::codec::word;
use crate::id::OperationId;
use crate::outbox::Outbox;
use crate::storage::{Completion, Durability, Failure, Range};
use alloc::vec::Vec;

/// The location of one piece in its area.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Piece {
    /// Its offset in the area.
    offset: u64,
    /// Header and payload, in bytes.
    length: u32,
    checksum: u64,
}

/// A snapshot that is not complete yet, or to which no metadata refers yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Draft {
    area: u8,
    slot: u64,
    epoch: u32,
    pieces: Vec<Piece>,
    /// The offset of the next piece in the area.
    pub(super) end: u64,
    /// Whether the last piece was written or found.
    complete: bool,
}

/// Pieces of a snapshot to which no metadata refers: a transfer that was interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Partial {
    /// The snapshot's slot.
    pub slot: u64,
    /// Number of pieces that are present, from the first on.
    pub pieces: u32,
    /// Total length of their payloads in bytes.
    pub bytes: u64,
    /// Whether the snapshot's last piece is among them.
    pub complete: bool,
}

struct PieceRead {
    op: OperationId,
    number: u32,
    slot: u64,
    checksum: u64,
}

/// The journal's state of snapshot pieces.
#[derive(Default)]
pub(super) struct Pieces {
    /// The pieces of the current snapshot.
    whole: Vec<Piece>,
    draft: Option<Draft>,
    found: Option<Draft>,
    writes: Vec<(u32, InFlight)>,
    reads: Vec<PieceRead>,
    sync: Option<(OperationId, Snapshot)>,
    /// The slot of the snapshot of which a piece was found unreadable, until another snapshot replaces it.
    unreadable: Option<u64>,
}

impl Pieces {
    pub(super) fn recovered(whole: Vec<Piece>, found: Option<Draft>) -> Self {
        Pieces { whole, found, ..Pieces::default() }
    }

    pub(super) fn in_flight(&self) -> u32 {
        (self.writes.len() + self.reads.len() + usize::from(self.sync.is_some())) as u32
    }

    #[inline]
    pub(super) fn is_stuck(&self) -> bool {
        self.writes.iter().any(|(_, write)| write.waiting)
    }
}

impl Draft {
    pub(super) fn partial(&self) -> Partial {
        let bytes = self.pieces.iter().map(|piece| u64::from(piece.length) - HEADER as u64).sum();
        Partial { slot: self.slot, pieces: self.pieces.len() as u32, bytes, complete: self.complete }
    }
}

/// Returns the position in the header of a piece, which no record of the log can have.
fn position(area: u8, offset: u64) -> u64 {
    PIECE | if area == 1 { PIECE_IN_B } else { 0 } | offset
}

/// Returns the pieces that form a chain from the beginning of an area, of which `bytes` were read. The flag is set if
/// more bytes must be read to determine whether there are more pieces.
pub(super) fn chain(
    identity: &Identity,
    layout: &Layout,
    area: u8,
    bytes: &[u8],
    bad: &[Range],
) -> (Draft, bool) {
    let mut draft = Draft::empty(area);
    loop {
        let rest = bytes.get(draft.end as usize..).unwrap_or_default();
        match draft.extend(identity, layout, rest, bad) {
            NextPiece::Whole(_) => {}
            NextPiece::Needs(_) => return (draft, (bytes.len() as u64) < layout.area),
            NextPiece::Missing => return (draft, false),
        }
    }
}

/// What follows the pieces of an area that were verified.
pub(super) enum NextPiece<'a> {
    /// The next piece, with this payload.
    Whole(&'a [u8]),
    /// This many bytes are needed to decide.
    Needs(usize),
    /// The chain of pieces has ended.
    Missing,
}

/// Returns the pieces of the snapshot that the metadata refers to, if all of them are present.
pub(super) fn whole(snapshot: &Snapshot, draft: Draft) -> Option<Vec<Piece>> {
    let last = draft.pieces.last().map_or(0, |piece| piece.checksum);
    let matches = draft.complete
        && draft.slot == snapshot.slot
        && draft.pieces.len() as u64 == u64::from(snapshot.pieces)
        && draft.end == snapshot.bytes
        && last == snapshot.checksum;
    matches.then_some(draft.pieces)
}

impl Draft {
    /// Returns the chain of pieces of an area before any was verified.
    pub(super) fn empty(area: u8) -> Self {
        Draft { area, slot: 0, epoch: 0, pieces: Vec::new(), end: 0, complete: false }
    }

    /// Adds the piece with which `rest`, the bytes of the area from `self.end` on, begin, if it continues the chain.
    pub(super) fn extend<'a>(
        &mut self,
        identity: &Identity,
        layout: &Layout,
        rest: &'a [u8],
        bad: &[Range],
    ) -> NextPiece<'a> {
        if self.complete || self.end + HEADER as u64 > layout.area {
            return NextPiece::Missing;
        }
        if rest.len() < HEADER {
            return NextPiece::Needs(HEADER);
        }
        let reach = word(rest, 16);
        if frame::begins(rest) && rest.len() < reach as usize && u64::from(reach) <= layout.area - self.end {
            return NextPiece::Needs(reach as usize);
        }
        let Ok(found) = frame::decode(identity.serial, rest) else { return NextPiece::Missing };
        let header = found.header;
        let previous = self.pieces.last().map_or(0, |piece| piece.checksum);
        let range = Range { at: layout.snapshot(self.area.into()) + self.end, length: header.length.into() };
        let follows = header.version == VERSION
            && header.kind == RecordKind::Piece as u8
            && (header.cluster, header.group) == (identity.cluster, identity.group)
            && header.number == self.pieces.len() as u64 + 1
            && header.position == position(self.area, self.end)
            && header.previous == previous
            && (self.pieces.is_empty() || header.slot == self.slot)
            && !super::decide::overlaps(bad, range);
        if !follows {
            return NextPiece::Missing;
        }
        (self.slot, self.epoch) = (header.slot, header.epoch);
        self.complete = header.flags & LAST != 0;
        self.pieces.push(Piece { offset: self.end, length: header.length, checksum: found.checksum });
        self.end = layout.padded(self.end + u64::from(header.length));
        NextPiece::Whole(found.payload)
    }

    pub(super) fn slot(&self) -> u64 {
        self.slot
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }
}

impl Journal {
    /// The current snapshot, to which the metadata refers.
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.metadata.snapshot.as_ref()
    }

    /// Whether no piece of the current snapshot was found unreadable so far.
    pub fn is_readable(&self) -> bool {
        self.snapshot().is_some_and(|snapshot| self.pieces.unreadable != Some(snapshot.slot))
    }

    /// Starts a snapshot at `slot` in the inactive area. It replaces a partial one that recovery may have found there.
    ///
    /// # Errors
    /// [`NotNow::Busy`] while another one is being written, or an update that may refer to the area is in flight;
    /// [`NotNow::TooLarge`] if the journal has no areas.
    pub fn begin_snapshot(&mut self, slot: u64, epoch: u32) -> Result<(), NotNow> {
        if self.layout.area < HEADER as u64 {
            return Err(NotNow::TooLarge);
        }
        let busy = !self.pieces.writes.is_empty() || self.pieces.sync.is_some() || self.is_updating();
        if busy || self.pieces.draft.is_some() {
            return Err(NotNow::Busy);
        }
        self.pieces.found = None;
        let area = self.metadata.snapshot.map_or(0, |snapshot| 1 - snapshot.area);
        self.pieces.draft = Some(Draft { area, slot, epoch, pieces: Vec::new(), end: 0, complete: false });
        Ok(())
    }

    /// Whether a snapshot of `bytes` bytes fits into an area if each of its pieces but the last has `piece` bytes.
    pub fn has_area_for(&self, bytes: u64, piece: u64) -> bool {
        let padded = |length: u64| self.layout.padded(HEADER as u64 + length);
        let whole = (bytes / piece).checked_mul(padded(piece));
        whole
            .and_then(|whole| whole.checked_add(padded(bytes % piece)))
            .is_some_and(|all| all <= self.layout.area)
    }

    /// The partial snapshot that recovery found in the inactive area. No metadata refers to it.
    pub fn partial(&self) -> Option<Partial> {
        self.pieces.found.as_ref().map(Draft::partial)
    }

    /// Continues the partial snapshot that recovery found: [`write_piece`](Self::write_piece) adds to its pieces.
    pub fn resume_snapshot(&mut self) -> Option<Partial> {
        if self.pieces.draft.is_some() {
            return None;
        }
        self.pieces.draft = self.pieces.found.take();
        self.pieces.draft.as_ref().map(Draft::partial)
    }

    /// Maximum length in bytes of the next piece's payload; 0 if no snapshot was started, or its area is full.
    #[inline]
    pub fn piece_room(&self) -> usize {
        let open = self.pieces.draft.as_ref().filter(|draft| !draft.complete);
        open.map_or(0, |draft| (self.layout.area - draft.end).saturating_sub(HEADER as u64) as usize)
    }

    /// Writes the next piece and returns its number, from 1. [`JournalEvent::PieceWritten`] reports the completion; the
    /// piece is durable only after [`finish_snapshot`](Self::finish_snapshot).
    ///
    /// # Errors
    /// [`NotNow`] if the queue is full, the area has no room, or no snapshot was started (or its last piece was
    /// written).
    pub fn write_piece(&mut self, parts: &[&[u8]], last: bool, out: &mut Outbox) -> Result<u32, NotNow> {
        if !self.may_submit(2) || self.pieces.is_stuck() {
            return Err(NotNow::Busy);
        }
        let length = HEADER + parts.iter().map(|part| part.len()).sum::<usize>();
        let Some(draft) = self.pieces.draft.as_mut().filter(|draft| !draft.complete) else {
            return Err(NotNow::Nothing);
        };
        if length as u64 > self.layout.area - draft.end {
            return Err(NotNow::TooLarge);
        }
        let number = draft.pieces.len() as u32 + 1;
        let header = Header {
            version: VERSION,
            kind: RecordKind::Piece as u8,
            flags: if last { LAST } else { 0 },
            length: length as u32,
            group: self.identity.group,
            cluster: self.identity.cluster,
            slot: draft.slot,
            ballot: 0,
            epoch: draft.epoch,
            incarnation: self.writer,
            number: number.into(),
            position: position(draft.area, draft.end),
            previous: draft.pieces.last().map_or(0, |piece| piece.checksum),
            mark: 0,
            decided: 0,
        };
        let mut bytes = WriteBuffer::new(out.buffer());
        bytes.resize(HEADER);
        header.put(&mut bytes);
        for part in parts {
            bytes.extend_from_slice(part);
        }
        let checksum = frame::seal(self.identity.serial, &mut bytes, length as u32);
        let padded = self.layout.padded(length as u64);
        bytes.resize(padded as usize);
        let (at, buffer) = (self.layout.snapshot(draft.area.into()) + draft.end, bytes.freeze());
        draft.pieces.push(Piece { offset: draft.end, length: length as u32, checksum });
        draft.end += padded;
        draft.complete = last;
        let op = self.write(at, &buffer, Durability::Visible, out);
        self.pieces.writes.push((number, InFlight { op, at, buffer, waiting: false }));
        Ok(number)
    }

    /// Makes the pieces durable with one sync, after the last one was written. [`JournalEvent::SnapshotDurable`] then
    /// returns the reference that a [`checkpoint`](Self::checkpoint) stores in the metadata. `digest` is that of the
    /// state, computed by the caller.
    ///
    /// # Errors
    /// [`NotNow::Busy`] while pieces are in flight; [`NotNow::Nothing`] before the last piece.
    pub fn finish_snapshot(&mut self, digest: u64, out: &mut Outbox) -> Result<(), NotNow> {
        let Some(draft) = self.pieces.draft.as_ref().filter(|draft| draft.complete) else {
            return Err(NotNow::Nothing);
        };
        if !self.pieces.writes.is_empty() || self.pieces.sync.is_some() || !self.may_submit(1) {
            return Err(NotNow::Busy);
        }
        let snapshot = Snapshot {
            area: draft.area,
            slot: draft.slot,
            pieces: draft.pieces.len() as u32,
            bytes: draft.end,
            checksum: draft.pieces.last().map_or(0, |piece| piece.checksum),
            digest,
        };
        let op = self.next_operation();
        let chain = out.chain();
        out.submit(op, self.device, chain, Durability::Durable);
        self.pieces.sync = Some((op, snapshot));
        Ok(())
    }

    /// Cancels the snapshot that is being written. The metadata will never refer to its pieces.
    pub fn abandon_snapshot(&mut self) {
        self.pieces.draft = None;
    }

    /// Reads one piece of the current snapshot; `number` is from 1. [`JournalEvent::Piece`] returns it.
    ///
    /// # Errors
    /// [`NotNow::Nothing`] without such a piece, [`NotNow::Busy`] if the queue is full.
    pub fn read_piece(&mut self, number: u32, out: &mut Outbox) -> Result<(), NotNow> {
        let index = (number as usize).checked_sub(1).ok_or(NotNow::Nothing)?;
        let snapshot = self.metadata.snapshot.ok_or(NotNow::Nothing)?;
        let piece = *self.pieces.whole.get(index).ok_or(NotNow::Nothing)?;
        self.read(number, snapshot.area, snapshot.slot, piece, out)
    }

    /// The part of the new snapshot that was written so far.
    pub fn draft(&self) -> Option<Partial> {
        self.pieces.draft.as_ref().map(Draft::partial)
    }

    /// Reads one piece of the snapshot that is being written, once that piece was written; `number` is from 1.
    /// [`JournalEvent::Piece`] returns it, with the slot of that snapshot.
    ///
    /// # Errors
    /// As [`read_piece`](Self::read_piece); also [`NotNow::Busy`] while the piece is still in flight.
    pub fn read_draft(&mut self, number: u32, out: &mut Outbox) -> Result<(), NotNow> {
        let index = (number as usize).checked_sub(1).ok_or(NotNow::Nothing)?;
        let draft = self.pieces.draft.as_ref().ok_or(NotNow::Nothing)?;
        let piece = *draft.pieces.get(index).ok_or(NotNow::Nothing)?;
        if self.pieces.writes.iter().any(|(in_flight, _)| *in_flight == number) {
            return Err(NotNow::Busy);
        }
        let (area, slot) = (draft.area, draft.slot);
        self.read(number, area, slot, piece, out)
    }

    fn read(
        &mut self,
        number: u32,
        area: u8,
        slot: u64,
        piece: Piece,
        out: &mut Outbox,
    ) -> Result<(), NotNow> {
        if !self.may_submit(2) {
            return Err(NotNow::Busy);
        }
        let op = self.next_operation();
        let at = self.layout.snapshot(area.into()) + piece.offset;
        let length = self.layout.padded(piece.length.into());
        out.read(op, self.device, Range { at, length });
        self.pieces.reads.push(PieceRead { op, number, slot, checksum: piece.checksum });
        Ok(())
    }

    /// Makes the snapshot in `metadata`, which takes effect now, the current one if it is another than before.
    pub(super) fn act_on_snapshot(&mut self, metadata: &Metadata) {
        let Some(snapshot) = metadata.snapshot.filter(|new| Some(*new) != self.metadata.snapshot) else {
            return;
        };
        self.pieces.whole.clear();
        self.pieces.unreadable = None;
        if let Some(draft) =
            self.pieces.draft.take_if(|draft| (draft.area, draft.slot) == (snapshot.area, snapshot.slot))
        {
            self.pieces.whole = draft.pieces;
        }
    }

    pub(super) fn retry_pieces(&mut self, out: &mut Outbox) {
        let mut writes = core::mem::take(&mut self.pieces.writes);
        for (_, write) in &mut writes {
            self.write_again(write, Durability::Visible, out);
        }
        self.pieces.writes = writes;
    }

    pub(super) fn piece_completed(
        &mut self,
        op: OperationId,
        result: Completion,
        out: &mut Outbox,
    ) -> JournalEvent {
        if let Some(index) = self.pieces.writes.iter().position(|(_, write)| write.op == op) {
            return match ended(&result) {
                Ok(()) => {
                    let (number, write) = self.pieces.writes.swap_remove(index);
                    out.pool().recycle(write.buffer);
                    JournalEvent::PieceWritten(number)
                }
                Err(failure) => {
                    self.pieces.writes[index].1.waiting = true;
                    failed(failure)
                }
            };
        }
        if let Some((_, snapshot)) = self.pieces.sync.take_if(|(sync, _)| *sync == op) {
            return match ended(&result) {
                Ok(()) => JournalEvent::SnapshotDurable(snapshot),
                // A sync has nothing to retry.
                Err(failure) => JournalEvent::Dead(failure),
            };
        }
        let Some(index) = self.pieces.reads.iter().position(|read| read.op == op) else {
            return JournalEvent::NotOurs;
        };
        let read = self.pieces.reads.swap_remove(index);
        let happened = match result {
            Completion::Data(bytes) => {
                let found = frame::decode(self.identity.serial, &bytes);
                match found.ok().filter(|found| found.checksum == read.checksum) {
                    Some(found) => {
                        let end = found.header.length as usize;
                        JournalEvent::Piece {
                            number: read.number,
                            slot: read.slot,
                            payload: bytes.slice(HEADER, end),
                        }
                    }
                    None => JournalEvent::PieceUnreadable(read.number),
                }
            }
            Completion::Failed(Failure::Media) => JournalEvent::PieceUnreadable(read.number),
            Completion::Failed(failure) => JournalEvent::Dead(failure),
            _ => JournalEvent::Dead(Failure::Device),
        };
        if let JournalEvent::PieceUnreadable(_) = happened {
            self.pieces.unreadable = Some(read.slot);
        }
        happened
    }
}
