//! The chain table: the order and the states of the members, and the rules by which the managers change them.
//!
//! ```text
//!  Offline ──► Waiting ──► Syncing ──► Serving ◄──► LastServing
//!     ▲           │           │           │
//!     └───────────┴───────────┴───────────┘
//! ```

use seedfast_core::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The version of a [`ChainTable`]. Every change increments it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChainVersion(pub u64);

/// The state that the managers assign to a member. The table is sorted in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PublicState {
    /// It receives writes and serves reads.
    Serving,
    /// It failed as the only serving member. No other one is known to have every write, so the chain waits for it.
    LastServing,
    /// It receives writes, and copies from the tail those that it missed.
    Syncing,
    /// It runs, and waits for its turn to synchronise.
    Waiting,
    /// It failed.
    Offline,
}

/// The state that a member reports in its heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LocalState {
    /// It has stopped serving, and asks to be removed.
    Offline,
    /// It can take part in the chain.
    Online,
    /// It has completed its synchronisation.
    UpToDate,
}

/// A row of the [`ChainTable`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChainEntry {
    /// The member.
    #[serde(with = "seedfast::node_id")]
    pub node: NodeId,
    /// Its state.
    pub state: PublicState,
}

/// All members, the head first. The default is the empty table of a node that has not received one yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChainTable {
    /// The version. Tables of the same version are equal.
    pub version: ChainVersion,
    entries: Vec<ChainEntry>,
}

impl ChainTable {
    /// Creates the first table. A new cluster starts like one in which all members failed, the first one last.
    pub(crate) fn new(members: impl Iterator<Item = NodeId>) -> Self {
        let offline = |node| ChainEntry { node, state: PublicState::Offline };
        let mut entries: Vec<_> = members.map(offline).collect();
        entries[0].state = PublicState::LastServing;
        ChainTable { version: ChainVersion(1), entries }
    }

    /// Returns the row of a member.
    pub fn entry(&self, node: NodeId) -> Option<ChainEntry> {
        self.entries.iter().copied().find(|entry| entry.node == node)
    }

    /// Whether a member is in this state.
    pub fn is(&self, node: NodeId, state: PublicState) -> bool {
        self.members(state).any(|member| member == node)
    }

    /// Returns the members in one state, in the order of the chain.
    pub fn members(&self, state: PublicState) -> impl Iterator<Item = NodeId> {
        self.entries.iter().filter(move |entry| entry.state == state).map(|entry| entry.node)
    }

    /// Returns the members that a write passes, in order. The last one commits it.
    pub fn write_path(&self) -> impl Iterator<Item = NodeId> {
        self.members(PublicState::Serving).chain(self.members(PublicState::Syncing))
    }

    /// Returns the first serving member.
    pub fn head(&self) -> Option<NodeId> {
        self.members(PublicState::Serving).next()
    }

    /// Returns the last serving member.
    pub fn tail(&self) -> Option<NodeId> {
        self.members(PublicState::Serving).last()
    }

    /// Returns the member after `node` on the write path.
    pub fn successor(&self, node: NodeId) -> Option<NodeId> {
        self.write_path().skip_while(|member| *member != node).nth(1)
    }

    /// Returns the member before `node` on the write path.
    pub fn predecessor(&self, node: NodeId) -> Option<NodeId> {
        self.write_path().take_while(|member| *member != node).last()
    }

    /// Applies the local state of a member.
    pub(crate) fn update(&mut self, node: NodeId, local: LocalState) {
        use PublicState::{LastServing, Offline, Serving, Syncing, Waiting};

        let is_last = self.members(Serving).eq([node]);
        let Some(entry) = self.entries.iter_mut().find(|entry| entry.node == node) else { return };
        entry.state = match (entry.state, local) {
            (Serving, LocalState::Offline) if is_last => LastServing,
            (Serving | Syncing | Waiting, LocalState::Offline) => Offline,
            (LastServing, LocalState::Online) => Serving,
            (Offline, LocalState::Online) => Waiting,
            (Syncing, LocalState::UpToDate) => Serving,
            _ => return,
        };
        // The sort is stable, so serving members never change their order: each has all that its successors have.
        self.entries.sort_by_key(|entry| entry.state);
        // One member synchronises at a time, and only if there is a tail to copy from.
        let has_tail = self.tail().is_some();
        if let Some(next) = self.entries.iter_mut().find(|entry| matches!(entry.state, Syncing | Waiting)) {
            next.state = if has_tail { Syncing } else { Waiting };
        }
        self.version.0 += 1;
    }
}

impl fmt::Display for ChainTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows: Vec<_> =
            self.entries.iter().map(|entry| format!("{} {:?}", entry.node, entry.state)).collect();
        write!(f, "chain {} [{}]", self.version.0, rows.join(", "))
    }
}
