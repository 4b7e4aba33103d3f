//! Heartbeat rounds. They show that this leader still reaches a quorum, which confirms reads, and are the occasion to
//! check whether another node should lead.

use super::{FIRST_ROUND, Leader, MAX_DOUBLINGS, PeerProgress, ReadPoint, Resignation};
use crate::ensures;
use crate::id::NodeId;
use crate::outbox::Outbox;
use crate::paxos::Slot;
use crate::paxos::acceptor::Acceptor;
use crate::paxos::election::Election;
use crate::paxos::observe::{Observation, observe};
use crate::paxos::timer::Timer;
use crate::paxos::turn::Turn;
use crate::paxos::wire::{Heartbeat, Message};
use crate::time::{Duration, Now};

/// A new leader does not know yet how long the others take to vote. Its own device, which has just written the promise,
/// is the best estimate. Otherwise, if every write takes longer than the timeout, each leader would step down before its
/// first votes arrive.
fn own_write_time(acceptor: &Acceptor, turn: &Turn<'_>) -> Duration {
    turn.storage.usual().min(acceptor.config.election_max.times(1 << MAX_DOUBLINGS))
}

/// Heartbeats.
impl Leader {
    /// Starts the next heartbeat round, or returns why this node should not lead any longer.
    ///
    /// A leader that reaches no quorum must step down by itself. Its clients would otherwise wait for it instead of
    /// trying other nodes, and if only its own messages still arrive, they keep the followers from electing another
    /// leader.
    pub(crate) fn on_heartbeat_timer(
        &mut self,
        acceptor: &mut Acceptor,
        turn: &mut Turn<'_>,
        election: &Election,
    ) -> Option<Resignation> {
        let config = &acceptor.config;
        // The order matters if several reasons hold: after `Unreachable` only the usual election timeout keeps this
        // node from campaigning again, and after the others a longer pause (`Election::resigned`). `lacks_votes` also
        // updates the progress for the check after it.
        let reason = if 1 + self.responsive(turn.now, config.election_max) < config.voters.majority() {
            Resignation::Unreachable
        } else if self.has_slow_links(acceptor, turn.now, election.slow_link_terms) {
            Resignation::SlowLinks
        } else if self.lacks_votes(acceptor, turn) {
            Resignation::NoVotes
        } else if self.has_slow_device(acceptor, turn) {
            Resignation::SlowDevice
        } else {
            let heartbeat = config.heartbeat;
            self.begin_round(acceptor, turn);
            turn.out.timer(Timer::Heartbeat.id(), Some(turn.now.monotonic + heartbeat));
            return None;
        };
        let (out, is) = (&mut *turn.out, |other| reason == other);
        out.sometimes(is(Resignation::Unreachable), "leader-without-quorum");
        out.sometimes(is(Resignation::SlowLinks), "leader-with-narrow-links");
        out.sometimes(is(Resignation::NoVotes), "leader-without-votes");
        out.sometimes(is(Resignation::SlowDevice), "leader-with-slow-device");
        Some(reason)
    }

    /// Number of peers that replied within `timeout`. Acknowledgements of votes are replies, too.
    fn responsive(&self, now: Now, timeout: Duration) -> usize {
        self.peers.iter().filter(|peer| now.monotonic < peer.last_reply + timeout).count()
    }

    /// Whether the links to a quorum have been carrying less than the clients write for so long that another leader
    /// should have its turn. The links of all nodes may be as narrow, so this leader waits twice as long after each
    /// term that ended like this.
    fn has_slow_links(&self, acceptor: &Acceptor, now: Now, terms: u32) -> bool {
        let threshold = acceptor.config.election_max.times(4 << terms.min(MAX_DOUBLINGS));
        self.pace.limited_since().is_some_and(|since| since + threshold <= now.monotonic)
    }

    /// Whether proposals have been open for long without a decision while some voter does not respond. Heartbeats are
    /// confirmed without the device, so a peer with a hanging device keeps this leader in office but does not vote.
    /// Voters that this leader cannot reach may form a quorum with another one. If all voters respond, another leader
    /// would have to wait for the same devices, except for this one's.
    fn lacks_votes(&mut self, acceptor: &Acceptor, turn: &Turn<'_>) -> bool {
        let (now, decided, timeout) = (turn.now, acceptor.log.decided(), acceptor.config.election_max);
        if self.open_slot() <= decided || self.progress.0 != decided {
            self.progress = (decided, now.monotonic);
        }
        let own = own_write_time(acceptor, turn);
        // A voter without room needs four syncs for a snapshot, after the write in flight and before that of its vote.
        let threshold = timeout.times(4).max(self.device.usual().max(own).times(8));
        // A journal that an earlier release has filled may never have room for an inherited value.
        let may_be_better = self.responsive(now, timeout) < self.peers.len() || self.next <= decided;
        may_be_better && self.progress.1 + threshold <= now.monotonic
    }

    /// Whether this leader's device is so much slower than those of a quorum that the group is better off with another
    /// leader.
    fn has_slow_device(&mut self, acceptor: &Acceptor, turn: &Turn<'_>) -> bool {
        let config = &acceptor.config;
        if self.peers.is_empty() {
            return false;
        }
        let is_full = turn.storage.is_full(acceptor.log.bytes(), config);
        let patience = match self.device.usual() {
            Duration::ZERO => own_write_time(acceptor, turn).times(8),
            usual => usual.times(4),
        };
        let threshold = config.election_max.times(2).max(patience);
        let is_overdue = turn.storage.is_stalled(turn.now, patience.max(config.heartbeat).over(2));
        let waited = turn.now.monotonic.since(self.progress.1);
        // Without room nothing is proposed, so no late vote would reveal that the device hangs.
        (is_full && turn.storage.is_stalled(turn.now, threshold))
            || self.device.holds_up_voters(waited, is_overdue, threshold, config)
            || self.device.is_too_slow(turn.now, is_full, config)
    }

