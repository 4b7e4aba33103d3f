//! Nodes without clients that number the messages of each connection, and panic unless links keep their promises.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Number of rounds after which a node sends only when a connection begins.
const ROUNDS: u32 = 40;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Numbered {
    stream: u64,
    number: u64,
    padding: String,
}

/// One end of a connection.
#[derive(Debug, Default)]
pub(crate) struct End {
    pub(crate) is_up: bool,
    /// Before the first connection, it is neither up nor down.
    is_down: bool,
    /// The id of a stream, and the number of its messages.
    pub(crate) sent: (u64, u64),
    pub(crate) received: (u64, u64),
}

#[derive(Debug, Default)]
pub(crate) struct Streamer {
    pub(crate) ends: BTreeMap<NodeId, End>,
    pub(crate) breaks: u64,
    rounds: u32,
    /// Number of pairs of a longest and a short message with which it starts.
    burst: u64,
}

impl Streamer {
    pub(crate) fn protocol(name: &'static str, burst: u64) -> Protocol<NoClients<Self>> {
        Protocol::without_clients(name, 3, move |_| Streamer { burst, ..Streamer::default() })
    }

    fn send(&mut self, peer: NodeId, padding: usize, cx: &mut Context<'_, Self>) {
        let (stream, number) = &mut self.ends.entry(peer).or_default().sent;
        if *number == 0 {
            *stream = cx.random.next();
        }
        cx.send(peer, &Numbered { stream: *stream, number: *number, padding: " ".repeat(padding) });
        *number += 1;
    }
}

impl TypedProcess for Streamer {
    type Message = Numbered;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        if cx.node == NodeId(0) {
            for _ in 0..self.burst {
                self.send(NodeId(1), cx.limits().message - 24, cx);
                self.send(NodeId(1), 0, cx);
            }
        }
        cx.set_timer(TimerId(0), Duration::from_millis(10 * u64::from(cx.node.0)));
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        for peer in cx.nodes.without(cx.node).iter() {
            self.send(peer, 0, cx);
            self.send(peer, 0, cx);
        }
        self.rounds += 1;
        if self.rounds < ROUNDS {
            cx.set_timer(id, Duration::from_millis(50));
        }
    }

    fn receive(&mut self, from: NodeId, message: Numbered, cx: &mut Context<'_, Self>) {
        let end = self.ends.entry(from).or_default();
        requires!("connected", end.is_up, "a message of {from} precedes its connection");
        if end.received.1 == 0 {
            end.received.0 = message.stream;
        }
        assert_eq!((message.stream, message.number), end.received);
        end.received.1 += 1;
        if end.received.1 == 2 * self.burst {
            cx.log(format_args!("has a burst of {from}"));
        }
    }

    fn accepts_links(&self) -> bool {
        self.rounds > 0
    }

    fn on_link_up(&mut self, peer: NodeId, cx: &mut Context<'_, Self>) {
        tracing::info!(%peer, "connected");
        let end = self.ends.entry(peer).or_default();
        assert!(!end.is_up && self.rounds > 0);
        // What was sent since a break has been discarded, unlike what was sent before the first connection.
        if end.is_down {
            *end = End::default();
        }
        end.is_up = true;
        self.send(peer, 0, cx);
    }

    fn on_link_down(&mut self, peer: NodeId, _: &mut Context<'_, Self>) {
        let former = self.ends.insert(peer, End { is_down: true, ..End::default() });
        assert!(former.unwrap().is_up);
        self.breaks += 1;
    }

    fn describe_message(message: &Numbered) -> Option<String> {
        Some(format!("message {}", message.number))
    }
}
