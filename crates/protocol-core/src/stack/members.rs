//! The addresses of nodes as text, and the cluster on loopback to which commands and clients default.

use seedfast_boundary::NodeId;
use seedfast_runtime::cluster::{self, Cluster, ClusterMember};

/// The port at which node 0 of the default cluster listens for peers.
pub const DEFAULT_PORT: u16 = 7300;

/// Returns the value of `--cluster` for nodes on consecutive ports of loopback.
pub fn loopback(nodes: usize, port: u16) -> String {
    let members: Vec<_> =
        (0..nodes).map(|node| format!("{node}=127.0.0.1:{}", usize::from(port) + node)).collect();
    members.join(",")
}

/// Returns what follows the id of a node in `--cluster`.
pub fn address_of(member: &ClusterMember) -> String {
    let entry = Cluster { replicas: vec![member.clone()] }.to_string();
    entry.split_once('=').expect("an entry begins with its id").1.to_owned()
}

/// Parses such an address.
pub fn member_at(node: NodeId, address: &str) -> Option<ClusterMember> {
    cluster::replica(&format!("{}={address}", node.0)).ok()
}
