//! TCP and UDP over the frames of the world.
//!
//! A connection is a [`Pipe`] at each end, which retransmits what the network loses. What may happen: a refusal, a
//! reset, a timeout after half a minute without a response, a connection that one end has forgotten. What can never
//! happen: a byte out of order, duplicated or invented.

mod address;
mod http;
mod options;
mod sockets;

pub(crate) use address::{PortDirectory, encode_address, node_address};
pub(super) use options::NetworkInterface;
pub(super) use sockets::{InternetProtocol, OPERATIONS, SocketObject};

use super::Kernel;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::{ConnectionId, GroupId, Instant, Kind, NodeId, PeerSet};
use seedfast_sim::stream::{Pipe, StreamChunk, flag};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The kinds of frames.
const FROM_OPENER: Kind = Kind(1);
const FROM_ACCEPTOR: Kind = Kind(2);
const DATAGRAM: Kind = Kind(3);
/// The capacity of each buffer of a socket, in bytes.
const BUFFER: usize = 256 << 10;

/// The number that stands for every client endpoint of the world in addresses. No node has it.
const CLIENTS: u8 = 99;

/// Where the frames of a connection go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RemoteEnd {
    Node(u8),
    /// A client endpoint of the world, which only opens connections.
    Client(ConnectionId),
}

/// Identifies one end of a connection. Both ends are on one node if it is a loopback connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConnectionKey {
    peer: RemoteEnd,
    /// Unique for the opener throughout the run. The lowest 16 bits are the opener's port.
    stream: u64,
    is_opener: bool,
}

/// What keeps a connection open.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ConnectionOwner {
    /// The listener of this port, until the handshake is complete.
    Handshake(u16),
    /// A socket, or the queue of a listener.
    Program,
    /// Its last bytes and its end are still being delivered.
    Kernel,
}

struct TcpConnection {
    pipe: Pipe,
    owner: ConnectionOwner,
    /// The error that the next call reports.
    error: Option<i32>,
    edges: u64,
    is_read_shut: bool,
    http: http::HttpExchange,
}

/// A port that sockets are bound to.
#[derive(Default)]
struct BoundPort {
    /// The address family of each socket. A program may bind one port for IPv4 and IPv6, and both share the queue.
    families: Vec<i32>,
    is_listening: bool,
    connections: VecDeque<ConnectionKey>,
    /// The datagrams, each with the node and the port of its sender.
    datagrams: VecDeque<((u8, u16), Vec<u8>)>,
    edges: u64,
}

/// A port and whether it is one of UDP.
type PortKey = (u16, bool);

#[derive(Default)]
pub(super) struct NetworkStack {
    connections: BTreeMap<ConnectionKey, TcpConnection>,
    ports: BTreeMap<PortKey, BoundPort>,
    options: BTreeMap<super::descriptors::ObjectId, super::sockets::SocketOptions>,
    loopback: VecDeque<(Kind, Vec<u8>)>,
    /// Every connection that was accepted. Like the initial sequence numbers of TCP, this keeps late copies of frames
    /// from opening one a second time.
    accepted: BTreeSet<ConnectionKey>,
    /// Counts the streams and the ephemeral ports.
    opened: u64,
}

impl NetworkStack {
    pub(super) fn lose_power(&mut self) {
        self.connections.clear();
    }

    pub(super) fn deadline(&self) -> Option<u64> {
        self.connections
            .values()
            .filter_map(|connection| connection.pipe.deadline())
            .min()
            .map(Instant::as_nanos)
    }
}

impl ConnectionKey {
    /// Returns the number by which the peer's address is known.
    fn host(self) -> u8 {
        match self.peer {
            RemoteEnd::Node(node) => node,
            RemoteEnd::Client(_) => CLIENTS,
        }
    }

    fn kind(self) -> Kind {
        if self.is_opener { FROM_OPENER } else { FROM_ACCEPTOR }
    }
}

impl TcpConnection {
    fn new(pipe: Pipe, owner: ConnectionOwner) -> Self {
        TcpConnection {
            pipe,
            owner,
            error: None,
            edges: 0,
            is_read_shut: false,
            http: http::HttpExchange::default(),
        }
    }

    fn is_writable(&self) -> bool {
        !self.pipe.opening && self.pipe.unacknowledged() < BUFFER
    }
}

/// Splits a datagram into the port of its sender, that of its receiver, and its payload, unless it is damaged.
fn decode_datagram(frame: &[u8]) -> Option<(u16, u16, &[u8])> {
    let (checked, checksum) = frame.split_last_chunk()?;
    let (&[a, b, c, d], payload) = checked.split_first_chunk()?;
    (xxh3_64(checked) == u64::from_le_bytes(*checksum)).then_some((
        u16::from_le_bytes([a, b]),
        u16::from_le_bytes([c, d]),
        payload,
    ))
}

