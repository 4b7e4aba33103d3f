//! The decisions of recovery, as pure functions over bytes: which metadata copy is valid, and where the log ends.
//!
//! [`Row`] names the cases; it is the table in `docs/internals/journal.md`.

mod metadata;

pub(crate) use metadata::{ValidMetadata, device};

use super::frame::{self, Frame, HEADER, Header, NoFrame, VERSION};
use super::layout::{GRAIN, Identity, Layout};
use super::mark::MarkCopy;
use super::metadata::Head;
use super::refusal::Refusal;
use super::row::{Row, Rows};
use super::writer::{Segment, Tail, note_segment};
use crate::id::{ClusterId, GroupId, NodeId};
use crate::storage::Range;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// The owner that a device must have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpectedOwner {
    /// The cluster.
    pub cluster: ClusterId,
    /// The group.
    pub group: GroupId,
    /// The node.
    pub node: NodeId,
}

/// Whether any unreadable range lies in `range`.
#[inline]
pub(super) fn overlaps(bad: &[Range], range: Range) -> bool {
    bad.iter().any(|bad| bad.at < range.at + range.length && range.at < bad.at + bad.length)
}

/// The log area: one lap.
pub(super) enum LogBytes<'a> {
    Whole(&'a [u8]),
    /// Each segment by itself. One that holds only zeros is empty. Another may lack its blank end, if at least as many
    /// bytes as `zeros` has follow the last unit of its records.
    Sparse {
        segments: Vec<&'a [u8]>,
        zeros: &'a [u8],
    },
}

/// The input for the decision about the log.
pub(super) struct LogView<'a> {
    pub(super) bytes: LogBytes<'a>,
    /// Ranges of the device that could not be read; their bytes are zeros in `bytes`.
    pub(super) bad: &'a [Range],
    pub(super) identity: &'a Identity,
    pub(super) layout: &'a Layout,
    pub(super) head: Head,
    /// The durable mark that the metadata stores.
    pub(super) mark: u64,
    /// The decided prefix that the metadata stores.
    pub(super) decided: u64,
    pub(super) copies: [MarkCopy; 2],
}

/// Where the log ends, and what must be erased after it.
#[derive(Debug)]
pub(super) struct LogEnd {
    pub(super) tail: Tail,
    /// The highest mark of any readable record, mark copy, or metadata.
    pub(super) mark: u64,
    /// The highest incarnation of any readable record or mark copy.
    pub(super) incarnation: u32,
    pub(super) segments: VecDeque<Segment>,
    /// Ranges of the log area that must be erased: records that are not part of the log, and remains of torn ones.
    pub(super) strays: Vec<Range>,
}

/// What was found at a place of the log that is not part of the chain of records.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ScanFinding {
    /// Nothing.
    Nothing,
    /// A record of an earlier lap.
    EarlierLap,
    /// Something unreadable.
    Torn,
    /// A readable record of this lap that does not continue the chain.
    Dead,
}

struct Scan<'v, 'r> {
    view: &'v LogView<'v>,
    rows: &'r mut Rows,
    end: LogEnd,
    /// The positions at which the next record could begin: after the last one, at the next unit, at the next segment.
    expected: [u64; 3],
    /// The most significant finding at these positions.
    place: ScanFinding,
    /// Whether there are readable records after the end of the log.
    behind: bool,
}

impl<'v> LogView<'v> {
    /// The positions at which the record after `end` can begin.
    fn places(&self, end: u64) -> [u64; 3] {
        [end, self.layout.padded(end), end.next_multiple_of(self.layout.segment)]
    }

