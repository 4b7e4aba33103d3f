//! The inputs and outputs of the clients that a scene drives.

use seedfast_boundary::{Buffer, BufferMut, ConnectionId, Instant, NodeId, SessionId};

/// Number of a client endpoint, from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u8);

/// An input to a client. A client's clock is true time, because the client is the outside observer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientInput {
    /// The first input. `entropy` is the client's only source of randomness.
    Start {
        /// 32 bytes from the seed.
        entropy: [u8; 32],
    },
    /// A response arrived.
    Response {
        /// The connection that the response arrived on.
        connection: ConnectionId,
        /// The node that sent the response.
        node: NodeId,
        /// The encoded response.
        bytes: Buffer,
    },
    /// A connection broke: the node crashed or refused it. A cut link breaks no connection; it is silent.
    Closed {
        /// The broken connection.
        connection: ConnectionId,
        /// The node that the connection led to.
        node: NodeId,
    },
    /// A timer is due.
    Timer {
        /// Identifier of the timer.
        id: u16,
    },
}

/// An output of a client. A client has at most one connection to each node; sending to a node opens it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientOutput {
    /// Sends a request to a node, opening a connection if there is none.
    Request {
        /// The node to send to.
        to: NodeId,
        /// Session of the request.
        session: SessionId,
        /// Sequence number of the request within its session.
        sequence: u64,
        /// The encoded request.
        bytes: Buffer,
    },
    /// Sends an operator's command to a node, on the same connection as requests. The node receives
    /// [`Input::Control`](seedfast_boundary::Input::Control).
    Control {
        /// The node to send to.
        to: NodeId,
        /// The command, in the encoding of the process.
        bytes: Buffer,
    },
    /// Drops the connection to a node; responses still in transit are lost.
    Close {
        /// The node whose connection is dropped.
        to: NodeId,
    },
    /// Sets or cancels a timer, in true time.
    Timer {
        /// Identifier of the timer.
        id: u16,
        /// When the timer is due; `None` cancels it.
        at: Option<Instant>,
    },
}

/// Collects the outputs of a client's turn.
pub trait ClientOutbox {
    /// An empty buffer from the world's pool.
    fn buffer(&mut self) -> BufferMut;
    /// Appends an output.
    fn push(&mut self, output: ClientOutput);

    /// Sends a request to a node, opening a connection if there is none.
    fn request(&mut self, to: NodeId, session: SessionId, sequence: u64, bytes: Buffer) {
        self.push(ClientOutput::Request { to, session, sequence, bytes });
    }

    /// Sets the timer with that identifier, in true time, replacing its previous setting; `None` cancels it.
    fn timer(&mut self, id: u16, at: Option<Instant>) {
        self.push(ClientOutput::Timer { id, at });
    }

    /// Drops the connection to a node; responses still in transit are lost.
    fn close(&mut self, to: NodeId) {
        self.push(ClientOutput::Close { to });
    }
}
