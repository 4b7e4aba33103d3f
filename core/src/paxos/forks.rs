//! Detects logs that differ at a decided slot (I54). That takes a voter which has lost votes, as after a disk was reverted.
//!
//! With each comparison of digests, the leader sends a fingerprint of its decided slots. A replica that lacks some of them
//! replies with that of the common ones. Logs that do not overlap can still contradict each other: a leader has proposed
//! every slot that was decided before a quorum confirmed it (I16), so a follower with further slots has another history.

use super::acceptor::Acceptor;
use super::digests::plain_frame;
use super::protocol::{Paxos, Role};
use super::wire::{DigestFrame, DigestPurpose};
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
    /// A follower with slots that this leader has not proposed, and the round that would show that no successor has.
    ahead: Option<(NodeId, Ballot, u64)>,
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
                if common == theirs && fingerprint(acceptor, &common) != frame.area.1 {
                    logs.conflict = Some((from, now.monotonic));
                    plain_frame(acceptor, DigestPurpose::Conflict, frame.slot, 0).send(sender, out);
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
            (DigestPurpose::Conflict | DigestPurpose::Forked, _) => {
                logs.conflict = Some((from, now.monotonic))
            }
            _ => {}
        }
        frame.purpose == DigestPurpose::Forked && is_from_leader && acceptor.has_state
    }

    /// Outvotes a follower that is ahead, if a quorum has confirmed this leader since.
    pub(crate) fn refute_follower(&mut self, now: Now, out: &mut Outbox) {
        let (acceptor, logs) = (&self.acceptor, &mut self.digests.logs);
        if let (Some((peer, ballot, round)), Role::Leader(leader)) = (logs.ahead, &self.role)
            && leader.ballot == ballot
            && leader.confirmed(acceptor) >= round
        {
            *logs = LogCheck { conflict: Some((peer, now.monotonic)), ahead: None };
            plain_frame(acceptor, DigestPurpose::Forked, leader.next(), 0).send(PeerSet::one(peer), out);
        }
    }
}
