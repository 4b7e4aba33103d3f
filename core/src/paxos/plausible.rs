//! Plausibility checks of received messages. A valid checksum and sender do not guarantee valid contents: without these
//! checks, a faulty or hostile peer could crash every process with one number near 2^64, exhaust its memory with one
//! distant slot, or use up the ballots so that no leader can be elected again.

use super::acceptor::Acceptor;
use super::batch::{BatchCommands, stop_sign};
use super::members::Members;
use super::wire::{
    Accept, Accepted, CatchUp, Entry, Fetch, Heartbeat, HeartbeatReply, Learn, LeaseGrant, LeaseRelease,
    Message, Nominate, PreVote, PreVoteReply, Prepare, Promise, ReadIndex, RegionBroken, RegionOffer, Reject,
    SlowSnapshot, SnapshotOffer, SnapshotPiece, TakeOver, Volunteer,
};
use super::{Ballot, Slot};
use crate::id::NodeId;

/// Maximum distance of a ballot's round above the highest round seen. A correct node adds one for each campaign, so
/// even a replica that was offline for years is not that far behind, and using up all rounds takes 65,536 frames
/// instead of one.
const ROUNDS: u64 = 1 << 40;
/// A replica without election history accepts any round up to this one, because its cluster may be old. Such a
/// replica has seen no ballot yet, or runs on a device that replaced a lost one, whatever that device contains.
const FIRST: u64 = 1 << 55;
/// Upper bound of plausible slots: no log reaches it, and sums of slots and counts do not overflow below it.
const SLOTS: Slot = Slot(3 << 62);

impl Acceptor {
    /// Whether a correct replica `from` can have sent this message to this node. Only the numbers and the values in it
    /// are checked. Old messages and copies pass, because the code of the roles has to handle them anyway.
    #[inline(always)]
    pub(crate) fn is_plausible(&self, from: NodeId, message: &Message) -> bool {
        let is_new = self.amnesiac || self.highest_seen == Ballot::ZERO;
        let highest = self.highest_seen.round().max(if is_new { FIRST } else { 0 });
        // A learner misses elections, and no ballot harms it: it promises none, and starts again from that of the
        // stop-sign when it becomes a voter.
        let known =
            |ballot: Ballot| ballot.round() <= highest + ROUNDS || !self.config.voters.contains(self.me);
        let theirs = |ballot: Ballot| ballot.node() == from && known(ballot);
        // A reply carries the ballot of its request, which is this node's own.
        let own = |ballot: Ballot| ballot.node() == self.me && known(ballot);
        // The promise that a peer reports may be to any present or former voter, or there may be none yet.
        let other = |ballot: Ballot| {
            ballot == Ballot::ZERO || (self.members.was_ever_member(ballot.node()) && known(ballot))
        };
        let within = |slot: Slot| slot <= SLOTS;
        // The round in a heartbeat reply is not checked here: only the leader can compare it with its latest round.
        match message {
            Message::PreVote(PreVote { ballot, decided }) => theirs(*ballot) && within(*decided),
            Message::PreVoteReply(PreVoteReply { ballot, promised, decided, .. }) => {
                own(*ballot) && other(*promised) && within(*decided)
            }
            Message::Prepare(Prepare { ballot, from }) => theirs(*ballot) && within(*from),
            Message::Promise(Promise { ballot, from, votes, .. }) => {
                own(*ballot) && within(*from) && votes.iter().all(is_well_formed)
            }
            Message::Reject(Reject { promised }) => other(*promised),
            Message::Accept(Accept { ballot, commit, entries }) => {
                theirs(*ballot) && within(*commit) && entries.iter().all(is_well_formed)
            }
            Message::Accepted(Accepted { ballot, first, .. }) => own(*ballot) && within(*first),
            Message::Heartbeat(Heartbeat { ballot, commit, .. }) => theirs(*ballot) && within(*commit),
            Message::HeartbeatReply(HeartbeatReply { ballot, .. }) => own(*ballot),
            Message::Nominate(Nominate { ballot }) | Message::SlowSnapshot(SlowSnapshot { ballot, .. }) => {
                theirs(*ballot)
            }
            Message::Volunteer(Volunteer { ballot, .. }) => own(*ballot),
            Message::TakeOver(TakeOver { ballot, commit, .. }) => theirs(*ballot) && within(*commit),
            Message::LeaseGrant(LeaseGrant { ballot, .. }) => own(*ballot),
            Message::LeaseRelease(LeaseRelease { ballot, .. }) => theirs(*ballot),
            Message::ReadIndex(ReadIndex { ballot, commit, .. }) => theirs(*ballot) && within(*commit),
            Message::RegionOffer(RegionOffer { ballot, .. }) => own(*ballot),
            Message::RegionBroken(RegionBroken { ballot, .. }) => theirs(*ballot),
            Message::CatchUp(CatchUp { from, .. }) => within(*from),
            Message::Learn(Learn { decided, entries }) => {
                within(*decided) && entries.iter().all(is_well_formed)
            }
            Message::Snapshot(SnapshotOffer { name, decided, .. }) => within(name.slot) && within(*decided),
            Message::Fetch(Fetch { name, .. }) | Message::Piece(SnapshotPiece { name, .. }) => {
                within(name.slot)
            }
        }
    }
}

impl Acceptor {
    /// Raises the highest round seen by a limited step if a refused message reports a ballot that is too far ahead. Two
    /// forged prepares can bring one voter further ahead than [`ROUNDS`]. If the other nodes ignored its rejects, they
    /// could never lead it again.
    pub(crate) fn raise_highest_seen(&mut self, from: NodeId, message: &Message) {
        let reported = match message {
            Message::PreVote(PreVote { ballot, .. }) if ballot.node() == from => *ballot,
            Message::PreVoteReply(PreVoteReply { promised, .. }) | Message::Reject(Reject { promised }) => {
                *promised
            }
            _ => return,
        };
        if self.config.voters.contains(reported.node()) {
            let step = Ballot::new(self.highest_seen.round().saturating_add(ROUNDS), reported.node());
            self.highest_seen = self.highest_seen.max(step.min(reported));
        }
    }
}

/// Whether the entry holds a well-formed batch. Every replica has to apply it once it is decided. A malformed one has
/// to be refused before any vote for it. Once it is decided, every replica would stop at its slot, and again after each
/// restart.
fn is_well_formed(entry: &Entry) -> bool {
    let begins_after = |members| Members::decode(members).is_ok_and(|next| next.first == entry.slot.next());
    entry.slot <= SLOTS
        && stop_sign(&entry.value).is_none_or(begins_after)
        && BatchCommands::of(&entry.value).is_ok_and(|mut commands| commands.all(|command| command.is_ok()))
}
