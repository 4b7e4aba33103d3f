//! The address book: the members of a cluster, and the address and the journal of every node that it has had.
//!
//! A node alone decides on its address, and raises the version of its entry when it moves. The protocol decides on the
//! members. So two books merge by taking the higher version of each, in any order, and need no consensus.
//!
//! Files, exchanges and introductions contain the same lines:
//!
//! ```text
//! members: VERSION ID...
//! node: ID ADDRESS VERSION JOURNAL FORMER-ADDRESS...
//! ```

use seedfast_boundary::{NodeId, PeerSet};
use seedfast_runtime::identity::{parse_journal, parse_node, write_journal};
use seedfast_runtime::supersedes;
use seedfast_runtime::transport::JournalId;
use std::collections::BTreeMap;
use std::fmt;

/// Maximum number of former addresses of a node. The first one and the latest ones stay.
const MAX_FORMER: usize = 8;

/// The members of a cluster, and what is known of every node that it has had.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterBook {
    /// The latest members that the protocol has reported.
    pub members: PeerSet,
    /// The version that the protocol gave the members.
    pub version: u64,
    /// The nodes, including former members.
    pub entries: BTreeMap<NodeId, AddressEntry>,
}

/// What a book has about one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressEntry {
    /// The address for peers, and perhaps after a slash that for clients, as in `--cluster`.
    pub address: String,
    /// It is 0 for a founder that has never moved.
    pub version: u64,
    /// It is `None` until the node has run.
    pub journal: Option<JournalId>,
    /// With these, an outdated list of addresses can be distinguished from a new one.
    pub former: Vec<String>,
}

impl AddressEntry {
    /// Returns the address for peers alone.
    pub fn peer_address(&self) -> &str {
        self.address.split_once('/').map_or(&self.address, |(peers, _)| peers)
    }

    /// Returns the present address and the former ones.
    pub fn addresses(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.address).chain(&self.former)
    }

    /// Changes the address, and keeps the present one as a former one.
    pub fn move_to(&mut self, address: &str, version: u64) {
        let left = std::mem::replace(&mut self.address, address.to_owned());
        self.version = version;
        self.former.retain(|former| former != address);
        self.add_former(&left);
    }

    fn add_former(&mut self, address: &str) {
        if !address.is_empty() && self.addresses().all(|known| known != address) {
            self.former.push(address.to_owned());
        }
        if self.former.len() > MAX_FORMER {
            self.former.remove(1);
        }
    }

    /// Adopts a journal that is the first one or supersedes the present one. Returns whether the entry then has it.
    pub(crate) fn accept_journal(&mut self, journal: JournalId) -> bool {
        if self.journal.is_none_or(|known| supersedes(journal, known)) {
            self.journal = Some(journal);
        }
        self.journal == Some(journal)
    }

    fn merge(&mut self, other: &AddressEntry) {
        let is_valid = other.journal.is_none_or(|journal| self.accept_journal(journal));
        if is_valid && other.version > self.version {
            self.move_to(&other.address, other.version);
            other.former.iter().for_each(|former| self.add_former(former));
        }
    }
}

impl ClusterBook {
    /// Returns the book of a new cluster.
    pub fn of_founders(addresses: impl Iterator<Item = (NodeId, String)>) -> Self {
        let entry = |(node, address)| (node, AddressEntry { address, ..AddressEntry::default() });
        let entries: BTreeMap<_, _> = addresses.map(entry).collect();
        ClusterBook { members: entries.keys().copied().collect(), version: 0, entries }
    }

    /// Enters a node that was formatted for a running cluster.
    pub fn enter(&mut self, node: NodeId, address: &str, journal: JournalId) {
        let entry = self.entries.entry(node).or_default();
        entry.move_to(address, entry.version.saturating_add(1));
        entry.journal = Some(journal);
    }

    pub(crate) fn set_members(&mut self, version: u64, members: PeerSet) {
        if version > self.version {
            (self.version, self.members) = (version, members);
        }
    }

    pub(crate) fn merge(&mut self, other: &ClusterBook) {
        self.set_members(other.version, other.members);
        for (node, entry) in &other.entries {
            self.entries.entry(*node).or_insert_with(|| entry.clone()).merge(entry);
        }
    }

    /// Reads the lines of a book, and skips all others.
    pub fn parse(text: &str) -> Option<Self> {
        let lines = |name| text.lines().filter_map(move |line| Some(line.strip_prefix(name)?.split(' ')));
        let mut words = lines("members: ").next()?;
        let version = words.next()?.parse().ok()?;
        let members = words.map(parse_node).collect::<Option<_>>()?;
        let mut entries = BTreeMap::new();
        for mut words in lines("node: ") {
            let node = parse_node(words.next()?)?;
            let entry = AddressEntry {
                address: words.next()?.to_owned(),
                version: words.next()?.parse().ok()?,
                journal: match words.next()? {
                    "-" => None,
                    word => Some(parse_journal(word)?),
                },
                former: words.take(MAX_FORMER).map(str::to_owned).collect(),
            };
            entries.insert(node, entry);
        }
        Some(ClusterBook { members, version, entries })
    }
}

impl fmt::Display for ClusterBook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "members: {}", self.version)?;
        self.members.iter().try_for_each(|NodeId(node)| write!(f, " {node}"))?;
        for (NodeId(node), AddressEntry { address, version, journal, former }) in &self.entries {
            write!(f, "\nnode: {node} {address} {version} ")?;
            match journal {
                None => write!(f, "-")?,
                Some(journal) => write_journal(f, *journal)?,
            }
            former.iter().try_for_each(|address| write!(f, " {address}"))?;
        }
        writeln!(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn book(text: &str) -> ClusterBook {
        ClusterBook::parse(text).unwrap()
    }

    #[test]
    fn books_merge_in_either_order() {
        let one = book("members: 7 1 3\nnode: 1 b:1 0 ff\nnode: 3 d:1 1 3");
        let other = book("members: 2 0 1\nnode: 0 a:1 0 -\nnode: 1 e:1 1 r5 b:1");
        for (mut first, second) in [(one.clone(), &other), (other.clone(), &one)] {
            first.merge(second);
            assert_eq!(first, book("members: 7 1 3\nnode: 0 a:1 0 -\nnode: 1 e:1 1 r5 b:1\nnode: 3 d:1 1 3"));
        }
    }

    #[test]
    fn a_lost_disk_or_a_second_spare_of_one_id_changes_no_entry() {
        let known = book("members: 0 1\nnode: 1 b:1 1 r5\nnode: 2 c:1 1 r5\nnode: 3 d:1 1 3");
        let mut merged = known.clone();
        merged.merge(&book("members: 0 1\nnode: 1 x:1 9 r4\nnode: 2 y:1 9 ff\nnode: 3 z:1 9 4"));
        assert_eq!(merged, known);
    }
}
