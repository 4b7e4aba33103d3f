//! Two releases of a store on a small Raft, with five planted bugs that neither shows alone (`docs/protocols/upgrades.md`).
//!
//! ```text
//! release-2 run --upgrade-from target/debug/release-1 --set bug=4
//! ```
//!
//! Your releases are two revisions of one source. Here they share `node`, and `first` and `second` have their differences.

mod first;
mod node;
mod second;

pub use first::FirstRelease;
pub use node::{ReleaseHooks, VersionedNode};
pub use second::SecondRelease;

use seedfast::prelude::*;
use serde::{Deserialize, Serialize};

/// What clients send. Every request goes through the log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum CellRequest {
    /// Sets the value of a key.
    Put(u64, u64),
    /// Reads it.
    Get(u64),
    /// Replaces the first value by the second.
    Cas(u64, u64, u64),
}

/// What they receive.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum CellResponse {
    /// The value is set.
    Written,
    /// The value of the key.
    Value(Option<u64>),
    /// The key has another value.
    Mismatch,
    /// The leader, if this node knows it.
    NotLeader(Option<NodeId>),
    /// The node has lost its leadership before the commit.
    Lost,
}

fn returned(response: &CellResponse) -> Returned {
    match *response {
        CellResponse::Value(value) => Returned::Value(value),
        CellResponse::Written => Returned::Done,
        CellResponse::Mismatch => Returned::Mismatch,
        _ => Returned::Failed,
    }
}

/// Describes a cluster of one release.
pub fn protocol<R: ReleaseHooks>() -> Protocol<VersionedNode<R>> {
    use CellRequest::{Cas, Get, Put};
    Protocol::new("cells", 3, VersionedNode::new)
        .clients(3, ClientWorkload::cas_registers(Put, Get, Cas, returned))
        .unique("one leader in a term", |line| line.after("leads term "))
        .converges("stores are equal", |nodes: &[&VersionedNode<R>]| {
            nodes.windows(2).all(|pair| pair[0].store == pair[1].store)
        })
        .sizes([3])
        .tolerates(NodeLimit::Minority, &[LastingFault::Down])
        .safe_with_any_timing()
}
