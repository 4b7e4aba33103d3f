//! The clients, assumptions, specification and tests of the protocol. A production build leaves this file out.

use crate::node::NodeRequest::{Get, Put};
use crate::node::{AbdStep, NodeResponse, RegisterNode, VersionedValue};
use seedfast::prelude::*;
use seedfast::{BrokenRule, RuleChecker, Specification};
use std::collections::BTreeMap;

/// Adds three clients, whose history must be linearizable, and the specification. States what the protocol tolerates.
pub(crate) fn simulated(protocol: Protocol<RegisterNode>) -> Protocol<RegisterNode> {
    protocol
        .clients(3, ClientWorkload::registers(Put, Get, returned))
        .specification(Abd::default())
        .sizes([1, 3, 5])
        .tolerates(NodeLimit::Minority, LastingFault::ALL)
        .safe_with_any_timing()
}

fn returned(response: &NodeResponse) -> Returned {
    match *response {
        NodeResponse::Value(value) => Returned::Value(value),
        NodeResponse::Written => Returned::Done,
        NodeResponse::NoMajority => Returned::Failed,
    }
}

const MAJORITY: &str = "responds once a majority has stored";
const RESTART: &str = "restarts with what it has stored";

/// Rejects a forbidden step at once, whether or not a client would notice it later.
#[derive(Clone, Default)]
struct Abd {
    /// The newest contents that each node has announced, by key.
    stored: BTreeMap<u64, BTreeMap<NodeId, VersionedValue>>,
}

impl Specification for Abd {
    type Step = AbdStep;

    const NAME: &'static str = "ABD";
    const RULES: &'static [&'static str] = &[MAJORITY, RESTART];

    fn step(&mut self, step: AbdStep, rules: &mut RuleChecker<'_>) -> Result<(), BrokenRule> {
        match step {
            AbdStep::Stores { key, contents } => {
                let stored = self.stored.entry(key).or_default().entry(rules.node()).or_default();
                *stored = contents.max(*stored);
            }
            // Every node has the initial contents.
            AbdStep::Responds { contents, .. } if contents.value.is_none() => {}
            AbdStep::Responds { key, contents } => {
                let copies = self.stored.entry(key).or_default().values();
                let count = copies.filter(|stored| **stored >= contents).count();
                let has_majority = count >= rules.members().majority();
                rules.require(MAJORITY, has_majority, || format!("it is durable on {count} of the nodes"))?;
            }
            AbdStep::Recovers { registers } => {
                for (key, copies) in &self.stored {
                    let stored = copies.get(&rules.node()).copied().unwrap_or_default();
                    let recovered = registers.get(key).copied().unwrap_or_default();
                    rules.require(RESTART, recovered >= stored, || format!("key {key} had {stored:?}"))?;
                }
            }
        }
        Ok(())
    }
}

#[seedfast::test(seeds = 200)]
fn registers_are_linearizable() -> impl Scenario {
    simulated(crate::protocol())
}

#[test]
fn a_late_message_does_not_undo_a_newer_write() {
    use crate::node::QuorumMessage::Store;

    simulated(crate::protocol()).directed().run(|cluster| {
        cluster.send(0, Put(1, 5));
        let late = cluster.hold_next(|_, to, message| to == NodeId(2) && matches!(message, Store { .. }));

        cluster.crash(0);
        assert_eq!(cluster.call(Put(1, 6)), NodeResponse::Written);
        cluster.release(late);
        assert_eq!(cluster.node(2).registers[&1].value, Some(6));

        cluster.restart(0);
        cluster.cut([0, 2], [1]);
        assert_eq!(cluster.call(Get(1)), NodeResponse::Value(Some(6)));
    });
}

// A property test tries a contract on far more arguments than seeds reach, and needs no cluster.
#[cfg(test)]
proptest::proptest! {
    #[test]
    fn the_last_write_wins(values: Vec<u64>) {
        let mut stored = VersionedValue::default();
        for value in values {
            stored = stored.max(stored.overwritten(value));
            proptest::prop_assert_eq!(stored.value, Some(value));
        }
    }
}
