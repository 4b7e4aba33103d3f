//! Plays the other voters of a replica: they propose values to it, elect it, and follow it.

use super::driver::{HOME, LoneReplica, ME, MEDIUM, PEER, config};
use super::machine::HashMachine;
use super::values::{BATCH_OVERHEAD, DrawnRequest, batch, entry};
use seedfast_core::client::Verb;
use seedfast_core::journal::{DeviceOrigin, Options};
use seedfast_core::paxos::wire::{
    Accept, Accepted, Entry, Heartbeat, HeartbeatReply, Learn, Message, PreVoteReply, Prepare, Promise,
};
use seedfast_core::paxos::{Ballot, Config, Slot};
use seedfast_core::{Duration, NodeId, PeerSet};

/// The third voter of a group.
pub(super) const THIRD: NodeId = NodeId(0);
pub(super) const BOTH: &[NodeId] = &[PEER, THIRD];
/// The heartbeat interval, a quarter of `election_max`. It is long, so that timeouts take few turns.
pub(super) const BEAT: Duration = Duration::from_millis(150);

/// Removes the messages of one variant from those that a replica has sent, and returns their bodies.
macro_rules! sent {
    ($lone:expr, $variant:ident) => {{
        let messages = $lone.outputs.sent.extract_if(.., |message| matches!(message, Message::$variant(_)));
        let body = |message| if let Message::$variant(body) = message { Some(body) } else { None };
        messages.filter_map(body).collect::<Vec<_>>()
    }};
}
pub(super) use sent;

pub(super) fn three_voters() -> Config {
    Config { heartbeat: BEAT, retransmit: BEAT, ..config(PeerSet::first(3)) }
}

/// Returns `time` if that edge is to be reached, and a nanosecond less otherwise.
pub(super) fn up_to(time: Duration, is_reached: bool) -> Duration {
    Duration::from_nanos(time.as_nanos() - u64::from(!is_reached))
}

/// Returns a command that makes up a batch of `bytes` bytes.
fn command(bytes: u64) -> DrawnRequest {
    let mut command = DrawnRequest::plain(Verb::Once, 0);
    command.payload.resize(bytes as usize - BATCH_OVERHEAD, 0);
    command
}

/// Returns the value of `bytes` bytes that [`PEER`] proposes in a slot and round. No two have the same timestamp.
pub(super) fn proposal(slot: u64, round: u64, bytes: u64) -> Entry {
    let value = batch((round * 1_000 + slot) as i64, &[command(bytes)], None);
    Entry { ballot: Ballot::new(round, PEER), ..entry(Slot(slot), &value) }
}

impl LoneReplica {
    pub(super) fn started(config: Config, layout: Options) -> Self {
        let mut lone = LoneReplica::new(config, HashMachine::default(), layout, DeviceOrigin::Founding);
        lone.restart();
        lone
    }

    /// Returns the leader of three voters, whose first slot is decided, and its ballot.
    pub(super) fn elected(config: Config) -> (Self, Ballot) {
        let mut lone = LoneReplica::started(config, MEDIUM);
        let ballot = lone.elect(&[]);
        lone.follow(2, BOTH, BOTH);
        (lone, ballot)
    }

    pub(super) fn leads(&self) -> bool {
        self.status().leads.is_some()
    }

    pub(super) fn deliver(&mut self, from: NodeId, message: Message) {
        self.receive_from(from, &message);
        self.settle();
    }

    /// Sends a command that makes up a batch of `bytes` bytes, and leaves the burst open.
    pub(super) fn write(&mut self, bytes: u64) {
        self.request(HOME.group, 0, &command(bytes));
    }

    /// Proposes a value, and returns whether the replica votes for it.
    pub(super) fn propose(&mut self, entry: &Entry, commit: u64) -> bool {
        let accept = Accept { ballot: entry.ballot, commit: Slot(commit), entries: vec![entry.clone()] };
        self.deliver(PEER, Message::Accept(accept));
        !sent!(self, Accepted).is_empty()
    }

