//! The simulated clients. Each has one request at a time, and sends it until it has a result or gives up.

mod calls;
mod earlier_responses;
mod history;
mod issued;
mod refusals;
mod timeouts;

use super::costs::RequestMeter;
use super::failover::FailoverWatch;
use super::full_stack::{PendingCallResult, SimulatedApplication};
use super::nodes::RequestArrivals;
use super::sizes::SizeMeter;
use super::upgrade::refused_sequence;
use super::workload::{
    ClientWorkload, NextRequest, OperationLog, POLL, RequestEnd, RequestSource, SessionScope,
};
use crate::retry::{ATTEMPT_TIMEOUT, AttemptFailure, RequestAttempts};
use crate::simulation::plan::phases::RunPhases;
use crate::simulation::statements::nanos;
use earlier_responses::EarlierResponses;
use issued::IssuedRequest;
use seedfast_boundary::{Instant, NodeId, PeerSet, SessionId};
use seedfast_harness::ValueOrder;
use seedfast_harness::sampler::{Draw, Draws, MILLI};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{ClientInput, ClientOutbox, FailureName, FailureRecord, Nanos, SizedItem};
use seedfast_typed::{
    Disposition, MALFORMED_REQUEST, MAX_REQUEST, TypedService, decode, encode, encoded_len,
};
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

/// The share of the requests that begin at any server, and not at the one that responded last. Only these reach a
/// deposed leader after another client has written to its successor.
const ROAMING_PERCENT: u64 = 50;

/// What the clients of one run are created from.
pub(in crate::simulation) struct ClientsSetup {
    pub(super) draws: Draws,
    pub(super) nodes: u8,
    pub(super) servers: PeerSet,
    /// The nodes that the plan permanently keeps from replicating their writes.
    pub(super) stranded: PeerSet,
    pub(super) clients: usize,
    pub(super) phases: RunPhases,
    /// The numbers of the operations that shrinking has left.
    pub(super) operations: Range<usize>,
    pub(super) values: ValueOrder,
    /// Whether they outwait the timeouts of the nodes during the faults.
    pub(super) is_patient: bool,
    pub(super) arrivals: RequestArrivals,
    pub(super) sizes: Rc<RefCell<SizeMeter>>,
    /// One for each client if they use the real one, and otherwise none.
    pub(super) applications: Vec<SimulatedApplication>,
}

pub(in crate::simulation) type ClientsFactory =
    Arc<dyn Fn(ClientsSetup) -> Result<Box<dyn SimulatedClients>, String> + Send + Sync>;

/// The error ends the run.
pub(super) type ClientVerdict = Result<(), Box<FailureRecord>>;

/// The clients of one run, without the types of their protocol.
pub(in crate::simulation) trait SimulatedClients {
    fn turn(
        &mut self,
        client: usize,
        now: Nanos,
        input: ClientInput,
        out: &mut dyn ClientOutbox,
    ) -> ClientVerdict;
    /// Notes that the faults have ended, except that these nodes stay cut off from the others.
    fn healed(&mut self, cut_off: PeerSet);
    /// Gives them the servers for their next requests, and whether the operator still changes the members.
    fn follow(&mut self, servers: PeerSet, is_changing: bool);
    /// Whether the clients wait after the heal, until the nodes have converged.
    fn is_idle(&self) -> bool;
    fn resume(&mut self, now: Nanos);
    /// Returns when the workload last came closer to its end.
    fn last_progress(&self) -> Nanos;
    /// Describes what a client still waits for, unless the workload has ended.
    fn unfinished(&self) -> Option<String>;
    fn judge(&mut self) -> Vec<FailureRecord>;
    fn evidence(&self) -> &Evidence;
    fn meter(&mut self) -> &mut RequestMeter;
    fn history(&self) -> String;
    /// Begins the sabotage of the canary with earlier responses.
    fn repeat_responses(&mut self);
    fn has_repeated_response(&self) -> bool;
}

/// The request on which a client works.
struct CurrentRequest {
    /// Its place in [`ProtocolClients::issued`].
    index: usize,
    attempts: RequestAttempts,
    began: Nanos,
    is_read: bool,
    /// The sequence number of the attempt in flight; `None` during a pause.
    awaited: Option<u64>,
}

struct SimulatedClient {
    draw: Draw,
    /// The server at which the next request begins.
    server: NodeId,
    /// The mean time between its requests during the faults, if it paces them.
    pace: Option<Nanos>,
    current: Option<CurrentRequest>,
    is_done: bool,
}

