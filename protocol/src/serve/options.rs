//! The flags of the commands for real processes.

use super::backup::{BACKUP_EXIT_CODES, BackupClusterArgs};
use super::grow::GrowDeviceArgs;
use super::join::JoinArgs;
use super::members;
use super::restore::RestoreNodeArgs;
use crate::definition::ProtocolDefinition;
use crate::stack::members::DEFAULT_PORT;
use clap::{Args, Subcommand};
use seedfast_boundary::NodeId;
use seedfast_node::assembly::ServerFlags;
use seedfast_node::backend::BackendOptions;
use seedfast_node::cluster::{self, Cluster, HostPort};
use seedfast_node::directory::StorageKind;
use seedfast_node::exit_error::ExitError;
use seedfast_node::log::LogOptions;
use seedfast_node::record::RecordOptions;
use seedfast_node::recovery::{AbsentFlag, ReadmitArgs};
use seedfast_node::size;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// The size of a device unless `--size` gives another, in bytes.
const DEFAULT_SIZE: u64 = 64 << 20;

const SERVE_EXIT_CODES: &str = "Exit codes:
  0 terminated on request
  2 the flags or the files need a correction
  3 a restart may help: the protocol halted or panicked, or a port or the directory is in use";

const CALL_EXIT_CODES: &str = "Exit codes:
  0 the response was printed
  1 the request was not executed, and never will be
  2 wrong usage; nothing was sent
  4 the request is in doubt: it may have been executed, or may be executed later
  5 the request needs an administrator's password, and was not executed";

const STATUS_EXIT_CODES: &str = "Exit codes:
  0 all members are ready, or the node of --id is
  1 one is unreachable or not ready
  2 wrong usage
  3 none has reported its status";

#[derive(Subcommand)]
pub(super) enum NodeCommand {
    /// Run all nodes as real processes on this machine
    #[command(after_help = "A node restarts after `kill -9`, and stays down after `kill`.")]
    Local(LocalNodesArgs),
    /// Create the data directory of a node, for a new cluster or a running one
    Format(FormatNodeArgs),
    /// Run a node on its data directory
    #[command(after_help = SERVE_EXIT_CODES)]
    Serve(Box<ServeNodeArgs>),
    /// Send a request to a running cluster, and print the response
    #[command(after_help = CALL_EXIT_CODES)]
    Call(CallArgs),
    /// Print the readiness and the state of each member of a running cluster
    #[command(after_help = STATUS_EXIT_CODES)]
    Status(StatusArgs),
    /// Move the log of a stopped node to a larger device
    Grow(GrowDeviceArgs),
    /// Copy the data directories of all members of a running cluster, as of one instant
    #[command(after_help = BACKUP_EXIT_CODES)]
    Backup(BackupClusterArgs),
    /// Create the data directory of a node from a backup, for a successor of its cluster or a separate installation
    Restore(RestoreNodeArgs),
    /// Let a stopped node take part again after it was superseded, or its directory has gone back in time
    Readmit(ReadmitArgs),
}

#[derive(Args)]
#[command(mut_args(reword_recording))]
pub(super) struct LocalNodesArgs {
    /// Number of nodes [default: that of the existing data, or of the protocol]
    #[arg(long, value_name = "N")]
    pub(super) nodes: Option<usize>,
    /// Keep the data in this directory, and continue with existing data [default: a temporary directory]
    #[arg(long, value_name = "DIR")]
    pub(super) data: Option<PathBuf>,
    /// Peer port of node 0; the others use the next ports, and clients the ports 1000 above
    #[arg(long, default_value_t = DEFAULT_PORT, value_parser = clap::value_parser!(u16).range(1..=64_000))]
    pub(super) port: u16,
    /// Listen address of node 0 for /livez, /readyz, /stoppable and /metrics; the others use the next ports
    #[arg(long, value_name = "HOST:PORT", value_parser = first_address)]
    pub(super) metrics: Option<HostPort>,
    #[command(flatten)]
    pub(super) device: DeviceArgs,
    #[command(flatten)]
    pub(super) settings: SettingArgs,
    #[command(flatten)]
    pub(super) backend: BackendOptions,
    #[command(flatten)]
    pub(super) log: LogOptions,
    #[command(flatten)]
    pub(super) record: RecordOptions,
}

