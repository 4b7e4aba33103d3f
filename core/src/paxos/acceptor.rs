//! The state that every replica has whatever its role: what it promised, what it voted for, and what it knows to be
//! decided. The rules of when an acceptor may vote stand here.
//!
//! A leader is an acceptor too. Its own votes go through the same journal and count only when they are durable, so a
//! leader that restarts has forgotten none of the votes that decided a slot.
//!
//! An acceptor never votes below its promise (I4, checked by `Paxos::admits`). It votes for one value in each slot and
//! ballot, because the first vote stands (I5, `vote`). And it never votes against a value that it has learned to be
//! decided (I3, `is_settled`).

use super::batch;
use super::clocks::GroupClock;
use super::config::Config;
use super::elapsed::Stopwatch;
use super::leader::FRAME_BYTES;
use super::log::{Log, Value};
use super::members::Members;
use super::observe::{Observation, VoteSeen, observe};
use super::storage::AcceptorRecord;
use super::turn::Turn;
use super::wire::{Address, Entry, Filling, Message, Promise};
use super::{Ballot, Slot};
use crate::id::{NodeId, PeerSet};
use crate::input::Start;
use crate::outbox::Outbox;
use crate::time::{Duration, Instant, Now, WallTime};
use crate::{ensures, requires};
use alloc::vec::Vec;
use core::ops::Range;

/// A report of votes with at least this many bytes is not repeated while it may still be on its way.
const LONG_REPORT: usize = 64 << 10;

/// Number of slots by which votes from the region may be further ahead than others.
const REGION_SLACK: u64 = 1 << 16;

/// A long report of votes that was sent.
#[derive(Clone, Copy)]
struct SentPromise {
    ballot: Ballot,
    from: Slot,
    at: Instant,
    /// How long after that a copy may be sent.
    wait: Duration,
}

/// How much of the journal and of the log a vote may take.
#[derive(Clone, Copy)]
pub(crate) enum Allowance {
    /// The proposal came as a message.
    Message,
    /// The proposal was found in the region. The leader may have counted the vote already.
    Region,
}

/// The part of the protocol's state that does not depend on the role, with the parameters that all roles use.
pub(crate) struct Acceptor {
    /// The settings, with the voters of the current configuration.
    pub(crate) config: Config,
    pub(crate) members: Members,
    pub(crate) me: NodeId,
    /// Maximum frame size of the transport in bytes.
    pub(crate) frame_limit: u32,
    /// This node's votes and the decided values, from the first slot that no snapshot covers.
    pub(crate) log: Log,
    /// The highest ballot promised. The promise is sent only when it is durable (I4, I7).
    pub(crate) promised: Ballot,
    /// The highest ballot seen in any message. A new ballot must be above it. It is not durable and restricts no votes:
    /// after a restart, a ballot that is too low is rejected, and the reject reports the higher one.
    pub(crate) highest_seen: Ballot,
    pub(crate) clock: GroupClock,
    /// The time since the applied slots.
    pub(crate) stopwatch: Stopwatch,
    /// Whether the device replaced a lost one. What this node has promised is then unknown, so it only learns (I20).
    pub(crate) amnesiac: bool,
    /// Whether the state machine has a state: the initial one, or that of a snapshot that was read. Without one, this
    /// replica votes and learns, but does not campaign.
    pub(crate) has_state: bool,
    /// The last long report of votes.
    reported: Option<SentPromise>,
    /// An empty vector that is reused for the entries of the next message, sent or received.
    pub(crate) entries: Vec<Entry>,
}

impl Acceptor {
    /// Creates an acceptor that has promised `promised` and knows `log`.
    pub(crate) fn new(config: Config, start: &Start, log: Log, promised: Ballot) -> Self {
        Acceptor {
            me: start.node,
            members: Members::initial(start.cluster, config.voters),
            frame_limit: start.frame_limit,
            log,
            promised,
            highest_seen: promised,
            clock: GroupClock::new(&start.entropy),
            stopwatch: Stopwatch::default(),
            amnesiac: false,
            has_state: true,
            reported: None,
            entries: Vec::new(),
            config,
        }
    }

    /// The cluster, group and configuration that this node's frames name.
    pub(crate) fn address(&self) -> Address {
        Address { cluster: self.members.cluster, group: self.config.group, epoch: self.members.epoch }
    }

    /// Whether `members` are a later configuration of this cluster than the current one.
    pub(crate) fn is_later(&self, members: &Members) -> bool {
        members.cluster == self.members.cluster && members.epoch > self.members.epoch
    }

    /// Makes `members` the current configuration.
    pub(crate) fn set_members(&mut self, members: Members) {
        (self.config.voters, self.log.epoch) = (members.voters, members.epoch);
        // Other ballots that this node has only seen do not bind the next leader, whose ballot may be lower.
        self.highest_seen = self.promised.max(members.ballot);
        self.members = members;
    }

    /// Whether this node is a voter that has all of its promises and votes (I20).
    pub(crate) fn may_vote(&self) -> bool {
        !self.amnesiac && self.config.voters.contains(self.me)
    }

