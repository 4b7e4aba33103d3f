//! A client of the replicated store. It is written like an application that has to determine the outcome of its
//! commands.
//!
//! It opens a session and has up to [`Workload::pipeline`] operations in flight in it, sent in bursts. Responses arrive
//! in any order, and the client acknowledges them late. A request that gets no response in time, or that a node refuses
//! because it is not the leader, is retried at another node, several at once, **under the same session and sequence
//! numbers**, so that each command takes effect once. The client follows leader hints, backs off, and sometimes gives
//! up: then the outcome of the operation is unknown, and its process id is never used again.
//!
//! Some commands are sent outside the session, as a RESP client does: these are retried only if they were refused.
//!
//! - [`WorkloadClient`] is one state machine: this file begins and ends operations, `call` is one request in flight,
//!   `exchange` sends and retries requests and handles responses
//! - [`operations`] defines the operations on lists and registers and interprets their replies, [`commands`] draws
//!   any command, `own` checks the order in which one connection's commands take effect, and `generated`
//!   draws the requests of a user's state machine
//! - [`Ledger`] is the record that all clients of a run write, [`attempts`] lists every attempt and its outcome

pub mod attempts;
pub(crate) mod call;
pub mod commands;
mod exchange;
mod generated;
mod opening;
pub mod operations;
mod own;
#[cfg(test)]
mod tests;

use crate::history::{Cause, History, Key, OperationEnd, OperationIndex};
use crate::paxos_scene::store_limits;
use crate::replicated::TestedMachine;
use crate::workload::Workload;
use attempts::Attempts;
use call::{Call, CallKind, outside_sessions};
use commands::CommandScope;
use operations::{PlannedOperation, ReadMode, Verbs};
use own::Own;
use seedfast_core::client::{Status, Verb};
use seedfast_core::paxos::observe::CommandSeen;
use seedfast_core::random::Random;
use seedfast_core::{Duration, Instant, NodeId, SessionId};
use seedfast_sim::otlp::RequestKey;
use seedfast_sim::{ClientInput, ClientOutbox, ClientOutput, RejectedRequest, Violation};
use std::collections::VecDeque;

/// A request that was sent for the first time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentRequest {
    /// The session and sequence number of the request.
    pub command: CommandSeen,
    /// The kind of request.
    pub verb: Verb,
    /// The encoded command of the store.
    pub payload: Vec<u8>,
    /// Whether its keys are used only by commands that have a name.
    pub is_exclusive: bool,
}

/// A response that its client accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answered {
    /// The session and sequence number of the request.
    pub command: CommandSeen,
    /// The status of the response.
    pub status: Status,
    /// The session in the response; for a request to open a session, the new session's id.
    pub session: SessionId,
    /// The store's reply.
    pub reply: Vec<u8>,
}

/// The records of all clients of a run.
#[derive(Default)]
pub struct Ledger {
    /// Every operation with its invocation and its result.
    pub history: History,
    /// Every attempt to send a request.
    pub attempts: Attempts,
    /// Named requests that were sent for the first time since the scene last took them.
    pub sent: Vec<SentRequest>,
    /// Responses to named requests since the scene last took them.
    pub answered: Vec<Answered>,
    /// Number of commands in flight.
    pub in_flight: u64,
    /// Number of commands executed, according to the responses.
    pub served: u64,
    /// The first invalid response.
    pub problem: Option<Violation>,
    /// The workload's client that has reported `problem`, if one has.
    pub reporting_client: Option<u8>,
    /// The first request whose response a client or the scene has rejected.
    pub rejected: Option<RejectedRequest>,
}

/// Returns the record of a request whose response violates an invariant.
pub(crate) fn rejection(client: u8, command: CommandSeen, violation: &Violation) -> RejectedRequest {
    let key = RequestKey { session: command.session.0, sequence: command.sequence };
    RejectedRequest { client, key, violation: violation.clone() }
}

/// The time of a client's turn, and where its records and outputs go.
struct ClientTurn<'a> {
    now: Instant,
    ledger: &'a mut Ledger,
    out: &'a mut dyn ClientOutbox,
}

/// The role of a client in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientRole {
    /// Issues its share of the workload, and nothing after `until`.
    Worker {
        /// Number of operations.
        share: u64,
        /// The time at which faults end, in nanoseconds of true time; `u64::MAX` if the plan has no heal.
        until: u64,
    },
    /// Issues one command after faults have ended and never gives up. Liveness is judged by this command.
    Probe {
        /// The time of the command, in nanoseconds of true time.
        at: u64,
    },
}

