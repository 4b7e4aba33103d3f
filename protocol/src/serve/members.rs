//! The flags that name the nodes of a cluster, and their checks.

use crate::definition::ProtocolDefinition;
use crate::stack::members::{DEFAULT_PORT, address_of, loopback, member_at};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_node::cluster::{self, Cluster, HostPort};
use seedfast_node::exit_error::ExitError;
use std::net::IpAddr;

/// The name of clusters on loopback. With a name, a cluster stays the same if the next run has other ports.
pub(super) const LOCAL_NAME: &str = "local";

/// Returns the cluster of `--cluster`, or else that on loopback from `--port` on.
pub(super) fn or_default(
    definition: &ProtocolDefinition,
    given: Option<&Cluster>,
    port: Option<u16>,
) -> Result<Cluster, ExitError> {
    match given {
        Some(cluster) => Ok(cluster.clone()),
        None => loopback(definition.size(), port.unwrap_or(DEFAULT_PORT)).parse().map_err(ExitError::usage),
    }
}

/// Checks that the protocol can run on these nodes.
pub(super) fn check(definition: &ProtocolDefinition, cluster: &Cluster) -> Result<(), ExitError> {
    let count = cluster.replicas.len();
    if cluster.voters() != PeerSet::first(count) {
        return Err(ExitError::usage(format!(
            "--cluster {cluster} skips an id: number the nodes from 0 to {}",
            count - 1
        )));
    }
    definition.check_size(count).map_err(ExitError::usage)
}

/// Parses the value of `--address`, and returns its usual spelling.
pub(super) fn parse_address(text: &str) -> Result<String, &'static str> {
    let member = member_at(NodeId(0), text.trim()).filter(|member| member.peers != member.clients);
    let member = member.ok_or(
        "write HOST:PORT for peers, as in d:7300, or with another port for clients, as in d:7300/9000",
    )?;
    if [&member.peers, &member.clients]
        .iter()
        .any(|place| place.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()))
    {
        return Err(
            "other machines cannot connect to this host: write the name or address by which they reach the node",
        );
    }
    Ok(address_of(&member))
}

/// Parses an address, or an entry of `--cluster`, and returns the address for clients.
pub(super) fn parse_contact(text: &str) -> Result<HostPort, &'static str> {
    let member = member_at(NodeId(0), text.trim()).or_else(|| cluster::replica(text).ok());
    member
        .map(|member| member.clients)
        .ok_or("write the address of a running node as in --cluster, such as a:7300")
}
