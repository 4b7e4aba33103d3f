//! A follower's side of leases (Gray and Cheriton, 1989), with which reads need no message.
//!
//! ```text
//! leader                              follower
//!    | -- heartbeat ---------------------> |  promises no other ballot for a while
//!    | <------------- lease-grant(clock) -- |
//!    | -- read-index(commit, clock) ------> |  every write acknowledged before `clock` is below `commit`
//! ```
//!
//! Every election needs a promise from a member of the quorum that granted the lease, so there is no other leader while
//! it lasts (I36). Only the rates of the monotonic clocks matter, which [`Config::clock_drift`] bounds. If they differ
//! by more, reads can be stale; agreement never depends on a clock.

use super::acceptor::Acceptor;
use super::config::Config;
use super::protocol::Paxos;
use super::turn::Turn;
use super::wire::{Heartbeat, LeaseGrant, LeaseRelease, ReadIndex};
use super::{Ballot, Slot};
use crate::id::NodeId;
use crate::random::mix;
use crate::time::{Duration, Instant, Now};

/// The lease that this node has granted, and how recent its state is.
pub(crate) struct Grantor {
    started: Instant,
    /// A random number that is added to the clock readings in grants. A reading of another incarnation is then outside
    /// the range of this one, even if the machine's clock has begun again.
    clock_offset: u64,
    /// The ballot and the round of the latest grant.
    granted: (Ballot, u64),
    until: Instant,
    /// When a grant of the previous incarnation has ended at the latest.
    inherited: Instant,
    /// The position from which on the journal holds a promise, once this node follows a leader.
    first_promise: Option<u64>,
    /// The last ballot whose leader has replied to a grant.
    pub(crate) acked_ballot: Ballot,
    /// Once the slots below this one are applied, the state contains every write acknowledged before this time.
    pending: Option<(Slot, Instant)>,
    /// The state contains every write that was acknowledged before this time.
    current_at: Option<Instant>,
}

/// The duration of a grant. It ends before any election timeout, so it does not delay the replacement of a leader.
fn term(config: &Config) -> Duration {
    config.election_min.over(4).times(3)
}

/// Returns when a grant that the previous incarnation of `acceptor` may have made has ended.
///
/// Grants are not durable, and neither are the settings under which they were made. So a node assumes that it made one
/// just before it started, even if it now runs without leases. It cannot have made one if its journal holds no promise
/// ([`Grantor::may_grant`]), or if there is no other voter.
fn inherited_until(started: Instant, acceptor: &Acceptor) -> Instant {
    let has_peers = !acceptor.config.peers(acceptor.me).is_empty();
    if acceptor.promised > Ballot::ZERO && has_peers { started + term(&acceptor.config) } else { started }
}

impl Grantor {
    /// Creates the state of a node that started at `started` and has restored `acceptor`.
    pub(crate) fn new(started: Instant, acceptor: &Acceptor, entropy: &[u8; 32]) -> Self {
        let clock_offset = entropy.iter().fold(0, |sum, byte| mix(sum ^ u64::from(*byte)));
        Grantor {
            started,
            clock_offset,
            granted: (Ballot::ZERO, 0),
            until: started,
            inherited: inherited_until(started, acceptor),
            first_promise: None,
            acked_ballot: Ballot::ZERO,
            pending: None,
            current_at: None,
        }
    }

    /// Whether this node must not promise a new ballot, not even its own.
    pub(crate) fn is_bound(&self, now: Now) -> bool {
        now.monotonic < self.bound_until()
    }

    /// Whether a grant of the previous incarnation may still be valid. No leader can release it.
    pub(crate) fn is_bound_by_restart(&self, now: Instant) -> bool {
        now < self.inherited
    }

    /// When the last grant of this node ends.
    pub(crate) fn bound_until(&self) -> Instant {
        self.until.max(self.inherited)
    }

    /// Whether this node, which follows a leader, grants leases. It begins only when a promise is durable, because the
    /// next incarnation would otherwise find an empty journal and not wait for the end of the grant.
    pub(crate) fn may_grant(&mut self, turn: &Turn<'_>, config: &Config) -> bool {
        config.has_leases()
            && (self.first_promise.is_some() || turn.has_durable_promise())
            && *self.first_promise.get_or_insert(turn.position()) <= turn.storage.durable()
    }

    /// Grants a lease in reply to a heartbeat of the leader that this node follows.
    pub(crate) fn grant(&mut self, now: Now, heartbeat: Heartbeat, config: &Config) -> LeaseGrant {
        let Heartbeat { ballot, round, .. } = heartbeat;
        (self.granted, self.until) = (self.granted.max((ballot, round)), now.monotonic + term(config));
        let clock = now.monotonic.as_nanos().wrapping_add(self.clock_offset);
        LeaseGrant { ballot, round, nanos: term(config).as_nanos(), clock }
    }

    /// Ends the grant, unless the release is older: a leader whose transfer failed has asked for new leases since.
    pub(crate) fn on_release(&mut self, release: LeaseRelease) {
        if self.granted <= (release.ballot, release.round) {
            self.release_all();
        }
    }

    /// Ends the grants of this incarnation.
    pub(crate) fn release_all(&mut self) {
        self.until = self.started;
    }

    /// Whether a read index waits for slots to be applied.
    pub(crate) fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    /// Returns a time before which every acknowledged write is in the state, which has the slots below `applied`.
    pub(crate) fn current_at(&mut self, applied: Slot) -> Option<Instant> {
        let reached = self.pending.take_if(|(commit, _)| *commit <= applied);
        self.current_at = self.current_at.max(reached.map(|(_, at)| at));
        self.current_at
    }
}

impl Paxos {
    /// Processes the leader's reply to a grant.
    pub(crate) fn on_read_index(&mut self, turn: &mut Turn<'_>, from: NodeId, index: ReadIndex) {
        let ReadIndex { ballot, commit, clock } = index;
        let granted = Instant::from_nanos(clock.wrapping_sub(self.grantor.clock_offset));
        if ballot == self.acceptor.promised && (self.grantor.started..=turn.now.monotonic).contains(&granted)
        {
            self.grantor.acked_ballot = ballot;
            // An earlier index is kept. A follower that is always a little behind would never reach the latest one.
            self.grantor.pending.get_or_insert((commit, granted));
            self.advance_commit(turn, from, ballot, commit);
        }
    }
}
