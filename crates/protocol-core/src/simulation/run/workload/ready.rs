//! Runs a ready workload: its operations during the faults, then a final write and a final read by every client.

use super::source::POLL;
use super::{NextRequest, OperationLog, RequestEnd, RequestSource, Returned};
use crate::simulation::run::clients::ClientsSetup;
use crate::simulation::statements::nanos;
use seedfast_boundary::PeerSet;
use seedfast_harness::checkers::{CompletionType, ConsistencyModel, Datum, OTHER_VALUE};
use seedfast_harness::sampler::MILLI;
use seedfast_harness::workloads::{NextOperation, ReadyWorkload, WorkloadKind, WorkloadRequest};
use seedfast_harness::{EndingProgress, HistoryChecker, ModelJudge, WorkloadSource, check_history};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureName, FailureRecord, Nanos};
use std::sync::Arc;

/// The first pause after a final operation was in vain. It doubles at most five times.
const SETBACK_PAUSE: Nanos = 20 * MILLI;
/// The final reads count as progress up to this multiple of the operations. A queue that never empties is a stall.
const MAX_READS_PER_OPERATION: u64 = 10;

pub(super) struct WorkloadMapping<Q, R> {
    pub(super) request: Box<dyn Fn(&WorkloadRequest) -> Q + Send + Sync>,
    pub(super) returned: fn(&R) -> Returned,
    pub(super) checker: HistoryChecker,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ReadyPhase {
    Setup,
    Operations,
    FinalWrite,
    Written,
    FinalRead,
    Done,
}

#[derive(Clone)]
struct ReadyClient {
    phase: ReadyPhase,
    pending: Option<WorkloadRequest>,
    final_reads: u64,
    /// What its last result lacked.
    behind: Option<String>,
}

pub(super) struct ReadySource<Q, R> {
    settings: ReadyWorkload,
    mapping: Arc<WorkloadMapping<Q, R>>,
    source: WorkloadSource,
    clients: Vec<ReadyClient>,
    /// The nodes whose results are in doubt, because the writes that they acknowledge or return may never reach another.
    stranded: PeerSet,
}

/// Whether a node can satisfy a model without coordination. Under the others, the loss of a node excuses no lost write.
pub(super) fn allows_local_writes(model: ConsistencyModel) -> bool {
    use ConsistencyModel::{Counter, Queue, ReadCommitted, ReadUncommitted, Set, SetFull};
    model.is_causal() || matches!(model, Set | SetFull | Counter | Queue | ReadUncommitted | ReadCommitted)
}

impl<Q, R> ReadySource<Q, R> {
    pub(super) fn new(
        settings: ReadyWorkload,
        mapping: Arc<WorkloadMapping<Q, R>>,
        setup: &ClientsSetup,
    ) -> Self {
        let source = WorkloadSource::new(
            settings,
            &setup.draws,
            setup.clients,
            setup.phases.window,
            setup.operations.clone(),
            setup.values,
        );
        let phase =
            if settings.kind == WorkloadKind::Bank { ReadyPhase::Setup } else { ReadyPhase::Operations };
        let client = ReadyClient { phase, pending: None, final_reads: 0, behind: None };
        let stranded = if allows_local_writes(settings.model) { setup.stranded } else { PeerSet::EMPTY };
        ReadySource { settings, mapping, source, stranded, clients: vec![client; setup.clients] }
    }

    /// Returns the next operation of a client in its phase, or `Done` at the end of the phase.
    fn next_in_phase(&mut self, client: usize, now: Nanos, log: &OperationLog) -> NextOperation {
        let is_healed = log.is_healed;
        let phase = self.clients[client].phase;
        let is_ahead = self.clients.iter().any(|other| other.phase < phase);
        let wait = NextOperation::Wait(now + POLL);
        let invoke =
            |request: Option<WorkloadRequest>| request.map_or(NextOperation::Done, NextOperation::Invoke);
        if is_healed {
            self.source.discard_rest();
        }
        match phase {
            ReadyPhase::Setup => NextOperation::Invoke(self.source.setup()),
            ReadyPhase::Operations => self.source.next_for(client, now),
            ReadyPhase::FinalWrite if is_ahead || !is_healed || self.source.ending.awaits_turn(client) => {
                wait
            }
            ReadyPhase::FinalWrite => invoke(self.source.ending.next_write(client)),
            ReadyPhase::Written if is_ahead || log.awaits_members => wait,
            ReadyPhase::FinalRead if self.source.ending.awaits_reads(client) => wait,
            ReadyPhase::FinalRead => invoke(self.source.ending.next_read(client)),
            ReadyPhase::Written | ReadyPhase::Done => NextOperation::Done,
        }
    }

    /// Handles the success of a final operation, and returns the pause before the next.
    fn advance_ending(
        &mut self,
        id: usize,
        now: Nanos,
        request: &WorkloadRequest,
        result: &Datum,
        log: &mut OperationLog,
    ) -> Nanos {
        let mut pause = 0;
        match self.source.ending.succeeded(id, request, result) {
            EndingProgress::Behind(what) => {
                self.clients[id].behind = Some(what);
                return self.pause_after_setback(id);
            }
            EndingProgress::NearlyDrained => pause = nanos(self.settings.final_read_after),
            EndingProgress::Drained(drain, rest) => {
                log.invoke(id, now, drain.f, Datum::Null, drain.value);
                log.complete(id, now, CompletionType::Ok, rest);
            }
            _ => {}
        }
        // The first step of a final write is no progress, because the second may fail every time.
        let max_reads = MAX_READS_PER_OPERATION * (self.settings.operations + self.clients.len() as u64);
        let client = &mut self.clients[id];
        if client.phase == ReadyPhase::FinalRead && client.final_reads < max_reads {
            client.final_reads += 1;
            log.last_progress = log.last_progress.max(now + pause);
        }
        pause
    }

