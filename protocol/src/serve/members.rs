//! The nodes of a cluster, and the cluster on loopback to which all commands default.

use crate::definition::ProtocolDefinition;
use seedfast_boundary::PeerSet;
use seedfast_node::__private::cluster::Cluster;
use seedfast_node::__private::exit_error::ExitError;

/// The port at which node 0 of the default cluster listens for peers.
pub(crate) const DEFAULT_PORT: u16 = 7300;
/// The name of clusters on loopback. With a name, a cluster stays the same if the next run has other ports.
pub(super) const LOCAL_NAME: &str = "local";

/// Returns the value of `--cluster` for nodes on consecutive ports of loopback.
pub(crate) fn loopback(nodes: usize, port: u16) -> String {
    let members: Vec<_> =
        (0..nodes).map(|node| format!("{node}=127.0.0.1:{}", usize::from(port) + node)).collect();
    members.join(",")
}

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
