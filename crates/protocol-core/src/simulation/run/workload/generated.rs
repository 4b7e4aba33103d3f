//! A workload of the user's own requests, judged by the user's sequential model.

use super::search::{ObservedCall, SearchResult, linearize};
use super::source::POLL;
use super::{
    ClientWorkload, FixedSettings, NextRequest, OperationLog, RequestEnd, RequestSource, SourceFactory,
};
use crate::simulation::run::clients::ClientsSetup;
use seedfast_boundary::random::Random;
use seedfast_harness::UniqueValues;
use seedfast_harness::checkers::{CompletionType, Datum};
use seedfast_harness::sampler::Draw;
use seedfast_harness::workloads::{ReadyWorkload, WorkloadKind};
use seedfast_sim::evidence::{Doubt, Evidence, SubjectEvidence, WarningKind};
use seedfast_sim::{BTreeMap, FailureName, FailureRecord, NamedOperation, Nanos};
use std::collections::VecDeque;
use std::fmt::{self, Debug};
use std::sync::Arc;

/// One seed in which clients meet at a key outweighs so many in which they do not. Rarer meetings are chance.
const SEEDS_PER_MEETING: u64 = 4;
/// Number of requests in a row that each client must complete after the faults. One alone might be a read.
const FINAL_REQUESTS: u32 = 8;
/// Maximum number of requests that are due at the same time. At even distances, they would hardly ever overlap.
const MAX_BURST: u64 = 12;

/// Each request in doubt can double the search. From this number on, clients wait for their whole timeout.
const DOUBTS_BEFORE_PATIENCE: u32 = 4;
/// From this number on, they send nothing until the faults have ended.
const MAX_DOUBTS: u32 = 8;

/// The service as a single copy that executes one request at a time. A history must be linearizable with respect to it.
///
/// To keep that search small, the clients pause until the faults end once eight requests are in doubt. After the faults,
/// each client has to complete eight requests in a row.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// /// A request pushes its value, or else pops one.
/// #[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
/// struct Stack(Vec<u64>);
///
/// impl ReferenceModel for Stack {
///     type Request = Option<u64>;
///     type Response = Option<u64>;
///
///     fn apply(&mut self, request: &Option<u64>) -> Option<u64> {
///         let Some(value) = *request else { return self.0.pop() };
///         self.0.push(value);
///         None
///     }
/// }
///
/// let workload = ClientWorkload::modelled(Stack::default(), |draw| match draw.random.below(2) {
///     0 => Some(draw.unique),
///     _ => None,
/// });
/// ```
pub trait ReferenceModel: Clone + Ord + Send + Sync + 'static {
    /// The requests that the generator returns.
    type Request: Clone + Debug;
    /// The responses of the protocol.
    type Response: Clone + Debug + PartialEq;

    /// Executes a request, and returns the correct response.
    fn apply(&mut self, request: &Self::Request) -> Self::Response;

    /// Executes a request that got `response`, and returns whether that is correct. Override it if several responses
    /// are, as when a transaction may abort.
    fn accepts(&mut self, request: &Self::Request, response: &Self::Response) -> bool {
        self.apply(request) == *response
    }

    /// Returns the object to which a request applies, if objects are independent. Each is then checked by itself, which
    /// is faster and gives shorter reports.
    fn key(_request: &Self::Request) -> u64 {
        0
    }
}

/// What a generator builds a request from.
#[non_exhaustive]
pub struct RequestDraw<'a, R> {
    /// The number of the client, from 0.
    pub client: u64,
    /// A number that no other request of the run gets. If it is the value of a write, a read identifies that write.
    /// These numbers come in any order, from 1 to [the limit](ClientWorkload::values_below).
    pub unique: u64,
    /// Random numbers from the seed.
    pub random: Random,
    /// The response to this client's previous request, if that has completed.
    pub previous: Option<&'a R>,
}

impl<R: fmt::Debug> fmt::Debug for RequestDraw<'_, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestDraw")
            .field("client", &self.client)
            .field("unique", &self.unique)
            .field("previous", &self.previous)
            .finish_non_exhaustive()
    }
}

