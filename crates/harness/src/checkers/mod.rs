//! Checks a history of client operations against a model. Every checker is a pure function of the history.
//!
//! ```
//! use seedfast_harness::checkers::{ClientHistory, CompletionType, ConsistencyModel, Datum, EntrySource, check};
//!
//! let mut history = ClientHistory::default();
//! for (process, f, value) in [(0, "write", Datum::Int(1)), (1, "read", Datum::Null)] {
//!     let operation = history.invoke(0, EntrySource::Unknown, process, f, Datum::Null, value.clone());
//!     history.complete(0, EntrySource::Unknown, operation, CompletionType::Ok, value);
//! }
//! assert_eq!(check(&history, ConsistencyModel::Linearizable)?.anomalies[0].name, "stale");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Models
//!
//! In this table, `f argument -> result` gives the `value` of the invocation and that of its `ok`. Any other function
//! is refused with its line. Each `key` is an independent object; the pairs `[key, value]` of `jepsen.independent` work
//! too.
//!
//! | model | operations | anomalies |
//! |---|---|---|
//! | `linearizable`, `cas-register`, `kv` | `read -> v`, `write v`, `cas [old,new]`, `delete`, `append v`; or `get` and `put` | `stale`, `unexpected`, `lost-update`, `duplicated`, `diverged`, `reordered`, `wrong-mismatch`, `no-order` |
//! | `causal`, `causal-convergence` | `read -> v`, `write v`; or `get` and `put` | `stale`, `unexpected`, `causal-cycle`; for the second also `diverged` |
//! | `mutex` | `acquire`, `release` | `two-holders`, and those above |
//! | `fenced-lock` | `acquire -> token`, `release`, `write token` | `duplicated`, `stale-token`, `stale-write` |
//! | `set` | `add v`, `read -> [v,..]` | `lost` in the last read, `unexpected` |
//! | `set-full` | the same | also `vanished`, `duplicated` |
//! | `linearizable-set` | the same | also `stale`, `reordered`, `diverged` |
//! | `queue` | `enqueue v`, `dequeue -> v`, `drain -> [v,..]` | `lost`, `unexpected` |
//! | `exactly-once-queue` | the same | also `duplicated` |
//! | `fifo-queue` | the same | also `reordered` |
//! | `stream` | `send v`; `poll offset`, `watch` and `drain offset`, each `-> [[offset,v],..]` | `lost`, `skipped`, `duplicated`, `reordered`, `diverged`, `unexpected` |
//! | `counter` | `add n`, `read -> n` | `too-low`, `too-high` |
//! | `unique-ids` | `generate -> v` | `duplicated` |
//! | `bank` | `transfer`, `read -> {"a":60,"b":40}` or `[60,40]` | `wrong-total`, `negative-value`, `nil-balance`, `unexpected` |
//!
//! A read of a value that no client wrote breaks every model. For eventual consistency, use `set` or `pn-counter`.
//!
//! Anomalies are counted, and three of each name are explained. What a model permits is counted too: `stale` elements
//! of a set, `duplicated` deliveries of a queue, `recovered` elements whose insertion was in doubt, and `unread` ones
//! that no read had to return. A history that proves nothing, such as that of a set that was never read, gets a warning
//! in a cluster, and is `UNCHECKED` for `seedfast check`. That command is `DOUBTFUL`, with exit code 1, after these
//! warnings, unless `--allow-warning` names them:
//!
//! | kind | raised if |
//! |---|---|
//! | `unchecked` | a counter was never read, or a bank has no visible transfer |
//! | `unsorted`, `no-invocations` | the model needs real time, and the order of the entries contradicts their `time`, or there are only completions |
//! | `ignored-flags` | `--consistency-models` or `--anomalies` does not apply to the model |
//!
//! On Linux, `check` refuses a history that, once read, takes more than a fifth of the usable memory: the least of the
//! machine's, the container's and what `ulimit` leaves.
//!
//! # Registers, lists and strings
//!
//! A key starts as `null`, unless its judge has an `initial_value`, or `seedfast check` an `--initial-value`. `check`
//! suggests that flag in the row `hint` if one initial value would explain reads of a value that was never written.
//! After `append 1` and `append 2`, a read returns `[1,2]` or `"12"`. `delete` may return whether there was a value. A
//! `cas` that failed has had no effect. If its `"error"` is `"other-value"`, or it is `ok` with the value `false`, the
//! register must also have held another value. Each key reports one conflict.
//!
//! **Write each value only once.** Every read then identifies its write, and the check takes O(n log n). Repeated
//! values, deletions and checked mismatches need a search. If that exceeds about 33 million steps, plus 256 for each
//! operation, the history fails as `undecided`. Use more keys or fewer operations then.
//!
//! # Causal consistency
//!
//! The causal models take each `process` as a session, and ignore real time, so a file may leave out all invocations. A
//! write in doubt counts only if it was read. The `read-init` of Jepsen's causal test is a `read`.
//!
//! They need registers with unique values. A history is `undecided` if it writes a value twice to one key, writes the
//! initial value, or has a `cas`, a `delete` or an `append`. So is one whose operations times its concurrent writing
//! sessions exceed 134 million.
//!
//! # Sets and queues
//!
//! After `add 1`, a `read -> []` is `stale` if the last read has the element, and otherwise the element is `lost`. So
//! end with a read, after the faults. An element is `unexpected` if no client inserted it, or its insertion failed.
//!
//! An element whose insertion is in doubt, which one read returns and the last read lacks, has `vanished`. No
//! acknowledged write is lost then. Quorum reads without read repair do this, so judge such a store by `set`.
//!
//! After `enqueue 1`, a `dequeue -> null` proves nothing, because a broker may hide an element for a while.
//! `drain -> []` states that nothing is left, and the element is then `lost`. Each `dequeue` in doubt excuses one
//! missing element, and a `drain` in doubt excuses all.
//!
//! # Streams
//!
//! `poll 7 -> [[9,"a"],[12,"b"]]` states that these are the next records after offset 7; `null` is the start of the
//! log. A `drain` also states that no further record exists. A `watch` without an offset continues after the previous
//! one of its process. `send` may return `[offset,v]`. Offsets are integers, arrays of integers or strings like
//! `"17-0"`, and need not be dense.
//!
//! A record that a consumer passed over is `skipped` if another one received it, and `lost` if none did or a drain
//! lacks it. Records must be in the real-time order of their sends. Two values at one offset are `diverged`.
//!
//! # Locks, counters and banks
//!
//! After `acquire -> 5`, another client may get `acquire -> 6` without a release, because a lease can expire.
//! `fenced-lock` requires that tokens increase in real time, and that the guarded resource refuses `write 5` once it
//! has accepted `write 6`. Only a lock that never expires is a `mutex`. A lock may be reentrant, so the same client may
//! get a token again. After an operation in doubt, a client continues under a new `process` number. A history file does
//! not say which, so any process that begins afterwards may be that client.
//!
//! After `add 2` and an `add 3` in doubt, a counter may be read as anything from 2 to 5. Amounts may be negative.
//!
//! Every read of a bank must have the same total, which by default is that of the first read. Balances that change
//! before any transfer can have taken effect are `unexpected`.

