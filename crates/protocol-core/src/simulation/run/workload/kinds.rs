//! Maps the operations of the ready workloads to a protocol's requests, and its responses to their results.

use super::ready::{ReadySource, WorkloadMapping};
use super::{ClientWorkload, SourceFactory};
use seedfast_harness::checkers::Datum;
use seedfast_harness::workloads::{ReadyWorkload, WorkloadKind, WorkloadRequest};
use seedfast_harness::{
    HistoryChecker, check_bank, check_counter, check_fenced_lock, check_queue, check_registers, check_set,
    check_stream, check_unique_ids,
};
use std::sync::Arc;

/// What a response means to a ready workload. Only a response whose disposition is `Completed` is mapped to it.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// enum Response {
///     Swapped,
///     Differs,
///     Value(Option<u64>),
/// }
///
/// fn returned(response: &Response) -> Returned {
///     match response {
///         Response::Swapped => Returned::Done,
///         Response::Differs => Returned::Mismatch,
///         Response::Value(value) => Returned::Value(*value),
///     }
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Returned {
    /// The operation has taken effect, and has no result.
    Done,
    /// The operation has had no effect, like a transaction that was aborted or a lock that was taken.
    Failed,
    /// A compare-and-set has found another value. Unlike `Failed`, that is checked as a read.
    Mismatch,
    /// A value, a sum, an element, an identifier or a token; `None` for an absent key or an empty queue.
    Value(Option<u64>),
    /// The elements of a set, in any order.
    Elements(Vec<u64>),
    /// The balances of all accounts.
    Balances(Vec<i64>),
    /// The records of a stream, each as its offset and its value.
    Records(Vec<(u64, u64)>),
    /// The result of each read of a transaction over registers, in order.
    Reads(Vec<Option<u64>>),
    /// The result of each read of a transaction over lists, in order.
    Lists(Vec<Vec<u64>>),
}

/// A step of a transaction.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// enum Command {
///     Get(u64),
///     Put(u64, u64),
/// }
///
/// fn command(step: &TxnStep) -> Command {
///     match step.write {
///         Some(value) => Command::Put(step.key, value),
///         None => Command::Get(step.key),
///     }
/// }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TxnStep {
    /// The register or the list.
    pub key: u64,
    /// The value to write or to append; `None` for a read.
    pub write: Option<u64>,
}

impl Returned {
    /// Returns the result of a successful operation as a history records it, if it has the right form.
    pub(super) fn result(&self, kind: WorkloadKind, request: &WorkloadRequest) -> Option<Datum> {
        let numbers = |list: &Vec<u64>| Datum::list(list.iter().copied());
        let value = match self {
            Returned::Done if request.f == "txn" => with_reads(request, std::iter::empty())?,
            Returned::Done | Returned::Failed | Returned::Mismatch => return request.result(kind, None).ok(),
            Returned::Value(value) => (*value).into(),
            Returned::Elements(elements) => numbers(elements),
            Returned::Balances(balances) => Datum::list(balances.iter().copied()),
            Returned::Records(records) => {
                Datum::list(records.iter().map(|(offset, value)| Datum::list([*offset, *value])))
            }
            Returned::Reads(values) => with_reads(request, values.iter().map(|value| (*value).into()))?,
            Returned::Lists(lists) => with_reads(request, lists.iter().map(numbers))?,
        };
        request.result(kind, Some(&value)).ok()
    }
}

/// Fills in the reads of a transaction, if there is exactly one result for each.
fn with_reads(request: &WorkloadRequest, mut results: impl Iterator<Item = Datum>) -> Option<Datum> {
    let mut steps = Vec::new();
    for step in request.value.as_list()? {
        steps.push(match step.as_list()? {
            [f, key, Datum::Null] => Datum::list([f.clone(), key.clone(), results.next()?]),
            _ => step.clone(),
        });
    }
    results.next().is_none().then(|| Datum::list(steps))
}

fn optional(value: &Datum) -> Option<u64> {
    match value {
        Datum::Number(digits) => digits.parse().ok(),
        _ => value.as_int().map(i64::cast_unsigned),
    }
}

fn number(value: &Datum) -> u64 {
    optional(value).expect("the workload draws a number here")
}

fn list(value: &Datum) -> &[Datum] {
    value.as_list().expect("the workload draws a list here")
}

fn key(request: &WorkloadRequest) -> u64 {
    request.key.expect("each operation on a register has a key")
}

#[cfg(feature = "transactions")]
fn steps(request: &WorkloadRequest) -> Vec<TxnStep> {
    let steps = list(&request.value).iter().map(list);
    steps.map(|step| TxnStep { key: number(&step[1]), write: optional(&step[2]) }).collect()
}

/// The ready workloads. Each takes one function for each of its operations, which builds the request, and then the one
/// that reads a response. Everything begins empty, and no value is written twice.
impl<Q: 'static, R: 'static> ClientWorkload<Q, R> {
    fn ready(
        kind: WorkloadKind,
        checker: HistoryChecker,
        returned: fn(&R) -> Returned,
        request: impl Fn(&WorkloadRequest) -> Q + Send + Sync + 'static,
    ) -> Self {
        let mapping = Arc::new(WorkloadMapping { request: Box::new(request), returned, checker });
        let factory: SourceFactory<Q, R> =
            Box::new(move |settings, setup| Box::new(ReadySource::new(settings, mapping.clone(), setup)));
        ClientWorkload {
            settings: ReadyWorkload::new(kind),
            fixed: Default::default(),
            has_tokens: false,
            factory,
        }
    }

