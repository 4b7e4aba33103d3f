//! What both servers offer for lost data: the flags of `format` and `restore` that accept a risk, and the command `readmit`.

use crate::cluster;
use crate::directory::journal;
use crate::exit_error::ExitError;
use crate::history::{RecordFile, seconds_now};
use crate::launcher::{POLL_INTERVAL, poll};
use clap::Args;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_runtime::identity::{Exclusion, IdentityRecord, RestoreIntent};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use tracing::warn;

/// Maximum time to wait for the journal. The kernel keeps the lock of a killed node until its I/O has completed.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

// Doc comments on these types could replace the descriptions of the commands.
#[derive(Args, Clone, Default)]
#[expect(missing_docs, reason = "clap would put a doc comment into the help")]
pub struct AbsentFlag {
    /// The ids of founders that will not come, so that the cluster forms without them
    #[arg(long, value_name = "N,...", value_delimiter = ',', value_parser = cluster::node)]
    absent: Vec<NodeId>,
}

#[derive(Args)]
#[expect(missing_docs, reason = "clap would put a doc comment into the help")]
pub struct IntentFlags {
    /// Make a separate installation, as for a rehearsal, which does nothing to the cluster that was backed up
    #[arg(long, conflicts_with_all = ["supersede", "also_supersede"])]
    separate: bool,
    /// Replace the generation of the backup and its ancestors, whose nodes stop serving when they meet the new one
    #[arg(long)]
    supersede: bool,
    /// Also replace the generations that were restored with these names
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', requires = "supersede", value_parser = cluster::name)]
    also_supersede: Vec<String>,
    /// Restore even if writes may be missing that were acknowledged before the backup
    #[arg(long)]
    accept_loss: bool,
}

#[derive(Args)]
#[expect(missing_docs, reason = "clap would put a doc comment into the help")]
pub struct ReadmitArgs {
    /// The data directory of the stopped node
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// Readmit a directory that has gone back in time, although acknowledged writes may then be lost
    #[arg(long)]
    accept_loss: bool,
}

impl AbsentFlag {
    /// Returns the absent ones among the `founders`, of which `node` is created.
    ///
    /// # Errors
    /// The flag names this node, or one that is no founder.
    pub fn among(&self, founders: PeerSet, node: NodeId) -> Result<PeerSet, ExitError> {
        match self.absent.iter().find(|absent| !founders.without(node).contains(**absent)) {
            Some(NodeId(id)) => Err(ExitError::usage(format!(
                "--absent: {id} is not among the other founders: name only those that will not come"
            ))),
            None => Ok(self.absent.iter().copied().collect()),
        }
    }

    /// Adds the named nodes to the absent ones of `node`, which is about to start. It is one of `founders`, if there are any.
    ///
    /// # Errors
    /// The flag names this node or one that is no founder, or would leave a restore without a majority.
    pub fn add_to(
        &self,
        record: &mut IdentityRecord,
        founders: Option<PeerSet>,
        node: NodeId,
    ) -> Result<(), ExitError> {
        if self.absent.is_empty() {
            return Ok(());
        }
        let Some(founders) = founders.filter(|_| !record.lineage.is_formed) else {
            warn!("--absent has no effect, because this node waits for no founder: remove the flag");
            return Ok(());
        };
        let absent = record.absent.or(self.among(founders.or(record.members), node)?);
        if record.lineage.generation.is_some() && founders.and_not(absent).len() < founders.majority() {
            return Err(ExitError::usage(
                "--absent leaves no majority of the restored members, so acknowledged writes may be lost: restore a \
                 majority, or restore again with --absent and --accept-loss",
            ));
        }
        record.absent = absent;
        Ok(())
    }
}

impl IntentFlags {
    /// Returns the stated intent.
    ///
    /// # Errors
    /// None is stated.
    pub fn intent(&self) -> Result<RestoreIntent, ExitError> {
        match (self.separate, self.supersede) {
            (true, _) => Ok(RestoreIntent::Separate),
            (_, true) => Ok(RestoreIntent::Supersede(self.also_supersede.iter().cloned().collect())),
            (false, false) => Err(ExitError::usage(
                "a restore needs its intent: add --supersede to replace the cluster that was backed up, whose nodes then \
                 stop serving, or --separate for another installation, such as a rehearsal, which does nothing to it",
            )),
        }
    }

