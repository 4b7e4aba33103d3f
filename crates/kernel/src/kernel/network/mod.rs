//! TCP and UDP over the frames of the world.
//!
//! Frames within a host are delivered before the call that sent them returns, as on Linux, and are never lost or late.

mod activity;
mod address;
mod connection;
mod conversations;
mod datagrams;
mod error_queue;
mod failed_calls;
mod http;
mod injection;
mod listing;
mod multipath;
mod names;
mod options;
mod ports;
mod queries;
mod requests;
mod tapped;
mod tcp;
mod udp;

pub use crate::platform::internet::node_address;
pub(crate) use crate::platform::internet::{NetworkInterface, encode_address};
pub(super) use injection::ArmedReset;
pub(super) use listing::ListedSocket;
pub(super) use options::{Ipv4Option, Ipv6Option, TcpOption, UdpOption};
pub(super) use queries::{SocketRequest, TcpState};
pub(super) use udp::{Ipv4Control, Ipv6Control, SocketControl};

use super::CallResult;
use super::CallStop::Errno;
use super::base::arguments::choices;
use super::descriptors::ObjectKind;
use super::sockets::tap::TrafficTap;
use super::sockets::{MessageFlags, SocketCall, SocketOptions, SocketType};
use crate::kernel::base::{MILLI, ObjectId};
use crate::kernel::settings::NetworkSettings;
use connection::{ConnectionKey, TcpConnection};
pub(super) use conversations::ConversationLog;
use datagrams::{Datagram, DatagramOrder, DatagramQueues};
use libc::*;
use seedfast_boundary::{Buffer, BufferMut, ConnectionId, GroupId, Kind, NodeId, PeerSet};
use seedfast_sim::stream::{StreamChunk, flag};
use seedfast_sim::{BTreeMap, BTreeSet};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::rc::Rc;

/// The kinds of frames.
const FROM_OPENER: Kind = Kind(1);
const FROM_ACCEPTOR: Kind = Kind(2);
const DATAGRAM: Kind = Kind(3);
const PORT_UNREACHABLE: Kind = Kind(4);
const FROM_MULTIPATH_ACCEPTOR: Kind = Kind(5);
/// The default capacity of each buffer of TCP, in bytes.
const STREAM_BUFFER: usize = 256 << 10;
const SECOND: u64 = 1_000 * MILLI;
/// The time without an acknowledgement from which a peer counts as unreachable.
pub(super) const UNREACHABLE_AFTER: u64 = 200 * MILLI;

choices! {
    pub(super) enum InternetProtocol {
        modelled: [IPPROTO_IP, IPPROTO_TCP, IPPROTO_UDP, IPPROTO_MPTCP],
        refused: [IPPROTO_ICMP, IPPROTO_ICMPV6, IPPROTO_SCTP, IPPROTO_UDPLITE],
        otherwise: EPROTONOSUPPORT,
    }
}

/// Where frames go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RemoteEnd {
    Node(u8),
    /// A client endpoint of the world, which only opens connections.
    Client(ConnectionId),
}

/// The position of a socket in the [`NetworkStack`].
pub(super) type SocketSlot = usize;

/// What a descriptor holds. The socket itself exists before `accept` and after `close` too.
#[derive(Clone, Copy)]
pub(super) struct SocketObject {
    pub(super) slot: SocketSlot,
    pub(super) is_udp: bool,
}

/// A socket of TCP or UDP. Its addresses are canonical: one of IPv4 is mapped only when it is shown.
struct InternetSocket {
    object: Option<ObjectId>,
    options: SocketOptions,
    /// What `bind` asked for. A disconnection gives up the parts of `local` that the kernel chose.
    requested: SocketAddr,
    local: SocketAddr,
    peer: Option<SocketAddr>,
    is_read_shut: bool,
    is_write_shut: bool,
    connection: Option<Box<TcpConnection>>,
    backlog: usize,
    accept_queue: VecDeque<SocketSlot>,
    datagrams: DatagramQueues,
    /// The numbers of the sends with `MSG_ZEROCOPY` whose completion has not been read.
    completed_sends: std::ops::Range<u32>,
}

