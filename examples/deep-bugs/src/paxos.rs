//! A register store on Multi-Paxos. A read takes a slot, like a write. Node `n` owns the ballots that are `n` modulo 3.

use crate::clients::{BenchRequest, BenchResponse};
use crate::gated_log::GatedLog;
use seedfast_boundary::{Duration, Input, NodeId, PeerSet, Start, TimerId};
use seedfast_protocol::{PaxosSpecification, PaxosStep, PaxosVote};
use seedfast_typed::{Context, ReplyTo, TypedProcess};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Default, PartialEq)]
pub enum PaxosBug {
    #[default]
    None,
    /// A promise for an earlier ballot of the proposer counts (luohaha/MyPaxos#18).
    StalePromise,
    /// A promise is sent before it is durable (NodeDB-Lab/nodedb#161).
    VolatilePromise,
    /// A ballot is used before it is durable, and again after a crash (Telcoin-Association/telcoin-network#934).
    ReusedBallot,
    /// The leader's commit index also decides votes of other ballots (atomix/copycat#265).
    CommitAnyBallot,
    /// A client still waits for its slot when the node leads again (lerna-stack/akka-entity-replication#156).
    StaleWaiter,
}

pub const BUGS: [(&str, PaxosBug); 5] = [
    ("stale-promise", PaxosBug::StalePromise),
    ("volatile-promise", PaxosBug::VolatilePromise),
    ("reused-ballot", PaxosBug::ReusedBallot),
    ("commit-any-ballot", PaxosBug::CommitAnyBallot),
    ("stale-waiter", PaxosBug::StaleWaiter),
];

const ELECTION: TimerId = TimerId(0);
const TICK: TimerId = TimerId(1);

/// A key with its new value, or a no-op.
type Decree = Option<(u16, u64)>;
/// The ballot and the decree of the last vote in each slot.
type SynodVotes = BTreeMap<usize, (u64, Decree)>;
type SynodStep = PaxosStep<u64, Decree>;
pub type SynodSpecification = PaxosSpecification<u64, Decree>;

#[derive(Debug, Serialize, Deserialize)]
pub enum SynodMessage {
    Prepare { ballot: u64, first: usize },
    Promise { ballot: u64, first: usize, votes: SynodVotes },
    Accept { ballot: u64, slot: usize, decree: Decree },
    Accepted { ballot: u64, slot: usize },
    Rejected { ballot: u64 },
    Heartbeat { ballot: u64, commit: usize },
    Fetch { first: usize },
    Decided { first: usize, decrees: Vec<Decree> },
}

/// Reports the step that a message announces, when the message leaves.
fn announce(message: &SynodMessage, cx: &mut Context<SmallPaxos>) {
    match *message {
        SynodMessage::Prepare { ballot, first } => {
            cx.step(|| SynodStep::Prepares { ballot, slots: first as u64..u64::MAX });
        }
        SynodMessage::Promise { ballot, first, ref votes } => {
            cx.step(|| SynodStep::Promises { ballot, slots: first as u64..u64::MAX, votes: listed(votes) });
        }
        SynodMessage::Accepted { ballot, slot } => cx.step(|| SynodStep::Votes { ballot, slot: slot as u64 }),
        _ => {}
    }
}

fn listed(votes: &SynodVotes) -> Vec<PaxosVote<u64, Decree>> {
    votes.iter().map(|(&slot, &(ballot, value))| PaxosVote::new(slot as u64, ballot, value)).collect()
}

#[derive(Serialize, Deserialize)]
enum SynodRecord {
    Promise(u64),
    Vote { ballot: u64, slot: usize, decree: Decree },
}

#[derive(Default)]
enum SynodRole {
    #[default]
    Follower,
    Candidate {
        promises: PeerSet,
        reported: SynodVotes,
    },
    /// `open` has the proposals that follow the decided slots, each with its acceptors.
    Leader {
        open: BTreeMap<usize, (Decree, PeerSet)>,
    },
}

#[derive(Default)]
pub struct SmallPaxos {
    bug: PaxosBug,
    batch: usize,
    log: GatedLog<SynodRecord, SynodMessage>,
    /// The highest ballot seen. That of a candidate or a leader is its own.
    promised: u64,
    votes: SynodVotes,
    role: SynodRole,
    decided: Vec<Decree>,
    store: BTreeMap<u16, u64>,
    waiters: BTreeMap<usize, (BenchRequest, ReplyTo)>,
}

