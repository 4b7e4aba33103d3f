//! One checker for each kind of history. A workload names its own, so that its program links no other.

use super::object::{KeyHistory, has_keys_in_values, with_keys_extracted};
use super::{
    Analysis, CheckSettings, ClientHistory, ConsistencyModel, HistoryKind, MalformedHistory, causal, kafka,
    maelstrom, numbers, queues, registers, sets, streams, transactions, visibility,
};

/// Number of unread elements from which it is no accident that they outnumber the others.
const MANY_UNREAD: u64 = 20;

type CheckResult = Result<Analysis, MalformedHistory>;

/// Checks a history against one of the models of its kind.
pub type HistoryChecker = fn(&ClientHistory, ConsistencyModel, &CheckSettings) -> CheckResult;

/// Returns the checker of a model that is known only at run time.
pub(super) fn checker_of(model: ConsistencyModel) -> HistoryChecker {
    match (model, model.kind()) {
        (ConsistencyModel::Comments, _) => {
            |history, model, settings| check_each_key(history, model, settings, &visibility::comments)
        }
        (ConsistencyModel::Sequential, _) => {
            |history, model, settings| check_each_key(history, model, settings, &visibility::sequential)
        }
        (ConsistencyModel::PnCounter, _) => {
            |history, model, settings| check_each_key(history, model, settings, &maelstrom::pn_counter)
        }
        (ConsistencyModel::Kafka, _) => {
            |history, model, settings| check_each_key(history, model, settings, &kafka::check)
        }
        (_, HistoryKind::Echo) => {
            |history, model, settings| check_each_key(history, model, settings, &maelstrom::echo)
        }
        (_, HistoryKind::Register | HistoryKind::Mutex) => check_registers,
        (_, HistoryKind::FencedLock) => check_fenced_lock,
        (_, HistoryKind::Set) => check_set,
        (_, HistoryKind::Queue) => check_queue,
        (_, HistoryKind::Counter) => check_counter,
        (_, HistoryKind::UniqueIds) => check_unique_ids,
        (_, HistoryKind::Bank) => check_bank,
        (_, HistoryKind::Stream) => check_stream,
        (_, HistoryKind::Transactions) => check_transactions,
    }
}

/// Checks registers or mutexes.
pub fn check_registers(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
) -> CheckResult {
    if model.is_causal() {
        // Causality leads from one key to another.
        return check_all_keys(history, model, settings, &|history, analysis| {
            causal::check(history, model, &settings.initial_value, analysis);
            Ok(())
        });
    }
    check_each_key(history, model, settings, &|object, analysis| {
        registers::check(object, model, &settings.initial_value, analysis)
    })
}

/// Checks locks with fencing tokens.
pub fn check_fenced_lock(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
) -> CheckResult {
    check_each_key(history, model, settings, &numbers::fenced_lock)
}

/// Checks sets that only grow.
pub fn check_set(history: &ClientHistory, model: ConsistencyModel, settings: &CheckSettings) -> CheckResult {
    check_each_key(history, model, settings, &|object, analysis| sets::check(object, model, analysis))
}

/// Checks queues.
pub fn check_queue(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
) -> CheckResult {
    check_each_key(history, model, settings, &|object, analysis| queues::check(object, model, analysis))
}

/// Checks counters.
pub fn check_counter(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
) -> CheckResult {
    check_each_key(history, model, settings, &numbers::counter)
}

/// Checks generators of identifiers.
pub fn check_unique_ids(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
) -> CheckResult {
    check_each_key(history, model, settings, &numbers::unique_ids)
}

/// Checks accounts.
pub fn check_bank(history: &ClientHistory, model: ConsistencyModel, settings: &CheckSettings) -> CheckResult {
    check_each_key(history, model, settings, &|object, analysis| numbers::bank(object, settings, analysis))
}

/// Checks logs and watches.
pub fn check_stream(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
) -> CheckResult {
    check_each_key(history, model, settings, &streams::check)
}

/// Checks transactions over lists or registers.
pub fn check_transactions(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
) -> CheckResult {
    let mut analysis = count_outcomes(history, model);
    // Plain reads and writes count as transactions of one step.
    let has_tuples =
        HistoryKind::of(history) != Some(HistoryKind::Transactions) && has_keys_in_values(history);
    let extracted = has_tuples.then(|| with_keys_extracted(history));
    transactions::check(extracted.as_ref().unwrap_or(history), model, settings, &mut analysis)?;
    analysis.unchecked.take_if(|_| !analysis.anomalies.is_empty());
    Ok(analysis)
}

fn count_outcomes(history: &ClientHistory, model: ConsistencyModel) -> Analysis {
    let mut analysis = Analysis::new(model);
    for operation in history.operations() {
        analysis.add(operation.outcome.name(), 1);
    }
    analysis
}

fn check_each_key(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
    check: &dyn Fn(&KeyHistory<'_>, &mut Analysis) -> Result<(), MalformedHistory>,
) -> CheckResult {
    check_all_keys(history, model, settings, &|history, analysis| {
        KeyHistory::split(history).iter().try_for_each(|object| check(object, analysis))
    })
}

fn check_all_keys(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
    check: &dyn Fn(&ClientHistory, &mut Analysis) -> Result<(), MalformedHistory>,
) -> CheckResult {
    let mut analysis = count_outcomes(history, model);
    check_functions(history, model)?;
    let extracted = has_keys_in_values(history).then(|| with_keys_extracted(history));
    check(extracted.as_ref().unwrap_or(history), &mut analysis)?;
    let unchecked =
        why_unchecked(model.kind(), settings, &analysis).map(String::from).or(analysis.unchecked.take());
    analysis.unchecked = unchecked.filter(|_| analysis.anomalies.is_empty());
    Ok(analysis)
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
