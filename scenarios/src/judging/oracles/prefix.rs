//! I3, stable prefix: a node never changes the value that it decided at a slot, and it applies slots in order, without
//! gaps, from the first one on. Only an installed snapshot lets it skip slots, and only forwards.

use super::by_slot::BySlot;
use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::paxos::{Slot, ValueId};
use seedfast_core::{Incarnation, NodeId};

#[derive(Default)]
struct NodePrefix {
    decided: BySlot<Option<ValueId>>,
    incarnation: Incarnation,
    /// The last slot applied in this incarnation.
    applied: Option<Slot>,
}

/// The values that each node decided in all its incarnations, and the last slot that it applied in the current one.
pub struct StablePrefix {
    nodes: Vec<NodePrefix>,
}

impl StablePrefix {
    /// Creates the oracle for `nodes` nodes.
    pub fn new(nodes: usize) -> Self {
        StablePrefix { nodes: (0..nodes).map(|_| NodePrefix::default()).collect() }
    }

    /// Records that a node started: its state machine is empty.
    pub fn started(&mut self, node: NodeId, incarnation: Incarnation) {
        let node = &mut self.nodes[usize::from(node.0)];
        node.incarnation = incarnation;
        node.applied = None;
    }

    /// The last slot that `node` applied in its current incarnation.
    pub fn applied(&self, node: usize) -> Option<Slot> {
        self.nodes[node].applied
    }
}

impl Oracle for StablePrefix {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        let node = &mut self.nodes[by.index()];
        if let ProtocolStep::Decide { slot, value } | ProtocolStep::Apply { slot, value, .. } = *step {
            match node.decided.at(slot) {
                Some(before) if *before != value => {
                    return broken(
                        "I3",
                        format!(
                            "{} had decided {:016x} at slot {slot} and now reports {:016x}",
                            by.node, before.0, value.0
                        ),
                    );
                }
                entry => *entry = Some(value),
            }
        }
        if matches!(step, ProtocolStep::Apply { .. } | ProtocolStep::Install { .. })
            && node.incarnation != by.incarnation
        {
            node.incarnation = by.incarnation;
            node.applied = None;
        }
        if let ProtocolStep::Apply { slot, .. } = *step {
            if slot != node.applied.map_or(Slot(0), Slot::next) {
                let after = node.applied.map_or("nothing".into(), |last| format!("slot {last}"));
                return broken("I3", format!("{} applied slot {slot} after {after}", by.node));
            }
            node.applied = Some(slot);
        }
        if let ProtocolStep::Install { slot, .. } = *step {
            let next = node.applied.map_or(Slot(0), Slot::next);
            if slot <= next {
                return broken(
                    "I3",
                    format!(
                        "the next slot of {} was {next}, but it installed a snapshot below slot {slot}",
                        by.node
                    ),
                );
            }
            node.applied = Some(Slot(slot.0 - 1));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    fn breaks(story: &[Observed]) {
        assert_breaks(&mut StablePrefix::new(1), "I3", story);
    }

    #[test]
    fn slots_are_applied_in_order_and_from_the_first_one_after_a_restart() {
        let story = [
            at(0).decide(0, 7),
            at(0).apply(0, 7, 1, &[]),
            at(0).apply(1, 8, 2, &[]),
            at(0).incarnation(2).apply(0, 7, 1, &[]),
            at(0).incarnation(2).apply(1, 8, 2, &[]),
        ];
        let mut oracle = StablePrefix::new(1);
        assert_holds(&mut oracle, &story);
        assert_eq!(oracle.applied(0), Some(Slot(1)));
        oracle.started(NodeId(0), Incarnation(3));
        assert_eq!(oracle.applied(0), None);
    }

    #[test]
    fn a_changed_decision_a_gap_and_a_slot_applied_twice_are_caught() {
        breaks(&[at(0).decide(0, 7), at(0).incarnation(2).decide(0, 8)]);
        breaks(&[at(0).apply(0, 7, 1, &[]), at(0).apply(2, 8, 2, &[])]);
        breaks(&[at(0).apply(1, 7, 1, &[])]);
        breaks(&[at(0).apply(0, 7, 1, &[]), at(0).apply(0, 7, 1, &[])]);
    }

    #[test]
    fn a_snapshot_lets_a_node_skip_slots_only_forwards() {
        let install = [
            at(0).apply(0, 7, 1, &[]),
            at(0).install(4, 9),
            at(0).apply(4, 8, 2, &[]),
            at(0).incarnation(2).install(4, 9),
            at(0).incarnation(2).apply(4, 8, 2, &[]),
        ];
        assert_holds(&mut StablePrefix::new(1), &install);
        breaks(&[at(0).install(4, 9), at(0).apply(5, 8, 2, &[])]);
        breaks(&[at(0).install(4, 9), at(0).apply(3, 8, 2, &[])]);
        breaks(&[at(0).install(4, 9), at(0).install(4, 9)]);
        breaks(&[at(0).apply(0, 7, 1, &[]), at(0).install(1, 9)]);
        breaks(&[at(0).install(4, 9), at(0).incarnation(2).apply(4, 8, 2, &[])]);
    }
}
