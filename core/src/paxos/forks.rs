//! Detects logs that differ at a decided slot (I54). That takes a voter which has lost votes, as after a disk was reverted.
//!
//! With each comparison of digests, the leader sends a fingerprint of its decided slots. A replica that lacks some of them
//! replies with that of the common ones. Logs that do not overlap can still contradict each other: a leader has proposed
//! every slot that was decided before a quorum confirmed it (I16), so a follower with further slots has another history.
//! A replica behind a trimmed log compares [the terms](super::terms) in the snapshot that it has fetched.

use super::acceptor::Acceptor;
use super::digests::plain_frame;
use super::protocol::{Paxos, Role};
use super::turn::Turn;
use super::versions::WITH_CLOCKS;
use super::wire::{CatchUp, DigestFrame, DigestPurpose};
use super::{Ballot, Slot};
use crate::id::{NodeId, PeerSet};
use crate::outbox::Outbox;
use crate::random::mix;
use crate::time::{Instant, Now};
use core::ops::Range;

/// The comparisons of one replica's log.
#[derive(Default)]
pub(crate) struct LogCheck {
    /// The last peer whose log differed, and when that was found.
    pub(crate) conflict: Option<(NodeId, Instant)>,
    /// Where the own log ended at that conflict, until a majority has confirmed a state from there on. Until then, this
    /// replica may have the only copy of some writes.
    pub(crate) contested_below: Option<Slot>,
    /// Since when this incarnation would have found a conflict in any slot that it holds. Conflicts are not stored, and after
    /// a restart the peers may have trimmed the slots that differ.
    pub(crate) watched_since: Option<Instant>,
    /// The highest slot at which a majority has had the state of this incarnation.
    confirmed: Option<Slot>,
    /// Whether this incarnation has given up a state, unlike one that began in quarantine.
    pub(crate) had_state: bool,
    /// A follower with slots that this leader has not proposed, and the round that would show that no successor has.
    ahead: Option<(NodeId, Ballot, u64)>,
    /// The slot that the log has to reach before a peer with a longer history can be repaired, and vote again.
    pub(crate) fill_to: Option<Slot>,
}

impl LogCheck {
    fn note_conflict(&mut self, acceptor: &Acceptor, now: Now, peer: NodeId) {
        self.conflict = Some((peer, now.monotonic));
        self.contested_below = Some(acceptor.log.decided());
    }

    /// Records that a majority has had this replica's state at `slot`, so that no write below it is only here.
    pub(crate) fn note_confirmed(&mut self, slot: Slot) {
        self.contested_below.take_if(|end| *end <= slot);
        self.confirmed = self.confirmed.max(Some(slot));
    }

    /// Raises the alarm here and at `peer`, whose log differs below `slot`.
    pub(crate) fn report(
        &mut self,
        acceptor: &Acceptor,
        now: Now,
        peer: NodeId,
        slot: Slot,
        out: &mut Outbox,
    ) {
        self.note_conflict(acceptor, now, peer);
        plain_frame(acceptor, DigestPurpose::Conflict, slot, 0).send(PeerSet::one(peer), out);
    }
}

/// Hashes the timestamp and the length of each value. Unlike its id, they are the same in a redacted recording.
fn fingerprint(acceptor: &Acceptor, slots: &Range<Slot>) -> u64 {
    let values = acceptor.log.range(slots.start, slots.end).filter_map(|cell| cell.chosen.as_ref());
    values.fold(0, |hash, value| {
        let time = value.bytes.first_chunk().map_or(0, |time| u64::from_le_bytes(*time));
        mix(hash ^ time) ^ value.bytes.len() as u64
    })
}

/// Sends the fingerprint of decided slots that the log holds.
pub(crate) fn send_log(acceptor: &Acceptor, slots: Range<Slot>, to: PeerSet, out: &mut Outbox) {
    let (area, window) = ((acceptor.me, fingerprint(acceptor, &slots)), slots.start.0);
    DigestFrame { area, window, ..plain_frame(acceptor, DigestPurpose::Log, slots.end, 0) }.send(to, out);
}

