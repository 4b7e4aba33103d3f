//! What a node stores about its cluster, its own starts and those of its peers.
//! The files `history-*` in `crates/node/tests/` show it.

use super::fields::{line, lines, optional, parse_hex, parse_node, parse_nodes, write_nodes};
use super::history::DirectoryHistory;
use super::lineage::ClusterLineage;
use super::tail::HistoryTail;
use crate::id::{NodeId, PeerSet};
use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::string::String;
use core::fmt;

/// The name of the line with the members. A protocol's claim also has the line `members` of its address book.
pub(super) const MEMBERS: &str = "voters";

/// Why a node takes no part until an operator readmits it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exclusion {
    /// It has met the formed generation with this name, which replaces its own.
    Superseded(String),
    /// Its history does not contain what a peer has seen.
    Reverted {
        /// That peer.
        witness: NodeId,
        /// The number of the start that the peer has seen.
        start: u64,
    },
}

/// A loss that the operator has accepted, and that no intact majority has made up for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Readmission {
    /// A number above those of all lost starts, and below those of all later ones.
    pub(super) gap: u64,
    /// The peers with which the node has gone on, whatever they had seen; `None` until it has chosen them.
    companions: Option<PeerSet>,
}

/// The identity of a node beyond its id and its journal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IdentityRecord {
    /// The serial of the journal beside which it is stored; `None` until the first start if `format` does not know that.
    pub owner: Option<u64>,
    /// When it was stored, in seconds since 1970. Only operators read that.
    pub stored_at: u64,
    /// The founding and the generation.
    pub lineage: ClusterLineage,
    /// The founders that, according to the operator, will not come.
    pub absent: PeerSet,
    /// Why the node takes no part.
    pub exclusion: Option<Exclusion>,
    /// Whether the directory has run in a majority between going back in time and its exclusion. It may then hold decisions,
    /// such as a new leader's first entry, that contradict those of its witness.
    pub has_diverged: bool,
    /// The node's own starts.
    pub history: DirectoryHistory,
    /// The latest that this node knows of the history of each peer.
    pub seen: BTreeMap<NodeId, HistoryTail>,
    /// The latest members that its host has reported; empty before the first report.
    pub members: PeerSet,
    /// The peers that it refuses for their history, each with the node of which the two remember different ones.
    pub forks: BTreeMap<NodeId, NodeId>,
    /// Its latest readmission.
    pub readmission: Option<Readmission>,
}

impl Readmission {
    pub(super) fn is_waiting(self) -> bool {
        self.companions.is_none()
    }

    /// Returns the peers of its bare majority, unless that has completed a request, as the start `served` shows.
    pub(super) fn only_peers(self, served: u64) -> Option<PeerSet> {
        self.companions.filter(|_| served <= self.gap)
    }

    /// Whether what this peer has seen of the node no longer counts.
    pub(super) fn covers(self, peer: NodeId, seen: &HistoryTail) -> bool {
        self.companions.is_some_and(|companions| companions.contains(peer)) && seen.mark.start <= self.gap
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let gap = words.next()?.parse().ok()?;
        let companions = match words.next()? {
            "waiting" => None,
            "with" => Some(words.map(parse_node).collect::<Option<_>>()?),
            _ => return None,
        };
        Some(Readmission { gap, companions })
    }
}

impl Exclusion {
    pub(super) fn parse(text: &str) -> Option<Self> {
        match text.split_once(' ')? {
            ("superseded", name) => Some(Exclusion::Superseded(name.to_owned())),
            ("reverted", words) => {
                let (witness, start) = words.split_once(' ')?;
                Some(Exclusion::Reverted { witness: parse_node(witness)?, start: start.parse().ok()? })
            }
            _ => None,
        }
    }
}

impl IdentityRecord {
    /// Returns the record of a directory that has not started with one.
    pub fn new(lineage: ClusterLineage, absent: PeerSet) -> Self {
        IdentityRecord { lineage, absent, ..IdentityRecord::default() }
    }

    /// Assigns the record to the journal with this serial, before a start.
    pub fn assign(&mut self, serial: u64) {
        self.owner = Some(serial);
        self.history.identify(serial);
    }

    /// [Adds a start](DirectoryHistory::begin_start) to the history, unless the node is excluded and so runs no process.
    pub fn begin_start(&mut self, id: u64, device_bytes: u64, position: Option<u64>) {
        if self.exclusion.is_none() {
            self.history.begin_start(id, device_bytes, position);
        }
    }

    /// Whether this directory may lack writes that its cluster has acknowledged, so that a restore must not rely on it.
    pub fn is_outdated(&self) -> bool {
        self.exclusion.is_some()
            || self.readmission.is_some_and(Readmission::is_waiting)
            || self.is_outvoted_among(self.members)
    }

