//! The leader: phase 2, pipelined and batched ([`propose`]), and the heartbeat rounds that confirm reads
//! ([`heartbeat`]).

mod closing;
mod heartbeat;
mod lease;
mod propose;
mod remote;
mod transfer;
mod upgrade;

use super::acceptor::Acceptor;
use super::batch::{BatchBuilder, stop_sign};
use super::candidate::Candidate;
use super::device_check::DeviceCheck;
use super::gather::Gather;
use super::log::Value;
use super::pace::Pace;
use super::timer::Timer;
use super::turn::Turn;
use super::wire::{Accepted, HeartbeatReply, LeaseGrant, Message};
use super::{Ballot, Slot};
use crate::ensures;
use crate::id::{NodeId, PeerSet};
use crate::time::{Instant, Now};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use closing::ChangePhase;
use lease::{LeaderLease, PeerLease};
pub(crate) use propose::FRAME_BYTES;
use remote::RemoteRing;
use transfer::LeaderTransfer;
use upgrade::PendingUpgrade;

/// The first read round of a term. Its value has no meaning; it starts just below 2^32, so that every longer term
/// exercises rounds that need more than 32 bits. Each peer counts as having confirmed this round from the beginning,
/// so only reads under a lease name it: all others wait for a later one.
const FIRST_ROUND: u64 = u32::MAX as u64 - 8;
/// Maximum number of times that a leader doubles one of its delays.
const MAX_DOUBLINGS: u32 = 6;

/// The state of a leader under one ballot.
pub(crate) struct Leader {
    pub(crate) ballot: Ballot,
    /// When phase 1 ended.
    pub(crate) begun: Instant,
    /// The acceptors whose promises were counted in phase 1. They are reported with each proposal, so that the oracles
    /// can check the phase-1 rule (I6).
    quorum: PeerSet,
    /// The slot of the next proposal.
    next: Slot,
    /// The slot after the open slots of earlier leaders and the barrier. Everything that was decided before this leader's
    /// election is in lower slots, so reads wait until they are applied.
    first_free: Slot,
    has_barrier: bool,
    /// The values for the slots below it that wait for space, each with the acceptors whose votes there were respected.
    inherited: VecDeque<(Slot, Value, PeerSet)>,
    /// The batch that is proposed next.
    open: BatchBuilder,
    /// Whether the open batch is proposed even without commands, because its timestamp is needed.
    needs_timestamp: bool,
    /// Whether a command could not be dated since the last heartbeat.
    pub(crate) lacked_time: bool,
    /// The slots that were proposed in this burst and not sent yet.
    unsent: Vec<Slot>,
    /// The decided prefix when the timer for retransmissions last fired.
    decided_at_retransmit: Slot,
    /// The latest heartbeat round that was started.
    round: u64,
    /// Whether reads wait for a round that has not started.
    needs_round: bool,
    peers: Vec<PeerProgress>,
    pace: Pace,
    device: DeviceCheck,
    /// The decided prefix, and when it last advanced or no proposal was open.
    progress: (Slot, Instant),
    gather: Gather,
    /// When the open batch stops waiting for more commands, if the timer for that is set.
    gathering: Option<Instant>,
    transfer: LeaderTransfer,
    /// Number of transfers in this term that held up clients and did not succeed.
    failed_transfers: u32,
    closing: ChangePhase,
    lease: LeaderLease,
    upgrade: Option<PendingUpgrade>,
}

/// A leader's record of one peer.
struct PeerProgress {
    node: NodeId,
    /// When the leader last received a reply from this peer.
    last_reply: Instant,
    /// The highest heartbeat round that this peer has confirmed.
    round: u64,
    /// The slot after the highest one in which this peer has acknowledged a vote.
    voted: Slot,
    lease: PeerLease,
    /// The latest ring that this peer has offered for one-sided accepts.
    ring: Option<RemoteRing>,
}

