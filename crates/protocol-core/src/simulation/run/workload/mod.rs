//! What simulated clients request, and how their history is judged.
//!
//! - `kinds` maps the ready workloads to a protocol's types, and `ready` runs them
//! - `generated` runs a user's own requests, and `search` checks them against the user's model
//! - `source` is what both have in common, `wrapped` adds ids or tokens to its requests, and `steady` follows either in some seeds

mod generated;
mod kinds;
mod ready;
mod search;
mod source;
mod steady;
mod wrapped;

pub use generated::{ReferenceModel, RequestDraw};
pub use kinds::{Returned, TxnStep};
pub(super) use source::{NextRequest, OperationLog, POLL, RequestEnd, RequestSource, SessionScope};

use super::clients::ClientsSetup;
use super::slow_settings::TimeDependence;
use crate::simulation::plan::phases::RunPhases;
use seedfast_harness::checkers::ConsistencyModel;
use seedfast_harness::workloads::{ReadyWorkload, WorkloadKind};
use seedfast_harness::{ValueOrder, time_stretch};
use seedfast_sim::{FailureName, FailureRecord, FailureRule};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use steady::SteadySource;
use wrapped::{RequestWrapper, WrappedSource};

/// An upper estimate of the number of values that are written after the faults, with all retries.
const FINAL_VALUES: u64 = 600;

type SourceFactory<Q, R> =
    Box<dyn Fn(ReadyWorkload, &ClientsSetup) -> Box<dyn RequestSource<Q, R>> + Send + Sync>;

/// The requests of simulated clients, of type `Q`, and the checker of the responses, of type `R`.
///
/// A ready workload takes one function for each operation, which builds the request, and one that interprets responses.
/// [`modelled`](Self::modelled) takes any requests. It needs the feature `sim`.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// #[derive(Debug)]
/// enum Request {
///     Put(u64, u64),
///     Get(u64),
/// }
///
/// #[derive(Debug)]
/// enum Response {
///     Written,
///     Value(Option<u64>),
/// }
///
/// let returned = |response: &Response| match response {
///     Response::Written => Returned::Done,
///     Response::Value(value) => Returned::Value(*value),
/// };
/// let workload = ClientWorkload::registers(Request::Put, Request::Get, returned).operations(500);
/// ```
#[must_use = "pass it to `Protocol::clients`"]
pub struct ClientWorkload<Q, R> {
    pub(in crate::simulation) settings: ReadyWorkload,
    fixed: FixedSettings,
    has_tokens: bool,
    factory: SourceFactory<Q, R>,
}

impl<Q, R> fmt::Debug for ClientWorkload<Q, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientWorkload")
            .field("operations", &self.settings.operations)
            .field("timeout", &self.settings.timeout)
            .finish_non_exhaustive()
    }
}

/// The settings that no seed may scale, because the user has chosen them.
#[derive(Clone, Copy, Default)]
struct FixedSettings {
    operations: bool,
    timeout: bool,
    final_read_after: bool,
    /// Whether the user's own model, or none, takes the place of that of the settings.
    model: bool,
    is_unchecked: bool,
    value_limit: Option<u64>,
}