    /// Reports one slot as decided, whatever the state of those below it.
    pub(super) fn decide(&mut self, value: &Entry) {
        let entries = vec![entry(value.slot, &value.value)];
        self.deliver(PEER, Message::Learn(Learn { decided: value.slot.next(), entries }));
    }

    pub(super) fn heartbeat(&mut self, ballot: Ballot, round: u64) {
        self.deliver(ballot.node(), Message::Heartbeat(Heartbeat { ballot, round, commit: Slot(0) }));
    }

    /// Requests a promise of a high ballot, and returns it if it is sent.
    pub(super) fn prepare(&mut self, from: u64) -> Option<Promise> {
        self.deliver(THIRD, Message::Prepare(Prepare { ballot: Ballot::new(50, THIRD), from: Slot(from) }));
        sent!(self, Promise).pop()
    }

    /// Returns the ballot of the next pre-vote, if there is one within `beats` heartbeat intervals.
    pub(super) fn await_pre_vote(&mut self, beats: u64) -> Option<Ballot> {
        self.outputs.sent.clear();
        (0..beats).find_map(|_| {
            self.wait(BEAT);
            sent!(self, PreVote).pop().map(|request| request.ballot)
        })
    }

    /// Grants the next pre-vote, and returns its ballot. The peers have promised round 9, so they may report any below.
    pub(super) fn campaign(&mut self) -> Ballot {
        let (ballot, promised) = (Ballot::new(1, ME), Ballot::new(9, PEER));
        let refusal = PreVoteReply { ballot, granted: false, promised, decided: Slot(0) };
        self.deliver(PEER, Message::PreVoteReply(refusal));
        let ballot = self.await_pre_vote(40).expect("a voter without a leader starts a pre-vote");
        assert!(ballot > promised, "a pre-vote is for a ballot below a reported promise");
        for peer in BOTH {
            self.deliver(*peer, Message::PreVoteReply(PreVoteReply { ballot, granted: true, ..refusal }));
        }
        ballot
    }

    /// Sends the part of a promise with those of `votes` that are in `from..to`.
    pub(super) fn report(&mut self, peer: NodeId, ballot: Ballot, [from, to]: [Slot; 2], votes: &[Entry]) {
        let votes = votes.iter().filter(|vote| (from..to).contains(&vote.slot)).cloned().collect();
        self.deliver(peer, Message::Promise(Promise { ballot, from, to, votes }));
    }

    /// Lets two peers promise the next ballot and report `votes`.
    pub(super) fn elect(&mut self, votes: &[Entry]) -> Ballot {
        let ballot = self.campaign();
        BOTH.iter().for_each(|peer| self.report(*peer, ballot, [Slot(0), Slot::END], votes));
        ballot
    }

    /// Removes and returns the proposals so far.
    pub(super) fn proposals(&mut self) -> Vec<Entry> {
        sent!(self, Accept).into_iter().flat_map(|accept| accept.entries).collect()
    }

    /// Lets `voters` vote for `proposals`.
    pub(super) fn acknowledge(&mut self, voters: &[NodeId], proposals: &[Entry]) {
        for &Entry { ballot, slot: first, .. } in proposals {
            voters.iter().for_each(|peer| {
                self.deliver(*peer, Message::Accepted(Accepted { ballot, first, count: 1 }))
            });
        }
    }

    /// Lets one heartbeat interval pass without votes, and returns whether the replica has resigned.
    pub(super) fn resigns(&mut self, responsive: &[NodeId]) -> bool {
        self.follow(1, responsive, &[]);
        !self.leads()
    }

    /// Lets `beats` heartbeat intervals pass, in which the `responsive` peers confirm heartbeats and `voters` vote.
    pub(super) fn follow(&mut self, beats: u64, responsive: &[NodeId], voters: &[NodeId]) {
        for _ in 0..beats {
            self.settle();
            let proposals = self.proposals();
            self.acknowledge(voters, &proposals);
            self.wait(BEAT);
            for Heartbeat { ballot, round, .. } in sent!(self, Heartbeat) {
                let reply = Message::HeartbeatReply(HeartbeatReply { ballot, round });
                responsive.iter().for_each(|peer| self.receive_from(*peer, &reply));
            }
        }
    }
}
