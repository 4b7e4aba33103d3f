//! What distinguishes a cluster from others that have its id or its data: its founding, and its generation.
//!
//! **The founding** is the random serials of the founders' directories. Founders are formatted independently, so they
//! agree on no single value. Each node collects the serials that it meets, and those that its peers have collected. Serials
//! are only ever added, so no order of starts, messages and crashes gives one cluster two foundings. Two nodes either
//! share a serial, and are of one installation, or have different serials for their founders, and are strangers.
//!
//! **A generation** begins with each restore, whose operator states an [intent](RestoreIntent). Restored directories get
//! new serials, from which the generation forms as a founding does. That detects a name that is used twice, and a node
//! that is restored twice. A successor keeps the founding, and a separate installation gets another one.
//!
//! Files, claims and introductions contain the same lines. Only a restored cluster has the second to the fifth:
//!
//! ```text
//! founding: ID=SERIAL...
//! generation: NAME...
//! restored: MILLISECONDS SOURCE ID...
//! intent: separate | supersede NAME...
//! serials: ID=SERIAL...
//! formed: true
//! ```

use super::fields::{line, optional, parse_hex, parse_journal, parse_node, write_journal};
use crate::checksum::{xxh3_64, xxh3_64_with_seed};
use crate::id::{ClusterId, NodeId, PeerSet};
use crate::journal::DeviceOrigin;
use crate::transport::JournalId;
use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// The first known journal of each founder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FounderSerials(pub BTreeMap<NodeId, JournalId>);

/// What a restore means for the cluster that was backed up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreIntent {
    /// The restore makes another installation, and does nothing to that cluster.
    Separate,
    /// The restore replaces the generation of its backup, the ancestors of that one, and the generations with these names.
    Supersede(BTreeSet<String>),
}

/// What `restore` has given to a directory. It never changes afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterGeneration {
    /// The serials of the installation, as far as the first backup had them.
    pub founding: FounderSerials,
    /// The names of the restores that have led here, oldest first. There is at least one.
    pub names: Vec<String>,
    /// The time of the restore in milliseconds since 1970. It differs between nodes.
    pub time: u64,
    /// The hash of the data from which all nodes were restored; 0 if each had its own backup.
    pub source: u64,
    /// The members at the restore, which are the founders of this generation.
    pub members: PeerSet,
    /// It is `None` if release 0.1.7 has restored it. That may have been a rehearsal, so it replaces nothing.
    pub intent: Option<RestoreIntent>,
}

/// The founding and the generation of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterLineage {
    /// It is `None` for a cluster that was never restored.
    pub generation: Option<ClusterGeneration>,
    /// The serials of the founders of the present generation.
    pub serials: FounderSerials,
    /// Whether those founders have met.
    pub is_formed: bool,
}

/// What another node is to this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineageRelation {
    /// It has the same founding and generation.
    Same,
    /// It has another founding.
    OtherInstallation,
    /// This node's generation replaces its one.
    Predecessor,
    /// Its generation replaces that of this node.
    Successor,
    /// It has another generation, and neither replaces the other, or both claim to.
    Rival,
}

/// The operator's description of a restore. It is the same for all of its nodes, except for the time.
pub struct PlannedRestore {
    /// The name of the new generation.
    pub name: String,
    /// What it means for the cluster that was backed up.
    pub intent: RestoreIntent,
    /// As in [`ClusterGeneration::time`].
    pub time: u64,
    /// As in [`ClusterGeneration::source`].
    pub source: u64,
    /// As in [`ClusterGeneration::members`].
    pub members: PeerSet,
}

impl FounderSerials {
    /// Whether the two have the same serial for some founder.
    pub fn overlaps(&self, other: &FounderSerials) -> bool {
        self.0.iter().any(|(node, journal)| other.0.get(node) == Some(journal))
    }

    /// Whether the two have founders in common, and none of those has the same serial. One difference proves nothing: a
    /// node may first have met a founder's replacement.
    pub fn contradicts(&self, other: &FounderSerials) -> bool {
        self.0.keys().any(|node| other.0.contains_key(node)) && !self.overlaps(other)
    }

