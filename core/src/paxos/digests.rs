//! Replicas compare the digests of their state machines (I15, I51).
//!
//! The leader sends its digest just before a heartbeat. A follower learns of decisions from the leader, so it has not
//! passed that slot yet. When it gets there, it reports its own digest to all members. Each counts the reports itself,
//! because the leader may be the one that is wrong. The sessions are left out, because builds with equal states may word
//! their replies differently.

use super::Slot;
use super::acceptor::Acceptor;
use super::forks::{LogCheck, send_log};
use super::member_limits::MemberLimits;
use super::standing::Standing;
use super::wire::{DigestFrame, DigestPurpose};
use crate::id::{NodeId, PeerSet};
use crate::machine::ChunkedMachine;
use crate::outbox::Outbox;
use alloc::collections::{BTreeMap, VecDeque};

/// Number of heartbeats for each comparison: a second by default.
const HEARTBEATS: u8 = 20;
/// Number of reports that are kept of each member, for replicas that reach their slots late.
const KEPT_REPORTS: usize = 16;

/// The digest that a member had before a slot.
#[derive(Clone, Copy)]
struct DigestReport {
    slot: Slot,
    digest: u64,
    /// Whether it counts towards a majority. Release 0.1.3 does not state where its state came from.
    counts: bool,
}