    /// Whether the peers that this node refuses for their history leave it no majority of these members.
    pub(super) fn is_outvoted_among(&self, members: PeerSet) -> bool {
        let forked = members.and(self.forks.keys().copied().collect());
        !forked.is_empty() && members.and_not(forked).len() < members.majority()
    }

    /// Ends the exclusion of a directory that has gone back in time. Its next start chooses the peers that it goes on with,
    /// unless it has diverged: that one can only go on with the majority in which it has run.
    pub fn accept_loss(&mut self) {
        if core::mem::take(&mut self.has_diverged) {
            self.exclusion = None;
            return self.history.serve_in_quorate();
        }
        let seen = match self.exclusion.take() {
            Some(Exclusion::Reverted { start, .. }) => start,
            Some(Exclusion::Superseded(_)) | None => 0,
        };
        // The peers that have gone back with this node may have been excluded without its knowledge.
        for seen in self.seen.values_mut() {
            seen.is_abandoned |= seen.is_unserved();
        }
        self.readmission = Some(Readmission { gap: self.history.skip_lost_starts(seen), companions: None });
    }

    /// Ends a readmission, so that all peers accept this directory, whatever they have seen of it.
    pub(super) fn rejoin(&mut self) {
        if let Some(Readmission { gap, .. }) = self.readmission.take() {
            self.history.forget_until(gap);
        }
    }

    /// Makes only these peers accept what a readmitted directory has lost.
    pub(super) fn run_with(&mut self, companions: PeerSet) {
        if let Some(readmission) = &mut self.readmission {
            readmission.companions = Some(companions);
            // No lost history has this start, so this one counts as served against each of them.
            self.history.serve_in(readmission.gap);
        }
    }

    /// Reads the lines of a record, and skips all others.
    pub fn parse(text: &str) -> Option<Self> {
        let fork = |line: &str| {
            let (peer, subject) = line.split_once(' ')?;
            Some((parse_node(peer)?, parse_node(subject)?))
        };
        Some(IdentityRecord {
            owner: optional(text, "owner", parse_hex)?,
            stored_at: line(text, "stored")?.parse().ok()?,
            lineage: ClusterLineage::parse(text)?,
            absent: lines(text, "absent").map(parse_node).collect::<Option<_>>()?,
            exclusion: optional(text, "excluded", Exclusion::parse)?,
            has_diverged: optional(text, "diverged", |word| word.parse().ok())?.unwrap_or_default(),
            history: DirectoryHistory::parse(text)?,
            seen: parse_seen(text)?,
            members: parse_nodes(text, MEMBERS)?,
            forks: lines(text, "fork").map(fork).collect::<Option<_>>()?,
            readmission: optional(text, "readmitted", Readmission::parse)?,
        })
    }
}

pub(super) fn parse_seen(text: &str) -> Option<BTreeMap<NodeId, HistoryTail>> {
    let entry = |line: &str| {
        let (node, tail) = line.split_once(' ')?;
        Some((parse_node(node)?, HistoryTail::parse(tail)?))
    };
    lines(text, "seen").map(entry).collect()
}

pub(super) fn write_seen(f: &mut fmt::Formatter<'_>, seen: &BTreeMap<NodeId, HistoryTail>) -> fmt::Result {
    seen.iter().try_for_each(|(NodeId(node), tail)| writeln!(f, "seen: {node} {tail}"))
}

impl fmt::Display for Exclusion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Exclusion::Superseded(name) => write!(f, "superseded {name}"),
            Exclusion::Reverted { witness: NodeId(witness), start } => {
                write!(f, "reverted {witness} {start}")
            }
        }
    }
}

impl fmt::Display for Readmission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(companions) = self.companions else { return write!(f, "{} waiting", self.gap) };
        write!(f, "{} with", self.gap)?;
        companions.iter().try_for_each(|NodeId(node)| write!(f, " {node}"))
    }
}

impl fmt::Display for IdentityRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let IdentityRecord {
            owner,
            stored_at,
            lineage,
            absent,
            exclusion,
            has_diverged,
            history,
            seen,
            members,
            forks,
            readmission,
        } = self;
        owner.iter().try_for_each(|owner| writeln!(f, "owner: {owner:016x}"))?;
        write!(f, "stored: {stored_at}\n{lineage}")?;
        absent.iter().try_for_each(|NodeId(node)| writeln!(f, "absent: {node}"))?;
        exclusion.iter().try_for_each(|exclusion| writeln!(f, "excluded: {exclusion}"))?;
        if *has_diverged {
            writeln!(f, "diverged: true")?;
        }
        readmission.iter().try_for_each(|readmission| writeln!(f, "readmitted: {readmission}"))?;
        write_nodes(f, MEMBERS, *members)?;
        forks.iter().try_for_each(|(NodeId(peer), NodeId(subject))| writeln!(f, "fork: {peer} {subject}"))?;
        write_seen(f, seen)?;
        write!(f, "{history}")
    }
}
