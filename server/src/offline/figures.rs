//! Statistics of the log: its records, and the frames in the ring that do not count.

use super::report::{self, Aside, Kinds, LogReport, RecordReport};
use seedfast_core::blocking::RecoveryOutcome;
use seedfast_core::journal::survey::{Fate, SurveyedFrame};
use seedfast_core::journal::{Layout, Metadata, RecordKind, Refusal, frame};
use seedfast_core::paxos::Ballot;

/// The maximum number of gaps in the report.
const GAPS: usize = 100;

/// Statistics that are collected while the log is read.
pub(crate) struct LogStatistics {
    log: LogReport,
    layout: Layout,
    /// The first slot after the snapshot. Lower slots need no record.
    from: u64,
    /// Slots with a value, in the order of their records.
    valued: Vec<u64>,
    voted: Vec<u64>,
    ballots: Option<(u64, u64)>,
    /// The position at which the next record would begin.
    end: u64,
    head: u64,
    /// Count, lowest and highest number of the intact records behind a place that recovery could not pass.
    beyond: Option<(u64, u64, u64)>,
    /// Headers that are still readable although their records are damaged, with their offsets.
    broken: Vec<(u64, frame::Header)>,
}

impl LogStatistics {
    pub(crate) fn new(metadata: &Metadata) -> Self {
        let layout = metadata.layout;
        let ring = layout.lap();
        LogStatistics {
            log: LogReport { decided: metadata.decided, mark: metadata.mark, ring, ..LogReport::default() },
            layout,
            from: metadata.snapshot.map_or(0, |snapshot| snapshot.slot),
            valued: Vec::new(),
            voted: Vec::new(),
            ballots: None,
            end: metadata.head.position,
            head: metadata.head.position,
            beyond: None,
            broken: Vec::new(),
        }
    }

    /// Adds the next frame of the ring.
    pub(crate) fn take(&mut self, found: &SurveyedFrame<'_>) {
        let Aside { unreadable, foreign, newer, misdirected, earlier_lap, stray } = &mut self.log.aside;
        match found.fate {
            Fate::Counts => self.count(found),
            Fate::Unreadable => {
                *unreadable += 1;
                self.broken.push((found.offset, found.header));
            }
            Fate::Foreign => *foreign += 1,
            Fate::Newer => *newer += 1,
            Fate::Misdirected => *misdirected += 1,
            Fate::EarlierLap => *earlier_lap += 1,
            Fate::Stray => {
                *stray += 1;
                let number = found.header.number;
                let (count, low, high) = self.beyond.unwrap_or((0, number, number));
                self.beyond = Some((count + 1, low.min(number), high.max(number)));
            }
        }
    }

    fn count(&mut self, found: &SurveyedFrame<'_>) {
        let header = &found.header;
        let log = &mut self.log;
        log.records += 1;
        log.first = log.first.or(Some(header.number));
        log.last = Some(header.number);
        log.decided = log.decided.max(header.decided);
        log.mark = log.mark.max(header.mark);
        let incarnation = header.incarnation;
        log.incarnations =
            Some(log.incarnations.map_or((incarnation, incarnation), |(low, high)| {
                (low.min(incarnation), high.max(incarnation))
            }));
        self.end = header.position + header.padded();
        match RecordKind::of(header.kind) {
            Some(RecordKind::Promise) => log.kinds.promises += 1,
            Some(RecordKind::Vote) => log.kinds.votes += 1,
            Some(RecordKind::Learned) => log.kinds.learned += 1,
            Some(RecordKind::Note) => log.kinds.notes += 1,
            Some(RecordKind::Configuration) => log.kinds.configurations += 1,
            Some(RecordKind::Piece) | None => {}
        }
        if matches!(RecordKind::of(header.kind), Some(RecordKind::Vote | RecordKind::Learned)) {
            self.valued.push(header.slot);
        }
        if RecordKind::of(header.kind) == Some(RecordKind::Vote) {
            self.voted.push(header.slot);
        }
        if matches!(RecordKind::of(header.kind), Some(RecordKind::Promise | RecordKind::Vote)) {
            let ballot = header.ballot;
            self.ballots = Some(
                self.ballots.map_or((ballot, ballot), |(low, high)| (low.min(ballot), high.max(ballot))),
            );
        }
    }

