//! Checks a history of client operations against a model. Every checker is a pure function of the history.
//!
//! ```
//! use seedfast_harness::checkers::{ConsistencyModel, HistoryFile, check};
//!
//! let text = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :ok :read nil\n";
//! let history = HistoryFile::read(&mut text.as_bytes())?.history;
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
mod causal;
mod datum;
mod export;
pub(crate) mod history;
pub(crate) mod jepsen;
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
pub use jepsen::{HistoryFile, JepsenEntry, json_lines_to_edn};
pub use model::{ConsistencyModel, HistoryKind};
pub use transactions::generate_transactions;

use object::{KeyHistory, has_keys_in_values, with_keys_extracted};

/// Number of unread elements from which it is no accident that they outnumber the others.
const MANY_UNREAD: u64 = 20;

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
    let mut analysis = Analysis::new(model);
    for operation in history.operations() {
        analysis.add(operation.outcome.name(), 1);
    }
    let model = match (model == ConsistencyModel::Linearizable).then(|| HistoryKind::of(history)).flatten() {
        Some(HistoryKind::Mutex | HistoryKind::FencedLock) => ConsistencyModel::Mutex,
        Some(HistoryKind::Set) => ConsistencyModel::LinearizableSet,
        Some(HistoryKind::Transactions) => ConsistencyModel::StrictSerializable,
        _ => model,
    };
    let kind = model.kind();
    if kind == HistoryKind::Transactions {
        // Plain reads and writes count as transactions of one step.
        let has_tuples = HistoryKind::of(history) != Some(kind) && has_keys_in_values(history);
        let extracted = has_tuples.then(|| with_keys_extracted(history));
        transactions::check(extracted.as_ref().unwrap_or(history), model, settings, &mut analysis)?;
        analysis.unchecked.take_if(|_| !analysis.anomalies.is_empty());
        return Ok(analysis);
    }
    check_functions(history, model)?;
    let extracted = has_keys_in_values(history).then(|| with_keys_extracted(history));
    let history = extracted.as_ref().unwrap_or(history);
    if model.is_causal() {
        // Causality leads from one key to another.
        causal::check(history, model, &settings.initial_value, &mut analysis);
    } else {
        check_each_key(history, model, settings, &mut analysis)?;
    }
    let unchecked = why_unchecked(kind, settings, &analysis).map(String::from).or(analysis.unchecked.take());
    analysis.unchecked = unchecked.filter(|_| analysis.anomalies.is_empty());
    Ok(analysis)
}

fn check_each_key(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
    analysis: &mut Analysis,
) -> Result<(), MalformedHistory> {
    let kind = model.kind();
    for object in &KeyHistory::split(history) {
        match kind {
            _ if model == ConsistencyModel::Comments => visibility::comments(object, analysis),
            _ if model == ConsistencyModel::Sequential => visibility::sequential(object, analysis),
            _ if model == ConsistencyModel::PnCounter => maelstrom::pn_counter(object, analysis),
            _ if model == ConsistencyModel::Kafka => kafka::check(object, analysis),
            HistoryKind::Echo => maelstrom::echo(object, analysis),
            HistoryKind::Register | HistoryKind::Mutex => {
                registers::check(object, model, &settings.initial_value, analysis)
            }
            HistoryKind::FencedLock => numbers::fenced_lock(object, analysis),
            HistoryKind::Set => sets::check(object, model, analysis),
            HistoryKind::Queue => queues::check(object, model, analysis),
            HistoryKind::Counter => numbers::counter(object, analysis),
            HistoryKind::UniqueIds => numbers::unique_ids(object, analysis),
            HistoryKind::Bank => numbers::bank(object, settings, analysis),
            HistoryKind::Stream => streams::check(object, analysis),
            HistoryKind::Transactions => unreachable!("{model} was checked above"),
        }?;
    }
    Ok(())
}

/// Refuses a function that the model does not have, because to skip it could hide a misspelt read.
fn check_functions(history: &ClientHistory, model: ConsistencyModel) -> Result<(), MalformedHistory> {
    // The other functions of registers leave a causal model undecided, unless they have failed.
    let known = if model.is_causal() { model.kind().functions() } else { model.functions() };
    let Some(number) = history.operations.iter().position(|operation| !known.contains(&&*operation.f)) else {
        return Ok(());
    };
    let remedy = match HistoryKind::of(history).filter(|kind| *kind != model.kind()) {
        Some(kind) => format!("this history fits the model {}", kind.default_model()),
        None => "rename or remove the operation, or choose another model".into(),
    };
    let functions = model.functions().join(", ");
    let why = format!("the model {model} has only the functions {functions}; {remedy}");
    Err(history.malformed(number as u32, &why))
}

/// Returns why the history could hardly have violated the model.
fn why_unchecked(kind: HistoryKind, settings: &CheckSettings, analysis: &Analysis) -> Option<&'static str> {
    use HistoryKind::{Bank, Counter, FencedLock, Mutex, Queue, Register, Set, Stream, UniqueIds};
    let lacks = |name| analysis.count(name) == 0;
    let examined = analysis.count("elements") + analysis.count("delivered");
    Some(match kind {
        _ if lacks("ok") => "no operation succeeded: check that the clients reach the service",
        Register | Set | Counter | Bank if lacks("reads") => {
            "no read succeeded: end with a read, after the faults"
        }
        Register | Counter | Bank if lacks("writes") => {
            "no update succeeded: check the errors that the clients received"
        }
        Set if lacks("elements") => {
            "no read began after an element had been added: end with a read, after the faults"
        }
        Queue | Stream if lacks("delivered") => {
            "nothing was delivered: check the producers, and end with a `drain`"
        }
        Set | Queue | Stream if analysis.count("unread") > examined.max(MANY_UNREAD) => {
            "the loss of most elements would not be noticed: read or drain every key after the faults"
        }
        Bank if analysis.count("reads") < 2 && settings.total_amount.is_none() => {
            "the only read was compared with nothing: state the total amount, or read more often"
        }
        Bank if lacks("changes") => {
            "no transfer was visible, because all reads had the same balances: check that transfers are committed"
        }
        Mutex | FencedLock if analysis.count("acquired") < 2 => {
            "the lock was acquired at most once: release it, and let several clients compete"
        }
        UniqueIds if analysis.count("ok") < 2 => {
            "only one identifier was generated: let the clients run longer"
        }
        _ => return None,
    })
}
