//! What simulated clients request, and how their history is judged.
//!
//! - `kinds` maps the ready workloads to a protocol's types, and `ready` runs them
//! - `generated` runs a user's own requests, and `search` checks them against the user's model
//! - `source` is what both have in common

mod generated;
mod kinds;
mod ready;
mod search;
mod source;

pub use generated::{ReferenceModel, RequestDraw};
pub use kinds::{Returned, TxnStep};
pub(super) use source::{NextRequest, OperationLog, RequestEnd, RequestSource};

use super::clients::ClientsSetup;
use seedfast_harness::checkers::ConsistencyModel;
use seedfast_harness::workloads::ReadyWorkload;
use seedfast_sim::__private::FailureRecord;
use seedfast_sim::Nanos;
use seedfast_sim::evidence::Evidence;
use std::sync::Arc;
use std::time::Duration;

type SourceFactory<Q, R> =
    Box<dyn Fn(ReadyWorkload, &ClientsSetup) -> Box<dyn RequestSource<Q, R>> + Send + Sync>;

/// The requests of simulated clients, of type `Q`, and the checker of the responses, of type `R`.
#[must_use = "pass it to `Protocol::clients`"]
pub struct ClientWorkload<Q, R> {
    pub(super) settings: ReadyWorkload,
    factory: SourceFactory<Q, R>,
}

/// Identifies a request within a run. All attempts of a request have the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestId {
    /// The number of the client, from 0.
    pub client: u64,
    /// The number of the request among those of its client, from 1.
    pub sequence: u64,
}

impl<Q: 'static, R: 'static> ClientWorkload<Q, R> {
    /// Sets the number of operations of all clients together; by default 200, or 1,000 transactions.
    pub fn operations(mut self, operations: u64) -> Self {
        self.settings.operations = operations;
        self
    }

    /// Sets the time for which a client retries a request; 2 s by default. During the faults, each attempt waits for a
    /// fortieth to a half of it.
    pub fn timeout(mut self, timeout: impl Into<Duration>) -> Self {
        self.settings.timeout = timeout.into();
        self
    }

    /// Checks a ready workload against another of the models of its kind.
    pub fn consistency(mut self, model: ConsistencyModel) -> Self {
        self.settings.model = model;
        self
    }

    /// Sets the time that replicas get to converge before the final reads of a ready workload; 1 s by default.
    pub fn final_read_after(mut self, time: impl Into<Duration>) -> Self {
        self.settings.final_read_after = time.into();
        self
    }

    /// Combines each request with its id, for a protocol that deduplicates requests.
    pub fn with_ids<P: 'static>(
        self,
        combine: impl Fn(RequestId, Q) -> P + Send + Sync + 'static,
    ) -> ClientWorkload<P, R> {
        let combine = Arc::new(combine);
        let factory: SourceFactory<P, R> = Box::new(move |settings, setup| {
            let inner = (self.factory)(settings, setup);
            Box::new(IdentifiedSource { inner, combine: combine.clone(), sequences: vec![0; setup.clients] })
        });
        ClientWorkload { settings: self.settings, factory }
    }

    pub(super) fn begin(&self, setup: &ClientsSetup) -> Result<Box<dyn RequestSource<Q, R>>, String> {
        self.settings.check().map_err(|why| format!("in the workload of the clients, {why}"))?;
        Ok((self.factory)(self.settings, setup))
    }
}

struct IdentifiedSource<P, Q, R> {
    inner: Box<dyn RequestSource<Q, R>>,
    combine: Arc<dyn Fn(RequestId, Q) -> P>,
    /// The last number of each client.
    sequences: Vec<u64>,
}

impl<P, Q, R> RequestSource<P, R> for IdentifiedSource<P, Q, R> {
    fn next(&mut self, client: usize, now: Nanos, log: &mut OperationLog) -> NextRequest<P> {
        match self.inner.next(client, now, log) {
            NextRequest::Send(request) => {
                self.sequences[client] += 1;
                let id = RequestId { client: client as u64, sequence: self.sequences[client] };
                NextRequest::Send((self.combine)(id, request))
            }
            NextRequest::Wait(until) => NextRequest::Wait(until),
            NextRequest::Done => NextRequest::Done,
        }
    }

    fn end(
        &mut self,
        client: usize,
        now: Nanos,
        end: RequestEnd<'_, R>,
        log: &mut OperationLog,
    ) -> Result<Nanos, String> {
        self.inner.end(client, now, end, log)
    }

    fn awaited(&self) -> String {
        self.inner.awaited()
    }

    fn judge(&self, log: &OperationLog, evidence: &mut Evidence) -> Vec<FailureRecord> {
        self.inner.judge(log, evidence)
    }
}