    /// Describes a damaged record: what its header still shows, and which records are behind it.
    pub(crate) fn damage(&self, outcome: &RecoveryOutcome, layout: &Layout) -> Option<String> {
        let RecoveryOutcome::Refused(Refusal::Damage { number, offset, .. }) = outcome else { return None };
        let claims = self.broken.iter().find(|(at, header)| header.number == *number && at >= offset);
        let what = match claims {
            Some((at, header)) => format!(
                "according to its header it is a {} for slot {} under ballot {} with {} bytes, in units {} to {}",
                name_of(header.kind),
                header.slot,
                Ballot(header.ballot),
                header.length,
                at / layout.unit,
                (at + u64::from(header.length) - 1) / layout.unit
            ),
            None => format!("nothing can be read of it; it should begin in unit {}", offset / layout.unit),
        };
        let beyond = match self.beyond {
            Some((count, low, high)) => {
                format!("{count} whole records, numbers {low} to {high}, follow it and are ignored")
            }
            None => "no whole record follows it".to_owned(),
        };
        Some(format!("record {number}: {what}; {beyond}"))
    }

    /// Returns the statistics of all frames.
    pub(crate) fn end(mut self) -> LogReport {
        for slots in [&mut self.valued, &mut self.voted] {
            slots.sort_unstable();
            slots.dedup();
        }
        let mut log = self.log;
        log.slots = self.valued.first().copied().zip(self.valued.last().copied());
        let mut next = self.from;
        for slot in self.valued.iter().copied().filter(|slot| *slot >= self.from) {
            if slot > next && log.gaps.len() < GAPS {
                log.gaps.push((next, slot - 1));
            }
            next = slot + 1;
        }
        log.undecided = self.voted.iter().filter(|slot| **slot >= log.decided).count() as u64;
        log.ballots = self.ballots.map(|(low, high)| (Ballot(low).to_string(), Ballot(high).to_string()));
        log.tail_at = self.layout.offset(self.end);
        log.used = self.end - self.head;
        let segment = |position: u64| position / self.layout.segment;
        log.segments_used = if log.records == 0 { 0 } else { segment(self.end - 1) - segment(self.head) + 1 };
        log
    }
}

/// Returns the name of a record's kind.
pub(crate) fn name_of(kind: u8) -> &'static str {
    match RecordKind::of(kind) {
        Some(RecordKind::Promise) => "promise",
        Some(RecordKind::Vote) => "vote",
        Some(RecordKind::Learned) => "learned",
        Some(RecordKind::Note) => "note",
        Some(RecordKind::Configuration) => "configuration",
        Some(RecordKind::Piece) => "piece",
        None => "unknown",
    }
}

/// Returns the entry of a frame in the list of records.
pub(crate) fn listed(found: &SurveyedFrame<'_>) -> RecordReport {
    let header = &found.header;
    let verified = !matches!(found.fate, Fate::Unreadable | Fate::Foreign);
    let valued = matches!(RecordKind::of(header.kind), Some(RecordKind::Vote | RecordKind::Learned));
    let value = found.payload.first_chunk::<8>().filter(|_| verified && valued);
    report::RecordReport {
        number: header.number,
        at: found.offset,
        length: header.length,
        fate: match found.fate {
            Fate::Counts => "counts",
            Fate::Unreadable => "unreadable",
            Fate::Foreign => "foreign",
            Fate::Newer => "newer",
            Fate::Misdirected => "misdirected",
            Fate::EarlierLap => "earlier lap",
            Fate::Stray => "stray",
        },
        kind: name_of(header.kind),
        slot: header.slot,
        ballot: Ballot(header.ballot).to_string(),
        decided: header.decided,
        mark: header.mark,
        incarnation: header.incarnation,
        value: value.map(|id| format!("{:016x}", u64::from_le_bytes(*id))),
        closes: header.flags & frame::LAST != 0,
    }
}

/// Returns the counts above zero with their names, separated by commas.
fn counted(all: &[(u64, &str)]) -> String {
    let some = all.iter().filter(|(count, _)| *count > 0);
    let some: Vec<String> = some.map(|(count, name)| format!("{count} {name}")).collect();
    some.join(", ")
}

impl Kinds {
    /// Returns the number of records of each kind as text.
    pub(crate) fn to_text(&self) -> String {
        let Kinds { promises, votes, learned, notes, configurations } = *self;
        let all = [
            (promises, "promises"),
            (votes, "votes"),
            (learned, "learned"),
            (notes, "notes"),
            (configurations, "configurations"),
        ];
        counted(&all)
    }
}

impl Aside {
    /// Returns the number of frames that do not count, by reason, as text. It is empty if there are none.
    pub(crate) fn to_text(&self) -> String {
        let Aside { unreadable, foreign, newer, misdirected, earlier_lap, stray } = *self;
        let all = [
            (unreadable, "unreadable"),
            (foreign, "of another cluster"),
            (newer, "of a later version"),
            (misdirected, "misdirected"),
            (earlier_lap, "of an earlier lap"),
            (stray, "that do not follow"),
        ];
        counted(&all)
    }
}
