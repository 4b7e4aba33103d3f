//! The follower: it promises ballots, votes for the proposals of the leader, and confirms its heartbeats. A promise or
//! a vote is sent only when it is durable (I7).

use super::acceptor::Allowance;
use super::protocol::Paxos;
use super::region::Deferred;
use super::storage::PendingReply;
use super::turn::Turn;
use super::wire::{Accept, CatchUp, Entry, Heartbeat, HeartbeatReply, Message, Prepare, Reject};
use super::{Ballot, Slot};
use crate::id::{NodeId, PeerSet};
use crate::{ensures, requires};

/// Consecutive slots whose votes are acknowledged with one message.
struct SlotRun {
    first: Slot,
    count: u32,
    /// The journal position up to which records must be durable before the acknowledgement is sent.
    position: u64,
}

impl Paxos {
    /// Processes a prepare (phase 1a; "Paxos Made Simple", section 2.2): promises `ballot` unless a higher one was
    /// promised. The promise covers all slots at once: `slot` only says from which slot on the candidate needs the
    /// votes of this node.
    ///
    /// The promise must be durable before it is sent (I7). If a power loss could undo it, this node might vote for the
    /// former leader again. That leader could then decide a value that no promise has reported to the candidate.
    pub(crate) fn on_prepare(&mut self, turn: &mut Turn<'_>, from: NodeId, prepare: Prepare) {
        let Prepare { ballot, from: slot } = prepare;
        if !self.admits(turn, from, ballot) {
            return;
        }
        // The leader may be serving reads with this node's lease (I36). The candidate repeats its prepare.
        if ballot > self.acceptor.promised && self.grantor.is_bound(turn.now) {
            return turn.out.sometimes(true, "prepare-during-lease");
        }
        if self.must_close_region(ballot) {
            return self.defer(Deferred::Message(from, Message::Prepare(prepare)));
        }
        // An equal ballot is a repeated prepare, a request for the next part of a long report, or another attempt of a
        // candidate whose campaign timed out. The journal already holds this promise, so it costs no write.
        if ballot > self.acceptor.promised {
            self.note_take_over(turn);
            self.promise(turn, ballot);
        }
        let promised = self.acceptor.promised;
        ensures!("I4", promised == ballot, "a promise for {ballot} while {promised} is promised");
        // A candidate that holds this node's promise gets a limited time to finish phase 1, in which each of its prepares
        // defers this node's own campaign. Once the ballot has a leader, a late copy of its prepare defers nothing.
        if self.leader.is_none() {
            let waits = self.election.wait.note_prepare(turn.now.monotonic, &self.acceptor.config, ballot);
            turn.out.sometimes(!waits, "candidate-given-up");
            if waits {
                self.election.last_contact = Some(turn.now.monotonic);
            }
        }
        // The candidate repeats its prepare while this device is busy. One pending reply is sufficient, and one for
        // each copy would use memory without bound (I18).
        let is_same = |reply: &PendingReply| match *reply {
            PendingReply::Promise { ballot: asked, from: at, .. } => (asked, at) == (ballot, slot),
            _ => false,
        };
        if turn.holds(is_same) {
            turn.out.sometimes(true, "prepare-repeated");
            return;
        }
        // The promise also reports this node's votes, and nothing is reported that a crash could undo (I7). It
        // therefore waits for every record appended so far, and not only for its own.
        let position = turn.position();
        self.reply_when_durable(turn, position, PendingReply::Promise { ballot, from: slot, to: from });
    }

    /// Processes an accept (phase 2a): votes for its entries unless a higher ballot was promised.
    ///
    /// An entry for which this node does not vote is not rejected. The leader sends it again until it is decided, or
    /// receives the decided value if this node has one.
    pub(crate) fn on_accept(&mut self, turn: &mut Turn<'_>, from: NodeId, accept: &Accept) {
        if !self.admits(turn, from, accept.ballot) {
            return;
        }
        if self.must_close_region(accept.ballot) {
            return self.defer_leader(turn, from, accept.commit, Message::Accept(accept.clone()));
        }
        let Accept { ballot, commit, ref entries } = *accept;
        // A quorum has promised this ballot, although its prepare may not have reached this node. Its first accept or
        // heartbeat therefore counts as a prepare, and the promise is recorded before the votes.
        self.follow(turn, from, ballot);
        self.note_accept();
        // Earlier slots are closed first, so that they leave their space to these.
        self.decide_votes(turn, ballot, commit);
        let settled = self.vote_for_all(turn, ballot, entries, Allowance::Message);
        self.advance_commit(turn, from, ballot, commit);
        // Acceptors that hold the decided value do not vote for this one, so the proposal may never reach a quorum.
        // Send the leader the decided value, or offer it a snapshot. The reply to the first such slot also contains the
        // decided values after it.
        if let Some(slot) = settled {
            turn.out.sometimes(true, "proposal-for-decided-slot");
            self.on_catch_up(turn, from, CatchUp { from: slot, stateless: false, messages: 1 });
        }
    }

