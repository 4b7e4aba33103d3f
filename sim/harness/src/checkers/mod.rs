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
