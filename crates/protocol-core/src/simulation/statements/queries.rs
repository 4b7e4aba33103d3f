//! What follows from the statements about the nodes, the operator and the faults.

use super::ProtocolPlanner;
use super::operator::{OperatorSpec, RequestPurpose};
use crate::definition::NodeGroup;
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_sim::sorting::SharedSort;

/// A protocol that chooses its own members may rely on the ids of the spares, so every seed has this many.
const FIXED_SPARES: usize = 2;

impl ProtocolPlanner<'_> {
    /// Returns the size with which the protocol was created, unless it declares only others.
    pub(in crate::simulation) fn usual_size(&self) -> u8 {
        let (size, assumptions) = (self.definition.size() as u8, &self.simulation.assumptions);
        if assumptions.allows_size(size) { size } else { assumptions.sizes[0] }
    }

    /// Returns the nodes of each type.
    pub(in crate::simulation) fn node_groups(&self, nodes: u8) -> Vec<PeerSet> {
        let nodes_of = |group: &NodeGroup| {
            let all = PeerSet::first(nodes.into()).iter();
            all.filter(|node| std::ptr::eq(self.definition.group_of(*node), group)).collect()
        };
        self.definition.groups.iter().map(nodes_of).collect()
    }

    pub(in crate::simulation) fn operator_changes_members(&self) -> bool {
        self.simulation.operator.as_ref().is_some_and(OperatorSpec::changes_members)
    }

    pub(in crate::simulation) fn operator_takes_sets(&self) -> bool {
        self.simulation.operator.as_ref().is_some_and(|operator| operator.has(RequestPurpose::SetMembers))
    }

    pub(in crate::simulation) fn changes_members_itself(&self) -> bool {
        self.definition.changes_members && !self.operator_changes_members()
    }

    /// Whether some seeds have an operator, spares or lost disks.
    pub(in crate::simulation) fn is_operated(&self) -> bool {
        self.simulation.operator.is_some()
            || self.definition.changes_members
            || self.definition.recovers_lost_data
    }

    /// Whether the operator replaces a node that has lost its disk. Until then, that node is permanently down.
    pub(in crate::simulation) fn replaces_nodes(&self) -> bool {
        self.operator_changes_members() && self.simulation.assumptions.down_limit().is_some()
    }

    /// Returns the numbers of members of the first type that a cluster may have, in ascending order.
    pub(in crate::simulation) fn member_counts(&self, founders: u8) -> Vec<usize> {
        let assumptions = &self.simulation.assumptions;
        let mut counts: Vec<usize> = assumptions.sizes.iter().map(|size| usize::from(*size)).collect();
        if counts.is_empty() || self.definition.groups.len() > 1 {
            let first = self.node_groups(founders)[0].len();
            let may_shrink = first > 1
                && assumptions.sizes.is_empty()
                && !assumptions.has_absolute_limit()
                && self.operator_changes_members();
            return (first - usize::from(may_shrink)..=first + 1).collect();
        }
        counts.shared_sort();
        if self.operator_takes_sets() {
            return counts;
        }
        // Single steps pass the sizes in between, and need two sizes to replace a node.
        (counts[0]..=counts[counts.len() - 1].max(counts[0] + 1)).collect()
    }

    pub(in crate::simulation) fn max_spares(&self, founders: usize) -> usize {
        let clients = self.simulation.clients.as_ref().map_or(0, |clients| usize::from(clients.count));
        MAX_NODES.saturating_sub(founders + clients + 1)
    }

    /// Returns the number of spares of every run, if the protocol chooses its own members.
    pub(in crate::simulation) fn fixed_spares(&self, founders: usize) -> Option<u8> {
        self.changes_members_itself().then(|| FIXED_SPARES.min(self.max_spares(founders)) as u8)
    }

    /// Returns the nodes that may crash. Only they lose their disks or are switched off.
    pub(in crate::simulation) fn exposed_to_crashes(&self, all: PeerSet) -> PeerSet {
        let faults = &self.simulation.processes.faults;
        let is_exposed =
            |node: &NodeId| !faults.book.spared.contains(&(node.to_string(), FaultFamily::Crashes));
        all.iter().filter(|_| faults.families.contains(&FaultFamily::Crashes)).filter(is_exposed).collect()
    }

    /// Returns the nodes that may begin with the new build: the spares, and those that must never restart.
    pub(in crate::simulation) fn nodes_with_drawn_builds(&self, all: PeerSet, founders: PeerSet) -> PeerSet {
        all.and_not(founders.and(self.exposed_to_crashes(all)))
    }
}
