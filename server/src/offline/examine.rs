//! Examines a journal: its contents, the result of recovery, and what is wrong with it.

use super::dry::{self, SyncDriver, range};
use super::figures::{LogStatistics, listed};
use super::medium::{JournalSource, Shielded, read_around};
use super::report::{self, ByteRange, RecordReport, Report};
use crate::identity::origin_name;
use seedfast_core::blocking::RecoveryOutcome;
use seedfast_core::journal::layout::{COPY_MAX, COPY_MIN};
use seedfast_core::journal::mark::{MARK, Mark, MarkCopy};
use seedfast_core::journal::metadata::MetadataCopy;
use seedfast_core::journal::{
    DeviceOrigin, ExpectedOwner, Metadata, Refusal, Row, Rows, SnapshotFound, frame, survey,
};
use seedfast_core::paxos::Ballot;
use seedfast_core::storage::Range;

/// The result of examining a journal.
pub(crate) struct Examination {
    pub(crate) report: Report,
    /// The current metadata.
    pub(crate) metadata: Option<Metadata>,
}

/// Selects the frames to list.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Listing {
    /// Lists only frames with this slot, if it is set.
    pub(crate) slot: Option<u64>,
}

/// Examines the journal on `source`, which must belong to `expected` if that is given. The journal is not changed.
/// `each` receives the frames selected by `listing`.
pub(crate) fn examine(
    path: &str,
    source: &dyn JournalSource,
    expected: Option<ExpectedOwner>,
    listing: Option<Listing>,
    each: &mut dyn FnMut(RecordReport),
) -> Examination {
    let geometry = dry::geometry(source);
    let front = source.length().min(2 * COPY_MAX);
    let (front, bad) = read_around(source, range(0, front), 64);
    let found = survey::metadata(&front, &bad, &geometry);
    let mut report =
        Report { report: 1, path: path.to_owned(), length: source.length(), ..Report::default() };
    let mut driver = SyncDriver::new(Shielded::new(source));
    let any_owner =
        ExpectedOwner { cluster: Default::default(), group: Default::default(), node: Default::default() };
    let (mut rows, mut outcome) = driver.recover(expected.unwrap_or(any_owner), &mut |_| ());
    // Without an expected identity, recovery runs again with the identity in the journal.
    if let (None, &RecoveryOutcome::Refused(Refusal::Foreign { cluster, group, node })) = (expected, &outcome)
    {
        (rows, outcome) = driver.recover(ExpectedOwner { cluster, group, node }, &mut |_| ());
    }
    report.recovery.repairs = driver.medium.writes().map(ByteRange::from).collect();
    report.recovery.rows = rows.iter().map(described).collect();
    report.recovery.recovers = matches!(outcome, RecoveryOutcome::Recovered(..));
    report.recovery.unreadable = bad.iter().copied().map(ByteRange::from).collect();
    let metadata = found.ok();
    if let Some(metadata) = &metadata {
        look(source, metadata, &front, &outcome, &mut report, listing, each);
    }
    judge(&rows, &outcome, metadata.as_ref(), &mut report);
    Examination { report, metadata }
}

impl From<Range> for ByteRange {
    fn from(Range { at, length }: Range) -> Self {
        ByteRange { at, length }
    }
}

fn described(row: Row) -> report::Row {
    report::Row { row: row.to_string(), what: row.found().to_owned() }
}

