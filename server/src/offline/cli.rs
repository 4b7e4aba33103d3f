//! The command line of the commands for data directories of stopped replicas.

use crate::cli::{MemberArgs, name};
use crate::size;
use clap::{ArgGroup, Args};
use seedfast_node::recovery::{AbsentFlag, IntentFlags};
use std::path::PathBuf;

const CODES: &str = "Exit codes: 0 sound; 1 damaged, as the output describes; 2 wrong usage, not a journal, or in use by a \
                     replica.\n\nNothing is ever changed. A data directory that a replica serves from is \
                     refused. docs/internals/journal.md describes the format and the rows.";

/// The arguments of `inspect`.
#[derive(Args)]
#[command(after_help = CODES)]
pub(crate) struct Inspect {
    /// A data directory, a journal, or a backup
    #[arg(value_name = "PATH")]
    pub(crate) path: PathBuf,
    /// List every record of the log, including those that are not in use
    #[arg(long)]
    pub(crate) records: bool,
    /// List only records of this slot
    #[arg(long, value_name = "N", requires = "records")]
    pub(crate) slot: Option<u64>,
    /// Print JSON instead of text
    #[arg(long)]
    pub(crate) json: bool,
}

/// The arguments of `verify`.
#[derive(Args)]
#[command(after_help = CODES)]
pub(crate) struct Verify {
    /// A data directory, a journal, or a backup
    #[arg(value_name = "PATH")]
    pub(crate) path: PathBuf,
    /// Print JSON instead of text
    #[arg(long)]
    pub(crate) json: bool,
}

/// The arguments of `backup`.
#[derive(Args)]
#[command(
    after_help = "The file contains the parts of one journal that are in use, with checksums. It is verified at the end. \
                        Exit codes: 0 done; 1 the journal has no complete state or is quarantined, as the output describes; 2 wrong \
                        usage, or a replica uses the directory. The data directory is not changed.\n\nA backup of one \
                        replica contains the state of this replica. Backups of a majority, restored together, contain \
                        every write that was acknowledged before the first of them was made. See docs/operating/backup.md."
)]
pub(crate) struct Backup {
    /// The data directory of a stopped replica
    #[arg(value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// The file to create; it must not exist
    #[arg(long, value_name = "FILE")]
    pub(crate) to: PathBuf,
    /// Save the state with this number in DIR/preserved, or the oldest one, instead of the journal; the replica may run
    #[arg(long, value_name = "N")]
    #[expect(clippy::option_option, reason = "the flag is optional, and so is its value")]
    pub(crate) preserved: Option<Option<u32>>,
    /// Save the state even if the replica is quarantined; `restore` takes such a file only alone
    #[arg(long)]
    pub(crate) outvoted: bool,
}

/// The arguments of `restore`.
#[derive(Args)]
#[command(group = ArgGroup::new("mode").required(true).args(["found", "replace"]))]
#[command(
    after_help = "A replica cannot be restored as it was: it would have lost its later promises, and another value \
                        could be decided in a decided slot. There are two alternatives:\n\n--found NAME: a new cluster. \
                        Restore every replica of it from the same files, with the same NAME, LIST and size, and each of \
                        them once. Its ID depends on the files, so that replicas restored from other files do not \
                        join it. It needs --supersede or --separate.\n\n--replace: a replacement for a lost replica of the \
                        old cluster. It receives what the backup lacks from the others, and never votes.\n\n\
                        Exit codes: 0 done; 1 a backup is damaged, or no replica can start from it; 2 wrong usage. \
                        Unless it is 0, no data directory was created. See docs/operating/backup.md."
)]
pub(crate) struct Restore {
    /// Backups of one cluster, from as many of its replicas as possible
    #[arg(value_name = "FILE", required = true)]
    pub(crate) backups: Vec<PathBuf>,
    /// The data directory to create; it must not exist, or be empty
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    #[command(flatten)]
    pub(crate) who: MemberArgs,
    /// Create a new cluster with this name
    #[arg(long, value_name = "NAME", value_parser = name)]
    pub(crate) found: Option<String>,
    #[command(flatten)]
    pub(crate) intent: IntentFlags,
    #[command(flatten)]
    pub(crate) absent: AbsentFlag,
    /// Leave out this slot and all later ones, to examine an earlier state in a cluster of one replica
    #[arg(long, value_name = "SLOT", conflicts_with = "replace")]
    pub(crate) until: Option<u64>,
    /// The group to which --until applies [default: 1]
    #[arg(long, value_name = "N", requires = "until")]
    pub(crate) group: Option<u32>,
    /// Replace a lost replica of the cluster that was backed up
    #[arg(long, conflicts_with_all = ["separate", "supersede", "also_supersede", "absent"])]
    pub(crate) replace: bool,
    /// Size of the journal, the same on every replica [default: the original size]
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    pub(crate) size: Option<u64>,
    /// Set a time that has run ahead back to that of the newest backup, with all deadlines
    #[arg(long, conflicts_with = "replace")]
    pub(crate) rewind_time: bool,
    /// The journal is on persistent memory
    #[arg(long)]
    pub(crate) nvm: bool,
}