    /// The pauses of the clients differ, so that their conflicts do not repeat.
    fn pause_after_setback(&self, client: usize) -> Nanos {
        (SETBACK_PAUSE + client as u64 * MILLI)
            << self.source.ending.setbacks(client).saturating_sub(1).min(5)
    }
}

impl<Q, R> RequestSource<Q, R> for ReadySource<Q, R> {
    fn next(&mut self, id: usize, now: Nanos, log: &mut OperationLog) -> NextRequest<Q> {
        let next = self.next_in_phase(id, now, log);
        let client = &mut self.clients[id];
        match next {
            NextOperation::Wait(until) => NextRequest::Wait(until),
            NextOperation::Invoke(operation) => {
                if client.phase != ReadyPhase::Setup {
                    log.invoke(id, now, operation.f, operation.key.into(), operation.value.clone());
                }
                NextRequest::Send((self.mapping.request)(client.pending.insert(operation)))
            }
            NextOperation::Done => {
                let (phase, pause) = match client.phase {
                    ReadyPhase::Setup | ReadyPhase::Operations => (ReadyPhase::FinalWrite, 0),
                    ReadyPhase::FinalWrite => (ReadyPhase::Written, 0),
                    ReadyPhase::Written => (ReadyPhase::FinalRead, nanos(self.settings.final_read_after)),
                    ReadyPhase::FinalRead => (ReadyPhase::Done, 0),
                    ReadyPhase::Done => return NextRequest::Done,
                };
                client.phase = phase;
                log.last_progress = log.last_progress.max(now + pause);
                NextRequest::Wait(now + pause)
            }
        }
    }

    fn end(
        &mut self,
        id: usize,
        now: Nanos,
        end: RequestEnd<'_, R>,
        log: &mut OperationLog,
    ) -> Result<Nanos, String> {
        let client = &mut self.clients[id];
        let request = client.pending.take().expect("the client has sent a request");
        client.behind = None;
        // A planned fault may have been withheld, and its node then has to serve the final operations.
        let is_stranded = self.stranded.contains(log.server)
            && (client.phase == ReadyPhase::Operations || log.cut_off.contains(log.server));
        let returned = match end {
            RequestEnd::Completed(_) if is_stranded => None,
            RequestEnd::Completed(response) => Some((self.mapping.returned)(response)),
            RequestEnd::NotExecuted => Some(Returned::Failed),
            RequestEnd::InDoubt => None,
        };
        let (outcome, result) = match &returned {
            None => (CompletionType::Info, request.value.clone()),
            Some(Returned::Failed | Returned::Mismatch) => (CompletionType::Fail, request.value.clone()),
            Some(returned) => {
                let result = returned.result(self.settings.kind, &request).ok_or_else(|| {
                    format!("is mapped to {returned:?}, which cannot be the result of this `{}`: check the mapping and `disposition`", request.f)
                })?;
                (CompletionType::Ok, result)
            }
        };
        if client.phase == ReadyPhase::Setup {
            if outcome == CompletionType::Ok {
                client.phase = ReadyPhase::Operations;
            }
            return Ok(SETBACK_PAUSE);
        }
        let operation = log.complete(id, now, outcome, result.clone());
        if returned == Some(Returned::Mismatch) {
            log.history.set_error(operation, OTHER_VALUE);
        }
        match (client.phase, outcome) {
            (ReadyPhase::Operations, CompletionType::Ok) => self.source.succeeded(id, now, &request, &result),
            (ReadyPhase::Operations, _) => self.source.failed(id, &request, outcome),
            (_, CompletionType::Ok) => return Ok(self.advance_ending(id, now, &request, &result, log)),
            _ => {
                self.source.ending.failed(id, &request, outcome);
                return Ok(self.pause_after_setback(id));
            }
        }
        Ok(0)
    }

    fn is_reading(&self, client: usize) -> Option<bool> {
        self.clients[client].pending.as_ref().map(|request| !request.is_write())
    }

    fn may_get(&self, client: usize, response: &R) -> bool {
        let kind = self.settings.kind;
        let fits = |request| (self.mapping.returned)(response).result(kind, request).is_some();
        // Earlier balances have the right sum, which is all that the model of a bank requires.
        kind != WorkloadKind::Bank && self.clients[client].pending.as_ref().is_some_and(fits)
    }

    fn extra(&mut self, client: usize) -> Q {
        (self.mapping.request)(&self.source.ending.extra_write(client))
    }

    fn awaited(&self) -> String {
        let slowest = self.clients.iter().enumerate().min_by_key(|(_, client)| client.phase);
        let (id, client) = slowest.expect("a workload has a client");
        match (&client.behind, client.phase) {
            (Some(what), _) => format!("the read of c{id} {what}"),
            (None, ReadyPhase::FinalRead) => format!("c{id} could not complete its reads"),
            (None, _) => format!("c{id} could not complete a write"),
        }
    }

    fn judge(&self, log: &OperationLog, evidence: &mut Evidence) -> Vec<FailureRecord> {
        let mut judge = ModelJudge::new(self.settings.model.name(), self.settings.model);
        judge.settings = self.settings.check_settings();
        let mut failures =
            check_history(&log.history, &judge, self.mapping.checker, evidence.of(judge.name), &|_, _| ())
                .unwrap_or_else(|malformed| {
                    vec![FailureRecord::with_message(FailureName::History, malformed.what)]
                });
        // A weak model permits a read that lacks a write, but not permanently.
        let lost = (0..self.clients.len()).find_map(|client| self.source.ending.lost_writes(client));
        failures.extend(lost.map(|what| FailureRecord::with_message(FailureName::Durability, what)));
        failures
    }
}