impl SmallPaxos {
    pub fn new(bug: PaxosBug, batch: usize) -> Self {
        SmallPaxos { bug, batch, ..Self::default() }
    }

    fn wait_for_leader(cx: &mut Context<Self>) {
        let timeout = Duration::from_millis(150 + cx.random.below(150));
        cx.set_timer(ELECTION, timeout);
    }

    /// Promises a ballot that is at least the promised one.
    fn promise(&mut self, ballot: u64, cx: &mut Context<Self>) {
        Self::wait_for_leader(cx);
        if ballot == self.promised {
            return;
        }
        self.promised = ballot;
        self.log.append(SynodRecord::Promise(ballot));
        self.role = SynodRole::Follower;
        if self.bug != PaxosBug::StaleWaiter {
            for (_, reply) in std::mem::take(&mut self.waiters).into_values() {
                reply.respond(&BenchResponse::InDoubt, cx.out);
            }
        }
    }

    /// Sends a message after the pending writes, or with the bug `hasty` at once.
    fn send(&mut self, to: NodeId, message: SynodMessage, hasty: PaxosBug, cx: &mut Context<Self>) {
        if self.bug == hasty && to != cx.node {
            announce(&message, cx);
            cx.send(to, &message);
        } else {
            self.log.send_when_durable(to, message);
        }
    }

    fn campaign(&mut self, cx: &mut Context<Self>) {
        let ballot = (self.promised / 3 + 1) * 3 + u64::from(cx.node.0);
        self.promise(ballot, cx);
        self.role = SynodRole::Candidate { promises: PeerSet::EMPTY, reported: SynodVotes::new() };
        for to in cx.nodes.iter() {
            self.send(
                to,
                SynodMessage::Prepare { ballot, first: self.decided.len() },
                PaxosBug::ReusedBallot,
                cx,
            );
        }
    }

    fn on_promise(&mut self, from: NodeId, votes: SynodVotes, cx: &mut Context<Self>) {
        let SynodRole::Candidate { promises, reported } = &mut self.role else { return };
        *promises = promises.with(from);
        for (slot, vote) in votes {
            let highest = reported.entry(slot).or_insert(vote);
            *highest = vote.max(*highest);
        }
        if promises.len() < cx.nodes.majority() {
            return;
        }
        let reported = std::mem::take(reported);
        self.role = SynodRole::Leader { open: BTreeMap::new() };
        cx.log(format!("{} leads term {}", cx.node, self.promised));
        let end = reported.last_key_value().map_or(0, |(slot, _)| slot + 1);
        for slot in self.decided.len()..end {
            self.propose(reported.get(&slot).and_then(|(_, decree)| *decree), cx);
        }
    }

    /// Returns the slot of the proposal, if this node leads.
    fn propose(&mut self, decree: Decree, cx: &mut Context<Self>) -> Option<usize> {
        let SynodRole::Leader { open } = &mut self.role else { return None };
        let slot = self.decided.len() + open.len();
        open.insert(slot, (decree, PeerSet::EMPTY));
        let (ballot, acceptors) = (self.promised, cx.nodes);
        cx.step(|| SynodStep::Proposes { ballot, slot: slot as u64, value: decree, acceptors });
        let accept = SynodMessage::Accept { ballot, slot, decree };
        cx.broadcast(&accept);
        self.receive(cx.node, accept, cx);
        Some(slot)
    }

    fn on_accepted(&mut self, from: NodeId, slot: usize, cx: &mut Context<Self>) {
        if let SynodRole::Leader { open } = &mut self.role
            && let Some((_, acceptors)) = open.get_mut(&slot)
        {
            *acceptors = acceptors.with(from);
        }
        while let SynodRole::Leader { open } = &mut self.role
            && let Some(first) = open.first_entry()
            && first.get().1.len() >= cx.nodes.majority()
        {
            let (slot, (decree, _)) = first.remove_entry();
            self.apply(decree, cx);
            let Some((request, reply)) = self.waiters.remove(&slot) else { continue };
            let response = match request {
                BenchRequest::Put(..) => BenchResponse::Written,
                BenchRequest::Get(key) => BenchResponse::Value(self.store.get(&key).copied()),
            };
            reply.respond(&response, cx.out);
        }
    }

    fn on_heartbeat(&mut self, from: NodeId, commit: usize, cx: &mut Context<Self>) {
        for slot in self.decided.len()..commit {
            match self.votes.get(&slot) {
                Some(&(ballot, decree))
                    if ballot == self.promised || self.bug == PaxosBug::CommitAnyBallot =>
                {
                    self.apply(decree, cx)
                }
                _ => return cx.send(from, &SynodMessage::Fetch { first: slot }),
            }
        }
    }

