//! Decides whether a node may run its process, from its [record](IdentityRecord) and the claims of its peers.
//!
//! | the node | it |
//! |---|---|
//! | is a founder, and every other founder has stated the same serials for all of them | forms |
//! | meets a formed peer that neither objects to it nor knows another serial for it | forms |
//! | does so, but was absent when the cluster formed | first meets all founders that were present, and are still members |
//! | is a founder, and meets the replacement of another | waits for that one no longer |
//! | meets a formed generation that replaces its own | is excluded |
//! | lacks a mark that a peer has seen | is excluded, or refuses that peer, as `forks` decides |
//! | was readmitted | first chooses its peers, in `readmission` |
//!
//! A node compares the marks itself, because a peer cannot distinguish an old directory from the late claim of an ended
//! process. The peer records a new mark only after the node has confirmed that the former one is in its history.

mod forks;
mod forming;
mod readmission;
mod sentences;
mod storing;

use super::claim::IdentityClaim;
use super::history::HistoryMark;
use super::lineage::{ClusterLineage, LineageRelation};
use super::record::{Exclusion, IdentityRecord, Readmission};
use super::tail::HistoryTail;
use crate::id::{NodeId, PeerSet};
use crate::runtime::Runtime;
use crate::time::Duration;
use crate::transport::mesh::claims::{PeerVerdict, PositionSink, ScreenedPeer};
use crate::transport::mesh::directory::MeshControl;
use crate::transport::mesh::heartbeat::silent_peers;
use crate::transport::{JournalId, Mesh, Refused};
use alloc::boxed::Box;
use alloc::format;
use alloc::rc::Rc;
use alloc::vec::Vec;
use core::cell::{Cell, Ref, RefCell};
use core::future::poll_fn;
use core::pin::{Pin, pin};
use core::task::{Context, Poll, Waker};
use forming::FormingProgress;
use readmission::ReadmissionProgress;
use sentences::{explain_bare_majority, explain_readmitted};
use storing::{PendingWrite, RecordWrites};

/// The silence after which a claim no longer states a peer as connected. The streams of a machine that has lost its power
/// stay open, and a readmitted node would wait for that one.
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// Begins to store a record durably, and returns whether that has succeeded.
pub type RecordStore = Box<dyn Fn(IdentityRecord) -> Pin<Box<dyn Future<Output = bool>>>>;

/// A node whose present start is in its stored record.
#[derive(Clone)]
pub struct GuardedNode {
    /// The id of the node.
    pub node: NodeId,
    /// The journal on which it runs.
    pub journal: JournalId,
    /// The nodes whose serials belong to the lineage.
    pub recorded: PeerSet,
    /// The nodes that have to meet before it runs its process; `None` if it was added to a running cluster.
    pub founders: Option<PeerSet>,
    /// The record, as it is stored.
    pub record: IdentityRecord,
    /// What the operator has to do about a node that has lost its data, as the end of a sentence.
    pub if_lost: &'static str,
}

/// The identity of a running node.
pub struct IdentityGuard<R: Runtime> {
    runtime: R,
    mesh: MeshControl<R>,
    node: NodeId,
    journal: JournalId,
    recorded: PeerSet,
    if_lost: &'static str,
    record: RefCell<IdentityRecord>,
    forming: FormingProgress,
    readmitting: ReadmissionProgress,
    /// The nodes of which an accepted peer remembers another history.
    contested: Cell<PeerSet>,
    writes: RecordWrites,
    changes: GuardChanges,
}

/// The changes of the stored lineage and of the obstacle.
#[derive(Default)]
struct GuardChanges {
    count: Cell<u64>,
    /// The tasks that wait for the next one.
    waiting: RefCell<Vec<Waker>>,
}

impl<R: Runtime> IdentityGuard<R> {
    /// Begins to guard a node whose transport has not run yet. The host's screen passes it the claims of peers.
    pub fn attach(runtime: &R, mesh: &Mesh<R>, own: GuardedNode, store: RecordStore) -> Rc<Self> {
        let GuardedNode { node, journal, recorded, founders, record, if_lost } = own;
        let guard = Rc::new(IdentityGuard {
            runtime: runtime.clone(),
            mesh: MeshControl::of(mesh),
            node,
            journal,
            recorded,
            if_lost,
            record: RefCell::new(record),
            forming: FormingProgress::new(node, founders),
            readmitting: ReadmissionProgress::default(),
            contested: Cell::default(),
            writes: RecordWrites::new(store),
            changes: GuardChanges::default(),
        });
        // These serials come from the transport's record, which is durable.
        guard.update_lineage(|_| {});
        guard.writes.stored_lineage.replace(guard.lineage());
        runtime.spawn(guard.clone().keep_stored());
        if !guard.lineage().is_formed {
            runtime.spawn(guard.clone().end_probation());
        }
        if guard.is_readmitting() {
            runtime.spawn(guard.clone().readmit());
        }
        guard
    }

