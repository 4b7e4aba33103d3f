//! Connections of TCP: the handshake, arriving frames, timers, and the end.
//!
//! A connection is a [`Pipe`] at each end, which retransmits what the network loses. What may happen: a refusal, a
//! reset, a timeout, a connection that one end has discarded. What can never happen: a byte out of order, duplicated or
//! invented.
//!
//! A connection is given up when Linux would give it up. Retransmissions are at most 16 s apart, where Linux backs off
//! to two minutes, so that a correct program recovers within the time that a run allows after the heal.

use super::activity::ActivityEntry;
use super::failed_calls::ReplyWatch;
use super::{
    DialResult, FROM_ACCEPTOR, FROM_MULTIPATH_ACCEPTOR, FROM_OPENER, InternetSocket, NetworkStack, RemoteEnd,
    SECOND, SocketSlot, UNREACHABLE_AFTER, node_address,
};
use crate::kernel::base::{MILLI, READABLE, WRITABLE, when};
use crate::kernel::earlier;
use crate::kernel::sockets::{SocketCall, SocketOptions};
use libc::*;
use seedfast_boundary::{ConnectionId, Instant, Kind};
use seedfast_sim::explanation::TrafficKind;
use seedfast_sim::stream::{Pipe, StreamChunk, flag};
use std::net::SocketAddr;

/// The number that stands for every client endpoint of the world in addresses. No node has it.
const CLIENTS: u8 = 99;
/// The times that the defaults of `tcp_retries2`, `tcp_synack_retries` and `tcp_fin_timeout` amount to.
const RETRANSMISSION_TIMEOUT: u64 = 924_600 * MILLI;
const HANDSHAKE_TIMEOUT: u64 = 63 * SECOND;
const FIN_TIMEOUT: u64 = 60 * SECOND;
/// The longest interval between two SYNs on Linux, in seconds.
const LONGEST_SYN_INTERVAL: u64 = 120;
/// The number of doublings of the interval between two attempts to open, which makes it 4 s.
const OPENING_BACKOFF: u32 = 4;

/// Identifies one end of a connection. Both ends are on one node if it is a loopback connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConnectionKey {
    pub(super) peer: RemoteEnd,
    /// Unique for the opener throughout the run. The lowest 16 bits are the opener's port.
    pub(super) stream: u64,
    pub(super) is_opener: bool,
}

impl ConnectionKey {
    /// Returns the number by which the peer's address is known.
    pub(super) fn host(self) -> u8 {
        if let RemoteEnd::Node(node) = self.peer { node } else { CLIENTS }
    }

    fn kind(self) -> Kind {
        if self.is_opener { FROM_OPENER } else { FROM_ACCEPTOR }
    }
}

/// What keeps a connection's socket in existence.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ConnectionOwner {
    /// The listener, until the handshake is complete.
    Handshake(SocketSlot),
    /// A descriptor, or the queue of a listener.
    Program,
    /// Its last bytes and its end are still being delivered.
    Orphaned,
    /// The DNS server of the node.
    NameServer,
}

/// What the options of a socket make of the timers, in nanoseconds.
#[derive(Clone, Copy, Default)]
struct TcpTimeouts {
    opening: u64,
    user: Option<u64>,
    /// The idle time, the interval and the number of probes.
    keep_alive: Option<[u64; 3]>,
}

pub(super) struct TcpConnection {
    pub(super) key: ConnectionKey,
    pub(super) pipe: Pipe,
    pub(super) owner: ConnectionOwner,
    pub(super) watch: ReplyWatch,
    /// Whether `connect` has yet to report its result.
    pub(super) is_connecting: bool,
    /// Whether it has ended, in order or not.
    pub(super) is_over: bool,
    /// Whether this end closed its half first, so that it goes through `TIME_WAIT`.
    pub(super) closed_first: bool,
    timeouts: TcpTimeouts,
    pub(super) last_arrival: u64,
    /// Since when this end has been waiting for an acknowledgement that makes progress.
    stalled_since: Option<u64>,
    retries: TcpRetries,
    pub(super) activity: ActivityEntry,
}

/// The retransmissions and probes since the last arrival.
#[derive(Default)]
struct TcpRetries {
    count: u32,
    last_at: u64,
}

