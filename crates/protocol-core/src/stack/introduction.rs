//! What a node states about itself when a client asks, after the greeting and the password.
//!
//! `protocol/tests/fixtures/introduction-1` shows the text: a title, fields, an empty line, and the shapes of requests
//! and responses. Asking is optional.

use super::book::ClusterBook;
use super::members::{address_of, member_at};
use seedfast_boundary::{ClusterId, PeerSet};
use seedfast_runtime::cluster::{Cluster, ClusterMember};
use seedfast_runtime::identity::{ClusterLineage, line, parse_node};
use seedfast_typed::TypeShapes;
use std::fmt;

const TITLE: &str = "seedfast node, format 1\n";

/// What a node states about itself.
#[derive(Clone, Debug)]
pub struct NodeIntroduction {
    /// The id of its cluster.
    pub cluster: ClusterId,
    /// The name of that cluster, if it has one.
    pub name: Option<String>,
    /// The founders, with their addresses.
    pub founders: Cluster,
    /// The founding and the generation of the cluster.
    pub lineage: ClusterLineage,
    /// Why the node does not run its protocol: its cluster has not formed, or it is excluded.
    pub obstacle: Option<String>,
    /// The nodes that serve no clients.
    pub internal: PeerSet,
    /// It is `None` if the founders are the only nodes that the protocol can have.
    pub book: Option<ClusterBook>,
    /// The size of the node's device in bytes, if further nodes can be formatted.
    pub size: Option<u64>,
    /// The shapes of the requests and responses.
    pub shapes: TypeShapes,
}

impl NodeIntroduction {
    /// Returns the present addresses of these nodes.
    pub fn addresses(&self, nodes: PeerSet) -> Vec<ClusterMember> {
        let address = |node| match &self.book {
            Some(book) => member_at(node, &book.entries.get(&node)?.address),
            None => self.founders.replica(node).ok().cloned(),
        };
        nodes.iter().filter_map(address).collect()
    }

    /// Returns the book from which a client takes addresses. With fixed members, only a restore moves nodes. That book
    /// has no members, so that the client's list still decides where requests begin.
    pub(crate) fn client_book(&self) -> Option<ClusterBook> {
        if self.book.is_some() || self.lineage.generation.is_none() {
            return self.book.clone();
        }
        let addresses = self.founders.replicas.iter().map(|member| (member.node, address_of(member)));
        Some(ClusterBook { members: PeerSet::EMPTY, ..ClusterBook::of_founders(addresses) })
    }

    /// Returns the members that serve clients, as far as this node knows them.
    pub fn servers(&self) -> PeerSet {
        self.book.as_ref().map_or(self.founders.voters(), |book| book.members).and_not(self.internal)
    }

    /// Returns the text that the node sends.
    pub fn encode(&self) -> String {
        let NodeIntroduction {
            cluster: ClusterId(cluster),
            name,
            founders,
            lineage,
            obstacle,
            internal,
            book,
            size,
            shapes,
        } = self;
        let name = name.as_ref().map(|name| format!("name: {name}\n")).unwrap_or_default();
        let obstacle = obstacle.as_ref().map(|why| format!("unavailable: {why}\n")).unwrap_or_default();
        let internal: String = internal.iter().map(|node| format!("internal: {}\n", node.0)).collect();
        let book = book.as_ref().map(ClusterBook::to_string).unwrap_or_default();
        let size = size.map(|size| format!("size: {size}\n")).unwrap_or_default();
        format!(
            "{TITLE}cluster: {cluster:032x}\n{name}founders: {founders}\n{internal}{book}{size}{lineage}{obstacle}\n{shapes}"
        )
    }

    /// Whether these bytes are an introduction without a lineage, as from a release before 0.1.7.
    pub(crate) fn lacks_lineage(bytes: &[u8]) -> bool {
        str::from_utf8(bytes).is_ok_and(|text| text.starts_with(TITLE) && line(text, "formed").is_none())
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (fields, shapes) =
            str::from_utf8(bytes.strip_prefix(TITLE.as_bytes())?).ok()?.split_once("\n\n")?;
        Some(NodeIntroduction {
            cluster: ClusterId(u128::from_str_radix(line(fields, "cluster")?, 16).ok()?),
            name: line(fields, "name").map(str::to_owned),
            founders: line(fields, "founders")?.parse().ok()?,
            lineage: ClusterLineage::parse(fields)?,
            obstacle: line(fields, "unavailable").map(str::to_owned),
            internal: fields
                .lines()
                .filter_map(|line| parse_node(line.strip_prefix("internal: ")?))
                .collect(),
            book: ClusterBook::parse(fields),
            size: line(fields, "size").and_then(|size| size.parse().ok()),
            shapes: shapes.parse().ok()?,
        })
    }
}

/// Names the cluster in errors.
impl fmt::Display for NodeIntroduction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name.as_ref().map(|name| format!("`{name}`, ")).unwrap_or_default();
        write!(f, "another cluster ({name}{})", self.founders)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_is_pinned() {
        let text = include_str!("../../../../protocol/tests/fixtures/introduction-1");
        assert_eq!(NodeIntroduction::decode(text.as_bytes()).unwrap().encode(), text);
    }
}
