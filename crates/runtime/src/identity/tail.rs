//! The latest starts of a directory, by which any two nodes can tell that they remember different histories of a third.
//!
//! A tail is written as its [mark](HistoryMark) and further words, which release 0.2.0 skips:
//!
//! ```text
//! DIRECTORY START ID POSITION served=START [abandoned] [START:ID:END]...
//! ```

use super::fields::parse_hex;
use super::history::{HistoryMark, RecordedStart, UNKNOWN_END, is_in_gap};
use alloc::vec::Vec;
use core::fmt;

/// Maximum number of starts before its latest one that a node states. The tails of 63 peers have to fit into a record.
pub(super) const MAX_EARLIER_STARTS: usize = 16;

/// The end of a directory's history, as its node has stated it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryTail {
    /// The latest start, and how far it has come.
    pub mark: HistoryMark,
    /// The starts before that one, oldest first.
    pub(super) earlier: Vec<RecordedStart>,
    /// As in [`DirectoryHistory`](super::DirectoryHistory); `None` if the node's release does not state it.
    pub(super) served: Option<u64>,
    /// Whether the node was excluded in this history, for lacking what a peer has seen, before it had run in a majority. An
    /// observer that accepts a loss also sets it.
    pub(super) is_abandoned: bool,
}

/// How two tails of one node relate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Divergence {
    /// One continues the other, as far as they show.
    None,
    /// They have forked, and one was abandoned before it served a request.
    Settled,
    /// They have forked, and neither has served a request since.
    Open,
    /// They have forked, and one has served a request since.
    Served,
}

/// A start, and the position that it has reached.
#[derive(Clone, Copy)]
struct StartProgress {
    id: u64,
    position: u64,
    has_ended: bool,
}

impl StartProgress {
    /// Whether `other` is a copy of this start from before it came this far.
    fn outlasts(self, other: StartProgress) -> bool {
        other.has_ended && self.position != UNKNOWN_END && self.position > other.position
    }
}

impl HistoryTail {
    fn start(&self, number: u64) -> Option<StartProgress> {
        if number == self.mark.start {
            return Some(StartProgress { id: self.mark.id, position: self.mark.position, has_ended: false });
        }
        let start = self.earlier.iter().rfind(|start| start.number == number)?;
        Some(StartProgress { id: start.id, position: start.end.unwrap_or(UNKNOWN_END), has_ended: true })
    }

    fn numbers(&self) -> impl Iterator<Item = u64> {
        self.earlier.iter().map(|start| start.number).chain([self.mark.start])
    }

    /// Whether this history was readmitted without the latest start of `other`.
    fn has_skipped(&self, other: &HistoryTail) -> bool {
        let mut pairs = self.numbers().zip(self.numbers().skip(1));
        pairs.any(|(before, after)| is_in_gap(other.mark.start, before, after))
    }

    /// Whether neither can continue the other. A tail that is only behind may be the late claim of an ended process.
    pub(super) fn has_forked_from(&self, other: &HistoryTail) -> bool {
        let differs = |number| {
            self.start(number).zip(other.start(number)).is_some_and(|(own, theirs)| {
                own.id != theirs.id || own.outlasts(theirs) || theirs.outlasts(own)
            })
        };
        self.mark.directory == other.mark.directory
            && (other.numbers().any(differs) || self.has_skipped(other) || other.has_skipped(self))
    }

    /// Whether one has the latest start of the other. Otherwise they may have forked without showing it.
    pub(super) fn overlaps(&self, other: &HistoryTail) -> bool {
        self.start(other.mark.start).is_some() || other.start(self.mark.start).is_some()
    }

    /// Whether this history has served a request since it forked from `other`. If the fork lies within the start that has
    /// served, the longer history counts as served, because only the number of that start is known.
    pub(super) fn has_served_apart_from(&self, other: &HistoryTail) -> bool {
        let Some(served) = self.served else { return false };
        match other.start(served) {
            Some(theirs) => self.start(served).is_some_and(|own| own.id != theirs.id || own.outlasts(theirs)),
            // The other history has restarted too often to state it, and a start that still runs is not one of them.
            None if served == self.mark.start => true,
            // Had the start been common to both, each later claim of the other history would have stated it.
            None => served > other.served.unwrap_or(other.mark.start).min(other.mark.start),
        }
    }

    /// Whether nothing is lost if `other` takes the place of this history.
    pub(super) fn yields_to(&self, other: &HistoryTail) -> bool {
        self.is_abandoned && !self.has_served_apart_from(other)
    }

    pub(super) fn divergence(&self, other: &HistoryTail) -> Divergence {
        if !self.has_forked_from(other) {
            Divergence::None
        } else if self.yields_to(other) || other.yields_to(self) {
            Divergence::Settled
        } else if self.has_served_apart_from(other) || other.has_served_apart_from(self) {
            Divergence::Served
        } else {
            Divergence::Open
        }
    }

    /// Adds what another tail of the same history states.
    pub(super) fn extend(&mut self, other: &HistoryTail) {
        let served = self.served.max(other.served);
        let is_abandoned = self.mark.start == other.mark.start && (self.is_abandoned || other.is_abandoned);
        if self.mark.start == other.mark.start && other.served.is_none() {
            // A peer of 0.2.0 reports only the mark, which must not erase the rest.
            self.mark.position = self.mark.position.max(other.mark.position);
        } else if other.mark.follows(&self.mark) {
            self.clone_from(other);
        }
        self.served = self.served.and(served);
        self.is_abandoned |= is_abandoned;
    }

    /// Whether the node would store that its latest start has served, and this tail does not state that yet.
    pub(super) fn is_unserved(&self) -> bool {
        self.served.is_some_and(|served| served < self.mark.start)
    }

    /// Whether the latest start has been in a majority that has completed a request.
    pub(super) fn is_served(&self) -> bool {
        self.served.is_some_and(|served| served >= self.mark.start)
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let mark = HistoryMark::parse(text)?;
        let mut tail = HistoryTail { mark, earlier: Vec::new(), served: None, is_abandoned: false };
        for word in text.split(' ').skip(HistoryMark::WORDS) {
            if let Some(served) = word.strip_prefix("served=") {
                tail.served = Some(served.parse().ok()?);
            } else if let Some((number, rest)) = word.split_once(':') {
                let (id, end) = rest.split_once(':')?;
                let end = Some(end.parse().ok()?);
                tail.earlier.push(RecordedStart { number: number.parse().ok()?, id: parse_hex(id)?, end });
            } else {
                tail.is_abandoned |= word == "abandoned";
            }
        }
        (tail.earlier.len() <= MAX_EARLIER_STARTS).then_some(tail)
    }
}

impl fmt::Display for HistoryTail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HistoryTail { mark, earlier, served, is_abandoned } = self;
        write!(f, "{mark}")?;
        served.iter().try_for_each(|served| write!(f, " served={served}"))?;
        if *is_abandoned {
            write!(f, " abandoned")?;
        }
        for RecordedStart { number, id, end } in earlier {
            write!(f, " {number}:{id:016x}:{}", end.unwrap_or(UNKNOWN_END))?;
        }
        Ok(())
    }
}