impl InternetSocket {
    fn new(options: SocketOptions) -> Self {
        let local = address::wildcard(options.domain);
        InternetSocket {
            object: None,
            options,
            requested: local,
            local,
            peer: None,
            is_read_shut: false,
            is_write_shut: false,
            connection: None,
            backlog: 0,
            accept_queue: VecDeque::new(),
            datagrams: DatagramQueues::default(),
            completed_sends: 0..0,
        }
    }

    fn is_udp(&self) -> bool {
        self.options.kind == SOCK_DGRAM
    }
}

#[derive(Default)]
pub(super) struct NetworkStack {
    node: u8,
    has_strict_loopback: bool,
    sockets: Vec<InternetSocket>,
    free_slots: Vec<SocketSlot>,
    /// The connections that have not ended.
    connections: BTreeMap<ConnectionKey, SocketSlot>,
    activity: activity::ConnectionActivity,
    ports: ports::PortTable,
    links: NodeLinks,
    /// Every connection that was accepted. Like the initial sequence numbers of TCP, this keeps late copies of frames
    /// from opening one a second time.
    accepted: BTreeSet<ConnectionKey>,
    /// Counts the streams and the ephemeral ports.
    opened: u64,
    order: DatagramOrder,
    pub(super) usage: NetworkUse,
}

/// What the programs of a node have done with the network, for the evidence of a run.
#[derive(Default)]
pub struct NetworkUse {
    /// The ports of other nodes to which they have tried to connect, with the first such node and whether any accepted.
    pub dialled: BTreeMap<u16, (u8, bool)>,
    /// The latest attempt to use each port of another node, since the latest start.
    pub peers: BTreeMap<(u8, u16), DialResult>,
    /// Whether they have had a connection with another node, or exchanged a datagram with one.
    pub has_contact: bool,
    pub has_listened: bool,
    /// When they last connected, sent a request or received anything, by the node's monotonic clock.
    pub last_at: Option<u64>,
    requests: requests::SocketRequests,
    pub(super) failed_calls: failed_calls::FailedCalls,
    /// The latest hostname that did not resolve, until it is recorded as a symptom.
    pub(super) unknown_name: Option<String>,
    /// Only a diagnostic replay has one.
    pub(super) tap: Option<Box<TrafficTap>>,
    /// Only an exploration of requests has one.
    pub conversations: Option<Rc<RefCell<ConversationLog>>>,
}

impl NetworkUse {
    /// Returns the nodes and ports that have refused the latest connection.
    pub fn refused(&self) -> impl Iterator<Item = (u8, u16)> {
        self.peers.iter().filter(|(_, contact)| matches!(contact, DialResult::Refused)).map(|(peer, _)| *peer)
    }
}

/// The result of an attempt to use a port of another node.
#[derive(Clone, Copy)]
pub enum DialResult {
    /// Since this time, the node has not acknowledged the connection, or the last bytes before it was closed.
    Unanswered {
        since: u64,
    },
    Refused,
    /// It was accepted, when the program of that node had ended this number of times.
    Connected {
        ends: u32,
    },
}

/// The frames of both interfaces.
#[derive(Default)]
struct NodeLinks {
    loopback: VecDeque<(Kind, Buffer)>,
    /// The buffer for the next chunk. Most attempts to emit one find nothing to send.
    next_frame: Option<BufferMut>,
    looped: listing::FrameCount,
    /// The counts of the Ethernet interface.
    received: listing::FrameCount,
    sent: listing::FrameCount,
    injections: injection::PendingInjections,
}

impl NetworkStack {
    pub(super) fn new(node: u8, settings: NetworkSettings) -> Self {
        NetworkStack { node, has_strict_loopback: settings.has_strict_loopback, ..Self::default() }
    }

