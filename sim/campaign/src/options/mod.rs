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
use std::time::Duration;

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
#[derive(FromWords)]
pub(crate) struct Show {
    /// A cluster file or scenario, or the bundle of a failed seed
    #[arg(value_name = "SCENARIO | BUNDLE")]
    pub(crate) what: String,
    /// The seed; after a cluster file, also a bundle
    pub(crate) seed: Option<String>,
    /// File for the picture [default: SCENARIO-SEED.html]
    #[arg(long, value_name = "FILE.html")]
    pub(crate) out: Option<PathBuf>,
    /// Real time after which a run counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = nanoseconds)]
    pub(crate) watchdog: Duration,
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
