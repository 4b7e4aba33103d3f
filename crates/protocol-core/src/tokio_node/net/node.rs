//! The node's side of its streams: it passes them the events of links, and sends their segments.

use super::network::{SharedNetwork, StreamNetwork};
use super::{StreamMessage, StreamSegment};
use crate::PeerEvent;
use crate::tokio_node::mailbox::lock;
use seedfast_boundary::random::Random;
use seedfast_typed::{Context, TypedProcess};
use std::sync::{Arc, Mutex};

/// Maximum number of bytes in a segment, so that the connections of a link take turns.
const MAX_DATA: usize = 32 << 10;
/// The part of a message that is reserved for its variants, the connection's number, the length and the checksum.
const SEGMENT_OVERHEAD: usize = 32;

/// The arguments of `TokioNode::streams`. It has the items of [`StreamMessage`], which the messages of other nodes lack.
pub(in crate::tokio_node) struct StreamSettings<M> {
    hosts: Vec<String>,
    from_segment: fn(StreamSegment) -> M,
    into_segment: fn(M) -> Result<StreamSegment, M>,
    has_other_variants: bool,
}

impl<M: StreamMessage> StreamSettings<M> {
    pub(in crate::tokio_node) fn new(hosts: &[&str]) -> Self {
        StreamSettings {
            hosts: hosts.iter().map(ToString::to_string).collect(),
            from_segment: M::from_segment,
            into_segment: M::into_segment,
            has_other_variants: M::HAS_OTHER_VARIANTS,
        }
    }
}

pub(in crate::tokio_node) struct NodeStreams<M> {
    settings: StreamSettings<M>,
    network: SharedNetwork,
}

impl<M> NodeStreams<M> {
    pub(in crate::tokio_node) fn start(
        settings: StreamSettings<M>,
        cx: &mut Context<'_, impl TypedProcess>,
    ) -> Self {
        assert!(
            cx.has_ordered_links(),
            "streams need ordered links: call `.ordered_links()` on the `Protocol`"
        );
        let max_data = cx.limits().message.saturating_sub(SEGMENT_OVERHEAD).clamp(1, MAX_DATA);
        let random = Random::from_seed(cx.random.next());
        let network = StreamNetwork::new(cx.node, settings.hosts.clone(), max_data, random);
        NodeStreams { settings, network: Arc::new(Mutex::new(network)) }
    }

    pub(in crate::tokio_node) fn network(&self) -> SharedNetwork {
        self.network.clone()
    }

    /// Processes an event, and returns it if it is also for the tasks.
    pub(in crate::tokio_node) fn receive(&self, event: PeerEvent<M>) -> Option<PeerEvent<M>> {
        let mut network = lock(&self.network);
        match event {
            PeerEvent::Message(peer, message) => {
                match (self.settings.into_segment)(message) {
                    Ok(segment) => network.receive(peer, segment),
                    Err(other) => return Some(PeerEvent::Message(peer, other)),
                }
                return None;
            }
            PeerEvent::LinkUp(peer) => network.links.entry(peer).or_default().is_up = true,
            PeerEvent::LinkDown(peer) => network.lose_link(peer),
        }
        // Without messages no task would read the events of links, and their number would finally halt the node.
        self.settings.has_other_variants.then_some(event)
    }

    /// Sends the segments for which the links have room. The windows of many connections would overflow a link.
    pub(in crate::tokio_node) fn transmit(&self, cx: &mut Context<'_, impl TypedProcess<Message = M>>) {
        for (peer, link) in lock(&self.network).links.iter_mut().filter(|(_, link)| link.is_up) {
            // `Input::Writable` follows only if the room was below the limit of a message.
            while !link.outgoing.is_empty() && cx.room_towards(*peer) >= cx.limits().message {
                let segment = link.outgoing.pop_front().expect("the queue is not empty");
                cx.send(*peer, &(self.settings.from_segment)(segment));
            }
        }
    }
}
