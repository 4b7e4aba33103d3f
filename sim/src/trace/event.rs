//! The events of a trace as typed values, one type per kind of record.

use seedfast_boundary::{Geometry, Instant, Now, OperationId, Range};

/// The endpoint that a record belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Actor {
    /// No endpoint: a fault, a message that did not arrive, the verdict.
    World,
    /// A node.
    Node(u8),
    /// A client.
    Client(u8),
}

/// One record. An output follows the turn that made it and shares its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event<'a> {
    /// Position of the record in the trace, from 1, as in [`Broken::event`](crate::Broken::event).
    pub index: u64,
    /// Offset of the record in the trace, in bytes.
    pub offset: u64,
    /// True time of the event.
    pub at: Instant,
    /// The endpoint that the record belongs to.
    pub who: Actor,
    /// Incarnation of the node that the record belongs to; 0 where there is none.
    pub incarnation: u32,
    /// The event itself.
    pub what: EventKind<'a>,
}

/// The kinds of events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventKind<'a> {
    /// A process took a turn; its outputs follow, unless the turn was slow.
    Turn {
        /// Readings of the node's clocks.
        local: Now,
        /// The input that caused the turn.
        reason: TurnCause<'a>,
    },
    /// A slow turn ended and its outputs take effect; they follow.
    SlowTurnEnded,
    /// Output: a frame sent to one or more peers.
    Send {
        /// Kind given by the sender.
        kind: u8,
        /// Group given by the sender.
        group: u32,
        /// The encoded frame.
        frame: &'a [u8],
        /// One message per receiver.
        messages: Vec<SendOutcome>,
    },
    /// Output: a timer set to a local time, or cancelled.
    SetTimer {
        /// Identifier of the timer.
        id: u16,
        /// When the timer is due on the node's monotonic clock; `None` if it was cancelled.
        due: Option<Instant>,
    },
    /// Output: a submitted chain of storage steps.
    Submit {
        /// Identifier of the operation.
        op: OperationId,
        /// Number of the device.
        device: u8,
        /// Whether the chain ends with an implicit barrier.
        durable: bool,
        /// The steps, in order.
        steps: Vec<TracedStep<'a>>,
    },
    /// Output: a read from a device.
    Read {
        /// Identifier of the operation.
        op: OperationId,
        /// Number of the device.
        device: u8,
        /// The bytes to read.
        range: Range,
    },
    /// Output: a response to a client.
    Respond {
        /// The connection that the response is sent on.
        connection: u64,
        /// Initial fate of the response.
        sent: SendOutcome,
        /// The encoded response.
        bytes: &'a [u8],
    },
    /// Output: an observation.
    Observe {
        /// Kind of the observation.
        kind: u8,
        /// The encoded observation.
        bytes: &'a [u8],
    },
    /// Output: a one-sided operation.
    Remote {
        /// Identifier of the operation.
        op: OperationId,
        /// The kind of the operation.
        action: RemoteAction,
        /// The node that is written to or that may write; for a revocation, the node itself.
        peer: u8,
        /// The name of the region.
        region: u32,
        /// The range of the device that is granted, or that of the region that is written.
        range: Range,
        /// The bytes of a write.
        bytes: &'a [u8],
    },
    /// A one-sided write had an effect on the node's memory.
    Placed {
        /// The node that wrote.
        from: u8,
        /// Identifier of the write at that node.
        op: OperationId,
        /// How much of it is there now.
        placement: Placement,
    },
    /// Output: the address of a peer.
    Peer {
        /// The peer.
        node: u8,
        /// Address of the peer; `None` if the transport is to discard it.
        address: Option<&'a [u8]>,
    },
    /// Output: the process halts itself.
    Halt {
        /// The reason, as text.
        why: &'a [u8],
    },
    /// A message in transit was stopped.
    Stopped {
        /// Identifier of the message.
        message: u64,
        /// What stopped the message.
        why: &'static str,
    },
    /// A fault struck.
    Fault {
        /// Position of the fault in the schedule, from 0; injected faults are numbered after those of the schedule.
        number: u32,
        /// The node that was struck, if the fault has a single target.
        target: Option<u8>,
        /// Description of the fault.
        text: &'a str,
    },
    /// A lasting fault ended.
    FaultEnded {
        /// Number of the fault.
        number: u32,
    },
    /// A node went down.
    Down {
        /// Whether its power was lost too.
        power: bool,
        /// Number of outputs of the last turn that the crash prevented.
        dropped: u32,
    },
    /// What a loss of power left of the writes that were not durable.
    Image {
        /// Number of the device.
        device: u8,
        /// One entry per write, in the order of landing.
        writes: Vec<ImageWrite<'a>>,
    },
    /// A write became visible.
    Landed {
        /// Number of the device.
        device: u8,
        /// Identifier of the operation.
        op: OperationId,
        /// Index of the step in its chain.
        step: u16,
    },
    /// A barrier or a `Persist` took effect.
    Durable {
        /// Number of the device.
        device: u8,
        /// Identifier of the operation.
        op: OperationId,
        /// Index of the step in its chain; for the implicit barrier at the end, the number of steps.
        step: u16,
    },
    /// A write in flight was lost when its process crashed.
    Vanished {
        /// Number of the device.
        device: u8,
        /// Identifier of the operation.
        op: OperationId,
        /// Index of the step in its chain.
        step: u16,
    },
    /// A client started.
    ClientStart {
        /// Random bytes given to the client.
        entropy: &'a [u8],
    },
    /// A client received a response.
    ClientResponse {
        /// The connection that the response arrived on.
        connection: u64,
        /// Identifier of the message.
        message: u64,
    },
    /// A client was notified that a connection broke.
    ClientClosed {
        /// The broken connection.
        connection: u64,
    },
    /// A client's timer was due.
    ClientTimer {
        /// Identifier of the timer.
        id: u16,
    },
    /// A client sent a request.
    ClientRequest {
        /// The connection that the request is sent on; 0 if there is no such node.
        connection: u64,
        /// Session of the request.
        session: u64,
        /// Sequence number of the request within its session.
        sequence: u64,
        /// Initial fate of the request.
        sent: SendOutcome,
        /// The encoded request.
        bytes: &'a [u8],
    },
    /// A client dropped a connection.
    ClientClose {
        /// The dropped connection.
        connection: u64,
        /// Initial fate of the notification to the node.
        sent: SendOutcome,
    },
    /// A client set or cancelled a timer.
    ClientSetTimer {
        /// Identifier of the timer.
        id: u16,
        /// When the timer is due, in true time; `None` if it was cancelled.
        due: Option<Instant>,
    },
    /// The run is over; both texts are empty if no invariant was violated.
    Verdict {
        /// The invariant that was violated.
        invariant: &'a str,
        /// Description of the violation.
        what: &'a str,
    },
}