/// Why a leader gives up its leadership although no higher ballot was promised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resignation {
    /// Fewer voters than a quorum reply.
    Unreachable,
    /// The links to a quorum carry less than the clients write.
    SlowLinks,
    /// Nothing is decided, and another leader may reach other voters or have more space.
    NoVotes,
    /// The device is slower than those of the other voters, or too slow for a snapshot that they need.
    SlowDevice,
}

/// When a read may be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadPoint {
    /// The heartbeat round that a quorum must confirm, which shows that this node still leads (I16).
    pub(crate) round: u64,
    /// All slots below this one must be applied.
    pub(crate) index: Slot,
}

impl Leader {
    /// Begins the term of a candidate that a quorum has promised its ballot. The new leader proposes again every value
    /// that may have been decided, a no-op for every open slot without a reported value, and another no-op as its own
    /// first slot.
    ///
    /// This leader cannot distinguish a decided value from one that only a minority voted for. Proposing the reported
    /// value again under the new ballot is right in both cases (I6). Without the no-ops for open slots, nothing after
    /// them could be applied (I11). The last no-op, the barrier, gives reads a recent timestamp. It is left out if the
    /// journal is short of space, so that elections do not use up what commands have left.
    ///
    /// The first no-op contains `settings`. In a new group it is in slot 0, so they precede every command.
    pub(crate) fn begin(
        acceptor: &mut Acceptor,
        turn: &mut Turn<'_>,
        mut candidate: Candidate,
        mut settings: Vec<u8>,
    ) -> Self {
        let (now, config) = (turn.now, &acceptor.config);
        let end = candidate.end(&acceptor.log);
        let mut best = core::mem::take(&mut candidate.best);
        let is_stopped =
            best.values().next_back().is_some_and(|(_, value)| stop_sign(&value.bytes).is_some());
        let (ballot, from, promises) = (candidate.ballot, candidate.from, candidate.promises);
        // Each peer gets a full timeout for its first reply before it counts as unresponsive.
        let fresh = |node| PeerProgress {
            node,
            last_reply: now.monotonic,
            round: FIRST_ROUND,
            voted: Slot(0),
            lease: PeerLease::default(),
            ring: None,
        };
        let timers = [(Timer::Heartbeat, config.heartbeat), (Timer::Retransmit, config.retransmit)];
        let mut leader = Leader {
            ballot,
            begun: now.monotonic,
            quorum: promises,
            next: from,
            first_free: end,
            has_barrier: false,
            inherited: VecDeque::new(),
            open: BatchBuilder::new(),
            needs_timestamp: false,
            lacked_time: false,
            unsent: Vec::new(),
            decided_at_retransmit: Slot(0),
            round: FIRST_ROUND,
            needs_round: false,
            peers: config.peers(acceptor.me).iter().map(fresh).collect(),
            // Followers must receive heartbeats in time, so a queue may delay them by half an election timeout at most.
            pace: Pace::new(config.election_min.over(2)),
            device: DeviceCheck::new(now),
            progress: (acceptor.log.decided(), now.monotonic),
            gather: Gather::new(now.monotonic),
            gathering: None,
            failed_transfers: 0,
            closing: ChangePhase::Open { not_before: now.monotonic },
            lease: LeaderLease::default(),
            upgrade: None,
            transfer: LeaderTransfer::None { not_before: now.monotonic },
        };
        let mut slot = from;
        while slot < end {
            if !acceptor.log.is_chosen(slot) {
                let value = match best.remove(&slot) {
                    Some((_, value)) => {
                        turn.out.sometimes(true, "value-adopted");
                        // The value is copied, because a slice would keep the whole frame of the promise in memory.
                        Value { id: value.id, bytes: acceptor.log.keep(&value.bytes) }
                    }
                    None => {
                        // A quorum reported no vote here, and has promised to cast none under a lower ballot. So no
                        // value was or will be decided here under an earlier ballot, and any value is safe (I6).
                        turn.out.sometimes(true, "hole-filled");
                        no_op(acceptor, now, &mut settings)
                    }
                };
                // A value of an earlier leader may have a timestamp ahead of this node's clock, and later batches need later ones.
                acceptor.note_time(&value.bytes);
                // Votes in partial reports were respected as well, so the quorum depends on the slot.
                leader.inherited.push_back((slot, value, candidate.quorum_at(slot)));
            }
            slot = slot.next();
        }
        if is_stopped {
            // This leader only completes the change that its predecessor began. Nothing may follow it (C1).
            leader.closing = ChangePhase::Stopped;
        } else if settings.is_empty() && turn.is_short(&acceptor.log) {
            turn.out.sometimes(true, "no-room-to-lead");
        } else {
            leader.inherited.push_back((end, no_op(acceptor, now, &mut settings), promises));
            leader.first_free = end.next();
            leader.has_barrier = true;
        }
        leader.propose_inherited(acceptor, turn);
        turn.out.sometimes(!leader.inherited.is_empty(), "leader-for-a-part");
        // Requests wait at the other nodes until they can be redirected, and those that do not vote receive no accepts.
        let is_announced = !leader.unsent.is_empty() && acceptor.members.audience() == acceptor.config.voters;
        leader.send_proposals(acceptor, turn);
        if !is_announced {
            leader.begin_round(acceptor, turn);
        }
        for (timer, after) in timers {
            turn.out.timer(timer.id(), Some(now.monotonic + after));
        }
        leader
    }

