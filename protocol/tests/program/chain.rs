//! Nodes that exchange a deeply nested message.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};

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

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum ChainRequest {
    /// Sends a chain of this many links to the node itself.
    Send(u32),
    /// Returns the length of the last chain that has arrived, and a chain of this many links.
    Received(u32),
}

#[derive(Default)]
pub(crate) struct Chained {
    pub(crate) received: Option<Chain>,
}

impl TypedProcess for Chained {
    type Message = Chain;

    fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}

    fn receive(&mut self, _: NodeId, chain: Chain, cx: &mut Context<'_, Self>) {
        cx.observe(|| chain.clone());
        cx.log(format_args!("{} characters", format!("{chain:?}").len()));
        self.received = Some(chain);
    }
}

impl TypedService for Chained {
    type Request = ChainRequest;
    type Response = (u32, Chain);

    fn request(&mut self, request: ChainRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        let links = match request {
            ChainRequest::Send(links) => {
                cx.send(cx.node, &Chain::of(links));
                0
            }
            ChainRequest::Received(links) => links,
        };
        cx.respond(reply, &(self.received.as_ref().map_or(0, Chain::links), Chain::of(links)));
    }
}

pub(crate) fn chained() -> Protocol<Chained> {
    Protocol::new("chained", 1, |_| Chained::default())
}
