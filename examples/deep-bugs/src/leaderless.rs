//! CASPaxos: each register is an instance of Paxos, and any node coordinates a request. There is no leader and no log.
//!
//! All its bugs are set aside, and must not guide changes of the search.

use crate::durable::{GatedState, Recorded};
use crate::registers::{RegisterRequest, RegisterResponse};
use seedfast_protocol::prelude::*;
use seedfast_protocol::{PaxosSpecification, PaxosStep, PaxosVote};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

#[derive(Clone, Copy, Default, PartialEq)]
pub enum LeaderlessBug {
    #[default]
    None,
    /// A vote does not raise the promise, so an older proposal can replace it (scylladb/scylladb#6139).
    AcceptKeepsPromise,
    /// A read waits for only one node to store the value that it returns (scylladb/scylladb#24630).
    WeakRepair,
    /// A promise expires (scylladb/scylladb#6149).
    PromiseExpires,
    /// An acceptor reports its last promise as the ballot of its vote (efficient/epaxos#20).
    SingleBallot,
    /// On the disk, the ballot of the vote overwrites the promise (imdea-software/swiftpaxos#3).
    OverwrittenPromise,
    /// A restarted coordinator uses its ballots again (the scenario of Tencent/phxpaxos#145).
    RepeatedBallot,
    /// Only a fixed set of nodes responds, which has no reserve (neo-project/neo-modules#722).
    FixedQuorum,
}

pub const BUGS: [(&str, LeaderlessBug); 7] = [
    ("accept-keeps-promise", LeaderlessBug::AcceptKeepsPromise),
    ("weak-repair", LeaderlessBug::WeakRepair),
    ("promise-expires", LeaderlessBug::PromiseExpires),
    ("single-ballot", LeaderlessBug::SingleBallot),
    ("overwritten-promise", LeaderlessBug::OverwrittenPromise),
    ("repeated-ballot", LeaderlessBug::RepeatedBallot),
    ("fixed-quorum", LeaderlessBug::FixedQuorum),
];

const RETRY: TimerId = TimerId(0);
const MAX_ATTEMPTS: u32 = 3;
const MAX_QUEUED: usize = 4;
const PROMISE_EXPIRY: Duration = Duration::from_millis(200);

/// A round and its coordinator.
type CasBallot = (u64, u8);
type CasVote = (CasBallot, Option<u64>);
type CasStep = PaxosStep<CasBallot, Option<u64>>;
pub type CasSpecification = PaxosSpecification<CasBallot, Option<u64>>;