    pub(super) fn node(&self) -> u8 {
        self.node
    }

    #[inline]
    pub(super) fn options(&mut self, slot: SocketSlot) -> &mut SocketOptions {
        &mut self.sockets[slot].options
    }

    pub(super) fn lose_power(&mut self) {
        self.connections.clear();
        self.links = NodeLinks::default();
        self.activity = activity::ConnectionActivity::default();
        self.ports = ports::PortTable::default();
    }

    #[inline]
    pub(super) fn deadline(&self) -> Option<u64> {
        super::earlier(self.connections_deadline(), self.order.deadline())
    }

    fn insert(&mut self, socket: InternetSocket) -> SocketSlot {
        let Some(slot) = self.free_slots.pop() else {
            self.sockets.push(socket);
            return self.sockets.len() - 1;
        };
        self.sockets[slot] = socket;
        slot
    }

    fn remove(&mut self, slot: SocketSlot) {
        self.release_port(slot);
        let socket = &mut self.sockets[slot];
        (socket.connection, socket.datagrams) = (None, DatagramQueues::default());
        self.usage.requests.end(slot);
        self.free_slots.push(slot);
    }

    #[inline]
    pub(super) fn socket_readiness(&self, object: &SocketObject) -> u32 {
        let socket = &self.sockets[object.slot];
        if object.is_udp { socket.datagram_readiness() } else { socket.stream_readiness() }
    }
}

/// Describes a frame for the readers of a trace.
pub fn describe(kind: Kind, frame: &[u8]) -> Option<String> {
    let with_payload = |header: String, payload: &[u8]| match payload.len() {
        0 => header,
        length => format!("{header}: {}", payload[..length.min(48)].escape_ascii()),
    };
    Some(match kind {
        DATAGRAM => {
            let (_, Datagram { from, to, payload, .. }) = Datagram::decode(frame)?;
            with_payload(format!("udp {} to {}", from.port(), to.port()), &payload)
        }
        PORT_UNREACHABLE => format!("icmp port {} is unreachable", Datagram::decode(frame)?.1.to.port()),
        _ => match StreamChunk::decode(frame).ok()? {
            chunk if chunk.has(flag::RESET) => format!("tcp stream {:x} is reset", chunk.stream),
            chunk => with_payload(format!("tcp {chunk}"), chunk.payload),
        },
    })
}

