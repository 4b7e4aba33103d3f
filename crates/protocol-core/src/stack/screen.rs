//! Decides on each peer by its lineage and its book, before the transport records or heeds it.
//!
//! A peer *objects* if it has recorded another directory for this node, which then has to exit. Two nodes are *related* if
//! they share a founder's serial, or one has recorded the other's directory. The first row that applies decides:
//!
//! | the peer | result |
//! |---|---|
//! | has another generation | both refuse, and warn |
//! | is unrelated, and was dialed at the address of a node that is no member | both ignore it: the machine was reused |
//! | is unrelated, and contradicts a founding that both have formed | both refuse, and warn |
//! | is unrelated, and objects to a node that has formed | it is refused |
//! | objects, and is a member whose book is not outdated | this node exits: it was formatted again, or replaced |
//! | objects | it is ignored, until the members' book has corrected it |
//! | is excluded, or remembers another history of some node | both refuse, and warn |
//! | has the address that its id has left, or this node has | both refuse, and warn: that is a copy from before a move |
//! | any other | its book may overrule first contacts; if its directory is the recorded one, the two merge their claims |
//!
//! So a node that has not formed can still be ended by the cluster at its peers' addresses. It cannot be distinguished
//! from a founder that was formatted again, and has promised nothing to a majority.
//!
//! Nothing here has to be durable before anything else. The transport records a peer's directory durably before it accepts
//! a frame, and each start completes the serials from that record. A lost write therefore loses only what peers send again.

use super::NodeRoster;
use super::book::ClusterBook;
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{ClusterId, NodeId, PeerSet};
use seedfast_runtime::identity::{
    GuardedNode, IdentityClaim, IdentityGuard, IdentityRecord, LineageRelation, RecordStore, line,
};
use seedfast_runtime::journal::DeviceOrigin;
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::transport::{JournalId, Mesh, Refused};
use seedfast_runtime::{
    MeshControl, PeerScreen, PeerVerdict, PositionSink, ScreenedPeer, screen_peers, supersedes,
};
use std::rc::Rc;

const TITLE: &str = "seedfast claim, format 1\n";

/// What a node's directory states about it.
#[derive(Clone)]
pub struct ScreenedNode {
    /// The id of its cluster.
    pub cluster: ClusterId,
    /// The id of the node.
    pub node: NodeId,
    /// The identity of its journal.
    pub journal: JournalId,
    /// The founders of the original cluster.
    pub founders: PeerSet,
    /// Whether it was formatted for a running cluster.
    pub has_joined: bool,
    /// Its present start is in it.
    pub record: IdentityRecord,
    /// Whether the book was read from the directory. If it was lost, the node's own address may be outdated.
    pub has_stored_book: bool,
    /// The advice for a node that has lost its data.
    pub if_lost: &'static str,
}

/// Accepts or refuses the handshake of a peer, from the peer's claim.
pub struct NodeScreen<R: Runtime> {
    cluster: ClusterId,
    me: NodeId,
    journal: JournalId,
    /// The founders of the present generation.
    founders: PeerSet,
    has_stored_book: bool,
    mesh: MeshControl<R>,
    roster: NodeRoster<R>,
    guard: Rc<IdentityGuard<R>>,
}

struct NodeClaim {
    cluster: ClusterId,
    identity: IdentityClaim,
    has_stored_book: bool,
    book: ClusterBook,
}

impl NodeClaim {
    fn encode(&self) -> String {
        let NodeClaim { cluster, identity, has_stored_book, book } = self;
        format!("{TITLE}cluster: {:032x}\n{identity}stored book: {has_stored_book}\n{book}", cluster.0)
    }

    fn parse(text: &str) -> Option<Self> {
        let text = text.strip_prefix(TITLE)?;
        Some(NodeClaim {
            cluster: ClusterId(u128::from_str_radix(line(text, "cluster")?, 16).ok()?),
            identity: IdentityClaim::parse(text)?,
            has_stored_book: line(text, "stored book")?.parse().ok()?,
            book: ClusterBook::parse(text)?,
        })
    }
}

/// Whether a node with `journal` is accepted where `recorded` is on record.
fn fits(journal: JournalId, recorded: Option<JournalId>) -> bool {
    recorded.is_none_or(|recorded| journal == recorded || supersedes(journal, recorded))
}

