//! A replicated set whose nodes recover a lost disk from all others.

use crate::committee::Committee;
use crate::operator::{assert_holds, run_with_trace};
use crate::{run, seeds_with, violation_of};
use seedfast_protocol::prelude::*;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, Impairment, PlanKey, Target, Timed};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The record that follows all recovered elements.
const RESTORED: u64 = u64::MAX;

#[derive(Clone, Copy, Default, PartialEq)]
enum MirrorBug {
    #[default]
    None,
    /// A recovery also waits for the node itself.
    AwaitsItself,
    /// A node reports that it has its data before it has asked for any.
    SkipsRecovery,
}

#[derive(Debug, Serialize, Deserialize)]
enum MirrorMessage {
    Pull { nonce: u64 },
    Durable { nonce: u64, elements: BTreeSet<u64> },
}

#[derive(Default)]
struct MirrorNode {
    bug: MirrorBug,
    log: TypedLog<u64, ()>,
    is_open: bool,
    lacks_data: bool,
    nonce: u64,
    sources: PeerSet,
    appended: BTreeSet<u64>,
    durable: BTreeSet<u64>,
    /// An element is acknowledged once a second node has it.
    waiting: BTreeMap<u64, ReplyTo>,
}

impl MirrorNode {
    fn store(&mut self, element: u64) {
        if self.appended.insert(element) {
            self.log.append(element).unwrap();
        }
    }
}

impl TypedProcess for MirrorNode {
    type Message = MirrorMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        cx.out.sometimes(self.lacks_data && start.incarnation.0 == 1, "first incarnation again");
        self.nonce = cx.random.next();
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        cx.broadcast(&MirrorMessage::Pull { nonce: self.nonce });
        cx.set_timer(id, Duration::from_millis(100));
    }

    fn receive(&mut self, from: NodeId, message: MirrorMessage, cx: &mut Context<'_, Self>) {
        match message {
            MirrorMessage::Pull { nonce } if self.is_open && !self.lacks_data => {
                cx.send(from, &MirrorMessage::Durable { nonce, elements: self.durable.clone() });
            }
            MirrorMessage::Durable { nonce, elements } if nonce == self.nonce => {
                for element in elements {
                    self.store(element);
                    if let Some(reply) = self.waiting.remove(&element) {
                        cx.observe(|| element);
                        cx.respond(reply, &true);
                    }
                }
                self.sources = self.sources.with(from);
                if self.sources == cx.nodes.without(cx.node) && self.bug != MirrorBug::AwaitsItself {
                    self.store(RESTORED);
                }
            }
            _ => {}
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let Some(event) = self.log.input(&input, cx.out) else { return };
        self.durable.extend(event.records);
        self.lacks_data &= !self.durable.remove(&RESTORED);
        if event.is_recovery {
            self.is_open = true;
            self.appended = self.durable.clone();
            self.timer(TimerId(0), cx);
        }
    }
}

impl TypedService for MirrorNode {
    /// An element to add.
    type Request = u64;
    /// Whether it was accepted.
    type Response = bool;

    fn request(&mut self, element: u64, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        if !self.is_open || self.lacks_data {
            return cx.respond(reply, &false);
        }
        self.store(element);
        self.waiting.insert(element, reply);
    }

    fn disposition(is_accepted: &bool) -> Disposition {
        if *is_accepted { Disposition::Completed } else { Disposition::Redirect(None) }
    }
}

/// Requires that an element which two nodes have stored is in the final state of all.
#[derive(Default)]
struct KeepsCopies(BTreeSet<u64>);

impl StateJudge for KeepsCopies {
    fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
        self.0.insert(event.value());
        Ok(())
    }

    fn converged(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
        let lacking = cluster.nodes::<MirrorNode>().find(|(_, node)| !node.durable.is_superset(&self.0));
        lacking.map_or(Ok(()), |(node, _)| Err(format!("{node} lacks an element")))
    }
}

fn mirror(bug: MirrorBug) -> Protocol<MirrorNode> {
    let node = move |config: &NodeConfig| MirrorNode {
        bug,
        lacks_data: config.origin == NodeOrigin::LostData && bug != MirrorBug::SkipsRecovery,
        ..MirrorNode::default()
    };
    Protocol::new("mirror", 3, node)
        .recovers_lost_data()
        .device_size(256 << 10)
        .clients(1, ClientWorkload::unchecked(|draw| draw.unique).operations(20))
        .judge("copies", KeepsCopies::default)
}

fn restoring(bug: MirrorBug) -> Protocol<MirrorNode> {
    mirror(bug).restored_when(|node: &MirrorNode| !node.lacks_data)
}

#[test]
fn one_disk_after_the_other_is_lost_at_both_depths() {
    let protocol = restoring(MirrorBug::None);
    assert_holds(&protocol, 150, &[("lost disks", "restored"), ("lost disks", "withheld")]);
    assert!((0..50).any(|seed| run(&protocol, seed).probes.contains_key("first incarnation again")));
    assert_holds(&protocol.full_stack_percent(100), 30, &[("lost disks", "restored")]);
}

#[test]
fn a_recovery_has_to_end() {
    assert!(violation_of(&restoring(MirrorBug::AwaitsItself), "lost data").contains("has not recovered"));
}

#[test]
fn only_a_restored_node_makes_room_for_the_next_loss() {
    violation_of(&restoring(MirrorBug::SkipsRecovery), "copies");
    assert_holds(&mirror(MirrorBug::SkipsRecovery), 100, &[("lost disks", "lost")]);
}

#[test]
fn a_node_need_not_converge_while_its_recovery_waits_for_an_impaired_member() {
    let node = |config: &NodeConfig| MirrorNode {
        lacks_data: config.origin == NodeOrigin::LostData,
        ..MirrorNode::default()
    };
    let protocol = Protocol::new("mirror", 5, node)
        .recovers_lost_data()
        .restored_when(|node: &MirrorNode| !node.lacks_data)
        .tolerates(NodeLimit::Minority, LastingFault::ALL)
        .converges("the other three", |nodes: &[&MirrorNode]| {
            nodes.len() == 3 && nodes.iter().all(|node| !node.lacks_data)
        });
    let seed = seeds_with(&protocol, PlanKey::Founders).next().unwrap();
    let mut plan = protocol.plan(seed);
    let down = Fault::Impair { target: Target::Node(0), how: Impairment::Down, lasts: None };
    plan.schedule.faults = vec![
        Timed::new(500_000_000, down),
        Timed::new(600_000_000, PlannedStrike::new(1, StrikeEffect::Wipe { lasts: 1_000_000 })),
        Timed::new(900_000_000, Fault::Heal),
    ];
    assert_eq!(run_with_trace(&protocol, seed, &plan).0.broken, None);
}

#[test]
fn a_condition_on_a_type_that_no_node_has_is_refused() {
    let protocol = restoring(MirrorBug::None).restored_when(|_: &Committee| true);
    let mistake = protocol.scene(&protocol.plan(0), 0).err().unwrap();
    assert!(mistake.contains("Committee`, but no node has that type"), "{mistake}");
}
