//! A key-value store on CRAQ (Terrace and Freedman, "Object Storage on CRAQ", 2009), with the failure handling of
//! DeepSeek's 3FS.
//!
//! ```text
//!               read            read            read
//!                │               │               │
//!  write ──►   head ─ Update ► middle ─ Update ► tail ─ Update ► (a syncing member)
//!                ▲  ◄─── Ack ─   ▲    ◄─── Ack ─ ▲    ◄─── Ack ─
//!                └───────────────┼───────────────┘
//!                                ▼  Heartbeat, Lease
//!                        managers (Paxos)
//! ```
//!
//! Two invariants make reads linearizable. The simulation and `spec/Craq.tla` check them under these names:
//!
//! - **replicated**: every serving member has each committed version of a key on its disk, or a newer one.
//! - **leased**: a member serves a read or a version query only while the managers list it as serving.
//!
//! So if a member's newest version of a key is committed (*clean*), no newer one is, and the member responds alone.
//! Otherwise (*dirty*) it asks the tail which version is committed.
//!
//! Nothing here does I/O: `simulation/` and `bin/craq/` run the same processes.

pub mod chain;
mod manager;
mod member;
pub mod messages;
pub mod store;

use manager::ChainManager;
use member::ChainMember;
use seedfast_core::journal::{self, FormatError};
use seedfast_core::{ClusterId, Duration, Geometry, NodeId, PeerSet, Process, paxos};
use seedfast_typed::Typed;
use std::num::NonZeroUsize;

/// Interval of heartbeats and retransmissions.
const TICK: Duration = Duration::from_millis(150);
/// Time without a heartbeat after which the managers remove a member.
const FAILURE_TIMEOUT: Duration = Duration::from_millis(1200);
/// Time for which a confirmed heartbeat lets a member serve. It ends before the member is removed, unless a manager's
/// clock runs twice as fast as the member's.
const LEASE: Duration = FAILURE_TIMEOUT.over(2);

/// The settings of a cluster, which are the same on all nodes. The managers have the first node ids.
#[derive(Clone, Copy, Debug)]
pub struct CraqConfig {
    /// Number of managers. A majority of them must run.
    pub managers: u8,
    /// Number of members. One that is up to date must run.
    pub members: u8,
    /// Number of keys that one message of a synchronisation covers.
    pub page_size: NonZeroUsize,
}

impl CraqConfig {
    /// Returns the ids of the managers.
    pub fn manager_ids(&self) -> PeerSet {
        PeerSet::first(self.managers.into())
    }

    /// Returns the ids of the members.
    pub fn member_ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (self.managers..self.managers + self.members).map(NodeId)
    }

    /// Creates the process of a node, for one incarnation.
    pub fn process(&self, node: NodeId) -> Box<dyn Process> {
        let nodes = PeerSet::first((self.managers + self.members).into());
        if self.manager_ids().contains(node) {
            Box::new(Typed::new(ChainManager::new(*self), nodes))
        } else {
            Box::new(Typed::new(ChainMember::new(*self), nodes))
        }
    }

    /// Returns the offsets and bytes to write to a node's blank disk before its first start.
    ///
    /// # Errors
    /// If the disk is too small for a manager's journal.
    pub fn format(
        &self,
        cluster: ClusterId,
        node: NodeId,
        disk: &Geometry,
    ) -> Result<Vec<(u64, Vec<u8>)>, FormatError> {
        if !self.manager_ids().contains(node) {
            return Ok(Vec::new());
        }
        journal::format(&paxos::founding(cluster, manager::GROUP, node), disk, &journal::Options::of(disk))
    }
}