impl Paxos {
    /// Processes a member's frame if it is about the logs. Returns whether it shows that this replica is outvoted.
    pub(crate) fn compare_logs(&mut self, now: Now, frame: &DigestFrame, out: &mut Outbox) -> bool {
        let (acceptor, logs, from) = (&self.acceptor, &mut self.digests.logs, frame.sender);
        let (sender, decided) = (PeerSet::one(from), acceptor.log.decided());
        let is_from_leader = self.leader == Some(from);
        match (frame.purpose, &self.role) {
            (DigestPurpose::Log, _) => {
                let theirs = Slot(frame.window)..frame.slot;
                let common = theirs.start.max(acceptor.log.base())..theirs.end.min(decided);
                // What a replica was outvoted for before its restart may lie within its snapshot.
                let hides_nothing = acceptor.has_state || logs.had_state || acceptor.log.base() == Slot(0);
                let covers_log = common.start == acceptor.log.base() && !common.is_empty() && hides_nothing;
                // The sender may have trimmed more slots. Those that a majority has confirmed need no comparison.
                let uncompared_below = if common.is_empty() { decided } else { common.start };
                let covers_rest = logs.confirmed >= Some(uncompared_below);
                if (covers_log || covers_rest) && !matches!(self.role, Role::Leader(_)) {
                    logs.watched_since.get_or_insert(now.monotonic);
                }
                if common == theirs && fingerprint(acceptor, &common) != frame.area.1 {
                    logs.report(acceptor, now, from, frame.slot, out);
                } else if common != theirs && !common.is_empty() {
                    send_log(acceptor, common, sender, out);
                }
                if is_from_leader && decided > theirs.end {
                    plain_frame(acceptor, DigestPurpose::Ahead, decided, 0).send(sender, out);
                }
            }
            (DigestPurpose::Ahead, Role::Leader(leader)) if leader.is_overtaken(acceptor, frame.slot) => {
                logs.ahead = Some((from, leader.ballot, leader.next_round()));
            }
            (DigestPurpose::Conflict | DigestPurpose::Forked, _) => logs.note_conflict(acceptor, now, from),
            _ => {}
        }
        frame.purpose == DigestPurpose::Forked && is_from_leader && acceptor.has_state
    }

    /// Whether `node` was outvoted after logs had differed. Its decided values must not spread then.
    pub(crate) fn has_other_history(&self, node: NodeId) -> bool {
        let standing = &self.digests.standing;
        let is_rejected = if node == self.acceptor.me {
            standing.is_rejected()
        } else {
            standing.quarantined.contains(node)
        };
        is_rejected && self.digests.logs.conflict.is_some()
    }

    /// Records what a peer's request shows about its state.
    pub(crate) fn note_request(&mut self, from: NodeId, request: CatchUp) {
        // An older release reports no digest that would end this.
        let is_stateless = request.stateless && self.versions.of(from) >= Some(WITH_CLOCKS);
        let others = self.digests.stateless.without(from);
        self.digests.stateless = if is_stateless { others.with(from) } else { others };
        if self.has_other_history(from) {
            self.digests.logs.fill_to = Some(request.from);
        }
    }

    /// Proposes the next empty batch towards [`fill_to`](LogCheck::fill_to). No snapshot moves a replica back (I22).
    #[cold]
    pub(crate) fn fill_log(&mut self, turn: &mut Turn<'_>) {
        match &mut self.role {
            Role::Leader(leader)
                if Some(leader.next()) < self.digests.logs.fill_to && !leader.is_finishing() =>
            {
                leader.advance_time(&self.acceptor, turn);
            }
            _ => self.digests.logs.fill_to = None,
        }
    }

    /// Outvotes a follower that is ahead, if a quorum has confirmed this leader since.
    pub(crate) fn refute_follower(&mut self, now: Now, out: &mut Outbox) {
        let (acceptor, logs) = (&self.acceptor, &mut self.digests.logs);
        if let (Some((peer, ballot, round)), Role::Leader(leader)) = (logs.ahead, &self.role)
            && leader.ballot == ballot
            && leader.confirmed(acceptor) >= round
        {
            logs.note_conflict(acceptor, now, peer);
            logs.ahead = None;
            plain_frame(acceptor, DigestPurpose::Forked, leader.next(), 0).send(PeerSet::one(peer), out);
        }
    }
}
