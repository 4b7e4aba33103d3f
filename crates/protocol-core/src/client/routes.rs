//! What a client keeps between calls: its cluster, the members with their addresses, and idle connections.

use super::budget::{ConnectionBudget, ConnectionSlot};
use super::connection::NodeConnection;
use super::identity::ExpectedCluster;
use super::socket::ClientRuntime;
use crate::stack::book::ClusterBook;
use crate::stack::introduction::NodeIntroduction;
use crate::stack::members::member_at;
use seedfast_boundary::{ClusterId, NodeId, PeerSet};
use seedfast_runtime::cluster::Cluster;
use seedfast_runtime::identity::{ClusterLineage, FollowedLineage, LineageAdmission};
use std::collections::BTreeMap;

pub(super) struct ClientRoutes<T: ClientRuntime> {
    pub(super) expected: ExpectedCluster,
    /// The id of the cluster that the client has chosen.
    pub(super) cluster: Option<ClusterId>,
    pub(super) lineage: FollowedLineage,
    /// The node at which the next call begins.
    pub(super) next: NodeId,
    pub(super) list: Cluster,
    /// The merged books of the nodes. If the members are fixed, it stays empty until a restore.
    book: ClusterBook,
    /// The nodes that serve no clients.
    internal: PeerSet,
    /// The nodes whose address in the book is tried next. The listed one may be outdated, or may be the only one that
    /// leads through a proxy, so a failure switches to the other.
    by_book: PeerSet,
    /// The connections on which no request is pending.
    idle: BTreeMap<NodeId, Vec<NodeConnection<T>>>,
}

impl<T: ClientRuntime> ClientRoutes<T> {
    pub(super) fn new(list: Cluster, expected: ExpectedCluster) -> Self {
        ClientRoutes {
            expected,
            cluster: None,
            lineage: FollowedLineage::default(),
            next: list.replicas[0].node,
            list,
            book: ClusterBook::default(),
            internal: PeerSet::EMPTY,
            by_book: PeerSet::EMPTY,
            idle: BTreeMap::new(),
        }
    }

    /// Returns a copy for a client with other credentials or sockets.
    pub(super) fn without_connections<U: ClientRuntime>(&self) -> ClientRoutes<U> {
        let ClientRoutes { cluster, next, internal, by_book, .. } = *self;
        ClientRoutes {
            expected: self.expected.clone(),
            lineage: self.lineage.clone(),
            list: self.list.clone(),
            book: self.book.clone(),
            idle: BTreeMap::new(),
            cluster,
            next,
            internal,
            by_book,
        }
    }

    /// Returns the nodes that have an address for clients.
    pub(super) fn known(&self) -> PeerSet {
        self.list.voters().or(self.book.entries.keys().copied().collect()).and_not(self.internal)
    }

    /// Returns the nodes that get requests without a redirect: the members, or else the listed ones.
    pub(super) fn servers(&self) -> PeerSet {
        Some(self.book.members.and(self.known()))
            .filter(|members| !members.is_empty())
            .unwrap_or(self.list.voters())
    }

    /// Returns the addresses of a node, beginning with the one to try next.
    pub(super) fn addresses(&self, node: NodeId) -> Vec<String> {
        let listed = self.list.replica(node).ok().cloned();
        let stated = self.book.entries.get(&node).and_then(|entry| member_at(node, &entry.address));
        let ordered = if self.by_book.contains(node) { [stated, listed] } else { [listed, stated] };
        let mut addresses: Vec<_> =
            ordered.iter().flatten().map(|member| member.clients.to_string()).collect();
        addresses.dedup();
        addresses
    }

    pub(super) fn avoid(&mut self, node: NodeId, address: &str) {
        let is_listed = self.list.replica(node).is_ok_and(|member| member.clients.to_string() == address);
        self.by_book = if is_listed { self.by_book.with(node) } else { self.by_book.without(node) };
    }

    /// Whether the client has to choose its cluster before it uses this node.
    pub(super) fn needs_choice(&self, found: &NodeIntroduction) -> bool {
        self.expected.accepts_name(found) && self.lineage.needs_choice(&found.lineage)
    }