pub(in crate::simulation) struct ProtocolClients<S: TypedService> {
    source: Box<dyn RequestSource<S::Request, S::Response>>,
    log: OperationLog,
    clients: Vec<SimulatedClient>,
    /// The application of each client with the result of its present call, if they use the real client.
    applications: Vec<(SimulatedApplication, PendingCallResult<S::Response>)>,
    issued: Vec<IssuedRequest<S>>,
    /// The place in `issued` of the request that ended last.
    last_ended: Option<usize>,
    servers: PeerSet,
    failover: Option<FailoverWatch>,
    arrivals: RequestArrivals,
    sizes: Rc<RefCell<SizeMeter>>,
    /// Whether attempts time out as those of the real client, which keeps their connections until the request ends.
    is_full_stack: bool,
    timeout: Nanos,
    /// The time that is added to each timeout after the faults, in a control run for a stall.
    patience: Nanos,
    is_patient: bool,
    earlier_responses: Option<EarlierResponses>,
    last_sequence: u64,
    evidence: Evidence,
    meter: RequestMeter,
}

/// Connections never damage their bytes, so this is a mistake in the types.
pub(super) fn undecodable_response(node: NodeId, bytes: &[u8]) -> FailureRecord {
    let what = match bytes {
        MALFORMED_REQUEST => "could not decode a request: use no serde attribute that skips fields or tags",
        _ => {
            "responded with a value that does not decode as `Response`: use `cx.respond`, which checks the type"
        }
    };
    FailureRecord::new(FailureName::Response, format!("{node} {what}")).naming([node])
}

fn wake(at: Nanos, out: &mut dyn ClientOutbox) {
    out.timer(0, Some(Instant::from_nanos(at)));
}

fn any_of(servers: PeerSet, draw: &mut Draw) -> NodeId {
    servers.iter().nth(draw.node(servers.len() as u8).into()).expect("the first nodes serve clients")
}

impl<S: TypedService> ProtocolClients<S> {
    pub(in crate::simulation) fn new(
        workload: &ClientWorkload<S::Request, S::Response>,
        setup: ClientsSetup,
    ) -> Result<Self, String> {
        let distance =
            setup.phases.window / workload.settings.operations.max(1) * setup.phases.operations_divisor;
        let pace = (setup.phases.paces_requests && !workload.has_costly_model())
            .then(|| setup.phases.timeout.min(distance * setup.clients as u64));
        let clients = (0..setup.clients).map(|client| {
            let mut draw = setup.draws.of(&format!("client {client}"));
            SimulatedClient {
                server: any_of(setup.servers, &mut draw),
                draw,
                pace,
                current: None,
                is_done: false,
            }
        });
        Ok(ProtocolClients {
            source: workload.begin(&setup)?,
            log: OperationLog::new(
                setup.nodes,
                setup.clients,
                workload.sessions(),
                setup.phases.ending.is_idle,
            ),
            failover: (setup.phases.awaits_failover && workload.sessions() != SessionScope::Server)
                .then(|| FailoverWatch::new(setup.phases.timeout)),
            clients: clients.collect(),
            applications: setup
                .applications
                .into_iter()
                .map(|one| (one, PendingCallResult::default()))
                .collect(),
            issued: Vec::new(),
            last_ended: None,
            servers: setup.servers,
            arrivals: setup.arrivals,
            sizes: setup.sizes,
            is_full_stack: setup.phases.is_full_stack,
            timeout: nanos(workload.settings_for(&setup.phases).timeout),
            patience: setup.phases.control.patience,
            is_patient: setup.is_patient,
            earlier_responses: None,
            last_sequence: 0,
            evidence: Evidence::default(),
            meter: RequestMeter::default(),
        })
    }

    fn begin_request(&mut self, id: usize, now: Nanos, out: &mut dyn ClientOutbox) -> ClientVerdict {
        if self.is_idle() {
            wake(now + POLL, out);
            return Ok(());
        }
        let client = &mut self.clients[id];
        match self.source.next(id, now, &mut self.log) {
            NextRequest::Wait(until) => wake(until, out),
            NextRequest::Done => client.is_done = true,
            NextRequest::Send(request) => {
                self.sizes.borrow_mut().add(SizedItem::Request, encoded_len(&request), MAX_REQUEST)?;
                // After the faults a client keeps to a server that works, because another may be broken permanently.
                let may_roam = !self.log.is_healed && self.log.sessions != SessionScope::Server;
                if client.draw.percent(ROAMING_PERCENT) && may_roam {
                    client.server = any_of(self.servers, &mut client.draw);
                }
                // A node that is cut off or removed may respond, but with a state that stays behind.
                if !self.servers.and_not(self.log.cut_off).contains(client.server) {
                    client.server = any_of(self.servers.and_not(self.log.cut_off), &mut client.draw);
                }
                let is_read = self.source.is_reading(id).unwrap_or_else(|| S::is_idempotent(&request));
                if let Some(watch) = &self.failover {
                    let successor =
                        watch.successors(self.servers, 0).map(|others| any_of(others, &mut client.draw));
                    client.server = if is_read { watch.former() } else { successor }.unwrap_or(client.server);
                }
                let attempts = RequestAttempts::new(self.servers, client.server, S::is_idempotent(&request));
                let current =
                    CurrentRequest { index: self.issued.len(), attempts, began: now, is_read, awaited: None };
                self.meter.begin(now);
                self.issued.push(IssuedRequest {
                    client: id,
                    operation: self.log.pending(id),
                    request: Rc::new(request),
                    sequences: Vec::new(),
                    server: client.server,
                    response: None,
                    error: None,
                });
                if self.applications.is_empty() {
                    self.begin_attempt(id, current, now, out);
                } else {
                    self.begin_call(id, current);
                }
            }
        }
        Ok(())
    }

