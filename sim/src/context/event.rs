//! The events of the queue and the data that they carry.

use crate::rdma::RemoteEvent;
use crate::storage::Milestone;
use seedfast_boundary::Buffer;

/// A message in transit between nodes.
#[derive(Debug)]
pub(crate) struct MessageInTransit {
    pub(crate) id: u64,
    pub(crate) frame: Buffer,
    pub(crate) group: u32,
    pub(crate) from: u8,
    pub(crate) to: u8,
    pub(crate) kind: u8,
    /// A combination of the constants below.
    pub(crate) flags: u8,
}

impl MessageInTransit {
    /// The bytes differ from those that were sent.
    pub(crate) const CHANGED: u8 = 1;
    /// The message is a second copy.
    pub(crate) const COPY: u8 = 2;
    /// The message is very late. It has passed its link, which can no longer stop it.
    pub(crate) const LATE: u8 = 4;
}

/// What is in transit on a client's connection.
#[derive(Debug)]
pub(crate) enum StreamPayload {
    Request {
        session: u64,
        sequence: u64,
        /// Whether it is an operator's command.
        is_control: bool,
        bytes: Buffer,
    },
    Response {
        bytes: Buffer,
    },
    /// The client closed the connection.
    Close,
    /// The node's side of the connection is gone.
    Broken,
}

/// An event that is due at a later time.
#[derive(Debug)]
#[repr(u8)]
pub(crate) enum QueuedEvent {
    Deliver(MessageInTransit),
    Stream { id: u64, connection: u64, payload: StreamPayload },
    Timer { endpoint: u8, slot: u16, incarnation: u32 },
    BurstEnd { node: u8, burst: u32 },
    SlowTurnEnd { node: u8, incarnation: u32 },
    Storage { submission: u32, generation: u32, milestone: Milestone },
    Remote(RemoteEvent),
    Restart { node: u8, incarnation: u32 },
    Fault(u32),
    FaultEnd(u32),
    DelayedStrike { node: u8, number: u32, heals: u32 },
    StrikeDeadline(u32),
    ClocksSettled,
}
