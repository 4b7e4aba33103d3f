//! Clients and their connections.
//!
//! A client is an endpoint besides the nodes; its clock is true time. A connection is a stream: bytes arrive in order
//! in each direction and are never duplicated, damaged or reordered. Its latencies, cuts, clogs and losses are those
//! of the directed links between the two endpoints. Bytes that meet a cut or are lost vanish silently, and both ends
//! stay open. When a node crashes, the clients connected to it receive [`ClientInput::Closed`] one latency later, if
//! the link lets it through. A request on a connection to a former incarnation, or to a node that is down, has the
//! same result.
//!
//! What can never happen: a response on a connection that its client closed; a connection that outlives the
//! incarnation it was made to; two connections with the same identifier.

use crate::context::{QueuedEvent, StreamPayload, WorldContext};
use crate::effects::Effect;
use crate::failure::FailureName;
use crate::network::{ArrivalKind, NetworkModel};
use crate::nodes::{Node, NodeTable};
use crate::scene::{ClientId, ClientInput, ClientOutbox, ClientOutput, Scene};
use crate::schedule::Schedule;
use crate::timers::{NEVER, TimerCheck, Timers};
use crate::trace::{fate, stop};
use seedfast_boundary::{
    Buffer, BufferMut, ConnectionId, ControlCommand, GroupId, Input, Instant, NodeId, Pool, SessionId,
};

/// A client endpoint.
#[derive(Debug, Default)]
struct ClientEndpoint {
    timers: Timers,
    /// The client's connection to each node, 0 for none.
    connected: Vec<u64>,
}

impl ClientEndpoint {
    fn reset(&mut self, nodes: usize) {
        self.timers.clear();
        self.connected.clear();
        self.connected.resize(nodes, 0);
    }
}

/// A connection. Its identifier is its position in the list of connections, from 1.
#[derive(Debug)]
struct ClientConnection {
    client: u8,
    node: u8,
    /// Incarnation of the node that the connection was made to; 0 until its first request has arrived.
    incarnation: u32,
    client_open: bool,
    node_open: bool,
    /// Earliest arrival time at the node, because nothing may overtake what was sent earlier.
    to_node_after: u64,
    to_client_after: u64,
}

/// Collects the outputs of a client's turn.
struct ClientOutputs<'a> {
    pool: &'a mut Pool,
    outputs: &'a mut Vec<ClientOutput>,
}

impl ClientOutbox for ClientOutputs<'_> {
    fn buffer(&mut self) -> BufferMut {
        self.pool.take()
    }

    fn push(&mut self, output: ClientOutput) {
        self.outputs.push(output);
    }
}

/// All clients, and their connections to the nodes.
#[derive(Default)]
pub(crate) struct ClientModel {
    clients: Vec<ClientEndpoint>,
    /// Number of `clients` that this run uses; the others are kept to reuse their memory.
    client_count: usize,
    /// Number of nodes, which is also the endpoint of the first client.
    node_count: usize,
    connections: Vec<ClientConnection>,
    /// The memory for the outputs of the next turn.
    spare: Vec<ClientOutput>,
}

impl ClientModel {
    /// Discards the connections of the last run, and leaves no client.
    pub(crate) fn clear(&mut self) {
        (self.node_count, self.client_count) = (0, 0);
        self.connections.clear();
        self.spare.clear();
    }

    /// Creates the clients of a schedule, which have not started yet.
    pub(crate) fn configure(&mut self, schedule: &Schedule) {
        (self.node_count, self.client_count) = (schedule.nodes.into(), schedule.clients.into());
        self.clients.resize_with(self.clients.len().max(self.client_count), ClientEndpoint::default);
        for client in &mut self.clients[..self.client_count] {
            client.reset(self.node_count);
        }
    }

    pub(crate) fn start(
        &mut self,
        c: usize,
        scene: &mut dyn Scene,
        network: &mut NetworkModel,
        cx: &mut WorldContext,
    ) {
        let entropy = cx.keys.entropy((self.node_count + c) as u8, 0);
        cx.trace.client_start(cx.now(), c as u8, &entropy);
        self.client_turn(c, ClientInput::Start { entropy }, scene, network, cx);
    }

