//! `local`: all nodes as child processes on loopback.

use super::data::{InitialState, NodeIdentity, node_directory};
use super::fixed::FixedValues;
use super::members::LOCAL_NAME;
use super::options::{DeviceArgs, LocalNodesArgs};
use crate::definition::ProtocolDefinition;
use crate::stack::members;
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_node::cluster::{Cluster, HostPort};
use seedfast_node::exit_error::ExitError;
use seedfast_node::local::{LocalCluster, LocalLayout};
use seedfast_node::shell::quoted;
use seedfast_node::{identity, listeners, size};
use std::path::Path;
use tracing::warn;

/// Runs a cluster until this process is asked to terminate.
pub(super) fn run(definition: ProtocolDefinition, options: LocalNodesArgs) -> Result<(), ExitError> {
    options.settings.values(&definition)?;
    let local = LocalCluster {
        program: definition.name,
        noun: "node",
        data: options.data.clone(),
        restarts: true,
        backend: options.backend,
        log: options.log,
    };
    local.assemble(
        (definition, options),
        |(definition, options), directory| examine(definition, options, directory),
        |(definition, options), cluster, node, data| {
            NodeIdentity::new(definition, Some(LOCAL_NAME), cluster, node, &options.device).create(
                definition,
                data,
                &InitialState::default(),
            )
        },
        |(definition, options), member| {
            // The list alone would not move a node back to the ports of an earlier run.
            let address = definition
                .has_address_book()
                .then(|| format!("--address={}", members::address_of(member)).into());
            let metrics =
                metrics_address(options, member.node).map(|address| format!("--metrics={address}").into());
            options.settings.flags().chain(options.record.flags()).chain(metrics).chain(address).collect()
        },
    )
}

fn metrics_address(options: &LocalNodesArgs, node: NodeId) -> Option<HostPort> {
    let first = options.metrics.clone()?;
    Some(HostPort { port: first.port + u16::from(node.0), ..first })
}

fn examine(
    definition: &ProtocolDefinition,
    options: &LocalNodesArgs,
    directory: &Path,
) -> Result<LocalLayout, ExitError> {
    let data = |node| node_directory(directory, node);
    let existing = PeerSet::first(MAX_NODES).iter().map(data).find(|data| data.join(identity::FILE).exists());
    let existing = existing.map(|data| NodeIdentity::read(definition, &data)).transpose()?;
    let stored_nodes = existing.as_ref().map(|identity| identity.members.replicas.len());
    let nodes = options.nodes.or(stored_nodes).unwrap_or(definition.size());
    definition.check_size(nodes).map_err(ExitError::usage)?;
    let cluster: Cluster = members::loopback(nodes, options.port).parse().map_err(ExitError::usage)?;
    check_ports(&cluster)?;
    if existing.is_some() {
        let fixed = FixedValues::of(definition, &options.settings.values(definition)?);
        for node in cluster.voters().iter() {
            check_existing(definition, &cluster, node, &data(node), &options.device)?;
            fixed.check_stored(&data(node))?;
        }
    } else if let Some(directory) = options.record.used_directory() {
        warn!(
            "{} is not empty, and `show` would draw an earlier cluster's recordings with these: choose another --record",
            directory.display()
        );
    }
    let program = quoted(&std::env::args_os().next().unwrap_or_default().to_string_lossy());
    let flag = match options.port {
        _ if nodes != definition.size() => format!(" --cluster {cluster}"),
        members::DEFAULT_PORT => String::new(),
        port => format!(" --port {port}"),
    };
    let hint = match definition.has_servers() {
        true => format!("send a request with: {program} call{flag} 'REQUEST'"),
        false => "the nodes have no clients; --log debug shows what they log".to_owned(),
    };
    Ok(LocalLayout { cluster, is_new: existing.is_none(), hint })
}

/// Fails if a port is taken. The cluster would lack that node, and requests might reach another cluster.
fn check_ports(cluster: &Cluster) -> Result<(), ExitError> {
    for address in cluster.replicas.iter().flat_map(|member| [&member.peers, &member.clients]) {
        listeners::probe(&address.to_string()).map_err(|why| {
            ExitError::usage(format!(
                "cannot listen at {address}: {why}; end the program that has this port, or choose another --port"
            ))
        })?;
    }
    Ok(())
}

/// Checks one node of a cluster of which some data exists. A missing node is not formatted again: it may have run.
fn check_existing(
    definition: &ProtocolDefinition,
    cluster: &Cluster,
    node: NodeId,
    data: &Path,
    device: &DeviceArgs,
) -> Result<(), ExitError> {
    let at = data.display();
    if !data.exists() {
        return Err(ExitError::usage(format!(
            "{at} is missing, but other nodes of this cluster exist: put it back, or begin a new cluster with another --data"
        )));
    }
    let identity = NodeIdentity::read(definition, data)?;
    if device.size.is_some_and(|size| size != identity.size)
        || (device.nvm && identity.media != device.media())
    {
        return Err(ExitError::usage(format!(
            "{at} already has a device ({}, {}): leave out --size and --nvm, or choose another --data",
            identity.media.name(),
            size::print(identity.size)
        )));
    }
    identity.check(definition, data, node, cluster)
}
