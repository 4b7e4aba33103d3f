//! Ready workloads: the operations that a seed draws for each [checker](crate::checkers).
//!
//! A [`ReadyWorkload`] describes one. A `WorkloadSource` deals its operations out to the clients of one run, and does
//! no I/O. `docs/simulating/workloads.md` has the operations of each kind.

mod drawing;
pub(crate) mod ending;
mod expected;
mod request;
pub(crate) mod source;
pub(crate) mod values;
mod writers;

#[doc(hidden)]
pub use request::WorkloadRequest;
#[doc(hidden)]
pub use source::NextOperation;

use crate::checkers::{CheckSettings, ConsistencyModel};
use std::time::Duration;

/// Number of a bank's accounts.
const ACCOUNTS: u64 = 5;
/// The balance with which each account begins.
const FIRST_BALANCE: u64 = 100;

/// What the operations of a workload apply to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WorkloadKind {
    /// Registers, with `read` and `write`.
    Register,
    /// Registers, with `read`, `write` and `cas`.
    CasRegister,
    /// Transactions that append to lists and read them.
    ListAppend,
    /// Transactions that write and read registers.
    RwRegister,
    /// A set, with `add` and `read`.
    Set,
    /// A queue, with `enqueue` and `dequeue`.
    Queue,
    /// A counter, with `add` and `read`.
    Counter,
    /// A source of identifiers, with `generate`.
    UniqueIds,
    /// Accounts, with `transfer` and `read`.
    Bank,
    /// A lock with fencing tokens, with `acquire`, `write` and `release`.
    FencedLock,
    /// A log or a watch, with `send` and `poll`.
    Stream,
}

impl WorkloadKind {
    /// Every kind, after its name in a cluster file.
    pub const NAMED: &[(&str, Self)] = &[
        ("register", Self::Register),
        ("cas-register", Self::CasRegister),
        ("list-append", Self::ListAppend),
        ("rw-register", Self::RwRegister),
        ("set", Self::Set),
        ("queue", Self::Queue),
        ("counter", Self::Counter),
        ("unique-ids", Self::UniqueIds),
        ("bank", Self::Bank),
        ("fenced-lock", Self::FencedLock),
        ("stream", Self::Stream),
    ];

    /// Returns the models that can judge it, the default first.
    pub fn models(self) -> &'static [ConsistencyModel] {
        use ConsistencyModel as Model;
        match self {
            Self::Register => {
                &[Model::Linearizable, Model::CasRegister, Model::Causal, Model::CausalConvergence]
            }
            Self::CasRegister => &[Model::Linearizable, Model::CasRegister],
            Self::ListAppend | Self::RwRegister => &[
                Model::Serializable,
                Model::ReadUncommitted,
                Model::ReadCommitted,
                Model::SnapshotIsolation,
                Model::RepeatableRead,
                Model::StrictSerializable,
                Model::StrongSessionReadUncommitted,
                Model::StrongSessionReadCommitted,
                Model::StrongSessionSnapshotIsolation,
                Model::StrongSessionSerializable,
                Model::StrongReadUncommitted,
                Model::StrongReadCommitted,
                Model::StrongSnapshotIsolation,
            ],
            Self::Set => &[Model::SetFull, Model::Set, Model::LinearizableSet],
            Self::Queue => &[Model::Queue, Model::ExactlyOnceQueue, Model::FifoQueue],
            Self::Counter => &[Model::Counter],
            Self::UniqueIds => &[Model::UniqueIds],
            Self::Bank => &[Model::Bank],
            Self::FencedLock => &[Model::FencedLock],
            Self::Stream => &[Model::Stream],
        }
    }
}

/// A kind of workload with its settings. Each field has a method of its name that sets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub struct ReadyWorkload {
    /// What the operations apply to.
    pub kind: WorkloadKind,
    /// What the history is checked against.
    pub model: ConsistencyModel,
    /// Number of operations of all clients together.
    pub operations: u64,
    /// Maximum number of reads and writes in a transaction.
    pub max_transaction_length: u64,
    /// The time after which an operation without a result is in doubt.
    pub timeout: Duration,
    /// The time from the final writes, which follow the faults, to the final read.
    pub final_read_after: Duration,
    /// Whether a `cas` may expect null, and so create an absent register.
    pub cas_from_null: bool,
}