impl SocketCall<'_> {
    #[inline]
    fn internet(&mut self, id: ObjectId) -> CallResult<(SocketSlot, &mut InternetSocket)> {
        let ObjectKind::Socket(SocketObject { slot, .. }) = self.objects.get(id)?.kind else {
            return Err(Errno(ENOTSOCK));
        };
        Ok((slot, &mut self.network.sockets[slot]))
    }

    pub(super) fn internet_socket(
        &mut self,
        domain: i32,
        kind: SocketType,
        protocol: InternetProtocol,
        flags: i32,
    ) -> CallResult {
        use InternetProtocol as P;
        let options = match (kind, protocol) {
            (SocketType::SOCK_STREAM, P::IPPROTO_IP | P::IPPROTO_TCP | P::IPPROTO_MPTCP) => {
                let mut options = SocketOptions::new(domain, SOCK_STREAM, IPPROTO_TCP);
                (options.send_buffer, options.receive_buffer) = (STREAM_BUFFER, STREAM_BUFFER);
                if protocol == P::IPPROTO_MPTCP {
                    options.set_multipath(true);
                }
                options
            }
            (SocketType::SOCK_DGRAM, P::IPPROTO_IP | P::IPPROTO_UDP) => {
                SocketOptions::new(domain, SOCK_DGRAM, IPPROTO_UDP)
            }
            (SocketType::SOCK_STREAM | SocketType::SOCK_DGRAM, _) => return Err(Errno(EPROTONOSUPPORT)),
            _ => return Err(Errno(ESOCKTNOSUPPORT)),
        };
        self.caller.check_free_descriptor()?;
        let slot = self.network.insert(InternetSocket::new(options));
        self.open_socket(slot, flags)
    }

    fn open_socket(&mut self, slot: SocketSlot, flags: i32) -> CallResult {
        self.network.sockets[slot].object = Some(self.objects.next_id());
        let is_udp = self.network.sockets[slot].is_udp();
        self.objects.open(self.caller, ObjectKind::Socket(SocketObject { slot, is_udp }), flags)
    }

    pub(super) fn close_socket(&mut self, &SocketObject { slot, .. }: &SocketObject) {
        self.network.sockets[slot].object = None;
        self.stop_listening(slot);
        self.close_connection(slot);
        self.deliver_loopback();
    }

    #[inline]
    fn wake_socket(&mut self, slot: SocketSlot, events: u32) {
        if let Some(id) = self.network.sockets[slot].object {
            self.objects.wake(id, events);
        }
    }

    /// Whether a transfer with these flags blocks.
    fn may_wait(&self, slot: SocketSlot, flags: MessageFlags) -> bool {
        let object = self.network.sockets[slot].object.and_then(|id| self.objects.peek(id));
        !flags.has(MSG_DONTWAIT) && object.is_some_and(|object| !object.is_nonblocking)
    }

    /// Sends the frame that `encode` writes.
    fn transmit(&mut self, to: RemoteEnd, kind: Kind, encode: impl FnOnce(&mut Vec<u8>)) {
        let mut frame = self.out.buffer();
        encode(&mut frame);
        self.send_frame(to, kind, frame);
    }

    #[inline]
    fn send_frame(&mut self, to: RemoteEnd, kind: Kind, frame: BufferMut) {
        let frame = frame.freeze();
        if to != RemoteEnd::Node(self.network.node) {
            self.network.links.sent.add(&frame);
        }
        match to {
            RemoteEnd::Client(connection) => self.out.respond(connection, frame),
            RemoteEnd::Node(node) if node != self.network.node => {
                self.out.send(PeerSet::one(NodeId(node)), kind, GroupId(0), frame)
            }
            RemoteEnd::Node(_) => {
                self.network.links.loopback.push_back((kind, frame));
                self.objects.wakeups.request_round();
            }
        }
    }

    #[inline]
    pub(super) fn deliver_loopback(&mut self) {
        while let Some((kind, frame)) = self.network.links.loopback.pop_front() {
            self.receive(self.network.node, kind, frame);
        }
    }

    pub(super) fn receive(&mut self, from: u8, kind: Kind, frame: Buffer) {
        let links = &mut self.network.links;
        let count = if from == self.network.node { &mut links.looped } else { &mut links.received };
        count.add(&frame);
        match kind {
            DATAGRAM => self.receive_datagram(from, &frame),
            PORT_UNREACHABLE => self.receive_unreachable(&frame),
            _ => self.receive_chunk(RemoteEnd::Node(from), kind, &frame),
        }
        self.out.pool().recycle(frame);
    }

    pub(super) fn receive_from_client(&mut self, connection: ConnectionId, frame: Buffer) {
        self.network.links.received.add(&frame);
        self.receive_chunk(RemoteEnd::Client(connection), FROM_OPENER, &frame);
        self.out.pool().recycle(frame);
    }

    /// Resets the connections of a process that has crashed, and discards its sockets.
    pub(super) fn reset_connections(&mut self) {
        while let Some((key, _)) = self.network.connections.pop_first() {
            self.send_reset(key);
        }
        self.network.activity = activity::ConnectionActivity::default();
        self.network.sockets.clear();
        self.network.usage.requests = Default::default();
        self.network.free_slots.clear();
        self.network.ports.held.clear();
        self.network.links.loopback.clear();
    }
}
