//! The snapshot areas and the windows of the members. A replica keeps to the smallest of each.
//!
//! They travel in [`DigestFrame`]s: with each comparison, and once to the owner of each new ballot.

use super::acceptor::Acceptor;
use super::quota::Quota;
use super::space::Reservation;
use super::wire::{DigestFrame, DigestPurpose};
use super::{Ballot, Slot};
use crate::id::{NodeId, PeerSet};
use crate::outbox::Outbox;
use alloc::collections::BTreeMap;

/// This replica's limits, and those that the members have reported.
#[derive(Default)]
pub(crate) struct MemberLimits {
    /// The longest snapshot that each replica can store.
    pub(crate) areas: BTreeMap<NodeId, u64>,
    /// This replica's window in bytes, and those that its peers have reported.
    pub(crate) window: u64,
    windows: BTreeMap<NodeId, u64>,
    /// Number of comparisons in which this replica has named an area as the leader.
    comparisons: usize,
    /// The last ballot to whose owner this replica's limits were reported.
    reported: Ballot,
}

impl MemberLimits {
    /// Returns the member with the smallest snapshot area and its capacity, which is 0 if none has an area.
    fn smallest_area(&self, acceptor: &Acceptor) -> (NodeId, u64) {
        let members = acceptor.members.all().with(acceptor.me);
        let known = members.iter().filter_map(|node| Some((node, *self.areas.get(&node)?)));
        known.min_by_key(|(_, capacity)| *capacity).unwrap_or((acceptor.me, 0))
    }

    /// Limits this replica to the smallest area and the smallest window of the members, as far as they are known.
    pub(crate) fn apply(&self, acceptor: &Acceptor, quota: &mut Quota, reservation: &mut Reservation) {
        quota.resize(self.smallest_area(acceptor).1);
        let windows = acceptor.members.all().iter().filter_map(|node| self.windows.get(&node).copied());
        reservation.smallest_window = windows.fold(self.window, u64::min);
    }

    pub(super) fn own_area(&self, acceptor: &Acceptor) -> (NodeId, u64) {
        (acceptor.me, self.areas.get(&acceptor.me).copied().unwrap_or(0))
    }

    /// Returns the area that the next comparison names. Every other one is the smallest. The rest take turns, so that
    /// followers learn that a small area has been replaced.
    pub(super) fn next_area(&mut self, acceptor: &Acceptor) -> (NodeId, u64) {
        let number = self.comparisons;
        self.comparisons = number.wrapping_add(1);
        let in_turn = self.areas.iter().nth(number / 2 % self.areas.len().max(1)).filter(|_| number % 2 == 1);
        in_turn.map_or_else(|| self.smallest_area(acceptor), |(node, capacity)| (*node, *capacity))
    }

    /// Reports this replica's area and window to `from` if it owns a new ballot. Its clients could fill a small area
    /// before the first comparison.
    #[inline]
    pub(crate) fn report(&mut self, acceptor: &Acceptor, from: NodeId, out: &mut Outbox) {
        let ballot = acceptor.highest_seen;
        if ballot != self.reported && ballot.node() == from && acceptor.has_state {
            self.reported = ballot;
            let (address, sender, area) = (acceptor.address(), acceptor.me, self.own_area(acceptor));
            let (purpose, window) = (DigestPurpose::Area, self.window);
            DigestFrame { address, sender, slot: Slot(0), digest: 0, purpose, area, window }
                .send(PeerSet::one(from), out);
        }
    }

    /// Notes the area and the window in a member's frame.
    pub(super) fn note(&mut self, acceptor: &Acceptor, frame: &DigestFrame) {
        if let (node, capacity @ 1..) = frame.area
            && node != acceptor.me
        {
            self.areas.insert(node, capacity);
        }
        self.windows.insert(frame.sender, frame.window);
    }
}
