//! The history of a data directory, which shows whether it has gone back in time.
//!
//! Each start draws a random id. Within a start, the *position* counts the durable writes of the journal. A peer keeps the
//! latest [mark](HistoryMark) that it has seen: a start, and a position within it. The directory keeps its starts, each with
//! the position at which it ended. A copy from before the mark either lacks that start, has another id under its number, or
//! ended it at a lower position. Nothing that the copy does afterwards changes that.
//!
//! Positions of different starts are never compared, so `grow` may number the records anew.

use super::fields::{line, lines, optional, parse_hex};
use super::tail::{HistoryTail, MAX_EARLIER_STARTS};
use alloc::vec::Vec;
use core::fmt;

/// Maximum number of starts that a directory keeps. A mark of any other one is accepted.
const MAX_STARTS: usize = 1000;
/// From this number of starts in a row without a peer, each replaces the one before it. A node that restarts in a loop thus
/// keeps the starts which its peers have seen.
const MAX_ISOLATED_STARTS: u64 = MAX_STARTS as u64 / 2;
/// The numbers that are skipped when a loss is accepted. No lost history has that many starts.
const ACCEPTED_GAP: u64 = 1 << 32;
/// The end of a start whose position is unknown.
pub(super) const UNKNOWN_END: u64 = u64::MAX;

/// A point in the history of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryMark {
    /// Identifies the history. It is the serial of the directory in which that began, which a restore keeps.
    pub directory: u64,
    /// The number of the start.
    pub start: u64,
    /// The random id of that start.
    pub id: u64,
    /// The position of the journal. It stays 0 if the protocol has its own format on the device.
    pub position: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordedStart {
    pub(super) number: u64,
    pub(super) id: u64,
    /// It is `None` until the next start, or `grow`, has read the journal.
    pub(super) end: Option<u64>,
}

/// The starts of one directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirectoryHistory {
    /// As in [`HistoryMark::directory`]; 0 before the first start.
    directory: u64,
    /// The number of the latest start.
    latest: u64,
    /// The number of the latest start that has met a peer.
    latest_met: u64,
    /// The size of the device at the latest start, in bytes.
    device_bytes: u64,
    starts: Vec<RecordedStart>,
    /// The number of the latest start that was part of a majority while that completed a client's request, or else 0.
    served: u64,
    /// The number of the latest start whose process has run while it was connected to a majority, or else 0.
    quorate: u64,
}

/// Whether a readmission has skipped `number` between two consecutive starts.
pub(super) fn is_in_gap(number: u64, before: u64, after: u64) -> bool {
    before < number && number < after && after - before > ACCEPTED_GAP
}

impl HistoryMark {
    /// The number of words of a mark as text.
    pub(super) const WORDS: usize = 4;

    /// Whether this mark is to replace `other`, which a peer with the same id has shown before.
    pub(super) fn follows(&self, other: &HistoryMark) -> bool {
        self.directory != other.directory || (self.start, self.position) > (other.start, other.position)
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        Some(HistoryMark {
            directory: parse_hex(words.next()?)?,
            start: words.next()?.parse().ok()?,
            id: parse_hex(words.next()?)?,
            position: words.next()?.parse().ok()?,
        })
    }
}

impl DirectoryHistory {
    /// Gives a history that has no start yet the serial of its directory.
    pub fn identify(&mut self, serial: u64) {
        if self.directory == 0 {
            self.directory = serial;
        }
    }

    /// Records the position at which the latest start has ended, unless that is known. `position` is that of a device of
    /// `device_bytes`, and is `None` if the device has no readable journal.
    pub fn end_start(&mut self, device_bytes: u64, position: Option<u64>) {
        // A release that keeps no history may have grown the device.
        let position = position.filter(|_| device_bytes == self.device_bytes);
        if let Some(last) = self.starts.last_mut() {
            last.end.get_or_insert(position.unwrap_or(UNKNOWN_END));
        }
    }

    /// [Ends](Self::end_start) the latest start, and adds one with this random id.
    pub fn begin_start(&mut self, id: u64, device_bytes: u64, position: Option<u64>) {
        self.end_start(device_bytes, position);
        if self.latest - self.latest_met > MAX_ISOLATED_STARTS {
            self.starts.pop();
        } else if self.starts.len() >= MAX_STARTS {
            self.starts.remove(0);
        }
        self.latest += 1;
        self.device_bytes = device_bytes;
        self.starts.push(RecordedStart { number: self.latest, id, end: None });
    }

    /// Returns the size of the device at the latest start, in bytes.
    pub fn device_bytes(&self) -> u64 {
        self.device_bytes
    }

    pub(super) fn note_peer(&mut self) {
        self.latest_met = self.latest;
    }

    /// Returns the mark of the latest start at this position.
    pub fn mark(&self, position: u64) -> Option<HistoryMark> {
        let last = self.starts.last()?;
        Some(HistoryMark { directory: self.directory, start: last.number, id: last.id, position })
    }

