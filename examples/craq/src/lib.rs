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
//! Two invariants make reads linearizable. The simulation and `dev/spec/Craq.tla` check them under these names:
//!
//! - **replicated**: every serving member has each committed version of a key on its disk, or a newer one.
//! - **leased**: a member serves a read or a version query only while the managers list it as serving.
//!
//! So if a member's newest version of a key is committed (*clean*), no newer one is, and the member responds alone.
//! Otherwise (*dirty*) it asks the tail which version is committed.
//!
//! Nothing here does I/O: the simulator and the server run the same processes.

pub mod chain;
mod manager;
mod member;
pub mod messages;
pub mod simulation;
pub mod store;

pub use member::ChainMember;

use manager::ChainManager;
use seedfast::prelude::*;
use seedfast_core::{journal, paxos};

/// Number of managers. A majority of them must run.
const MANAGERS: u8 = 3;
/// Interval of heartbeats and retransmissions.
const TICK: Duration = Duration::from_millis(150);
/// Time without a heartbeat after which the managers remove a member.
const FAILURE_TIMEOUT: Duration = Duration::from_millis(1200);
/// Time for which a confirmed heartbeat lets a member serve. It ends before the member is removed, unless a manager's
/// clock runs twice as fast as the member's.
const LEASE: Duration = FAILURE_TIMEOUT.over(2);

/// Describes a chain of `members` nodes, of which one that is up to date must run. The managers have the next ids.
pub fn protocol(members: u8) -> Protocol<ChainMember> {
    Protocol::new("craq", members, ChainMember::new)
        .nodes(MANAGERS, ChainManager::new)
        .formatted_with(|cluster, node, device| {
            journal::format(
                &paxos::founding(cluster, manager::GROUP, node),
                device,
                &journal::Options::of(device),
            )
        })
        .setting("page-size", 64, 1..=4)
}

fn members(nodes: PeerSet) -> PeerSet {
    PeerSet::first(nodes.len() - usize::from(MANAGERS))
}

fn managers(nodes: PeerSet) -> PeerSet {
    nodes.iter().skip(members(nodes).len()).collect()
}