    /// The bytes from `position` to the end of its segment. Zeros that belong to no record may be cut off, after two units.
    #[inline]
    pub(super) fn rest(&self, position: u64) -> &'v [u8] {
        let (at, segment) = ((position % self.layout.lap()) as usize, self.layout.segment as usize);
        match self.bytes {
            LogBytes::Whole(bytes) => &bytes[at..at + segment - at % segment],
            LogBytes::Sparse { ref segments, zeros } => {
                let (bytes, offset) = (segments[at / segment], at % segment);
                let least = zeros.len().min(segment - offset);
                if offset + least <= bytes.len() { &bytes[offset..] } else { &zeros[..least] }
            }
        }
    }

    /// The frame at `position`, unless a part of it could not be read.
    #[inline]
    pub(super) fn frame(&self, position: u64, length: u32) -> Result<Frame<'v>, NoFrame> {
        let range = Range { at: self.layout.offset(position), length: length.into() };
        if !self.bad.is_empty() && overlaps(self.bad, range) {
            return Err(NoFrame::Unreadable);
        }
        frame::decode(self.identity.serial, self.rest(position))
    }

    pub(super) fn is_ours(&self, header: &Header) -> bool {
        header.group == self.identity.group && header.cluster == self.identity.cluster
    }

    /// Returns the positions after `end` whose header claims to be that of record `number` with the predecessor
    /// `previous`, in order. There can be more than one: a torn record of an earlier incarnation keeps its header, and
    /// the next incarnation wrote its own record at the next unit.
    #[inline]
    fn candidates(
        &self,
        end: u64,
        number: u64,
        previous: u64,
    ) -> impl Iterator<Item = (u64, Header)> + use<'_, 'v> {
        let (limit, mut last) = (self.limit(), u64::MAX);
        self.places(end).into_iter().filter_map(move |at| {
            if at == last || at >= limit {
                return None;
            }
            last = at;
            let rest = self.rest(at);
            let header = Header::peek(rest).ok()?;
            let follows = header.number == number
                && header.position == at
                && header.previous == previous
                && self.is_ours(&header);
            follows.then_some((at, header))
        })
    }

    /// Returns the next record of the chain, with a verified checksum.
    #[inline]
    pub(super) fn next(&self, end: u64, number: u64, previous: u64) -> Option<(u64, Frame<'v>)> {
        self.candidates(end, number, previous)
            .find_map(|(at, header)| Some((at, self.frame(at, header.length).ok()?)))
    }

    /// Returns the next record of a chain that [`log`] has verified. Its checksum is computed again only if two headers
    /// claim to be the next one.
    #[inline]
    pub(super) fn taken(&self, end: u64, number: u64, previous: u64) -> Option<(u64, Header)> {
        let mut claims = self.candidates(end, number, previous);
        let first = claims.next()?;
        if claims.next().is_none() {
            return Some(first);
        }
        drop(claims);
        self.next(end, number, previous).map(|(at, found)| (at, found.header))
    }

    /// The position at which the ring ends: one lap after the beginning of the head's segment.
    fn limit(&self) -> u64 {
        self.head.position - self.head.position % self.layout.segment + self.layout.lap()
    }
}

/// Decides where the log ends.
pub(super) fn log(view: &LogView<'_>, rows: &mut Rows) -> Result<LogEnd, Refusal> {
    let Head { number, position, previous } = view.head;
    let tail = Tail { last: number - 1, checksum: previous, end: position, decided: view.decided };
    let mut end =
        LogEnd { tail, mark: view.mark, incarnation: 0, segments: VecDeque::new(), strays: Vec::new() };
    for copy in &view.copies {
        match copy {
            MarkCopy::Whole(mark) => {
                end.mark = end.mark.max(mark.number);
                end.incarnation = end.incarnation.max(mark.incarnation);
            }
            MarkCopy::Unreadable => rows.meet(Row::OneMark),
            MarkCopy::Empty => {}
        }
    }
    // Set after the chain was followed.
    let expected = [u64::MAX; 3];
    let mut scan = Scan { view, rows, end, expected, place: ScanFinding::Nothing, behind: false };
    let result = scan.walk().and_then(|in_group| scan.judge(in_group));
    if let Err(refusal) = &result {
        refusal.row().into_iter().for_each(|row| rows.meet(row));
        return Err(*refusal);
    }
    Ok(scan.end)
}

