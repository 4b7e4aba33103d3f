//! How the founders of a cluster, or of a generation, form.
//!
//! A node states only serials that it has stored. So once any node has formed, every founder would object to a directory
//! that was formatted again, and no such directory forms without all of them. New founders may learn each other's serials
//! through a third, so a broken link does not hold them up. Restored ones have to meet in pairs, because only the
//! comparison of their marks shows backups of different times.
//!
//! A founder that was declared absent is known only to those that have met it since. So it meets all that were present
//! before it votes. If it is formatted again, it has to meet them again, and they object.

use super::{IdentityGuard, PendingWrite};
use crate::id::{NodeId, PeerSet};
use crate::identity::IdentityClaim;
use crate::runtime::Runtime;
use crate::time::Duration;
use crate::transport::Limits;
use alloc::rc::Rc;
use core::cell::Cell;

/// The time for which founders wait before they form. All of them may have been replaced and then formatted again, and
/// the present members, which connect at half this interval, have to object first.
const PROBATION: Duration = Limits::DEFAULT.max_delay.times(2);

/// What a node knows of the other founders in this start.
pub(super) struct FormingProgress {
    /// As in [`GuardedNode`](super::GuardedNode).
    pub(super) founders: Option<PeerSet>,
    /// This node, and the peers with which it has compared marks.
    pub(super) met: Cell<PeerSet>,
    /// Whether the other founders wait for a newer claim than the last one.
    pub(super) has_news: Cell<bool>,
    /// The founders that have stated this node's serials for all founders, and have met them if they are restored.
    pub(super) agreeing: Cell<PeerSet>,
    /// The members that a late founder has yet to meet.
    pub(super) unmet: Cell<PeerSet>,
    /// Whether the last peer that has objected to this directory had not formed.
    pub(super) is_disowned_early: Cell<bool>,
    is_on_probation: Cell<bool>,
}

impl FormingProgress {
    pub(super) fn new(node: NodeId, founders: Option<PeerSet>) -> Self {
        FormingProgress {
            founders,
            met: Cell::new(PeerSet::one(node)),
            has_news: Cell::new(false),
            agreeing: Cell::new(PeerSet::one(node)),
            unmet: Cell::new(PeerSet::EMPTY),
            is_disowned_early: Cell::new(false),
            is_on_probation: Cell::new(true),
        }
    }
}

impl<R: Runtime> IdentityGuard<R> {
    pub(super) fn expected_founders(&self) -> PeerSet {
        self.forming.founders.unwrap_or_default().and_not(self.record().absent)
    }

    /// Takes a step towards forming, after this node and a peer have accepted each other.
    pub(super) fn note_meeting(&self, peer: NodeId, claim: &IdentityClaim) {
        let own = self.lineage();
        let theirs = &claim.lineage;
        if own.is_formed {
            let absent = self.record().absent;
            if theirs.is_formed && absent.contains(peer) {
                self.record.borrow_mut().absent = absent.without(peer);
                self.schedule(PendingWrite::Immediate);
            }
            return;
        }
        if !self.forming.met.replace(self.forming.met.get().with(peer)).contains(peer) {
            self.forming.has_news.set(true);
            self.schedule(PendingWrite::Immediate);
        }
        if theirs.is_formed {
            return self.form_after(claim);
        }
        let agrees = |node| {
            let has_to_meet = own.generation.is_some() && claim.tail.is_some();
            (!has_to_meet || claim.met.contains(node))
                && theirs.serials.0.get(&node).is_some_and(|theirs| own.serials.0.get(&node) == Some(theirs))
        };
        if self.expected_founders().iter().all(agrees) {
            self.forming.agreeing.update(|agreeing| agreeing.with(peer));
            self.announce_change();
            self.try_to_form();
        }
    }

    /// Adopts the lineage of a formed peer, unless another founder may still object to this directory.
    fn form_after(&self, claim: &IdentityClaim) {
        let theirs = &claim.lineage;
        if let Some(founders) = self.forming.founders {
            // A peer that has joined later has no record with which it would object, but knows the serials.
            if theirs.serials.0.get(&self.node).is_some_and(|journal| *journal != self.journal) {
                return;
            }
            // A release that keeps no history forms no cluster with absent founders.
            if claim.tail.is_some() {
                // A peer that has joined later knows the founders only by their serials.
                let known = founders.and(theirs.serials.0.keys().copied().collect());
                let present = if claim.met.is_empty() { known } else { claim.met };
                let unmet = self.required_meetings(present, claim).and_not(self.forming.met.get());
                if !claim.met.contains(self.node) && !unmet.is_empty() {
                    self.forming.unmet.set(unmet);
                    // The operator may have to name any of them as absent.
                    self.set_members(claim.members);
                    return self.announce_change();
                }
                let absent = &mut self.record.borrow_mut().absent;
                *absent = absent.or(founders.and_not(present)).and(founders).without(self.node);
            }
        }
        self.update_lineage(|own| {
            own.serials = theirs.serials.clone();
            own.is_formed = true;
        });
    }

    /// Returns the members that a late founder has to meet, according to the claim of a formed peer. Members that were
    /// added get its serial from the founders.
    fn required_meetings(&self, present: PeerSet, claim: &IdentityClaim) -> PeerSet {
        let members = if claim.members.is_empty() { present } else { claim.members };
        let others = members.without(self.node);
        // Once all of those founders have been removed, only their successors can object.
        let required = if others.and(present).is_empty() { others } else { others.and(present) };
        required.and_not(self.record().absent)
    }

    /// Notes that a peer has recorded another directory for this node, which therefore ends.
    pub fn note_objection(&self, claim: &IdentityClaim) {
        self.forming.is_disowned_early.set(!claim.lineage.is_formed);
    }

    /// Returns what a claim states as [`met`](IdentityClaim::met).
    pub(super) fn stated_meetings(&self) -> PeerSet {
        if self.lineage().is_formed { self.expected_founders() } else { self.forming.met.get() }
    }

    /// Stops waiting for a founder whose replacement has connected: the operator has declared its directory lost.
    pub fn note_replacement(&self, peer: NodeId) {
        if !self.lineage().is_formed && self.expected_founders().contains(peer) {
            let absent = self.record().absent.with(peer);
            self.record.borrow_mut().absent = absent;
            // The other founders may have differed only in the serial of the replaced one, which their next claims show.
            self.forming.has_news.set(true);
            self.schedule(PendingWrite::Immediate);
            self.announce_change();
            self.try_to_form();
        }
    }

    pub(super) async fn end_probation(self: Rc<Self>) {
        self.runtime.sleep(self.runtime.now().monotonic + PROBATION).await;
        self.forming.is_on_probation.set(false);
        self.try_to_form();
    }

    fn try_to_form(&self) {
        let view = self.mesh.view();
        let is_disowned = view.reformatted().is_some() || view.is_removed();
        let have_met = self.forming.founders.is_some()
            && self.expected_founders().and_not(self.forming.agreeing.get()).is_empty();
        if have_met && !self.forming.is_on_probation.get() && !is_disowned && !self.is_excluded() {
            self.update_lineage(|lineage| lineage.is_formed = true);
        }
    }
}
