//! The turns of a node whose links are ordered.

use super::{Context, Typed, TypedProcess};
use crate::encoding::DecodeFailure;
use crate::links::frame::OVERHEAD;
use crate::links::{LINK_TIMER, LinkEvent, OrderedLinks};
use seedfast_boundary::{GroupId, Input, NodeId, Now, Outbox, QueueRelease};

impl<P> Context<'_, P> {
    /// Whether the protocol has declared ordered links.
    #[doc(hidden)]
    pub fn has_ordered_links(&self) -> bool {
        self.host.has_ordered_links
    }
}

impl<P: TypedProcess> Typed<P> {
    fn links(&mut self) -> &mut OrderedLinks {
        self.links.as_mut().expect("the start is the first input")
    }

    pub(super) fn ordered_turn(&mut self, now: Now, mut input: Input, out: &mut Outbox) {
        if let Input::Start(start) = &mut input {
            self.links = Some(Box::new(OrderedLinks::new(start)));
            start.frame_limit = start.frame_limit.saturating_sub(OVERHEAD as u32);
            self.queues.frame_limit = start.frame_limit as usize;
        }
        let (timeout, ends_burst) = (self.messaging.link_timeout, matches!(input, Input::EndOfBurst));
        match input {
            Input::Receive { from, group: GroupId(0), frame, .. } => {
                if self.protocol.accepts_links() {
                    self.links().receive(from, &frame, now.monotonic, out);
                }
            }
            Input::Timer { id: LINK_TIMER } => self.links().timer(timeout, now.monotonic, out),
            // Acknowledgements make room, not the transport.
            Input::QueueRelease(_) => {}
            input => self.enter(now, out, |protocol, cx| Self::dispatch(protocol, input, cx)),
        }
        while let Some((peer, event)) = self.links().next_event() {
            let mut is_gap = false;
            self.enter(now, out, |protocol, cx| is_gap = Self::dispatch_event(protocol, peer, event, cx));
            if is_gap {
                self.links().refuse_message(peer, now.monotonic, out);
            }
        }
        if ends_burst && self.protocol.accepts_links() {
            let members = self.nodes;
            self.links().end_burst(members, timeout, now.monotonic, out);
        }
    }

    /// Returns whether the event was a valid message that this node had to refuse.
    fn dispatch_event(protocol: &mut P, peer: NodeId, event: LinkEvent, cx: &mut Context<'_, P>) -> bool {
        match event {
            LinkEvent::Up { was_down } => {
                if was_down {
                    cx.log(format_args!("link to {peer} up"));
                }
                protocol.on_link_up(peer, cx);
            }
            LinkEvent::Down { why } => {
                cx.log(format_args!("link to {peer} down ({why})"));
                protocol.on_link_down(peer, cx);
            }
            LinkEvent::Message(bytes) => {
                let decoded = Self::decode(&bytes);
                let is_refused = matches!(decoded, Err(DecodeFailure::TooDeep | DecodeFailure::OutOfMemory));
                Self::deliver(protocol, peer, decoded, cx);
                return is_refused;
            }
            LinkEvent::Room => {
                if cx.queues.release(QueueRelease { peer, bytes: 0 }) {
                    protocol.input(Input::Writable { peer }, cx);
                }
            }
        }
        false
    }
}
