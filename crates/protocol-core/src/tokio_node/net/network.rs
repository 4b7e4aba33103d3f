//! The listeners and connections of one node, and the segments that wait for its links.

use super::StreamSegment;
use super::connection::{SegmentQueue, StreamConnection, StreamPhase};
use crate::tokio_node::mailbox::TaskMailbox;
use seedfast_boundary::NodeId;
use seedfast_boundary::random::Random;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// One in this many connections of a broken link becomes half-open, so that a few faults show both ways to end.
const HALF_OPEN_ODDS: u64 = 2;

pub(in crate::tokio_node) type SharedNetwork = Arc<Mutex<StreamNetwork>>;

/// The connections that a listener has not returned yet.
pub(super) type UnacceptedStreams = Arc<TaskMailbox<StreamEndKey>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StreamEndKey {
    pub(super) peer: NodeId,
    /// The link's epoch at the start. A restarted peer reuses numbers, while tasks may still own the former streams.
    epoch: u64,
    number: u64,
}

#[derive(Default)]
pub(super) struct StreamLink {
    pub(super) is_up: bool,
    /// How often the link has broken.
    epoch: u64,
    pub(super) outgoing: SegmentQueue,
}

pub(in crate::tokio_node) struct StreamNetwork {
    pub(super) node: NodeId,
    pub(super) hosts: Vec<String>,
    /// Maximum number of bytes in a segment.
    pub(super) max_data: usize,
    pub(super) links: BTreeMap<NodeId, StreamLink>,
    pub(super) listeners: BTreeMap<u16, UnacceptedStreams>,
    /// An entry stays until its stream is dropped, or the listener that has not returned it yet.
    connections: BTreeMap<StreamEndKey, StreamConnection>,
    next_number: u64,
    random: Random,
}

impl StreamNetwork {
    pub(super) fn new(node: NodeId, hosts: Vec<String>, max_data: usize, random: Random) -> Self {
        StreamNetwork {
            node,
            hosts,
            max_data,
            links: BTreeMap::from([(node, StreamLink { is_up: true, ..StreamLink::default() })]),
            listeners: BTreeMap::new(),
            connections: BTreeMap::new(),
            next_number: 0,
            random,
        }
    }

    /// Returns the connection of a stream, with what its operations need.
    pub(super) fn parts(
        &mut self,
        key: StreamEndKey,
    ) -> (&mut StreamConnection, &mut SegmentQueue, &mut Random) {
        let connection = self.connections.get_mut(&key).expect("only the stream's drop removes it");
        (connection, &mut self.links.entry(key.peer).or_default().outgoing, &mut self.random)
    }

    /// Begins a connection. If the link is down, its first segment waits for it.
    pub(super) fn connect(&mut self, peer: NodeId, port: u16) -> StreamEndKey {
        let link = self.links.entry(peer).or_default();
        let key = StreamEndKey { peer, epoch: link.epoch, number: self.next_number };
        self.next_number += 2;
        self.connections.insert(key, StreamConnection::new(key.number, StreamPhase::Connecting));
        link.outgoing.push_back(StreamSegment::Connect(key.number, port));
        key
    }

    pub(super) fn close(&mut self, key: StreamEndKey) {
        if let Some(connection) = self.connections.remove(&key) {
            connection.close(&mut self.links.entry(key.peer).or_default().outgoing);
        }
    }

    pub(super) fn receive(&mut self, peer: NodeId, segment: StreamSegment) {
        let link = self.links.entry(peer).or_default();
        let number = segment.receiver_number();
        let key = StreamEndKey { peer, epoch: link.epoch, number };
        if let Some(connection) = self.connections.get_mut(&key) {
            return connection.receive(segment, &mut link.outgoing);
        }
        // The even numbers belong to the connections that this node begins.
        let may_accept = number % 2 == 1;
        match segment {
            StreamSegment::Connect(_, port)
                if may_accept && let Some(listener) = self.listeners.get(&port) =>
            {
                self.connections.insert(key, StreamConnection::new(number, StreamPhase::Open));
                link.outgoing.push_back(StreamSegment::Accept(number));
                listener.push(key);
            }
            StreamSegment::Connect(..) | StreamSegment::Data(..) => {
                link.outgoing.push_back(StreamSegment::Reset(number));
            }
            // They have crossed the last segment of a dropped stream.
            StreamSegment::Accept(_)
            | StreamSegment::Consumed(..)
            | StreamSegment::Shutdown(_)
            | StreamSegment::Reset(_) => {}
        }
    }

    /// Ends the connections to `peer`, because segments may have been lost.
    pub(super) fn lose_link(&mut self, peer: NodeId) {
        let link = self.links.entry(peer).or_default();
        *link = StreamLink { epoch: link.epoch + 1, ..StreamLink::default() };
        for (_, connection) in self.connections.iter_mut().filter(|(key, _)| key.peer == peer) {
            connection.lose_link(self.random.below(HALF_OPEN_ODDS) == 0);
        }
    }
}