    /// Whether the slots of this leader's predecessors are decided, and its barrier.
    pub(crate) fn has_caught_up(&self, acceptor: &Acceptor) -> bool {
        acceptor.log.decided() >= self.first_free
    }

    /// Whether slots of earlier leaders are open, and no barrier with a recent timestamp follows them.
    pub(crate) fn lacks_barrier(&self, acceptor: &Acceptor) -> bool {
        // A barrier has no stamp of elapsed time.
        (!self.has_barrier || acceptor.stopwatch.is_running) && !self.has_caught_up(acceptor)
    }

    /// The peers that have not replied recently. One that has not replied in this term has the time of the election as
    /// that of its last reply.
    pub(crate) fn silent(&self, acceptor: &Acceptor, now: Now) -> PeerSet {
        let is_recent = |at| self.begun < at && now.monotonic < at + acceptor.config.election_min;
        self.peers.iter().filter(|peer| !is_recent(peer.last_reply)).map(|peer| peer.node).collect()
    }

    /// When the last reply of a voter arrived, or when this term began if that is later.
    pub(crate) fn last_reply(&self, voter: NodeId) -> Option<Instant> {
        self.peers.iter().find(|peer| peer.node == voter).map(|peer| peer.last_reply)
    }

    /// The values of earlier leaders that are not proposed yet.
    pub(crate) fn inherited(&self) -> impl Iterator<Item = (Slot, &Value)> {
        self.inherited.iter().map(|(slot, value, _)| (*slot, value))
    }

    /// The slot of the next proposal: all slots below it were proposed.
    pub(crate) fn next(&self) -> Slot {
        self.next
    }
}

/// Replies of the other voters.
impl Leader {
    /// Processes an acknowledgement of votes (phase 2b) or of a heartbeat.
    pub(crate) fn on_reply(
        &mut self,
        acceptor: &mut Acceptor,
        turn: &mut Turn<'_>,
        from: NodeId,
        reply: &Message,
    ) {
        // A reply to an earlier term of this node has another ballot. It proves nothing about this term: its votes do
        // not count here (I10), and a higher ballot may have been promised since (I16).
        match *reply {
            Message::Accepted(Accepted { ballot, first, count }) if ballot == self.ballot => {
                // The range is limited to slots of this leader, because a faulty peer may acknowledge up to 2^32 of
                // them.
                let last = first.plus(u64::from(count)).min(self.next);
                let Some(peer) = self.note_reply(acceptor, turn.now, from) else { return };
                peer.voted = peer.voted.max(last);
                let mut slot = first.max(acceptor.log.first());
                while slot < last {
                    self.count_vote(acceptor, turn, from, slot);
                    slot = slot.next();
                }
            }
            Message::HeartbeatReply(HeartbeatReply { ballot, round })
            | Message::LeaseGrant(LeaseGrant { ballot, round, .. })
                if ballot == self.ballot =>
            {
                if acceptor.members.learner == Some(from) {
                    return self.promote(acceptor, turn, from);
                }
                let current = self.round;
                let Some(peer) = self.note_reply(acceptor, turn.now, from) else { return };
                // Only a faulty peer confirms a round that has not begun, and it would confirm every later read with
                // it.
                if round <= current {
                    peer.round = peer.round.max(round);
                }
                self.adjust_pace(acceptor, turn.now);
                if let Message::LeaseGrant(grant) = *reply {
                    self.on_grant(acceptor, turn, from, grant);
                }
            }
            _ => {}
        }
    }

