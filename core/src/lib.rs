//! The sans-IO core of Seedfast: the boundary between a process and its environment, and multi-Paxos on top of it.
//!
//! Nothing in this crate reads a clock, uses randomness that was not passed in, blocks, or names a thread or a socket.
//! A [`Process`] takes one [`Input`] and the local clock's reading, and pushes [`Output`]s into an [`Outbox`]; a
//! simulator or a real runtime does the rest.
//!
//! - [`process`], [`input`], [`output`], [`outbox`], [`storage`]: the boundary (`docs/internals/boundary.md` walks through it)
//! - [`buffer`]: pooled, shared bytes; [`codec`]: bounds-checked little-endian fields
//! - [`paxos`]: multi-Paxos with pipelining, batching, elections, read-index and catch-up (`docs/internals/paxos.md`)
//! - [`wal`]: a small write-ahead log for other protocols
//! - [`groups`]: several groups in one process
//! - [`machine`]: the state machine that a user of the core writes
//! - [`runtime`]: the interface to the outside world, and the loop that drives a process from it
//! - [`recording`]: records the inputs of a process, so that its run can be replayed
//! - [`transport`]: carries the messages between replicas over byte streams
//! - [`block`], [`nvm`]: how a chain of storage steps becomes writes and syncs, or stores, flushes and fences
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

pub mod block;
pub mod buffer;
pub mod checksum;
pub mod client;
pub mod codec;
mod compat;
mod contract;
pub mod groups;
pub mod id;
pub mod input;
pub mod journal;
pub mod machine;
pub mod nvm;
pub mod outbox;
pub mod output;
pub mod paxos;
pub mod process;
pub mod random;
pub mod recording;
pub mod runtime;
pub mod storage;
pub mod time;
pub mod transport;
pub mod wal;

pub use crate::compat::names::root::*;
pub use buffer::{Buffer, BufferMut, Pool};
pub use contract::CONTRACTS;
pub use id::{
    ClusterId, ConnectionId, DeviceId, GroupId, Incarnation, Kind, NodeId, ObservationKind, OperationId,
    PeerSet, SessionId, TimerId,
};
pub use input::{ControlCommand, Input, Start};
pub use outbox::Outbox;
pub use output::Output;
pub use process::Process;
pub use storage::{Completion, Durability, Failure, Geometry, Media, Range, Step};
pub use time::{Duration, Instant, Now, WallTime};

/// What the feature `send` promises. The compiler checks the function although nothing calls it.
#[cfg(feature = "send")]
const _: () = {
    fn _can_be_sent<M: machine::ChunkedMachine + Send>(all: (paxos::Replica<M>, Input, Outbox)) -> impl Send {
        all
    }
};
