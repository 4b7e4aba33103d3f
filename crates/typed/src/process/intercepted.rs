//! Lets a simulated host decide what a node sends. It gets the messages before ordered links number them, so that it can
//! withhold and add some without breaking a link.

use super::{LOOPBACK, Typed, TypedProcess};
use crate::links::DEFERRED;
use seedfast_boundary::{GroupId, Kind, Now, Outbox, Output, PeerSet};

/// A message that a node has sent, and that has not left it yet.
pub struct InterceptedMessage {
    /// The receivers. The node itself may be among those of a message that its host releases.
    pub to: PeerSet,
    /// Its kind.
    pub kind: Kind,
    /// Its encoding.
    pub frame: Vec<u8>,
}

/// Moves the messages among the outputs from `first` on. The frames of embedded processes stay.
#[cold]
pub(super) fn take_messages(out: &mut Outbox, first: usize, messages: &mut Vec<InterceptedMessage>) {
    let first = first.min(out.outputs().len());
    let is_message =
        |output: &mut Output| matches!(output, Output::Send { group: GroupId(0 | DEFERRED..), .. });
    for output in out.outputs_mut().extract_if(first.., is_message) {
        if let Output::Send { to, kind, frame, .. } = output {
            messages.push(InterceptedMessage { to, kind, frame: frame.to_vec() });
        }
    }
}

/// Keeps the messages of the following turns from leaving the node, until [`release_messages`].
pub fn intercept_messages<P>(node: &mut Typed<P>) {
    node.intercepted = Some(Vec::new());
}

/// Sends what `edit` makes of the intercepted messages, except for those that are too large.
pub fn release_messages<P: TypedProcess>(
    node: &mut Typed<P>,
    now: Now,
    out: &mut Outbox,
    edit: &mut dyn FnMut(Vec<InterceptedMessage>) -> Vec<InterceptedMessage>,
) {
    let mut messages = edit(node.intercepted.take().unwrap_or_default());
    messages.retain(|message| message.frame.len() <= node.queues.frame_limit);
    node.enter(now, out, |_, cx| {
        for InterceptedMessage { to, kind, frame } in messages {
            let kind = Typed::<P>::decode(&frame).map_or(kind, |message| cx.kind_of(&message, &frame));
            let buffer = cx.out.pool().copy_from(&frame);
            cx.out.send(to.without(cx.node), kind, GroupId(0), buffer);
            if let Some(queue) = cx.loopback.as_mut().filter(|_| to.contains(cx.node)) {
                // It precedes the node's own copy of the original, because most protocols keep the first of two.
                queue.insert(0, frame);
                cx.out.timer(LOOPBACK, Some(now.monotonic));
            }
        }
    });
}
