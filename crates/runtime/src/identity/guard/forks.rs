//! Keeps two histories of a directory apart, and with them the nodes that have run with each.
//!
//! A node that has run with one history may hold votes that contradict those of the other. If it joined the nodes of the
//! other one, a consensus protocol could lose later writes too. A *witness* is a peer that has seen what a history lacks.
//! The first row that applies decides:
//!
//! | the fork is in the history of | and | result |
//! |---|---|---|
//! | any node | that node was excluded in one history before it ran in a majority there | the other history counts |
//! | one of the two | it was readmitted beside the witness | its present history counts |
//! | both | | they refuse each other |
//! | one of the two | its present history has served since | they refuse each other |
//! | one of the two | it has seen a third node serve in a history that the witness lacks | they refuse each other |
//! | one of the two | | that node is excluded |
//! | a third node | either history has served since | they refuse each other |
//! | a third node | | they accept each other, and the third is excluded once it meets its witness |
//!
//! Nodes that refuse each other keep running, and the side that has a majority serves. No node stops on the word of one
//! peer which has served apart, because that peer may run on the wrong volume, and be corrected at its next start.

use super::{IdentityGuard, PendingWrite};
use crate::id::{NodeId, PeerSet};
use crate::identity::tail::Divergence;
use crate::identity::{Exclusion, HistoryTail, IdentityClaim};
use crate::internals::defer_outputs;
use crate::runtime::Runtime;
use crate::runtime::drive::Stop;
use crate::runtime::race::race;
use crate::time::Duration;
use crate::transport::Limits;
use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;
use alloc::rc::Rc;

/// Maximum time for which the first response of a start waits for the record. A leader may serve although its disk hangs.
const MAX_RESPONSE_DELAY: Duration = Duration::from_millis(100);