    /// Linearizable registers: `write(key, value)`, and `read(key)`, which returns a [`Value`](Returned::Value).
    pub fn registers(write: fn(u64, u64) -> Q, read: fn(u64) -> Q, returned: fn(&R) -> Returned) -> Self {
        Self::ready(WorkloadKind::Register, check_registers, returned, move |request| match request.f {
            "write" => write(key(request), number(&request.value)),
            _ => read(key(request)),
        })
    }

    /// [Registers](Self::registers) with `cas(key, old, new)`, which may return [`Mismatch`](Returned::Mismatch).
    pub fn cas_registers(
        write: fn(u64, u64) -> Q,
        read: fn(u64) -> Q,
        cas: fn(u64, u64, u64) -> Q,
        returned: fn(&R) -> Returned,
    ) -> Self {
        Self::ready(WorkloadKind::CasRegister, check_registers, returned, move |request| {
            match (request.f, request.value.as_list()) {
                ("cas", Some([old, new])) => cas(key(request), number(old), number(new)),
                ("write", _) => write(key(request), number(&request.value)),
                _ => read(key(request)),
            }
        })
    }

    /// Serializable transactions that append to lists and read them. They return [`Lists`](Returned::Lists).
    /// It needs the feature `transactions`.
    #[cfg(feature = "transactions")]
    pub fn list_append(transaction: fn(Vec<TxnStep>) -> Q, returned: fn(&R) -> Returned) -> Self {
        Self::ready(
            WorkloadKind::ListAppend,
            seedfast_harness::check_transactions,
            returned,
            move |request| transaction(steps(request)),
        )
    }

    /// Serializable transactions that write and read registers. They return [`Reads`](Returned::Reads).
    /// It needs the feature `transactions`.
    #[cfg(feature = "transactions")]
    pub fn rw_registers(transaction: fn(Vec<TxnStep>) -> Q, returned: fn(&R) -> Returned) -> Self {
        Self::ready(
            WorkloadKind::RwRegister,
            seedfast_harness::check_transactions,
            returned,
            move |request| transaction(steps(request)),
        )
    }

    /// A set whose reads may be stale: `add(element)`, and `read()`, which returns [`Elements`](Returned::Elements).
    pub fn set(add: fn(u64) -> Q, read: fn() -> Q, returned: fn(&R) -> Returned) -> Self {
        Self::ready(WorkloadKind::Set, check_set, returned, move |request| {
            optional(&request.value).map_or_else(read, add)
        })
    }

    /// A counter: `add(amount)`, and `read()`, which returns the sum as a [`Value`](Returned::Value).
    pub fn counter(add: fn(u64) -> Q, read: fn() -> Q, returned: fn(&R) -> Returned) -> Self {
        Self::ready(WorkloadKind::Counter, check_counter, returned, move |request| {
            optional(&request.value).map_or_else(read, add)
        })
    }

    /// A queue that delivers at least once: `enqueue(element)`, and `dequeue()`, which returns a [`Value`](Returned::Value).
    pub fn queue(enqueue: fn(u64) -> Q, dequeue: fn() -> Q, returned: fn(&R) -> Returned) -> Self {
        Self::ready(WorkloadKind::Queue, check_queue, returned, move |request| {
            optional(&request.value).map_or_else(dequeue, enqueue)
        })
    }

    /// A source of identifiers: `generate()` returns a new [`Value`](Returned::Value) each time.
    pub fn unique_ids(generate: fn() -> Q, returned: fn(&R) -> Returned) -> Self {
        Self::ready(WorkloadKind::UniqueIds, check_unique_ids, returned, move |_| generate())
    }

    /// A bank. `open(balances)` creates the accounts from 0 on, unless they exist. `transfer(from, to, amount)` fails if a
    /// balance would become negative, and `read()` returns [`Balances`](Returned::Balances).
    pub fn bank(
        open: fn(Vec<u64>) -> Q,
        transfer: fn(u64, u64, u64) -> Q,
        read: fn() -> Q,
        returned: fn(&R) -> Returned,
    ) -> Self {
        Self::ready(WorkloadKind::Bank, check_bank, returned, move |request| {
            let field = |name| number(request.value.get(name).expect("a transfer has this field"));
            match request.f {
                "setup" => open(list(&request.value).iter().map(number).collect()),
                "transfer" => transfer(field("from"), field("to"), field("amount")),
                _ => read(),
            }
        })
    }

    /// A lock that expires. `acquire()` fails if it is taken, and otherwise returns a token above all earlier ones as a
    /// [`Value`](Returned::Value). `write(token)` and `release(token)` fail if the token is outdated.
    pub fn fenced_lock(
        acquire: fn() -> Q,
        write: fn(u64) -> Q,
        release: fn(u64) -> Q,
        returned: fn(&R) -> Returned,
    ) -> Self {
        Self::ready(WorkloadKind::FencedLock, check_fenced_lock, returned, move |request| match request.f {
            "write" => write(number(&request.value)),
            "release" => release(number(&request.value)),
            _ => acquire(),
        })
    }

    /// A log: `send(value)`, and `poll(offset)`, which returns the next [`Records`](Returned::Records) after that offset, or
    /// from the beginning for `None`.
    pub fn stream(send: fn(u64) -> Q, poll: fn(Option<u64>) -> Q, returned: fn(&R) -> Returned) -> Self {
        Self::ready(WorkloadKind::Stream, check_stream, returned, move |request| match request.f {
            "send" => send(number(&request.value)),
            _ => poll(optional(&request.value)),
        })
    }
}