/// Identifies a request within a run. All attempts of a request have the same id.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// /// Numbers the requests, so that the protocol can recognise a retry.
/// fn numbered(workload: ClientWorkload<String, u64>) -> ClientWorkload<(u64, u64, String), u64> {
///     workload.with_ids(|id: RequestId, command| (id.client, id.sequence, command))
/// }
/// ```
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
        self.fixed.operations = true;
        self
    }

    /// Sets the time for which a client retries a request; 2 s by default. During the faults, an attempt waits for a
    /// fortieth to a half of it, and in some seeds for all of it or longer.
    pub fn timeout(mut self, timeout: impl Into<Duration>) -> Self {
        self.settings.timeout = timeout.into();
        self.fixed.timeout = true;
        self
    }

    /// Keeps the written values and [`unique`](RequestDraw::unique) below `limit`, for a protocol with narrower values.
    /// By default they are below 2^63.
    pub fn values_below(mut self, limit: u64) -> Self {
        self.fixed.value_limit = Some(limit);
        self
    }

    /// Checks a ready workload against another of the models of its kind.
    pub fn consistency(mut self, model: ConsistencyModel) -> Self {
        self.settings.model = model;
        self
    }

    /// Sets the time that replicas get to converge before the final reads of a ready workload; 1 s by default.
    /// Linearizable registers need none, so most of their seeds wait only for one main timeout.
    pub fn final_read_after(mut self, time: impl Into<Duration>) -> Self {
        self.settings.final_read_after = time.into();
        self.fixed.final_read_after = true;
        self
    }

    /// Combines each request with its id, for a protocol that deduplicates requests.
    pub fn with_ids<P: 'static>(
        self,
        combine: impl Fn(RequestId, Q) -> P + Send + Sync + 'static,
    ) -> ClientWorkload<P, R> {
        self.wrapped(RequestWrapper {
            wrap: Box::new(move |client, sequence: &mut u64, request| {
                *sequence += 1;
                combine(RequestId { client: client as u64, sequence: *sequence }, request)
            }),
            update: Box::new(|_, _| ()),
        })
    }

    /// Gives each client a token, which begins as `T::default()`. `attach` adds it to a request, and `update` takes the
    /// response of each operation that has succeeded.
    ///
    /// Under a causal model, a client without a token stays with one node, and begins a new session if it has to move.
    /// With one, it moves freely, and all its operations are one session.
    pub fn with_tokens<T: Default + 'static, P: 'static>(
        mut self,
        attach: impl Fn(&T, Q) -> P + Send + Sync + 'static,
        update: impl Fn(&mut T, &R) + Send + Sync + 'static,
    ) -> ClientWorkload<P, R> {
        self.has_tokens = true;
        self.wrapped(RequestWrapper {
            wrap: Box::new(move |_, token, request| attach(token, request)),
            update: Box::new(update),
        })
    }

    fn wrapped<T: Default + 'static, P: 'static>(
        self,
        wrapper: RequestWrapper<T, P, Q, R>,
    ) -> ClientWorkload<P, R> {
        let wrapper = Arc::new(wrapper);
        let factory: SourceFactory<P, R> = Box::new(move |settings, setup| {
            Box::new(WrappedSource::new((self.factory)(settings, setup), wrapper.clone(), setup.clients))
        });
        ClientWorkload { settings: self.settings, fixed: self.fixed, has_tokens: self.has_tokens, factory }
    }

    pub(super) fn sessions(&self) -> SessionScope {
        match self.settings.model.is_causal() {
            true if self.has_tokens => SessionScope::Client,
            true => SessionScope::Server,
            false => SessionScope::UntilDoubt,
        }
    }

    pub(super) fn begin(&self, setup: &ClientsSetup) -> Result<Box<dyn RequestSource<Q, R>>, String> {
        self.settings.check().map_err(|why| format!("in the workload of the clients, {why}"))?;
        if self.fixed.model && self.settings.model.is_causal() {
            return Err(
                "a causal model cannot judge your own requests: use `ClientWorkload::registers`".to_owned()
            );
        }
        let needed = self.needed_values();
        if let Some(limit) = self.fixed.value_limit.filter(|limit| *limit < needed) {
            return Err(format!(
                "`values_below({limit})` leaves too few unique values: raise it to {needed}"
            ));
        }
        let source = (self.factory)(self.settings_for(&setup.phases), setup);
        Ok(if setup.phases.ending.is_steady { Box::new(SteadySource::new(source, setup)) } else { source })
    }

    /// Returns a power of two that exceeds the number of values in a run, with room for the writes after the faults.
    fn needed_values(&self) -> u64 {
        // A `cas` that has to fail also expects a value of its own.
        let per_operation = if self.has_transactions() { self.settings.max_transaction_length } else { 2 };
        (self.settings.operations * per_operation + FINAL_VALUES).next_power_of_two()
    }

    /// Returns the number of bits that a value may have.
    pub(in crate::simulation) fn value_bits(&self) -> u64 {
        self.fixed.value_limit.map_or(ValueOrder::MAX_BITS, |limit| limit.max(1).ilog2().into())
    }

    pub(in crate::simulation) fn judge_name(&self) -> Option<&'static str> {
        (!self.fixed.is_unchecked).then(|| self.settings.model.name())
    }

    /// Whether a node may acknowledge a write that no other has.
    pub(in crate::simulation) fn allows_local_writes(&self) -> bool {
        ready::allows_local_writes(self.settings.model)
    }

    /// Whether a long seed may have more operations.
    pub(in crate::simulation) fn may_grow(&self) -> bool {
        !self.fixed.operations && self.fixed.value_limit.is_none() && !self.has_costly_model()
    }

    /// Whether a sparse seed may have fewer operations. The anomalies of transactions need many, and no fault.
    pub(in crate::simulation) fn may_thin(&self) -> bool {
        !self.fixed.operations && !self.has_transactions()
    }

    pub(in crate::simulation) fn has_own_final_wait(&self) -> bool {
        self.fixed.final_read_after
    }

    fn has_transactions(&self) -> bool {
        matches!(self.settings.kind, WorkloadKind::ListAppend | WorkloadKind::RwRegister)
    }

    /// Whether the check may be a search, whose budget a long history or many operations in doubt could exceed.
    pub(super) fn has_costly_model(&self) -> bool {
        matches!(self.settings.model, ConsistencyModel::FifoQueue | ConsistencyModel::LinearizableSet)
    }

    /// Returns the settings of one run.
    pub(super) fn settings_for(&self, phases: &RunPhases) -> ReadyWorkload {
        let stretch = |is_fixed| if is_fixed { 1 } else { time_stretch(phases.timeout) as u32 };
        // Such a model demands current reads anyway.
        let reads_at_once = phases.ending.is_early
            && !self.fixed.final_read_after
            && matches!(self.settings.model, ConsistencyModel::Linearizable);
        let final_read_after = match reads_at_once {
            true => Duration::from_nanos(phases.timeout),
            false => self.settings.final_read_after * stretch(self.fixed.final_read_after),
        };
        self.settings
            .operations(self.settings.operations * phases.operations_factor / phases.operations_divisor)
            .timeout(self.settings.timeout * stretch(self.fixed.timeout))
            .final_read_after(final_read_after + Duration::from_nanos(phases.control.final_wait))
    }
}

/// Returns how a failure of a workload depends on time.
pub(super) fn time_dependence(failure: &FailureRecord) -> Option<TimeDependence> {
    match (&failure.identity.invariant, &failure.identity.rule) {
        (FailureName::SteadyService, _) => Some(TimeDependence::Stall),
        (FailureName::Durability, _) | (_, FailureRule::Lost | FailureRule::TooLow) => {
            Some(TimeDependence::Missing)
        }
        _ => None,
    }
}