/// Describes a frame for the readers of a trace.
pub(crate) fn describe(kind: Kind, frame: &[u8]) -> Option<String> {
    let (header, payload) = match kind {
        DATAGRAM => {
            decode_datagram(frame).map(|(from, to, payload)| (format!("udp {from} to {to}"), payload))?
        }
        _ => match StreamChunk::decode(frame).ok()? {
            chunk if chunk.has(flag::RESET) => {
                return Some(format!("tcp stream {:x} is reset", chunk.stream));
            }
            chunk => (format!("tcp {chunk}"), chunk.payload),
        },
    };
    Some(match payload.len() {
        0 => header,
        length => format!("{header}: {}", payload[..length.min(48)].escape_ascii()),
    })
}

impl Kernel {
    /// Sends the frame that `encode` writes, if it returns true.
    fn transmit(
        &mut self,
        to: RemoteEnd,
        kind: Kind,
        encode: impl FnOnce(&mut Self, &mut Vec<u8>) -> bool,
    ) -> bool {
        let mut frame = self.out.buffer();
        let is_written = encode(self, &mut frame);
        let frame = frame.freeze();
        match to {
            _ if !is_written => self.out.pool().recycle(frame),
            RemoteEnd::Client(connection) => self.out.respond(connection, frame),
            RemoteEnd::Node(node) if node != self.setup.node => {
                self.out.send(PeerSet::one(NodeId(node)), kind, GroupId(0), frame)
            }
            RemoteEnd::Node(_) => {
                self.network.loopback.push_back((kind, frame.to_vec()));
                self.turn.has_changed = true;
                self.out.pool().recycle(frame);
            }
        }
        is_written
    }

    pub(super) fn deliver_loopback(&mut self) {
        while let Some((kind, frame)) = self.network.loopback.pop_front() {
            self.receive(self.setup.node, kind, &frame);
        }
    }

    pub(super) fn receive(&mut self, from: u8, kind: Kind, frame: &[u8]) {
        if kind == DATAGRAM {
            return self.receive_datagram(from, frame);
        }
        self.receive_chunk(RemoteEnd::Node(from), kind, frame);
    }

    pub(super) fn receive_from_client(&mut self, connection: ConnectionId, frame: &[u8]) {
        self.receive_chunk(RemoteEnd::Client(connection), FROM_OPENER, frame);
    }

    /// Resets the connections of a client whose path to this node is gone.
    pub(super) fn lose_client(&mut self, connection: ConnectionId) {
        let peer = RemoteEnd::Client(connection);
        for (_, lost) in self.network.connections.iter_mut().filter(|(key, _)| key.peer == peer) {
            if !std::mem::replace(&mut lost.pipe.broken, true) {
                (lost.error, lost.edges) = (Some(libc::ECONNRESET), lost.edges + 1);
            }
        }
    }

    fn receive_chunk(&mut self, from: RemoteEnd, kind: Kind, frame: &[u8]) {
        let Ok(chunk) = StreamChunk::decode(frame) else { return };
        let key = ConnectionKey { peer: from, stream: chunk.stream, is_opener: kind == FROM_ACCEPTOR };
        let now = Instant::from_nanos(self.now());
        let Some(connection) = self.network.connections.get_mut(&key) else {
            return self.open_or_refuse(key, &chunk);
        };
        if connection.owner == ConnectionOwner::Kernel
            && !chunk.payload.is_empty()
            && connection.pipe.has_new_bytes(&chunk)
        {
            // No program will read these bytes, and the peer has to learn that.
            return self.reset(key);
        }
        let state = |connection: &TcpConnection| {
            (connection.pipe.received(), connection.is_writable(), connection.pipe.broken)
        };
        let (before, was_opening) = (state(connection), connection.pipe.opening);
        connection.pipe.arrive(&chunk, now);
        connection.edges += u64::from(state(connection) != before);
        if connection.pipe.broken && !before.2 {
            connection.error = match (was_opening, connection.pipe.ended) {
                (true, _) => Some(libc::ECONNREFUSED),
                (_, false) => Some(libc::ECONNRESET),
                // The peer had closed in order, so only a write can fail.
                (_, true) => None,
            };
        }
        if let ConnectionOwner::Handshake(port) = connection.owner
            && connection.pipe.confirmed
        {
            connection.owner = ConnectionOwner::Program;
            let Some(port) = self.network.ports.get_mut(&(port, false)) else { return self.reset(key) };
            port.connections.push_back(key);
            port.edges += 1;
        }
    }