    /// Sends `message` to every member of `to`. This node is left out: its own promises and votes are counted when they
    /// are durable, without a message. The frame names no receiver, so it is encoded once for all.
    pub(crate) fn send(&self, to: PeerSet, message: &Message, out: &mut Outbox) {
        let to = to.without(self.me);
        if !to.is_empty() {
            let frame = message.encode_as(&self.address(), self.me, self.config.newest_version, out);
            out.send(to, message.kind(), self.config.group, frame);
        }
    }

    /// Returns the next hybrid timestamp: higher than every earlier one, and at least the [time](Self::time).
    pub(crate) fn tick(&mut self, now: Now) -> WallTime {
        self.clock.last = WallTime(self.clock.last.0.saturating_add(1)).max(self.time(now));
        self.clock.last
    }

    /// Records the timestamp of a batch, so that later ones get a higher one.
    pub(crate) fn note_time(&mut self, batch: &[u8]) {
        if let Ok(time) = batch::time_of(batch) {
            self.clock.last = self.clock.last.max(time);
        }
    }

    /// Records that `slot` is decided. The caller has one of three proofs (I10): as the leader, it counted a quorum of
    /// votes under its ballot; the leader's commit index covers the slot, and this node's vote there has the leader's
    /// ballot; or a peer sent the value as decided.
    pub(crate) fn decide(&mut self, slot: Slot, value: Value, out: &mut Outbox) {
        let id = value.id;
        out.sometimes(slot > self.log.decided(), "decided-out-of-order");
        self.log.choose(slot, value);
        observe(out, || Observation::Decide { slot, value: id });
    }
}

/// Voting.
impl Acceptor {
    /// Whether this node must not vote for the entry: its slot was discarded behind a snapshot, or is known to be
    /// decided with another value. A vote for a value other than the decided one would be the last record of its slot
    /// in the journal, and recovery would take it for the decided value. It would then serve this value to its clients
    /// and to its peers.
    pub(crate) fn is_settled(&self, entry: &Entry) -> bool {
        entry.slot < self.log.first() || self.log.chosen(entry.slot).is_some_and(|value| value.id != entry.id)
    }

    /// Votes for one entry under `ballot`. Returns the journal position of the vote if it is to be acknowledged, or
    /// `None` if this acceptor does not vote or an earlier acknowledgement is still pending.
    ///
    /// The caller has promised `ballot`, and has checked with `is_settled` that this node may vote in the slot. A
    /// refused vote is not an error: the leader repeats the accept, and this node may have more room by then. Slots are
    /// voted for in any order, so an accept that was lost does not delay those after it.
    pub(crate) fn vote(
        &mut self,
        turn: &mut Turn<'_>,
        ballot: Ballot,
        entry: &Entry,
        allowance: Allowance,
    ) -> Option<u64> {
        requires!("I4", ballot >= self.promised, "a vote under {ballot} while {} is promised", self.promised);
        requires!("I20", !self.amnesiac, "an amnesiac is to vote under {ballot}");
        let slot = entry.slot;
        requires!(
            "I3",
            self.log.chosen(slot).is_none_or(|value| value.id == entry.id),
            "a vote for another value than the decided one in slot {slot}"
        );
        // The accept was repeated. A leader proposes one value for each slot under its ballot (I5), so the earlier vote
        // stands. If it is durable, its acknowledgement may have been lost and is sent again. If not, the first one is
        // still pending. This comes before the checks for room, because an existing vote needs none.
        if let Some(cell) = self.log.get(slot).filter(|cell| cell.ballot == ballot) {
            let is_durable = cell.position <= turn.storage.durable();
            return is_durable.then_some(cell.position);
        }
        // A restart lost the decision of a stop-sign, but not this vote of the next configuration. It may have decided
        // its slot, and the new one would be void.
        if self.log.get(slot).is_some_and(|cell| cell.epoch > self.members.epoch) {
            return None;
        }
        // The log holds a cell for every slot up to the highest vote, so one distant slot could use up the memory.
        // A restart may lower the decided prefix that the leader's limit for the region was based on.
        let slack = if matches!(allowance, Allowance::Region) { REGION_SLACK } else { 0 };
        if slot.0 >= self.log.decided().0 + self.config.votes_ahead() + slack {
            turn.out.sometimes(true, "vote-refused-far-ahead");
            return None;
        }
        let before = self.log.vote_for(slot, entry.id).cloned();
        let again = before.is_some();
        let bytes = (!again).then_some(entry.value.len());
        let has_room = match allowance {
            Allowance::Message => turn.has_room(&self.log, slot, bytes),
            Allowance::Region => turn.has_reserved_room(&self.log, slot, bytes),
        };
        if !has_room {
            turn.out.sometimes(true, "acceptor-without-room");
            return None;
        }
        // If this node leads later, its batches must have later timestamps than this one.
        self.note_time(&entry.value);
        turn.out.sometimes(again, "vote-repeated");
        // The value is copied, because a slice would keep the whole frame in memory.
        let value = before.unwrap_or_else(|| Value { id: entry.id, bytes: self.log.keep(&entry.value) });
        let position = turn.persist(AcceptorRecord::vote(slot, ballot, &value, again), &self.log);
        turn.out.sometimes(slot > self.log.end(), "voted-out-of-order");
        self.log.vote(slot, ballot, value, position);
        ensures!(
            "I4",
            self.promised >= ballot,
            "a vote under {ballot} left the promise at {}",
            self.promised
        );
        Some(position)
    }

