//! The findings of `inspect` and `verify` as plain values, for the JSON output and for the text.

use serde::Serialize;

/// The report on one journal.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Report {
    /// The version of this report's format.
    pub(crate) report: u32,
    /// The path of the examined file.
    pub(crate) path: String,
    /// The file's length in bytes.
    pub(crate) length: u64,
    /// Whether no problem was found.
    pub(crate) sound: bool,
    /// Whether this is a journal, damaged or not, that this program can check.
    pub(crate) recognised: bool,
    /// Whether a part of it is intact and has a format that this program does not know.
    #[serde(skip)]
    pub(crate) has_unknown_format: bool,
    /// What recovery would do.
    pub(crate) recovery: RecoveryReport,
    /// The problems, one sentence each.
    pub(crate) problems: Vec<String>,
    /// Further information that is not a problem, one sentence each.
    pub(crate) notes: Vec<String>,
    /// The journal's contents, or `None` if it has no valid metadata.
    pub(crate) journal: Option<JournalReport>,
    /// The result of starting a replica from the journal, if that was tried.
    pub(crate) start: Option<StartReport>,
}

/// The result of recovery on a copy in memory.
#[derive(Debug, Default, Serialize)]
pub(crate) struct RecoveryReport {
    /// Whether a replica would start.
    pub(crate) recovers: bool,
    /// The error with which a replica would refuse to start.
    pub(crate) refusal: Option<String>,
    /// The row of the decision table that leads to the refusal.
    pub(crate) row: Option<String>,
    /// Every row of the decision table that applied.
    pub(crate) rows: Vec<Row>,
    /// The ranges that recovery would write before the replica sends anything.
    pub(crate) repairs: Vec<ByteRange>,
    /// The ranges of the device that cannot be read.
    pub(crate) unreadable: Vec<ByteRange>,
}

/// A row of the decision table in `docs/internals/journal.md`.
#[derive(Debug, Serialize)]
pub(crate) struct Row {
    pub(crate) row: String,
    pub(crate) what: String,
}

/// A range of bytes of the device.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct ByteRange {
    pub(crate) at: u64,
    pub(crate) length: u64,
}

/// The contents of a journal.
#[derive(Debug, Serialize)]
pub(crate) struct JournalReport {
    /// 32 hexadecimal digits.
    pub(crate) cluster: String,
    pub(crate) group: u32,
    pub(crate) node: u8,
    /// 16 hexadecimal digits.
    pub(crate) serial: String,
    /// `founding` or `replacement`.
    pub(crate) standing: &'static str,
    pub(crate) format: u8,
    pub(crate) layout: LayoutReport,
    pub(crate) metadata: MetadataReport,
    pub(crate) marks: Vec<MarkReport>,
    pub(crate) snapshot: Option<SnapshotReport>,
    pub(crate) log: LogReport,
}

#[derive(Debug, Serialize)]
pub(crate) struct LayoutReport {
    pub(crate) capacity: u64,
    pub(crate) unit: u64,
    pub(crate) copy: u64,
    pub(crate) area: u64,
    pub(crate) segment: u64,
    pub(crate) segments: u32,
    /// The offset of the log.
    pub(crate) log: u64,
}

#[derive(Debug, Serialize)]
pub(crate) struct MetadataReport {
    pub(crate) copies: Vec<CopyReport>,
    pub(crate) generation: u64,
    /// As `round.node`.
    pub(crate) promised: String,
    pub(crate) decided: u64,
    pub(crate) mark: u64,
    /// The number of the oldest record that counts. `head_at` is its offset.
    pub(crate) head: u64,
    pub(crate) head_at: u64,
    pub(crate) epoch: u32,
    pub(crate) configuration: usize,
}

#[derive(Debug, Serialize)]
pub(crate) struct CopyReport {
    pub(crate) at: u64,
    /// `whole`, `damaged`, `missing`, `unknown` or `newer`.
    pub(crate) state: &'static str,
    pub(crate) generation: Option<u64>,
}

#[derive(Debug, Serialize)]
pub(crate) struct MarkReport {
    pub(crate) at: u64,
    /// `whole`, `empty` or `unreadable`.
    pub(crate) state: &'static str,
    pub(crate) number: Option<u64>,
}

