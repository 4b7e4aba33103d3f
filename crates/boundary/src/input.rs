//! The inputs of a process.

use crate::buffer::Buffer;
use crate::id::{
    ClusterId, ConnectionId, GroupId, Incarnation, Kind, NodeId, OperationId, SessionId, TimerId,
};
use crate::storage::{Completion, Geometry, Range};
use alloc::vec::Vec;

/// One input. A process receives one in each turn. A later release may add kinds, which a process can safely ignore.
///
/// ```
/// # use seedfast_boundary::*;
/// /// A node sends its batch when no further input is waiting.
/// fn should_send_batch(input: &Input) -> bool {
///     matches!(input, Input::EndOfBurst)
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
// A tag of its own is faster to match than one that the compiler hides in a field. If it is shorter than a word, the rest
// of an input is copied in misaligned pieces, and reading its fields has to wait for the copy.
#[repr(u64)]
// Code of other crates that has to handle every kind denies `clippy::wildcard_enum_match_arm`, so CI finds it for a new one.
#[non_exhaustive]
pub enum Input {
    /// The first input of every incarnation.
    Start(Start),
    /// A frame from a peer. It may be late, duplicated, reordered, damaged or meant for another node.
    Receive {
        /// The sender according to the transport.
        from: NodeId,
        /// The kind that the sender specified.
        kind: Kind,
        /// The group that the sender specified.
        group: GroupId,
        /// The bytes.
        frame: Buffer,
    },
    /// A timer of the process is due. It is delivered only if it is still set and due at that moment, and is then no
    /// longer set.
    Timer {
        /// The timer.
        id: TimerId,
    },
    /// No more input is available now: what was collected in this burst (a batch, a group commit) is closed. Every
    /// input, including `Start`, is followed by one of these before the process becomes idle; bursts are bounded in
    /// count and time.
    EndOfBurst,
    /// A storage operation or a one-sided write ended. "Completed before" always means that an earlier turn received
    /// this input.
    Completed {
        /// The operation. One of an earlier incarnation must be ignored.
        op: OperationId,
        /// The result of the operation.
        result: Completion,
    },
    /// A client's request.
    Request {
        /// The group that the request is for.
        group: GroupId,
        /// The connection to respond to.
        connection: ConnectionId,
        /// The client's session, or [`SessionId::NONE`].
        session: SessionId,
        /// The number of the request within the session, from 1.
        sequence: u64,
        /// The request as the client encoded it.
        bytes: Buffer,
    },
    /// Frames to this peer were dropped for lack of room, and now there is room again: a hint to retransmit.
    Writable {
        /// The peer.
        peer: NodeId,
    },
    /// A client's connection was closed. Responses to it are discarded.
    Closed {
        /// The connection.
        connection: ConnectionId,
    },
    /// An operator's command.
    Control(ControlCommand),
    /// A peer wrote into a region of memory that was granted to it (one-sided RDMA). The order in which the bytes
    /// arrived is unspecified.
    Landed {
        /// The peer that wrote.
        from: NodeId,
        /// The granted region.
        region: u32,
        /// The range that was written.
        range: Range,
    },
    /// Bytes have left the queue towards a peer. Only the transport of a protocol's node reports this, and a typed
    /// process receives [`Writable`](Self::Writable) instead.
    QueueRelease(QueueRelease),
}

/// What a process receives when an incarnation of it starts.
///
/// ```
/// # use seedfast_boundary::*;
/// /// Returns how many entries of 64 bytes fit into one message.
/// fn entries_per_message(start: &Start) -> u32 {
///     start.frame_limit / 64
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Start {
    /// The number of this incarnation, greater than every earlier one of this node according to the runtime's record.
    /// It may repeat if that record is lost, so no safety property may depend on it.
    pub incarnation: Incarnation,
    /// The only randomness that the process ever receives.
    pub entropy: [u8; 32],
    /// The cluster of this node.
    pub cluster: ClusterId,
    /// The id of this node among its peers.
    pub node: NodeId,
    /// The devices of the process, [`DeviceId`](crate::DeviceId) 0 first.
    pub devices: Vec<Geometry>,
    /// Maximum number of submissions and reads in flight over all devices; a chain counts once.
    pub queue_depth: u32,
    /// Maximum length in bytes of a frame to a peer.
    pub frame_limit: u32,
}

/// An operator's command to a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControlCommand {
    /// The connection to respond to.
    pub connection: ConnectionId,
    /// The verb and its arguments, in the encoding of the process.
    pub bytes: Buffer,
}

/// A notice of the transport that bytes have left the queue towards a peer. It is an input, so that a recording has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueRelease {
    /// The receiver of the queue.
    pub peer: NodeId,
    /// The number of bytes, including the headers of frames.
    pub bytes: u64,
}

impl QueueRelease {
    /// Bytes that a frame takes in a queue in addition to its length.
    pub const FRAME_HEADER: usize = 32;
    /// A queue holds this many times the limit of a frame.
    pub const FRAMES: usize = 8;
    const PREFIX: &[u8] = b"\0queue released";

    /// Returns the form in which recordings and traces store the notice: a command on connection 0, which no client has.
    pub fn encode(self) -> ControlCommand {
        let bytes = [Self::PREFIX, &[self.peer.0], &self.bytes.to_le_bytes()].concat().into();
        ControlCommand { connection: ConnectionId(0), bytes }
    }

    /// Returns the notice that a stored command [encodes](Self::encode), if any.
    pub fn decode(command: &ControlCommand) -> Option<Self> {
        let ControlCommand { connection: ConnectionId(0), bytes } = command else { return None };
        let (peer, bytes) = bytes.strip_prefix(Self::PREFIX)?.split_first()?;
        Some(QueueRelease { peer: NodeId(*peer), bytes: u64::from_le_bytes(bytes.try_into().ok()?) })
    }
}

impl Input {
    /// Returns another handle to the input's bytes. A driver keeps it during the turn, and recycles it afterwards.
    #[inline(always)]
    pub fn bytes(&self) -> Buffer {
        match self {
            Input::Receive { frame: bytes, .. }
            | Input::Request { bytes, .. }
            | Input::Completed { result: Completion::Data(bytes), .. } => bytes.clone(),
            _ => Buffer::new(),
        }
    }

    /// The name of the input, as the trace prints it.
    pub const fn name(&self) -> &'static str {
        match self {
            Input::Start(_) => "start",
            Input::Receive { .. } => "receive",
            Input::Timer { .. } => "timer",
            Input::EndOfBurst => "end-of-burst",
            Input::Completed { .. } => "completed",
            Input::Request { .. } => "request",
            Input::Writable { .. } => "writable",
            Input::Closed { .. } => "closed",
            Input::Control(_) => "control",
            Input::Landed { .. } => "landed",
            Input::QueueRelease(_) => "queue-release",
        }
    }
}