    /// Adds the serials of founders that have none yet.
    pub fn complete(&mut self, serials: impl IntoIterator<Item = (NodeId, JournalId)>) {
        for (node, journal) in serials {
            self.0.entry(node).or_insert(journal);
        }
    }

    /// Returns serials that contradict these. Each node of a restore computes them alone, so they cannot be random.
    fn separated(&self, name: &str) -> Self {
        let other = |(node, journal): (&NodeId, &JournalId)| {
            let serial = xxh3_64_with_seed(name.as_bytes(), journal.serial);
            (*node, JournalId { serial, origin: DeviceOrigin::Founding })
        };
        FounderSerials(self.0.iter().map(other).collect())
    }

    fn parse(line: &str) -> Option<Self> {
        let entry = |word: &str| {
            let (node, journal) = word.split_once('=')?;
            Some((parse_node(node)?, parse_journal(journal)?))
        };
        line.split_whitespace().map(entry).collect::<Option<_>>().map(FounderSerials)
    }
}

impl RestoreIntent {
    fn parse(line: &str) -> Option<Self> {
        let mut words = line.split(' ');
        match words.next()? {
            "separate" => Some(RestoreIntent::Separate),
            "supersede" => Some(RestoreIntent::Supersede(words.map(str::to_owned).collect())),
            _ => None,
        }
    }
}

impl ClusterGeneration {
    /// Returns the name of the latest restore.
    pub fn name(&self) -> &str {
        self.names.last().map_or("", String::as_str)
    }

    /// Reads the lines of a generation, and skips all others.
    pub fn parse(text: &str) -> Option<Self> {
        let mut restored = line(text, "restored")?.split(' ');
        Some(ClusterGeneration {
            founding: FounderSerials::parse(line(text, "founding")?)?,
            names: line(text, "generation")?.split(' ').map(str::to_owned).collect(),
            time: restored.next()?.parse().ok()?,
            source: parse_hex(restored.next()?)?,
            members: restored.map(parse_node).collect::<Option<_>>()?,
            intent: optional(text, "intent", RestoreIntent::parse)?,
        })
    }
}

impl ClusterLineage {
    /// Returns the lineage of a node that has met no other.
    pub fn of(generation: Option<ClusterGeneration>) -> Self {
        ClusterLineage { generation, ..ClusterLineage::default() }
    }

    /// Returns the lineage of a node whose release states none.
    pub fn unstated() -> Self {
        ClusterLineage { is_formed: true, ..ClusterLineage::default() }
    }

    /// Returns the serials of the installation.
    pub fn founding(&self) -> &FounderSerials {
        self.generation.as_ref().map_or(&self.serials, |generation| &generation.founding)
    }

    /// Returns the founders of the present generation, given those of the original cluster.
    pub fn founders(&self, original: PeerSet) -> PeerSet {
        self.generation.as_ref().map_or(original, |generation| generation.members)
    }

    /// Returns the names of the restores that have led here, oldest first.
    pub fn names(&self) -> &[String] {
        self.generation.as_ref().map_or(&[], |generation| &generation.names)
    }

    /// Returns the name of the generation, as a part of a sentence.
    pub fn quoted_name(&self) -> String {
        self.names().last().map_or("the original".to_owned(), |name| format!("`{name}`"))
    }

    /// Returns the intent of the latest restore, if that has stated one.
    pub fn intent(&self) -> Option<&RestoreIntent> {
        self.generation.as_ref()?.intent.as_ref()
    }

