//! Multi-Paxos: pipelined and batched, with the invariants of `docs/internals/paxos.md` stated as contracts.
//!
//! `protocol.rs` passes each message and timer to the file of its role: `follower.rs`, `election.rs` and `candidate.rs`
//! (phase 1), `leader/` (phase 2), or `learner.rs`. The rules of voting are in `acceptor.rs`, because they hold in
//! every role. `running.rs` connects the protocol with the journal, the snapshots and the clients.
//!
//! - Admission: `requests.rs` asks `meaning.rs` (the version), `quota/` (the state's size) and `space.rs` (the log).
//! - Divergence: `digests.rs` and `forks.rs` detect it, and `standing.rs`, `quarantine.rs` and `repairs.rs` repair it.
//! - Time: `clocks.rs` has the wall time, `elapsed.rs` that of relative deadlines, and `grantor.rs` the leases.
//! - Operators: `steering.rs` moves the leader, `reconfigure.rs` changes the members, and `versions.rs` upgrades.

use crate::id::NodeId;
use core::fmt;

mod acceptor;
mod batch;
mod candidate;
mod candidate_wait;
mod clocks;
mod config;
pub mod control;
mod device_check;
mod digests;
mod elapsed;
mod election;
mod ended;
mod follower;
mod follower_reads;
mod forks;
mod gather;
mod grantor;
mod leader;
mod learner;
mod log;
mod meaning;
mod member_limits;
mod members;
#[doc(hidden)]
pub mod observe;
mod pace;
mod plausible;
mod promise_time;
#[cfg(test)]
mod properties;
mod protocol;
mod quarantine;
mod quota;
mod reconfigure;
mod region;
mod repairs;
mod replica;
mod requests;
mod restart;
mod rewind;
mod running;
mod service;
mod sessions;
mod snapshot;
mod snapshots;
mod space;
mod standing;
mod steering;
mod storage;
mod terms;
#[doc(hidden)]
pub mod timer;
mod turn;
mod value_buffers;
mod versions;
#[doc(hidden)]
pub mod wire;

pub use crate::journal::format;
#[doc(hidden)]
pub use batch::commands_of;
pub use clocks::ClockStatus;
pub use config::{Config, ConfigError};
pub use members::{MemberChange, Members};
pub use quarantine::QuarantineCause;
pub use quota::QuotaStatus;
pub use replica::{Replica, ReplicaProgress, ReplicaStatus, SteeringStatus};
pub use storage::founding;
pub use versions::{FIRST_VERSION, NEWEST_VERSION};

#[doc(hidden)]
pub mod __private {
    /// Whether `text` is one of the commands that steer a repair.
    pub fn is_repair_command(text: &[u8]) -> bool {
        super::control::RepairCommand::parse(text).is_some()
    }

    pub use super::replica::{agreed_time, journal_position, refuse_input, time_step};
    pub use super::rewind::{latest_timestamp, rewind_snapshot};
    pub use super::sessions::flip_session_bit;
    pub use super::standing::{stored_epoch, stored_trust, stores_dispute, stores_quarantine};
}

/// A ballot: a round and the node that owns it, in one number that orders them. `Ballot(0)` is below every real one.
///
/// The round is in the upper 56 bits and the node in the lower 8, so that rounds decide and nodes break ties. Two nodes
/// can therefore never use the same ballot (I9), even if they campaign at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot(pub u64);

impl Ballot {
    /// Below every ballot that a node ever uses. As the ballot of a vote, it means that there is no vote.
    pub const ZERO: Ballot = Ballot(0);

    /// The ballot of `node` in `round`, which starts at 1.
    pub const fn new(round: u64, node: NodeId) -> Self {
        Ballot(round << 8 | node.0 as u64)
    }

    /// Its round; 0 only for [`Ballot::ZERO`].
    pub const fn round(self) -> u64 {
        self.0 >> 8
    }

    /// The only node that may use it.
    pub const fn node(self) -> NodeId {
        NodeId(self.0 as u8)
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round(), self.node().0)
    }
}

/// A position in the replicated log, from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot(pub u64);

impl Slot {
    /// An upper bound of all slots, which no log reaches.
    pub const END: Slot = Slot(u64::MAX);

    /// The slot after this one.
    pub const fn next(self) -> Slot {
        Slot(self.0 + 1)
    }

    /// The slot `count` further. It does not overflow for slots that peers send, because higher ones are refused
    /// (`plausible.rs`).
    pub const fn plus(self, count: u64) -> Slot {
        Slot(self.0 + count)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// The id of a proposed value: the XXH3-64 of its encoded batch. Within a slot, values with the same id are treated as
/// the same value: a repeated vote for one is written to the journal with its id alone (I23).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ValueId(pub u64);
