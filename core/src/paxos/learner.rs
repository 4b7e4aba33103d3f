//! The learner: it records decided values, requests missing ones from peers, and sends them to peers that lag behind.
//!
//! Usually no value is sent twice: a follower has voted for it, and the commit index shows that it was decided. Only
//! values that it missed, or for which it voted under another ballot, are requested.

use super::config::Config;
use super::log::Value;
use super::protocol::{Paxos, Role};
use super::storage::AcceptorRecord;
use super::timer::Timer;
use super::turn::Turn;
use super::wire::{CatchUp, Entry, Filling, Learn, Message};
use super::{Ballot, Slot, ValueId};
use crate::id::{NodeId, PeerSet};
use crate::requires;
use crate::time::{Duration, Instant, Now};
use alloc::vec::Vec;

/// Target size in bytes of the values in a learn message.
const LEARN_BYTES: usize = 256 << 10;
/// Maximum number of slots in a learn message.
const LEARN_SLOTS: usize = 512;
/// Maximum number of learn messages in response to one request: 20 MB/s over a link with a round trip of 100 ms. A
/// replica that learns more slowly than clients write would never vote again.
const MAX_MESSAGES: u8 = 8;

/// The requests for decided values that this replica lacks.
///
/// A response that is overdue may be lost or only late, and copies of late values would make a slow link slower. So
/// each peer is asked less and less often while it does not respond. The others are asked meanwhile: the wait for a
/// peer that is down or cut off must not delay the request to one that can be reached (I30).
pub(crate) struct Repair {
    /// The highest decided prefix that a peer has reported.
    reported: Slot,
    /// The peer that last reported a decided prefix above this replica's own.
    source: Option<NodeId>,
    /// The peer that sent the last requested values. It is asked again, because the leader may not receive requests.
    responder: Option<NodeId>,
    /// Whether the timer that requests missing slots is set.
    is_armed: bool,
    /// The peers that were asked and have not sent values since.
    backoffs: Vec<PeerBackoff>,
    /// The ballot that was promised when these were asked.
    ballot: Ballot,
    /// Number of messages that the next request asks for.
    messages: u8,
    /// Number of messages that the last request asked for and that have not arrived.
    awaited: u8,
    /// When the last request was sent, or a message of its response arrived.
    active: Instant,
    /// How long after that a message is expected at the latest, judging by the last ones.
    timeout: Duration,
    /// When the response is overdue.
    overdue: Instant,
    /// The decided prefix that a learner has to reach to become a voter, and by when.
    pub(super) goal: (Slot, Instant),
}

/// A peer that was asked for values and has not sent any since.
struct PeerBackoff {
    peer: NodeId,
    /// When it was first asked.
    since: Instant,
    /// The time between the last request to it and the next one.
    delay: Duration,
    /// When it may be asked again.
    until: Instant,
}

impl Repair {
    /// Creates the state of a replica that lacks nothing as far as it knows.
    pub(crate) fn new(decided: Slot, config: &Config) -> Self {
        Repair {
            reported: decided,
            source: None,
            responder: None,
            is_armed: false,
            backoffs: Vec::new(),
            ballot: Ballot::ZERO,
            messages: 1,
            awaited: 0,
            active: Instant::ZERO,
            timeout: config.retransmit,
            overdue: Instant::ZERO,
            goal: (Slot::END, Instant::ZERO),
        }
    }

    /// The highest decided prefix that a peer has reported.
    pub(crate) fn reported(&self) -> Slot {
        self.reported
    }

    /// Whether the response to a request may still arrive.
    pub(crate) fn is_awaiting(&self, now: Now) -> bool {
        self.awaited > 0 && now.monotonic < self.overdue
    }

    /// Begins to wait for the next of `messages` messages.
    fn expect(&mut self, now: Now, messages: u8) {
        (self.active, self.overdue, self.awaited) = (now.monotonic, now.monotonic + self.timeout, messages);
    }

    /// Returns when `peer` may be asked again.
    fn available(&self, peer: NodeId) -> Instant {
        self.backoffs
            .iter()
            .find(|backoff| backoff.peer == peer)
            .map_or(Instant::ZERO, |backoff| backoff.until)
    }

    fn end_backoff(&mut self, peer: NodeId) -> Option<PeerBackoff> {
        let index = self.backoffs.iter().position(|backoff| backoff.peer == peer)?;
        Some(self.backoffs.swap_remove(index))
    }