/// The kind of a one-sided operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoteAction {
    /// Allows a peer to write.
    Grant = 0,
    /// Ends a grant.
    Revoke = 1,
    /// Writes to a peer.
    Write = 2,
    /// Writes to a peer, and makes the bytes durable if the peer can.
    WriteAndFlush = 3,
}

/// How much of a one-sided write is in the memory of its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// Any subset of its words.
    Part = 0,
    /// All of it, visibly.
    Whole = 1,
    /// All of it, durably.
    Durable = 2,
}

/// The input that caused a turn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TurnCause<'a> {
    /// An incarnation started.
    Start {
        /// Random bytes given to the process.
        entropy: &'a [u8],
        /// Maximum number of storage operations that the process may have in flight.
        queue_depth: u32,
        /// Maximum length of a frame that the process may send, in bytes.
        frame_limit: u32,
        /// Geometries of the node's devices.
        devices: Vec<Geometry>,
    },
    /// A message arrived.
    Receive {
        /// Identifier of the message.
        message: u64,
        /// The node that sent the message.
        from: u8,
        /// Kind given by the sender.
        kind: u8,
        /// The received bytes, if they differ from those that were sent.
        changed: Option<&'a [u8]>,
    },
    /// A timer was due.
    Timer {
        /// Identifier of the timer.
        id: u16,
    },
    /// The burst ended.
    EndOfBurst,
    /// A storage operation completed or failed.
    Completed {
        /// Identifier of the operation.
        op: OperationId,
        /// The result, in one or two words.
        result: &'static str,
        /// Length and XXH3-64 hash of the bytes read.
        data: Option<(u32, u64)>,
    },
    /// A client's request arrived.
    Request {
        /// Identifier of the message.
        message: u64,
        /// The connection that the request arrived on.
        connection: u64,
        /// Session of the request.
        session: u64,
        /// Sequence number of the request within its session.
        sequence: u64,
    },
    /// A client's connection is gone.
    Closed {
        /// The closed connection.
        connection: u64,
    },
    /// An operator's command arrived.
    Control {
        /// The connection that responses are to be sent on.
        connection: u64,
        /// The encoded command.
        bytes: &'a [u8],
    },
    /// There is room again to send to a peer.
    Writable {
        /// The peer.
        peer: u8,
    },
    /// Bytes have left the queue towards a peer. Only the recording of a deployed node has such turns.
    QueueRelease {
        /// The peer.
        peer: u8,
        /// The number of bytes.
        bytes: u64,
    },
    /// A peer wrote into granted memory.
    Landed {
        /// The peer that wrote.
        from: u8,
        /// The memory region that was written to.
        region: u32,
        /// The bytes that were written.
        range: Range,
    },
}

/// Initial fate of one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SendOutcome {
    /// Identifier of the message, unique in the run.
    pub message: u64,
    /// The receiving node, or 255 for a response to a client.
    pub to: u8,
    /// When the message arrives unless it is stopped; `None` if it was lost, cut or starved at once.
    pub at: Option<Instant>,
    /// When the second copy of the message arrives, if there is one.
    pub copy: Option<Instant>,
    /// Fate of the message: `lost`, `cut`, `starved`, `no receiver`, or on its way, possibly damaged or held back.
    pub fate: &'static str,
}

/// One step of a submission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TracedStep<'a> {
    /// Writes bytes at an offset.
    Write {
        /// Offset on the device.
        at: u64,
        /// The bytes to write.
        bytes: &'a [u8],
    },
    /// A barrier.
    Barrier,
    /// Waits for the writes of former incarnations.
    Drain,
    /// Makes the visible contents of a range durable.
    Persist(Range),
}

/// What a loss of power left of one write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageWrite<'a> {
    /// Identifier of the operation.
    pub op: OperationId,
    /// Index of the step in its chain.
    pub step: u16,
    /// Offset of the write on the device.
    pub at: u64,
    /// Number of atomic units in the write.
    pub units: u32,
    /// Bit `i % 8` of byte `i / 8` is set if unit `i` holds this write's value.
    pub survived: &'a [u8],
}
