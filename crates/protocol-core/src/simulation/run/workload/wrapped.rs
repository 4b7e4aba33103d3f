//! Adds to each request something that its client keeps: a sequence number or a token.

use super::{NextRequest, OperationLog, RequestEnd, RequestSource};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureRecord, Nanos};
use std::sync::Arc;

type WrapRequest<T, P, Q> = Box<dyn Fn(usize, &mut T, Q) -> P + Send + Sync>;
type UpdateState<T, R> = Box<dyn Fn(&mut T, &R) + Send + Sync>;

/// Turns a request `Q` of a client with the state `T` into a `P`, and lets a response `R` change that state.
pub(super) struct RequestWrapper<T, P, Q, R> {
    pub(super) wrap: WrapRequest<T, P, Q>,
    pub(super) update: UpdateState<T, R>,
}

pub(super) struct WrappedSource<T, P, Q, R> {
    inner: Box<dyn RequestSource<Q, R>>,
    wrapper: Arc<RequestWrapper<T, P, Q, R>>,
    /// The state of each client.
    states: Vec<T>,
}

impl<T, P, Q, R> WrappedSource<T, P, Q, R> {
    pub(super) fn new(
        inner: Box<dyn RequestSource<Q, R>>,
        wrapper: Arc<RequestWrapper<T, P, Q, R>>,
        clients: usize,
    ) -> Self
    where
        T: Default,
    {
        WrappedSource { inner, wrapper, states: (0..clients).map(|_| T::default()).collect() }
    }

    fn wrap(&mut self, client: usize, request: Q) -> P {
        (self.wrapper.wrap)(client, &mut self.states[client], request)
    }
}

impl<T, P, Q, R> RequestSource<P, R> for WrappedSource<T, P, Q, R> {
    fn next(&mut self, client: usize, now: Nanos, log: &mut OperationLog) -> NextRequest<P> {
        match self.inner.next(client, now, log) {
            NextRequest::Send(request) => NextRequest::Send(self.wrap(client, request)),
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
        let operation = log.pending(client);
        let response = if let RequestEnd::Completed(response) = end { Some(response) } else { None };
        let pause = self.inner.end(client, now, end, log)?;
        // The result of a node that will be cut off is in doubt. A token with it could keep every other node from serving.
        let has_succeeded = operation.is_none_or(|number| log.history.operations()[number as usize].is_ok());
        if let Some(response) = response.filter(|_| has_succeeded) {
            (self.wrapper.update)(&mut self.states[client], response);
        }
        Ok(pause)
    }

    fn is_reading(&self, client: usize) -> Option<bool> {
        self.inner.is_reading(client)
    }

    fn may_get(&self, client: usize, response: &R) -> bool {
        self.inner.may_get(client, response)
    }

    fn extra(&mut self, client: usize) -> P {
        let request = self.inner.extra(client);
        self.wrap(client, request)
    }

    fn extra_completed(&mut self, response: &R) {
        self.inner.extra_completed(response);
    }

    fn awaited(&self) -> String {
        self.inner.awaited()
    }

    fn judge(&self, log: &OperationLog, evidence: &mut Evidence) -> Vec<FailureRecord> {
        self.inner.judge(log, evidence)
    }
}
