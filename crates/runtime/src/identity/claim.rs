//! What a node states about its identity at the beginning of each stream. Its host adds further lines.
//!
//! ```text
//! the lines of its lineage
//! mark: TAIL
//! met: ID...
//! excluded: superseded NAME | reverted WITNESS START
//! readmitted: GAP waiting | GAP with ID...
//! voters: ID...
//! connected: ID...
//! seen: NODE TAIL
//! ```

use super::fields::{optional, parse_nodes, write_nodes};
use super::lineage::ClusterLineage;
use super::record::{Exclusion, MEMBERS, Readmission, parse_seen, write_seen};
use super::tail::HistoryTail;
use crate::id::{NodeId, PeerSet};
use alloc::collections::BTreeMap;
use core::fmt;

/// What a node states about its identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentityClaim {
    /// Its lineage, as far as that is durable.
    pub lineage: ClusterLineage,
    /// Its latest starts and its position; `None` if its release keeps no history.
    pub(super) tail: Option<HistoryTail>,
    /// The nodes that it has met, while it waits for its cluster to form. Afterwards a founder states the founders that
    /// have taken part.
    pub(super) met: PeerSet,
    pub(super) exclusion: Option<Exclusion>,
    pub(super) readmission: Option<Readmission>,
    /// The members; empty if it does not know them, or its release does not state them.
    pub(super) members: PeerSet,
    /// The peers whose streams to it are open.
    pub(super) connected: PeerSet,
    /// The latest that it knows of the history of each peer.
    pub(super) seen: BTreeMap<NodeId, HistoryTail>,
}

impl IdentityClaim {
    /// Returns the claim of a replica of release 0.1.7, which states only journals.
    pub fn unstated() -> Self {
        IdentityClaim {
            lineage: ClusterLineage::unstated(),
            tail: None,
            met: PeerSet::EMPTY,
            exclusion: None,
            readmission: None,
            members: PeerSet::EMPTY,
            connected: PeerSet::EMPTY,
            seen: BTreeMap::new(),
        }
    }

    /// Reads the lines of a claim, and skips all others.
    pub fn parse(text: &str) -> Option<Self> {
        Some(IdentityClaim {
            lineage: ClusterLineage::parse(text)?,
            tail: optional(text, "mark", HistoryTail::parse)?,
            met: parse_nodes(text, "met")?,
            exclusion: optional(text, "excluded", Exclusion::parse)?,
            readmission: optional(text, "readmitted", Readmission::parse)?,
            members: parse_nodes(text, MEMBERS)?,
            connected: parse_nodes(text, "connected")?,
            seen: parse_seen(text)?,
        })
    }
}

impl fmt::Display for IdentityClaim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let IdentityClaim { lineage, tail, met, exclusion, readmission, members, connected, seen } = self;
        write!(f, "{lineage}")?;
        tail.iter().try_for_each(|tail| writeln!(f, "mark: {tail}"))?;
        write_nodes(f, "met", *met)?;
        exclusion.iter().try_for_each(|exclusion| writeln!(f, "excluded: {exclusion}"))?;
        readmission.iter().try_for_each(|readmission| writeln!(f, "readmitted: {readmission}"))?;
        write_nodes(f, MEMBERS, *members)?;
        write_nodes(f, "connected", *connected)?;
        write_seen(f, seen)
    }
}