    /// Records a request to `peer`.
    fn asked(&mut self, now: Now, peer: NodeId, config: &Config) {
        self.expect(now, self.messages);
        let now = now.monotonic;
        // Nothing shows that any other peer than the last one that responded can be reached at all.
        if self.responder != Some(peer) {
            self.overdue = self.overdue.min(now + config.election_min);
        }
        let (since, delay) = match self.end_backoff(peer) {
            Some(last) => (last.since, last.delay.times(2).min(config.election_max.times(4))),
            None => (now, self.timeout),
        };
        self.backoffs.push(PeerBackoff { peer, since, delay, until: now + delay });
    }

    /// Records that `peer` offered a snapshot instead of values. The next request goes to another peer, whose log may
    /// reach further back, or whose snapshot may arrive sooner.
    pub(crate) fn offered(&mut self, now: Now, peer: NodeId, config: &Config) {
        self.awaited = 0;
        self.end_backoff(peer);
        let (since, delay) = (now.monotonic, config.retransmit);
        self.backoffs.push(PeerBackoff { peer, since, delay, until: since + delay });
    }

    /// Records that a response is overdue. Less is requested next, because the link may be slow.
    fn late(&mut self) {
        (self.awaited, self.messages, self.responder) = (0, (self.messages / 2).max(1), None);
    }

    /// Records that values arrived from `peer`. Returns whether the next ones may be requested, because the response is
    /// complete.
    fn arrived(&mut self, now: Now, peer: NodeId, config: &Config) -> bool {
        self.responder = Some(peer);
        let asked = self.end_backoff(peer).map(|backoff| backoff.since);
        // A peer may also send values without a request (`Paxos::on_accept`).
        if self.awaited > 0 || asked.is_some() {
            // This may be the response to the first of several requests or to the last one. The estimate assumes the
            // first and grows in limited steps, so that it adapts to a slow link but hardly to a partition.
            let gap = now.monotonic.since(asked.unwrap_or(self.active));
            let timeout = gap.times(2).clamp(self.timeout.over(2), self.timeout.times(4));
            self.timeout = timeout.max(config.retransmit).min(config.election_max.times(4));
            self.expect(now, self.awaited.saturating_sub(1));
            if self.awaited == 0 {
                // The time between two messages of one response shows what the link carries. A heartbeat must not wait
                // for long behind a response.
                let is_narrow = self.messages > 1 && gap.times(self.messages.into()) > config.heartbeat;
                self.messages =
                    if is_narrow { self.messages / 2 } else { (self.messages * 2).min(MAX_MESSAGES) };
            }
        }
        self.awaited == 0
    }
}

impl Paxos {
    /// Processes the commit index of the leader of `ballot`: every slot below `commit` is decided. This node's own vote
    /// is certain to be the decided value only where it has the same ballot, because a leader proposes one value per
    /// slot (I5, I10). Other values must be learned.
    ///
    /// For example, only this node voted for x, and the next leader decided y in the same slot. Its commit index
    /// arrives before y does. If this node took its vote for the decided value, it would apply x while all others apply
    /// y (I1). Nor does a missing vote mean that the slot is a no-op: its accept was lost.
    ///
    /// The vote need not be durable on this node: those of a quorum are. If a restart loses the vote, it loses this
    /// decision too, because no record of the journal states a decided prefix before the values below it were written.
    pub(crate) fn advance_commit(&mut self, turn: &mut Turn<'_>, from: NodeId, ballot: Ballot, commit: Slot) {
        let promised = self.acceptor.promised;
        requires!("I10", ballot == promised, "a commit under {ballot} while {promised} is promised");
        self.decide_votes(turn, ballot, commit);
        self.note_region_commit(commit);
        self.note_commit(turn, from, commit);
    }

    /// Extends the decided prefix over this node's votes under `ballot`, up to the commit index of that leader.
    pub(crate) fn decide_votes(&mut self, turn: &mut Turn<'_>, ballot: Ballot, commit: Slot) {
        let acceptor = &mut self.acceptor;
        // A vote under a lower ballot may be for a value that was never decided, so it ends the prefix that this node
        // knows.
        while acceptor.log.decided() < commit {
            let slot = acceptor.log.decided();
            let Some(cell) = acceptor.log.get(slot).filter(|cell| cell.ballot == ballot) else { break };
            let value = cell.vote.clone();
            acceptor.decide(slot, value, turn.out);
        }
    }

