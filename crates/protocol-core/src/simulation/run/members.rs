//! The memberships that the nodes of a run have reported.

use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::BTreeMap;

#[derive(Default)]
pub(super) struct DecidedMembers {
    /// The members of the highest version.
    pub(super) present: PeerSet,
    /// The members of all versions.
    pub(super) ever: PeerSet,
    /// The founders and the spares.
    nodes: PeerSet,
    versions: BTreeMap<u64, PeerSet>,
    /// The highest version that each node has reported.
    reported: Vec<u64>,
    may_change: bool,
}

/// Lists nodes for a sentence.
pub(super) fn listed(nodes: PeerSet) -> String {
    format!("[{}]", nodes.iter().map(|node| node.to_string()).collect::<Vec<_>>().join(", "))
}

impl DecidedMembers {
    pub(super) fn new(founders: PeerSet, nodes: PeerSet, may_change: bool) -> Self {
        let versions = [(0, founders)].into();
        let reported = vec![0; MAX_NODES];
        DecidedMembers { present: founders, ever: founders, nodes, versions, reported, may_change }
    }

    pub(super) fn founders(&self) -> PeerSet {
        self.versions[&0]
    }

    /// Returns the founders and the spares.
    pub(super) fn all_nodes(&self) -> PeerSet {
        self.nodes
    }

    /// Takes the report of a node. The error says what is wrong with it.
    pub(super) fn report(&mut self, node: NodeId, version: u64, members: PeerSet) -> Result<(), String> {
        let mistake = match self.versions.get(&version) {
            Some(other) if *other == members => None,
            Some(other) if version == 0 => {
                Some(format!("that version belongs to the founders {}", listed(*other)))
            }
            Some(other) => Some(format!("it was decided as {}", listed(*other))),
            None if members.is_empty() => Some("a cluster needs a member".to_owned()),
            None if !self.may_change && members != self.present => {
                Some("its members are fixed: declare `changes_members`".to_owned())
            }
            None => {
                members.and_not(self.all_nodes()).iter().next().map(|node| format!("{node} does not exist"))
            }
        };
        if let Some(mistake) = mistake {
            return Err(format!(
                "{node} reports the members {} for version {version}, but {mistake}",
                listed(members)
            ));
        }
        self.versions.insert(version, members);
        self.present = *self.versions.values().next_back().expect("one was just added");
        self.ever = self.ever.or(members);
        let reported = &mut self.reported[usize::from(node.0)];
        *reported = version.max(*reported);
        Ok(())
    }

    /// Returns the memberships by which some healthy member may still act. It may need their quorums to learn the next.
    pub(super) fn in_use(&self, unhealthy: PeerSet) -> impl Iterator<Item = PeerSet> {
        let oldest = self.present.and_not(unhealthy).iter().map(|node| self.oldest_version_of(node)).min();
        self.versions.range(oldest.unwrap_or_default()..).map(|(_, members)| *members)
    }

    /// A node that joins depends on the membership that has admitted it, and on no earlier one.
    fn oldest_version_of(&self, node: NodeId) -> u64 {
        let reported = self.reported[usize::from(node.0)];
        let before = self.versions.range(reported..).take_while(|(_, members)| !members.contains(node));
        before.last().map_or(reported, |(version, _)| *version)
    }

    /// Describes the newest members that each node has reported, with a line for each version. It is empty without a change.
    pub(super) fn describe(&self) -> String {
        if self.changes() == 0 {
            return String::new();
        }
        let lines = self.versions.iter().rev().filter_map(|(version, members)| {
            let nodes: PeerSet =
                self.ever.iter().filter(|node| self.reported[usize::from(node.0)] == *version).collect();
            (!nodes.is_empty()).then(|| {
                format!(
                    "\naccording to {}, the members are {} (version {version})",
                    listed(nodes),
                    listed(*members)
                )
            })
        });
        lines.collect()
    }

    /// Returns how often the members have changed.
    pub(super) fn changes(&self) -> u64 {
        self.versions.values().zip(self.versions.values().skip(1)).filter(|(old, new)| old != new).count()
            as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_shows_the_nodes_that_have_missed_a_change() {
        let mut decided = DecidedMembers::new(PeerSet::first(2), PeerSet::first(4), true);
        assert_eq!(decided.describe(), "");
        for node in [0, 2] {
            decided.report(NodeId(node), 7, PeerSet::first(3)).unwrap();
        }
        assert_eq!(
            decided.describe(),
            "\naccording to [n0, n2], the members are [n0, n1, n2] (version 7)\
             \naccording to [n1], the members are [n0, n1] (version 0)"
        );
    }
}