impl Scan<'_, '_> {
    /// Follows the chain of records. Returns whether the last one is in the middle of its group.
    fn walk(&mut self) -> Result<bool, Refusal> {
        let (mut incarnation, mut in_group) = (0, false);
        loop {
            let Tail { last, checksum, end, .. } = self.end.tail;
            let Some((at, found)) = self.view.next(end, last + 1, checksum) else { break };
            let header = found.header;
            let offset = self.view.layout.offset(at);
            if header.version > VERSION {
                return Err(Refusal::NewerRecord { version: header.version, offset });
            }
            if header.incarnation < incarnation {
                break;
            }
            let is_plausible = header.version == VERSION
                && header.mark < header.number
                && header.kind != frame::RecordKind::Piece as u8
                && found.is_well_formed(self.view.rest(at));
            if !is_plausible {
                return Err(Refusal::Malformed { number: header.number, offset });
            }
            if header.kind == frame::RecordKind::Note as u8 && header.slot > self.view.decided {
                return Err(Refusal::StaleMetadata);
            }
            for copy in &self.view.copies {
                if let MarkCopy::Whole(mark) = copy
                    && mark.number == header.number
                    && mark.checksum != found.checksum
                {
                    return Err(Refusal::Damage { number: header.number, offset, mark: mark.number });
                }
            }
            if at > end {
                self.scan(end, at)?;
            }
            self.rows.meet(Row::NextRecord);
            note_segment(&mut self.end.segments, self.view.layout, &header);
            self.end.mark = self.end.mark.max(header.mark);
            incarnation = header.incarnation;
            in_group = header.flags & frame::LAST == 0;
            let decided = self.end.tail.decided.max(header.decided);
            self.end.tail =
                Tail { last: header.number, checksum: found.checksum, end: at + header.padded(), decided };
        }
        self.end.incarnation = self.end.incarnation.max(incarnation);
        self.expected = self.view.places(self.end.tail.end);
        Ok(in_group)
    }

    /// Searches the rest of the ring, and decides whether the log ends here or is damaged.
    fn judge(&mut self, in_group: bool) -> Result<(), Refusal> {
        if let Some(offset) = self.hidden() {
            return Err(Refusal::Unreadable { offset });
        }
        let Tail { last, end, .. } = self.end.tail;
        let around = self.view.head.position + self.view.layout.lap();
        // The part of the head's segment that lies before the head belongs to the ring too.
        self.scan(end, around.max(end))?;
        if last < self.end.mark {
            let place = if in_group { end } else { self.view.layout.padded(end) };
            let offset = self.view.layout.offset(place);
            return Err(Refusal::Damage { number: last + 1, offset, mark: self.end.mark });
        }
        for place in self.expected {
            if place < self.view.limit() && self.must_erase(place) {
                self.note(place, ScanFinding::Torn);
                self.end.strays.push(Range { at: place % self.view.layout.lap(), length: GRAIN });
            }
        }
        match self.place {
            _ if self.behind => self.rows.meet(Row::HoleInTail),
            ScanFinding::Torn => self.rows.meet(Row::TornTail),
            ScanFinding::EarlierLap => self.rows.meet(Row::EarlierLap),
            ScanFinding::Nothing => self.rows.meet(Row::CleanEnd),
            // Its own row was added when the record was found.
            ScanFinding::Dead => {}
        }
        Ok(())
    }

    /// Whether the bytes at a position where the next record can begin must be erased. A record of an earlier
    /// incarnation may lack only a single word. If the next incarnation writes its own record there and that write is
    /// torn, this very word could complete the old record. The first grain is therefore erased, unless it belongs to a
    /// whole record of an earlier lap, whose position can never match. It contains the incarnation, which no later
    /// incarnation writes again.
    fn must_erase(&self, place: u64) -> bool {
        let rest = self.view.rest(place);
        let range = Range { at: self.view.layout.offset(place), length: GRAIN };
        if rest.len() < frame::HEADER {
            return false;
        }
        if overlaps(self.view.bad, range) {
            return true;
        }
        if rest[..GRAIN as usize].iter().all(|byte| *byte == 0) {
            return false;
        }
        let earlier = |header: &Header| {
            self.view.is_ours(header)
                && header.position < place
                && header.position % self.view.layout.lap() == place % self.view.layout.lap()
                && self.view.frame(place, header.length).is_ok()
        };
        !Header::peek(rest).is_ok_and(|header| earlier(&header))
    }

