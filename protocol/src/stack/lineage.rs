//! What distinguishes a cluster from others that have its id: its founding, and its generation.
//!
//! **The founding** is the random serials of the founders' directories. Founders are formatted independently, and any
//! majority may start first, so they agree on no single value. Each node collects the serials that it meets, and those
//! that its peers have collected. A founding has *formed* at a node that has started and has those of a majority.
//! Two majorities of the founders overlap. So two formed nodes either share a serial, and are of one installation, or
//! have different serials for some founder, and are strangers. No order of starts, messages and crashes gives one
//! cluster two foundings, because serials are only ever added. Spares inherit them, and a node of 0.1.6 has recorded them
//! already, so an upgrade needs no step of its own.
//!
//! **A generation** begins with each restore. Its nodes state another cluster id to their peers, so that also nodes of
//! 0.1.6 refuse them. Restored directories get new serials, from which the generation forms as a founding does. That
//! detects a name that is used twice, and a node that is restored twice. The first founding stays, so that clients
//! recognise their cluster. Of two generations, one is later if it was restored from the other, or else by the clock.
//!
//! Files, claims and introductions contain the same lines. Only a restored cluster has the second to the fourth:
//!
//! ```text
//! founding: ID=SERIAL...
//! generation: NAME...
//! restored: MILLISECONDS SOURCE ID...
//! serials: ID=SERIAL...
//! formed: true
//! ```

use super::book::{parse_journal, parse_node, write_journal};
use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::{ClusterId, NodeId, PeerSet};
use seedfast_runtime::transport::JournalId;
use std::collections::BTreeMap;
use std::fmt;

/// The first known journal of each founder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FounderSerials(pub(crate) BTreeMap<NodeId, JournalId>);

/// What `restore` has given to a directory. It never changes afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClusterGeneration {
    /// The serials of the installation, as far as the first backup had them.
    pub(crate) founding: FounderSerials,
    /// The names of the restores that have led here, oldest first. There is at least one.
    pub(crate) names: Vec<String>,
    /// The time of the restore in milliseconds since 1970. It differs between nodes.
    pub(crate) time: u64,
    /// The hash of the one directory from which all nodes were restored; 0 if each had its own backup.
    pub(crate) source: u64,
    /// The members at the restore, which are the founders of this generation.
    pub(crate) members: PeerSet,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterLineage {
    /// It is `None` for a cluster that was never restored.
    pub(crate) generation: Option<ClusterGeneration>,
    /// The serials of the founders of the present generation.
    pub(crate) serials: FounderSerials,
    pub(crate) is_formed: bool,
}

/// What another node is to this one, if their cluster ids are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineageRelation {
    Same,
    OtherInstallation,
    EarlierGeneration,
    LaterGeneration,
}

impl FounderSerials {
    pub(crate) fn overlaps(&self, other: &FounderSerials) -> bool {
        self.0.iter().any(|(node, journal)| other.0.get(node) == Some(journal))
    }

    /// Whether the two have founders in common, and none of those has the same serial. One difference proves nothing: a
    /// node may first have met a founder's replacement.
    pub(crate) fn contradicts(&self, other: &FounderSerials) -> bool {
        self.0.keys().any(|node| other.0.contains_key(node)) && !self.overlaps(other)
    }

    /// Adds the serials of founders that have none yet.
    pub(crate) fn complete(&mut self, serials: impl IntoIterator<Item = (NodeId, JournalId)>) {
        for (node, journal) in serials {
            self.0.entry(node).or_insert(journal);
        }
    }

    fn parse(line: &str) -> Option<Self> {
        let entry = |word: &str| {
            let (node, journal) = word.split_once('=')?;
            Some((parse_node(node)?, parse_journal(journal)?))
        };
        line.split_whitespace().map(entry).collect::<Option<_>>().map(FounderSerials)
    }
}

/// Returns what follows the colon in the first line with this name.
pub(crate) fn line<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim_start()))
}

impl ClusterGeneration {
    pub(crate) fn name(&self) -> &str {
        self.names.last().map_or("", String::as_str)
    }

    /// Reads the lines of a generation, and skips all others.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut restored = line(text, "restored")?.split(' ');
        Some(ClusterGeneration {
            founding: FounderSerials::parse(line(text, "founding")?)?,
            names: line(text, "generation")?.split(' ').map(str::to_owned).collect(),
            time: restored.next()?.parse().ok()?,
            source: u64::from_str_radix(restored.next()?, 16).ok()?,
            members: restored.map(parse_node).collect::<Option<_>>()?,
        })
    }
}