mod analysis;
pub(crate) mod by_kind;
mod causal;
pub(crate) mod datum;
mod export;
pub(crate) mod history;
mod kafka;
mod maelstrom;
mod model;
mod numbers;
mod object;
mod queues;
#[cfg(test)]
mod random_tests;
pub(crate) mod registers;
mod sets;
mod streams;
pub(crate) mod syntax;
#[cfg(test)]
mod tests;
mod transactions;
pub(crate) mod verdict;
mod visibility;

pub use analysis::{Analysis, Anomaly};
pub use datum::Datum;
pub use history::{
    ClientHistory, ClientOperation, CompletionType, EntrySource, EntryStamp, MalformedHistory, OTHER_VALUE,
};
pub use model::{ConsistencyModel, HistoryKind};
pub use transactions::generate_transactions;

/// What a history does not state about its workload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CheckSettings {
    /// The sum of a bank's balances. By default it is that of the first read.
    pub total_amount: Option<i64>,
    /// Whether a bank's balances may be negative.
    pub allow_negative_balances: bool,
    /// Whether a transaction may read a value that none wrote. Such reads are then only counted.
    pub allow_unwritten_values: bool,
    /// What each register holds before its first write, also in transactions.
    pub initial_value: Datum,
}

/// Checks a history against a model, with the default settings.
///
/// # Errors
/// If an operation does not have the function or the value that the model needs.
pub fn check(history: &ClientHistory, model: ConsistencyModel) -> Result<Analysis, MalformedHistory> {
    check_with(history, model, &CheckSettings::default())
}

/// Checks a history against a model.
///
/// # Errors
/// If an operation does not have the function or the value that the model needs.
pub fn check_with(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
) -> Result<Analysis, MalformedHistory> {
    let applied = match (model == ConsistencyModel::Linearizable).then(|| HistoryKind::of(history)).flatten()
    {
        Some(HistoryKind::Mutex | HistoryKind::FencedLock) => ConsistencyModel::Mutex,
        Some(HistoryKind::Set) => ConsistencyModel::LinearizableSet,
        Some(HistoryKind::Transactions) => ConsistencyModel::StrictSerializable,
        _ => model,
    };
    let analysis = by_kind::checker_of(applied)(history, applied, settings)?;
    Ok(Analysis { model, ..analysis })
}