    /// Returns the offset of a medium error that hides the next record or a part of it. A torn write makes nothing
    /// unreadable, so such an error is not the end of the log, and it cannot be determined whether the hidden record
    /// was durable.
    fn hidden(&self) -> Option<u64> {
        if self.view.bad.is_empty() {
            return None;
        }
        let Tail { last, checksum, end, .. } = self.end.tail;
        let begins = |at: u64| {
            let offset = self.view.layout.offset(at);
            let begun = self.view.rest(at).len() >= HEADER && frame::begins(self.view.rest(at));
            let length = if begun { HEADER as u64 } else { GRAIN };
            overlaps(self.view.bad, Range { at: offset, length }).then_some(offset)
        };
        let limit = self.view.limit();
        self.expected.into_iter().filter(|at| *at < limit).find_map(begins).or_else(|| {
            self.view.candidates(end, last + 1, checksum).find_map(|(at, header)| {
                let offset = self.view.layout.offset(at);
                let bad =
                    |bad: &&Range| overlaps(&[**bad], Range { at: offset, length: header.length.into() });
                self.view.bad.iter().find(bad).map(|bad| bad.at)
            })
        })
    }

    /// Searches the ring from position `from` to `to` for records that do not belong to the chain.
    fn scan(&mut self, from: u64, to: u64) -> Result<(), Refusal> {
        let mut at = from;
        while at < to {
            // Most of a ring holds no further records, so each step finds the next magic number within one segment.
            let end = to.min((at + 1).next_multiple_of(self.view.layout.segment));
            let rest = self.view.rest(at);
            let rest = &rest[..rest.len().min((end - at) as usize)];
            let found = frame::find(rest).filter(|skip| frame::begins(&rest[*skip..]));
            let next = found.map_or(end, |skip| at + skip as u64);
            self.note_bad(at..next);
            at = if found.is_some() { next + self.meet(next)? } else { end };
        }
        Ok(())
    }

    fn note(&mut self, position: u64, place: ScanFinding) {
        if self.expected.contains(&position) {
            self.place = self.place.max(place);
        }
    }

    /// Records the expected positions among these, which have no magic number, as torn if they could not be read.
    fn note_bad(&mut self, positions: core::ops::Range<u64>) {
        for position in self.expected.into_iter().filter(|position| positions.contains(position)) {
            let range = Range { at: self.view.layout.offset(position), length: GRAIN };
            if overlaps(self.view.bad, range) {
                self.note(position, ScanFinding::Torn);
            }
        }
    }

    /// Classifies the record whose magic number is at `position`. Returns how many bytes to skip.
    fn meet(&mut self, position: u64) -> Result<u64, Refusal> {
        let Ok(header) = Header::peek(self.view.rest(position)) else {
            self.note(position, ScanFinding::Torn);
            return Ok(GRAIN);
        };
        if !self.view.is_ours(&header) {
            self.rows.meet(Row::ForeignRecord);
            self.note(position, ScanFinding::Torn);
            return Ok(GRAIN);
        }
        if self.view.frame(position, header.length).is_err() {
            self.note(position, ScanFinding::Torn);
            return Ok(GRAIN);
        }
        let offset = self.view.layout.offset(position);
        if header.version > VERSION {
            return Err(Refusal::NewerRecord { version: header.version, offset });
        }
        self.end.mark = self.end.mark.max(header.mark);
        let is_in_place = header.position % self.view.layout.lap() == position % self.view.layout.lap();
        if !is_in_place || header.position >> 62 != 0 {
            self.rows.meet(Row::MisplacedRecord);
            self.note(position, ScanFinding::Torn);
            return Ok(header.padded());
        }
        if header.position < position {
            self.note(position, ScanFinding::EarlierLap);
            return Ok(header.padded());
        }
        self.end.incarnation = self.end.incarnation.max(header.incarnation);
        self.end.strays.push(Range { at: position % self.view.layout.lap(), length: header.padded() });
        let Tail { last, checksum, .. } = self.end.tail;
        if header.number <= last {
            self.rows.meet(Row::UsedNumber);
            self.note(position, ScanFinding::Dead);
        } else if header.number == last + 1 && self.expected.contains(&position) {
            self.rows.meet(if header.previous == checksum {
                Row::LowerIncarnation
            } else {
                Row::OtherPredecessor
            });
            self.note(position, ScanFinding::Dead);
        } else {
            self.behind = true;
        }
        Ok(header.padded())
    }
}
