//! Replicas compare the digests of their state machines (I15).
//!
//! The leader sends its digest just before a heartbeat. A follower learns of decisions from the leader, so it has not
//! passed that slot yet. It compares when it gets there, and reports the result. The sessions are left out, because
//! builds with equal states may word their replies differently.

use super::acceptor::Acceptor;
use super::quota::Quota;
use super::space::Reservation;
use super::wire::{DigestFrame, DigestPurpose};
use super::{Ballot, Slot};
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
    comparisons: usize,
    /// A leader's digest at a slot that this replica has yet to reach.
    pending: Option<DigestFrame>,
    /// The peers whose states differed at the last comparison.
    pub(crate) differing: PeerSet,
    /// The longest snapshot that each replica can store, as far as it is known. The quota needs the smallest.
    pub(crate) areas: BTreeMap<NodeId, u64>,
    /// This replica's window in bytes, and those that its peers have reported.
    pub(crate) window: u64,
    windows: BTreeMap<NodeId, u64>,
    /// The last ballot to whose owner this replica's area was reported.
    reported: Ballot,
}

impl DigestCheck {
    /// Returns the member with the smallest snapshot area and its capacity, which is 0 if none has an area.
    fn smallest_area(&self, acceptor: &Acceptor) -> (NodeId, u64) {
        let known = acceptor
            .members
            .all()
            .with(acceptor.me)
            .iter()
            .filter_map(|node| Some((node, *self.areas.get(&node)?)));
        known.min_by_key(|(_, capacity)| *capacity).unwrap_or((acceptor.me, 0))
    }

    /// Limits this replica to the smallest area and the smallest window of the members, as far as they are known.
    pub(crate) fn limit(&self, acceptor: &Acceptor, quota: &mut Quota, reservation: &mut Reservation) {
        quota.resize(self.smallest_area(acceptor).1);
        let windows = acceptor.members.all().iter().filter_map(|node| self.windows.get(&node).copied());
        reservation.smallest_window = windows.fold(self.window, u64::min);
    }

    fn own_area(&self, acceptor: &Acceptor) -> (NodeId, u64) {
        (acceptor.me, self.areas.get(&acceptor.me).copied().unwrap_or(0))
    }

    /// Returns the area that the next comparison names. Every other one is the smallest. The rest take turns, so that
    /// followers learn that a small area has been replaced.
    fn next_area(&mut self, acceptor: &Acceptor) -> (NodeId, u64) {
        let number = self.comparisons;
        self.comparisons = number.wrapping_add(1);
        let in_turn = self.areas.iter().nth(number / 2 % self.areas.len().max(1)).filter(|_| number % 2 == 1);
        in_turn.map_or_else(|| self.smallest_area(acceptor), |(node, capacity)| (*node, *capacity))
    }

    /// Reports this replica's area and window to `from` if it owns a new ballot. Its clients could fill a small area
    /// before the first comparison.
    #[inline]
    pub(crate) fn report_area(&mut self, acceptor: &Acceptor, from: NodeId, out: &mut Outbox) {
        let ballot = acceptor.highest_seen;
        if ballot != self.reported && ballot.node() == from && acceptor.has_state {
            self.reported = ballot;
            let (address, sender, area) = (acceptor.address(), acceptor.me, self.own_area(acceptor));
            let (purpose, window) = (DigestPurpose::Area, self.window);
            DigestFrame { address, sender, slot: Slot(0), digest: 0, purpose, area, window }
                .send(PeerSet::one(from), out);
        }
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
                purpose: DigestPurpose::Compare,
                area: self.next_area(acceptor),
                window: self.window,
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
        self.windows.insert(from, frame.window);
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
            let (area, window) = (self.own_area(acceptor), self.window);
            DigestFrame { sender: acceptor.me, digest, purpose, area, window, ..theirs }.send(leader, out);
        }
    }
}
