//! `local`: a whole cluster on this machine. Each replica is a separate process, so that a single one can be killed.

use crate::advice;
use crate::cli;
use crate::cluster::{Cluster, ClusterMember};
use crate::exit_error::ExitError;
use crate::format;
use crate::identity::{DirectoryIdentity, FILE};
use crate::machine::{STORE_PROGRAM, ServedMachine};
use crate::size;
use seedfast_core::NodeId;
use seedfast_node::local::{LocalCluster, LocalLayout};
use std::path::{Path, PathBuf};

/// Distance from the ports for clients up to the ports for replicas.
const PEERS_ABOVE: u16 = 10_000;
/// Distance from the ports for RESP clients up to those for the native clients of a user's state machine.
const NATIVE_ABOVE: u16 = 100;
/// All local clusters have the same name, because no other machine can reach them.
const NAME: &str = "local";

/// Runs a cluster until this process is asked to terminate.
///
/// # Errors
/// The cluster cannot start, or all of its replicas have terminated.
pub(crate) fn run(options: cli::Local, machine: ServedMachine) -> Result<(), ExitError> {
    machine.only_for_store("--groups", options.groups > 1)?;
    let local = LocalCluster {
        program: STORE_PROGRAM,
        noun: "replica",
        data: options.data.clone(),
        restarts: false,
        backend: options.backend,
        log: options.log,
    };
    local.assemble(
        (options, machine),
        |(options, machine), directory| {
            let cluster = cluster(options)?;
            let is_new = !exists(&cluster, options, machine, directory)?;
            Ok(LocalLayout { hint: hint(&cluster, machine), cluster, is_new })
        },
        |(options, machine), cluster, node, data| {
            format::make(&identity(cluster, options, machine, node), data)
        },
        |(_, machine), replica| {
            machine.name.iter().flat_map(|_| ["--native".into(), native(replica).into()]).collect()
        },
    )
}

/// Returns the identity of replica `node`.
fn identity(
    cluster: &Cluster,
    options: &cli::Local,
    machine: &ServedMachine,
    node: NodeId,
) -> DirectoryIdentity {
    // With a fixed name, the cluster stays the same if the next run has another --port.
    DirectoryIdentity::founder(node, cluster, Some(NAME), options.size, options.groups, machine.name)
}

/// Returns whether the data directories of all replicas exist; false if none does.
///
/// If only some exist, the missing ones are not formatted, not even as replacements: they may be on a disk that is not
/// mounted, and a replacement never votes, so the cluster would permanently have one vote less. The operator decides.
///
/// # Errors
/// Some directories are missing, or they belong to another cluster than the requested one.
fn exists(
    cluster: &Cluster,
    options: &cli::Local,
    machine: &ServedMachine,
    directory: &Path,
) -> Result<bool, ExitError> {
    let nodes = || cluster.replicas.iter().map(|replica| replica.node);
    let (there, missing): (Vec<NodeId>, Vec<NodeId>) =
        nodes().partition(|node| data(directory, *node).join(FILE).exists());
    let Some(first) = there.first() else { return Ok(false) };
    let at = directory.display();
    let known = DirectoryIdentity::read(&data(directory, *first))?;
    machine.check(&known, directory)?;
    let expected = identity(cluster, options, machine, *first).with_legacy(known.legacy);
    if known.cluster != expected.cluster || known.groups != expected.groups {
        return Err(ExitError::usage(format!(
            "{at} holds another cluster: continue it with --nodes {} --size {} --groups {}, or choose another one",
            known.members.replicas.len(),
            size::print(known.size),
            known.groups
        )));
    }
    let lost: Vec<String> = missing.iter().map(|node| data(directory, *node).display().to_string()).collect();
    match (&missing[..], &lost[..]) {
        ([], _) => Ok(true),
        ([node, ..], [lost, ..]) if 2 * there.len() > cluster.replicas.len() => {
            Err(ExitError::usage(format!(
                "{lost} is missing, but other replicas of this cluster exist: restore it, or, if it is lost, run \
             `{}`; if this cluster has never run, remove {at}",
                advice::format_replacement(&expected, cluster, *node, lost)
                    .expect("it is one of several founders")
            )))
        }
        _ => Err(ExitError::usage(format!(
            "{} are missing, and this cluster has no majority without them: restore them, or, if they are lost, back up the \
             rest with `seedfast-kv backup {} --to FILE` and create a new cluster with `seedfast-kv restore \
             --found NAME --supersede --accept-loss`; if this cluster has never run, remove {at}",
            lost.join(" and "),
            data(directory, *first).display()
        ))),
    }
}

fn cluster(options: &cli::Local) -> Result<Cluster, ExitError> {
    let replica = |index: u8| {
        let port = options.port + u16::from(index);
        format!("{}=127.0.0.1:{}/{port}", index + 1, port + PEERS_ABOVE)
    };
    let text: Vec<String> = (0..options.nodes).map(replica).collect();
    text.join(",").parse().map_err(ExitError::usage)
}

fn data(directory: &Path, node: NodeId) -> PathBuf {
    directory.join(format!("replica-{}", node.0))
}

fn native(replica: &ClusterMember) -> String {
    format!("{}:{}", replica.clients.host, replica.clients.port + NATIVE_ABOVE)
}

fn hint(cluster: &Cluster, machine: &ServedMachine) -> String {
    if machine.name.is_none() {
        return format!("connect with: redis-cli -c -p {}", cluster.replicas[0].clients.port);
    }
    let addresses = cluster.replicas.iter().map(|replica| format!("{}={}", replica.node.0, native(replica)));
    format!("native clients connect to: {}", addresses.collect::<Vec<_>>().join(","))
}
