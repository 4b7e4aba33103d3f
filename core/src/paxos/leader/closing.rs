//! The leader's side of a change of the members: it finishes its requests, and ends the configuration with a stop-sign.

use super::Leader;
use crate::id::NodeId;
use crate::paxos::Slot;
use crate::paxos::acceptor::Acceptor;
use crate::paxos::batch;
use crate::paxos::log::Value;
use crate::paxos::members::{ChangeRefused, Members};
use crate::paxos::turn::Turn;
use crate::time::{Instant, Now};

/// How far a leader has come with ending its configuration.
pub(super) enum ChangePhase {
    /// No change is in progress, and none begins before this time.
    Open { not_before: Instant },
    /// A majority of the voters that remain has yet to vote in `slot` or above, which is proposed after the request.
    /// Clients are served as usual.
    Confirming { next: Members, slot: Slot, until: Instant },
    /// A change was accepted in this burst. The driver has already admitted the burst's other requests.
    Requested(Members),
    /// The leader accepts no requests, and finishes those that it has.
    Draining { next: Members, until: Instant },
    /// The stop-sign is proposed. Another node may learn first that it is decided, and the next configuration then
    /// executes writes, so this leader must not even serve reads any more (I16).
    Stopped,
}

impl Leader {
    /// Starts the change to the configuration `next`.
    ///
    /// # Errors
    /// Why the change is not safe or not possible now.
    pub(crate) fn change_members(
        &mut self,
        acceptor: &Acceptor,
        now: Now,
        next: Members,
    ) -> Result<(), ChangeRefused> {
        let config = &acceptor.config;
        let is_open = matches!(self.closing, ChangePhase::Open { not_before } if not_before <= now.monotonic);
        if !is_open || self.is_transferring() || !self.has_caught_up(acceptor) {
            return Err(ChangeRefused::Busy);
        }
        // A configuration without a running quorum could not even undo the change.
        let silent = self.silent(acceptor, now);
        if next.voters.len() - next.voters.and(silent).len() < next.voters.majority() {
            let may_reply = now.monotonic < self.begun + config.election_min;
            return Err(if may_reply { ChangeRefused::Busy } else { ChangeRefused::NoQuorum });
        }
        if next.encode().len() > batch::largest_payload(config.batch_bytes) {
            return Err(ChangeRefused::TooLong);
        }
        // The voters that decide the stop-sign are a majority of the next configuration too, with the learner if it is
        // promoted, unless an odd number of voters shrinks. A recent reply is not enough then: its sender may have failed
        // since, or confirm heartbeats while it is too far behind to vote.
        if next.voters.len() < config.voters.len() && next.voters.majority() == config.voters.majority() {
            let until = now.monotonic + config.election_max.times(4);
            self.closing = ChangePhase::Confirming { next, slot: self.next, until };
            self.needs_timestamp = true;
        } else {
            self.closing = ChangePhase::Requested(next);
        }
        Ok(())
    }

    /// Makes the learner a voter, because it has reported that it caught up.
    pub(super) fn promote(&mut self, acceptor: &Acceptor, turn: &mut Turn<'_>, learner: NodeId) {
        // After a refusal, the learner's reply to the next heartbeat causes another attempt.
        let started = self.change_members(acceptor, turn.now, acceptor.members.promoted(learner));
        turn.out.sometimes(started.is_ok(), "learner-promoted");
    }

    /// Ends a burst, after which `reads` reads are waiting: proposes the stop-sign once no request waits here any more.
    /// This term ends with the configuration, and no client is left in doubt then.
    #[cold]
    pub(crate) fn close(&mut self, acceptor: &mut Acceptor, turn: &mut Turn<'_>, reads: usize) {
        let (now, timeout) = (turn.now.monotonic, acceptor.config.election_max);
        if let ChangePhase::Confirming { next, slot, until } = &self.closing {
            let voted = self.peers.iter().filter(|peer| peer.voted > *slot).map(|peer| peer.node);
            if next.voters.and(voted.chain([acceptor.me]).collect()).len() >= next.voters.majority() {
                self.closing = ChangePhase::Requested(next.clone());
            } else if *until <= now {
                self.closing = ChangePhase::Open { not_before: now };
            }
        }
        if let ChangePhase::Requested(next) = &self.closing {
            self.closing = ChangePhase::Draining { next: next.clone(), until: now + timeout.times(4) };
        }
        let ChangePhase::Draining { next, until } = &mut self.closing else { return };
        if self.open.count() == 0 && acceptor.log.decided() >= self.next && reads == 0 {
            (next.first, next.ballot) = (self.next.next(), self.ballot);
            let (id, bytes) = batch::seal_stop_sign(acceptor.tick(turn.now), &next.encode());
            if turn.has_room(&acceptor.log, self.next, Some(bytes.len())) {
                (self.closing, self.needs_timestamp) = (ChangePhase::Stopped, false);
                self.propose(acceptor, turn, self.next, Value { id, bytes: bytes.into() }, self.quorum);
                return self.send_proposals(acceptor, turn);
            }
        }
        // A journal that stays full must not keep this leader from serving reads.
        if *until <= now {
            self.closing = ChangePhase::Open { not_before: now + timeout.times(4) };
        }
    }
}
