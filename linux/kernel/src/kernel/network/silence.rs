//! Whether a fault has cut or silenced a connection, and the program has received nothing on it since. That excuses a
//! panic however late it comes, because the program's timers are invisible.
//!
//! Data counts as received once it is read, because a program that has given up reads no more. A blocked link or a peer
//! that is down silences every connection between two nodes. An unreliable link silences only those with missing data.

use super::connection::{ConnectionOwner, TcpConnection};
use super::failed_calls::{MAX_REPORT_DELAY, MIN_TIMEOUT};
use super::{DATAGRAM, FROM_OPENER, InternetSocket, NetworkStack, PORT_UNREACHABLE, RemoteEnd, SocketSlot};
use crate::kernel::ClusterProgress;
use crate::kernel::progress::links::Disturbance;
use crate::kernel::sockets::SocketCall;
use seedfast_boundary::Kind;
use seedfast_sim::stream::{StreamChunk, flag};
use seedfast_sim::{BTreeMap, BTreeSet, LinkHealth, Nanos};

/// The port that stands for all datagrams between two nodes.
pub(super) const DATAGRAMS: u16 = 0;

/// The last data that the program has received from one source.
#[derive(Default)]
pub(super) struct SilenceWatch {
    began_at: Nanos,
    received_at: Nanos,
    /// No timeout is shorter than this pause between two messages.
    shortest_pause: Option<Nanos>,
    /// The faults up to the arrival of that data.
    faults: Disturbance,
    /// The faults up to the last arrival on a connection, which may be unread.
    arrival: Disturbance,
    /// Whether that data has ended a silence.
    has_resumed: bool,
}

impl SilenceWatch {
    pub(super) fn new(now: Nanos, faults: Disturbance) -> Self {
        SilenceWatch { began_at: now, received_at: now, faults, arrival: faults, ..Self::default() }
    }

    /// Returns whether the data ends a silence.
    fn note_data(&mut self, now: Nanos, faults: Disturbance) -> bool {
        let was_silent = self.is_silent(now, faults);
        let pause = now.saturating_sub(self.received_at);
        if self.received_at > self.began_at && pause >= MIN_TIMEOUT && faults.count == self.faults.count {
            self.shortest_pause = Some(self.shortest_pause.map_or(pause, |shortest| shortest.min(pause)));
        }
        self.received_at = now;
        self.faults = faults;
        // The first turn after a pause of this node may still have the clock reading from before it.
        let has_resumed = std::mem::replace(&mut self.has_resumed, was_silent);
        (was_silent || has_resumed) && pause >= MIN_TIMEOUT
    }

    fn is_silent(&self, now: Nanos, faults: Disturbance) -> bool {
        // Data may arrive during a fault, if it was in flight or the cut is one-way. The next is then overdue at some time.
        let is_overdue = self.received_at + self.shortest_pause.unwrap_or(MIN_TIMEOUT) < now;
        faults.count > self.faults.count || (self.faults.is_active && is_overdue)
    }
}

/// The sources of data that are no open connection. Each is a peer and the port of the server.
#[derive(Default)]
pub(in crate::kernel) struct PeerSilence {
    /// The peers that send datagrams, or connect. They may do so for each message, and go on after a restart of this node.
    senders: BTreeMap<(u8, u16), SilenceWatch>,
    former_senders: BTreeSet<(u8, u16)>,
    /// When a restarted program has bound their ports again, until one has stopped backing off and sends.
    rebound: BTreeMap<u16, Nanos>,
    /// When the connections that were silent at their close had last received data, until a newer one does.
    closed: BTreeMap<(u8, u16), Nanos>,
    /// When data has last ended a silence.
    pub(super) ended_at: Option<Nanos>,
}

impl PeerSilence {
    pub(in crate::kernel) fn note_start(&mut self) {
        self.closed.clear();
        self.rebound.clear();
        self.former_senders.extend(std::mem::take(&mut self.senders).into_keys());
    }
}

impl InternetSocket {
    fn server_port(&self, connection: &TcpConnection) -> u16 {
        self.peer.filter(|_| connection.key.is_opener).unwrap_or(self.local).port()
    }
}

impl NetworkStack {
    pub(super) fn faults_of(&self, progress: &ClusterProgress, peer: u8, flow: u64) -> Disturbance {
        // The ends of its own program are no faults of a connection within a node.
        let program =
            if peer == self.node { Default::default() } else { progress.readiness.availability.of(peer) };
        let ends = Disturbance { count: program.ends, is_active: program.is_recovering };
        progress.links.of(peer, self.node, flow).and(ends)
    }

    fn is_silent(&self, progress: &ClusterProgress, connection: &TcpConnection, now: Nanos) -> bool {
        let peer = connection.key.host();
        let faults = self.faults_of(progress, peer, connection.key.stream);
        let pipe = &connection.pipe;
        let has_died = connection.watch.peer_ends != progress.readiness.availability.of(peer).ends;
        let has_cause =
            faults.is_active || (has_died && peer != self.node) || (pipe.opening && faults.count > 0);
        let is_cut = (connection.is_over || pipe.ended) && pipe.unread.is_empty() && has_cause;
        let is_stalled = connection.stalled_since.is_some_and(|since| since + MIN_TIMEOUT <= now)
            && progress.links.health(self.node, peer) != LinkHealth::Healthy;
        is_cut || is_stalled || connection.watch.silence.is_silent(now, faults)
    }