    fn apply(&mut self, decree: Decree, cx: &mut Context<Self>) {
        cx.step(|| SynodStep::Decides { slot: self.decided.len() as u64, value: decree });
        self.decided.push(decree);
        cx.log(format_args!("applies {decree:?} at index {}", self.decided.len()));
        self.store.extend(decree);
    }

    pub fn on_request(&mut self, request: BenchRequest, reply: ReplyTo, cx: &mut Context<Self>) {
        let decree = match request {
            BenchRequest::Put(key, value) => Some((key, value)),
            BenchRequest::Get(_) => None,
        };
        match self.propose(decree, cx) {
            Some(slot) => _ = self.waiters.insert(slot, (request, reply)),
            None => reply.respond(&BenchResponse::Refused(Some((self.promised % 3) as u8)), cx.out),
        }
    }
}

impl TypedProcess for SmallPaxos {
    type Message = SynodMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<Self>) {
        self.log.open(start, cx.out);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<Self>) {
        if id == TICK {
            cx.set_timer(TICK, Duration::from_millis(50));
        }
        if let SynodRole::Leader { open } = &self.role {
            let ballot = self.promised;
            cx.broadcast(&SynodMessage::Heartbeat { ballot, commit: self.decided.len() });
            for (&slot, &(decree, _)) in open.iter().take(self.batch) {
                cx.broadcast(&SynodMessage::Accept { ballot, slot, decree });
            }
        } else if id == ELECTION {
            self.campaign(cx);
        }
    }

    fn receive(&mut self, from: NodeId, message: SynodMessage, cx: &mut Context<Self>) {
        use SynodMessage::*;
        if !self.log.is_recovered() {
            return;
        }
        if let Prepare { ballot, .. } | Accept { ballot, .. } | Heartbeat { ballot, .. } = message {
            if ballot < self.promised {
                return cx.send(from, &Rejected { ballot: self.promised });
            }
            self.promise(ballot, cx);
        }
        match message {
            Prepare { ballot, first } => {
                let votes = self.votes.range(first..).map(|(slot, vote)| (*slot, *vote)).collect();
                self.send(from, Promise { ballot, first, votes }, PaxosBug::VolatilePromise, cx);
            }
            Promise { ballot, votes, .. }
                if ballot == self.promised || self.bug == PaxosBug::StalePromise =>
            {
                self.on_promise(from, votes, cx)
            }
            Accept { ballot, slot, decree } => {
                if self.votes.insert(slot, (ballot, decree)) != Some((ballot, decree)) {
                    self.log.append(SynodRecord::Vote { ballot, slot, decree });
                }
                self.log.send_when_durable(from, Accepted { ballot, slot });
            }
            Accepted { ballot, slot } if ballot == self.promised => self.on_accepted(from, slot, cx),
            Rejected { ballot } if ballot > self.promised => self.promise(ballot, cx),
            Heartbeat { commit, .. } => self.on_heartbeat(from, commit, cx),
            Fetch { first } if first < self.decided.len() => {
                cx.send(from, &Decided { first, decrees: self.decided[first..].to_vec() })
            }
            // A leader must not learn from others: its commit index vouches for the votes of its own ballot.
            Decided { first, decrees }
                if first == self.decided.len() && matches!(self.role, SynodRole::Follower) =>
            {
                decrees.into_iter().for_each(|decree| self.apply(decree, cx));
            }
            _ => {}
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<Self>) {
        if let Some((request, reply)) = ReplyTo::request(&input) {
            return self.on_request(request, reply, cx);
        }
        while let Some((to, message)) = self.log.next_message() {
            announce(&message, cx);
            if to == cx.node { self.receive(to, message, cx) } else { cx.send(to, &message) }
        }
        let Some(recovered) = self.log.input(&input, cx.out) else { return };
        for record in recovered {
            match record {
                SynodRecord::Promise(ballot) => self.promised = ballot,
                SynodRecord::Vote { ballot, slot, decree } => _ = self.votes.insert(slot, (ballot, decree)),
            }
        }
        let promises = vec![(self.promised, 0..u64::MAX)];
        cx.step(|| SynodStep::Recovers { promises, votes: listed(&self.votes), first_slot: 0 });
        self.timer(TICK, cx);
        Self::wait_for_leader(cx);
    }
}
