//! Planned changes of the leader: on an operator's request, away from a node that is drained or too slow at snapshots, or
//! to a node with a higher priority. This is the successor's side; `leader/transfer.rs` has that of the leader.
//!
//! ```text
//! leader                          successor                       other voters
//!    | -- nominate ------------------> | -- pre-vote ------------------> |
//!    | <----------------- volunteer -- | <------------ pre-vote-reply -- |
//!    | finishes its open requests      |                                 |
//!    | -- take-over -----------------> | -- prepare (to all) ----------> |
//! ```
//!
//! Safety depends on none of this: the successor runs an ordinary phase 1, which any node may start at any time. The
//! steps before it only make sure that no client notices, and that a healthy leader does not give way to a node that
//! cannot lead (I34).

use super::Ballot;
use super::config::Config;
use super::protocol::{Paxos, Role};
use super::timer::Timer;
use super::turn::Turn;
use super::wire::{Message, Nominate, PreVote, PreVoteReply, SlowSnapshot, TakeOver, Volunteer};
use crate::id::{NodeId, PeerSet};
use crate::time::{Instant, Now};

/// For how long a node does not claim leadership because of its priority after it took over, in multiples of
/// `election_max`. The time doubles with each takeover: a preferred node that loses its leadership again and again has
/// a bad device or bad links.
const CLAIM_DELAY: u64 = 8;
/// Maximum number of times that this delay doubles.
const MAX_DOUBLINGS: u32 = 8;
/// How many times as fast as its leader a node must write snapshots to take over. Under sustained overload every replica
/// is without room for a part of each snapshot, and a successor with the same device would gain nothing.
const FASTER: u64 = 4;

/// What an operator has set for this incarnation of a replica, and its part in a planned change of the leader.
#[derive(Default)]
pub(crate) struct Steering {
    /// A leader hands over to a volunteer whose priority is higher than its own.
    pub(crate) priority: u8,
    /// Since when this node is to lead only if no other one can.
    pub(crate) drained_since: Option<Instant>,
    check: Option<QuorumCheck>,
    /// Number of times that this node took over since its priority was set.
    takeovers: u32,
    /// This node does not volunteer without a nomination before this time.
    claims_from: Instant,
    /// Whether a leader has just handed over, so that the next one is expected at any moment.
    pub(crate) expects_leader: bool,
}

/// A check whether this node reaches a quorum. A node that reaches only the leader would depose it in vain.
struct QuorumCheck {
    /// The ballot in the pre-vote that was sent. Refusals count too, because the voters still follow their leader.
    ballot: Ballot,
    reached: PeerSet,
    /// When the result is too old to act on.
    until: Instant,
}

impl Steering {
    /// Sets this node's priority. The operator knows more than the earlier takeovers show, so they no longer count.
    pub(crate) fn set_priority(&mut self, priority: u8) {
        (self.priority, self.takeovers, self.claims_from) = (priority, 0, Instant::ZERO);
    }

    /// Lets requests wait for the next leader for a while, so that they can be redirected to it and need not fail.
    pub(crate) fn expect_leader(&mut self, turn: &mut Turn<'_>, config: &Config) {
        self.expects_leader = true;
        turn.out.timer(Timer::Transfer.id(), Some(turn.now.monotonic + config.election_max));
    }

    fn reaches_quorum(&self, now: Now, config: &Config) -> bool {
        let majority = config.voters.majority();
        self.check
            .as_ref()
            .is_some_and(|check| now.monotonic < check.until && check.reached.len() >= majority)
    }
}

impl Paxos {
    /// Whether this node follows the leader of `ballot`, and could take its place.
    fn can_take_over(&mut self, turn: &mut Turn<'_>, ballot: Ballot) -> bool {
        let follows =
            matches!(self.role, Role::Follower) && self.leader.is_some() && ballot == self.acceptor.promised;
        follows && self.steering.drained_since.is_none() && self.may_campaign(turn)
    }

    /// Processes a leader's question whether this node can lead. A node that cannot does not reply.
    pub(crate) fn on_nominate(&mut self, turn: &mut Turn<'_>, nominate: Nominate) {
        if self.can_take_over(turn, nominate.ballot) {
            self.check_quorum(turn);
        }
    }

    /// Processes the nomination of a leader whose clients wait for its snapshot. Only a node that would do better replies.
    pub(crate) fn on_slow_snapshot(&mut self, turn: &mut Turn<'_>, slow: SlowSnapshot) {
        let is_faster = turn.storage.snapshot_time.longest(turn.now).as_nanos() <= slow.nanos / FASTER;
        if is_faster && !turn.storage.is_full(self.acceptor.log.bytes(), &self.acceptor.config) {
            self.on_nominate(turn, Nominate { ballot: slow.ballot });
        }
    }