    /// Votes for proposals of `ballot`, which is promised, and acknowledges the votes. Returns the first slot that is settled.
    pub(crate) fn vote_for_all(
        &mut self,
        turn: &mut Turn<'_>,
        ballot: Ballot,
        entries: &[Entry],
        allowance: Allowance,
    ) -> Option<Slot> {
        let from = ballot.node();
        let mut settled = None;
        let mut run: Option<SlotRun> = None;
        for entry in entries {
            let slot = entry.slot;
            // The leader may lack a value that was decided before its election. The caller sends it.
            if self.acceptor.is_settled(entry) {
                settled = settled.or(Some(slot));
                continue;
            }
            // A slot without a new vote leaves a gap, which ends the run: an acknowledgement that covered it would
            // count as a vote (I10).
            let Some(position) = self.acceptor.vote(turn, ballot, entry, allowance) else { continue };
            // Votes that are already durable are acknowledged immediately, so they are not combined with new ones,
            // which have to wait for the journal.
            let is_durable = |position| position <= turn.storage.durable();
            match &mut run {
                Some(run)
                    if run.first.plus(run.count.into()) == slot
                        && is_durable(run.position) == is_durable(position) =>
                {
                    run.count += 1;
                    run.position = run.position.max(position);
                }
                _ => {
                    if let Some(done) = run.replace(SlotRun { first: slot, count: 1, position }) {
                        self.acknowledge(turn, from, ballot, &done);
                    }
                }
            }
        }
        if let Some(done) = run {
            self.acknowledge(turn, from, ballot, &done);
        }
        settled
    }

    /// Acknowledges the votes of `run` as soon as they are durable. `Acceptor::vote` returns no position while an
    /// earlier acknowledgement of the slot is pending. A leader that repeats its accepts to a slow device therefore
    /// does not add a reply each time.
    fn acknowledge(&mut self, turn: &mut Turn<'_>, to: NodeId, ballot: Ballot, run: &SlotRun) {
        let &SlotRun { first, count, position } = run;
        // Whether an acknowledgement of a slot in `run` is already waiting for the journal.
        let is_same = |reply: &PendingReply| match *reply {
            PendingReply::Accepted { ballot: under, first: other, count: length, .. } => {
                under == ballot && other < first.plus(count.into()) && first < other.plus(length.into())
            }
            _ => false,
        };
        requires!(
            "I7",
            position <= turn.storage.durable() || !turn.holds(is_same),
            "the acknowledgement of slot {first} under {ballot} is pending twice"
        );
        self.reply_when_durable(turn, position, PendingReply::Accepted { ballot, first, count, to });
    }

    /// Returns whether a message from a candidate or leader is processed. If this node has promised a higher ballot, it
    /// rejects the message and reports that ballot to the sender.
    ///
    /// Safety needs only the refusal (I4). The reply makes a leader that was succeeded step down at once, and lets a
    /// candidate choose a ballot that is high enough.
    fn admits(&mut self, turn: &mut Turn<'_>, from: NodeId, ballot: Ballot) -> bool {
        let acceptor = &mut self.acceptor;
        acceptor.highest_seen = acceptor.highest_seen.max(ballot);
        if ballot < acceptor.promised {
            acceptor.send(
                PeerSet::one(from),
                &Message::Reject(Reject { promised: acceptor.promised }),
                turn.out,
            );
            return false;
        }
        true
    }

    /// Follows `from` as the leader of `ballot`, which is not lower than the promised ballot.
    ///
    /// The first accept or heartbeat under a ballot shows that a quorum has promised it, so this node promises it too.
    /// If it has done so before, it can only have a pre-vote to cancel: the ballot is that of another node (I9), and
    /// this node gave up leadership or a campaign when it promised it.
    fn follow(&mut self, turn: &mut Turn<'_>, from: NodeId, ballot: Ballot) {
        let promised = self.acceptor.promised;
        requires!("I4", ballot >= promised, "following {ballot} while {promised} is promised");
        if ballot > promised {
            self.promise(turn, ballot);
        } else {
            self.cancel_pre_vote(turn);
        }
        self.leader = Some(from);
        self.election.last_contact = Some(turn.now.monotonic);
        self.election.leader_found(None);
    }

    /// Processes a heartbeat: follows the leader, applies its commit index, and confirms its read round.
    ///
    /// The reply does not wait until this node's promise of the ballot is durable, although linearizable reads rest on
    /// it. A confirmed round has to show only that no higher ballot was elected before the read arrived. That election
    /// would have needed durable promises of a quorum, and each quorum has a member in common with the nodes that
    /// confirm this round. That member would know the higher ballot, even after a restart, and reject the heartbeat.
    /// What this node forgets of the lower ballot in a crash does not matter: the read's index is already fixed.
    pub(crate) fn on_heartbeat(&mut self, turn: &mut Turn<'_>, from: NodeId, heartbeat: Heartbeat) {
        let Heartbeat { ballot, round, commit } = heartbeat;
        if !self.admits(turn, from, ballot) {
            return;
        }
        if self.must_close_region(ballot) {
            return self.defer_leader(turn, from, commit, Message::Heartbeat(heartbeat));
        }
        self.follow(turn, from, ballot);
        self.advance_commit(turn, from, ballot, commit);
        if self.grantor.may_grant(turn, &self.acceptor.config) {
            let grant = self.grantor.grant(turn.now, heartbeat, &self.acceptor.config);
            self.acceptor.send(PeerSet::one(from), &Message::LeaseGrant(grant), turn.out);
        }
        // A grant is also a reply, but not to a leader whose build is older than leases.
        if self.grantor.acked_ballot != ballot {
            self.acceptor.send(
                PeerSet::one(from),
                &Message::HeartbeatReply(HeartbeatReply { ballot, round }),
                turn.out,
            );
        }
    }
}
