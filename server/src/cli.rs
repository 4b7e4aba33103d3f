//! The command line.

use crate::backend::BackendOptions;
use crate::cluster::{self, Cluster, ClusterMember, HostPort, node};
use crate::exit_error::ExitError;
use crate::log::LogOptions;
use crate::offline;
use crate::size;
use clap::{Args, Parser, Subcommand, ValueEnum};
use seedfast_core::NodeId;
use seedfast_core::groups::MAX_GROUPS;
use seedfast_core::paxos::NEWEST_VERSION;
use seedfast_node::assembly::ServerFlags;
use seedfast_node::recovery::{AbsentFlag, ReadmitArgs};
use std::path::PathBuf;

pub(crate) use crate::cluster::name;

/// The examples of the help, without the program's name.
pub(crate) const EXAMPLES: &[&str] = &[
    "local --nodes 3",
    "status --server 127.0.0.1:6379",
    "format --id 1 --cluster 1=a:7101,2=b:7101,3=c:7101 --data data",
    "serve --data data --metrics 127.0.0.1:9100",
    "leader move --to 2 --server a:8101",
    "member list --server a:8101",
    "member add 4=d:7101 --data data --server a:8101",
    "member replace 3 4=d:7101 --data data --server a:8101",
    "member remove 3 --server a:8101",
    "upgrade --server a:8101",
    "inspect data --records",
    "verify data",
    "backup data --to 1.backup",
    "restore 1.backup 2.backup --found restored --supersede\n--data data --id 1 --cluster 1=a:7101,2=b:7101,3=c:7101",
    "readmit --data data",
];

/// A linearizable key-value store with the Redis protocol, replicated by multi-Paxos.
#[derive(Parser)]
#[command(name = "seedfast-kv", version)]
#[command(
    after_help = "To try it out: `seedfast-kv local`. docs/operating/server.md is the operator's manual.\n\n\
                        Exit codes: 0 done, or terminated on request; 1 the input of `inspect`, `verify`, `backup` \
                        or `restore` is damaged, or the cluster did not make the requested change; \
                        2 wrong usage, or this machine or this data directory does not allow it, and nothing was \
                        changed; 3 a replica could not start or continue, and a restart may help."
)]
pub(crate) struct CommandLine {
    #[command(subcommand)]
    pub(crate) command: ServerCommand,
}

#[derive(Subcommand)]
pub(crate) enum ServerCommand {
    /// Create the data directory of a replica, once before its first `serve`
    Format(FormatArgs),
    /// Run a replica on its data directory, and serve clients
    Serve(Box<Serve>),
    /// Start a whole cluster on this machine, to try it out or for tests
    Local(Local),
    /// Move the leadership to another replica, as before maintenance
    #[command(subcommand)]
    Leader(LeaderCommand),
    /// Add, remove, replace or list the members of a running cluster
    #[command(subcommand)]
    Member(MemberCommand),
    /// Finish an upgrade when all replicas run this build; older builds cannot run afterwards
    Upgrade {
        #[command(flatten)]
        at: AnyReplica,
        /// Disregard replicas that do not respond or do not vote
        #[arg(long)]
        force: bool,
    },
    /// Print the status of a running replica as one JSON document
    Status(AnyReplica),
    /// Show the contents of a data directory, and any damage
    Inspect(offline::cli::Inspect),
    /// Check whether a replica can start from a data directory, and show its initial state
    Verify(offline::cli::Verify),
    /// Back up a stopped replica to one file
    Backup(offline::cli::Backup),
    /// Create a data directory from backups, for a new cluster or for a replacement that never votes
    Restore(offline::cli::Restore),
    /// Let a stopped replica take part again after it was superseded, or its directory has gone back in time
    Readmit(ReadmitArgs),
}

#[derive(Subcommand)]
pub(crate) enum LeaderCommand {
    /// Hand the leadership over to another replica, without failing a request
    Move {
        #[command(flatten)]
        at: AnyReplica,
        /// The replica that is to lead [default: the first one that can]
        #[arg(long, value_name = "N", value_parser = node)]
        to: Option<NodeId>,
        /// The group; required if there are several
        #[arg(long, value_name = "N")]
        group: Option<u32>,
    },
}

#[derive(Subcommand)]
pub(crate) enum MemberCommand {
    /// Create the data directory of a new replica and add it; it votes once it runs and has caught up
    Add(Join),
    /// Like add, and remove another replica in the step in which the new one begins to vote
    Replace {
        /// The id of the replica to remove
        #[arg(value_parser = node)]
        old: NodeId,
        #[command(flatten)]
        join: Join,
    },
    /// Remove a replica permanently
    Remove {
        /// The id of the replica
        #[arg(value_parser = node)]
        id: NodeId,
        #[command(flatten)]
        at: AnyReplica,
    },
    /// List the members
    List(AnyReplica),
}

/// Where a running cluster is reached.
#[derive(Args)]
pub(crate) struct AnyReplica {
    /// Client address of any replica
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:6379")]
    pub(crate) server: HostPort,
    /// Use TLS, and trust the authorities in this file
    #[arg(long, value_name = "PEM")]
    pub(crate) tls_ca: Option<PathBuf>,
    /// Send the first password in this file; changes need an administrator's
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
}

/// A replica that joins a running cluster.
#[derive(Args)]
pub(crate) struct Join {
    /// The new replica, written as in --cluster; its id must never have been used in this cluster
    #[arg(value_name = "ID=HOST:PORT", value_parser = cluster::replica)]
    pub(crate) new: ClusterMember,
    /// The data directory to create on this machine
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// The journal is on persistent memory
    #[arg(long)]
    pub(crate) nvm: bool,
    #[command(flatten)]
    pub(crate) at: AnyReplica,
}