    /// Volunteers without a nomination if this node has a priority. Only the leader can compare it with its own.
    pub(crate) fn claim_leadership(&mut self, turn: &mut Turn<'_>) {
        let is_due = self.steering.priority > 0 && self.steering.claims_from <= turn.now.monotonic;
        if is_due && self.can_take_over(turn, self.acceptor.promised) {
            self.check_quorum(turn);
        }
    }

    fn check_quorum(&mut self, turn: &mut Turn<'_>) {
        let (ballot, acceptor) = (self.next_ballot(), &self.acceptor);
        let (now, config) = (turn.now.monotonic, &acceptor.config);
        // The leader repeats its nomination sooner than distant voters reply, so a recent check continues. It must stay
        // valid while the leader finishes its requests, which may take up to `election_max`.
        let is_recent =
            |check: &QuorumCheck| check.ballot == ballot && now + config.election_max < check.until;
        if !self.steering.check.as_ref().is_some_and(is_recent) {
            let (reached, until) = (PeerSet::one(acceptor.me), now + config.election_max.times(2));
            self.steering.check = Some(QuorumCheck { ballot, reached, until });
        }
        let pre_vote = Message::PreVote(PreVote { ballot, decided: acceptor.log.decided() });
        acceptor.send(config.voters, &pre_vote, turn.out);
    }

    /// Counts a voter that this node reaches, and volunteers once they are a quorum.
    pub(crate) fn count_reached(&mut self, turn: &mut Turn<'_>, from: NodeId, reply: PreVoteReply) {
        let (acceptor, steering) = (&self.acceptor, &mut self.steering);
        let Some(check) = steering.check.as_mut().filter(|check| check.ballot == reply.ballot) else {
            return;
        };
        // Clients would have to wait while a successor that is far behind catches up.
        if reply.decided > acceptor.log.decided().plus(acceptor.config.window.into()) {
            steering.check = None;
            return;
        }
        check.reached = check.reached.with(from);
        if let Some(leader) = self.leader
            && steering.drained_since.is_none()
            && steering.reaches_quorum(turn.now, &acceptor.config)
        {
            // The leader waits for `election_max` at least. The last quarter remains for this node's prepare to arrive.
            let expires = (turn.now.monotonic + acceptor.config.election_max.over(4).times(3)).as_nanos();
            let volunteer = Volunteer { ballot: acceptor.promised, priority: steering.priority, expires };
            acceptor.send(PeerSet::one(leader), &Message::Volunteer(volunteer), turn.out);
        }
    }

    /// Campaigns at once, because the leader has finished its requests. The voters would refuse a pre-vote, and the
    /// quorum check has taken its place.
    pub(crate) fn on_take_over(&mut self, turn: &mut Turn<'_>, from: NodeId, take_over: TakeOver) {
        // A late message belongs to a transfer that the leader has given up. It serves clients again by now.
        if take_over.expires <= turn.now.monotonic.as_nanos()
            || !self.steering.reaches_quorum(turn.now, &self.acceptor.config)
            || self.grantor.is_bound(turn.now)
            || !self.can_take_over(turn, take_over.ballot)
        {
            return turn.out.sometimes(true, "take-over-ignored");
        }
        // Phase 1 would otherwise report the last values, and this node would propose them again.
        self.advance_commit(turn, from, take_over.ballot, take_over.commit);
        let (steering, config) = (&mut self.steering, &self.acceptor.config);
        let delay = config.election_max.times(CLAIM_DELAY << steering.takeovers.min(MAX_DOUBLINGS));
        (steering.check, steering.claims_from) = (None, turn.now.monotonic + delay);
        steering.takeovers = steering.takeovers.saturating_add(1);
        steering.expect_leader(turn, config);
        turn.out.sometimes(true, "took-over");
        self.campaign(turn, self.next_ballot());
    }

    /// Lets requests wait if a prepare arrives although the leader is alive. Only its successor campaigns then, and
    /// will lead in a moment.
    pub(crate) fn note_take_over(&mut self, turn: &mut Turn<'_>) {
        let config = &self.acceptor.config;
        let is_recent = |at| turn.now.monotonic < at + config.election_min;
        if self.leader.is_some() && self.election.last_contact.is_some_and(is_recent) {
            self.steering.expect_leader(turn, config);
        }
    }

    /// Whether new requests should wait outside the replica, because leadership is changing as planned.
    pub(crate) fn holds_requests(&self) -> bool {
        match &self.role {
            // Until a leader's settings are applied, it would have to reject the commands that need them.
            Role::Leader(leader) => leader.is_finishing() || self.versions.current < self.versions.usable(),
            _ => self.steering.expects_leader && self.leader.is_none(),
        }
    }
}