    fn client_turn(
        &mut self,
        c: usize,
        input: ClientInput,
        scene: &mut dyn Scene,
        network: &mut NetworkModel,
        cx: &mut WorldContext,
    ) {
        cx.status.scene_changed();
        if !cx.timeline.admit_turn() {
            let what = format!("c{c} and its peers took too many turns while no time passed");
            cx.fail(FailureName::Livelock, None, what);
            return;
        }
        let buffer = match &input {
            ClientInput::Response { bytes, .. } => Some(bytes.clone()),
            _ => None,
        };
        let mut outputs = core::mem::take(&mut self.spare);
        let now = cx.instant();
        let mut gathered = ClientOutputs { pool: cx.out.pool(), outputs: &mut outputs };
        scene.client(ClientId(c as u8), now, input, &mut gathered);
        if let Some(buffer) = buffer {
            cx.out.pool().recycle(buffer);
        }
        for output in outputs.drain(..) {
            self.execute(c, output, network, cx);
        }
        self.spare = outputs;
    }

    /// Carries out an output of client `c`.
    pub(crate) fn execute(
        &mut self,
        c: usize,
        output: ClientOutput,
        network: &mut NetworkModel,
        cx: &mut WorldContext,
    ) {
        let endpoint = self.node_count + c;
        match output {
            ClientOutput::Request { to, session, sequence, bytes } => {
                self.send_request(c, to, Some((session, sequence)), bytes, network, cx);
            }
            ClientOutput::Control { to, bytes } => self.send_request(c, to, None, bytes, network, cx),
            ClientOutput::Close { to } => {
                let n = usize::from(to.0);
                let Some(connected) = self.clients[c].connected.get_mut(n) else { return };
                let connection = core::mem::take(connected);
                if connection != 0 {
                    self.connections[connection as usize - 1].client_open = false;
                    let id = network.next_id();
                    cx.trace.client_close(cx.now(), c as u8, to.0, connection, id);
                    self.stream((endpoint, n), id, connection, StreamPayload::Close, network, cx);
                }
            }
            ClientOutput::Timer { id, at } => {
                let due = at.map_or(NEVER, Instant::as_nanos);
                cx.trace.client_set_timer(cx.now(), c as u8, id, due);
                let slot = self.clients[c].timers.set(id, due);
                self.arm(c, slot, due, cx);
            }
        }
    }

    /// Sends a request with its session and sequence number, or an operator's command, which has neither.
    fn send_request(
        &mut self,
        c: usize,
        to: NodeId,
        numbers: Option<(SessionId, u64)>,
        bytes: Buffer,
        network: &mut NetworkModel,
        cx: &mut WorldContext,
    ) {
        let (endpoint, is_control) = (self.node_count + c, numbers.is_none());
        let (session, sequence) = numbers.unwrap_or_default();
        let n = usize::from(to.0);
        let id = network.next_id();
        if n >= self.node_count {
            cx.trace.client_request(cx.now(), c as u8, to.0, 0, session.0, sequence, id, &bytes);
            cx.trace.fate(fate::NO_RECEIVER, 0, 0);
            return;
        }
        let connection = self.connect(c, n);
        cx.trace.client_request(cx.now(), c as u8, to.0, connection, session.0, sequence, id, &bytes);
        let payload = StreamPayload::Request { session: session.0, sequence, is_control, bytes };
        self.stream((endpoint, n), id, connection, payload, network, cx);
    }

    /// Whether a client is connected to an incarnation that has ended, and has not received that yet.
    pub(crate) fn has_broken_connection(&self, c: usize, n: usize) -> bool {
        let index = (self.clients[c].connected[n] as usize).checked_sub(1);
        index.is_some_and(|index| !self.connections[index].node_open)
    }

    fn connect(&mut self, c: usize, n: usize) -> u64 {
        if self.clients[c].connected[n] == 0 {
            self.connections.push(ClientConnection {
                client: c as u8,
                node: n as u8,
                incarnation: 0,
                client_open: true,
                node_open: true,
                to_node_after: 0,
                to_client_after: 0,
            });
            self.clients[c].connected[n] = self.connections.len() as u64;
        }
        self.clients[c].connected[n]
    }