    /// Takes the result of a choice, unless a concurrent call has decided meanwhile.
    pub(super) fn choose(&mut self, chosen: &NodeIntroduction) {
        if !self.needs_choice(chosen) {
            return;
        }
        let restores = self.lineage.restores();
        self.cluster = Some(chosen.cluster);
        self.lineage.choose(&chosen.lineage);
        if self.lineage.restores() > restores {
            self.forget_nodes();
        }
        if chosen.lineage.generation.is_some() {
            // The list may have stale nodes under the ids of the restored ones.
            self.learn(chosen);
        }
    }

    /// Notes that a node has completed a request, so that the next call begins there.
    pub(super) fn note_served(&mut self, node: NodeId) {
        self.next = node;
        self.lineage.note_served();
    }

    /// Checks the installation and the generation of a node.
    pub(super) fn admit(&mut self, found: &ClusterLineage) -> LineageAdmission {
        let restores = self.lineage.restores();
        let admission = self.lineage.admit(found);
        if self.lineage.restores() > restores {
            self.forget_nodes();
        }
        admission
    }

    /// Changes to the latest successor among these nodes of the client's cluster.
    pub(super) fn follow(&mut self, found: &[NodeIntroduction]) -> Result<(), String> {
        let lineages: Vec<_> = found.iter().map(|node| &node.lineage).collect();
        if let Some(latest) = self.lineage.follow(&lineages)? {
            self.forget_nodes();
            self.learn(&found[latest]);
        }
        Ok(())
    }

    /// After a restore, the former members and addresses are void.
    fn forget_nodes(&mut self) {
        self.book = ClusterBook::default();
        self.by_book = PeerSet::EMPTY;
        self.idle.clear();
    }

    /// Returns every address of these nodes.
    pub(super) fn all_addresses(&self, nodes: PeerSet) -> Vec<String> {
        nodes.iter().flat_map(|node| self.addresses(node)).collect()
    }

    /// Whether the node of a connection belongs to the generation that the client follows.
    pub(super) fn is_current(&self, connection: &NodeConnection<T>) -> bool {
        connection.restores == self.lineage.restores()
    }

    /// Takes the book of an admitted node, and returns whether it had anything new.
    pub(super) fn learn(&mut self, found: &NodeIntroduction) -> bool {
        if self.admit(&found.lineage) != LineageAdmission::Admitted {
            return false;
        }
        let Some(book) = found.client_book() else { return false };
        let former = self.book.clone();
        if self.book.entries.is_empty() {
            self.book = book.clone();
        }
        self.book.merge(&book);
        self.internal = found.internal;
        let removed = former.members.and_not(self.book.members);
        self.idle.retain(|node, _| !removed.contains(*node));
        self.book != former
    }

    /// Takes the introduction that has arrived on a connection since it was admitted.
    pub(super) fn learn_from(&mut self, connection: &mut NodeConnection<T>) {
        if let Some(found) = connection.introduction.take() {
            self.learn(&found);
        }
    }

    pub(super) fn take_idle(&mut self, node: NodeId) -> Option<NodeConnection<T>> {
        loop {
            let mut connection = self.idle.get_mut(&node)?.pop()?;
            let is_reusable = connection.check_idle();
            self.learn_from(&mut connection);
            if is_reusable && connection.obstacle.is_none() {
                return Some(connection);
            }
        }
    }

    /// Returns the slot for a new connection, for which it closes idle ones if necessary.
    pub(super) fn make_room(&mut self, budget: &ConnectionBudget) -> Option<ConnectionSlot> {
        loop {
            if let Some(slot) = budget.for_attempt() {
                return Some(slot);
            }
            self.idle.values_mut().filter(|idle| !idle.is_empty()).max_by_key(|idle| idle.len())?.remove(0);
        }
    }

    pub(super) fn keep_idle(&mut self, connection: NodeConnection<T>) {
        if !self.is_current(&connection) {
            return;
        }
        self.idle.entry(connection.node).or_default().push(connection);
        // A burst of calls leaves many connections. The newest to each node stays, because it receives new members.
        for idle in self.idle.values_mut() {
            while idle.len() > 1 && idle[0].has_expired() {
                idle.remove(0);
            }
        }
    }
}
