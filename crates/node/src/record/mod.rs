//! The flight recorder of a replica (`docs/operating/recording.md`): writes the replica's inputs to files without ever blocking
//! the replica.
//!
//! `recordings` is the directory and its size limit, `tape` the thread that writes one recording, `pages` how its
//! file grows, `watched` what saves the last input of a crash, and `renew` the restart that begins the next recording.

mod pages;
mod recordings;
mod renew;
mod tape;
mod watched;

pub use renew::again;
pub use tape::Tape;
pub use watched::WatchedRecorder;
pub(crate) use watched::delay_crashes;

use crate::directory::is_empty;
use crate::exit_error::ExitError;
use crate::file_writer::FileWriter;
use crate::size;
use clap::Args;
use recordings::RecordingDirectory;
use seedfast_boundary::{GroupId, NodeId};
use std::ffi::OsString;
use std::path::PathBuf;
use tracing::warn;

/// The lowest limit of recordings, in bytes.
const SMALLEST: u64 = 1 << 20;

/// The options for recordings.
#[derive(Args, Clone)]
pub struct RecordOptions {
    /// Record all inputs of this replica in this directory, for `seedfast replay`; recordings contain the data of
    /// clients
    #[arg(long = "record", value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Maximum total size of this replica's recordings; the oldest are removed first
    #[arg(
        long = "record-limit",
        value_name = "SIZE",
        default_value = "1GiB",
        value_parser = limit,
        requires = "directory"
    )]
    limit: u64,
    /// When a recording is full, restart to begin the next one, as soon as this replica is a follower and connected to
    /// all others, but not within this number of seconds after its start
    #[arg(
        long = "record-restart",
        value_name = "SECONDS",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "60",
        value_parser = clap::value_parser!(u32).range(1..=86_400),
        requires = "directory"
    )]
    restart: Option<u32>,
}

impl RecordOptions {
    /// Whether the run is to be recorded.
    pub fn is_enabled(&self) -> bool {
        self.directory.is_some()
    }

    /// Returns the directory, if it already has files.
    pub fn used_directory(&self) -> Option<&PathBuf> {
        self.directory.as_ref().filter(|directory| is_empty(directory).is_ok_and(|is_empty| !is_empty))
    }

    /// Begins the next recording of `node`, if the options ask for one.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub async fn begin(&self, node: NodeId, files: &FileWriter) -> Result<Option<Tape>, ExitError> {
        let Some(directory) = self.directory.clone() else { return Ok(None) };
        let limit = self.limit;
        match files.run(move || RecordingDirectory::open(&directory, node, limit).and_then(Tape::begin)).await
        {
            // The replica restarted itself, so there is no operator who could name another directory.
            Err(why) if renew::is_again() => {
                warn!("the replica runs without a recording: {why}");
                Ok(None)
            }
            tape => tape.map(Some),
        }
    }

    /// Returns the flags that give another process these options.
    pub fn flags(&self) -> Vec<OsString> {
        let Some(directory) = &self.directory else { return Vec::new() };
        let mut flags =
            vec!["--record".into(), directory.into(), format!("--record-limit={}", self.limit).into()];
        flags.extend(self.restart.map(|seconds| format!("--record-restart={seconds}").into()));
        flags
    }

    /// Returns the options for one of `groups` groups, which has a subdirectory and an equal share of the limit.
    pub fn of_group(&self, group: GroupId, groups: u8) -> Self {
        let own = |all: PathBuf| if groups > 1 { all.join(format!("group-{}", group.0)) } else { all };
        RecordOptions {
            directory: self.directory.clone().map(own),
            limit: (self.limit / u64::from(groups)).max(SMALLEST),
            ..*self
        }
    }
}

fn limit(text: &str) -> Result<u64, String> {
    match size::parse(text)? {
        bytes @ SMALLEST.. => Ok(bytes),
        _ => Err("a recording needs at least 1MiB".into()),
    }
}
