//! Replicas compare the digests of their state machines (I15).
//!
//! The leader sends its digest just before a heartbeat. A follower learns of decisions from the leader, so it has not
//! passed that slot yet. It compares when it gets there, and reports the result. The sessions are left out, because
//! builds with equal states may word their replies differently.

use super::Slot;
use super::acceptor::Acceptor;
use super::wire::DigestFrame;
use crate::id::{NodeId, PeerSet};
use crate::machine::ChunkedMachine;
use crate::outbox::Outbox;
use alloc::collections::BTreeMap;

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
    /// The longest snapshot that each replica can store, as far as it is known. The quota needs the smallest.
    pub(crate) areas: BTreeMap<NodeId, u64>,
}

impl DigestCheck {
    /// Returns the member with the smallest snapshot area and its capacity, which is 0 if none has an area.
    pub(crate) fn smallest_area(&self, acceptor: &Acceptor) -> (NodeId, u64) {
        let known = acceptor
            .members
            .all()
            .with(acceptor.me)
            .iter()
            .filter_map(|node| Some((node, *self.areas.get(&node)?)));
        known.min_by_key(|(_, capacity)| *capacity).unwrap_or((acceptor.me, 0))
    }

    /// Counts a heartbeat of this replica, whose machine has applied the slots below `slot`.
    pub(crate) fn on_heartbeat(
        &mut self,
        acceptor: &Acceptor,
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
                differs: None,
                area: self.smallest_area(acceptor),
            }
            .send(peers, out);
        }
    }

    /// Processes a frame of [its kind](DigestFrame::KIND). One that is not from a member of this group is ignored.
    pub(crate) fn receive(&mut self, acceptor: &Acceptor, from: NodeId, frame: &[u8]) {
        let Ok(frame) = DigestFrame::decode(frame) else { return };
        let (own, theirs) = (acceptor.address(), frame.address);
        let is_member = frame.sender == from && acceptor.members.all().iter().any(|member| member == from);
        if !is_member || (theirs.cluster, theirs.group) != (own.cluster, own.group) {
            return;
        }
        if let (node, capacity @ 1..) = frame.area
            && node != acceptor.me
        {
            self.areas.insert(node, capacity);
        }
        match frame.differs {
            Some(true) => self.differing = self.differing.with(from),
            Some(false) => self.differing = self.differing.without(from),
            // A follower that always lags would never reach the slot of the newest digest.
            None => self.pending = self.pending.filter(|pending| pending.sender == from).or(Some(frame)),
        }
    }

    /// Compares a machine that has applied the slots below `slot`, if a leader's digest is of that slot.
    #[inline]
    pub(crate) fn compare(
        &mut self,
        acceptor: &Acceptor,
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
            let area = (acceptor.me, self.areas.get(&acceptor.me).copied().unwrap_or(0));
            DigestFrame { sender: acceptor.me, digest, area, differs: Some(differs), ..theirs }
                .send(leader, out);
        }
    }
}