#[derive(Debug, Serialize)]
pub(crate) struct SnapshotReport {
    /// The snapshot covers all slots below this one.
    pub(crate) slot: u64,
    /// `A` or `B`.
    pub(crate) area: char,
    pub(crate) at: u64,
    pub(crate) bytes: u64,
    pub(crate) pieces: u32,
    /// The number of intact pieces before the first damaged one.
    pub(crate) whole: u32,
}

/// Statistics of the records that count.
#[derive(Debug, Default, Serialize)]
pub(crate) struct LogReport {
    pub(crate) records: u64,
    pub(crate) first: Option<u64>,
    pub(crate) last: Option<u64>,
    pub(crate) kinds: Kinds,
    /// The lowest and the highest slot with a vote or a learned value.
    pub(crate) slots: Option<(u64, u64)>,
    /// Ranges of slots without a vote or learned value, between the snapshot and the highest slot with one. Both ends
    /// are inclusive, and only the first 100 ranges are listed.
    pub(crate) gaps: Vec<(u64, u64)>,
    /// The lowest and the highest ballot of any promise or vote, as `round.node`.
    pub(crate) ballots: Option<(String, String)>,
    /// All slots below this one are known to be decided.
    pub(crate) decided: u64,
    /// The number of slots from `decided` on that have a vote.
    pub(crate) undecided: u64,
    /// All records up to this one were known to be durable.
    pub(crate) mark: u64,
    /// The offset of the end of the last record.
    pub(crate) tail_at: u64,
    /// The number of bytes from the head to the tail. `ring` is the size of the whole ring.
    pub(crate) used: u64,
    pub(crate) ring: u64,
    pub(crate) segments_used: u64,
    /// The lowest and the highest incarnation that wrote any of these records.
    pub(crate) incarnations: Option<(u32, u32)>,
    /// The frames that do not count.
    pub(crate) aside: Aside,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct Kinds {
    pub(crate) promises: u64,
    pub(crate) votes: u64,
    pub(crate) learned: u64,
    pub(crate) notes: u64,
    pub(crate) configurations: u64,
}

/// The numbers of frames that do not count, by reason.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Aside {
    pub(crate) unreadable: u64,
    pub(crate) foreign: u64,
    pub(crate) newer: u64,
    pub(crate) misdirected: u64,
    pub(crate) earlier_lap: u64,
    pub(crate) stray: u64,
}

/// The result of starting a replica on a copy in memory.
#[derive(Debug, Default, Serialize)]
pub(crate) struct StartReport {
    /// Whether the replica has its complete state and would serve or learn.
    pub(crate) ready: bool,
    /// The reason why it halted.
    pub(crate) halted: Option<String>,
    pub(crate) promised: String,
    pub(crate) decided: u64,
    pub(crate) applied: u64,
    pub(crate) snapshot: u64,
    pub(crate) amnesiac: bool,
    /// The version of the group.
    #[serde(skip)]
    pub(crate) version: u8,
    /// The first slot with a command that this version lacks.
    #[serde(skip)]
    pub(crate) refused: Option<u64>,
    /// Why the replica has no state.
    #[serde(skip)]
    pub(crate) quarantine: Option<seedfast_core::paxos::QuarantineCause>,
    /// The number of keys in the store.
    pub(crate) keys: usize,
    /// The digest of the state as 16 hexadecimal digits.
    pub(crate) digest: String,
}

/// One frame of the log, for `inspect --records`.
#[derive(Debug, Serialize)]
pub(crate) struct RecordReport {
    pub(crate) number: u64,
    /// The offset on the device in bytes.
    pub(crate) at: u64,
    /// The length of header and payload in bytes.
    pub(crate) length: u32,
    /// `counts`, or the reason why the frame does not count.
    pub(crate) fate: &'static str,
    pub(crate) kind: &'static str,
    pub(crate) slot: u64,
    pub(crate) ballot: String,
    pub(crate) decided: u64,
    pub(crate) mark: u64,
    pub(crate) incarnation: u32,
    /// The ID of the value of a vote or learned record, as 16 hexadecimal digits.
    pub(crate) value: Option<String>,
    /// Whether this is the last record of its group.
    pub(crate) closes: bool,
}
