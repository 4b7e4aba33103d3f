//! What a node states to the real client, and a stranger beside it, which that client has to refuse.

use super::addresses;
use crate::definition::{NodeConfig, ProtocolDefinition};
use crate::stack::introduction::NodeIntroduction;
use seedfast_boundary::{ClusterId, PeerSet};
use seedfast_runtime::identity::{ClusterLineage, FounderSerials};
use seedfast_runtime::journal::DeviceOrigin;
use seedfast_runtime::transport::JournalId;
use seedfast_typed::TypeShapes;

fn formed(founders: PeerSet, serial: u64) -> ClusterLineage {
    let journal = JournalId { serial, origin: DeviceOrigin::Founding };
    let serials = FounderSerials(founders.iter().map(|node| (node, journal)).collect());
    ClusterLineage { generation: None, serials, is_formed: true }
}

/// Returns the introduction of a node. Its roster adds the book, if the protocol has one.
pub(super) fn of_node(
    definition: &ProtocolDefinition,
    config: &NodeConfig,
    cluster: ClusterId,
) -> NodeIntroduction {
    NodeIntroduction {
        cluster,
        name: None,
        founders: addresses::list(config.nodes),
        lineage: formed(config.nodes, 0),
        obstacle: None,
        internal: config.nodes.and_not(definition.servers(config.nodes)),
        book: None,
        size: None,
        shapes: TypeShapes::default(),
    }
}

/// Returns that of a stranger. It differs in one respect only, so that each check of the client is needed.
pub(super) fn of_stranger(own: NodeIntroduction, config: &NodeConfig) -> NodeIntroduction {
    if config.node.0.is_multiple_of(2) {
        NodeIntroduction { cluster: ClusterId(!own.cluster.0), ..own }
    } else {
        NodeIntroduction { lineage: formed(config.nodes, 1), ..own }
    }
}