/// Returns the warning about a node whose own book lacks a move that it has reported to another node.
fn outdated_copy(node: NodeId, own: &ClusterBook, other: &ClusterBook) -> Option<String> {
    let own = own.entries.get(&node)?;
    let reported = other.entries.get(&node)?;
    let has_left = reported.version > own.version && reported.former.contains(&own.address);
    // A node that has rejoined may have been formatted with the book of a peer that had missed a move of its predecessor.
    let is_first_directory = own.journal.is_some_and(|journal| journal.origin == DeviceOrigin::Founding);
    (has_left && is_first_directory && reported.journal == own.journal).then(|| {
        format!(
            "node {} at {} is refused, because it runs on a copy from before its move to {}, which may lack promises: \
             stop it, and start the moved directory; if this one is the latest, delete its file `addresses`",
            node.0,
            own.peer_address(),
            reported.peer_address()
        )
    })
}

impl<R: Runtime> NodeScreen<R> {
    /// Begins to guard a node and to screen its peers. The tasks of its transport must not have run yet.
    pub fn attach(
        runtime: &R,
        mesh: &Mesh<R>,
        roster: &NodeRoster<R>,
        own: ScreenedNode,
        label: String,
        store: RecordStore,
    ) -> Rc<IdentityGuard<R>> {
        let ScreenedNode { cluster, node, journal, founders, has_joined, record, has_stored_book, if_lost } =
            own;
        let founders = record.lineage.founders(founders);
        let guarded = GuardedNode {
            node,
            journal,
            recorded: founders,
            founders: (!has_joined).then_some(founders),
            record,
            if_lost,
        };
        let guard = IdentityGuard::attach(runtime, mesh, guarded, store);
        let screen = Rc::new(NodeScreen {
            cluster,
            me: node,
            journal,
            founders,
            has_stored_book,
            mesh: MeshControl::of(mesh),
            roster: roster.clone(),
            guard: guard.clone(),
        });
        // A crash may have left a first contact in the transport's record after the book was overruled.
        screen.overrule(&roster.book(), PeerSet::first(MAX_NODES));
        screen_peers(mesh, label, screen);
        guard
    }

    /// Replaces the records of these nodes by those of `book`, unless they are of later replacements.
    fn overrule(&self, book: &ClusterBook, nodes: PeerSet) {
        for (node, entry) in book.entries.iter().filter(|(node, _)| nodes.without(self.me).contains(**node)) {
            if let Some(journal) = entry.journal
                && !fits(self.mesh.journal_of(*node).unwrap_or(journal), Some(journal))
            {
                self.mesh.replace_journal(*node, journal);
                self.roster.replace_entry(*node, entry);
            }
        }
    }

    /// Returns the nodes about which the book of a peer counts for more than this node's own contacts.
    fn overruled_by(&self, peer: NodeId, claim: &NodeClaim) -> PeerSet {
        let NodeClaim { identity: IdentityClaim { lineage, .. }, book, .. } = claim;
        if !book.members.contains(peer) || book.version < self.roster.version() || !lineage.is_formed {
            PeerSet::EMPTY
        } else if !self.guard.lineage().is_formed {
            PeerSet::first(MAX_NODES)
        } else if !book.members.contains(self.me) {
            book.members.without(peer)
        } else if book.version > self.roster.version() {
            // They were added with the directories that the members had recorded.
            book.members.and_not(self.roster.members())
        } else {
            PeerSet::EMPTY
        }
    }

