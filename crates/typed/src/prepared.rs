//! Messages, responses and steps that are encoded in one turn and sent in a later one, for which an outbox is enough.

use crate::steps::{STEP, encode_step};
use crate::{Context, ReplyTo, TypedProcess};
use seedfast_boundary::{Buffer, ConnectionId, GroupId, Kind, NodeId, Outbox, Output, PeerSet};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

/// Marks a prepared message of a node to itself. It never leaves the turn.
pub(crate) const TO_ITSELF: GroupId = GroupId(u32::from_le_bytes(*b"SELF"));

/// An encoded message, response or step.
pub struct PreparedOutput {
    destination: PreparedDestination,
    bytes: Buffer,
}

enum PreparedDestination {
    Node(NodeId, Kind, GroupId),
    Client(ConnectionId),
    Specification,
    /// The message was too deep.
    Nowhere,
}

impl PreparedOutput {
    /// Prepares what [`Context::send`] would send.
    pub fn message<P: TypedProcess>(to: NodeId, message: &P::Message, cx: &mut Context<'_, P>) -> Self {
        let Some(bytes) = cx.encode_message(PeerSet::one(to), message) else {
            return PreparedOutput { destination: PreparedDestination::Nowhere, bytes: Buffer::new() };
        };
        let (kind, group) = cx.deferred_route(message, &bytes);
        let group = if to == cx.node { TO_ITSELF } else { group };
        PreparedOutput { destination: PreparedDestination::Node(to, kind, group), bytes }
    }

    /// Prepares what [`Context::respond`] would send.
    pub fn response(reply: ReplyTo, response: &impl Serialize, out: &mut Outbox) -> Self {
        let (connection, bytes) = reply.encode(response, out);
        PreparedOutput { destination: PreparedDestination::Client(connection), bytes }
    }

    /// Prepares what [`Context::step`] would report. Returns `None` in production.
    pub fn step<T: Serialize + DeserializeOwned + Debug>(
        step: impl FnOnce() -> T,
        out: &mut Outbox,
    ) -> Option<Self> {
        // Only a build with the simulator has the feature. A real node also observes, in order to log its lines.
        if !cfg!(feature = "json") || !out.observing() {
            return None;
        }
        let bytes = encode_step(&step(), out);
        Some(PreparedOutput { destination: PreparedDestination::Specification, bytes })
    }

    /// Whether it is a step.
    pub fn is_step(&self) -> bool {
        matches!(self.destination, PreparedDestination::Specification)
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
            PreparedDestination::Specification => out.push(Output::Observe { kind: STEP, bytes: self.bytes }),
            PreparedDestination::Nowhere => {}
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
