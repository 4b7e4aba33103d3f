//! The limits of a node, and its account of the queues towards its peers.

use crate::prepared::TO_ITSELF;
use seedfast_boundary::{NodeId, Output, PeerSet, QueueRelease};

/// Maximum length of an encoded request in bytes. Its frame of 2 MiB also holds a session and a sequence number.
pub const MAX_REQUEST: usize = (2 << 20) - 16;
/// Maximum length of an encoded response in bytes, with its sequence number.
pub const MAX_RESPONSE: usize = 22 << 20;
/// Maximum length of an encoded sequence number in bytes.
const MAX_SEQUENCE: usize = 10;

/// The sizes that a node must keep to, in bytes as [`encoded_len`](crate::encoded_len) counts them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SizeLimits {
    /// Maximum length of a message to a peer.
    pub message: usize,
    /// Maximum length of all messages that wait for one peer.
    pub queue: usize,
    /// Maximum length of a client's request. It can exceed that of a message.
    pub request: usize,
    /// Maximum length of a response.
    pub response: usize,
}

/// The bytes that a node has sent, and of which the transport has not reported that they left its queues.
#[derive(Default)]
pub(crate) struct QueueAccount {
    pub(crate) frame_limit: usize,
    /// By the id of the peer.
    queued: Vec<usize>,
    /// The position in the outbox up to which messages have been counted.
    pub(crate) counted: usize,
    /// The peers for which the node has seen too little room for the largest message.
    awaited: PeerSet,
}

impl QueueAccount {
    pub(crate) fn limits(&self) -> SizeLimits {
        SizeLimits {
            message: self.frame_limit,
            queue: self.frame_limit * QueueRelease::FRAMES,
            request: MAX_REQUEST,
            response: MAX_RESPONSE - MAX_SEQUENCE,
        }
    }

    /// Counts the new messages of a turn, including those of embedded processes.
    pub(crate) fn count(&mut self, outputs: &[Output]) {
        for output in outputs.iter().skip(self.counted) {
            if let Output::Send { to, group, frame, .. } = output
                && *group != TO_ITSELF
            {
                to.iter().for_each(|peer| *self.queued(peer) += QueueRelease::FRAME_HEADER + frame.len());
            }
        }
        self.counted = outputs.len();
    }

    pub(crate) fn queued(&mut self, peer: NodeId) -> &mut usize {
        let index = usize::from(peer.0);
        if index >= self.queued.len() {
            self.queued.resize(index + 1, 0);
        }
        &mut self.queued[index]
    }

    pub(crate) fn room(&mut self, peer: NodeId) -> usize {
        let room = self.limits().queue.saturating_sub(*self.queued(peer) + QueueRelease::FRAME_HEADER);
        if room < self.frame_limit {
            self.awaited = self.awaited.with(peer);
        }
        room
    }

    /// Applies a notice of the transport. Returns whether the node has waited for room, and has it now.
    pub(crate) fn release(&mut self, QueueRelease { peer, bytes }: QueueRelease) -> bool {
        let queued = self.queued(peer);
        *queued = queued.saturating_sub(bytes as usize);
        let is_writable = self.awaited.contains(peer) && self.room(peer) >= self.frame_limit;
        if is_writable {
            self.awaited = self.awaited.without(peer);
        }
        is_writable
    }

    pub(crate) fn clear(&mut self) {
        self.queued.fill(0);
    }
}