/// Returns the vote of a register, unless it is the initial one.
fn cast(key: u64, (ballot, value): CasVote) -> Option<PaxosVote<CasBallot, Option<u64>>> {
    (ballot != CasBallot::default()).then_some(PaxosVote::new(key, ballot, value))
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum CasMessage {
    Prepare { key: u64, ballot: CasBallot },
    Promise { key: u64, ballot: CasBallot, vote: CasVote },
    Accept { key: u64, vote: CasVote },
    Accepted { key: u64, ballot: CasBallot },
    Rejected { promise: CasBallot },
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct CasRegister {
    promise: CasBallot,
    vote: CasVote,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum CasRecord {
    Round(u64),
    Register(u64, CasRegister),
}

#[derive(Default, Serialize, Deserialize)]
struct CasState {
    round: u64,
    registers: BTreeMap<u64, CasRegister>,
}

impl Recorded for CasState {
    type Record = CasRecord;

    fn apply(&mut self, record: CasRecord) {
        match record {
            CasRecord::Round(round) => self.round = round,
            CasRecord::Register(key, register) => _ = self.registers.insert(key, register),
        }
    }
}

/// One ballot for the first request of the queue.
#[derive(Default)]
struct CasAttempt {
    key: u64,
    ballot: CasBallot,
    is_accepting: bool,
    voters: PeerSet,
    /// The highest vote among the promises, and then the proposal.
    vote: CasVote,
}

#[derive(Default)]
pub struct CasPaxos {
    bug: LeaderlessBug,
    disk: GatedState<CasState, CasMessage>,
    highest_round: u64,
    promised_at: BTreeMap<u64, Instant>,
    queue: VecDeque<(RegisterRequest, ReplyTo)>,
    attempt: Option<CasAttempt>,
    attempts: u32,
}

impl CasPaxos {
    pub fn new(bug: LeaderlessBug) -> Self {
        CasPaxos { bug, ..CasPaxos::default() }
    }

    fn send_to_acceptors(&mut self, message: CasMessage, cx: &mut Context<'_, Self>) {
        let count = if self.bug == LeaderlessBug::FixedQuorum { cx.nodes.majority() } else { cx.nodes.len() };
        cx.nodes.iter().take(count).for_each(|node| self.disk.send(node, message));
        let timeout = Duration::from_millis(100 + cx.random.below(100));
        cx.set_timer(RETRY, timeout);
    }

    fn prepare(&mut self, cx: &mut Context<'_, Self>) {
        let Some(&(RegisterRequest::Put(key, _) | RegisterRequest::Get(key), _)) = self.queue.front() else {
            return;
        };
        self.attempts += 1;
        self.highest_round += 1;
        self.disk.write(CasRecord::Round(self.highest_round));
        let ballot = (self.highest_round, cx.node.0);
        self.attempt = Some(CasAttempt { key, ballot, ..CasAttempt::default() });
        self.disk.log.step_when_durable(|| CasStep::Prepares { ballot, slots: key..key + 1 }, cx);
        self.send_to_acceptors(CasMessage::Prepare { key, ballot }, cx);
    }

    fn finish(&mut self, response: RegisterResponse, cx: &mut Context<'_, Self>) {
        let (_, reply) = self.queue.pop_front().expect("an attempt has a request");
        cx.respond(reply, &response);
        self.attempt = None;
        self.attempts = 0;
        self.prepare(cx);
    }

    /// Returns the register if it admits `ballot`, and otherwise sends a rejection.
    fn admit(&mut self, from: NodeId, key: u64, ballot: CasBallot, now: Instant) -> Option<CasRegister> {
        self.highest_round = self.highest_round.max(ballot.0);
        let mut register = self.disk.state.registers.get(&key).copied().unwrap_or_default();
        let is_old = self.promised_at.get(&key).is_some_and(|at| *at + PROMISE_EXPIRY < now);
        if is_old && self.bug == LeaderlessBug::PromiseExpires {
            register.promise = CasBallot::default();
        }
        if ballot < register.promise {
            self.disk.send(from, CasMessage::Rejected { promise: register.promise });
            return None;
        }
        self.promised_at.insert(key, now);
        Some(register)
    }

    /// Counts a response, and returns the attempt to which it belongs.
    fn count(&mut self, from: NodeId, phase: (u64, CasBallot, bool)) -> Option<&mut CasAttempt> {
        let attempt = self.attempt.as_mut().filter(|it| (it.key, it.ballot, it.is_accepting) == phase)?;
        attempt.voters = attempt.voters.with(from);
        Some(attempt)
    }

    /// Returns the value that the first request writes.
    fn written(&self) -> Option<u64> {
        match self.queue.front()?.0 {
            RegisterRequest::Put(_, value) => Some(value),
            RegisterRequest::Get(_) => None,
        }
    }
}

impl TypedProcess for CasPaxos {
    type Message = CasMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.disk.log.open(start, DeviceId(0), cx.out);
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        let Some(attempt) = &self.attempt else { return };
        if attempt.is_accepting && self.written().is_some() {
            // Another ballot could apply the write a second time.
            self.finish(RegisterResponse::InDoubt, cx);
        } else if self.attempts == MAX_ATTEMPTS {
            self.finish(RegisterResponse::Refused(None), cx);
        } else {
            self.prepare(cx);
        }
    }

    fn receive(&mut self, from: NodeId, message: CasMessage, cx: &mut Context<'_, Self>) {
        if !self.disk.is_up {
            return;
        }
        let (bug, written) = (self.bug, self.written());
        match message {
            CasMessage::Prepare { key, ballot } => {
                let Some(old) = self.admit(from, key, ballot, cx.now.monotonic) else { return };
                let voted = if bug == LeaderlessBug::SingleBallot { old.promise } else { old.vote.0 };
                self.disk.write(CasRecord::Register(key, CasRegister { promise: ballot, ..old }));
                let vote = (voted, old.vote.1);
                let votes = || cast(key, vote).into_iter().collect();
                let step = || CasStep::Promises { ballot, slots: key..key + 1, votes: votes() };
                self.disk.log.step_when_durable(step, cx);
                self.disk.send(from, CasMessage::Promise { key, ballot, vote });
            }
            CasMessage::Accept { key, vote } => {
                let Some(old) = self.admit(from, key, vote.0, cx.now.monotonic) else { return };
                let promise = if bug == LeaderlessBug::AcceptKeepsPromise { old.promise } else { vote.0 };
                self.disk.write(CasRecord::Register(key, CasRegister { promise, vote }));
                self.disk.log.step_when_durable(|| CasStep::Votes { ballot: vote.0, slot: key }, cx);
                self.disk.send(from, CasMessage::Accepted { key, ballot: vote.0 });
            }
            CasMessage::Promise { key, ballot, vote } => {
                let Some(attempt) = self.count(from, (key, ballot, false)) else { return };
                attempt.vote = attempt.vote.max(vote);
                if attempt.voters.len() >= cx.nodes.majority() {
                    let old = attempt.vote.1;
                    let vote = (ballot, written.or(old));
                    *attempt = CasAttempt { key, ballot, is_accepting: true, voters: PeerSet::EMPTY, vote };
                    let step = CasStep::Replaces { ballot, slot: key, old, new: vote.1, acceptors: cx.nodes };
                    self.disk.log.step_when_durable(|| step, cx);
                    self.send_to_acceptors(CasMessage::Accept { key, vote }, cx);
                }
            }
            CasMessage::Accepted { key, ballot } => {
                let Some(attempt) = self.count(from, (key, ballot, true)) else { return };
                let is_weak = bug == LeaderlessBug::WeakRepair && written.is_none();
                if is_weak || attempt.voters.len() >= cx.nodes.majority() {
                    cx.step(|| CasStep::Decides { slot: key, value: attempt.vote.1 });
                    let read = RegisterResponse::Value(attempt.vote.1);
                    self.finish(written.map_or(read, |_| RegisterResponse::Written), cx);
                }
            }
            CasMessage::Rejected { promise } => self.highest_round = self.highest_round.max(promise.0),
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if !self.disk.input(&input, cx) {
            return;
        }
        if self.bug != LeaderlessBug::RepeatedBallot {
            self.highest_round = self.disk.state.round;
        }
        if self.bug == LeaderlessBug::OverwrittenPromise {
            self.disk.state.registers.values_mut().for_each(|register| register.promise = register.vote.0);
        }
        let registers = &self.disk.state.registers;
        cx.step(|| CasStep::Recovers {
            promises: registers.iter().map(|(&key, register)| (register.promise, key..key + 1)).collect(),
            votes: registers.iter().filter_map(|(&key, register)| cast(key, register.vote)).collect(),
            first_slot: 0,
        });
    }
}

impl TypedService for CasPaxos {
    crate::registers::service!(RegisterRequest);

    fn request(&mut self, request: RegisterRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        if !self.disk.is_up || self.queue.len() == MAX_QUEUED {
            return cx.respond(reply, &RegisterResponse::Refused(None));
        }
        self.queue.push_back((request, reply));
        if self.attempt.is_none() {
            self.prepare(cx);
        }
    }
}