/// The id of the only timer, which is set to the earliest deadline.
const NEXT: u16 = 0;
const MILLI: u64 = 1_000_000;
/// One session in this many is used only for a command that exceeds the session's window.
const WINDOW_TESTS: u64 = 4;
/// Maximum distance of a client's sequence numbers from its oldest unanswered command, if the session window permits
/// it.
const MOST_AHEAD: u64 = 40;

/// One client endpoint.
pub struct WorkloadClient {
    number: u64,
    clients: u64,
    nodes: u8,
    part: ClientRole,
    workload: Workload,
    /// The maximum payload that the group accepts, in bytes.
    longest: usize,
    random: Random,
    session: SessionId,
    sequence: u64,
    /// Every response below this sequence number has been acknowledged to the group.
    acknowledged: u64,
    /// Number of sessions requested so far, which also numbers these requests.
    opened: u64,
    /// Number of sessions in which it went on after a refusal.
    pub(crate) resumed: u64,
    /// Number of surplus sessions that remain to be opened. The client does not use them.
    spare: u64,
    /// Whether its commands have no name that replicas observe, as with RESP. Then only its responses are checked.
    anonymous: bool,
    /// Number of requests sent outside its session.
    outside: u64,
    /// Idle process ids. Each process has one operation at a time, and none after one whose outcome is unknown.
    processes: Vec<u64>,
    /// Number of process ids used so far.
    born: u64,
    left: u64,
    verbs: Verbs,
    own: Own,
    /// The state machine that the group runs, unless it is the store.
    machine: Option<TestedMachine>,
    /// The requests in flight, in the order in which they began.
    calls: Vec<Call>,
    finals: VecDeque<Key>,
    /// The node that the next request goes to.
    target: NodeId,
    /// The client begins no operation before this time.
    next: Instant,
    alarm: Option<Instant>,
    resting: bool,
}

impl WorkloadClient {
    /// Creates client `number` of `clients`, for a group of `nodes` that accepts payloads of at most `longest` bytes.
    pub fn new(
        number: u8,
        clients: u8,
        nodes: u8,
        part: ClientRole,
        workload: Workload,
        longest: usize,
    ) -> Self {
        let number = u64::from(number);
        WorkloadClient {
            number,
            clients: clients.into(),
            nodes,
            part,
            workload,
            longest,
            random: Random::new(&[0; 32]),
            session: SessionId::NONE,
            sequence: 0,
            acknowledged: 1,
            opened: 0,
            resumed: 0,
            spare: if number == 0 { workload.openings } else { 0 },
            anonymous: number < workload.resp,
            outside: 0,
            processes: Vec::new(),
            born: 0,
            left: match part {
                ClientRole::Worker { share, .. } => share,
                ClientRole::Probe { .. } => 1,
            },
            verbs: Verbs::new(number, workload),
            own: Own::new(number, store_limits(&workload), &workload),
            machine: None,
            calls: Vec::new(),
            finals: VecDeque::new(),
            target: NodeId(0),
            next: Instant::ZERO,
            alarm: None,
            resting: false,
        }
    }

    /// Whether the client has nothing in flight and nothing left to do.
    pub fn is_resting(&self) -> bool {
        self.resting
    }

    /// Reads these keys, one after another, without giving up.
    pub fn read_finally(
        &mut self,
        keys: impl Iterator<Item = Key>,
        now: Instant,
        ledger: &mut Ledger,
        out: &mut dyn ClientOutbox,
    ) {
        let turn = &mut ClientTurn { now, ledger, out };
        self.finals.extend(keys);
        self.resting = false;
        self.proceed(turn);
        self.set_alarm(turn);
    }

    /// Executes one turn.
    pub fn turn(
        &mut self,
        now: Instant,
        input: ClientInput,
        ledger: &mut Ledger,
        out: &mut dyn ClientOutbox,
    ) {
        let turn = &mut ClientTurn { now, ledger, out };
        match input {
            ClientInput::Start { entropy } => self.start(&entropy),
            ClientInput::Timer { .. } => {
                self.alarm = None;
                self.on_timer(turn);
            }
            ClientInput::Closed { node, .. } => self.disconnected(node, turn),
            ClientInput::Response { node, bytes, .. } => self.receive(node, &bytes, turn),
        }
        self.proceed(turn);
        self.set_alarm(turn);
    }

