//! `backup`: copies the data directories of a running cluster, as [`stack::backup`](crate::stack::backup) explains.
//!
//! - `folder`: the result, which `restore` reads; `storage`: the files that a node uses meanwhile
#![expect(clippy::disallowed_methods, reason = "it runs outside of the simulation")]

pub(super) mod folder;
mod storage;

pub(super) use storage::DirectoryStorage;

use super::{members, options};
use crate::client::backup::{BackupFailure, BackupPlan, back_up};
use crate::client::{
    BlockingRuntime, ConnectFailure, ExpectedCluster, NodeDialer, SurveyReply, ask_node, block_on,
};
use crate::definition::ProtocolDefinition;
use crate::stack::backup::BackupSource;
use crate::stack::introduction::NodeIntroduction;
use clap::Args;
use folder::BackupFolder;
use seedfast_node::access::Access;
use seedfast_node::cluster::{self, Cluster, ClusterMember};
use seedfast_node::exit_error::ExitError;
use seedfast_node::security::{SecureRuntime, SecureStream};
use seedfast_runtime::identity::{ChoiceRefusal, LineageRelation, client_relation};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;
use tracing::{info, warn};

pub(super) type NodeBackups = BackupSource<SecureRuntime, DirectoryStorage>;

pub(super) const BACKUP_EXIT_CODES: &str = "Exit codes:
  0 the backup is whole
  2 the flags, the target or the nodes need a correction
  3 another attempt may succeed: a member did not take part, the members have changed, or the target cannot be written
  5 it needs an administrator's password";

#[derive(Args)]
pub(super) struct BackupClusterArgs {
    /// The folder to create, with a data directory for each member; it must not exist, or be empty
    #[arg(long, value_name = "DIR")]
    to: PathBuf,
    /// The nodes to ask first, with their ports for peers, as for `format` [default: the cluster of `local`]
    #[arg(long, value_name = "LIST")]
    cluster: Option<Cluster>,
    /// The --port that `local` or `format` was given
    #[arg(long, conflicts_with = "cluster", value_parser = clap::value_parser!(u16).range(1..=64_000))]
    port: Option<u16>,
    /// Use only nodes that were formatted with this --name
    #[arg(long, value_name = "NAME", value_parser = cluster::name)]
    name: Option<String>,
    /// Maximum time to wait for each response of a member
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = options::timeout)]
    timeout: Duration,
    /// Use TLS, and trust the authorities in this file
    #[arg(long, value_name = "PEM")]
    tls_ca: Option<PathBuf>,
    /// Send the first password in this file, which has to be an administrator's
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

/// Runs a node's part of a backup.
pub(super) async fn serve(node: &NodeBackups, stream: SecureStream) {
    info!("a backup begins");
    match node.serve(stream).await {
        Ok(()) => info!("a backup has copied this node"),
        Err(why) => warn!("a backup has not copied this node: {why}"),
    }
}

/// Runs `backup`, and returns the line to print.
pub(super) fn run(definition: &ProtocolDefinition, options: &BackupClusterArgs) -> Result<String, ExitError> {
    copy_cluster(definition, options).map_err(|failure| {
        let sentence = |why| format!("no backup was taken: {why}");
        match failure {
            BackupFailure::Rejected(why) => ExitError::usage(sentence(why)),
            BackupFailure::Forbidden(why) => ExitError::forbidden(sentence(why)),
            BackupFailure::Void(why) => ExitError::halted(sentence(why)),
        }
    })
}

fn copy_cluster(
    definition: &ProtocolDefinition,
    options: &BackupClusterArgs,
) -> Result<String, BackupFailure> {
    let list = members::or_default(definition, options.cluster.as_ref(), options.port)
        .map_err(|why| BackupFailure::Rejected(why.to_string()))?;
    definition.crash_limit.check_backup(list.replicas.len()).map_err(BackupFailure::Rejected)?;
    let access = Access::from_files(options.tls_ca.as_deref(), options.password_file.as_deref())
        .map_err(BackupFailure::Rejected)?;
    let mut folder = BackupFolder::create(&options.to, definition.has_address_book())?;
    let mut dialer = NodeDialer::new(BlockingRuntime, definition.name, access);
    dialer.uses_admin_ports = true;
    let plan = find_cluster(&dialer, &list, options)?;
    block_on(back_up(&dialer, plan, &mut folder))?;
    folder.finish()
}

/// Returns the replies of the listed nodes, of which there is at least one.
fn ask_all(
    dialer: &NodeDialer<BlockingRuntime>,
    list: &Cluster,
    timeout: Duration,
) -> Result<Vec<SurveyReply>, BackupFailure> {
    let ask = |member: &ClusterMember| ask_node(dialer, &member.clients.to_string(), timeout, timeout);
    let results: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = list.replicas.iter().map(|member| scope.spawn(|| ask(member))).collect();
        threads.into_iter().map(|thread| thread.join().expect("it does not panic")).collect()
    });
    let mut replies = Vec::new();
    let mut failure = None;
    for (member, result) in list.replicas.iter().zip(results) {
        let about = |why| format!("node {} ({}): {why}", member.node.0, member.clients);
        match result {
            Ok((node, found)) => {
                replies.push(SurveyReply { address: member.clients.to_string(), node, found })
            }
            Err(ConnectFailure::Rejected(why)) => failure = Some(BackupFailure::Rejected(about(why))),
            Err(ConnectFailure::Unreachable(why)) => {
                failure.get_or_insert(BackupFailure::Void(about(format!(
                    "{why}: start the nodes, or check --cluster"
                ))));
            }
        }
    }
    match failure {
        Some(failure) if replies.is_empty() => Err(failure),
        _ => Ok(replies),
    }
}

/// Chooses the cluster that `call` would use with these flags.
fn find_cluster(
    dialer: &NodeDialer<BlockingRuntime>,
    list: &Cluster,
    options: &BackupClusterArgs,
) -> Result<BackupPlan, BackupFailure> {
    let mut replies = ask_all(dialer, list, options.timeout)?;
    let stranger =
        format!("node {} belongs to {}: check --cluster and --name", replies[0].node.0, replies[0].found);
    let expected = ExpectedCluster::of_flags(options.cluster.as_ref(), list, options.name.as_deref());
    for member in expected.further_members(&replies) {
        let address = member.clients.to_string();
        let reply = ask_node(dialer, &address, options.timeout, options.timeout);
        replies.extend(reply.ok().map(|(node, found)| SurveyReply { address, node, found }));
    }
    let latest = match expected.choose(&replies) {
        Ok(chosen) => &chosen.found,
        Err(ChoiceRefusal::NoListedNode) => return Err(BackupFailure::Rejected(stranger)),
        Err(why) => return Err(BackupFailure::Rejected(why.to_string())),
    };
    let is_same = |found: &NodeIntroduction| {
        found.cluster == latest.cluster
            && client_relation(&latest.lineage, &found.lineage) == LineageRelation::Same
    };
    let mut plan =
        BackupPlan { cluster: latest.clone(), reached: Vec::new(), timeout: options.timeout.into() };
    for reply in replies.iter().filter(|reply| is_same(&reply.found)) {
        plan.learn(&reply.found);
        let listed = list.replica(reply.node).ok();
        plan.reached.extend(listed.filter(|listed| listed.clients.to_string() == reply.address).cloned());
    }
    Ok(plan)
}
