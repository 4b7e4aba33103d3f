//! A record of the frames that were sent and received, over all nodes and their incarnations.

use seedfast_core::random::mix;
use seedfast_core::{GroupId, Instant, Kind, NodeId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The number of arrivals whose times are kept for each link: those of more than one reconnection.
const RECENT: usize = 256;
/// The length of a frame's header: the sender, the receiver and the number.
const HEADER: usize = 10;

/// One direction between two nodes.
#[derive(Clone, Debug, Default)]
struct LinkRecord {
    /// The number of the next frame.
    next: u64,
    /// The frames that arrived.
    arrived: BTreeSet<u64>,
    /// The time of the last arrival.
    last: Instant,
    /// The times of the most recent arrivals.
    recent: VecDeque<Instant>,
    /// The bytes that the transport accepted during the flood.
    flooded: usize,
    /// Frames from this number on come from a newly formatted journal. The receiver knows the old one and must refuse
    /// them.
    refused_from: Option<u64>,
}

/// The record of all frames.
pub(super) struct FrameLedger {
    nodes: u8,
    links: Vec<LinkRecord>,
    done: u64,
    reconnected: u64,
}

/// The contents of a frame. The length and all bytes are determined by the link and the frame's number.
pub(super) struct NumberedFrame {
    pub(super) kind: Kind,
    pub(super) group: GroupId,
    pub(super) bytes: Vec<u8>,
}

fn frame(from: NodeId, to: NodeId, number: u64, length: usize) -> NumberedFrame {
    let mut bytes = Vec::with_capacity(length.max(HEADER) + 8);
    bytes.extend([from.0, to.0]);
    bytes.extend_from_slice(&number.to_le_bytes());
    let key = mix(number << 16 | u64::from(from.0) << 8 | u64::from(to.0));
    let words = length.saturating_sub(HEADER).div_ceil(8) as u64;
    for word in 0..words {
        bytes.extend_from_slice(&word.wrapping_mul(key | 1).wrapping_add(key).to_le_bytes());
    }
    bytes.truncate(length.max(HEADER));
    NumberedFrame { kind: Kind(number as u8 % 9), group: GroupId(number as u32 % 3), bytes }
}

impl FrameLedger {
    pub(super) fn new(nodes: u8) -> Self {
        let links = vec![LinkRecord::default(); usize::from(nodes) * usize::from(nodes)];
        FrameLedger { nodes, links, done: 0, reconnected: 0 }
    }

    fn link(&mut self, from: NodeId, to: NodeId) -> &mut LinkRecord {
        &mut self.links[usize::from(from.0) * usize::from(self.nodes) + usize::from(to.0)]
    }

    /// Creates the next frame of `length` bytes from one node to another.
    pub(super) fn send(&mut self, from: NodeId, to: NodeId, length: usize) -> NumberedFrame {
        let link = self.link(from, to);
        link.next += 1;
        let number = link.next;
        frame(from, to, number, length)
    }

    /// Records that the journal of `from` was newly formatted. Nodes that have received frames from it before must not
    /// receive any more.
    pub(super) fn reformatted(&mut self, from: NodeId) {
        for to in (0..self.nodes).map(NodeId) {
            for (one, other) in [(from, to), (to, from)] {
                let link = self.link(one, other);
                if !link.arrived.is_empty() {
                    link.refused_from.get_or_insert(link.next + 1);
                }
            }
        }
    }

    /// Records and checks a frame that arrived.
    ///
    /// # Errors
    /// The rule that the transport violated.
    pub(super) fn receive(
        &mut self,
        now: Instant,
        (from, to): (NodeId, NodeId),
        kind: Kind,
        group: GroupId,
        bytes: &[u8],
    ) -> Result<(), String> {
        let number = bytes.get(2..HEADER).and_then(|number| number.try_into().ok()).map(u64::from_le_bytes);
        let number = number.filter(|number| {
            let sent = frame(from, to, *number, bytes.len());
            sent.bytes == bytes && (sent.kind, sent.group) == (kind, group)
        });
        let Some(number) = number else {
            return Err(format!("{to} received {} bytes from {from} that {from} has not sent", bytes.len()));
        };
        let link = self.link(from, to);
        link.last = now;
        link.recent.push_back(now);
        if link.recent.len() > RECENT {
            link.recent.pop_front();
        }
        if number > link.next {
            return Err(format!("{to} received frame {number} of {from} before it was sent"));
        }
        if link.refused_from.is_some_and(|refused| number >= refused) {
            return Err(format!("{to} received a frame of {from}, although one of them was reformatted"));
        }
        if !link.arrived.insert(number) {
            return Err(format!("{to} received frame {number} of {from} twice"));
        }
        Ok(())
    }

    /// Adds a frame that the transport accepted for a node that reads nothing, and returns the total size of such
    /// frames.
    pub(super) fn flood(&mut self, from: NodeId, to: NodeId, bytes: usize) -> usize {
        let link = self.link(from, to);
        link.flooded += bytes;
        link.flooded
    }

    /// Checks that a frame has arrived in each direction between `node` and `peer` since `since`.
    ///
    /// # Errors
    /// The direction that does not work.
    pub(super) fn connected(&mut self, node: NodeId, peer: NodeId, since: Instant) -> Result<(), String> {
        for (from, to) in [(node, peer), (peer, node)] {
            let last = self.link(from, to).last;
            if last < since {
                return Err(format!(
                    "{to} has received nothing from {from} since {last:?}, without any fault"
                ));
            }
        }
        Ok(())
    }

    /// Returns the time by which both directions between two nodes had worked after `since`.
    pub(super) fn first_since(&self, node: NodeId, peer: NodeId, since: Instant) -> Option<Instant> {
        let first = |from: NodeId, to: NodeId| {
            let link = &self.links[usize::from(from.0) * usize::from(self.nodes) + usize::from(to.0)];
            link.recent.iter().find(|at| **at >= since).copied()
        };
        Some(first(node, peer)?.max(first(peer, node)?))
    }

    /// Records that the first node was connected again after it had reopened its transport.
    pub(super) fn reconnected(&mut self) {
        self.reconnected += 1;
    }

    /// Records that `node` has finished.
    pub(super) fn done(&mut self, node: NodeId) {
        self.done |= 1 << node.0;
    }

    pub(super) fn is_done(&self) -> bool {
        self.done.count_ones() == u32::from(self.nodes)
    }

    pub(super) fn effects(&self) -> BTreeMap<&'static str, u64> {
        let received = self.links.iter().map(|link| link.arrived.len() as u64).sum();
        let sent = self.links.iter().map(|link| link.next).sum();
        [
            ("transport.sent", sent),
            ("transport.received", received),
            ("transport.reconnected", self.reconnected),
        ]
        .into()
    }
}
