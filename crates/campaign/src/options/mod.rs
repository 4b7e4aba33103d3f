//! The options of all commands, which a test sets without the command line. Those of `replay` and `show` are here.

pub(crate) mod commands;
pub(crate) mod words;

use crate::base::duration;
use crate::base::user_error::UserError;
use crate::options::words::FromWords;
use crate::run::events::Lane;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The options of `replay`.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords, Default)]
#[non_exhaustive]
pub struct ReplayArgs {
    /// A cluster file or scenario, the bundle of a failed seed, or a replica's recording or a directory of them
    #[arg(value_name = "SCENARIO | BUNDLE | RECORDING")]
    pub what: String,
    /// The seed; after a cluster file, also a bundle
    pub seed: Option<String>,
    /// Write the trace's canonical bytes; `xxh128sum` of the file is the trace's hash
    #[arg(long, value_name = "FILE")]
    pub trace: Option<PathBuf>,
    /// Write the clients' history in Jepsen's format: as JSON lines, or as EDN for Elle if FILE ends in .edn
    #[arg(long, value_name = "FILE")]
    pub history: Option<PathBuf>,
    /// Write what the nodes observe and log, one JSON object a line
    #[arg(long, value_name = "FILE")]
    pub events: Option<PathBuf>,
    /// Write the traffic of programs, for Wireshark
    #[arg(long, value_name = "FILE")]
    pub pcap: Option<PathBuf>,
    /// Copy the files that each node has written into DIR/HOST, as they are at the end, or at --at or --until
    #[arg(long, value_name = "DIR", conflicts_with = "gdb")]
    pub files: Option<PathBuf>,
    /// With --files, only these nodes, or all that they have at a path, such as db-0:/data,web-1
    #[arg(long, value_name = "HOST[:PATH]", value_delimiter = ',', requires = "files")]
    pub files_of: Vec<String>,
    /// Stop at this simulated time; in a recording, at this time since its beginning by the replica's clock, or
    /// after this turn, which is printed
    #[arg(long, value_name = "TIME | TURN")]
    pub until: Option<Until>,
    /// Print the state at this simulated time: vector clocks, states or threads, files, and the messages in flight
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "until")]
    pub at: Option<Duration>,
    /// Replay under gdb, stopped at the failure, or where --at and --node say
    #[arg(long, group = "lanes")]
    pub gdb: bool,
    /// Print every event
    #[arg(long, short, group = "lanes")]
    pub verbose: bool,
    /// With --verbose, only events of these nodes and clients, such as 1,2,c0, and the faults of these nodes or of the whole cluster
    #[arg(long, value_name = "N | cN", value_delimiter = ',', requires = "lanes")]
    pub node: Vec<Lane>,
    /// With --verbose, only events whose line contains one of these words, such as receive,crash; `log` selects the logged lines
    #[arg(long, value_name = "WORD", value_delimiter = ',', requires = "verbose")]
    pub kind: Vec<String>,
    /// Run it twice, in a new world and in one that has run other seeds, and print the first event that differs
    #[arg(long)]
    pub check: bool,
    /// Write a copy of the bundle or recording without the data of clients; it replays the same. For a directory of
    /// recordings, this is the directory for the copies
    #[arg(long, value_name = "FILE | DIR")]
    pub redact: Option<PathBuf>,
    /// Print one JSON object
    #[arg(long, conflicts_with_all = ["at", "gdb", "verbose", "node", "kind"])]
    pub json: bool,
    /// Real time after which a run counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = nanoseconds)]
    pub watchdog: Duration,
}

/// The point at which a replay stops.
#[derive(Clone, Copy)]
pub enum Until {
    /// At this simulated time or, in a recording, at this time since its beginning.
    Time(Duration),
    /// After this turn of a recording.
    Turn(u64),
}

impl FromStr for Until {
    type Err = UserError;

