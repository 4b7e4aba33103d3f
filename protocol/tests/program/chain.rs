//! Nodes that exchange and store deeply nested values, or recurse without end.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Deserializer, Serialize};
use std::hint::black_box;

/// Each link takes two levels, and so does the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Chain(u8, Option<Box<Chain>>);

impl Chain {
    pub(crate) fn of(links: u32) -> Self {
        (0..links).fold(Chain(0, None), |inner, _| Chain(0, Some(Box::new(inner))))
    }

    pub(crate) fn links(&self) -> u32 {
        std::iter::successors(self.1.as_deref(), |link| link.1.as_deref()).count() as u32
    }
}

/// A list whose decoding takes 256 KiB of stack for each link, as that of a very wide type does without optimisation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Wide(#[serde(deserialize_with = "in_large_frame")] pub(crate) Option<Box<Wide>>);

fn in_large_frame<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Box<Wide>>, D::Error> {
    let frame = std::mem::MaybeUninit::<[u8; 256 << 10]>::uninit();
    black_box(&frame);
    let rest = Option::deserialize(deserializer);
    black_box(&frame);
    rest
}

/// The numbers are those of the links of a chain.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum ChainRequest {
    /// Sends a chain to the node itself.
    Send(u32),
    /// Sends a chain to the other nodes, and then one of a single link.
    Broadcast(u32),
    /// Returns the length of the last chain that has arrived or was recovered, and a chain.
    Received(u32),
    Append(u32),
    Checkpoint(u32),
    /// Stores a chain as the part of a checkpoint.
    Part(u32),
    Recurse,
}

#[derive(Default)]
pub(crate) struct Chained {
    pub(crate) received: Option<Chain>,
    log: TypedLog<Chain, Chain>,
    /// The requests that have arrived during recovery.
    waiting: Vec<(ChainRequest, ReplyTo)>,
    /// The part that the log has not taken yet, and the request that waits for its checkpoint.
    part: Option<Chain>,
    storing: Option<ReplyTo>,
    recurses_at_restart: bool,
}

impl Chained {
    fn store_part(&mut self, cx: &mut Context<'_, Self>) {
        if self.log.continue_checkpoint(|_| self.part.take()) == Ok(true)
            && let Some(reply) = self.storing.take()
        {
            self.log.respond_when_durable(reply, &(0, Chain::of(0)), cx);
        }
    }
}

fn recurse(depth: u64) -> u64 {
    if black_box(depth) == u64::MAX { 0 } else { black_box(recurse(depth + 1)) + 1 }
}

impl TypedProcess for Chained {
    type Message = Chain;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        if self.recurses_at_restart && start.incarnation.0 > 1 {
            recurse(0);
        }
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn receive(&mut self, _: NodeId, chain: Chain, cx: &mut Context<'_, Self>) {
        cx.observe(|| chain.clone());
        cx.log(format_args!("{} links in {} characters", chain.links(), format!("{chain:?}").len()));
        self.received = Some(chain);
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if let Some(mut event) = self.log.input(&input, cx.out).filter(|event| event.is_recovery) {
            self.received = event.records.pop().or(event.checkpoint);
            for (request, reply) in std::mem::take(&mut self.waiting) {
                self.request(request, reply, cx);
            }
        }
        self.store_part(cx);
    }
}

impl TypedService for Chained {
    type Request = ChainRequest;
    type Response = (u32, Chain);

    fn request(&mut self, request: ChainRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        if !self.log.is_ready() {
            return self.waiting.push((request, reply));
        }
        let mut returned = 0;
        // The log's errors are ignored, as by a protocol that takes each for a full log.
        match request {
            ChainRequest::Send(links) => cx.send(cx.node, &Chain::of(links)),
            ChainRequest::Broadcast(links) => {
                cx.broadcast(&Chain::of(links));
                cx.broadcast(&Chain::of(1));
            }
            ChainRequest::Received(links) => returned = links,
            ChainRequest::Append(links) => _ = self.log.append(Chain::of(links)),
            ChainRequest::Checkpoint(links) => _ = self.log.checkpoint(&Chain::of(links)),
            ChainRequest::Part(links) => {
                _ = self.log.begin_checkpoint(&Chain::of(0));
                self.part = Some(Chain::of(links));
                self.storing = Some(reply);
                return self.store_part(cx);
            }
            ChainRequest::Recurse => _ = recurse(0),
        }
        let response = (self.received.as_ref().map_or(0, Chain::links), Chain::of(returned));
        self.log.respond_when_durable(reply, &response, cx);
    }
}

pub(crate) fn chained(name: &'static str, nodes: u8) -> Protocol<Chained> {
    Protocol::new(name, nodes, |_| Chained::default())
}

/// A protocol that overflows its stack only in seeds with a crash.
pub(crate) fn relapsing() -> Protocol<Chained> {
    Protocol::new("relapsing", 1, |_| Chained { recurses_at_restart: true, ..Chained::default() })
}