impl TcpConnection {
    pub(super) fn configure(&mut self, options: &SocketOptions) {
        let setting = |name| options.setting(SOL_TCP, name) as u64;
        let intervals = (0..=setting(TCP_SYNCNT) as u32)
            .map(|retry| 2u64.saturating_pow(retry).min(LONGEST_SYN_INTERVAL));
        self.timeouts = TcpTimeouts {
            opening: intervals.sum::<u64>() * SECOND,
            user: Some(setting(TCP_USER_TIMEOUT) * MILLI).filter(|timeout| *timeout > 0),
            keep_alive: (options.is_on(SOL_SOCKET, SO_KEEPALIVE)).then(|| {
                [setting(TCP_KEEPIDLE) * SECOND, setting(TCP_KEEPINTVL) * SECOND, setting(TCP_KEEPCNT)]
            }),
        };
        self.pipe.set_window(options.receive_buffer as u64);
    }

    /// Whether a third of the buffer is free, from which Linux wakes a writer.
    #[inline]
    pub(super) fn is_writable(&self, options: &SocketOptions) -> bool {
        !self.pipe.opening && 3 * self.pipe.unacknowledged() <= 2 * options.send_buffer
    }

    pub(super) fn close_half(&mut self) {
        self.closed_first |= !self.pipe.closed && !self.pipe.ended;
        self.pipe.closed = true;
    }

    /// Returns when the connection is given up or, if it is idle, when keep-alive acts next.
    #[inline]
    fn timeout(&self) -> Option<u64> {
        match (self.stalled_since, self.timeouts.user) {
            (Some(since), _) if !self.pipe.confirmed => Some(since + HANDSHAKE_TIMEOUT),
            (Some(since), user) if self.pipe.opening => {
                Some(since + self.timeouts.opening.min(user.unwrap_or(u64::MAX)))
            }
            (Some(since), Some(user)) => Some(since + user),
            // A peer that responds but has no room may do so for ever.
            (Some(since), None) => Some(since.max(self.last_arrival) + RETRANSMISSION_TIMEOUT),
            (None, _) if self.owner == ConnectionOwner::Orphaned => {
                Some(self.pipe.withheld_until().map_or(self.last_arrival, Instant::as_nanos) + FIN_TIMEOUT)
            }
            (None, _) => self.timeouts.keep_alive.map(|[idle, interval, _]| match self.retries.count {
                0 => self.last_arrival + idle,
                _ => self.retries.last_at + interval,
            }),
        }
    }

    #[inline]
    pub(super) fn deadline(&self) -> Option<u64> {
        earlier(self.pipe.deadline().map(Instant::as_nanos), self.timeout())
    }

    /// Whether keep-alive has sent a probe that got no response.
    pub(super) fn is_probing(&self) -> bool {
        self.stalled_since.is_none() && self.retries.count > 0
    }

    /// Whether keep-alive sends a further probe.
    fn may_probe(&self, now: u64) -> bool {
        match (self.timeouts.keep_alive, self.timeouts.user) {
            _ if self.stalled_since.is_some() || self.owner == ConnectionOwner::Orphaned => false,
            (_, Some(user)) => self.retries.count == 0 || now < self.last_arrival + user,
            (keep_alive, None) => {
                keep_alive.is_some_and(|[_, _, probes]| u64::from(self.retries.count) < probes)
            }
        }
    }

    /// Handles the timers that are due. Returns whether the connection has timed out.
    pub(super) fn expire(&mut self, now: u64) -> bool {
        let is_due = self.timeout().is_some_and(|at| at <= now);
        if is_due && !self.may_probe(now) {
            return true;
        }
        if is_due || self.pipe.response_due().is_some_and(|at| at.as_nanos() <= now) {
            self.retries = TcpRetries { count: self.retries.count + 1, last_at: now };
            self.pipe.retransmit(if self.pipe.opening {
                self.retries.count.min(OPENING_BACKOFF)
            } else {
                self.retries.count
            });
        }
        false
    }
}

impl InternetSocket {
    /// Returns the connection, unless it has ended.
    #[inline]
    pub(super) fn open_connection(&mut self) -> Option<&mut TcpConnection> {
        self.connection.as_deref_mut().filter(|connection| !connection.is_over)
    }
}