    fn violated(&self, invariant: &str, ledger: &mut Ledger, what: String) {
        let what = format!("client {}: {what}", self.number);
        if ledger.problem.is_none() {
            ledger.problem = Some(Violation { invariant: invariant.into(), what });
            ledger.reporting_client = Some(self.number as u8);
        }
    }

    fn start(&mut self, entropy: &[u8; 32]) {
        self.random = Random::new(entropy);
        self.target = NodeId(self.random.below(self.nodes.into()) as u8);
        self.next = Instant::from_nanos(match self.part {
            ClientRole::Worker { .. } => self.random.below(self.workload.think_micros * 1_000 + 1),
            ClientRole::Probe { at } => at,
        });
    }

    fn after(&mut self, now: Instant, least: u64, most: u64) -> Instant {
        now + Duration::from_nanos(least + self.random.below(most.saturating_sub(least) + 1))
    }

    /// Sets the timer to the earliest deadline. An operation that is due but could not begin is started when another
    /// one ends.
    fn set_alarm(&mut self, turn: &mut ClientTurn<'_>) {
        let due = self.calls.iter().flat_map(|call| [Some(call.due), call.patience]).flatten().min();
        let begins = (!self.resting && self.next > turn.now && self.may_begin()).then_some(self.next);
        let alarm = due.into_iter().chain(begins).min();
        if alarm != self.alarm {
            self.alarm = alarm;
            turn.out.push(ClientOutput::Timer { id: NEXT, at: alarm });
        }
    }

    /// Returns the lowest sequence number of its session whose response it still needs.
    fn oldest(&self) -> u64 {
        let wanted =
            self.calls.iter().filter(|call| call.verb == Verb::Command && call.session == self.session);
        wanted.map(|call| call.sequence).min().unwrap_or(self.sequence + 1)
    }

    /// Whether the client may begin an operation as soon as its time has come.
    fn may_begin(&self) -> bool {
        let depth = match self.part {
            ClientRole::Worker { .. } if self.finals.is_empty() => self.workload.pipeline as usize,
            _ => 1,
        };
        let may_resume = |call: &Call| call.what == CallKind::BeyondWindow && self.workload.obstinate == 1;
        let opening = self.calls.iter().any(|call| call.what == CallKind::Open || may_resume(call));
        let ahead = self.sequence + 1 - self.oldest();
        self.calls.len() < depth && !opening && ahead < self.workload.session_window.min(MOST_AHEAD)
    }

    /// Begins the operations that are due, or becomes idle.
    fn proceed(&mut self, turn: &mut ClientTurn<'_>) {
        if self.resting {
            return;
        }
        if let Some(key) = self.finals.front() {
            if self.calls.is_empty() {
                self.begin(PlannedOperation::read(*key, false), turn);
            }
            return;
        }
        let over = match self.part {
            ClientRole::Worker { until, .. } => turn.now.as_nanos() >= until,
            ClientRole::Probe { .. } => false,
        };
        if self.left == 0 || over {
            self.resting = self.calls.is_empty();
            return;
        }
        if turn.now < self.next {
            return;
        }
        self.open_surplus(turn);
        if !self.may_begin() {
            return;
        }
        if self.session == SessionId::NONE && !self.anonymous {
            return self.open(turn);
        }
        let room = self.workload.pipeline.saturating_sub(self.calls.len() as u64).max(1);
        let burst = match self.part {
            ClientRole::Worker { .. } => (1 + self.random.below(room)).min(self.left),
            ClientRole::Probe { .. } => 1,
        };
        for _ in 0..burst {
            if !self.may_begin() {
                break;
            }
            self.left -= 1;
            self.begin_any(turn);
        }
        self.next = self.after(turn.now, 0, burst * self.workload.think_micros * 1_000);
    }