#[derive(Args)]
pub(super) struct FormatNodeArgs {
    /// The id of this node, from 0
    #[arg(long, value_name = "N", value_parser = cluster::node)]
    pub(super) id: NodeId,
    /// All nodes: 0=HOST:PORT,1=HOST:PORT,...; the address for peers, and after a slash the port for clients if it is
    /// not 1000 above [default: the cluster of `local`]
    #[arg(long, value_name = "LIST")]
    pub(super) cluster: Option<Cluster>,
    /// Peer port of node 0 in the default cluster, as for `local`
    #[arg(long, conflicts_with = "cluster", value_parser = clap::value_parser!(u16).range(1..=64_000))]
    pub(super) port: Option<u16>,
    /// The data directory to create; it must not exist, or be empty [default: PROTOCOL-data/node-N]
    #[arg(long, value_name = "DIR")]
    pub(super) data: Option<PathBuf>,
    /// Identify the cluster by this name instead of by its peers' addresses, so that these may change later
    #[arg(long, value_name = "NAME", value_parser = cluster::name)]
    pub(super) name: Option<String>,
    #[command(flatten)]
    pub(super) device: DeviceArgs,
    #[command(flatten)]
    pub(super) absent: AbsentFlag,
    #[command(flatten)]
    pub(super) running: JoinArgs,
}

#[derive(Args)]
pub(super) struct DeviceArgs {
    /// Size of a node's device [default: 64MiB]
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    pub(super) size: Option<u64>,
    /// The device is on persistent memory and is memory-mapped (without DAX, msync makes it durable)
    #[arg(long)]
    pub(super) nvm: bool,
}

impl DeviceArgs {
    pub(super) fn bytes(&self) -> u64 {
        self.size.unwrap_or(DEFAULT_SIZE)
    }

    pub(super) fn media(&self) -> StorageKind {
        if self.nvm { StorageKind::Nvm } else { StorageKind::Disk }
    }
}

#[derive(Args, Clone)]
#[command(mut_args(reword_recording))]
pub(super) struct ServeNodeArgs {
    /// The id of this node [default: the one of the data directory]
    #[arg(long, value_name = "N", value_parser = cluster::node)]
    pub(super) id: Option<NodeId>,
    /// All nodes, as for `format` [default: those of the data directory]
    #[arg(long, value_name = "LIST")]
    pub(super) cluster: Option<Cluster>,
    /// The data directory [default: PROTOCOL-data/node-N]
    #[arg(long, value_name = "DIR")]
    pub(super) data: Option<PathBuf>,
    /// Move this node to another address, written as in --cluster; its peers and clients follow
    #[arg(long, value_name = "HOST:PORT", value_parser = members::parse_address)]
    pub(super) address: Option<String>,
    /// Disconnect a client whose request stays incomplete, or whose full pipeline gets no response, for this long
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = timeout)]
    pub(super) client_timeout: Duration,
    #[command(flatten)]
    pub(super) settings: SettingArgs,
    #[command(flatten)]
    pub(super) server: ServerFlags,
}

#[derive(Args, Clone)]
pub(super) struct SettingArgs {
    /// Give a setting of the protocol another value than its default; may be repeated
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = setting)]
    settings: Vec<(String, u64)>,
}

impl SettingArgs {
    /// Returns the values of all settings.
    pub(super) fn values(&self, definition: &ProtocolDefinition) -> Result<BTreeMap<String, u64>, ExitError> {
        let mut values = definition.default_settings();
        for (name, value) in &self.settings {
            values.insert(definition.setting_named(name).map_err(ExitError::usage)?.to_owned(), *value);
        }
        Ok(values)
    }

    /// Returns these flags for a child of `local`.
    pub(super) fn flags(&self) -> impl Iterator<Item = OsString> {
        self.settings.iter().map(|(name, value)| format!("--set={name}={value}").into())
    }
}