impl NetworkStack {
    /// Returns the source and the destination of a frame that opens a connection.
    fn ends_of(&self, key: ConnectionKey, port: u16) -> Option<(SocketAddr, SocketAddr)> {
        if key.host() != self.node {
            return Some((
                (node_address(key.host()), key.stream as u16).into(),
                (node_address(self.node), port).into(),
            ));
        }
        let opener = &self.sockets[*self.connections.get(&ConnectionKey { is_opener: true, ..key })?];
        Some((opener.local, opener.peer?))
    }

    pub(super) fn select_connections(
        &mut self,
        mut is_selected: impl FnMut(&mut TcpConnection) -> bool,
    ) -> Vec<SocketSlot> {
        let (slots, sockets) = (self.connections.values().copied(), &mut self.sockets);
        slots.filter(|slot| sockets[*slot].open_connection().is_some_and(&mut is_selected)).collect()
    }
}

impl SocketCall<'_> {
    pub(super) fn begin_connection(
        &mut self,
        slot: SocketSlot,
        key: ConnectionKey,
        pipe: Pipe,
        owner: ConnectionOwner,
    ) {
        let mut connection = Box::new(TcpConnection {
            key,
            pipe,
            owner,
            watch: ReplyWatch::new(self.progress.readiness.availability.of(key.host()).deaths),
            is_connecting: key.is_opener,
            is_over: false,
            closed_first: false,
            timeouts: TcpTimeouts::default(),
            last_arrival: self.caller.now(),
            stalled_since: None,
            retries: TcpRetries::default(),
            activity: ActivityEntry::Idle { timeout: None },
        });
        connection.configure(&self.network.sockets[slot].options);
        self.network.sockets[slot].connection = Some(connection);
        self.network.connections.insert(key, slot);
        self.network.tap_stream(slot, TrafficKind::Opened, &[]);
        self.network.usage.has_contact |= !key.is_opener && key.host() != self.network.node;
        self.flush(slot);
    }

    pub(super) fn receive_chunk(&mut self, from: RemoteEnd, kind: Kind, frame: &[u8]) {
        let Ok(chunk) = StreamChunk::decode(frame) else { return };
        let (key, now) = (
            ConnectionKey {
                peer: from,
                stream: chunk.stream,
                is_opener: matches!(kind, FROM_ACCEPTOR | FROM_MULTIPATH_ACCEPTOR),
            },
            self.caller.now(),
        );
        let Some(&slot) = self.network.connections.get(&key) else { return self.open_or_refuse(key, &chunk) };
        if !chunk.has(flag::OPEN | flag::RESET) && !self.complete_handshake(slot) {
            return;
        }
        let socket = &mut self.network.sockets[slot];
        let Some(connection) = &mut socket.connection else { return };
        let pipe = &connection.pipe;
        if let Some(peer) = socket.peer.filter(|_| pipe.opening && key.host() != self.network.node) {
            let ends = self.progress.readiness.availability.of(key.host()).ends;
            let contact =
                if chunk.has(flag::RESET) { DialResult::Refused } else { DialResult::Connected { ends } };
            self.network.usage.peers.insert((key.host(), peer.port()), contact);
        }
        if chunk.has(flag::RESET) {
            let error = match (pipe.opening, pipe.ended) {
                (true, _) => Some(ECONNREFUSED),
                (_, false) => Some(ECONNRESET),
                // A peer in `TIME_WAIT` would have acknowledged this end's FIN again.
                _ if pipe.closed => None,
                _ => Some(EPIPE),
            };
            return self.end_connection(slot, error);
        }
        if socket.is_read_shut && pipe.closed && !chunk.payload.is_empty() && pipe.has_new_bytes(&chunk) {
            // No program will read these bytes, and the peer has to learn that.
            return self.abort_connection(slot, ECONNRESET);
        }
        if pipe.opening && key.host() != self.network.node {
            self.network.usage.has_contact = true;
            self.network.usage.dialled.extend(socket.peer.map(|peer| (peer.port(), (key.host(), true))));
        }
        if pipe.opening && key.offers_multipath() && kind == FROM_ACCEPTOR {
            socket.options.fall_back_to_tcp();
        }
        let phase = |pipe: &Pipe| (pipe.opening, pipe.ended, pipe.end_acknowledged);
        let (before, received, unacknowledged) = (phase(pipe), pipe.received(), pipe.unacknowledged());
        let was_writable = connection.is_writable(&socket.options);
        connection.pipe.arrive(&chunk, Instant::from_nanos(now));
        connection.last_arrival = now;
        connection.retries.count = 0;
        self.network.activity.mark_busy(slot, connection);
        let pipe = &connection.pipe;
        if pipe.unacknowledged() < unacknowledged || !pipe.awaits_ack() {
            connection.stalled_since = pipe.awaits_ack().then_some(now);
        }
        if pipe.opening != before.0 || pipe.ended || pipe.received() != received {
            self.network.usage.requests.end(slot);
        }
        let events = when(phase(pipe) != before, READABLE | WRITABLE)
            | when(pipe.received() != received, READABLE)
            | when(!was_writable && connection.is_writable(&socket.options), WRITABLE);
        if self.may_inject() && self.inject_into_arrival(slot, received) {
            return;
        }
        if from == RemoteEnd::Node(self.network.node)
            && let Some(connection) = self.network.sockets[slot].open_connection()
        {
            connection.pipe.acknowledge(Instant::from_nanos(now));
            if connection.owner == ConnectionOwner::NameServer {
                self.serve_dns_stream(slot);
            }
            self.flush(slot);
        }
        // Without an event, an acknowledgement may still end a `close` that lingers, or make some room for a `send`.
        self.wake_socket(slot, events);
    }

    /// Queues a new connection at its listener. Returns false if the queue is full, so that the frame is dropped.
    #[inline]
    fn complete_handshake(&mut self, slot: SocketSlot) -> bool {
        let owner = self.network.sockets[slot].open_connection().map(|connection| connection.owner);
        let Some(ConnectionOwner::Handshake(listening)) = owner else { return true };
        let listener = &mut self.network.sockets[listening];
        if listener.accept_queue.len() > listener.backlog {
            return false;
        }
        listener.accept_queue.push_back(slot);
        if let Some(connection) = self.network.sockets[slot].open_connection() {
            connection.owner = ConnectionOwner::Program;
        }
        self.wake_socket(listening, READABLE);
        true
    }

    fn open_or_refuse(&mut self, key: ConnectionKey, chunk: &StreamChunk<'_>) {
        let is_new = chunk.has(flag::OPEN) && !self.network.accepted.contains(&key);
        let ends = self.network.ends_of(key, chunk.port).filter(|_| is_new);
        if ends.is_some_and(|(_, to)| self.network.is_name_server(to, false)) {
            self.accept_dns_stream(key, chunk);
        } else if let Some((from, to)) = ends
            && let Some(listening) = self.network.receiver(false, from, to)
        {
            let listener = &self.network.sockets[listening];
            if listener.accept_queue.len() > listener.backlog {
                return;
            }
            let mut socket = InternetSocket::new(listener.options.clone());
            (socket.options.is_listening, socket.peer) = (false, Some(from));
            if socket.options.is_multipath() {
                socket.options.set_multipath(key.offers_multipath());
            }
            let pipe = Pipe::accept(
                chunk,
                socket.options.receive_buffer as u64,
                Instant::from_nanos(self.caller.now()),
            );
            let slot = self.network.insert(socket);
            self.network.hold_port(slot, to);
            self.network.accepted.insert(key);
            self.begin_connection(slot, key, pipe, ConnectionOwner::Handshake(listening));
        } else if !chunk.has(flag::RESET) {
            self.send_reset(key);
        }
    }

    pub(super) fn send_reset(&mut self, key: ConnectionKey) {
        self.transmit(key.peer, key.kind(), |frame| {
            StreamChunk { flags: flag::RESET, stream: key.stream, ..StreamChunk::default() }.encode(frame);
        });
    }

    /// Ends a connection and sends a reset to its peer.
    pub(super) fn abort_connection(&mut self, slot: SocketSlot, error: i32) {
        if let Some(&mut TcpConnection { key, .. }) = self.network.sockets[slot].open_connection() {
            self.send_reset(key);
            self.end_connection(slot, Some(error));
        }
    }

    pub(super) fn end_connection(&mut self, slot: SocketSlot, error: Option<i32>) {
        if let Some(error) = error {
            let kind = if error == ETIMEDOUT { TrafficKind::TimedOut } else { TrafficKind::Reset };
            self.network.tap_stream(slot, kind, &[]);
            self.note_lost_connection(slot, true);
        }
        let socket = &mut self.network.sockets[slot];
        (socket.options.error, socket.is_read_shut, socket.is_write_shut) = (error, true, true);
        let Some(connection) = socket.open_connection() else { return };
        connection.is_over = true;
        self.network.activity.remove(slot, connection);
        self.network.connections.remove(&connection.key);
        if connection.owner != ConnectionOwner::Program {
            return self.network.remove(slot);
        }
        self.network.release_ephemeral_port(slot);
        self.wake_socket(slot, READABLE | WRITABLE);
    }

    /// Closes a socket as Linux does: in order, unless bytes were not read or it lingers for no time.
    pub(super) fn close_connection(&mut self, slot: SocketSlot) {
        self.network.tap_stream(slot, TrafficKind::Closed, &[]);
        self.note_lost_connection(slot, false);
        // A reset is a reply.
        if self.network.sockets[slot].is_udp() || self.network.sockets[slot].open_connection().is_some() {
            self.network.usage.requests.note_close(slot);
        }
        let socket = &mut self.network.sockets[slot];
        let aborts = socket.options.is_on(SOL_SOCKET, SO_LINGER) && socket.options.linger_time == 0;
        socket.is_read_shut = true;
        let port = socket.peer.map_or(0, |peer| peer.port());
        let Some(connection) = socket.open_connection() else { return self.network.remove(slot) };
        if connection.key.is_opener
            && let Some(since) =
                connection.stalled_since.filter(|since| since + UNREACHABLE_AFTER <= self.caller.now())
            && let Some(contact) = self.network.usage.peers.get_mut(&(connection.key.host(), port))
        {
            *contact = DialResult::Unanswered { since };
        }
        connection.owner = ConnectionOwner::Orphaned;
        if aborts || connection.pipe.opening || !connection.pipe.unread.is_empty() {
            return self.abort_connection(slot, ECONNRESET);
        }
        connection.close_half();
        self.flush(slot);
    }

    /// Resets the connections that a listener has not handed to the program.
    pub(super) fn stop_listening(&mut self, listener: SocketSlot) {
        if !std::mem::take(&mut self.network.sockets[listener].options.is_listening) {
            return;
        }
        for slot in self
            .network
            .select_connections(|connection| connection.owner == ConnectionOwner::Handshake(listener))
        {
            self.abort_connection(slot, ECONNRESET);
        }
        while let Some(slot) = self.network.sockets[listener].accept_queue.pop_front() {
            self.abort_connection(slot, ECONNRESET);
            self.network.remove(slot);
        }
    }

    /// Resets the connections of a client whose path to this node is gone.
    pub(in crate::kernel) fn lose_client(&mut self, client: ConnectionId) {
        for slot in
            self.network.select_connections(|connection| connection.key.peer == RemoteEnd::Client(client))
        {
            self.end_connection(slot, Some(ECONNRESET));
        }
    }

    /// Sends what a connection has to send now, and ends it if both halves are complete.
    pub(super) fn flush(&mut self, slot: SocketSlot) {
        let Some(mut connection) = self.network.sockets[slot].open_connection() else { return };
        self.network.activity.mark_busy(slot, connection);
        let key = connection.key;
        let now = self.caller.now();
        let split_percent = self.cluster.network.split_percent;
        // Only the first chunk is cut, so that a write takes at most one frame more.
        let mut cut = (split_percent > 0 && self.random.below(100) < split_percent)
            .then(|| self.random.next() as usize);
        loop {
            let frame = self.network.links.next_frame.get_or_insert_with(|| self.out.buffer());
            let shorten = |most| cut.map_or(most, |cut| 1 + cut % most);
            let has_chunk = connection.pipe.emit(Instant::from_nanos(now), shorten, frame);
            let Some(frame) = self.network.links.next_frame.take_if(|_| has_chunk) else { break };
            cut = None;
            let agrees =
                key.offers_multipath() && !key.is_opener && self.network.options(slot).is_multipath();
            self.send_frame(key.peer, if agrees { FROM_MULTIPATH_ACCEPTOR } else { key.kind() }, frame);
            connection = self.network.sockets[slot].open_connection().expect("the frame is only queued");
        }
        if connection.pipe.awaits_ack() {
            connection.stalled_since.get_or_insert(now);
        } else if connection.pipe.ended && connection.pipe.end_acknowledged {
            if connection.closed_first {
                self.network.begin_time_wait(slot, now);
            }
            self.end_connection(slot, None);
        }
    }
}