    /// Records that `peer` needs a snapshot. That matters only if the other voters could form a quorum without this one.
    pub(crate) fn note_snapshot_needed(&mut self, acceptor: &Acceptor, peer: NodeId) {
        let voters = acceptor.config.voters;
        if voters.contains(peer) && voters.len() > voters.majority() {
            self.device.snapshot_needed();
        }
    }

    /// Sends a heartbeat. It confirms every read that arrived before. It need not wait for the round before it, because
    /// a reply confirms all earlier rounds too.
    pub(super) fn begin_round(&mut self, acceptor: &Acceptor, turn: &mut Turn<'_>) {
        self.round += 1;
        self.needs_round = false;
        self.lease.begun(turn.now.monotonic, self.round, &acceptor.config);
        // A group of one has no links, and no peer confirms the round.
        if !self.peers.is_empty() {
            let in_flight = self.bytes_in_flight(acceptor);
            self.pace.begun(turn.now.monotonic, self.round, in_flight);
        }
        let (ballot, round, commit) = (self.ballot, self.round, acceptor.log.decided());
        acceptor.send(
            acceptor.members.audience(),
            &Message::Heartbeat(Heartbeat { ballot, round, commit }),
            turn.out,
        );
    }

    /// Adapts the number of bytes in flight to the links. The round that a quorum has confirmed counts and not that of
    /// the slowest peer, because a single slow link delays no decision.
    pub(super) fn adjust_pace(&mut self, acceptor: &Acceptor, now: Now) {
        // The replies after those of a quorum change nothing.
        if !self.pace.is_measuring() {
            return;
        }
        let config = &acceptor.config;
        let most = u64::from(config.window) * u64::from(config.batch_bytes);
        let (in_flight, confirmed) = (self.bytes_in_flight(acceptor), self.confirmed(acceptor));
        self.pace.confirmed(now.monotonic, confirmed, in_flight, most);
    }
}

/// Reads. A read gets its response once a quorum has confirmed this leader in a round that began after the read
/// arrived, and everything decided before it is applied (Ongaro, section 6.4).
///
/// Votes do not confirm a read: their accepts may have been sent before the read arrived, and another leader may have
/// been elected since. A lease saves the round, but its safety depends on clocks. Without leases a leader that was
/// paused, or whose clock is wrong, cannot serve an outdated state.
impl Leader {
    /// Returns when a read that arrives now may be served.
    pub(crate) fn read_point(&mut self, acceptor: &Acceptor, turn: &mut Turn<'_>) -> ReadPoint {
        // Earlier leaders may have decided slots that this node does not know to be decided yet. All of them lie below
        // `first_free`.
        let index = acceptor.log.decided().max(self.first_free);
        if self.has_lease(acceptor, turn.now) {
            turn.out.sometimes(true, "read-with-lease");
            observe(turn.out, || Observation::Ask { index, ballot: self.ballot, round: 0 });
            return ReadPoint { round: FIRST_ROUND, index };
        }
        let (round, ballot) = (self.round + 1, self.ballot);
        self.needs_round = true;
        // Replies to a round that has begun may have been sent before this read arrived, and before another node was
        // elected.
        ensures!("I16", round > self.round, "a read waits for round {round}, which has begun");
        observe(turn.out, || Observation::Ask { index, ballot, round: round - FIRST_ROUND });
        ReadPoint { round, index }
    }

    /// The highest heartbeat round that a quorum has confirmed, including this node. This node confirms each round by
    /// itself: it still leads, so it has promised no higher ballot.
    pub(crate) fn confirmed(&self, acceptor: &Acceptor) -> u64 {
        let majority = acceptor.config.voters.majority();
        let by_majority =
            |round| 1 + self.peers.iter().filter(|peer| peer.round >= round).count() >= majority;
        let rounds = self.peers.iter().map(|peer| peer.round);
        let alone = if majority == 1 { self.round } else { 0 };
        rounds.fold(alone, |best, round| if round > best && by_majority(round) { round } else { best })
    }

    /// The first heartbeat round that has not begun.
    pub(crate) fn next_round(&self) -> u64 {
        self.round + 1
    }

    /// Whether a peer can have reached the prefix `decided` only under a higher ballot.
    pub(crate) fn is_overtaken(&self, acceptor: &Acceptor, decided: Slot) -> bool {
        decided > self.next && self.has_caught_up(acceptor) && !self.is_finishing()
    }

    /// Reports a read that is served to the oracles.
    pub(crate) fn observe_read(&self, acceptor: &Acceptor, read: ReadPoint, out: &mut Outbox) {
        ensures!("I16", read.index >= self.first_free, "a read was answered before this leader's first slot");
        let confirmed = |peer: &PeerProgress| (peer.round >= read.round).then_some(peer.node);
        observe(out, || Observation::Read {
            index: read.index,
            ballot: self.ballot,
            round: read.round - FIRST_ROUND,
            quorum: self.peers.iter().filter_map(confirmed).chain([acceptor.me]).collect(),
        });
    }
}