    /// Returns what the node states of this history.
    pub(super) fn tail(&self, position: u64) -> Option<HistoryTail> {
        let mut tail = self.whole(position)?;
        tail.earlier.drain(..tail.earlier.len().saturating_sub(MAX_EARLIER_STARTS));
        Some(tail)
    }

    /// Returns all of this history, to be compared with what a peer has seen.
    pub(super) fn whole(&self, position: u64) -> Option<HistoryTail> {
        let (_, earlier) = self.starts.split_last()?;
        let (mark, served) = (self.mark(position)?, Some(self.served));
        Some(HistoryTail { mark, earlier: earlier.to_vec(), served, is_abandoned: false })
    }

    pub(super) fn served(&self) -> u64 {
        self.served
    }

    pub(super) fn has_served_in_latest(&self) -> bool {
        self.served >= self.latest
    }

    pub(super) fn serve_in_latest(&mut self) {
        self.serve_in(self.latest);
    }

    pub(super) fn serve_in(&mut self, start: u64) {
        self.served = self.served.max(start);
    }

    pub(super) fn is_latest_quorate(&self) -> bool {
        self.quorate >= self.latest
    }

    pub(super) fn note_quorum(&mut self) {
        self.quorate = self.latest;
    }

    /// Makes the latest start that has run in a majority count as one that has served.
    pub(super) fn serve_in_quorate(&mut self) {
        self.serve_in(self.quorate);
    }

    /// Whether this history has run in a majority since it forked from what a peer has seen.
    pub(super) fn was_quorate_apart_from(&self, seen: &HistoryTail, position: u64) -> bool {
        let served = Some(self.quorate);
        self.whole(position).is_some_and(|own| HistoryTail { served, ..own }.has_served_apart_from(seen))
    }

    /// Takes the start that has served from what a peer has seen of this history. Returns whether that is a later one.
    pub(super) fn adopt_served(&mut self, seen: &HistoryTail, position: u64) -> bool {
        let former = self.served;
        if seen.mark.directory == self.directory && self.contains(&seen.mark, position) {
            self.serve_in(seen.served.unwrap_or_default());
        }
        self.served != former
    }

    /// Whether this history contains what a peer has seen. `position` is the present one of the latest start.
    pub fn contains(&self, mark: &HistoryMark, position: u64) -> bool {
        if mark.directory != self.directory {
            return true;
        }
        match self.starts.iter().find(|start| start.number == mark.start) {
            Some(start) => start.id == mark.id && mark.position <= start.end.unwrap_or(position),
            None => mark.start <= self.latest && !self.has_skipped(mark.start),
        }
    }

    /// Whether this is the number of a lost start, which a readmission has skipped and not forgotten.
    fn has_skipped(&self, number: u64) -> bool {
        self.starts.array_windows().any(|[before, after]| is_in_gap(number, before.number, after.number))
    }

    /// Skips the numbers of all lost starts, of which one was `seen`. Returns the last number that it skips.
    pub(super) fn skip_lost_starts(&mut self, seen: u64) -> u64 {
        self.latest = self.latest.max(seen).saturating_add(ACCEPTED_GAP);
        self.latest_met = self.latest;
        self.latest
    }

    /// Makes this history contain every mark up to the start `gap`.
    pub(super) fn forget_until(&mut self, gap: u64) {
        self.starts.retain(|start| start.number > gap);
    }

    /// Reads the lines of a history, and skips all others.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let start = |line: &str| {
            let mut words = line.split(' ');
            Some(RecordedStart {
                number: words.next()?.parse().ok()?,
                id: parse_hex(words.next()?)?,
                end: words.next().map(str::parse).transpose().ok()?,
            })
        };
        let number = |name| optional(text, name, |number| number.parse().ok()).map(Option::unwrap_or_default);
        let mut words = line(text, "history")?.split(' ');
        let history = DirectoryHistory {
            directory: parse_hex(words.next()?)?,
            latest: words.next()?.parse().ok()?,
            latest_met: words.next()?.parse().ok()?,
            device_bytes: words.next()?.parse().ok()?,
            starts: lines(text, "start").map(start).collect::<Option<_>>()?,
            served: number("served")?,
            quorate: number("quorate")?,
        };
        (history.latest_met <= history.latest).then_some(history)
    }
}

impl fmt::Display for HistoryMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HistoryMark { directory, start, id, position } = self;
        write!(f, "{directory:016x} {start} {id:016x} {position}")
    }
}

impl fmt::Display for DirectoryHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DirectoryHistory { directory, latest, latest_met, device_bytes, starts, served, quorate } = self;
        writeln!(f, "history: {directory:016x} {latest} {latest_met} {device_bytes}")?;
        for (name, number) in [("served", served), ("quorate", quorate)] {
            if *number > 0 {
                writeln!(f, "{name}: {number}")?;
            }
        }
        for RecordedStart { number, id, end } in starts {
            write!(f, "start: {number} {id:016x}")?;
            end.iter().try_for_each(|end| write!(f, " {end}"))?;
            writeln!(f)?;
        }
        Ok(())
    }
}
