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

use crate::effects::Effect;
use crate::event::{QueuedEvent, StreamPayload};
use crate::scene::{ClientId, ClientInput, ClientOutbox, ClientOutput, Scene};
use crate::timers::{NEVER, TimerCheck, Timers};
use crate::trace::encode::Carried;
use crate::trace::{fate, stop};
use crate::world::World;
use seedfast_boundary::{
    Buffer, BufferMut, ConnectionId, ControlCommand, GroupId, Input, Instant, NodeId, Pool, SessionId,
};

/// A client endpoint.
#[derive(Debug, Default)]
pub(crate) struct ClientEndpoint {
    timers: Timers,
    /// The client's connection to each node, 0 for none.
    connected: Vec<u64>,
}

impl ClientEndpoint {
    pub(crate) fn reset(&mut self, nodes: usize) {
        self.timers.clear();
        self.connected.clear();
        self.connected.resize(nodes, 0);
    }
}

/// A connection. Its identifier is its position in the world's list, from 1.
#[derive(Debug)]
pub(crate) struct ClientConnection {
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

impl World {
    pub(crate) fn start_client(&mut self, c: usize, scene: &mut dyn Scene) {
        let entropy = self.draw.entropy((self.node_count + c) as u8, 0);
        self.trace.client_start(self.now, c as u8, &entropy);
        self.client_turn(c, ClientInput::Start { entropy }, scene);
    }

    fn client_turn(&mut self, c: usize, input: ClientInput, scene: &mut dyn Scene) {
        self.moved = true;
        self.instant_turns += 1;
        if self.instant_turns > crate::world::TURNS_PER_INSTANT {
            let what = format!("c{c} and its peers took too many turns while no time passed");
            self.violate(crate::scene::Violation { invariant: "livelock".into(), what });
            return;
        }
        let buffer = match &input {
            ClientInput::Response { bytes, .. } => Some(bytes.clone()),
            _ => None,
        };
        let mut outputs = core::mem::take(&mut self.client_spare);
        let mut gathered = ClientOutputs { pool: self.out.pool(), outputs: &mut outputs };
        scene.client(ClientId(c as u8), Instant::from_nanos(self.now), input, &mut gathered);
        if let Some(buffer) = buffer {
            self.out.pool().recycle(buffer);
        }
        for output in outputs.drain(..) {
            self.client_output(c, output);
        }
        self.client_spare = outputs;
    }

    pub(crate) fn client_output(&mut self, c: usize, output: ClientOutput) {
        let endpoint = self.node_count + c;
        match output {
            ClientOutput::Request { to, session, sequence, bytes } => {
                self.send_request(c, to, Some((session, sequence)), bytes);
            }
            ClientOutput::Control { to, bytes } => self.send_request(c, to, None, bytes),
            ClientOutput::Close { to } => {
                let n = usize::from(to.0);
                let Some(connected) = self.clients[c].connected.get_mut(n) else { return };
                let connection = core::mem::take(connected);
                if connection != 0 {
                    self.connections[connection as usize - 1].client_open = false;
                    let id = self.next_id();
                    self.trace.client_close(self.now, c as u8, to.0, connection, id);
                    self.stream(endpoint, n, id, connection, 0, StreamPayload::Close);
                }
            }
            ClientOutput::Timer { id, at } => {
                let due = at.map_or(NEVER, Instant::as_nanos);
                self.trace.client_set_timer(self.now, c as u8, id, due);
                let slot = self.clients[c].timers.set(id, due);
                self.arm_client(c, slot, due);
            }
        }
    }