    fn open_or_refuse(&mut self, key: ConnectionKey, chunk: &StreamChunk<'_>) {
        let is_listening = self.network.ports.get(&(chunk.port, false)).is_some_and(|port| port.is_listening);
        if chunk.has(flag::OPEN) && is_listening && self.network.accepted.insert(key) {
            let pipe = Pipe::accept(chunk, BUFFER as u64, Instant::from_nanos(self.now()));
            self.network
                .connections
                .insert(key, TcpConnection::new(pipe, ConnectionOwner::Handshake(chunk.port)));
        } else if !chunk.has(flag::RESET) {
            self.reset(key);
        }
    }

    fn receive_datagram(&mut self, from: u8, frame: &[u8]) {
        if let Some((source, destination, payload)) = decode_datagram(frame)
            && let Some(port) = self.network.ports.get_mut(&(destination, true))
            && port.datagrams.iter().map(|(_, queued)| queued.len() + 256).sum::<usize>() < BUFFER
        {
            port.datagrams.push_back(((from, source), payload.to_vec()));
            port.edges += 1;
        }
    }

    /// Sends `scratch` as a datagram.
    fn send_datagram(&mut self, source: u16, (node, destination): (u8, u16)) {
        self.transmit(RemoteEnd::Node(node), DATAGRAM, |kernel, frame| {
            frame.extend([source, destination].map(u16::to_le_bytes).as_flattened());
            frame.extend(&kernel.scratch);
            frame.extend(xxh3_64(frame).to_le_bytes());
            true
        });
    }

    /// Discards a connection and sends a reset to its peer.
    fn reset(&mut self, key: ConnectionKey) {
        self.network.connections.remove(&key);
        self.transmit(key.peer, key.kind(), |_, frame| {
            StreamChunk { flags: flag::RESET, stream: key.stream, ..StreamChunk::default() }.encode(frame);
            true
        });
    }

    /// Resets the connections of a process that has crashed.
    pub(super) fn reset_connections(&mut self) {
        while let Some(key) = self.network.connections.keys().next().copied() {
            self.reset(key);
        }
        self.network.ports.clear();
        self.network.loopback.clear();
    }

    /// Closes a connection as Linux does: in order, unless bytes were not read.
    fn close_connection(&mut self, key: ConnectionKey) {
        let Some(connection) = self.network.connections.get_mut(&key) else { return };
        if !connection.pipe.broken && (connection.pipe.opening || !connection.pipe.unread.is_empty()) {
            return self.reset(key);
        }
        (connection.owner, connection.pipe.closed) = (ConnectionOwner::Kernel, true);
        self.flush(key);
    }

    pub(super) fn expire_connections(&mut self) {
        let now = Instant::from_nanos(self.now());
        for connection in self.network.connections.values_mut() {
            if connection.pipe.tick(now) {
                (connection.error, connection.edges) = (Some(libc::ETIMEDOUT), connection.edges + 1);
            }
        }
    }

    /// Sends what a connection has to send now.
    fn flush(&mut self, key: ConnectionKey) {
        let now = Instant::from_nanos(self.now());
        let split_percent = self.cluster.split_percent;
        // Only the first chunk is cut, so that a write takes at most one frame more.
        let mut cut = (split_percent > 0 && self.random.below(100) < split_percent)
            .then(|| self.random.next() as usize);
        while self.transmit(key.peer, key.kind(), |kernel, frame| {
            let cut = cut.take();
            let connection = kernel.network.connections.get_mut(&key);
            connection
                .is_some_and(|one| one.pipe.emit(now, |most| cut.map_or(most, |cut| 1 + cut % most), frame))
        }) {}
    }

    /// Sends what all connections have to send, and discards those that are over. Returns whether a call that waits
    /// might complete because of that.
    pub(super) fn flush_connections(&mut self) -> bool {
        let mut after = std::ops::Bound::Unbounded;
        while let Some((&key, connection)) = self
            .network
            .connections
            .range((after, std::ops::Bound::Unbounded))
            .find(|(_, one)| !one.pipe.is_idle())
        {
            after = std::ops::Bound::Excluded(key);
            let (pipe, is_owned) = (&connection.pipe, connection.owner == ConnectionOwner::Program);
            let is_over = !is_owned && (pipe.broken || (pipe.ended && pipe.end_acknowledged));
            self.flush(key);
            if is_over {
                self.network.connections.remove(&key);
            }
        }
        self.turn.has_changed
    }
}