    /// Returns the record, which may not be stored yet.
    pub fn record(&self) -> Ref<'_, IdentityRecord> {
        self.record.borrow()
    }

    /// Returns its lineage.
    pub fn lineage(&self) -> ClusterLineage {
        self.record().lineage.clone()
    }

    /// Returns what this node states to peers and clients.
    pub fn claim(&self) -> IdentityClaim {
        let record = self.record();
        let is_abandoned =
            matches!(record.exclusion, Some(Exclusion::Reverted { .. })) && !record.has_diverged;
        IdentityClaim {
            lineage: self.writes.stored_lineage.borrow().clone(),
            tail: record.history.tail(self.mesh.position()).map(|tail| HistoryTail { is_abandoned, ..tail }),
            met: self.stated_meetings(),
            exclusion: record.exclusion.clone(),
            readmission: record.readmission,
            members: record.members,
            connected: self.mesh.view().connected_peers().and_not(silent_peers(&self.mesh.view(), MAX_PAUSE)),
            seen: record.seen.clone(),
        }
    }

    /// Notes how far the journal is durable, before any frame that depends on that is sent.
    pub fn set_position(&self, position: u64) {
        self.mesh.advance_position(position);
    }

    /// Takes the members that vote, whose majorities the guard counts.
    pub fn set_members(&self, members: PeerSet) {
        if self.record().members != members && !members.is_empty() {
            self.record.borrow_mut().members = members;
            self.schedule(PendingWrite::Immediate);
            if !self.record().absent.is_empty() {
                // A late founder may be waiting for one that was removed.
                self.restate();
            }
            if !self.record().forks.is_empty() {
                self.announce_change();
            }
        }
    }

    fn members(&self) -> PeerSet {
        let record = self.record();
        if !record.members.is_empty() {
            return record.members;
        }
        self.forming.founders.unwrap_or_else(|| record.seen.keys().copied().chain([self.node]).collect())
    }

    /// Returns the journal of this node, or the one that is recorded for a peer.
    pub fn journal_of(&self, node: NodeId) -> Option<JournalId> {
        if node == self.node { Some(self.journal) } else { self.mesh.journal_of(node) }
    }

    /// Takes the lineage of any authenticated node, which may be of another generation.
    pub fn check_superseded(&self, other: &ClusterLineage) {
        if other.is_formed && self.lineage().relation(other) == LineageRelation::Successor {
            self.exclude(Exclusion::Superseded(other.names().last().cloned().unwrap_or_default()));
        }
    }

    /// Decides on a peer of this generation that does not object to this node.
    pub fn judge(&self, peer: NodeId, claim: &IdentityClaim) -> PeerVerdict {
        self.note_outcomes(peer, claim);
        let fork = self.fork_with(peer, claim);
        if fork.is_none()
            && !self.is_readmitting()
            && let Some((_, seen)) = self.lacks(peer, claim)
        {
            // The peer has that mark from its backup. It is the one that has to stay out of a cluster which serves.
            if self.lineage().is_formed && claim.lineage.generation.is_some() && !claim.lineage.is_formed {
                return PeerVerdict::Refuse(format!(
                    "node {} is refused, because its backup is newer than that of node {}: restore it from the same \
                     backup as the others, or replace it",
                    peer.0, self.node.0
                ));
            }
            self.yield_to_witness(peer, seen);
        }
        if let Some(own) = &self.record().exclusion {
            return PeerVerdict::Refuse(self.explain(self.node, own, &self.writes.stored_lineage.borrow()));
        }
        self.set_fork(peer, fork.filter(|_| claim.exclusion.is_none()));
        if let Some(theirs) = &claim.exclusion {
            return PeerVerdict::Refuse(self.explain(peer, theirs, &claim.lineage));
        }
        if let Some(why) = fork.and_then(|_| self.explain_fork(self.forked_members().with(peer))) {
            return PeerVerdict::Refuse(why);
        }
        if self.is_readmitting() {
            self.note_running_peer(peer, claim);
            return PeerVerdict::Refuse(explain_readmitted(self.node));
        }
        if claim.readmission.is_some_and(Readmission::is_waiting) {
            return PeerVerdict::Refuse(explain_readmitted(peer));
        }
        match self.own_companions().filter(|companions| !companions.contains(peer)) {
            Some(companions) => PeerVerdict::Refuse(explain_bare_majority(self.node, companions, peer)),
            None => PeerVerdict::Accept,
        }
    }

    /// Takes the lineage of an accepted peer whose directory is the recorded one.
    pub fn merge(&self, peer: NodeId, claim: &IdentityClaim) {
        self.update_lineage(|own| {
            // A replica that is added to the store gets only the id of its cluster, which follows from the generation.
            own.generation = own.generation.take().or_else(|| claim.lineage.generation.clone());
            own.serials.complete(claim.lineage.serials.0.clone());
        });
        // A release that keeps no history confirms no claim.
        if claim.tail.is_none() {
            self.note_meeting(peer, claim);
        }
    }

    /// Records the mark of a peer that has accepted this node's claim. Returns what takes the later positions of that start.
    ///
    /// # Errors
    /// A fork keeps the two apart.
    pub fn confirm(self: &Rc<Self>, peer: &ScreenedPeer<'_>) -> Result<Option<PositionSink>, Refused> {
        let node = peer.hello.from;
        // The mark of an impostor, or of a replacement that never votes, must not displace that of the member.
        if self.journal_of(node).is_some_and(|recorded| recorded != peer.journals.own) {
            return Ok(None);
        }
        let Some(claim) = IdentityClaim::parse(peer.claim) else { return Ok(None) };
        let Some(tail) = &claim.tail else { return Ok(None) };
        // This node may have taken the side of another peer since it judged the claim.
        if let Some(subject) = self.fork_with(node, &claim) {
            self.set_fork(node, Some(subject));
            return Err(Refused::Conflict(node));
        }
        self.record.borrow_mut().history.note_peer();
        self.see_peer(node, tail, &claim);
        // A peer also confirms a claim before it objects to the journal of a founder, or reports a removal. For a
        // replacement it keeps the founder's journal on record.
        let objects = self.forming.founders.is_some()
            && peer.journals.recorded.is_some_and(|recorded| recorded != self.journal);
        if !objects && !peer.journals.is_removed {
            self.note_meeting(node, &claim);
        }
        let (guard, mark) = (Rc::downgrade(self), tail.mark);
        Ok(Some(Box::new(move |position| {
            if let Some(guard) = guard.upgrade() {
                guard.see_position(node, HistoryMark { position, ..mark });
            }
        })))
    }

    /// Whether the node takes no part until an operator readmits it.
    pub fn is_excluded(&self) -> bool {
        self.record().exclusion.is_some()
    }

    /// Whether the node may run its process.
    pub fn is_admitted(&self) -> bool {
        let has_formed = self.forming.founders.is_none() || self.writes.stored_lineage.borrow().is_formed;
        has_formed && !self.is_excluded() && !self.is_readmitting()
    }

    /// Whether no request of a client may reach the process, because its effects would never reach a majority.
    pub fn refuses_requests(&self) -> bool {
        self.is_excluded() || self.is_outvoted()
    }

    /// Returns how often the stored lineage or the [obstacle](Self::obstacle) may have changed.
    pub fn changes(&self) -> u64 {
        self.changes.count.get()
    }

    /// Waits until `holds`, which is checked after each such change.
    pub async fn until(&self, mut holds: impl FnMut(&Self) -> bool) {
        poll_fn(|cx| self.poll_until(cx, &mut holds)).await;
    }

    /// Runs the loop of the process until that ends, or returns `None` once the node is excluded. No burst follows the
    /// exclusion.
    pub async fn while_admitted<T>(&self, driven: impl Future<Output = T>) -> Option<T> {
        let mut driven = pin!(driven);
        poll_fn(|cx| match self.poll_until(cx, Self::is_excluded) {
            Poll::Ready(()) => Poll::Ready(None),
            Poll::Pending => {
                self.note_quorum();
                driven.as_mut().poll(cx).map(Some)
            }
        })
        .await
    }

    fn announce_change(&self) {
        self.changes.count.update(|count| count + 1);
        self.wake_waiting();
    }

    fn wake_waiting(&self) {
        self.changes.waiting.take().into_iter().for_each(Waker::wake);
    }

    fn poll_until(&self, cx: &Context<'_>, holds: impl FnOnce(&Self) -> bool) -> Poll<()> {
        if holds(self) {
            return Poll::Ready(());
        }
        let mut waiting = self.changes.waiting.borrow_mut();
        if !waiting.iter().any(|waker| waker.will_wake(cx.waker())) {
            waiting.push(cx.waker().clone());
        }
        Poll::Pending
    }

    /// Changes the lineage, and completes it and the transport's record from each other.
    fn update_lineage(&self, change: impl FnOnce(&mut ClusterLineage)) {
        let mut lineage = self.lineage();
        change(&mut lineage);
        lineage
            .serials
            .complete(self.recorded.iter().filter_map(|node| Some((node, self.journal_of(node)?))));
        for node in
            self.forming.founders.unwrap_or_default().iter().filter(|node| self.journal_of(*node).is_none())
        {
            if let Some(journal) = lineage.serials.0.get(&node) {
                self.mesh.set_journal(node, *journal);
            }
        }
        if self.record().lineage != lineage {
            self.record.borrow_mut().lineage = lineage;
            self.schedule(PendingWrite::Immediate);
        }
    }

    fn exclude(&self, exclusion: Exclusion) {
        if !self.is_excluded() {
            self.record.borrow_mut().exclusion = Some(exclusion);
            // The peers learn the cause from the next claim, and no longer count on this node.
            self.renew_streams();
            self.schedule(PendingWrite::Immediate);
            self.announce_change();
        }
    }

    fn see_position(&self, node: NodeId, mark: HistoryMark) {
        if let Some(seen) = self.record.borrow_mut().seen.get_mut(&node)
            && seen.mark.id == mark.id
            && seen.mark.position < mark.position
        {
            seen.mark = mark;
            self.schedule(PendingWrite::Positions);
        }
    }
}