/// The comparisons of one replica. Methods that return a slot have recorded a report of it, so that a
/// [`tally`](Self::tally) is due.
#[derive(Default)]
pub(crate) struct DigestCheck {
    heartbeats: u8,
    /// A leader's digest at a slot that this replica has yet to reach.
    pending: Option<DigestFrame>,
    /// The latest reports of each member, including this replica.
    reports: BTreeMap<NodeId, VecDeque<DigestReport>>,
    /// The slot at which the latest difference was found. Late reports of earlier slots must not undo it.
    disputed_from: Slot,
    /// The peers that were sent the votes of the majority since this replica's last report.
    informed: PeerSet,
    pub(crate) standing: Standing,
    /// The peers that have asked for a state, for whatever cause, and have reported no digest since.
    pub(crate) stateless: PeerSet,
    /// The peers that have offered a snapshot or named witnesses since an operator's last choice.
    pub(crate) suppliers: PeerSet,
    pub(crate) logs: LogCheck,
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
        // Only the fingerprint of a successor shows that the peers have kept what this leader decides.
        self.logs.watched_since = None;
        self.heartbeats = (self.heartbeats + 1) % HEARTBEATS;
        let peers = acceptor.members.all().without(acceptor.me);
        if self.heartbeats == 0 && acceptor.has_state && !peers.is_empty() {
            let (digest, area, window) = (machine.digest(), limits.next_area(acceptor), limits.window);
            send_log(acceptor, acceptor.log.base()..slot, peers, out);
            DigestFrame { area, window, ..plain_frame(acceptor, DigestPurpose::Compare, slot, digest) }
                .send(peers, out);
            self.report(acceptor, slot, digest, out);
        }
    }

    /// Processes a frame of another member.
    pub(crate) fn receive(
        &mut self,
        acceptor: &Acceptor,
        limits: &mut MemberLimits,
        frame: DigestFrame,
        out: &mut Outbox,
    ) -> Option<Slot> {
        let from = frame.sender;
        if frame.purpose.has_limits() {
            limits.note(acceptor, &frame);
        }
        match frame.purpose {
            DigestPurpose::Equal | DigestPurpose::Different | DigestPurpose::Vote | DigestPurpose::Copy => {
                self.record(&frame);
                return Some(frame.slot);
            }
            // A follower that always lags would never reach the slot of the newest digest.
            DigestPurpose::Compare => {
                self.pending = self.pending.filter(|pending| pending.sender == from).or(Some(frame));
            }
            DigestPurpose::Quarantined => {
                self.discard_reports(from);
                self.standing.note_quarantined(from);
            }
            DigestPurpose::Majority => {
                for sender in PeerSet(frame.window).without(acceptor.me).iter() {
                    self.record(&DigestFrame { sender, purpose: DigestPurpose::Vote, ..frame });
                }
                return Some(frame.slot);
            }
            DigestPurpose::Doubt if acceptor.has_state => {
                let window = self.witnesses(acceptor.me, frame.slot).0;
                let area = (acceptor.me, self.stateless.without(from).0);
                DigestFrame {
                    area,
                    window,
                    ..plain_frame(acceptor, DigestPurpose::Witnesses, frame.slot, 0)
                }
                .send(PeerSet::one(from), out);
            }
            DigestPurpose::Witnesses => {
                self.suppliers = self.suppliers.with(from);
                self.stateless.0 |= frame.area.1;
                self.standing.note_witnesses(from, frame.slot, PeerSet(frame.window));
            }
            _ => {}
        }
        None
    }

    /// Returns the peers that have had this replica's digest at the slot `from` or a later one.
    fn witnesses(&self, me: NodeId, from: Slot) -> PeerSet {
        let is_shared = |theirs: &DigestReport| {
            let mut own = self.reports.get(&me).into_iter().flatten();
            theirs.slot >= from && own.any(|own| (own.slot, own.digest) == (theirs.slot, theirs.digest))
        };
        let agreeing = self.reports.iter().filter(|(_, reports)| reports.iter().any(is_shared));
        PeerSet::from_iter(agreeing.map(|(node, _)| *node)).without(me)
    }

    /// Returns whether the snapshot of `slot` may be fetched from `peer`, and otherwise asks for its witnesses. The dispute
    /// may have ended while this replica was down, and it cannot reach a compared slot without a snapshot.
    pub(crate) fn check_source(
        &self,
        acceptor: &Acceptor,
        peer: NodeId,
        slot: Slot,
        out: &mut Outbox,
    ) -> bool {
        let is_accepted =
            self.standing.accepts(peer, acceptor) || self.standing.witnessed == Some((peer, slot));
        if !is_accepted && acceptor.has_state {
            plain_frame(acceptor, DigestPurpose::Doubt, slot, 0).send(PeerSet::one(peer), out);
        }
        is_accepted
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
    ) -> Option<Slot> {
        let theirs = self.pending.take_if(|pending| pending.slot <= slot)?;
        (theirs.slot == slot && acceptor.has_state).then(|| {
            let (leader, digest) = (PeerSet::one(theirs.sender), machine.digest());
            out.sometimes(true, "digests-compared");
            let purpose =
                if digest == theirs.digest { DigestPurpose::Equal } else { DigestPurpose::Different };
            let (area, window) = (limits.own_area(acceptor), limits.window);
            DigestFrame { sender: acceptor.me, digest, purpose, area, window, ..theirs }.send(leader, out);
            self.record(&theirs);
            self.report(acceptor, slot, digest, out);
            theirs.slot
        })
    }

    /// Reports this replica's digest to all members.
    fn report(&mut self, acceptor: &Acceptor, slot: Slot, digest: u64, out: &mut Outbox) {
        self.informed = PeerSet::EMPTY;
        // An amnesiac may have been filled from the backup of a peer.
        let is_copy = self.standing.is_copy || acceptor.amnesiac;
        let purpose = if is_copy { DigestPurpose::Copy } else { DigestPurpose::Vote };
        self.record(&broadcast(acceptor, purpose, slot, digest, out));
    }

    fn record(&mut self, frame: &DigestFrame) {
        let DigestFrame { sender, slot, digest, purpose, .. } = *frame;
        self.standing.quarantined = self.standing.quarantined.without(sender);
        self.stateless = self.stateless.without(sender);
        let reports = self.reports.entry(sender).or_default();
        // An idle group compares the same slot again and again, and a state can change without a slot.
        let earlier = reports.iter().position(|report| report.slot == slot).and_then(|at| reports.remove(at));
        let has_counted = earlier.is_some_and(|report| report.counts && report.digest == digest);
        reports.push_front(DigestReport {
            slot,
            digest,
            counts: has_counted || purpose == DigestPurpose::Vote,
        });
        reports.truncate(KEPT_REPORTS);
    }

    /// Discards the reports of a member, because they describe a state that it has given up.
    pub(crate) fn discard_reports(&mut self, member: NodeId) {
        self.reports.remove(&member);
    }

    /// Counts the reports of one slot. Returns the members that have the majority's state, if this replica is outvoted.
    pub(crate) fn tally(&mut self, acceptor: &Acceptor, slot: Slot, out: &mut Outbox) -> Option<PeerSet> {
        if slot < self.disputed_from {
            return None;
        }
        let (me, members, voters) = (acceptor.me, acceptor.members.all(), acceptor.members.voters);
        let report_of = |node: NodeId| self.reports.get(&node)?.iter().find(|report| report.slot == slot);
        let select = |is_wanted: &dyn Fn(&DigestReport) -> bool| {
            PeerSet::from_iter(members.iter().filter(|node| report_of(*node).is_some_and(is_wanted)))
        };
        let with = |digest: u64| select(&|report| report.digest == digest);
        let against = |digest: u64| select(&|report| report.digest != digest);
        let counted = select(&|report| report.counts).and(voters);
        // If all voters agree, copies count too. A group in which most states are copies would otherwise never have a
        // majority again.
        let wins = |digest: &u64| {
            with(*digest).and(counted).len() >= voters.majority() || with(*digest).and(voters) == voters
        };
        let majority = voters.iter().filter_map(report_of).map(|report| report.digest).find(wins);
        let own = report_of(me).map(|report| report.digest);
        if let Some(own) = own
            && self.standing.note_comparison(members, with(own).without(me), against(own))
        {
            self.disputed_from = slot;
        }
        match (majority?, own) {
            (majority, None) => self.standing.trust(with(majority), against(majority)),
            (majority, Some(own)) if own == majority => {
                self.standing.confirm();
                self.logs.note_confirmed(slot);
                // A replica that differs may reach only a part of the majority.
                let (purpose, window) = (DigestPurpose::Majority, with(own).and(counted).0);
                let votes = DigestFrame { window, ..plain_frame(acceptor, purpose, slot, own) };
                for peer in against(own).iter().filter(|peer| !self.informed.contains(*peer)) {
                    votes.send(PeerSet::one(peer), out);
                }
                self.informed.0 |= against(own).0;
            }
            (majority, Some(_)) => return Some(with(majority)),
        }
        None
    }
}