    /// Checks that the operator accepts the loss that `why` describes. `remedy` would avoid it.
    ///
    /// # Errors
    /// The flag is missing.
    pub fn check_loss(&self, why: &str, remedy: &str) -> Result<(), ExitError> {
        if self.accept_loss {
            return Ok(());
        }
        Err(ExitError::usage(format!(
            "acknowledged writes may be lost, because {why}: {remedy}, or add --accept-loss"
        )))
    }
}

/// Formats seconds since 1970 as a date and time in UTC.
pub fn utc(seconds: u64) -> String {
    // The format ends with the year 9999, and a backup may state any time.
    const LATEST: u64 = 253_402_300_799;
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(seconds.min(LATEST))).to_string()
}

/// Formats the time of a backup, in seconds since 1970, with its age.
pub fn with_age(seconds: u64) -> String {
    match seconds_now().checked_sub(seconds) {
        Some(age) => {
            format!("{} ({} ago)", utc(seconds), humantime::format_duration(Duration::from_secs(age)))
        }
        None => format!("{} (ahead of this machine's clock)", utc(seconds)),
    }
}

/// Runs `readmit` on a directory whose identity has been checked, and returns the line to print.
///
/// # Errors
/// Its node runs, there is nothing to undo, or the loss is not accepted.
pub fn readmit(options: &ReadmitArgs) -> Result<String, ExitError> {
    let at = options.data.display();
    let _lock = lock_journal(&options.data)?;
    let (mut file, record) = RecordFile::read(&options.data)?;
    let Some((exclusion, mut record)) = record.and_then(|record| Some((record.exclusion.clone()?, record)))
    else {
        return Err(ExitError::usage(format!(
            "{at} is not excluded: start its node, whose log names the cause if it does not serve"
        )));
    };
    let line = match exclusion {
        Exclusion::Superseded(name) => {
            record.exclusion = None;
            format!(
                "{at}: its node serves again, without the writes of the generation `{name}`, until it meets a node of that"
            )
        }
        Exclusion::Reverted { .. } if options.accept_loss && record.has_diverged => {
            record.accept_loss();
            format!(
                "{at}: its node goes on with the majority in which it has run since, without the writes that it has lost: \
                 if the other members serve, replace this node instead; otherwise readmit the others of that majority, and \
                 replace each member that has seen the lost writes"
            )
        }
        Exclusion::Reverted { .. } if options.accept_loss => {
            record.accept_loss();
            format!(
                "{at}: its node takes part again, without the promises and writes that it has lost: start it after all \
                 intact members, because one that comes later may have to be replaced"
            )
        }
        Exclusion::Reverted { .. } => {
            return Err(ExitError::usage(format!(
                "{at} has gone back in time, so its node could undo acknowledged writes: replace the node if you can, or \
                 add --accept-loss"
            )));
        }
    };
    file.write(&record).map(|()| line)
}

fn lock_journal(data: &Path) -> Result<File, ExitError> {
    let path = journal(data);
    let file = File::open(&path)
        .map_err(|why| ExitError::usage(format!("{} cannot be opened: {why}", path.display())))?;
    match poll(LOCK_TIMEOUT, POLL_INTERVAL, || file.try_lock().ok()) {
        Some(()) => Ok(file),
        None => Err(ExitError::usage(format!(
            "{} is in use by another process: stop its node first",
            data.display()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_those_of_the_calendar() {
        for (seconds, date) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_399, "2000-02-28T23:59:59Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (1_735_689_599, "2024-12-31T23:59:59Z"),
            (1_735_689_600, "2025-01-01T00:00:00Z"),
            (u64::MAX, "9999-12-31T23:59:59Z"),
        ] {
            assert_eq!(utc(seconds), date);
        }
    }
}