    fn is_sender_silent(
        &self,
        progress: &ClusterProgress,
        (peer, port): (u8, u16),
        watch: &SilenceWatch,
        now: Nanos,
    ) -> bool {
        !progress.readiness.availability.of(peer).is_finished
            && watch.is_silent(now, self.faults_of(progress, peer, port.into()))
    }

    /// Returns when a source that is silent now has last delivered data.
    pub(super) fn silent_since(&self, progress: &ClusterProgress, now: Nanos) -> Option<Nanos> {
        if !progress.has_faults() && !progress.links.has_faults() {
            return None;
        }
        let silence = &self.usage.silence;
        let connections = self.sockets.iter().filter_map(|socket| socket.connection.as_ref());
        let open = connections
            .filter(|one| one.owner == ConnectionOwner::Program && self.is_silent(progress, one, now));
        let senders = silence
            .senders
            .iter()
            .filter(|(source, watch)| self.is_sender_silent(progress, **source, watch, now));
        let watches = open.map(|one| &one.watch.silence).chain(senders.map(|(_, watch)| watch));
        // A panic right after the start is about the recovery.
        let rebound = silence.rebound.values().filter(|since| **since + MAX_REPORT_DELAY < now);
        watches.map(|watch| watch.received_at).chain(silence.closed.values().chain(rebound).copied()).max()
    }
}

impl SocketCall<'_> {
    /// Notes that a frame leaves this node. On an unreliable link, its data counts as missing until some arrives.
    pub(super) fn note_sent(&self, to: RemoteEnd, kind: Kind, frame: &[u8]) {
        let RemoteEnd::Node(peer) = to else { return };
        if self.progress.links.health(self.network.node, peer) != LinkHealth::Unreliable {
            return;
        }
        let flow = match StreamChunk::decode(frame) {
            _ if kind == DATAGRAM => DATAGRAMS.into(),
            Ok(chunk) if chunk.has(flag::OPEN) && kind == FROM_OPENER => chunk.port.into(),
            Ok(chunk) if !chunk.payload.is_empty() && kind != PORT_UNREACHABLE => chunk.stream,
            _ => return,
        };
        self.progress.links.disturb(self.network.node, peer, flow, false);
    }

    /// Notes that data has arrived on a connection, or an acknowledgement on one that only sends.
    pub(super) fn note_arrival(&mut self, slot: SocketSlot, has_data: bool) {
        let Some(key) = self.network.sockets[slot].open_connection().map(|one| one.key) else { return };
        let faults = self.network.faults_of(self.progress, key.host(), key.stream);
        let Some(connection) = self.network.sockets[slot].open_connection() else { return };
        if has_data {
            connection.watch.silence.arrival = faults;
        } else if connection.watch.is_one_way() {
            connection.watch.silence.arrival = faults;
            self.end_silence(slot);
        }
    }

    /// Notes that the program has received what has arrived on a connection.
    pub(super) fn end_silence(&mut self, slot: SocketSlot) {
        let socket = &mut self.network.sockets[slot];
        let Some(port) = socket.connection.as_ref().map(|one| socket.server_port(one)) else { return };
        let Some(connection) = &mut socket.connection else { return };
        let watch = &mut connection.watch.silence;
        if watch.note_data(self.caller.now(), watch.arrival) {
            self.network.usage.silence.ended_at = Some(self.caller.now());
        }
        let key = connection.key;
        let closed = &mut self.network.usage.silence.closed;
        if closed.get(&(key.host(), port)).is_some_and(|since| *since <= watch.began_at) {
            closed.remove(&(key.host(), port));
        }
        if !key.is_opener {
            self.note_sender(key.host(), port);
        }
    }

    pub(super) fn note_sender(&mut self, peer: u8, port: u16) {
        let now = self.caller.now();
        let faults = self.network.faults_of(self.progress, peer, port.into());
        let silence = &mut self.network.usage.silence;
        silence.rebound.remove(&port);
        if silence
            .senders
            .entry((peer, port))
            .or_insert(SilenceWatch::new(now, faults))
            .note_data(now, faults)
        {
            silence.ended_at = Some(now);
        }
    }

    /// Notes that a peer may send to a port from now on.
    pub(super) fn expect_sender(&mut self, peer: u8, port: u16) {
        let faults = self.network.faults_of(self.progress, peer, port.into());
        let watch = SilenceWatch::new(self.caller.now(), faults);
        self.network.usage.silence.senders.entry((peer, port)).or_insert(watch);
    }

    pub(super) fn note_bound(&mut self, port: u16) {
        let former =
            self.network.usage.silence.former_senders.iter().copied().filter(|source| source.1 == port);
        for (peer, _) in former.collect::<Vec<_>>() {
            self.network.usage.silence.former_senders.remove(&(peer, port));
            self.expect_sender(peer, port);
            if peer != self.network.node && !self.progress.readiness.availability.of(peer).is_finished {
                self.network.usage.silence.rebound.insert(port, self.caller.now());
            }
        }
    }

    pub(super) fn note_close(&mut self, slot: SocketSlot) {
        let socket = &self.network.sockets[slot];
        if let Some(connection) = &socket.connection
            && self.network.is_silent(self.progress, connection, self.caller.now())
        {
            let source = (connection.key.host(), socket.server_port(connection));
            self.network.usage.silence.closed.insert(source, connection.watch.silence.received_at);
        }
    }
}