#[derive(Args)]
pub(crate) struct CallArgs {
    /// The request as one argument, such as 'Put(1, 5)': as reports print it, or in RON or JSON
    #[arg(allow_negative_numbers = true)]
    pub(super) request: String,
    /// The nodes to try, with their ports for peers, as for `format` [default: the cluster of `local`]
    #[arg(long, value_name = "LIST")]
    pub(super) cluster: Option<Cluster>,
    /// The --port that `local` or `format` was given
    #[arg(long, conflicts_with = "cluster", value_parser = clap::value_parser!(u16).range(1..=64_000))]
    pub(super) port: Option<u16>,
    /// Use only nodes that were formatted with this --name
    #[arg(long, value_name = "NAME", value_parser = cluster::name)]
    pub(super) name: Option<String>,
    /// Send the request only to this node
    #[arg(long, alias = "node", value_name = "N", value_parser = cluster::node)]
    pub(super) id: Option<NodeId>,
    /// Maximum duration of the call, including retries
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = timeout)]
    pub(super) timeout: Duration,
    /// Print the response as JSON
    #[arg(long)]
    pub(super) json: bool,
    /// Also print which node responded, on standard error
    #[arg(short, long)]
    pub(super) verbose: bool,
    /// Use TLS, and trust the authorities in this file
    #[arg(long, value_name = "PEM")]
    pub(super) tls_ca: Option<PathBuf>,
    /// Send the first password in this file
    #[arg(long, value_name = "FILE")]
    pub(super) password_file: Option<PathBuf>,
}

#[derive(Args)]
pub(super) struct StatusArgs {
    /// The nodes to ask first, with their ports for peers, as for `format` [default: the cluster of `local`]
    #[arg(long, value_name = "LIST")]
    pub(super) cluster: Option<Cluster>,
    /// The --port that `local` or `format` was given
    #[arg(long, conflicts_with = "cluster", value_parser = clap::value_parser!(u16).range(1..=64_000))]
    pub(super) port: Option<u16>,
    /// Use only nodes that were formatted with this --name
    #[arg(long, value_name = "NAME", value_parser = cluster::name)]
    pub(super) name: Option<String>,
    /// Report only this node
    #[arg(long, alias = "node", value_name = "N", value_parser = cluster::node)]
    pub(super) id: Option<NodeId>,
    /// Maximum time to wait for a node [default: 3s after the lookup of its name]
    #[arg(long, value_name = "DURATION", value_parser = timeout)]
    pub(super) timeout: Option<Duration>,
    /// Print JSON, which also has the metrics of each node
    #[arg(long)]
    pub(super) json: bool,
    /// Use TLS, and trust the authorities in this file
    #[arg(long, value_name = "PEM")]
    pub(super) tls_ca: Option<PathBuf>,
    /// Send the first password in this file
    #[arg(long, value_name = "FILE")]
    pub(super) password_file: Option<PathBuf>,
}

/// Rewords the help of the flags for recordings, which is that of `seedfast-kv`.
fn reword_recording(flag: clap::Arg) -> clap::Arg {
    match flag.get_long() {
        Some("record") => flag.help("Record all inputs, with the data of clients, in this directory, for `replay` and `show`"),
        Some("record-limit") => flag.help("Maximum total size of a node's recordings; the oldest are removed first"),
        Some("record-restart") => flag.help(
            "When a recording is full, restart to begin the next one, as soon as the node is connected to all others, \
             but not within this number of seconds after its start",
        ),
        _ => flag,
    }
}

fn first_address(text: &str) -> Result<HostPort, String> {
    match text.parse()? {
        address @ HostPort { port: 1..=64_000, .. } => Ok(address),
        _ => Err("the nodes use consecutive ports: name one from 1 to 64000".into()),
    }
}

fn setting(text: &str) -> Result<(String, u64), &'static str> {
    let parsed = text
        .rsplit_once('=')
        .and_then(|(name, value)| Some((name.trim().into(), value.trim().parse().ok()?)));
    parsed.ok_or("write a name and a whole number, as in batch=64")
}

pub(super) fn timeout(text: &str) -> Result<Duration, &'static str> {
    let allowed = Duration::from_millis(1)..=Duration::from_hours(24);
    let parsed = humantime::parse_duration(text).ok().filter(|duration| allowed.contains(duration));
    parsed.ok_or("write a duration from 1ms to 24h, as in 500ms or 10s")
}
