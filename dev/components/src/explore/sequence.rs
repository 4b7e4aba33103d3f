//! The operations on a journal as data: a device layout and a list of operations, as text that people can read, edit
//! and shrink.

use seedfast_core::Geometry;
use seedfast_core::journal::Options;
use seedfast_crash_images::CrashModel;
use std::fmt;
use std::str::FromStr;

/// The device model and the journal's layout. The device never exceeds 4 KiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// The model that determines which images a crash may leave.
    pub model: CrashModel,
    /// Space reserved for one metadata copy, in bytes.
    pub copy: u64,
    /// Size of one snapshot area, in bytes.
    pub area: u64,
    /// Size of one log segment, in bytes.
    pub segment: u64,
    /// Number of log segments.
    pub segments: u32,
}

/// Capacity of every explored device, in bytes.
pub const CAPACITY: u64 = 4096;

impl Shape {
    /// A journal on 4 KiB of NVM.
    pub const fn nvm(model: CrashModel) -> Self {
        Shape { model, copy: 256, area: 512, segment: 512, segments: 4 }
    }

    /// A journal on 4 KiB of disk.
    pub const fn disk() -> Self {
        Shape { model: CrashModel::Sectors, copy: 512, area: 512, segment: 512, segments: 2 }
    }

    /// The geometry that the device reports.
    pub fn geometry(&self) -> Geometry {
        match self.model {
            CrashModel::Sectors => Geometry::disk(CAPACITY),
            CrashModel::Relaxed8 | CrashModel::Px86 | CrashModel::Eadr => Geometry::nvm(CAPACITY),
        }
    }

    /// The options that the journal is formatted with.
    pub fn options(&self) -> Options {
        Options { copy: self.copy, area: self.area, segment: self.segment, segments: self.segments }
    }
}

/// The kind of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendKind {
    /// A promise.
    Promise,
    /// A vote.
    Vote,
    /// A value learned from a peer.
    Learned,
    /// A configuration.
    Configuration,
}

/// One operation. The device makes progress only during [`Op::Run`] and [`Op::Settle`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Appends a record to the open group. Its payload of `bytes` bytes is determined by `id`.
    Append {
        /// The kind of the record.
        what: AppendKind,
        /// The slot; 0 for a promise.
        slot: u64,
        /// The ballot.
        ballot: u64,
        /// The epoch of the configuration.
        epoch: u32,
        /// The length of the value, in bytes.
        bytes: u32,
        /// The identifier that determines the value's bytes.
        id: u64,
    },
    /// Ends a burst: commits the open group, or writes the idle mark if the journal is idle.
    Burst {
        /// The decided prefix.
        decided: u64,
        /// Whether to commit even without records.
        even_empty: bool,
    },
    /// The device executes at most this number of micro-operations.
    Run(u32),
    /// The device completes all operations, and the journal becomes idle.
    Settle,
    /// Begins a snapshot of everything below `slot`: its pieces are written and synced, then the metadata refers to it
    /// and votes below `slot` may be discarded. The snapshot advances whenever the device does.
    Snapshot {
        /// The snapshot covers every slot below this one.
        slot: u64,
        /// The lengths of the pieces, in bytes.
        pieces: Vec<u32>,
        /// The digest of the state, which determines the bytes of the pieces.
        digest: u64,
    },
    /// Updates the metadata without a new snapshot. The bytes of the configuration are determined by its epoch.
    Configure {
        /// The epoch of the configuration.
        epoch: u32,
        /// The length of the configuration, in bytes.
        bytes: u32,
    },
    /// Power is lost and restored. The number keys the draw of the units that survive.
    Power(u64),
    /// The process crashes and restarts. The number keys the draw of what happens to a disk's writes in flight.
    Process(u64),
    /// From now on the log is never idle long enough for an idle mark to be written.
    Busy,
    /// The next sync of this incarnation fails.
    FailSync,
    /// The next write of this incarnation fails because the device is full.
    Full,
}

/// A named list of operations with the device layout and the key of all random draws.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sequence {
    /// The name: a seed, or a name from the fixed list.
    pub name: String,
    /// The key of all random draws.
    pub seed: u64,
    /// The device model and layout.
    pub shape: Shape,
    /// The operations, in order.
    pub ops: Vec<Op>,
}