    /// Draws an operation and begins it.
    fn begin_any(&mut self, turn: &mut ClientTurn<'_>) {
        if let ClientRole::Probe { .. } = self.part {
            let operation = self.verbs.probe();
            return self.begin(operation, turn);
        }
        let Workload { keys, any_percent, large_percent, in_log_percent, .. } = self.workload;
        if keys == 0 || self.random.below(100) >= any_percent {
            let operation = self.verbs.draw(&mut self.random);
            // A client has only one operation on a register in flight; with more, the linearizability search would take
            // too long.
            let busy = self.calls.iter().any(|call| call.key() == Some(operation.key));
            let operation = match operation.key {
                Key::Register(_) if busy => self.verbs.append(&mut self.random),
                _ => operation,
            };
            return self.begin(operation, turn);
        }
        let (fresh, longest) = (self.verbs.fresh(), self.longest);
        let (drawn, what) = if self.anonymous {
            let generation = self.own.generation();
            (self.own.draw(&mut self.random, fresh, longest, &self.workload), CallKind::Own { generation })
        } else {
            let scope = CommandScope {
                prefix: "key-",
                keys,
                longest,
                large_percent,
                wild: !self.workload.has_unnamed(),
            };
            let drawn = scope.draw_for(&self.workload, &mut self.random, fresh);
            let too_long = drawn.too_long;
            (drawn, CallKind::Any { too_long })
        };
        // A read may also be sent as a command. Then its reply is kept for retries, however long it is.
        let read_mode = match drawn.is_read {
            true if self.random.below(100) < in_log_percent => ReadMode::InLog,
            true if self.anonymous || self.random.below(4) > 0 => ReadMode::Confirmed,
            _ => ReadMode::NotARead,
        };
        let process = self.process();
        let index = turn.ledger.history.invoke_command(turn.now.as_nanos(), process, &drawn.payload);
        self.begin_call((what, read_mode), drawn.payload, (index, process), turn);
    }

    /// Begins an operation on a list or a register.
    fn begin(&mut self, operation: PlannedOperation, turn: &mut ClientTurn<'_>) {
        if let Some(payload) = self.generate(operation.read_mode) {
            return self.begin_generated(payload, operation.read_mode, turn);
        }
        let mut payload = Vec::with_capacity(64);
        operation.encode(self.workload.padding, &mut payload);
        let process = self.process();
        let index =
            turn.ledger.history.invoke(turn.now.as_nanos(), process, operation.key, operation.function);
        let what = (CallKind::Operation(operation), operation.read_mode);
        self.begin_call(what, payload, (index, process), turn);
    }

    /// Returns an idle process id.
    fn process(&mut self) -> u64 {
        match self.processes.iter().enumerate().min_by_key(|(_, process)| **process) {
            Some((index, _)) => self.processes.swap_remove(index),
            None => {
                self.born += 1;
                self.number + (self.born - 1) * self.clients
            }
        }
    }

    fn begin_call(
        &mut self,
        (what, read_mode): (CallKind, ReadMode),
        payload: Vec<u8>,
        recorded: (OperationIndex, u64),
        turn: &mut ClientTurn<'_>,
    ) {
        let is_worker = matches!(self.part, ClientRole::Worker { .. });
        let once_percent = self.workload.once_percent;
        let once = read_mode == ReadMode::NotARead
            && (self.anonymous || is_worker && once_percent > 0 && self.random.below(100) < once_percent);
        let verb = Call::verb_of(read_mode, once);
        let (session, sequence) = if verb == Verb::Command {
            self.sequence += 1;
            (self.session, self.sequence)
        } else {
            self.outside += 1;
            (outside_sessions(self.number), self.outside)
        };
        let mut call = Call::new(what, verb, session, sequence, payload);
        call.recorded = Some(recorded);
        turn.ledger.in_flight += u64::from(call.is_command());
        if is_worker && self.finals.is_empty() {
            let most = self.workload.patience_millis * MILLI;
            call.patience = Some(self.after(turn.now, most / 4, most));
        }
        self.calls.push(call);
        self.attempt(self.calls.len() - 1, turn);
    }

    /// Ends a call and records its result.
    fn finish(&mut self, index: usize, end: OperationEnd, cause: Option<Cause>, turn: &mut ClientTurn<'_>) {
        let call = self.calls.remove(index);
        let Some((index, process)) = call.recorded else {
            return;
        };
        turn.ledger.in_flight -= u64::from(call.is_command());
        if end == OperationEnd::Info {
            if let CallKind::Own { generation } = call.what {
                self.own.abandon(generation);
            }
            if !self.anonymous {
                turn.ledger.answered.push(call.without_reply(Status::InDoubt));
            }
        } else {
            self.processes.push(process);
        }
        // Liveness needs a command that is certainly executed, so any other is followed by another one.
        let is_refused =
            || cause == Some(Cause::TooNew) || call.is_command() && !self.can_decode(&call.payload);
        if matches!(self.part, ClientRole::Probe { .. }) && (end == OperationEnd::Info || is_refused()) {
            self.left = 1;
            self.next = self.after(turn.now, MILLI, 40 * MILLI);
        }
        if matches!(end, OperationEnd::Read(_) | OperationEnd::Replied(_)) {
            self.finals.pop_front();
        }
        turn.ledger.history.explain(index, call.to, cause);
        turn.ledger.history.end(turn.now.as_nanos(), index, end);
    }
}