/// The replica and its cluster.
#[derive(Args)]
pub(crate) struct MemberArgs {
    /// The number of this replica, 0 to 63
    #[arg(long, value_name = "N", value_parser = node)]
    pub(crate) id: NodeId,
    /// All replicas: 1=HOST:PORT,2=HOST:PORT,...; the address for peers, and after a slash the port for clients if it
    /// is not 1000 above: 1=10.0.0.1:7101/6379
    #[arg(long, value_name = "LIST")]
    pub(crate) cluster: Cluster,
}

impl MemberArgs {
    /// Returns this replica's entry in the cluster.
    ///
    /// # Errors
    /// The cluster has no replica with this number.
    pub(crate) fn replica(&self) -> Result<&ClusterMember, ExitError> {
        self.cluster.replica(self.id).map_err(ExitError::usage)
    }
}

/// The arguments of `format`.
#[derive(Args)]
pub(crate) struct FormatArgs {
    #[command(flatten)]
    pub(crate) who: MemberArgs,
    /// The data directory to create; it must not exist, or be empty
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// Identifies the cluster by this name instead of by its peers' addresses, so that these may change later
    #[arg(long, value_name = "NAME", value_parser = name)]
    pub(crate) name: Option<String>,
    /// Size of the journal, the same on every replica; it limits how much can be stored (docs/operating/server.md)
    #[arg(long, value_name = "SIZE", default_value = "1GiB", value_parser = size::parse)]
    pub(crate) size: u64,
    /// Number of groups among which the keys are divided, each with its own leader and SIZE bytes of the journal
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=MAX_GROUPS as i64))]
    pub(crate) groups: u8,
    /// The journal is on persistent memory and is memory-mapped (without DAX, msync makes it durable)
    #[arg(long)]
    pub(crate) nvm: bool,
    /// This directory replaces a lost one: the replica learns and never votes, because its earlier promises are unknown
    #[arg(long, conflicts_with = "absent")]
    pub(crate) replacement: bool,
    /// The cluster of the replacement was created by release 0.1.0, or restored from backups of such a cluster
    #[arg(long, requires = "replacement", conflicts_with = "groups")]
    pub(crate) legacy: bool,
    /// Stay readable for builds of this older version until `upgrade` is run; the same on every replica
    #[arg(long, value_name = "VERSION")]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=i64::from(NEWEST_VERSION)))]
    pub(crate) compatible: Option<u8>,
    #[command(flatten)]
    pub(crate) absent: AbsentFlag,
}

/// The arguments of `serve`.
#[derive(Args)]
pub(crate) struct Serve {
    /// The number of this replica [default: the one of the data directory]
    #[arg(long, value_name = "N", value_parser = node)]
    pub(crate) id: Option<NodeId>,
    /// The replicas with which the data directory was created, whatever changed since [default: those]
    #[arg(long, value_name = "LIST")]
    pub(crate) cluster: Option<Cluster>,
    /// The present addresses of a replica that has moved, written as in --cluster; may be repeated
    #[arg(long, value_name = "ID=HOST:PORT", value_parser = cluster::replica)]
    pub(crate) peer: Vec<ClusterMember>,
    /// Serve reads under leases and at followers; no replica's clock may run faster or slower than true time by more
    /// than this many parts per million
    #[arg(long, value_name = "PPM", value_parser = clap::value_parser!(u32).range(1..=250_000))]
    pub(crate) clock_drift: Option<u32>,
    /// Start an election after between this time and twice as long without a leader, 300ms to 10s; leases need the default
    /// [default: 300ms]
    #[arg(long, value_name = "TIME", value_parser = crate::election::parse_timeout)]
    pub(crate) election_timeout: Option<seedfast_core::Duration>,
    /// The data directory
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// Listen address for native clients, which have sessions and execute each command exactly once; further groups
    /// use the next ports
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) native: Option<HostPort>,
    /// Take over from leaders with a lower priority, 0 to 255 [default: 0, and 1 in an equal share of several groups]
    #[arg(long, value_name = "N")]
    pub(crate) priority: Option<u8>,
    /// Whether a state that is outvoted, or damaged in memory, is replaced without waiting for SEEDFAST ADOPT
    #[arg(long, value_name = "MODE", value_enum, default_value_t)]
    pub(crate) repair: RepairMode,
    /// Let leaders write accepts into this replica's memory by RDMA. On a DAX device they count as votes at once, so its platform must make the card's writes durable
    #[arg(long, value_name = "DAX-DEVICE")]
    #[expect(clippy::option_option, reason = "the flag is optional, and so is its value")]
    pub(crate) one_sided: Option<Option<PathBuf>>,
    /// Write every step of the protocol to this file, for the judges of a simulator that runs this program.
    #[arg(long, value_name = "FILE", hide = true)]
    pub(crate) observations: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) server: ServerFlags,
}

/// Who starts a repair.
#[derive(Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum RepairMode {
    #[default]
    Automatic,
    Manual,
}

/// The arguments of `local`.
#[derive(Args)]
pub(crate) struct Local {
    /// Number of replicas
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub(crate) nodes: u8,
    /// Keep the data in this directory, and continue with existing data [default: a temporary directory]
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,
    /// Client port of the first replica; the others use the next ports, and peers the ports 10000 above
    #[arg(long, default_value_t = 6379, value_parser = clap::value_parser!(u16).range(1..=55000))]
    pub(crate) port: u16,
    /// Size of each journal
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = size::parse)]
    pub(crate) size: u64,
    /// Number of groups among which the keys are divided, each with its own leader and SIZE bytes of the journal
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=MAX_GROUPS as i64))]
    pub(crate) groups: u8,
    #[command(flatten)]
    pub(crate) backend: BackendOptions,
    #[command(flatten)]
    pub(crate) log: LogOptions,
}