    /// Sends bytes on a connection and writes their fate into the trace.
    fn stream(
        &mut self,
        (from, to): (usize, usize),
        id: u64,
        connection: u64,
        payload: StreamPayload,
        network: &mut NetworkModel,
        cx: &mut WorldContext,
    ) {
        let length = match &payload {
            StreamPayload::Request { bytes, .. } | StreamPayload::Response { bytes } => bytes.len(),
            StreamPayload::Close | StreamPayload::Broken => 0,
        };
        match self.stream_at(from, to, connection, length, network, cx) {
            Ok(at) => {
                cx.trace.fate(fate::IN_TRANSIT, at, 0);
                cx.timeline.push(at, QueuedEvent::Stream { id, connection, payload });
            }
            Err(stopped) => {
                cx.trace.fate(stopped, 0, 0);
                if let StreamPayload::Request { bytes, .. } | StreamPayload::Response { bytes } = payload {
                    cx.out.pool().recycle(bytes);
                }
            }
        }
    }

    fn stream_at(
        &mut self,
        from: usize,
        to: usize,
        connection: u64,
        length: usize,
        network: &mut NetworkModel,
        cx: &mut WorldContext,
    ) -> Result<u64, u8> {
        let at = network.send_stream(from, to, length, cx)?;
        let connection = &mut self.connections[connection as usize - 1];
        let after = if to < from { &mut connection.to_node_after } else { &mut connection.to_client_after };
        *after = (*after).max(at);
        Ok(*after)
    }

    /// Sends a process's response to a client.
    #[inline(never)]
    pub(crate) fn respond(
        &mut self,
        sender: &Node,
        name: ConnectionId,
        bytes: Buffer,
        network: &mut NetworkModel,
        cx: &mut WorldContext,
    ) {
        let id = network.next_id();
        cx.trace.respond(name.0, id, &bytes);
        let (n, incarnation) = (sender.number(), sender.incarnation());
        let open = (name.0 as usize)
            .checked_sub(1)
            .and_then(|index| self.connections.get(index))
            .filter(|known| usize::from(known.node) == n && known.incarnation == incarnation)
            .filter(|known| known.node_open);
        match open {
            Some(known) => {
                let client = self.node_count + usize::from(known.client);
                self.stream((n, client), id, name.0, StreamPayload::Response { bytes }, network, cx);
            }
            None => {
                cx.trace.fate(fate::NO_RECEIVER, 0, 0);
                cx.out.pool().recycle(bytes);
            }
        }
    }

    /// Closes the node's side of a connection. The client is notified if the link lets the notification through.
    fn break_connection(&mut self, connection: u64, network: &mut NetworkModel, cx: &mut WorldContext) {
        let known = &mut self.connections[connection as usize - 1];
        known.node_open = false;
        let (from, to) = (usize::from(known.node), self.node_count + usize::from(known.client));
        if let Ok(at) = self.stream_at(from, to, connection, 0, network, cx) {
            cx.timeline.push(at, QueuedEvent::Stream { id: 0, connection, payload: StreamPayload::Broken });
        }
    }

    /// Breaks the client connections of an incarnation that crashed.
    pub(crate) fn break_connections(
        &mut self,
        n: usize,
        incarnation: u32,
        network: &mut NetworkModel,
        cx: &mut WorldContext,
    ) {
        for c in 0..self.client_count {
            let connection = self.clients[c].connected[n];
            if connection != 0 && self.connections[connection as usize - 1].incarnation == incarnation {
                self.break_connection(connection, network, cx);
            }
        }
    }