    /// Records that `from` reported every slot below `commit` as decided. If this node does not reach that slot soon,
    /// it requests the missing values. `from` receives the first requests if this node follows no leader.
    pub(crate) fn note_commit(&mut self, turn: &mut Turn<'_>, from: NodeId, commit: Slot) {
        let (repair, acceptor) = (&mut self.repair, &self.acceptor);
        repair.reported = repair.reported.max(commit);
        if commit > acceptor.log.decided() {
            repair.source = Some(from);
            if !repair.is_armed {
                repair.is_armed = true;
                // The values are usually on their way already: the commit index is sent with later proposals.
                let soon = turn.now.monotonic + acceptor.config.retransmit.over(2);
                turn.out.timer(Timer::Repair.id(), Some(soon));
            }
        }
    }

    /// Requests the decided values that this node lacks. The timer is set again until it has them, because requests and
    /// replies may be lost (I19).
    pub(crate) fn on_repair_timer(&mut self, turn: &mut Turn<'_>) {
        let (repair, acceptor) = (&mut self.repair, &self.acceptor);
        repair.is_armed = false;
        let (decided, config) = (acceptor.log.decided(), &acceptor.config);
        if acceptor.members.retired.contains(acceptor.me) {
            return;
        }
        if decided >= repair.reported {
            return;
        }
        repair.is_armed = true;
        turn.out.timer(Timer::Repair.id(), Some(turn.now.monotonic + config.retransmit));
        if repair.is_awaiting(turn.now) {
            return;
        }
        if repair.awaited > 0 {
            repair.late();
        }
        // After an election, other peers may be reachable than before, and the new leader may need this node's votes.
        if core::mem::replace(&mut repair.ballot, acceptor.promised) != acceptor.promised {
            repair.backoffs.clear();
        }
        // The leader is the first to learn that a slot is decided, so it is the first choice.
        let leader = self.leader.filter(|leader| *leader != acceptor.me);
        let source = repair.responder.or(leader).or(repair.source);
        // Requests to the leader may be lost for good although its messages arrive. Other peers have the values too.
        let other = config.peers(acceptor.me).iter().min_by_key(|peer| repair.available(*peer));
        let is_available = |peer: &NodeId| repair.available(*peer) <= turn.now.monotonic;
        if let Some(peer) = source.into_iter().chain(other).find(is_available) {
            self.request_catch_up(turn, peer);
        }
    }

    /// Requests what this replica lacks from `source`.
    pub(crate) fn request_catch_up(&mut self, turn: &mut Turn<'_>, source: NodeId) {
        turn.out.sometimes(true, "catch-up-requested");
        self.repair.asked(turn.now, source, &self.acceptor.config);
        self.acceptor.send(PeerSet::one(source), &self.catch_up(self.repair.messages), turn.out);
    }

    /// Returns the request for what this replica lacks: decided values in at most `messages` messages, or a snapshot if
    /// it has no state.
    ///
    /// Without a state, every snapshot from the base of the log on is useful, because the log continues it. A
    /// quarantine may need a later one.
    pub(crate) fn catch_up(&self, messages: u8) -> Message {
        let (log, has_state) = (&self.acceptor.log, self.acceptor.has_state);
        let from = if has_state { log.decided() } else { log.base().max(self.digests.standing.repair_from) };
        Message::CatchUp(CatchUp { from, stateless: !has_state, messages })
    }

    /// Processes a peer's request for decided values. Every node that has them replies, not only the leader. If the
    /// requested slots are no longer in the log, this node offers its snapshot. A node that has none of the values does
    /// not reply, and the requester tries other peers. Values for which this node has only voted are not sent, because
    /// another value may be decided there.
    ///
    /// The response has at most `messages` messages.
    pub(crate) fn on_catch_up(&mut self, turn: &mut Turn<'_>, from: NodeId, request: CatchUp) {
        let CatchUp { from: slot, stateless, messages } = request;
        let acceptor = &self.acceptor;
        if self.has_other_history(acceptor.me) {
            return;
        }
        if stateless || slot < acceptor.log.first() {
            // The snapshot has to cover the first missing slot. A peer without a state can use any snapshot that its
            // log continues.
            let least = if stateless { slot } else { slot.next() };
            turn.effects.tasks.offer_snapshot = Some((from, least));
            if let Role::Leader(leader) = &mut self.role {
                leader.note_snapshot_needed(acceptor, from);
            }
            return;
        }
        let decided = acceptor.log.decided();
        let mut at = slot;
        for _ in 0..messages.min(MAX_MESSAGES) {
            let (mut frame, mut entries) = (Filling::new(LEARN_BYTES, acceptor.frame_limit), Vec::new());
            while at < decided && entries.len() < LEARN_SLOTS {
                let Some(value) = acceptor.log.chosen(at).filter(|value| frame.take(value.bytes.len()))
                else {
                    break;
                };
                // A decided value stays the same under every ballot, so the receiver needs none.
                let (id, value) = (value.id, value.bytes.clone());
                entries.push(Entry { slot: at, ballot: Ballot::ZERO, id, value });
                at = at.next();
            }
            if entries.is_empty() {
                break;
            }
            acceptor.send(PeerSet::one(from), &Message::Learn(Learn { decided, entries }), turn.out);
        }
        if at >= decided {
            turn.effects.tasks.supplied = Some(from);
        }
    }

