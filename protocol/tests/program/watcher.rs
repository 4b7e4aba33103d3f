//! A service of requests that wait.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum WatcherRequest {
    /// Only these nodes respond, with their ids.
    Read(PeerSet),
    /// Gets no response.
    Watch,
    /// Gets its response after this many milliseconds.
    Slow(u64),
    /// Gets no response, and is not idempotent.
    Lock,
    /// Gets its response at once, and is not idempotent.
    Write,
}

#[derive(Default)]
pub(crate) struct Watcher {
    slow: ValueTimers<ReplyTo>,
}

impl TypedProcess for Watcher {
    type Message = ();

    fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        let node = cx.node;
        if let Some(reply) = self.slow.take(id) {
            cx.respond(reply, &node.0);
        }
    }
}

impl TypedService for Watcher {
    type Request = WatcherRequest;
    type Response = u8;

    fn request(&mut self, request: WatcherRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        let node = cx.node;
        match request {
            WatcherRequest::Read(nodes) if nodes.contains(node) => cx.respond(reply, &node.0),
            WatcherRequest::Write => cx.respond(reply, &node.0),
            WatcherRequest::Slow(millis) => self.slow.add(reply, Duration::from_millis(millis), cx),
            WatcherRequest::Read(_) | WatcherRequest::Watch | WatcherRequest::Lock => {}
        }
    }

    fn is_idempotent(request: &WatcherRequest) -> bool {
        !matches!(request, WatcherRequest::Lock | WatcherRequest::Write)
    }
}