type RequestGenerator<Q, R> = Arc<dyn Fn(&mut RequestDraw<'_, R>) -> Q + Send + Sync>;
type ModelCheck<Q, R> = Arc<
    dyn Fn(&[GeneratedCall<Q, R>], &OperationLog, &mut SubjectEvidence) -> Vec<FailureRecord> + Send + Sync,
>;

/// Workloads of your own.
impl<Q: Clone + Debug + 'static, R: Clone + Debug + 'static> ClientWorkload<Q, R> {
    /// Sends the requests that `generate` returns, and checks that the responses are linearizable with respect to a model
    /// that begins as `initial`.
    pub fn modelled<M: ReferenceModel<Request = Q, Response = R>>(
        initial: M,
        generate: impl Fn(&mut RequestDraw<'_, R>) -> Q + Send + Sync + 'static,
    ) -> Self {
        let judge: ModelCheck<Q, R> =
            Arc::new(move |calls, log, evidence| check(&initial, calls, log, evidence));
        Self::generated(Arc::new(generate), Some(judge))
    }

    /// Sends the requests that `generate` returns, and requires only that they complete after the faults. It is the load
    /// for a protocol that invariants judge.
    pub fn unchecked(generate: impl Fn(&mut RequestDraw<'_, R>) -> Q + Send + Sync + 'static) -> Self {
        Self::generated(Arc::new(generate), None)
    }

    fn generated(generate: RequestGenerator<Q, R>, check: Option<ModelCheck<Q, R>>) -> Self {
        // A longer history could exceed the budget of the search.
        let fixed = FixedSettings {
            operations: check.is_some(),
            model: true,
            is_unchecked: check.is_none(),
            ..FixedSettings::default()
        };
        let factory: SourceFactory<Q, R> = Box::new(move |settings, setup| {
            setup.arrivals.keeps_responses.set(check.is_some());
            Box::new(GeneratedSource {
                generate: generate.clone(),
                check: check.clone(),
                planned: plan_requests(settings.operations, setup),
                final_draw: setup.draws.of("final requests"),
                final_values: UniqueValues::after(settings.operations, setup.values),
                calls: Vec::new(),
                doubts: 0,
                completed_in_a_row: vec![0; setup.clients],
                longest_row: vec![0; setup.clients],
            })
        });
        // Registers have the same defaults, and are checked for linearizability too.
        ClientWorkload {
            settings: ReadyWorkload::new(WorkloadKind::Register),
            fixed,
            has_tokens: false,
            factory,
        }
    }
}

/// The draws of one request. They do not depend on which others shrinking has removed.
struct PlannedRequest {
    due: Nanos,
    unique: u64,
    seed: u64,
}

fn plan_requests(operations: u64, setup: &ClientsSetup) -> VecDeque<PlannedRequest> {
    let mut draw = setup.draws.of("operations");
    let mut burst = 0..0;
    let all = (0..setup.operations.end as u64).map(|number| {
        if number == burst.end {
            burst = number..number + draw.between(1, MAX_BURST);
        }
        PlannedRequest {
            due: setup.phases.window / operations * burst.start,
            unique: setup.values.value(number + 1),
            seed: draw.between(0, u64::MAX),
        }
    });
    all.skip(setup.operations.start).collect()
}

struct GeneratedCall<Q, R> {
    client: usize,
    request: Q,
    response: Option<R>,
}

struct GeneratedSource<Q, R> {
    generate: RequestGenerator<Q, R>,
    check: Option<ModelCheck<Q, R>>,
    planned: VecDeque<PlannedRequest>,
    final_draw: Draw,
    final_values: UniqueValues,
    /// Number of requests in doubt that a model has to explain.
    doubts: u32,
    /// The operations of the history, by their numbers, and then the extra requests.
    calls: Vec<GeneratedCall<Q, R>>,
    /// For each client, since the end of the faults.
    completed_in_a_row: Vec<u32>,
    /// The highest value that `completed_in_a_row` has had for each client.
    longest_row: Vec<u32>,
}

impl<Q: Clone, R> GeneratedSource<Q, R> {
    fn call(&mut self, client: usize, unique: u64, seed: u64) -> Q {
        let previous =
            self.calls.iter().rfind(|call| call.client == client).and_then(|call| call.response.as_ref());
        let mut draw =
            RequestDraw { client: client as u64, unique, random: Random::from_seed(seed), previous };
        let request = (self.generate)(&mut draw);
        self.calls.push(GeneratedCall { client, request: request.clone(), response: None });
        request
    }
}

fn text(value: &impl Debug) -> Datum {
    Datum::Text(format!("{value:?}").into())
}

impl<Q: Clone + Debug, R: Clone + Debug> RequestSource<Q, R> for GeneratedSource<Q, R> {
    fn next(&mut self, client: usize, now: Nanos, log: &mut OperationLog) -> NextRequest<Q> {
        if self.completed_in_a_row[client] == FINAL_REQUESTS {
            return NextRequest::Done;
        }
        let (unique, seed) = if log.is_healed {
            (self.final_values.take(), self.final_draw.between(0, u64::MAX))
        } else if let Some(planned) = self.planned.pop_front_if(|planned| planned.due <= now) {
            (planned.unique, planned.seed)
        } else {
            return NextRequest::Wait(
                self.planned.front().map_or(Nanos::MAX, |planned| planned.due).min(now + POLL),
            );
        };

        let request = self.call(client, unique, seed);
        log.invoke(client, now, "call", Datum::Null, text(&request));
        NextRequest::Send(request)
    }

    fn end(
        &mut self,
        client: usize,
        now: Nanos,
        end: RequestEnd<'_, R>,
        log: &mut OperationLog,
    ) -> Result<Nanos, String> {
        let outcome = match end {
            RequestEnd::Completed(response) => {
                let operation = log.complete(client, now, CompletionType::Ok, text(response));
                self.calls[operation as usize].response = Some(response.clone());
                self.completed_in_a_row[client] += u32::from(log.is_healed);
                // Only a longer row is progress, because reads may complete forever while every write fails.
                if self.completed_in_a_row[client] > self.longest_row[client] {
                    self.longest_row[client] = self.completed_in_a_row[client];
                    log.last_progress = now;
                }
                return Ok(0);
            }
            RequestEnd::NotExecuted => CompletionType::Fail,
            RequestEnd::InDoubt => CompletionType::Info,
        };
        log.complete(client, now, outcome, Datum::Null);
        self.doubts += u32::from(outcome == CompletionType::Info && self.check.is_some());
        log.is_patient = self.doubts >= DOUBTS_BEFORE_PATIENCE;
        if self.doubts >= MAX_DOUBTS {
            self.planned.clear();
        }
        self.completed_in_a_row[client] = 0;
        Ok(POLL)
    }

    fn may_get(&self, _: usize, _: &R) -> bool {
        true
    }

    fn extra(&mut self, client: usize) -> Q {
        let unique = self.final_values.take();
        let seed = self.final_draw.between(0, u64::MAX);
        self.call(client, unique, seed)
    }

    fn extra_completed(&mut self, response: &R) {
        self.calls.last_mut().expect("it has a request").response = Some(response.clone());
    }

    fn awaited(&self) -> String {
        let client =
            self.completed_in_a_row.iter().position(|count| *count < FINAL_REQUESTS).unwrap_or_default();
        format!("c{client} could not complete {FINAL_REQUESTS} requests in a row")
    }

    fn judge(&self, log: &OperationLog, evidence: &mut Evidence) -> Vec<FailureRecord> {
        let subject = evidence.of(if self.check.is_some() { "linearizable" } else { "unchecked requests" });
        for operation in log.history.operations() {
            subject.count(operation.outcome.name(), 1);
        }
        subject.expect(
            WarningKind::NoOperations,
            self.calls.iter().any(|call| call.response.is_some()),
            || Doubt::new("no request completed", "check the generator and `disposition`"),
        );
        self.check.as_ref().map(|check| check(&self.calls, log, subject)).unwrap_or_default()
    }
}

/// Checks the history of each key. Violations come before the histories that remain undecided.
fn check<M: ReferenceModel>(
    initial: &M,
    calls: &[GeneratedCall<M::Request, M::Response>],
    log: &OperationLog,
    evidence: &mut SubjectEvidence,
) -> Vec<FailureRecord> {
    let mut by_key = BTreeMap::<u64, Vec<ObservedCall<'_, M>>>::new();
    // A request that was refused, or that reached no server, must have had no effect.
    for (&operation, &arrival) in &log.arrivals {
        let GeneratedCall { client, request, response } = &calls[operation as usize];
        let entry = &log.history.operations()[operation as usize];
        by_key.entry(M::key(request)).or_default().push(ObservedCall {
            operation,
            client: *client,
            interval: entry.invoked.index..entry.returned(),
            arrival,
            is_executed: log.executed.contains(&operation),
            request,
            response: response.as_ref(),
        });
    }
    // A lone client can only meet itself.
    let is_alone = calls.iter().all(|call| call.client == calls[0].client);
    let is_shared = |of_key: &Vec<ObservedCall<'_, M>>| {
        of_key.windows(2).any(|pair| is_alone || pair[0].client != pair[1].client)
    };
    let has_met = by_key.values().any(is_shared);
    evidence.weigh(
        WarningKind::NoContention,
        (!has_met).into(),
        SEEDS_PER_MEETING * u64::from(has_met),
        || {
            Doubt::new(
                "the clients hardly ever met at a key, so none could see what another wrote",
                "draw the keys from a few, as with `draw.random.below(3)`",
            )
        },
    );
    let mut undecided = None;
    for of_key in by_key.values() {
        let SearchResult::Stuck { mut state, last_change, call, is_exhaustive } = linearize(initial, of_key)
        else {
            continue;
        };
        let expected = state.apply(&calls[call as usize].request);
        let after = last_change
            .map_or("at first".to_owned(), |change| format!("after {}", log.history.describe(change)));
        let what = format!("{}: the model responds {expected:?} {after}", log.history.describe(call));
        let operations = last_change.into_iter().chain([call]).map(|operation| {
            let entry = &log.history.operations()[operation as usize];
            NamedOperation {
                node: log.endpoint(calls[operation as usize].client),
                invoked: entry.invoked.time,
                completed: entry.completed.map(|end| end.time),
            }
        });
        let operations = operations.collect();
        if is_exhaustive {
            let what = format!("no order of the operations explains {what}");
            return vec![FailureRecord {
                operations,
                ..FailureRecord::with_message(FailureName::user("linearizable"), what)
            }];
        }
        let what = format!(
            "the search exceeded its budget without an order that explains {what}; to decide it, implement `key` or lower `operations`"
        );
        undecided.get_or_insert(FailureRecord {
            operations,
            ..FailureRecord::with_message(FailureName::Undecided, what)
        });
    }
    undecided.into_iter().collect()
}
