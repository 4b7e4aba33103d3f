//! What a node states about its identity at the beginning of each stream. Its host adds further lines.
//!
//! ```text
//! the lines of its lineage
//! mark: DIRECTORY START ID POSITION
//! met: ID...
//! excluded: superseded NAME | reverted WITNESS START
//! seen: NODE DIRECTORY START ID POSITION
//! ```

use super::fields::{line, optional, parse_node};
use super::history::HistoryMark;
use super::lineage::ClusterLineage;
use super::record::{Exclusion, parse_seen, write_seen};
use crate::id::{NodeId, PeerSet};
use alloc::collections::BTreeMap;
use core::fmt;

/// What a node states about its identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentityClaim {
    /// Its lineage, as far as that is durable.
    pub lineage: ClusterLineage,
    /// Its present start and position; `None` if its release keeps no history.
    pub(super) mark: Option<HistoryMark>,
    /// The nodes that it has met, while it waits for its cluster to form. Afterwards a restored founder states the founders
    /// that have taken part.
    pub(super) met: PeerSet,
    pub(super) exclusion: Option<Exclusion>,
    /// The latest mark that each of its peers has shown.
    pub(super) seen: BTreeMap<NodeId, HistoryMark>,
}

impl IdentityClaim {
    /// Returns the claim of a replica of release 0.1.7, which states only journals.
    pub fn unstated() -> Self {
        IdentityClaim {
            lineage: ClusterLineage::unstated(),
            mark: None,
            met: PeerSet::EMPTY,
            exclusion: None,
            seen: BTreeMap::new(),
        }
    }

    /// Reads the lines of a claim, and skips all others.
    pub fn parse(text: &str) -> Option<Self> {
        Some(IdentityClaim {
            lineage: ClusterLineage::parse(text)?,
            mark: optional(text, "mark", HistoryMark::parse)?,
            met: line(text, "met")
                .unwrap_or_default()
                .split_whitespace()
                .map(parse_node)
                .collect::<Option<_>>()?,
            exclusion: optional(text, "excluded", Exclusion::parse)?,
            seen: parse_seen(text)?,
        })
    }
}

impl fmt::Display for IdentityClaim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let IdentityClaim { lineage, mark, met, exclusion, seen } = self;
        write!(f, "{lineage}")?;
        mark.iter().try_for_each(|mark| writeln!(f, "mark: {mark}"))?;
        if !met.is_empty() {
            write!(f, "met:")?;
            met.iter().try_for_each(|NodeId(node)| write!(f, " {node}"))?;
            writeln!(f)?;
        }
        exclusion.iter().try_for_each(|exclusion| writeln!(f, "excluded: {exclusion}"))?;
        write_seen(f, seen)
    }
}
