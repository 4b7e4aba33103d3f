//! Sessions over a network that loses, duplicates and reorders frames.
//!
//! Omni-Paxos assumes session-based FIFO links (Ng, Haridi and Carbone, EuroSys 2023), as TCP provides them. So a frame
//! that is not the newest of its sender is discarded, and a gap counts as a new connection.

use seedfast::prelude::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The position of a frame on its link.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct SessionStamp {
    /// The sender's incarnation and the number of the frame in it.
    position: (u32, u64),
    /// The receiver's incarnation according to the sender. No frame passes from one incarnation to the next.
    receiver: u32,
}

#[derive(Default)]
struct PeerSession {
    sent: u64,
    /// The position of the newest frame that arrived.
    received: (u32, u64),
    /// Whether that frame was delivered.
    is_connected: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FrameOrder {
    Next,
    /// The frame is the first of a new connection.
    Reconnected,
    /// The frame is discarded, and its sender needs a frame to learn the current incarnation.
    OtherIncarnation,
    Discard,
}

#[derive(Default)]
pub(crate) struct FifoLinks {
    pub(crate) incarnation: u32,
    peers: BTreeMap<NodeId, PeerSession>,
}

impl FifoLinks {
    pub(crate) fn stamp(&mut self, to: NodeId) -> SessionStamp {
        let peer = self.peers.entry(to).or_default();
        peer.sent += 1;
        SessionStamp { position: (self.incarnation, peer.sent), receiver: peer.received.0 }
    }

    pub(crate) fn receive(&mut self, from: NodeId, stamp: SessionStamp) -> FrameOrder {
        let peer = self.peers.entry(from).or_default();
        if stamp.position <= peer.received {
            return FrameOrder::Discard;
        }
        let is_next = peer.is_connected && stamp.position == (peer.received.0, peer.received.1 + 1);
        (peer.received, peer.is_connected) = (stamp.position, stamp.receiver == self.incarnation);
        match (peer.is_connected, is_next) {
            (false, _) => FrameOrder::OtherIncarnation,
            (true, true) => FrameOrder::Next,
            (true, false) => FrameOrder::Reconnected,
        }
    }
}