impl ClusterLineage {
    /// Returns the lineage of a node that has met no other.
    pub(crate) fn of(generation: Option<ClusterGeneration>) -> Self {
        ClusterLineage { generation, ..ClusterLineage::default() }
    }

    /// Returns the lineage of a node of 0.1.6, which states none.
    pub(crate) fn unstated() -> Self {
        ClusterLineage { is_formed: true, ..ClusterLineage::default() }
    }

    /// Returns the serials of the installation.
    pub(crate) fn founding(&self) -> &FounderSerials {
        self.generation.as_ref().map_or(&self.serials, |generation| &generation.founding)
    }

    pub(crate) fn names(&self) -> &[String] {
        self.generation.as_ref().map_or(&[], |generation| &generation.names)
    }

    /// Returns the id that the nodes of this generation state to their peers.
    pub(crate) fn transport_id(&self, cluster: ClusterId) -> ClusterId {
        let Some(ClusterGeneration { names, source, .. }) = &self.generation else { return cluster };
        ClusterId(cluster.0 ^ u128::from(xxh3_64(format!("{} {source}", names.join(" ")).as_bytes())))
    }

    /// Whether both were restored with the same arguments, or neither was restored.
    pub(crate) fn has_same_restore(&self, other: &ClusterLineage) -> bool {
        self.transport_id(ClusterId(0)) == other.transport_id(ClusterId(0))
    }

    pub(crate) fn relation(&self, other: &ClusterLineage) -> LineageRelation {
        if self.founding().contradicts(other.founding()) {
            return LineageRelation::OtherInstallation;
        }
        if self.has_same_restore(other) && !self.serials.contradicts(&other.serials) {
            return LineageRelation::Same;
        }
        let descends = |child: &Self, parent: &Self| {
            child.names().len() > parent.names().len() && child.names().starts_with(parent.names())
        };
        let time = |lineage: &Self| lineage.generation.as_ref().map(|generation| generation.time);
        if descends(other, self) || (!descends(self, other) && time(other) > time(self)) {
            LineageRelation::LaterGeneration
        } else {
            LineageRelation::EarlierGeneration
        }
    }

    /// Returns what `other` belongs to, as the object of a sentence.
    pub(crate) fn describe(&self, other: &ClusterLineage) -> String {
        let name = |lineage: &Self| match &lineage.generation {
            Some(generation) => format!("`{}`", generation.name()),
            None => "the original".to_owned(),
        };
        let age = match self.relation(other) {
            LineageRelation::Same | LineageRelation::OtherInstallation => {
                return "another installation with the same cluster id".to_owned();
            }
            LineageRelation::EarlierGeneration => "an earlier",
            LineageRelation::LaterGeneration => "a later",
        };
        if name(self) == name(other) {
            return format!("{age} restore under the same name, {}, or one of other data", name(self));
        }
        format!("{age} generation of this cluster ({}, not {})", name(other), name(self))
    }

    /// Reads the lines of a lineage, and skips all others.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (generation, serials) = match line(text, "generation") {
            Some(_) => (Some(ClusterGeneration::parse(text)?), "serials"),
            None => (None, "founding"),
        };
        let serials = FounderSerials::parse(line(text, serials)?)?;
        Some(ClusterLineage { generation, serials, is_formed: line(text, "formed")?.parse().ok()? })
    }
}

impl fmt::Display for FounderSerials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (NodeId(node), journal) in &self.0 {
            write!(f, " {node}=")?;
            write_journal(f, *journal)?;
        }
        Ok(())
    }
}

impl fmt::Display for ClusterGeneration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ClusterGeneration { founding, names, time, source, members } = self;
        write!(f, "founding:{founding}\ngeneration: {}\nrestored: {time} {source:016x}", names.join(" "))?;
        members.iter().try_for_each(|NodeId(node)| write!(f, " {node}"))?;
        writeln!(f)
    }
}

impl fmt::Display for ClusterLineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.generation {
            Some(generation) => writeln!(f, "{generation}serials:{}", self.serials)?,
            None => writeln!(f, "founding:{}", self.serials)?,
        }
        writeln!(f, "formed: {}", self.is_formed)
    }
}
