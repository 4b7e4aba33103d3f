//! Replicas of a CRDT. Each makes random edits, and every update reaches every replica in the end.

mod types;

use seedfast::boundary::random::Random;
use seedfast::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const EDIT: TimerId = TimerId(0);
const GOSSIP: TimerId = TimerId(1);
/// Number of edits of each replica. They are few, because later edits can hide a divergence.
const EDITS: usize = 4;

/// An operation-based CRDT.
trait Crdt: 'static {
    /// Whether the updates of each author have to be applied in their order.
    const NEEDS_ORDER: bool;

    fn new(author: u8) -> Self;
    /// Makes a random edit, and returns it as an update.
    fn edit(&mut self, author: u8, random: &mut Random) -> Vec<u8>;
    fn apply_update(&mut self, update: &[u8]);
    /// Returns what a reader sees.
    fn contents(&self) -> String;
}

/// An author, and the number of its earlier edits.
type EditId = (NodeId, usize);

#[derive(Debug, Serialize, Deserialize)]
enum EditMessage {
    Update(EditId, Vec<u8>),
    Has(BTreeSet<EditId>),
}

struct CrdtReplica<C> {
    document: C,
    edits: usize,
    updates: BTreeMap<EditId, Vec<u8>>,
}

impl<C: Crdt> TypedProcess for CrdtReplica<C> {
    type Message = EditMessage;

    fn start(&mut self, _: &Start, cx: &mut Context<Self>) {
        self.timer(EDIT, cx);
        self.timer(GOSSIP, cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<Self>) {
        match id {
            GOSSIP => cx.broadcast(&EditMessage::Has(self.updates.keys().copied().collect())),
            _ if self.edits == EDITS => return,
            _ => {
                let update = self.document.edit(cx.node.0, cx.random);
                cx.broadcast(&EditMessage::Update((cx.node, self.edits), update.clone()));
                self.updates.insert((cx.node, self.edits), update);
                self.edits += 1;
            }
        }
        let pause = Duration::from_millis(cx.random.below(300));
        cx.set_timer(id, pause);
    }

    fn receive(&mut self, from: NodeId, message: EditMessage, cx: &mut Context<Self>) {
        match message {
            EditMessage::Update(id @ (author, number), update) => {
                let is_next = number == 0 || self.updates.contains_key(&(author, number - 1));
                if (is_next || !C::NEEDS_ORDER) && !self.updates.contains_key(&id) {
                    self.document.apply_update(&update);
                    self.updates.insert(id, update);
                }
            }
            EditMessage::Has(ids) => {
                // A replica that was cut off catches up in a random order.
                let missing = self.updates.iter().filter(|(id, _)| !ids.contains(id));
                if let Some((id, update)) = missing.min_by_key(|_| cx.random.next()) {
                    cx.send(from, &EditMessage::Update(*id, update.clone()));
                }
            }
        }
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("{} updates: {}", self.updates.len(), self.document.contents()))
    }
}

fn protocol<C: Crdt>(name: &'static str) -> Protocol<NoClients<CrdtReplica<C>>> {
    let replica = |config: &NodeConfig| CrdtReplica {
        document: C::new(config.node.0),
        edits: 0,
        updates: BTreeMap::new(),
    };
    Protocol::without_clients(name, 4, replica)
        // The replicas store nothing, so they do not crash.
        .faults(&[FaultFamily::Messages, FaultFamily::Partitions, FaultFamily::Pauses])
        .converges("equal documents", |nodes: &[&CrdtReplica<C>]| {
            nodes.iter().all(|node| node.updates.len() == EDITS * nodes.len())
                && nodes.iter().all(|node| node.document.contents() == nodes[0].document.contents())
        })
}

fn main() -> ExitCode {
    protocol::<yrs::Doc>("yrs")
        .also(protocol::<types::AddWinsSet>("crdts-set"))
        .also(protocol::<types::MapOfRegisters>("crdts-map"))
        .main()
}
