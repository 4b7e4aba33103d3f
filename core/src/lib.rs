//! Multi-Paxos as a sans-IO [`Process`], with its journal, its transport and the loop that drives it.
//!
//! Nothing in this crate reads a clock, uses randomness that was not passed in, blocks, or names a thread or a socket.
//! It re-exports all of `seedfast-boundary`: [`process`], [`input`], [`output`], [`buffer`], [`time`] and the rest.
//!
//! - [`machine`]: the state machine that a user of the core writes
//! - [`paxos`]: multi-Paxos with pipelining, batching, elections, read-index and catch-up (`docs/internals/paxos.md`)
//! - [`journal`]: the durable state of a replica; [`groups`]: several groups in one process
//! - [`client`]: requests and responses of the native protocol
//! - [`runtime`]: the interface to the outside world, and the loop that drives a process from it
//! - [`recording`]: records the inputs of a process, so that its run can be replayed
//! - [`transport`]: carries the messages between replicas over byte streams
//! - [`block`]: how a chain of storage steps becomes writes and syncs
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

pub mod block;
#[doc(hidden)]
pub mod blocking;
pub mod client;
mod compat;
pub mod groups;
pub mod journal;
pub mod machine;
pub mod paxos;
pub mod recording;
pub mod runtime;
pub mod transport;

pub use crate::compat::names::root::*;
pub use seedfast_boundary::*;

/// What the feature `send` promises. The compiler checks the function although nothing calls it.
#[cfg(feature = "send")]
const _: () = {
    fn _can_be_sent<M: machine::ChunkedMachine + Send>(all: (paxos::Replica<M>, Input, Outbox)) -> impl Send {
        all
    }
};
