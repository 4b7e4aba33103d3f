//! plumtree, a broadcast tree. It expects TCP, so its neighbours are the peers to which an ordered link is up.

use plumtree::message::{GossipMessage, GraftMessage, IhaveMessage, Message, ProtocolMessage, PruneMessage};
use plumtree::{Action, Node, NodeOptions};
use seedfast::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const TICK: Duration = Duration::from_millis(50);
/// Number of messages that each incarnation broadcasts.
const BROADCASTS: u32 = 10;

#[derive(Debug, Serialize, Deserialize)]
enum TreeMessage {
    Gossip { id: u64, round: u16 },
    IHave { id: u64, round: u16, realtime: bool },
    Graft { id: Option<u64>, round: u16 },
    Prune,
}

impl TreeMessage {
    fn new(message: ProtocolMessage<TreeMember>) -> Self {
        match message {
            ProtocolMessage::Gossip(gossip) => Self::Gossip { id: gossip.message.id, round: gossip.round },
            ProtocolMessage::Ihave(offer) => {
                Self::IHave { id: offer.message_id, round: offer.round, realtime: offer.realtime }
            }
            ProtocolMessage::Graft(graft) => Self::Graft { id: graft.message_id, round: graft.round },
            ProtocolMessage::Prune(_) => Self::Prune,
        }
    }

    fn with_sender(self, sender: NodeId) -> ProtocolMessage<TreeMember> {
        match self {
            Self::Gossip { id, round } => {
                GossipMessage { sender, message: Message::new(id, ()), round }.into()
            }
            Self::IHave { id, round, realtime } => {
                IhaveMessage { sender, message_id: id, round, realtime }.into()
            }
            Self::Graft { id, round } => GraftMessage { sender, message_id: id, round }.into(),
            Self::Prune => PruneMessage { sender }.into(),
        }
    }
}

struct TreeMember {
    node: Node<Self>,
    broadcasts: u32,
    delivered: BTreeSet<u64>,
}

impl plumtree::System for TreeMember {
    type NodeId = NodeId;
    type MessageId = u64;
    type MessagePayload = ();
}

impl TreeMember {
    fn new(config: &NodeConfig) -> Self {
        let options = NodeOptions { ihave_timeout: (TICK + TICK).into(), ..NodeOptions::default() };
        TreeMember {
            node: Node::with_options(config.node, options),
            broadcasts: 0,
            delivered: BTreeSet::new(),
        }
    }

    fn act(&mut self, cx: &mut Context<Self>) {
        while let Some(action) = self.node.poll_action() {
            match action {
                Action::Send { destination, message } => cx.send(destination, &TreeMessage::new(message)),
                Action::Deliver { message } => {
                    let is_new = self.delivered.insert(message.id);
                    ensures!("delivered-once", is_new, "{} is delivered again", message.id);
                }
            }
        }
    }
}

impl TypedProcess for TreeMember {
    type Message = TreeMessage;

    fn start(&mut self, _: &Start, cx: &mut Context<Self>) {
        cx.set_timer(TimerId(0), TICK);
    }

    fn on_link_up(&mut self, peer: NodeId, cx: &mut Context<Self>) {
        self.node.handle_neighbor_up(&peer);
        self.act(cx);
    }

    fn on_link_down(&mut self, peer: NodeId, cx: &mut Context<Self>) {
        self.node.handle_neighbor_down(&peer);
        self.act(cx);
    }

    fn receive(&mut self, from: NodeId, message: TreeMessage, cx: &mut Context<Self>) {
        let is_neighbour = self.node.handle_protocol_message(message.with_sender(from));
        assert!(is_neighbour, "the library has dropped {from}, whose link is up");
        self.act(cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<Self>) {
        self.node.clock_mut().tick(TICK.into());
        if self.broadcasts < BROADCASTS && cx.random.below(5) == 0 {
            self.broadcasts += 1;
            self.node.broadcast_message(Message::new(cx.random.next(), ()));
        }
        self.act(cx);
        cx.set_timer(id, TICK);
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("{} delivered, {} awaited", self.delivered.len(), self.node.waiting_messages()))
    }
}

fn main() -> ExitCode {
    Protocol::without_clients("plumtree", 5, TreeMember::new)
        .ordered_links()
        .sizes([2, 3, 5])
        .converges("all deliver the same", |nodes: &[&TreeMember]| {
            nodes.iter().all(|node| node.broadcasts == BROADCASTS && node.delivered == nodes[0].delivered)
        })
        .main()
}