/// Decodes a frame of [its kind](DigestFrame::KIND), unless it is not from another member of this group.
pub(crate) fn frame_of_peer(acceptor: &Acceptor, from: NodeId, frame: &[u8]) -> Option<DigestFrame> {
    let frame = DigestFrame::decode(frame).ok()?;
    let (own, theirs) = (acceptor.address(), frame.address);
    let is_peer = acceptor.members.all().without(acceptor.me).iter().any(|member| member == from);
    (is_peer && frame.sender == from && (theirs.cluster, theirs.group) == (own.cluster, own.group))
        .then_some(frame)
}

/// Returns a frame without limits.
pub(crate) fn plain_frame(
    acceptor: &Acceptor,
    purpose: DigestPurpose,
    slot: Slot,
    digest: u64,
) -> DigestFrame {
    let (address, sender) = (acceptor.address(), acceptor.me);
    DigestFrame { address, sender, slot, digest, purpose, area: (sender, 0), window: 0 }
}

/// Sends a frame without limits to all other members, and returns it.
pub(crate) fn broadcast(
    acceptor: &Acceptor,
    purpose: DigestPurpose,
    slot: Slot,
    digest: u64,
    out: &mut Outbox,
) -> DigestFrame {
    let frame = plain_frame(acceptor, purpose, slot, digest);
    let peers = acceptor.members.all().without(acceptor.me);
    if !peers.is_empty() {
        frame.send(peers, out);
    }
    frame
}