/// Examines the snapshot, the marks and the log, which are found through the metadata.
fn look(
    source: &dyn JournalSource,
    metadata: &Metadata,
    front: &[u8],
    outcome: &RecoveryOutcome,
    report: &mut Report,
    listing: Option<Listing>,
    each: &mut dyn FnMut(RecordReport),
) {
    let layout = metadata.layout;
    // The layout extends beyond the end of the device, so that the rest cannot be read.
    if layout.end() > source.length() {
        return;
    }
    let (marks, mut bad) = read_around(source, range(layout.mark(0), 2 * layout.unit), layout.unit);
    let marks = [0, 1].map(|index| {
        let at = layout.mark(index);
        let copy = &marks[(index * layout.unit) as usize..][..MARK];
        (at, Mark::read(&metadata.identity, copy))
    });
    let snapshot = metadata.snapshot.map(|snapshot| {
        let at = layout.snapshot(snapshot.area.into());
        let (bytes, unread) = read_around(source, range(at, snapshot.bytes), layout.unit);
        let (chained, next) = survey::pieces(metadata, snapshot.area, &bytes, &unread);
        bad.extend(unread);
        let whole = chained.pieces.min(snapshot.pieces);
        if whole < snapshot.pieces {
            report.problems.push(format!(
                "the snapshot below slot {} has {} pieces, and piece {} at byte {next} of the device is damaged: \
                 promises and votes hold, and the state must come from a peer",
                snapshot.slot,
                snapshot.pieces,
                whole + 1
            ));
        }
        report::SnapshotReport {
            slot: snapshot.slot,
            area: if snapshot.area == 0 { 'A' } else { 'B' },
            at,
            bytes: snapshot.bytes,
            pieces: snapshot.pieces,
            whole,
        }
    });
    let (log, unread) = read_around(source, layout.log_range(), layout.unit);
    bad.extend(unread);
    let last = match outcome {
        RecoveryOutcome::Recovered(_, restored) => Some(restored.last),
        RecoveryOutcome::Refused(Refusal::Damage { number, .. } | Refusal::Malformed { number, .. }) => {
            Some(number - 1)
        }
        _ => None,
    };
    let mut figures = LogStatistics::new(metadata);
    survey::records(metadata, &log, &bad, last, &mut |found| {
        figures.take(&found);
        if let Some(Listing { slot }) = listing
            && slot.is_none_or(|slot| slot == found.header.slot)
        {
            each(listed(&found));
        }
    });
    if let Some(sentence) = figures.damage(outcome, &layout) {
        report.notes.push(sentence);
    }
    let mut log = figures.end();
    if let RecoveryOutcome::Recovered(_, restored) = outcome {
        log.mark = restored.mark;
    }
    report.recovery.unreadable.extend(bad.into_iter().map(ByteRange::from));
    report.journal = Some(report::JournalReport {
        cluster: format!("{:032x}", metadata.identity.cluster.0),
        group: metadata.identity.group.0,
        node: metadata.identity.node.0,
        serial: format!("{:016x}", metadata.identity.serial),
        standing: origin_name(metadata.identity.origin),
        format: frame::VERSION,
        layout: report::LayoutReport {
            capacity: metadata.capacity,
            unit: layout.unit,
            copy: layout.copy,
            area: layout.area,
            segment: layout.segment,
            segments: layout.segments,
            log: layout.log(),
        },
        metadata: report::MetadataReport {
            copies: copies(metadata, front, report),
            generation: metadata.generation,
            promised: Ballot(metadata.promised).to_string(),
            decided: metadata.decided,
            mark: metadata.mark,
            head: metadata.head.number,
            head_at: layout.offset(metadata.head.position),
            epoch: seedfast_core::paxos::__private::stored_epoch(metadata.epoch),
            configuration: metadata.configuration.len(),
        },
        marks: marks.into_iter().map(|(at, copy)| marked(at, copy)).collect(),
        snapshot,
        log,
    });
}

fn marked(at: u64, copy: MarkCopy) -> report::MarkReport {
    match copy {
        MarkCopy::Whole(mark) => report::MarkReport { at, state: "whole", number: Some(mark.number) },
        MarkCopy::Empty => report::MarkReport { at, state: "empty", number: None },
        MarkCopy::Unreadable => report::MarkReport { at, state: "unreadable", number: None },
    }
}

/// Returns the state of both copies of the metadata. `counts` is the current one.
fn copies(counts: &Metadata, front: &[u8], report: &mut Report) -> Vec<report::CopyReport> {
    [("A", 0), ("B", counts.layout.copy)]
        .into_iter()
        .map(|(name, at)| {
            let rest = front.get(at as usize..).unwrap_or_default();
            let copy = Metadata::read(&rest[..rest.len().min(counts.layout.copy as usize)]);
            let state = match &copy {
                MetadataCopy::Whole(_) => "whole",
                MetadataCopy::Empty => "missing",
                MetadataCopy::Unknown => "unknown",
                MetadataCopy::Damaged => "damaged",
                MetadataCopy::Newer(_) => "newer",
            };
            let generation = match copy {
                MetadataCopy::Whole(found) => Some(found.generation),
                _ => None,
            };
            match generation {
                None => report.problems.push(format!(
                    "metadata copy {name} at byte {at} of the device is {state}; the other one is whole, and a start \
                     rewrites this one from it"
                )),
                Some(old) if old < counts.generation => report.notes.push(format!(
                    "metadata copy {name} at byte {at} of the device is of generation {old} and the other one of {}, \
                     as a crash in a checkpoint leaves them; a start rewrites it",
                    counts.generation
                )),
                Some(_) => {}
            }
            report::CopyReport { at, state, generation }
        })
        .collect()
}