    /// Records that `from` replies, and returns the record of this peer.
    fn note_reply(&mut self, acceptor: &mut Acceptor, now: Now, from: NodeId) -> Option<&mut PeerProgress> {
        let (next, config) = (self.next, &acceptor.config);
        let peer = self.peers.iter_mut().find(|peer| peer.node == from)?;
        let silence = now.monotonic.since(peer.last_reply);
        peer.last_reply = now.monotonic;
        if silence > config.heartbeat.times(3) {
            // The peer may complete a quorum as soon as it has the proposals, so they are retransmitted soon.
            let mut slot = acceptor.log.decided();
            while slot < next {
                if let Some(cell) = acceptor.log.get_mut(slot) {
                    cell.timeout = config.retransmit;
                }
                slot = slot.next();
            }
        }
        Some(peer)
    }

    /// Counts this leader's own vote at `slot`, which is durable now.
    pub(crate) fn on_own_vote(&mut self, acceptor: &mut Acceptor, turn: &mut Turn<'_>, slot: Slot) {
        self.device.voted(turn.now, slot);
        self.count_vote(acceptor, turn, acceptor.me, slot);
    }

    /// Counts a durable vote of `from` for this leader's proposal at `slot`. A quorum of such votes decides the slot:
    /// every later candidate needs a promise of one of these voters, and that promise reports the vote (I6, I8). A vote
    /// under another ballot does not count, even if it is for the same value. This node's own vote need not be among
    /// them.
    fn count_vote(&mut self, acceptor: &mut Acceptor, turn: &mut Turn<'_>, from: NodeId, slot: Slot) {
        let (me, majority) = (acceptor.me, acceptor.config.voters.majority());
        let Some(cell) = acceptor.log.get_mut(slot).filter(|cell| cell.ballot == self.ballot) else { return };
        let is_new = !cell.acks.contains(from);
        cell.acks = cell.acks.with(from);
        // With this node's vote, the others are a quorum now.
        if is_new && from != me && cell.acks.without(me).len() + 1 == majority {
            let took = turn.now.monotonic.since(cell.proposed);
            self.device.others_voted(turn.now, slot, took, cell.acks.contains(me));
        }
        Self::decide_with_quorum(acceptor, turn, slot);
    }

    /// Decides `slot` if a quorum has voted for this leader's proposal, by replies or in their regions.
    #[inline]
    fn decide_with_quorum(acceptor: &mut Acceptor, turn: &mut Turn<'_>, slot: Slot) {
        let (voters, Some(cell)) = (acceptor.config.voters, acceptor.log.get(slot)) else { return };
        let votes = PeerSet(cell.acks.0 | cell.remote.0);
        if votes.len() < voters.majority() || cell.chosen.is_some() {
            return;
        }
        ensures!("I10", votes.and(voters) == votes, "{votes:?} are not all voters");
        // No message announces the decision. The next accept or heartbeat carries it as the commit index, and until
        // then no client waits for a follower.
        let value = cell.vote.clone();
        acceptor.decide(slot, value, turn.out);
    }
}

/// Returns a batch without commands, into which `settings` are moved.
fn no_op(acceptor: &mut Acceptor, now: Now, settings: &mut Vec<u8>) -> Value {
    let (time, mut batch) = (acceptor.tick(now), BatchBuilder::new());
    batch.end_with(&core::mem::take(settings));
    let (id, bytes) = batch.seal(time, |bytes| acceptor.log.keep(bytes));
    Value { id, bytes }
}