impl ReadyWorkload {
    /// The upper bound of `operations`.
    pub const MOST_OPERATIONS: u64 = 100_000;
    /// The upper bound of `max_transaction_length`, which keeps an operation within one atomic write to a pipe.
    pub const LONGEST_TRANSACTION: u64 = 64;

    /// Creates a workload with the default settings.
    pub fn new(kind: WorkloadKind) -> Self {
        ReadyWorkload {
            kind,
            model: kind.models()[0],
            // The anomalies of transactions need rare interleavings, and those of the other kinds mostly a fault.
            operations: if matches!(kind, WorkloadKind::ListAppend | WorkloadKind::RwRegister) {
                1_000
            } else {
                200
            },
            max_transaction_length: 4,
            // Many servers and drivers wait for one second, for example before they look for a deadlock.
            timeout: Duration::from_secs(2),
            final_read_after: Duration::from_secs(1),
            cas_from_null: false,
        }
    }

    /// Chooses one of the [models of its kind](WorkloadKind::models).
    pub fn model(self, model: ConsistencyModel) -> Self {
        ReadyWorkload { model, ..self }
    }

    /// Sets the number of operations, which are spread over the time of the faults; by default 200, or 1,000 transactions.
    pub fn operations(self, operations: u64) -> Self {
        ReadyWorkload { operations, ..self }
    }

    /// Sets the maximum number of reads and writes in a transaction; 4 by default.
    pub fn max_transaction_length(self, max_transaction_length: u64) -> Self {
        ReadyWorkload { max_transaction_length, ..self }
    }

    /// Sets the time after which an operation is in doubt, and its adapter is restarted; 2 s by default.
    pub fn timeout(self, timeout: Duration) -> Self {
        ReadyWorkload { timeout, ..self }
    }

    /// Sets the time that replicas get to converge, and a queue to redeliver, before the final read; 1 s by default.
    pub fn final_read_after(self, final_read_after: Duration) -> Self {
        ReadyWorkload { final_read_after, ..self }
    }

    /// Lets a `cas` expect null, with which it has to create an absent register; off by default.
    pub fn cas_from_null(self, cas_from_null: bool) -> Self {
        ReadyWorkload { cas_from_null, ..self }
    }

    /// Checks the settings.
    ///
    /// # Errors
    /// A sentence that names the wrong one.
    pub fn check(&self) -> Result<(), String> {
        if !self.kind.models().contains(&self.model) {
            let names = Vec::from_iter(self.kind.models().iter().map(|model| model.name())).join(", ");
            return Err(format!(
                "`{}` cannot judge this kind of workload: choose one of {names}",
                self.model
            ));
        }
        for (name, value, most) in [
            ("operations", self.operations, Self::MOST_OPERATIONS),
            ("max_transaction_length", self.max_transaction_length, Self::LONGEST_TRANSACTION),
        ] {
            if !(1..=most).contains(&value) {
                return Err(format!("`{name}` needs a whole number from 1 to {most}"));
            }
        }
        if self.cas_from_null && self.kind != WorkloadKind::CasRegister {
            return Err("`cas_from_null` needs the kind `cas-register`".to_owned());
        }
        if self.timeout < Duration::from_millis(1) {
            return Err("`timeout` needs at least 1ms".to_owned());
        }
        Ok(())
    }

    /// Returns the time after the faults that it may spend waiting, even for a database that has recovered.
    #[doc(hidden)]
    pub fn longest_wait(&self) -> Duration {
        let is_drained = matches!(self.kind, WorkloadKind::Queue | WorkloadKind::Stream);
        let waits = if is_drained { 1 + ending::EMPTY_RESULTS } else { 1 };
        let reads = self.final_read_after.saturating_add(self.timeout).saturating_mul(waits);
        // A read-only replica may let two writes time out, of which the second has twice the time.
        reads.saturating_add(self.timeout.saturating_mul(3))
    }

    /// Returns what the checker needs beside the history.
    pub fn check_settings(&self) -> CheckSettings {
        let total_amount = (self.kind == WorkloadKind::Bank).then_some((ACCOUNTS * FIRST_BALANCE) as i64);
        CheckSettings { total_amount, ..CheckSettings::default() }
    }
}