    /// Delivers what was sent on a connection, unless a fault stops it. A client takes its turn here; an input for a
    /// running process is returned with its node.
    #[inline(always)]
    #[expect(clippy::too_many_arguments, reason = "the event, and the parts that it passes through")]
    pub(crate) fn stream_arrives(
        &mut self,
        id: u64,
        connection: u64,
        payload: StreamPayload,
        scene: &mut dyn Scene,
        nodes: &NodeTable,
        network: &mut NetworkModel,
        cx: &mut WorldContext,
    ) -> Option<(usize, Input)> {
        let known = &self.connections[connection as usize - 1];
        let (c, n) = (usize::from(known.client), usize::from(known.node));
        let client = self.node_count + c;
        let (from, to, kind) = match payload {
            StreamPayload::Request { .. } => (client, n, ArrivalKind::StreamData),
            StreamPayload::Close => (client, n, ArrivalKind::StreamEnd),
            StreamPayload::Response { .. } => (n, client, ArrivalKind::StreamData),
            StreamPayload::Broken => (n, client, ArrivalKind::StreamEnd),
        };
        if let Err(why) = network.pass(from, to, id, kind, cx) {
            if why == stop::CLOGGED {
                network.hold(from, to, QueuedEvent::Stream { id, connection, payload }, cx);
            }
            return None;
        }
        match payload {
            StreamPayload::Request { session, sequence, is_control, bytes } => {
                let node = &nodes[n];
                let known = &mut self.connections[connection as usize - 1];
                if known.incarnation == 0 && node.is_up() {
                    known.incarnation = node.incarnation();
                }
                if !node.runs(known.incarnation) || !known.node_open {
                    cx.trace.stopped(cx.now(), id, stop::CONNECTION_GONE);
                    cx.out.pool().recycle(bytes);
                    self.break_connection(connection, network, cx);
                    return None;
                }
                let connection = ConnectionId(connection);
                let input = if is_control {
                    Input::Control(ControlCommand { connection, bytes })
                } else {
                    Input::Request {
                        connection,
                        group: GroupId(0),
                        session: SessionId(session),
                        sequence,
                        bytes,
                    }
                };
                return Some((n, input));
            }
            StreamPayload::Close => {
                let known = &mut self.connections[connection as usize - 1];
                let node = &nodes[n];
                if known.node_open && node.runs(known.incarnation) {
                    known.node_open = false;
                    let input = Input::Closed { connection: ConnectionId(connection) };
                    return Some((n, input));
                }
                cx.trace.stopped(cx.now(), id, stop::CONNECTION_GONE);
            }
            StreamPayload::Response { bytes } => {
                if self.connections[connection as usize - 1].client_open {
                    cx.trace.client_response(cx.now(), c as u8, connection, id);
                    let (connection, node) = (ConnectionId(connection), NodeId(n as u8));
                    let input = ClientInput::Response { connection, node, bytes };
                    self.client_turn(c, input, scene, network, cx);
                } else {
                    cx.trace.stopped(cx.now(), id, stop::CONNECTION_GONE);
                    cx.out.pool().recycle(bytes);
                }
            }
            StreamPayload::Broken => {
                let known = &mut self.connections[connection as usize - 1];
                if known.client_open {
                    known.client_open = false;
                    self.clients[c].connected[n] = 0;
                    cx.effects.count(Effect::ConnectionBroken);
                    cx.trace.client_closed(cx.now(), c as u8, connection);
                    let (connection, node) = (ConnectionId(connection), NodeId(n as u8));
                    self.client_turn(c, ClientInput::Closed { connection, node }, scene, network, cx);
                }
            }
        }
        None
    }

    fn arm(&mut self, c: usize, slot: u16, due: u64, cx: &mut WorldContext) {
        let at = due.max(cx.now());
        if due != NEVER && at < self.clients[c].timers.check_at(slot) {
            self.clients[c].timers.checking(slot, at);
            let endpoint = (self.node_count + c) as u8;
            cx.timeline.push(at, QueuedEvent::Timer { endpoint, slot, incarnation: 0 });
        }
    }

    #[inline(never)]
    pub(crate) fn check_timer(
        &mut self,
        c: usize,
        slot: u16,
        scene: &mut dyn Scene,
        network: &mut NetworkModel,
        cx: &mut WorldContext,
    ) {
        match self.clients[c].timers.on_check(slot, cx.now(), cx.now()) {
            TimerCheck::Stale => {}
            TimerCheck::Later(due) => self.arm(c, slot, due, cx),
            TimerCheck::Due(id, _) => {
                cx.trace.client_timer(cx.now(), c as u8, id);
                self.client_turn(c, ClientInput::Timer { id }, scene, network, cx);
            }
        }
    }
}