    /// This acceptor's votes from `from` on, as a promise reports them (I8). The vote in `from` itself is one of them:
    /// the candidate has not learned a decision there, but this vote may have been part of one.
    pub(crate) fn votes_from(&self, from: Slot) -> Vec<Entry> {
        self.log
            .votes_from(from)
            .filter(|(_, cell)| cell.epoch == self.members.epoch)
            .map(|(slot, cell)| Entry {
                slot,
                ballot: cell.ballot,
                id: cell.vote.id,
                value: cell.vote.bytes.clone(),
            })
            .collect()
    }

    /// Sends a promise with this acceptor's votes from `from` on. If one frame cannot hold all of them, the candidate
    /// requests the rest with another prepare.
    ///
    /// No vote is left out to save space: any of them may be the one that decided its slot (I8).
    ///
    /// The votes are those of this moment, and the promise was made earlier, before it became durable. In between, this
    /// acceptor can have voted only under the promised ballot itself, so what remains is what it had voted for when it
    /// made the promise.
    ///
    /// Returns the slots that the promise covers, if one was sent.
    pub(crate) fn report_votes(
        &mut self,
        turn: &mut Turn<'_>,
        ballot: Ballot,
        from: Slot,
        to: NodeId,
    ) -> Option<Range<Slot>> {
        let out = &mut *turn.out;
        let from = from.max(self.log.first());
        let mut votes = self.votes_from(from);
        // This acceptor has voted under this ballot, so the candidate became leader without this promise.
        if votes.iter().any(|vote| vote.ballot == ballot) {
            out.sometimes(true, "promise-overtaken");
            return None;
        }
        let mut frame = Filling::new(FRAME_BYTES, self.frame_limit);
        let held = votes.iter().take_while(|vote| frame.take(vote.value.len())).count();
        if frame.size() >= LONG_REPORT && !self.may_report(turn.now, ballot, from) {
            out.sometimes(true, "promise-on-its-way");
            return None;
        }
        observe_promise(ballot, from, &votes, out);
        out.sometimes(!votes.is_empty(), "promise-with-votes");
        // This part ends before the next vote and not after its own last one, because it also reports that there are no
        // votes in between.
        let end = votes.get(held).map_or(Slot::END, |next| next.slot);
        votes.truncate(held);
        self.send(PeerSet::one(to), &Message::Promise(Promise { ballot, from, to: end, votes }), out);
        Some(from..end)
    }

    /// Whether a long report of the votes from `from` on may be sent now. The candidate repeats its prepare more often
    /// than a slow link can carry the response, and each copy would delay the next part. The link's speed is unknown,
    /// so the wait doubles with each copy, and halves with each new part.
    fn may_report(&mut self, now: Now, ballot: Ballot, from: Slot) -> bool {
        let (now, config) = (now.monotonic, &self.config);
        let wait = match self.reported {
            Some(last) if (last.ballot, last.from) == (ballot, from) => {
                if now < last.at + last.wait {
                    return false;
                }
                last.wait.times(2)
            }
            last => last.map_or(config.retransmit, |last| last.wait.over(2)),
        };
        let wait = wait.max(config.retransmit).min(config.election_max.times(4));
        self.reported = Some(SentPromise { ballot, from, at: now, wait });
        true
    }

    /// Reports a durable vote to the oracles.
    pub(crate) fn observe_accept(&self, slot: Slot, ballot: Ballot, turn: &mut Turn<'_>) {
        if turn.out.observing()
            && let Some(cell) = self.log.get(slot)
        {
            ensures!(
                "I7",
                cell.position <= turn.storage.durable(),
                "slot {slot} is acknowledged before it is durable"
            );
            ensures!(
                "I4",
                cell.ballot == ballot,
                "slot {slot} is acknowledged under {ballot}, not {}",
                cell.ballot
            );
            let vote = VoteSeen { slot, ballot, value: cell.vote.id };
            observe(turn.out, || Observation::Accept { vote });
        }
    }
}

/// Reports a promise to the oracles, with the same votes that are reported to the candidate.
pub(crate) fn observe_promise(ballot: Ballot, from: Slot, votes: &[Entry], out: &mut Outbox) {
    let seen = |vote: &Entry| VoteSeen { slot: vote.slot, ballot: vote.ballot, value: vote.id };
    observe(out, || Observation::Promise { ballot, from, votes: votes.iter().map(seen).collect() });
}
