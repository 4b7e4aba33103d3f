//! The messages between the kernels of nodes that share volumes. Those nodes are on one host, so no fault of the network
//! affects the messages.

use libc::ucred;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::BTreeMap;

pub(in crate::kernel) enum VolumeMessage {
    /// A lock on a file was released.
    Unlocked,
    FileEvent(SharedFileEvent),
    /// Something has happened on the connection of Unix sockets with this number.
    Socket(u64, BridgeMessage),
    /// The sender's program has ended, and with it all of its connections.
    Ended,
}

/// An event of inotify.
pub(in crate::kernel) struct SharedFileEvent {
    pub(in crate::kernel) watched: usize,
    pub(in crate::kernel) mask: u32,
    pub(in crate::kernel) cookie: u32,
    pub(in crate::kernel) name: Vec<u8>,
    pub(in crate::kernel) is_unlinked: bool,
}

pub(in crate::kernel) enum BridgeMessage {
    /// A client with this path has connected to the socket with this inode number.
    Connect {
        file: u64,
        path: Vec<u8>,
        process: ucred,
    },
    /// Segments, each with the process, the user and the group that sent it.
    Data(Vec<(Vec<u8>, [u32; 3])>),
    /// The sender has room for more data.
    Acknowledge,
    Shutdown {
        reading: bool,
        writing: bool,
    },
    Close {
        is_reset: bool,
    },
}

/// A Unix socket that is bound to a file of a shared volume.
#[derive(Clone)]
pub(in crate::kernel) struct SharedSocket {
    pub(in crate::kernel) node: u8,
    pub(in crate::kernel) object: usize,
    pub(in crate::kernel) kind: i32,
    pub(in crate::kernel) path: Vec<u8>,
    /// The process that has called `listen`.
    pub(in crate::kernel) listener: Option<ucred>,
}

#[derive(Default)]
pub struct VolumeMail {
    /// The nodes that need a turn.
    pub woken: PeerSet,
    /// The nodes that have lost power at this instant, and the readers of their volumes.
    pub(in crate::kernel) unpowered: PeerSet,
    pub(in crate::kernel) readers_of_unpowered: PeerSet,
    /// The messages for each node, with their senders.
    inboxes: BTreeMap<u8, Vec<(u8, VolumeMessage)>>,
    /// The sockets by the inode numbers of their files.
    pub(in crate::kernel) sockets: BTreeMap<u64, SharedSocket>,
    /// The number of connections so far, and the nodes that have had one.
    connections: u64,
    connected: PeerSet,
}

impl VolumeMail {
    pub(in crate::kernel) fn send(&mut self, from: u8, to: u8, message: VolumeMessage) {
        self.inboxes.entry(to).or_default().push((from, message));
        self.woken = self.woken.with(NodeId(to));
    }

    pub(in crate::kernel) fn receive(&mut self, node: u8) -> Vec<(u8, VolumeMessage)> {
        self.inboxes.remove(&node).unwrap_or_default()
    }

    /// Returns a reader that has yet to lose power with its writer. Nodes may read each other's volumes, so each is
    /// returned only once until there is no other.
    pub fn next_unpowered(&mut self, is_reachable: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let next = self.readers_of_unpowered.and_not(self.unpowered).iter().find(|node| is_reachable(*node));
        if next.is_none() {
            self.unpowered = PeerSet::EMPTY;
            self.readers_of_unpowered = PeerSet::EMPTY;
        }
        next
    }

    /// Returns the number of a new connection.
    pub(in crate::kernel) fn connect(&mut self, client: u8, server: u8) -> u64 {
        self.connected = self.connected.with(NodeId(client)).with(NodeId(server));
        self.connections += 1;
        self.connections
    }

    /// Ends the sockets and the connections of a node's program.
    pub(in crate::kernel) fn end_program(&mut self, node: u8) {
        self.sockets.retain(|_, socket| socket.node != node);
        if self.connected.contains(NodeId(node)) {
            for peer in self.connected.without(NodeId(node)).iter() {
                self.send(node, peer.0, VolumeMessage::Ended);
            }
        }
    }
}
