//! Messages and responses that are encoded in one turn and sent in a later one, for which an outbox is enough.

use crate::{Context, ReplyTo, TypedProcess, encode};
use seedfast_boundary::{Buffer, ConnectionId, GroupId, Kind, NodeId, Outbox, Output, PeerSet};
use serde::Serialize;

/// Marks a prepared message of a node to itself. It never leaves the turn.
pub(crate) const TO_ITSELF: GroupId = GroupId(u32::from_le_bytes(*b"SELF"));

/// An encoded message or response.
pub struct PreparedOutput {
    destination: PreparedDestination,
    bytes: Buffer,
}

enum PreparedDestination {
    Node(NodeId, Kind, GroupId),
    Client(ConnectionId),
}

impl PreparedOutput {
    /// Prepares what [`Context::send`] would send.
    pub fn message<P: TypedProcess>(to: NodeId, message: &P::Message, cx: &mut Context<'_, P>) -> Self {
        let bytes = encode(message, cx.out.buffer());
        let (kind, group) = cx.deferred_route(message, &bytes);
        let group = if to == cx.node { TO_ITSELF } else { group };
        PreparedOutput { destination: PreparedDestination::Node(to, kind, group), bytes }
    }

    /// Prepares what [`Context::respond`] would send.
    pub fn response(reply: ReplyTo, response: &impl Serialize, out: &mut Outbox) -> Self {
        let (connection, bytes) = reply.encode(response, out);
        PreparedOutput { destination: PreparedDestination::Client(connection), bytes }
    }

    /// Returns its length in bytes.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Sends it, in a turn of the node that prepared it.
    pub fn send(self, out: &mut Outbox) {
        match self.destination {
            PreparedDestination::Node(to, kind, group) => out.send(PeerSet::one(to), kind, group, self.bytes),
            PreparedDestination::Client(connection) => out.respond(connection, self.bytes),
        }
    }
}

/// Removes the prepared messages of a node to itself from the outputs of a turn, which begin at `first`.
#[inline]
pub(crate) fn take_own_messages(out: &mut Outbox, first: usize) -> Vec<Vec<u8>> {
    let mut frames = Vec::new();
    let is_own = |output: &mut Output| matches!(output, Output::Send { group: TO_ITSELF, .. });
    if first < out.outputs().len() {
        for output in out.outputs_mut().extract_if(first.., is_own) {
            if let Output::Send { frame, .. } = output {
                frames.push(frame.to_vec());
            }
        }
    }
    frames
}