    fn begin_attempt(
        &mut self,
        id: usize,
        mut current: CurrentRequest,
        now: Nanos,
        out: &mut dyn ClientOutbox,
    ) {
        self.last_sequence += 1;
        current.awaited = Some(self.last_sequence);
        self.log.retried_for = now - current.began;
        let issued = &mut self.issued[current.index];
        issued.sequences.push(self.last_sequence);
        issued.server = current.attempts.target();
        issued.response = None;
        let bytes = encode(&*issued.request, out.buffer());
        out.request(issued.server, SessionId::NONE, self.last_sequence, bytes);

        let is_limited = self.is_full_stack && S::is_idempotent(&issued.request);
        let wait = self.draw_attempt_timeout(id);
        let wait = if is_limited { wait.min(ATTEMPT_TIMEOUT.as_nanos()) } else { wait };
        wake(now + wait + self.current_patience(), out);
        self.clients[id].current = Some(current);
    }

    fn fail_attempt(
        &mut self,
        id: usize,
        mut current: CurrentRequest,
        failure: AttemptFailure,
        now: Nanos,
        out: &mut dyn ClientOutbox,
    ) -> ClientVerdict {
        current.awaited = None;
        if failure != AttemptFailure::InDoubt {
            self.issued[current.index].sequences.pop();
        }
        current.attempts.set_servers(self.servers);
        let mut retry = current.attempts.fail(failure).map(|pause| now + pause.as_nanos());
        if let Some(watch) =
            self.failover.as_ref().filter(|_| !current.is_read && !current.attempts.is_in_doubt())
            && let Some(others) = watch.successors(self.servers, now - current.began)
        {
            let is_idempotent = S::is_idempotent(&self.issued[current.index].request);
            current.attempts =
                RequestAttempts::new(self.servers, any_of(others, &mut self.clients[id].draw), is_idempotent);
            retry = Some(now + watch.pause());
        }
        let deadline = current.began + self.timeout + self.current_patience();
        if let Some(at) = retry.filter(|at| *at < deadline && !self.is_idle()) {
            self.clients[id].current = Some(current);
            wake(at, out);
            return Ok(());
        }
        self.end_request(id, &current, false, now, out)
    }

    fn end_request(
        &mut self,
        id: usize,
        current: &CurrentRequest,
        is_completed: bool,
        now: Nanos,
        out: &mut dyn ClientOutbox,
    ) -> ClientVerdict {
        if is_completed {
            self.sabotage_response(current.index, out);
        }
        let issued = &self.issued[current.index];
        let end = match &issued.response {
            Some(response) if is_completed => RequestEnd::Completed(response),
            _ if !issued.sequences.is_empty() => RequestEnd::InDoubt,
            _ => RequestEnd::NotExecuted,
        };
        self.last_ended = Some(current.index);
        self.log.server = issued.server;
        if self.is_full_stack {
            out.close(issued.server);
        }
        if let Some(watch) = self.failover.as_mut().filter(|_| is_completed && !current.is_read) {
            watch.written(issued.server);
        }
        self.meter.end(current.began, now, is_completed);
        let pause = self.source.end(id, now, end, &mut self.log).map_err(|why| {
            FailureRecord::with_message(FailureName::Response, format!("{} {why}", issued.describe()))
        })?;
        let client = &mut self.clients[id];
        client.server = if is_completed { issued.server } else { current.attempts.target() };
        let paced = client
            .pace
            .filter(|_| !self.log.is_healed)
            .map_or(0, |pace| current.began + client.draw.between(0, 2 * pace));
        wake(paced.max(now + pause) + client.draw.between(1, MILLI), out);
        Ok(())
    }

