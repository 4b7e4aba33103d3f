//! Deals the operations of a run out to its clients, and fills in the arguments that depend on earlier results.

use super::drawing::{DrawnOperation, OperationDraws};
use super::ending::WorkloadEnding;
use super::expected::ValueProof;
use super::request::last_offset;
use super::values::{UniqueValues, ValueOrder};
use super::{ACCOUNTS, FIRST_BALANCE, ReadyWorkload, WorkloadKind, WorkloadRequest};
use crate::checkers::{CompletionType, Datum};
use crate::sampler::{Draws, MICRO, MILLI};
use seedfast_boundary::random::mix;
use seedfast_sim::{BTreeMap, Nanos};
use std::collections::VecDeque;
use std::ops::Range;

/// What an idle client does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextOperation {
    /// It invokes this operation.
    Invoke(WorkloadRequest),
    /// It asks again at this time.
    Wait(Nanos),
    /// No operation is left.
    Done,
}

/// What a client carries from one operation to the next.
#[derive(Clone, Default)]
struct SourceSession {
    /// The last offset of the stream that it has received.
    offset: Datum,
    /// The [`DrawnOperation::hold`] of its latest operation.
    hold: Nanos,
    /// Whether an operation of any client has been in doubt since its own last success.
    may_be_cut_off: bool,
    /// What it still does with the lock that it holds, each from a time on.
    while_holding: VecDeque<(Nanos, WorkloadRequest)>,
}

/// The operations of one run. Times count from the beginning of the workload, and clients from 0.
pub struct WorkloadSource {
    workload: ReadyWorkload,
    operations: VecDeque<DrawnOperation>,
    sessions: Vec<SourceSession>,
    /// The value that each register was last seen to have, which a `cas` expects.
    latest: BTreeMap<u64, Datum>,
    /// The key of the draws that have no place in a sequence.
    salt: u64,
    /// The time within which the clients begin a burst.
    jitter: Nanos,
    /// What follows the drawn operations.
    pub ending: WorkloadEnding,
}

impl WorkloadSource {
    /// Draws a valid workload over the time `window`, and keeps the operations whose numbers are in `kept`. They and their
    /// times do not depend on that range, so that a shrunk run meets its faults as before.
    pub fn new(
        workload: ReadyWorkload,
        draws: &Draws,
        clients: usize,
        window: Nanos,
        kept: Range<usize>,
        order: ValueOrder,
    ) -> Self {
        let values = UniqueValues::after(0, order);
        let mut drawn = OperationDraws::new(workload, window, values, draws.of("operations"));
        let operations = VecDeque::from_iter(drawn.by_ref().take(kept.end).skip(kept.start));
        let mut draw = draws.of("clients");
        let salt = draw.between(0, u64::MAX);
        let requests = operations.iter().map(|operation| &operation.request);
        let drainer = (salt % clients.max(1) as u64) as usize;
        WorkloadSource {
            workload,
            ending: WorkloadEnding::new(workload, requests, drawn.values, clients, drainer),
            operations,
            sessions: vec![SourceSession::default(); clients],
            latest: BTreeMap::new(),
            salt,
            jitter: draw.one_of(&[50 * MICRO, 500 * MICRO, 2 * MILLI]),
        }
    }

    /// Returns the operation that prepares the database.
    pub fn setup(&self) -> WorkloadRequest {
        let balances = (self.workload.kind == WorkloadKind::Bank)
            .then(|| Datum::list([FIRST_BALANCE; ACCOUNTS as usize]));
        WorkloadRequest::new("setup", balances.into())
    }

    /// Gives the next operation to an idle client, if it is due.
    pub fn next_for(&mut self, client: usize, now: Nanos) -> NextOperation {
        let session = &mut self.sessions[client];
        if let Some((_, request)) = session.while_holding.pop_front_if(|(due, _)| *due <= now) {
            return NextOperation::Invoke(request);
        }
        if let Some((due, _)) = session.while_holding.front() {
            return NextOperation::Wait(*due);
        }
        let Some(first) = self.operations.front() else { return NextOperation::Done };
        let due = first.due + mix(mix(self.salt ^ first.due) ^ client as u64) % self.jitter;
        let Some(DrawnOperation { mut request, hold, writes, .. }) =
            self.operations.pop_front_if(|_| due <= now)
        else {
            return NextOperation::Wait(due);
        };
        session.hold = hold;
        self.ending.writers.invoked(client);
        match (request.f, request.key.and_then(|key| self.latest.get(&key))) {
            ("cas", Some(expected)) => request.value = Datum::list([expected.clone(), request.value]),
            ("cas", None) => {
                let creates = mix(self.salt ^ writes).is_multiple_of(2);
                match creates {
                    // Few databases compare with an absent value in the same way as with a present one.
                    true if !self.workload.cas_from_null => request.f = "write",
                    true => request.value = Datum::list([Datum::Null, request.value]),
                    // It has to fail. It does not expect 0, because adapters may read an absent key as that.
                    false => request.value = Datum::list([self.ending.unused_value(), request.value]),
                }
            }
            // Each `dequeue` in doubt excuses a lost element, so those of an outage would hide what it has taken.
            ("dequeue", _) if session.may_be_cut_off => request.f = "enqueue",
            ("dequeue", _) => request.value = Datum::Null,
            ("poll", _) => request.value = session.offset.clone(),
            _ => {}
        }
        NextOperation::Invoke(request)
    }

    /// Takes the [result](WorkloadRequest::result) of an operation that has succeeded.
    pub fn succeeded(&mut self, client: usize, now: Nanos, request: &WorkloadRequest, result: &Datum) {
        let session = &mut self.sessions[client];
        session.may_be_cut_off = false;
        if request.is_write() {
            self.ending.writers.accepted(client);
        }
        self.ending.observe(request, result, ValueProof::Acknowledged);
        match (request.f, request.key, result) {
            (_, Some(key), Datum::Int(_)) => _ = self.latest.insert(key, result.clone()),
            ("cas", Some(key), Datum::List(values)) => _ = self.latest.insert(key, values[1].clone()),
            ("poll", _, Datum::List(records)) => {
                session.offset = last_offset(records).unwrap_or(&request.value).clone()
            }
            ("acquire", ..) => {
                let due = now + session.hold;
                let requests = ["write", "release"].map(|f| (due, WorkloadRequest::new(f, result.clone())));
                session.while_holding = requests.into();
            }
            _ => {}
        }
    }

    /// Takes an operation that has failed or is in doubt.
    pub fn failed(&mut self, client: usize, request: &WorkloadRequest, outcome: CompletionType) {
        // A `cas` also fails on a primary, whenever the register holds another value.
        if request.is_write() && (request.f, outcome) != ("cas", CompletionType::Fail) {
            self.ending.writers.refused(client);
        }
        self.ending.count_doubt(request, outcome);
        if outcome == CompletionType::Info {
            self.sessions.iter_mut().for_each(|session| session.may_be_cut_off = true);
        }
    }

    /// Notes that a client has lost its state, and with it any lock.
    pub fn restarted(&mut self, client: usize) {
        self.sessions[client].while_holding.clear();
    }

    /// Discards the operations that no client has invoked yet, and returns their number.
    pub fn discard_rest(&mut self) -> u64 {
        std::mem::take(&mut self.operations).len() as u64
    }
}
