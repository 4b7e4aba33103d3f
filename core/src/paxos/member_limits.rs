//! The snapshot areas and the windows of the members. A replica keeps to the smallest of each.
//!
//! They travel in [`DigestFrame`]s: with each comparison, and once to the owner of each new ballot. The member with
//! the smallest area may be absent, so its peers pass that area on to each replica that names a larger one.
//!
//! A member whose area no running replica has received is presumed to be formatted like this one, on a disk. To wait
//! for its report would stop a group that has a majority. An area below that presumption is stored in the metadata, and
//! replaces it until all members have reported again.

use super::acceptor::Acceptor;
use super::quota::{AreaCapacities, Quota};
use super::space::Reservation;
use super::wire::{DigestFrame, DigestPurpose};
use super::{Ballot, Slot};
use crate::id::{NodeId, PeerSet};
use crate::journal::Layout;
use crate::outbox::Outbox;
use alloc::collections::BTreeMap;

/// The size in bytes of the smallest sectors of a disk.
const SMALL_SECTOR: u64 = 512;
/// The size in bytes of the largest sectors that are presumed. Each piece of a snapshot begins a new one.
const LARGE_SECTOR: u64 = 4096;

/// This replica's limits, and those that the members have reported.
#[derive(Default)]
pub(crate) struct MemberLimits {
    /// The longest snapshot that each replica can store.
    areas: BTreeMap<NodeId, u64>,
    /// The capacity that a member is presumed to have until its area is reported.
    presumed: u64,
    /// The capacity below `presumed` that a member has reported, also to an earlier incarnation.
    pub(crate) stored: Option<u64>,
    /// The peers to which the smallest area has to be passed on.
    uninformed: PeerSet,
    /// This replica's window in bytes, and those that its peers have reported.
    pub(crate) window: u64,
    windows: BTreeMap<NodeId, u64>,
    /// Number of comparisons in which this replica has named an area as the leader.
    comparisons: usize,
    /// The last ballot to whose owner this replica's limits were reported.
    reported: Ballot,
}

impl MemberLimits {
    /// Creates the limits of a replica with this journal and window. `declared` replaces the presumed capacity, unless it is
    /// `u64::MAX`.
    pub(crate) fn new(acceptor: &Acceptor, layout: &Layout, window: u64, declared: u64) -> Self {
        let capacity = |unit| Layout { unit, ..*layout }.area_capacity(acceptor.config.piece_bytes);
        let own = capacity(layout.unit);
        // To presume other disks than its own would cost a uniform group up to most of its quota. On NVM only the format
        // says anything about them: no device takes one whose metadata is shorter than a sector.
        let sector = if layout.unit >= SMALL_SECTOR { layout.unit } else { layout.copy.min(LARGE_SECTOR) };
        let presumed = if declared == u64::MAX { capacity(sector) } else { declared };
        let areas = (own > 0).then_some((acceptor.me, own)).into_iter().collect();
        MemberLimits { areas, presumed, window, ..MemberLimits::default() }
    }

    pub(crate) fn capacities(&self, acceptor: &Acceptor) -> AreaCapacities {
        let reported = self.smallest_area(acceptor).1;
        let is_complete = acceptor.members.all().iter().all(|node| self.areas.contains_key(&node));
        let presumed = if is_complete {
            reported
        } else {
            reported.min(self.presumed).min(self.stored.unwrap_or(u64::MAX))
        };
        AreaCapacities { own: self.own_area(acceptor).1, reported, presumed }
    }

    /// Returns the member with the smallest snapshot area and its capacity, which is 0 if none has an area.
    fn smallest_area(&self, acceptor: &Acceptor) -> (NodeId, u64) {
        let members = acceptor.members.all().with(acceptor.me);
        let known = members.iter().filter_map(|node| Some((node, *self.areas.get(&node)?)));
        known.min_by_key(|(_, capacity)| *capacity).unwrap_or((acceptor.me, 0))
    }

    /// Limits this replica to the smallest area and the smallest window of the members, as far as they are known.
    pub(crate) fn apply(&mut self, acceptor: &Acceptor, quota: &mut Quota, reservation: &mut Reservation) {
        let areas = self.capacities(acceptor);
        self.stored = Some(areas.presumed).filter(|smallest| *smallest < self.presumed.min(areas.own));
        quota.resize(areas);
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
        if ballot != self.reported && ballot.node() == from {
            self.reported = ballot;
            let (own, smallest) = (self.own_area(acceptor), self.smallest_area(acceptor));
            self.send(acceptor, own, PeerSet::one(from), out);
            if smallest.1 < own.1 {
                self.send(acceptor, smallest, PeerSet::one(from), out);
            }
        }
    }

    /// Sends the smallest area to the peers that may lack it, as the frames that were [noted](Self::note) show.
    pub(crate) fn pass_on(&mut self, acceptor: &Acceptor, out: &mut Outbox) {
        let peers = core::mem::take(&mut self.uninformed);
        if !peers.is_empty() {
            self.send(acceptor, self.smallest_area(acceptor), peers, out);
        }
    }

    fn send(&self, acceptor: &Acceptor, area: (NodeId, u64), to: PeerSet, out: &mut Outbox) {
        let (address, sender) = (acceptor.address(), acceptor.me);
        let (purpose, window) = (DigestPurpose::Area, self.window);
        DigestFrame { address, sender, slot: Slot(0), digest: 0, purpose, area, window }.send(to, out);
    }

    /// Notes the area and the window in a member's frame.
    pub(super) fn note(&mut self, acceptor: &Acceptor, frame: &DigestFrame) {
        self.windows.insert(frame.sender, frame.window);
        let (node, capacity @ 1..) = frame.area else { return };
        let before = self.smallest_area(acceptor).1;
        // Members report to the leader. What another peer passes on may be the area of a device that was replaced since.
        let is_current = node == frame.sender || frame.purpose == DigestPurpose::Compare;
        if node != acceptor.me && (is_current || !self.areas.contains_key(&node)) {
            self.areas.insert(node, capacity);
        }
        // Each answer names a smaller area than the frame that caused it, so the exchange ends.
        let smallest = self.smallest_area(acceptor).1;
        if smallest < before && node == frame.sender {
            self.uninformed = acceptor.members.all().without(acceptor.me).without(node);
        } else if smallest < capacity {
            self.uninformed = PeerSet::one(frame.sender);
        }
    }
}