    fn from_str(text: &str) -> Result<Self, UserError> {
        match text.parse() {
            Ok(turn) => Ok(Until::Turn(turn)),
            Err(_) => moment(text).map(Until::Time),
        }
    }
}

impl ReplayArgs {
    /// Returns the simulated time at which a run stops.
    ///
    /// # Errors
    /// If a turn was given, because a run has many processes.
    pub fn until_time(&self) -> Result<Option<Duration>, UserError> {
        match self.until {
            None => Ok(self.at),
            Some(Until::Time(time)) => Ok(Some(time)),
            Some(Until::Turn(turn)) => Err(UserError::new(format!(
                "--until {turn}: turns are counted in recordings of one replica; name a simulated time, such as 1.5s"
            ))),
        }
    }
}

/// The options of `show`.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords, Default)]
pub struct Show {
    /// A cluster file or scenario, the bundle of a failed seed, or with --otlp a replica's recording or a directory of them
    #[arg(value_name = "SCENARIO | BUNDLE")]
    pub what: String,
    /// The seed; after a cluster file, also a bundle
    pub seed: Option<String>,
    /// Further recordings
    #[arg(value_name = "RECORDING", requires = "otlp")]
    pub more: Vec<String>,
    /// File for the picture [default: SCENARIO-SEED.html]
    #[arg(long, value_name = "FILE.html", conflicts_with = "otlp")]
    pub(crate) out: Option<PathBuf>,
    /// The export of traces.
    #[command(flatten)]
    pub traces: OtlpArgs,
    /// Real time after which a run counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = nanoseconds)]
    pub watchdog: Duration,
}

/// The options of `show` for an export of traces.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords, Clone, Default)]
pub struct OtlpArgs {
    /// Instead of a picture, write the clients' requests as OpenTelemetry traces, in OTLP's JSON lines
    #[arg(long, value_name = "FILE.jsonl")]
    pub otlp: Option<PathBuf>,
    /// When a simulated run begins in those traces: a time in UTC, or how long ago, such as 10m [default: 2026-01-01T00:00:00Z]
    #[arg(long, value_name = "TIME", value_parser = calendar_time, requires = "otlp")]
    pub start: Option<u64>,
    /// Export the values and the logged lines of recordings too, which contain the clients' data
    #[arg(long, requires = "otlp")]
    pub values: bool,
}

/// Parses a time of RFC 3339, `now` or an age, and returns it in nanoseconds since 1970.
fn calendar_time(text: &str) -> Result<u64, UserError> {
    let age = if text == "now" { Some(Duration::ZERO) } else { moment(text).ok() };
    let time = match age {
        Some(age) => SystemTime::now().checked_sub(age),
        None => humantime::parse_rfc3339_weak(text).ok(),
    };
    // Viewers keep times in signed integers, and take 0 as a missing one.
    let nanos = time.and_then(|time| i64::try_from(time.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok());
    nanos.filter(|nanos| *nanos > 0).map(i64::cast_unsigned).ok_or_else(|| {
        UserError::new(
            "write a time in UTC between 1970 and 2262, such as 2027-01-31T12:00:00Z, or an age, such as 10m",
        )
    })
}

/// Parses the value of a flag that is a duration.
pub fn nanoseconds(text: &str) -> Result<Duration, UserError> {
    duration::parse(text).map(Duration::from_nanos)
}

/// Parses a simulated time, which unlike a duration may be zero.
pub(crate) fn moment(text: &str) -> Result<Duration, UserError> {
    if ["0", "0ns", "0us", "0ms", "0s"].contains(&text) { Ok(Duration::ZERO) } else { nanoseconds(text) }
}

/// Parses a whole number within a range.
pub(crate) fn number(text: &str, range: RangeInclusive<u64>) -> Result<u64, UserError> {
    let number = text.parse().ok().filter(|number| range.contains(number));
    number.ok_or_else(|| UserError::new(format!("write a number from {} to {}", range.start(), range.end())))
}
