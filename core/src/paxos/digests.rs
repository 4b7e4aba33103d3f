//! Replicas compare the digests of their state machines (I15).
//!
//! The leader sends its digest just before a heartbeat. A follower learns of decisions from the leader, so it has not
//! passed that slot yet. It compares when it gets there, and reports the result. The sessions are left out, because
//! builds with equal states may word their replies differently.

use super::Slot;
use super::acceptor::Acceptor;
use super::member_limits::MemberLimits;
use super::wire::{DigestFrame, DigestPurpose};
use crate::id::{NodeId, PeerSet};
use crate::machine::ChunkedMachine;
use crate::outbox::Outbox;

/// Number of heartbeats for each comparison: a second by default.
const HEARTBEATS: u8 = 20;

/// The comparisons of one replica.
#[derive(Default)]
pub(crate) struct DigestCheck {
    heartbeats: u8,
    /// A leader's digest at a slot that this replica has yet to reach.
    pending: Option<DigestFrame>,
    /// The peers whose states differed at the last comparison.
    pub(crate) differing: PeerSet,
}

impl DigestCheck {
    /// Counts a heartbeat of this replica, whose machine has applied the slots below `slot`.
    pub(crate) fn on_heartbeat(
        &mut self,
        acceptor: &Acceptor,
        limits: &mut MemberLimits,
        machine: &impl ChunkedMachine,
        slot: Slot,
        out: &mut Outbox,
    ) {
        self.heartbeats = (self.heartbeats + 1) % HEARTBEATS;
        let peers = acceptor.members.all().without(acceptor.me);
        if self.heartbeats == 0 && acceptor.has_state && !peers.is_empty() {
            let (address, sender) = (acceptor.address(), acceptor.me);
            DigestFrame {
                address,
                sender,
                slot,
                digest: machine.digest(),
                purpose: DigestPurpose::Compare,
                area: limits.next_area(acceptor),
                window: limits.window,
            }
            .send(peers, out);
        }
    }

    /// Processes a frame of [its kind](DigestFrame::KIND). One that is not from a member of this group is ignored.
    pub(crate) fn receive(
        &mut self,
        acceptor: &Acceptor,
        limits: &mut MemberLimits,
        from: NodeId,
        frame: &[u8],
    ) {
        let Ok(frame) = DigestFrame::decode(frame) else { return };
        let (own, theirs) = (acceptor.address(), frame.address);
        let is_member = frame.sender == from && acceptor.members.all().iter().any(|member| member == from);
        if !is_member || (theirs.cluster, theirs.group) != (own.cluster, own.group) {
            return;
        }
        limits.note(acceptor, &frame);
        match frame.purpose {
            DigestPurpose::Different => self.differing = self.differing.with(from),
            DigestPurpose::Equal => self.differing = self.differing.without(from),
            // A follower that always lags would never reach the slot of the newest digest.
            DigestPurpose::Compare => {
                self.pending = self.pending.filter(|pending| pending.sender == from).or(Some(frame));
            }
            DigestPurpose::Area => {}
        }
    }

    /// Compares a machine that has applied the slots below `slot`, if a leader's digest is of that slot.
    #[inline]
    pub(crate) fn compare(
        &mut self,
        acceptor: &Acceptor,
        limits: &MemberLimits,
        machine: &impl ChunkedMachine,
        slot: Slot,
        out: &mut Outbox,
    ) {
        let Some(theirs) = self.pending.take_if(|pending| pending.slot <= slot) else { return };
        if theirs.slot == slot && acceptor.has_state {
            let (leader, digest) = (PeerSet::one(theirs.sender), machine.digest());
            let differs = digest != theirs.digest;
            // A follower is compared only with its leader, so its other results would never be renewed.
            self.differing = if differs { leader } else { PeerSet::EMPTY };
            out.sometimes(true, "digests-compared");
            let purpose = if differs { DigestPurpose::Different } else { DigestPurpose::Equal };
            let (area, window) = (limits.own_area(acceptor), limits.window);
            DigestFrame { sender: acceptor.me, digest, purpose, area, window, ..theirs }.send(leader, out);
        }
    }
}