impl fmt::Display for AppendKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            AppendKind::Promise => "promise",
            AppendKind::Vote => "vote",
            AppendKind::Learned => "learned",
            AppendKind::Configuration => "configuration",
        })
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Op::Append { what, slot, ballot, epoch, bytes, id } => {
                write!(f, "append {what} slot {slot} ballot {ballot} epoch {epoch} bytes {bytes} id {id}")
            }
            Op::Burst { decided, even_empty: false } => write!(f, "burst decided {decided}"),
            Op::Burst { decided, even_empty: true } => write!(f, "burst decided {decided} even-empty"),
            Op::Run(steps) => write!(f, "run {steps}"),
            Op::Settle => f.write_str("settle"),
            Op::Snapshot { slot, pieces, digest } => {
                let pieces: Vec<String> = pieces.iter().map(u32::to_string).collect();
                write!(f, "snapshot slot {slot} digest {digest} pieces {}", pieces.join(","))
            }
            Op::Configure { epoch, bytes } => write!(f, "configure epoch {epoch} bytes {bytes}"),
            Op::Power(draw) => write!(f, "power draw {draw}"),
            Op::Process(draw) => write!(f, "process draw {draw}"),
            Op::Busy => f.write_str("busy"),
            Op::FailSync => f.write_str("fail-sync"),
            Op::Full => f.write_str("full"),
        }
    }
}

/// Returns the name of a model as it is written in text.
pub fn model_name(model: CrashModel) -> &'static str {
    match model {
        CrashModel::Relaxed8 => "relaxed8",
        CrashModel::Px86 => "px86",
        CrashModel::Eadr => "eadr",
        CrashModel::Sectors => "disk",
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Shape { model, copy, area, segment, segments } = self;
        let model = model_name(*model);
        write!(f, "{model} copy {copy} area {area} segment {segment} segments {segments}")
    }
}

/// Reads the words of a line one by one.
pub(super) struct Words<'a>(std::str::SplitWhitespace<'a>);

impl<'a> Words<'a> {
    pub(super) fn of(line: &'a str) -> Self {
        Words(line.split_whitespace())
    }

    pub(super) fn next(&mut self) -> Result<&'a str, String> {
        self.0.next().ok_or_else(|| "the line is incomplete".to_owned())
    }

    pub(super) fn number<T: FromStr>(&mut self) -> Result<T, String> {
        let word = self.next()?;
        word.parse().map_err(|_| format!("`{word}` is not a number in range"))
    }

    /// Reads a number that follows its expected name.
    pub(super) fn named<T: FromStr>(&mut self, name: &str) -> Result<T, String> {
        let word = self.next()?;
        if word != name {
            return Err(format!("expected `{name}`, found `{word}`"));
        }
        self.number()
    }

    /// Returns the remaining words as one string.
    pub(super) fn rest(self) -> String {
        self.0.collect::<Vec<_>>().join(" ")
    }

    pub(super) fn end(mut self) -> Result<(), String> {
        match self.0.next() {
            None => Ok(()),
            Some(word) => Err(format!("unexpected `{word}` at the end of the line")),
        }
    }
}

impl FromStr for Shape {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut words = Words::of(text);
        let model = match words.next()? {
            "relaxed8" => CrashModel::Relaxed8,
            "px86" => CrashModel::Px86,
            "eadr" => CrashModel::Eadr,
            "disk" => CrashModel::Sectors,
            other => {
                return Err(format!("`{other}` is not a model; there are relaxed8, px86, eadr and disk"));
            }
        };
        let shape = Shape {
            model,
            copy: words.named("copy")?,
            area: words.named("area")?,
            segment: words.named("segment")?,
            segments: words.named("segments")?,
        };
        words.end()?;
        Ok(shape)
    }
}

impl FromStr for Op {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut words = Words::of(text);
        let op = match words.next()? {
            "append" => {
                let what = match words.next()? {
                    "promise" => AppendKind::Promise,
                    "vote" => AppendKind::Vote,
                    "learned" => AppendKind::Learned,
                    "configuration" => AppendKind::Configuration,
                    other => return Err(format!("`{other}` is not a kind of record")),
                };
                Op::Append {
                    what,
                    slot: words.named("slot")?,
                    ballot: words.named("ballot")?,
                    epoch: words.named("epoch")?,
                    bytes: words.named("bytes")?,
                    id: words.named("id")?,
                }
            }
            "burst" => {
                let decided = words.named("decided")?;
                let even_empty = match words.0.next() {
                    None => false,
                    Some("even-empty") => true,
                    Some(other) => return Err(format!("expected `even-empty`, found `{other}`")),
                };
                Op::Burst { decided, even_empty }
            }
            "run" => Op::Run(words.number()?),
            "settle" => Op::Settle,
            "snapshot" => Op::Snapshot {
                slot: words.named("slot")?,
                digest: words.named("digest")?,
                pieces: {
                    let list: String = words.named("pieces")?;
                    let wrong = |piece: &str| format!("`{piece}` is not the length of a piece");
                    list.split(',')
                        .map(|piece| piece.parse().map_err(|_| wrong(piece)))
                        .collect::<Result<_, _>>()?
                },
            },
            "configure" => Op::Configure { epoch: words.named("epoch")?, bytes: words.named("bytes")? },
            "power" => Op::Power(words.named("draw")?),
            "process" => Op::Process(words.named("draw")?),
            "busy" => Op::Busy,
            "fail-sync" => Op::FailSync,
            "full" => Op::Full,
            other => return Err(format!("`{other}` is not an operation")),
        };
        words.end()?;
        Ok(op)
    }
}