impl<R: Runtime> IdentityGuard<R> {
    /// Returns this node's history if a peer is its witness, and what that peer has seen.
    pub(super) fn lacks<'a>(
        &self,
        peer: NodeId,
        claim: &'a IdentityClaim,
    ) -> Option<(HistoryTail, &'a HistoryTail)> {
        let (record, position) = (self.record(), self.mesh.position());
        let seen =
            claim.seen.get(&self.node).filter(|seen| !record.history.contains(&seen.mark, position))?;
        let own = record.history.whole(position)?;
        let is_forgiven = record.readmission.is_some_and(|own| own.covers(peer, seen));
        (!is_forgiven && !seen.yields_to(&own)).then_some((own, seen))
    }

    /// Returns the history of a peer if this node is its witness, and what this node has seen.
    fn witnesses<'a>(
        &self,
        peer: NodeId,
        claim: &'a IdentityClaim,
    ) -> Option<(&'a HistoryTail, HistoryTail)> {
        let theirs = claim.tail.as_ref()?;
        let seen = self.record().seen.get(&peer).filter(|seen| theirs.has_forked_from(seen))?.clone();
        let is_forgiven = claim.readmission.is_some_and(|theirs| theirs.covers(self.node, &seen));
        (!is_forgiven && !seen.yields_to(theirs)).then_some((theirs, seen))
    }

    /// Returns the node whose forked history keeps this node and a peer apart.
    pub(super) fn fork_with(&self, peer: NodeId, claim: &IdentityClaim) -> Option<NodeId> {
        // Restored nodes that have not formed compare backups, of which the older one is excluded.
        if !self.lineage().is_formed || !claim.lineage.is_formed {
            return None;
        }
        let record = self.record();
        // Others may have gone back in time with a node. What their lost histories have served does not count.
        let served_on_side = |side: &BTreeMap<_, HistoryTail>, witness: &BTreeMap<_, _>| {
            let forked = self.third_nodes(peer, claim, Divergence::Served);
            forked.iter().find(|node| side[node].has_served_apart_from(&witness[node]))
        };
        match (self.lacks(peer, claim), self.witnesses(peer, claim)) {
            (Some(_), Some(_)) => Some(self.node),
            (Some((own, seen)), None) if own.has_served_apart_from(seen) => Some(self.node),
            (Some(_), None) => served_on_side(&record.seen, &claim.seen),
            (None, Some((theirs, seen))) if theirs.has_served_apart_from(&seen) => Some(peer),
            (None, Some(_)) => served_on_side(&claim.seen, &record.seen),
            (None, None) => self.third_nodes(peer, claim, Divergence::Served).iter().next(),
        }
    }

    /// Returns the other nodes whose histories, as this node and a peer have seen them, relate in this way.
    fn third_nodes(&self, peer: NodeId, claim: &IdentityClaim, divergence: Divergence) -> PeerSet {
        let record = self.record();
        // The nodes of a bare majority meet in any order, and each replaces what it has seen of another only then.
        let exempt = self.common_majority(peer, claim).with(self.node).with(peer);
        let third = claim.seen.iter().filter(|(node, _)| !exempt.contains(**node));
        third
            .filter(|(node, theirs)| {
                record.seen.get(node).is_some_and(|own| own.divergence(theirs) == divergence)
            })
            .map(|(node, _)| *node)
            .collect()
    }

    /// Excludes this node, which lacks what a peer has seen.
    pub(super) fn yield_to_witness(&self, witness: NodeId, seen: &HistoryTail) {
        if !self.is_excluded() {
            let mut record = self.record.borrow_mut();
            record.has_diverged = record.history.was_quorate_apart_from(seen, self.mesh.position());
        }
        self.exclude(Exclusion::Reverted { witness, start: seen.mark.start });
    }

    /// Returns the members to which this node is connected, with itself, if they are a majority.
    fn connected_majority(&self) -> Option<PeerSet> {
        let members = self.members();
        let connected = members.and(self.mesh.view().connected_peers().with(self.node));
        (connected.len() >= members.majority()).then_some(connected)
    }

    /// Stores that the process runs in a majority, if it does. That can decide something without any request.
    pub(super) fn note_quorum(&self) {
        if !self.record().history.is_latest_quorate() && self.connected_majority().is_some() {
            self.record.borrow_mut().history.note_quorum();
            self.schedule(PendingWrite::Immediate);
        }
    }

    /// Stores the node whose history keeps a peer apart, or that there is none.
    pub(super) fn set_fork(&self, peer: NodeId, subject: Option<NodeId>) {
        let forks = &mut self.record.borrow_mut().forks;
        let former = match subject {
            Some(subject) => forks.insert(peer, subject),
            None => forks.remove(&peer),
        };
        if former != subject {
            // Streams from before the fork was known would carry frames for as long as they last.
            if subject.is_some() && self.mesh.view().connected_peers().contains(peer) {
                self.renew_streams();
            }
            self.schedule(PendingWrite::Immediate);
            self.announce_change();
        }
    }

    /// Takes from any claim of this generation that this node has served, and that the peer's history was abandoned.
    pub(super) fn note_outcomes(&self, peer: NodeId, claim: &IdentityClaim) {
        if let Some(seen) = claim.seen.get(&self.node)
            && self.record.borrow_mut().history.adopt_served(seen, self.mesh.position())
        {
            self.readmitting.forget_meetings();
            self.schedule(PendingWrite::Immediate);
        }
        if let Some(theirs) = claim.tail.as_ref().filter(|theirs| theirs.is_abandoned)
            && self.record().seen.contains_key(&peer)
        {
            self.add_seen(peer, theirs);
        }
    }

    /// Records the history of a peer that has confirmed this node's claim, and what that peer has seen of others. So a node
    /// that was down takes the side of the first peers that it meets, and never carries votes from one side to the other.
    pub(super) fn see_peer(&self, peer: NodeId, theirs: &HistoryTail, claim: &IdentityClaim) {
        // Both have accepted each other, so a former history of the peer no longer counts.
        let is_replaced = |seen: &HistoryTail| {
            seen.mark.directory != theirs.mark.directory || seen.is_abandoned || seen.has_forked_from(theirs)
        };
        let former = self.record().seen.get(&peer).cloned();
        self.record.borrow_mut().seen.retain(|node, seen| *node != peer || !is_replaced(seen));
        self.add_seen(peer, theirs);
        if former.is_some_and(|former| former.has_forked_from(theirs) || !former.overlaps(theirs)) {
            // The peers that are connected were judged by the former one.
            self.restate();
        }
        if self.lineage().is_formed && claim.lineage.is_formed {
            self.contested.update(|contested| contested.or(self.third_nodes(peer, claim, Divergence::Open)));
            for (node, seen) in claim.seen.iter().filter(|(node, _)| **node != self.node && **node != peer) {
                // A report that may be of another history must not displace the evidence against that.
                let is_comparable = |own: &HistoryTail| own.overlaps(seen) || own.has_forked_from(seen);
                if self.record().seen.get(node).is_none_or(is_comparable) {
                    self.add_seen(*node, seen);
                }
            }
        }
    }

    /// Adds to what this node has seen of another, unless that is of another directory, or of a history that still counts.
    fn add_seen(&self, node: NodeId, added: &HistoryTail) {
        let mut record = self.record.borrow_mut();
        let former = record.seen.get(&node).cloned();
        let seen = match record.seen.entry(node) {
            Entry::Vacant(entry) => entry.insert(added.clone()),
            Entry::Occupied(entry) => entry.into_mut(),
        };
        if seen.has_forked_from(added) {
            if seen.yields_to(added) && !added.is_abandoned {
                seen.clone_from(added);
            }
        } else if seen.mark.directory == added.mark.directory {
            seen.extend(added);
        }
        if former.as_ref() != Some(seen) {
            self.schedule(PendingWrite::Immediate);
        }
    }

    /// Returns the members whose present starts a completed request would mark as served.
    fn unserved_members(&self) -> PeerSet {
        let record = self.record();
        let mut unserved: PeerSet =
            record.seen.iter().filter(|(_, seen)| seen.is_unserved()).map(|(node, _)| *node).collect();
        if !record.history.has_served_in_latest() {
            unserved = unserved.with(self.node);
        }
        if unserved.is_empty() {
            return unserved;
        }
        // A protocol may complete some requests on one node.
        let serving = self.connected_majority().unwrap_or_default();
        // A history does not win by serving beside its own witness.
        unserved.and(serving).and_not(self.contested.get())
    }

    /// Whether [`note_request`](Self::note_request) has anything to store. Hosts need not decode responses otherwise.
    pub fn awaits_request(&self) -> bool {
        !self.unserved_members().is_empty()
    }

    /// Notes that the current burst completes a client's request, for this node and for the members that are connected. The
    /// loop with this signal holds the response back until that is stored, so that no crash lets a witness undo it.
    pub fn note_request(self: &Rc<Self>, stop: &Stop) {
        let unserved = self.unserved_members();
        if unserved.is_empty() {
            return;
        }
        let mut record = self.record.borrow_mut();
        for (_, seen) in record.seen.iter_mut().filter(|(node, _)| unserved.contains(**node)) {
            seen.served = Some(seen.mark.start);
        }
        if unserved.contains(self.node) {
            record.history.serve_in_latest();
        }
        drop(record);
        self.schedule(PendingWrite::Immediate);
        self.restate();
        let (guard, write) = (self.clone(), self.writes.next());
        defer_outputs(stop, async move {
            let late = guard.runtime.sleep(guard.runtime.now().monotonic + MAX_RESPONSE_DELAY);
            race(&guard.runtime, guard.until(|guard| guard.writes.has_stored(write)), late).await;
        });
    }

    /// Sends this node's claim to each connected peer that would store its news, and leaves their streams as they are.
    pub(super) fn restate(&self) {
        let record = self.record();
        let is_current = |peer: &NodeId| record.seen.get(peer).is_some_and(|seen| seen.served.is_some());
        for peer in self.mesh.view().connected_peers().iter().filter(is_current) {
            let (runtime, mesh) = (self.runtime.clone(), self.mesh.clone());
            self.runtime.spawn(async move {
                // A stream that is opened later carries the claim anyway.
                while !mesh.trade_claims(peer).await && mesh.view().connected_peers().contains(peer) {
                    runtime.sleep(runtime.now().monotonic + Limits::DEFAULT.max_delay).await;
                }
            });
        }
    }

    /// Returns the members that this node refuses for their history.
    pub fn forked_members(&self) -> PeerSet {
        self.members().and(self.record().forks.keys().copied().collect())
    }

    /// Whether those members leave this node no majority.
    pub fn is_outvoted(&self) -> bool {
        self.record().is_outvoted_among(self.members())
    }
}