/// Adds the problems and notes to the report.
fn judge(rows: &Rows, outcome: &RecoveryOutcome, metadata: Option<&Metadata>, report: &mut Report) {
    let smallest = 2 * COPY_MIN;
    report.has_unknown_format = matches!(
        outcome,
        RecoveryOutcome::Refused(Refusal::NewerFormat { .. } | Refusal::NewerRecord { .. })
    );
    report.recognised = match outcome {
        RecoveryOutcome::Refused(Refusal::TooShort { takes, .. }) => *takes > smallest,
        RecoveryOutcome::Refused(Refusal::Unformatted | Refusal::NotAJournal) => false,
        _ => !report.has_unknown_format,
    };
    match outcome {
        RecoveryOutcome::Refused(refusal) => {
            report.recovery.refusal = Some(refusal.to_string());
            report.recovery.row = refusal.row().map(|row| row.to_string());
            report.problems.push(match consequence(refusal) {
                Some(consequence) => format!("{refusal}; {consequence}"),
                None => refusal.to_string(),
            });
        }
        RecoveryOutcome::Recovered(_, restored) => {
            if let SnapshotFound::Damaged(snapshot) = restored.snapshot
                && !report.problems.iter().any(|problem| problem.contains("snapshot"))
            {
                report.problems.push(format!("the snapshot below slot {} is damaged", snapshot.slot));
            }
            if restored.origin == DeviceOrigin::Replacement {
                report.notes.push(
                    "the device took the place of a lost one: its replica learns, and never votes".to_owned(),
                );
            }
            if let Some(partial) = restored.partial {
                report.notes.push(format!(
                    "there are {} pieces of a snapshot below slot {} in the other area: a transfer can continue from there",
                    partial.pieces, partial.slot
                ));
            }
        }
        _ => report.problems.push("the device could not be read to its end".to_owned()),
    }
    if !report.recovery.unreadable.is_empty() && report.recovery.recovers {
        let first = report.recovery.unreadable[0].at;
        report.problems.push(format!(
            "{} places of the device cannot be read, the first at byte {first}; they contain no data in use",
            report.recovery.unreadable.len()
        ));
    }
    if rows.contains(Row::OneMark) {
        report.problems.push("one copy of the durable mark is unreadable; a start rewrites it".to_owned());
    }
    if rows.contains(Row::MisplacedRecord) {
        report
            .problems
            .push("a valid record is at a wrong position: the device wrote it to the wrong place".to_owned());
    }
    if rows.contains(Row::ForeignRecord) {
        report
            .notes
            .push("the log contains records of another cluster or group, which are ignored".to_owned());
    }
    if rows.contains(Row::TornTail) && report.recovery.recovers {
        report.notes.push(
            "the last write was torn before it was durable, as a crash leaves it; a start cuts it".to_owned(),
        );
    }
    if (rows.contains(Row::HoleInTail)
        || rows.contains(Row::UsedNumber)
        || rows.contains(Row::OtherPredecessor)
        || rows.contains(Row::LowerIncarnation))
        && report.recovery.recovers
    {
        report.notes.push(
            "a crash has left records behind the end of the log that were never part of it; a start erases them"
                .to_owned(),
        );
    }
    if let Some(metadata) = metadata.filter(|metadata| metadata.capacity < report.length) {
        report.notes.push(format!(
            "the device has {} bytes more than when it was formatted",
            report.length - metadata.capacity
        ));
    }
    report.sound = report.problems.is_empty();
}

/// Returns the consequence of a refusal, if its own message does not describe it.
fn consequence(refusal: &Refusal) -> Option<&'static str> {
    match refusal {
        Refusal::Damage { .. }
        | Refusal::Malformed { .. }
        | Refusal::MetadataLost
        | Refusal::StaleMetadata
        | Refusal::Contradiction => Some(
            "the other replicas are not affected, and every acknowledged write is on a majority of them as long as no more \
             nodes are lost",
        ),
        Refusal::Unreadable { .. } => {
            Some("no data is known to be lost; that can be decided only when the device can be read")
        }
        _ => None,
    }
}