    /// Sends a request with its session and sequence number, or an operator's command, which has neither.
    fn send_request(&mut self, c: usize, to: NodeId, numbers: Option<(SessionId, u64)>, bytes: Buffer) {
        let (endpoint, is_control) = (self.node_count + c, numbers.is_none());
        let (session, sequence) = numbers.unwrap_or_default();
        let n = usize::from(to.0);
        let id = self.next_id();
        if n >= self.node_count {
            self.trace.client_request(self.now, c as u8, to.0, 0, session.0, sequence, id, &bytes);
            self.trace.fate(fate::NO_RECEIVER, 0, 0);
            return;
        }
        let connection = self.connect(c, n);
        self.trace.client_request(self.now, c as u8, to.0, connection, session.0, sequence, id, &bytes);
        let length = bytes.len();
        let payload = StreamPayload::Request { session: session.0, sequence, is_control, bytes };
        self.stream(endpoint, n, id, connection, length, payload);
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
        from: usize,
        to: usize,
        id: u64,
        connection: u64,
        length: usize,
        payload: StreamPayload,
    ) {
        match self.stream_at(from, to, connection, length) {
            Ok(at) => {
                self.trace.fate(fate::IN_TRANSIT, at, 0);
                self.queue.push(at, QueuedEvent::Stream { id, connection, payload });
            }
            Err(stopped) => {
                self.trace.fate(stopped, 0, 0);
                if let StreamPayload::Request { bytes, .. } | StreamPayload::Response { bytes } = payload {
                    self.out.pool().recycle(bytes);
                }
            }
        }
    }

    fn stream_at(&mut self, from: usize, to: usize, connection: u64, length: usize) -> Result<u64, u8> {
        let index = self.link(from, to);
        if self.links[index].is_faulty && self.is_cut(from, to) {
            self.effects.count(Effect::PartitionStopped);
            return Err(fate::CUT);
        }
        let Some(at) = self.links[index].decide_stream(self.now, length) else {
            self.effects.count(Effect::Lost);
            return Err(fate::LOST);
        };
        let connection = &mut self.connections[connection as usize - 1];
        let after = if to < from { &mut connection.to_node_after } else { &mut connection.to_client_after };
        *after = (*after).max(at);
        Ok(*after)
    }

    /// Sends a process's response to a client.
    #[inline(never)]
    pub(crate) fn respond(&mut self, n: usize, name: ConnectionId, bytes: Buffer) {
        self.nodes[n].has_sent = true;
        let id = self.next_id();
        self.trace.respond(name.0, id, &bytes);
        let incarnation = self.nodes[n].incarnation;
        let open = (name.0 as usize)
            .checked_sub(1)
            .and_then(|index| self.connections.get(index))
            .filter(|known| usize::from(known.node) == n && known.incarnation == incarnation)
            .filter(|known| known.node_open);
        match open {
            Some(known) => {
                let client = self.node_count + usize::from(known.client);
                let length = bytes.len();
                self.stream(n, client, id, name.0, length, StreamPayload::Response { bytes });
            }
            None => {
                self.trace.fate(fate::NO_RECEIVER, 0, 0);
                self.out.pool().recycle(bytes);
            }
        }
    }

    /// Closes the node's side of a connection. The client is notified if the link lets the notification through.
    fn break_connection(&mut self, connection: u64) {
        let known = &mut self.connections[connection as usize - 1];
        known.node_open = false;
        let (from, to) = (usize::from(known.node), self.node_count + usize::from(known.client));
        if let Ok(at) = self.stream_at(from, to, connection, 0) {
            self.queue.push(at, QueuedEvent::Stream { id: 0, connection, payload: StreamPayload::Broken });
        }
    }

    /// Breaks the client connections of a node that crashed.
    pub(crate) fn break_connections(&mut self, n: usize) {
        for c in 0..self.client_count {
            let connection = self.clients[c].connected[n];
            if connection != 0
                && self.connections[connection as usize - 1].incarnation == self.nodes[n].incarnation
            {
                self.break_connection(connection);
            }
        }
    }