    /// Processes decided values from a peer.
    ///
    /// They are appended to this node's journal although a quorum of others holds them. Every record also stores the
    /// decided prefix, and recovery takes the last vote or learned value of each slot below that prefix for the decided
    /// one (I3). Without the learned value it would find an outvoted vote of this node there, or nothing.
    pub(crate) fn on_learn(&mut self, turn: &mut Turn<'_>, from: NodeId, learn: &Learn) {
        let Learn { decided, ref entries } = *learn;
        let before = self.acceptor.log.decided();
        let (mut is_full, mut has_learned) = (false, false);
        let most =
            before.plus(self.acceptor.config.votes_ahead() + u64::from(MAX_MESSAGES) * LEARN_SLOTS as u64);
        for entry in entries {
            let slot = entry.slot;
            if slot < self.acceptor.log.first() || self.acceptor.log.is_chosen(slot) {
                continue;
            }
            // This node requests values from its decided prefix on, so a correct peer sends none this far ahead.
            // Ignore them: a distant slot would allocate memory for all slots before it.
            if slot >= most {
                break;
            }
            // This must happen before the slot is decided here. Requests wait for slots and not for values, so this
            // leader's clients would receive the results of the other batch (I14).
            if self.is_superseded(slot, entry.id) {
                turn.out.sometimes(true, "leader-learned-other-value");
                self.step_down(turn);
            }
            requires!(
                "I14",
                !self.is_superseded(slot, entry.id),
                "a leader treats another leader's value in slot {slot} as its own"
            );
            let acceptor = &mut self.acceptor;
            let vote = acceptor.log.vote_for(slot, entry.id).cloned();
            let value = match vote {
                // The value is already in memory and in the journal.
                Some(value) => value,
                None if !turn.has_room(&acceptor.log, slot, Some(entry.value.len())) => {
                    turn.out.sometimes(true, "learner-without-room");
                    is_full = slot == acceptor.log.decided();
                    break;
                }
                None => {
                    let value = Value { id: entry.id, bytes: acceptor.log.keep(&entry.value) };
                    turn.persist(AcceptorRecord::Learned(slot, value.clone()), &acceptor.log);
                    value
                }
            };
            acceptor.note_time(&value.bytes);
            turn.out.sometimes(true, "value-learned");
            has_learned = true;
            acceptor.decide(slot, value, turn.out);
        }
        self.note_commit(turn, from, decided);
        let reached = self.acceptor.log.decided();
        // This message has overtaken an earlier one of its response, which then completes it. Otherwise the next request
        // would wait for a timeout, and this node might learn more slowly than clients write (I33).
        if has_learned && reached == before && self.repair.awaited > 1 {
            self.repair.awaited -= 1;
        }
        let is_complete = reached > before && self.repair.arrived(turn.now, from, &self.acceptor.config);
        // A snapshot of a later slot needs no space in the ring.
        if is_full {
            let ask = Message::CatchUp(CatchUp { from: reached.next(), stateless: true, messages: 1 });
            return self.acceptor.send(PeerSet::one(from), &ask, turn.out);
        }
        // The next values are requested at once only after progress. A copy of an earlier reply would otherwise start a
        // second exchange, which transfers the same values again. Without progress, the repair timer repeats the
        // request.
        if reached > before && reached >= decided {
            self.repair.awaited = 0;
            self.repair.backoffs.clear();
        } else if is_complete {
            self.request_catch_up(turn, from);
        }
    }

    /// Whether a decided value shows that another node leads by now: under this leader's own ballot, only its own
    /// proposal can be decided in a slot. This leader's clients must not receive the result of another client's
    /// command. If the decided value is the one that this leader proposed, the results belong to its clients, whichever
    /// leader decided it.
    fn is_superseded(&self, slot: Slot, decided: ValueId) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let own = self.acceptor.log.get(slot).filter(|cell| cell.ballot == leader.ballot);
        own.is_none_or(|cell| cell.vote.id != decided)
    }
}
