//! I20, no amnesiac votes: a node that lost its promises and votes reports so in that incarnation and in all later
//! ones, and takes part only as a learner. It reports so only if a fault really destroyed its durable state.

use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::{Incarnation, NodeId, PeerSet};

#[derive(Clone, Copy, Default)]
struct NodeDamage {
    /// Whether a fault destroyed the node's durable state.
    struck: bool,
    /// The last incarnation that reported the loss.
    reported: Option<Incarnation>,
}

/// The nodes that lost their durable state.
pub struct Amnesia {
    nodes: Vec<NodeDamage>,
}

impl Amnesia {
    /// Creates the oracle for `nodes` nodes.
    pub fn new(nodes: usize) -> Self {
        Amnesia { nodes: vec![NodeDamage::default(); nodes] }
    }

    /// Records that a fault destroyed durable state of `node`: it damaged synced data, or the whole device was lost.
    pub fn struck(&mut self, node: NodeId) {
        self.nodes[usize::from(node.0)].struck = true;
    }

    /// Whether durable state of `node` was destroyed.
    pub fn is_struck(&self, node: usize) -> bool {
        self.nodes[node].struck
    }

    /// The nodes for which [`is_struck`](Self::is_struck) holds.
    pub(super) fn struck_nodes(&self) -> PeerSet {
        (0..self.nodes.len()).filter(|node| self.is_struck(*node)).map(|node| NodeId(node as u8)).collect()
    }

    /// Whether `node` reported the loss and is therefore only a learner.
    pub fn is_amnesiac(&self, node: usize) -> bool {
        self.nodes[node].reported.is_some()
    }
}

impl Oracle for Amnesia {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        let node = &mut self.nodes[by.index()];
        let what = match step {
            ProtocolStep::Amnesiac if !node.struck => {
                let what = format!("{} reports a loss of durable state, but no fault destroyed it", by.node);
                return broken("I20", what);
            }
            ProtocolStep::Amnesiac => {
                node.reported = Some(by.incarnation);
                return Ok(());
            }
            ProtocolStep::Restart { .. } if node.reported.is_some_and(|earlier| earlier < by.incarnation) => {
                "restarts as a voter"
            }
            ProtocolStep::Prepare { .. } => "sends a prepare",
            ProtocolStep::Promise { .. } => "promises",
            ProtocolStep::Propose { .. } | ProtocolStep::Leader { .. } => "leads",
            ProtocolStep::Accept { .. } => "votes",
            _ => return Ok(()),
        };
        match node.reported {
            Some(_) => broken("I20", format!("{} lost its durable state and {what}", by.node)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    fn struck() -> Amnesia {
        let mut oracle = Amnesia::new(2);
        oracle.struck(NodeId(0));
        oracle
    }

    #[test]
    fn a_node_that_lost_its_state_may_learn() {
        let story = [
            at(0).promise(b(1, 1), &[]),
            at(0).incarnation(2).amnesiac(),
            at(0).incarnation(2).restart(b(0, 0), &[]),
            at(0).incarnation(2).install(4, 1),
            at(0).incarnation(2).decide(4, 7),
            at(0).incarnation(3).amnesiac(),
            at(0).incarnation(3).restart(b(0, 0), &[]),
            at(1).promise(b(2, 1), &[]),
        ];
        assert_holds(&mut struck(), &story);
    }

    #[test]
    fn a_node_that_lost_its_state_and_votes_or_leads_is_caught() {
        let parts = [
            at(0).prepare(b(9, 0), 0),
            at(0).promise(b(9, 1), &[]),
            at(0).accept(0, b(9, 1), 7),
            at(0).leader(b(9, 0)),
            at(0).propose(b(9, 0), 0, 7, &[0, 1], &[]),
            at(0).incarnation(2).restart(b(0, 0), &[]),
        ];
        for part in parts {
            assert_breaks(&mut struck(), "I20", &[at(0).amnesiac(), part]);
        }
        assert_breaks(&mut struck(), "I20", &[at(1).amnesiac()]);
    }
}