    /// Returns the generation that a restore of a backup with this lineage begins.
    ///
    /// # Errors
    /// Its name has been used.
    pub fn plan_restore(&self, restore: PlannedRestore) -> Result<ClusterGeneration, String> {
        let PlannedRestore { name, mut intent, time, source, members } = restore;
        let mut founding = self.founding().clone();
        let mut is_used = self.names().contains(&name);
        match &mut intent {
            RestoreIntent::Separate => founding = founding.separated(&name),
            RestoreIntent::Supersede(others) => {
                if let Some(RestoreIntent::Supersede(inherited)) = self.intent() {
                    others.extend(inherited.iter().cloned());
                }
                is_used |= others.contains(&name);
            }
        }
        if is_used {
            return Err(format!("its cluster has had a generation `{name}`: give --found a new name"));
        }
        let names = self.names().iter().cloned().chain([name]).collect();
        Ok(ClusterGeneration { founding, names, time, source, members, intent: Some(intent) })
    }

    /// Returns the id that the nodes of this generation state to their peers.
    pub fn transport_id(&self, cluster: ClusterId) -> ClusterId {
        let Some(ClusterGeneration { names, source, intent, .. }) = &self.generation else { return cluster };
        let intent = intent.as_ref().map(|intent| format!(" {intent}")).unwrap_or_default();
        ClusterId(cluster.0 ^ u128::from(xxh3_64(format!("{} {source}{intent}", names.join(" ")).as_bytes())))
    }

    /// Whether both were restored with the same arguments, or neither was restored.
    pub fn has_same_restore(&self, other: &ClusterLineage) -> bool {
        self.transport_id(ClusterId(0)) == other.transport_id(ClusterId(0))
    }

    fn claims_to_replace(&self, other: &ClusterLineage) -> bool {
        let Some(RestoreIntent::Supersede(named)) = self.intent() else { return false };
        let descends = self.names().len() > other.names().len() && self.names().starts_with(other.names());
        let is_named = other.names().last().is_some_and(|name| named.contains(name));
        self.founding().overlaps(other.founding()) && (descends || is_named)
    }

    /// Returns what `other` is to this lineage.
    pub fn relation(&self, other: &ClusterLineage) -> LineageRelation {
        if self.founding().contradicts(other.founding()) {
            return LineageRelation::OtherInstallation;
        }
        if self.has_same_restore(other) && !self.serials.contradicts(&other.serials) {
            return LineageRelation::Same;
        }
        match (self.claims_to_replace(other), other.claims_to_replace(self)) {
            (true, false) => LineageRelation::Predecessor,
            (false, true) => LineageRelation::Successor,
            (true, true) | (false, false) => LineageRelation::Rival,
        }
    }

    /// Returns what `other` belongs to, as the object of a sentence.
    pub fn describe(&self, other: &ClusterLineage) -> String {
        let (ours, theirs) = (self.quoted_name(), other.quoted_name());
        match self.relation(other) {
            LineageRelation::Same | LineageRelation::OtherInstallation => {
                "another installation with the same cluster id".to_owned()
            }
            LineageRelation::Predecessor => {
                format!("an earlier generation of this cluster ({theirs}, not {ours})")
            }
            LineageRelation::Successor => {
                format!("a later generation of this cluster ({theirs}, not {ours})")
            }
            LineageRelation::Rival if ours == theirs => {
                format!("another restore under the same name, {ours}, or one with other data or flags")
            }
            LineageRelation::Rival => {
                format!(
                    "another generation of this cluster ({theirs}, not {ours}), and neither replaces the other"
                )
            }
        }
    }

    /// Reads the lines of a lineage, and skips all others.
    pub fn parse(text: &str) -> Option<Self> {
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

impl fmt::Display for RestoreIntent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RestoreIntent::Separate => write!(f, "separate"),
            RestoreIntent::Supersede(others) => {
                write!(f, "supersede")?;
                others.iter().try_for_each(|name| write!(f, " {name}"))
            }
        }
    }
}

impl fmt::Display for ClusterGeneration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ClusterGeneration { founding, names, time, source, members, intent } = self;
        write!(f, "founding:{founding}\ngeneration: {}\nrestored: {time} {source:016x}", names.join(" "))?;
        members.iter().try_for_each(|NodeId(node)| write!(f, " {node}"))?;
        writeln!(f)?;
        intent.iter().try_for_each(|intent| writeln!(f, "intent: {intent}"))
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
