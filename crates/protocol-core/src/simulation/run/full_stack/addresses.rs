//! The address books of simulated nodes. As on real machines, a founder begins without the addresses of the spares.

use super::PEER_PORT;
use crate::simulation::run::nodes::RunningNodes;
use crate::stack::book::ClusterBook;
use crate::stack::members::member_at;
use crate::{NodeConfig, NodeOrigin};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_runtime::cluster::Cluster;
use seedfast_runtime::journal::DeviceOrigin;
use seedfast_runtime::transport::JournalId;

pub(super) fn address(node: NodeId) -> String {
    format!("{node}:{PEER_PORT}")
}

/// Returns these nodes as `--cluster` lists them.
pub(super) fn list(nodes: PeerSet) -> Cluster {
    Cluster { replicas: nodes.iter().filter_map(|node| member_at(node, &address(node))).collect() }
}

/// Returns the members in the book with which an incarnation starts.
pub(in crate::simulation) fn stored_members(nodes: &RunningNodes, config: &NodeConfig) -> PeerSet {
    load(nodes, config).1.members
}

/// Returns the journal and the book with which an incarnation starts.
pub(super) fn load(nodes: &RunningNodes, config: &NodeConfig) -> (JournalId, ClusterBook) {
    let record = nodes.slot(config.node).record.borrow();
    let has_rejoined = config.origin == NodeOrigin::LostData;
    let origin = if has_rejoined { DeviceOrigin::Replacement } else { DeviceOrigin::Founding };
    let journal = JournalId { serial: record.lost_incarnations.into(), origin };
    if let Some(stored) =
        record.book.as_ref().filter(|book| book.entries[&config.node].journal == Some(journal))
    {
        return (journal, stored.clone());
    }
    let mut book = ClusterBook::of_founders(config.nodes.iter().map(|node| (node, address(node))));
    if config.origin == NodeOrigin::Founder {
        book.entries.entry(config.node).or_default().journal = Some(journal);
        return (journal, book);
    }
    // This stands for `format`, which an operator repeats until it has reached a node that is up to date.
    for other in nodes.decided.borrow().all_nodes().iter() {
        nodes.slot(other).record.borrow().book.iter().for_each(|stored| book.merge(stored));
    }
    book.enter(config.node, &address(config.node), journal);
    (journal, book)
}