    fn receive(
        &mut self,
        id: usize,
        node: NodeId,
        bytes: &[u8],
        now: Nanos,
        out: &mut dyn ClientOutbox,
    ) -> ClientVerdict {
        let (sequence, response) =
            decode::<(u64, S::Response)>(bytes).map_err(|_| undecodable_response(node, bytes))?;
        let disposition = S::disposition(&response);
        let may_be_late = self.is_full_stack && disposition == Disposition::Completed;
        let is_awaited = |current: &mut CurrentRequest| {
            current.awaited == Some(sequence)
                || may_be_late && self.issued[current.index].sequences.contains(&sequence)
        };
        let Some(current) = self.clients[id].current.take_if(is_awaited) else { return Ok(()) };
        self.issued[current.index].server = node;
        self.issued[current.index].response = Some(response);
        match disposition {
            Disposition::Completed => self.end_request(id, &current, true, now, out),
            Disposition::Redirect(to) => {
                self.fail_attempt(id, current, AttemptFailure::NotExecuted(to), now, out)
            }
            _ => self.fail_attempt(id, current, AttemptFailure::InDoubt, now, out),
        }
    }
}

impl<S: TypedService> SimulatedClients for ProtocolClients<S> {
    fn turn(
        &mut self,
        id: usize,
        now: Nanos,
        input: ClientInput,
        out: &mut dyn ClientOutbox,
    ) -> ClientVerdict {
        match input {
            ClientInput::Response { bytes, .. } if let Some(sequence) = refused_sequence(&bytes) => {
                self.end_refused(id, sequence, now, out)?
            }
            ClientInput::Response { node, bytes, .. } => self.receive(id, node, &bytes, now, out)?,
            ClientInput::Closed { node, .. } => {
                let is_affected = |current: &mut CurrentRequest| {
                    current.awaited.is_some() && current.attempts.target() == node
                };
                let Some(current) = self.clients[id].current.take_if(is_affected) else { return Ok(()) };
                // The world reports a refused connection like a broken one, although a real client can distinguish them.
                let failure =
                    match current.awaited.filter(|sequence| self.arrivals.may_have_arrived(*sequence)) {
                        Some(_) => AttemptFailure::InDoubt,
                        None => AttemptFailure::NotExecuted(None),
                    };
                self.fail_attempt(id, current, failure, now, out)?;
            }
            ClientInput::Start { .. } | ClientInput::Timer { .. } => match self.clients[id].current.take() {
                None => self.begin_request(id, now, out)?,
                Some(called) if !self.applications.is_empty() => self.end_call(id, called, now, out)?,
                Some(paused) if paused.awaited.is_none() && self.is_idle() => {
                    self.end_request(id, &paused, false, now, out)?
                }
                Some(paused) if paused.awaited.is_none() => self.begin_attempt(id, paused, now, out),
                Some(waiting) if self.waits_longer(id) => {
                    self.clients[id].current = Some(waiting);
                    wake(now + self.timeout, out);
                }
                Some(timed_out) => {
                    if !self.is_full_stack {
                        out.close(timed_out.attempts.target());
                    }
                    self.fail_attempt(id, timed_out, AttemptFailure::InDoubt, now, out)?;
                }
            },
        }
        Ok(())
    }

    fn healed(&mut self, cut_off: PeerSet) {
        self.log.is_healed = true;
        self.log.cut_off = cut_off;
        self.failover = None;
    }

    fn follow(&mut self, servers: PeerSet, is_changing: bool) {
        self.log.awaits_members = is_changing;
        if !servers.and_not(self.log.cut_off).is_empty() {
            self.servers = servers;
        }
    }

    fn is_idle(&self) -> bool {
        self.log.is_healed && self.log.awaits_convergence
    }

    fn resume(&mut self, now: Nanos) {
        self.log.awaits_convergence = false;
        self.log.last_progress = now;
    }

    fn last_progress(&self) -> Nanos {
        self.log.last_progress
    }

    fn unfinished(&self) -> Option<String> {
        if self.clients.iter().all(|client| client.is_done) {
            return None;
        }
        let last = self.last_ended.map(|index| &self.issued[index]).or(self.issued.last());
        let example = last.map(|issued| format!("; the last request was {}", issued.describe()));
        Some(self.source.awaited() + &example.unwrap_or_default())
    }

    fn judge(&mut self) -> Vec<FailureRecord> {
        self.judge_history()
    }

    fn evidence(&self) -> &Evidence {
        &self.evidence
    }

    fn meter(&mut self) -> &mut RequestMeter {
        &mut self.meter
    }

    fn history(&self) -> String {
        self.log.history.json_lines()
    }

    fn repeat_responses(&mut self) {
        self.earlier_responses = Some(EarlierResponses::default());
    }

    fn has_repeated_response(&self) -> bool {
        self.earlier_responses.as_ref().is_some_and(|responses| responses.has_replaced)
    }
}