    /// Delivers what was sent on a connection, unless a fault stops it.
    #[inline(never)]
    pub(crate) fn stream_arrives(
        &mut self,
        id: u64,
        connection: u64,
        payload: StreamPayload,
        scene: &mut dyn Scene,
    ) {
        let known = &self.connections[connection as usize - 1];
        let (c, n) = (usize::from(known.client), usize::from(known.node));
        let client = self.node_count + c;
        let (from, to) = match payload {
            StreamPayload::Request { .. } | StreamPayload::Close => (client, n),
            StreamPayload::Response { .. } | StreamPayload::Broken => (n, client),
        };
        let index = self.link(from, to);
        if self.links[index].is_faulty {
            if self.is_cut(from, to) {
                self.effects.count(Effect::PartitionStopped);
                self.trace.stopped(self.now, id, stop::CUT);
                return;
            }
            if self.links[index].clogged {
                self.effects.count(Effect::Clogged);
                self.trace.stopped(self.now, id, stop::CLOGGED);
                self.held.push((index, QueuedEvent::Stream { id, connection, payload }));
                return;
            }
        }
        match payload {
            StreamPayload::Request { session, sequence, is_control, bytes } => {
                let node = &self.nodes[n];
                let known = &mut self.connections[connection as usize - 1];
                if known.incarnation == 0 && node.process.is_some() {
                    known.incarnation = node.incarnation;
                }
                if node.process.is_none() || known.incarnation != node.incarnation || !known.node_open {
                    self.trace.stopped(self.now, id, stop::CONNECTION_GONE);
                    self.out.pool().recycle(bytes);
                    self.break_connection(connection);
                    return;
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
                self.arrive(n, input, Carried { id, changed: false }, scene);
            }
            StreamPayload::Close => {
                let known = &mut self.connections[connection as usize - 1];
                let node = &self.nodes[n];
                if known.node_open && node.process.is_some() && known.incarnation == node.incarnation {
                    known.node_open = false;
                    let input = Input::Closed { connection: ConnectionId(connection) };
                    self.arrive(n, input, Carried { id, changed: false }, scene);
                } else {
                    self.trace.stopped(self.now, id, stop::CONNECTION_GONE);
                }
            }
            StreamPayload::Response { bytes } => {
                if self.connections[connection as usize - 1].client_open {
                    self.trace.client_response(self.now, c as u8, connection, id);
                    let (connection, node) = (ConnectionId(connection), NodeId(n as u8));
                    self.client_turn(c, ClientInput::Response { connection, node, bytes }, scene);
                } else {
                    self.trace.stopped(self.now, id, stop::CONNECTION_GONE);
                    self.out.pool().recycle(bytes);
                }
            }
            StreamPayload::Broken => {
                let known = &mut self.connections[connection as usize - 1];
                if known.client_open {
                    known.client_open = false;
                    self.clients[c].connected[n] = 0;
                    self.effects.count(Effect::ConnectionBroken);
                    self.trace.client_closed(self.now, c as u8, connection);
                    let (connection, node) = (ConnectionId(connection), NodeId(n as u8));
                    self.client_turn(c, ClientInput::Closed { connection, node }, scene);
                }
            }
        }
    }

    fn arm_client(&mut self, c: usize, slot: u16, due: u64) {
        let at = due.max(self.now);
        if due != NEVER && at < self.clients[c].timers.check_at(slot) {
            self.clients[c].timers.checking(slot, at);
            let endpoint = (self.node_count + c) as u8;
            self.queue.push(at, QueuedEvent::Timer { endpoint, slot, incarnation: 0 });
        }
    }

    #[inline(never)]
    pub(crate) fn check_client_timer(&mut self, c: usize, slot: u16, scene: &mut dyn Scene) {
        match self.clients[c].timers.on_check(slot, self.now, self.now) {
            TimerCheck::Stale => {}
            TimerCheck::Later(due) => self.arm_client(c, slot, due),
            TimerCheck::Due(id, _) => {
                self.trace.client_timer(self.now, c as u8, id);
                self.client_turn(c, ClientInput::Timer { id }, scene);
            }
        }
    }
}
