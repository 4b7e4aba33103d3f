//! The outputs of a process.

use crate::buffer::Buffer;
use crate::id::{
    ConnectionId, DeviceId, GroupId, Kind, NodeId, ObservationKind, OperationId, PeerSet, TimerId,
};
use crate::storage::{Chain, Durability, Range};
use crate::time::Instant;

/// One effect that a process requests. The outputs of a turn are submitted in order; a crash can happen after any of
/// them.
#[derive(Clone, Debug, PartialEq, Eq)]
// A tag of its own is faster to match than one that the compiler hides in a field.
#[repr(u8)]
// Unlike `Input`, it is exhaustive: a driver that ignored a new effect would lose it silently.
pub enum Output {
    /// Send one frame to every member of `to`. It may be lost without notice.
    Send {
        /// The receivers; the sender itself is ignored.
        to: PeerSet,
        /// The kind of the message.
        kind: Kind,
        /// The group that the message belongs to.
        group: GroupId,
        /// The bytes, encoded once for all receivers.
        frame: Buffer,
    },
    /// Set a timer, replacing its former instant, or cancel it with `None`.
    Timer {
        /// The timer.
        id: TimerId,
        /// The instant on this node's monotonic clock at which the timer is due. An instant in the past is due at once.
        at: Option<Instant>,
    },
    /// Submit a chain of storage steps. [`Completed`](crate::Input::Completed) follows.
    Submit {
        /// The id that the completion will carry.
        op: OperationId,
        /// The device to write to.
        device: DeviceId,
        /// The steps, in order.
        chain: Chain,
        /// Whether the chain ends with an implicit barrier.
        durability: Durability,
    },
    /// Read what is visible in `range` when the read is carried out. Offset and length are multiples of the device's
    /// alignment, and the range lies within its capacity.
    Read {
        /// The id that the completion will carry.
        op: OperationId,
        /// The device to read from.
        device: DeviceId,
        /// The range to read, aligned.
        range: Range,
    },
    /// Send a response to a client.
    Respond {
        /// The connection that sent the request.
        connection: ConnectionId,
        /// The response.
        bytes: Buffer,
    },
    /// Report an event to the oracles. The process does not produce observations in production. An observation comes
    /// directly before the effect that it announces.
    Observe {
        /// The kind of the observation.
        kind: ObservationKind,
        /// The encoded observation.
        bytes: Buffer,
    },
    /// Write into memory that a peer granted (one-sided RDMA). [`Completed`](crate::Input::Completed) follows:
    /// volatile, done (durable), failed or unknown. After a failure the write may be applied, not applied or partially
    /// applied.
    RemoteWrite {
        /// The id that the completion will carry.
        op: OperationId,
        /// The peer that owns the memory.
        to: NodeId,
        /// The granted region.
        region: u32,
        /// Offset within the region, in bytes.
        at: u64,
        /// The bytes to write.
        buffer: Buffer,
        /// Whether the write must be durable at completion. A peer that cannot flush completes it as volatile.
        durability: Durability,
    },
    /// Allow `to`, and no other node, to write into a range of a device under the name `region`. The written bytes are
    /// read with [`Output::Read`]. Every grant ends with the incarnation that made it.
    Grant {
        /// The id that the completion will carry.
        op: OperationId,
        /// The peer that may write from now on.
        to: NodeId,
        /// The number by which the peer refers to the region.
        region: u32,
        /// The device that contains the region.
        device: DeviceId,
        /// The range of the device.
        range: Range,
    },
    /// Revoke a grant. Once this has completed, no write of the peer can land any more.
    Revoke {
        /// The id that the completion will carry.
        op: OperationId,
        /// The region to revoke.
        region: u32,
    },
    /// Set the address of a peer in the transport, or remove the peer: a decided configuration adds new nodes and
    /// disconnects removed ones.
    Peer {
        /// The peer.
        node: NodeId,
        /// The address, in the form that the transport uses; `None` to remove the peer.
        address: Option<Buffer>,
    },
    /// Stop the process: the last output of an incarnation. The runtime ends the process and reports `why`; the process
    /// receives no further input. After a failed barrier a process can do nothing else.
    Halt {
        /// The reason, in one UTF-8 sentence.
        why: Buffer,
    },
}
