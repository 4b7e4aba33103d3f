//! The leader's side of leases; [`grantor`](crate::paxos::grantor) has the followers' side and the argument.

use super::Leader;
use crate::id::{NodeId, PeerSet};
use crate::paxos::acceptor::Acceptor;
use crate::paxos::config::Config;
use crate::paxos::turn::Turn;
use crate::paxos::wire::{LeaseGrant, LeaseRelease, Message, ReadIndex};
use crate::time::{Duration, Instant, Now};
use alloc::collections::VecDeque;

/// For how long a leader does without leases after two clocks have differed by more than the bound.
const SUSPENSION: Duration = Duration::from_secs(60);
/// The time over which the rates of two clocks are compared. It is long beside a round trip, which limits the accuracy.
const COMPARISON: Duration = Duration::from_secs(2);
/// A peer's clock that advances by more than this many nanoseconds at once is that of another incarnation.
const RESTARTED: u64 = 1 << 48;

/// What a leader needs to judge grants.
#[derive(Default)]
pub(super) struct LeaderLease {
    /// Recent heartbeat rounds and when they began. Grants for earlier rounds do not count.
    rounds: VecDeque<(u64, Instant)>,
    suspended_until: Instant,
}

/// The grant of one peer.
#[derive(Default)]
pub(super) struct PeerLease {
    /// The peer promises no other ballot before this time on the leader's clock.
    until: Instant,
    /// A time on the leader's clock, and a later reading of the peer's clock.
    reference: Option<(Instant, u64)>,
}

impl LeaderLease {
    /// Records that a round begins. Rounds that follow closely count as begun with the earlier one, which only shortens
    /// their leases.
    pub(super) fn begun(&mut self, now: Instant, round: u64, config: &Config) {
        if config.has_leases()
            && self.rounds.back().is_none_or(|(_, at)| *at + config.heartbeat.over(2) <= now)
        {
            // No grant lasts longer than `election_min`, so one for an older round would have expired already.
            self.rounds.retain(|(_, at)| now < *at + config.election_min);
            self.rounds.push_back((round, now));
        }
    }
}

impl Leader {
    /// Whether no other node can have been elected by `now` (I36). This node counts as long as it leads.
    #[inline]
    pub(crate) fn has_lease(&self, acceptor: &Acceptor, now: Now) -> bool {
        let granted = || self.peers.iter().filter(|peer| now.monotonic < peer.lease.until).count();
        acceptor.config.has_leases()
            && self.lease.suspended_until <= now.monotonic
            && !self.is_finishing()
            && 1 + granted() >= acceptor.config.voters.majority()
    }

    /// Counts a peer's grant, and sends it the index up to which it must apply the log to serve reads itself.
    pub(super) fn on_grant(
        &mut self,
        acceptor: &Acceptor,
        turn: &mut Turn<'_>,
        from: NodeId,
        grant: LeaseGrant,
    ) {
        let LeaseGrant { ballot, round, nanos, clock } = grant;
        let (now, config) = (turn.now.monotonic, &acceptor.config);
        let begun = self.lease.rounds.iter().rev().find(|(first, _)| (*first..=self.round).contains(&round));
        let peer = self.peers.iter_mut().find(|peer| peer.node == from);
        let (Some(&(_, sent)), Some(peer)) = (begun, peer.map(|peer| &mut peer.lease)) else { return };
        // The peer's time began when the heartbeat arrived. The reply may have been delayed for any time since, so the
        // lease counts from when the heartbeat was sent.
        let granted = Duration::from_nanos(nanos).min(config.election_min);
        peer.until = peer.until.max(sent + config.on_other_clock(granted));
        // Both readings of the peer's clock lie between `since` and now. If they are further apart than that, leases
        // end sooner there than this node assumes.
        let compared = peer.reference.map(|(since, earlier)| (now.since(since), clock.wrapping_sub(earlier)));
        // Readings of two incarnations have different origins, and say nothing about the rate.
        let compared = compared.filter(|(_, theirs)| *theirs < RESTARTED);
        if compared.is_some_and(|(ours, theirs)| config.on_other_clock(Duration::from_nanos(theirs)) > ours) {
            turn.out.sometimes(true, "leases-suspended");
            self.lease.suspended_until = now + SUSPENSION;
        }
        if compared.is_none_or(|(ours, _)| ours >= COMPARISON) {
            peer.reference = Some((sent, clock));
        }
        // Until its first slot is decided, this leader may lack writes that its predecessors acknowledged.
        let commit = acceptor.log.decided();
        if self.has_lease(acceptor, turn.now) && commit >= self.first_free {
            acceptor.send(
                PeerSet::one(from),
                &Message::ReadIndex(ReadIndex { ballot, commit, clock }),
                turn.out,
            );
        }
    }

    /// Gives up the leases of all rounds so far, so that a successor need not wait for their end. A leader that uses
    /// no leases does so too, because its followers may grant them.
    pub(crate) fn release_lease(&mut self, acceptor: &Acceptor, turn: &mut Turn<'_>) {
        // A grant for one of these rounds may still be in flight, and must not begin a lease again.
        self.lease.rounds.clear();
        self.peers.iter_mut().for_each(|peer| peer.lease.until = Instant::ZERO);
        let release = Message::LeaseRelease(LeaseRelease { ballot: self.ballot, round: self.round });
        acceptor.send(acceptor.config.voters, &release, turn.out);
    }
}