    fn judge_claim(&self, peer: &ScreenedPeer<'_>, claim: &NodeClaim) -> PeerVerdict {
        let node = peer.hello.from;
        let own = self.guard.lineage();
        let theirs = &claim.identity.lineage;
        let refuse = || {
            self.guard.refuse_generation(
                node,
                claim.book.entries.get(&node).map(|entry| entry.peer_address()),
                theirs,
            )
        };
        let is_wanted = match peer.was_dialed {
            true => self.roster.members().contains(node),
            false => claim.book.members.contains(self.me),
        };
        let is_restored = own.generation.is_some() || theirs.generation.is_some();
        if is_restored && own.relation(theirs) == LineageRelation::OtherInstallation {
            return if is_wanted { refuse() } else { PeerVerdict::Ignore };
        }
        if !own.has_same_restore(theirs) {
            return refuse();
        }

        let objects = !fits(self.journal, peer.journals.recorded);
        let is_related = own.serials.overlaps(&theirs.serials)
            || peer.journals.recorded == Some(self.journal)
            || self.mesh.journal_of(node) == Some(peer.journals.own);
        if !is_related && !is_wanted {
            return PeerVerdict::Ignore;
        }
        // Only a founder that has not formed can have been formatted again, or have met one that was.
        let is_settled = own.is_formed || !self.founders.contains(self.me);
        let is_peer_settled = theirs.is_formed || !self.founders.contains(node);
        let is_stranger =
            is_settled && (objects || (is_peer_settled && own.serials.contradicts(&theirs.serials)));
        if !is_related && is_stranger {
            return refuse();
        }
        if objects {
            let is_outdated = is_related && claim.book.version < self.roster.version();
            let is_replaced =
                peer.journals.recorded.is_some_and(|recorded| supersedes(recorded, self.journal));
            let counts = match is_outdated {
                true => is_replaced && self.roster.members().contains(node),
                false => claim.book.members.contains(node),
            };
            if !counts {
                return PeerVerdict::Ignore;
            }
            self.guard.note_objection(&claim.identity);
            return PeerVerdict::Accept;
        }

        if let refused @ PeerVerdict::Refuse(_) = self.guard.judge(node, &claim.identity) {
            return refused;
        }
        let book = self.roster.book();
        let of_peer = outdated_copy(node, &claim.book, &book).filter(|_| claim.has_stored_book);
        let of_this_node = outdated_copy(self.me, &book, &claim.book).filter(|_| self.has_stored_book);
        if let Some(warning) = of_peer.or(of_this_node) {
            return PeerVerdict::Refuse(warning);
        }

        self.overrule(&claim.book, self.overruled_by(node, claim));
        if fits(peer.journals.own, self.mesh.journal_of(node)) {
            self.merge(node, claim);
        }
        PeerVerdict::Accept
    }

    fn merge(&self, peer: NodeId, claim: &NodeClaim) {
        for (node, entry) in claim.book.entries.iter().filter(|(node, _)| **node != self.me) {
            entry.journal.into_iter().for_each(|journal| self.mesh.set_journal(*node, journal));
        }
        self.guard.merge(peer, &claim.identity);
        let mut book = claim.book.clone();
        if self.has_stored_book {
            // The peer may yet refuse this process as a copy, which must not take the address back from the original.
            book.entries.remove(&self.me);
        }
        // The members are taken together with the journals with which they were added.
        self.roster.merge_book(book);
    }
}

impl<R: Runtime> PeerScreen for NodeScreen<R> {
    fn claim(&self) -> String {
        let mut book = self.roster.book();
        // With fixed members, only the transport has the journals.
        for (node, entry) in &mut book.entries {
            entry.journal = self.guard.journal_of(*node);
        }
        NodeClaim {
            cluster: self.cluster,
            identity: self.guard.claim(),
            has_stored_book: self.has_stored_book,
            book,
        }
        .encode()
    }

    fn note_namesake(&self, claim: &str) {
        // A restore from one directory assigns the ids anew.
        if let Some(claim) = NodeClaim::parse(claim).filter(|claim| claim.cluster == self.cluster) {
            self.guard.check_superseded(&claim.identity.lineage);
        }
    }

    fn confirm(&self, peer: &ScreenedPeer<'_>) -> Result<Option<PositionSink>, Refused> {
        self.guard.confirm(peer)
    }

    fn judge(&self, peer: &ScreenedPeer<'_>) -> PeerVerdict {
        match NodeClaim::parse(peer.claim) {
            Some(claim) if claim.cluster == self.cluster => self.judge_claim(peer, &claim),
            None if peer.hello.cluster == self.guard.lineage().transport_id(self.cluster) => {
                let NodeId(node) = peer.hello.from;
                PeerVerdict::Refuse(format!(
                    "the claim of node {node} has an unknown format: upgrade this node"
                ))
            }
            // The transport refuses it for its cluster id.
            Some(_) | None => PeerVerdict::Accept,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::NodeClaim;

    #[test]
    fn a_claim_of_format_1_is_read_and_written_as_stored() {
        let stored = include_str!("../../../../protocol/tests/fixtures/claim-1");
        let claim = NodeClaim::parse(stored).expect("a claim");
        assert!(claim.identity.lineage.generation.is_some() && claim.has_stored_book);
        assert_eq!(claim.encode(), stored);
        let with_history = include_str!("../../../../protocol/tests/fixtures/claim-of-transport-5");
        let with_forks = include_str!("../../../../protocol/tests/fixtures/claim-with-forks");
        for stored in [with_history, with_forks] {
            assert_eq!(NodeClaim::parse(stored).expect("a claim").encode(), stored);
        }
    }
}
