//! The unmodified HoneyBadgerBFT of hbbft 0.1.1, with Byzantine nodes. Each node contributes to a few epochs.

use hbbft::honey_badger::{HoneyBadger, Message, Step};
use hbbft::{NetworkInfo, Target};
use rand::SeedableRng;
use rand::rngs::StdRng;
use seedfast::boundary::BufferMut;
use seedfast::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const EPOCHS: u64 = 3;
/// It spreads the epochs over the time of the faults.
const EPOCH_INTERVAL: Duration = Duration::from_millis(400);

/// A node and the epoch for which it has proposed this.
type Contribution = (u8, u64);
type BadgerContext<'a> = Context<'a, BadgerNode>;

struct BadgerNode {
    badger: HoneyBadger<Contribution, u8>,
    batches: Vec<BTreeMap<u8, Contribution>>,
    /// The nodes that hbbft has reported as faulty, each with its first reason.
    blamed: BTreeMap<u8, String>,
    /// hbbft needs each message exactly once. So a node resends all after a link has broken, and ignores copies.
    sent: Vec<(PeerSet, Message<u8>)>,
    received: BTreeSet<(NodeId, Vec<u8>)>,
}

impl BadgerNode {
    fn new(config: &NodeConfig) -> Self {
        let ids = config.nodes.iter().map(|node| node.0);
        let mut keys =
            NetworkInfo::generate_map(ids, &mut StdRng::seed_from_u64(config.setting("keys"))).unwrap();
        let own = Arc::new(keys.remove(&config.node.0).expect("each node has keys"));
        BadgerNode {
            badger: HoneyBadger::builder(own).max_future_epochs(EPOCHS).build(),
            batches: Vec::new(),
            blamed: BTreeMap::new(),
            sent: Vec::new(),
            received: BTreeSet::new(),
        }
    }

    fn apply(&mut self, step: Step<Contribution, u8>, cx: &mut BadgerContext<'_>) {
        for fault in step.fault_log.0 {
            self.blamed.entry(fault.node_id).or_insert(format!("{:?}", fault.kind));
        }
        for batch in step.output {
            cx.log(format_args!("outputs {:?} in epoch {}", batch.contributions, batch.epoch));
            self.batches.push(batch.contributions);
        }
        for targeted in step.messages {
            let to = match targeted.target {
                Target::All => cx.nodes,
                Target::Node(node) => PeerSet::one(NodeId(node)),
            };
            cx.multicast(to, &targeted.message);
            self.sent.push((to, targeted.message));
        }
    }
}

impl TypedProcess for BadgerNode {
    type Message = Message<u8>;

    fn start(&mut self, _: &Start, cx: &mut BadgerContext<'_>) {
        cx.set_timer(TimerId(0), EPOCH_INTERVAL);
    }

    fn timer(&mut self, id: TimerId, cx: &mut BadgerContext<'_>) {
        let epoch = self.badger.next_epoch();
        if epoch >= EPOCHS {
            return;
        }
        if !self.badger.has_input() {
            let step = self.badger.propose(&(cx.node.0, epoch), &mut StdRng::seed_from_u64(cx.random.next()));
            self.apply(step.expect("hbbft takes a proposal"), cx);
        }
        cx.set_timer(id, EPOCH_INTERVAL);
    }

    fn receive(&mut self, from: NodeId, message: Message<u8>, cx: &mut BadgerContext<'_>) {
        if !self.received.insert((from, seedfast::encode(&message, BufferMut::new()).to_vec())) {
            return;
        }
        match self.badger.handle_message(&from.0, message) {
            Ok(step) => self.apply(step, cx),
            // An application can only discard the message. A stall shows if the error has lost more.
            Err(error) => {
                self.blamed.entry(from.0).or_insert(error.to_string());
            }
        }
    }

    fn on_link_up(&mut self, peer: NodeId, cx: &mut BadgerContext<'_>) {
        for (_, message) in self.sent.iter().filter(|(to, _)| to.contains(peer)) {
            cx.send(peer, message);
        }
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("epoch {}, blames {:?}", self.badger.next_epoch(), self.blamed))
    }
}

/// Requires that hbbft neither blames an honest node nor changes its contribution.
struct HonestNodesJudge;

impl StateJudge for HonestNodesJudge {
    fn after_turn(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
        let is_honest = |node: u8| !cluster.is_impaired(NodeId(node));
        for (node, state) in cluster.nodes::<BadgerNode>() {
            if let Some((other, why)) = state.blamed.iter().find(|(other, _)| is_honest(**other)) {
                return Err(format!("{node} blames n{other} for {why}"));
            }
            for (batch, epoch) in state.batches.iter().zip(0..) {
                if batch.iter().any(|(other, value)| is_honest(*other) && *value != (*other, epoch)) {
                    return Err(format!("{node} has output {batch:?} in epoch {epoch}"));
                }
            }
        }
        Ok(())
    }
}

fn main() -> ExitCode {
    Protocol::without_clients("hbbft", 4, BadgerNode::new)
        .ordered_links()
        .setting("keys", 0, 0..=1 << 20)
        // hbbft stores nothing, so no node restarts.
        .faults(&[FaultFamily::Partitions, FaultFamily::Messages, FaultFamily::Pauses])
        .safe_with_any_timing()
        .byzantine(NodeLimit::AtMost(1), |truth, liar| liar.change_one_field(truth))
        .agree("one batch in an epoch", |line| line.after(" in epoch "))
        .judge("honest nodes are respected", || HonestNodesJudge)
        .converges("all epochs end", |nodes: &[&BadgerNode]| {
            nodes.iter().all(|node| node.batches.len() as u64 >= EPOCHS)
        })
        .main()
}
