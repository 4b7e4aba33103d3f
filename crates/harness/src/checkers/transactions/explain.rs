//! Describes anomalies in sentences.

use super::graph::{Basis, Dependency, DependencyEdge, DependencyKind};
use super::keys::{self, INITIAL, KeyAccess, KeyAccesses, StepFunction};
use super::registers::{ExternalAccess, Precedence};
use crate::checkers::{ClientHistory, CompletionType, Datum};
use seedfast_sim::CycleLink;

/// Maximum number of steps of a transaction, and of transactions of a cycle, that are spelt out.
const SHOWN: usize = 16;

/// Formats a value, and of a list only the end, which identifies its version.
fn short(value: &Datum) -> String {
    match value.as_list() {
        Some([_, _, _, .., before, last]) => format!("[..,{},{}]", before.brief(), last.brief()),
        _ => value.brief(),
    }
}

/// Returns the reads and writes of a transaction, and its outcome unless it has committed.
fn steps_of(history: &ClientHistory, number: u32) -> String {
    let operation = &history.operations()[number as usize];
    let steps = keys::steps(operation).map(|(_, steps)| steps).unwrap_or_default();
    let shown = steps.iter().take(SHOWN).map(|step| match step.f {
        StepFunction::Read if operation.is_ok() => {
            format!("r({})={}", step.key.brief(), short(step.value))
        }
        StepFunction::Read => format!("r({})", step.key.brief()),
        StepFunction::Write => format!("w({},{})", step.key.brief(), short(step.value)),
        StepFunction::Append => format!("append({},{})", step.key.brief(), short(step.value)),
    });
    let more = if steps.len() > SHOWN { " .." } else { "" };
    let outcome = match operation.outcome {
        CompletionType::Ok => "",
        CompletionType::Fail => ", failed",
        CompletionType::Info => ", in doubt but observed",
    };
    format!("{}{more}{outcome}", Vec::from_iter(shown).join(" "))
}

/// Returns a line for each transaction, which names them `T1`, `T2` and so on.
pub(super) fn legend(history: &ClientHistory, transactions: &[u32]) -> String {
    let line = |(label, &number)| {
        format!("\n    T{label} = {}  ({})", steps_of(history, number), history.locate(number))
    };
    (1..).zip(transactions).map(line).collect()
}

fn link(history: &ClientHistory, from: u32, dependency: &str, reason: String) -> CycleLink {
    CycleLink {
        steps: steps_of(history, from),
        place: history.locate(from),
        dependency: dependency.to_owned(),
        reason,
    }
}

/// Returns a line for each dependency of a cycle.
fn edges(cycle: &[CycleLink]) -> String {
    let line = |(from, link): (usize, &CycleLink)| {
        format!("\n    T{from} -{}-> T{}: {}", link.dependency, from % cycle.len() + 1, link.reason)
    };
    (1..).zip(cycle).map(line).collect()
}

pub(super) fn lost_update(
    history: &ClientHistory,
    key: &KeyAccesses<'_>,
    read: &Datum,
    writes: [&KeyAccess<'_>; 2],
) -> (String, Vec<CycleLink>) {
    let [first, second] = writes.map(|write| write.value.brief());
    let transactions = writes.map(|write| write.transaction);
    let links = vec![
        link(history, transactions[0], "rw", format!("T1 read {key} and missed T2's write of {second}")),
        link(history, transactions[1], "rw", format!("T2 read {key} and missed T1's write of {first}")),
    ];
    let lines = legend(history, &transactions) + &edges(&links);
    let start = format!("two transactions read {key} as {}, and both wrote to it", short(read));
    (format!("{start}{lines}\n    so the later write ignored the earlier one"), links)
}

pub(super) fn cycle(
    history: &ClientHistory,
    keys: &[KeyAccesses<'_>],
    cycle: &[DependencyEdge],
) -> (String, Vec<CycleLink>) {
    let shown = &cycle[..cycle.len().min(SHOWN)];
    let mut named: Vec<u32> = cycle.iter().take(SHOWN + 1).map(|edge| edge.from).collect();
    // Transactions that only prove an order of versions are named after those of the cycle.
    let mut label = |transaction| {
        let place = named.iter().position(|other| *other == transaction).unwrap_or_else(|| {
            named.push(transaction);
            named.len() - 1
        });
        format!("T{}", place + 1)
    };
    let mut links = Vec::new();
    for edge in shown {
        let (arrow, reason) = reason(history, keys, edge, &mut label);
        links.push(link(history, edge.from, arrow, reason));
    }
    if let Some(edge) = cycle.get(SHOWN) {
        let reason = format!("the remaining {} of the dependencies", cycle.len() - SHOWN);
        links.push(link(history, edge.from, "path", reason));
    }
    let lines = legend(history, &named) + &edges(&links);
    (format!("a cycle of {} transactions{lines}\n    so T1 would have to precede itself", cycle.len()), links)
}

/// Returns the label of an edge, and the sentence that justifies it.
fn reason(
    history: &ClientHistory,
    keys: &[KeyAccesses<'_>],
    edge: &DependencyEdge,
    label: &mut dyn FnMut(u32) -> String,
) -> (&'static str, String) {
    let [from, to] = [label(edge.from), label(edge.to)];
    match (edge.why.kind, edge.why.basis) {
        (DependencyKind::Order, Basis::Process) => {
            return ("process", format!("one process ran {from} and then {to}"));
        }
        (DependencyKind::Order, _) => return ("realtime", format!("{from} completed before {to} began")),
        _ => {}
    }
    let key = &keys[edge.why.key as usize];
    let version = key.version(edge.why.version);
    let value = version.value.brief();
    let (write, wrote) = if key.is_list { ("append", "appended") } else { ("write", "wrote") };
    if edge.why.kind == DependencyKind::WriteRead {
        return ("wr", format!("{from} {wrote} {value} to {key}, and {to} read it"));
    }
    let (number, later) = ((0..).zip(&key.versions))
        .filter(|(_, later)| later.writer == Some(edge.to))
        .find(|(_, later)| if key.is_list { later.length > version.length } else { later.is_final })
        .expect("the edge leads to the writer of a later version");
    let next = later.value.brief();
    let proof =
        precedence(history, key, edge.why, number).map(|known| proof(key, known, label)).unwrap_or_default();
    if edge.why.kind == DependencyKind::WriteWrite {
        return ("ww", format!("{from} {wrote} {value} to {key} before {to} {wrote} {next}{proof}"));
    }
    let state = match edge.why.version {
        INITIAL => "as empty".into(),
        _ if key.is_list => format!("up to {value}"),
        _ => format!("as {value}"),
    };
    ("rw", format!("{from} read {key} {state}, and missed {to}'s {write} of {next}{proof}"))
}

/// Returns why a register's version precedes `later`, unless that is evident.
fn precedence(
    history: &ClientHistory,
    key: &KeyAccesses<'_>,
    why: Dependency,
    later: u32,
) -> Option<Precedence> {
    if key.is_list || why.version == INITIAL {
        return None;
    }
    let wanted = (why.version, later, why.basis);
    let listed = key
        .precedences
        .iter()
        .find(|known| (known.earlier.version, known.later.version, known.basis()) == wanted);
    listed.copied().or_else(|| {
        let extremes = key.extremes(history, why.basis == Basis::FreshReads);
        let [earlier, _] = extremes[why.version as usize];
        let [_, later] = extremes[later as usize];
        Some(Precedence { earlier: earlier?, later: later?, order: Basis::Realtime })
    })
}

fn proof(key: &KeyAccesses<'_>, known: Precedence, label: &mut dyn FnMut(u32) -> String) -> String {
    let action = |access: ExternalAccess| {
        format!(
            "{} {}",
            if access.is_write { "wrote" } else { "read" },
            key.version(access.version).value.brief()
        )
    };
    if known.earlier.transaction == known.later.transaction {
        return format!(
            " (the order: {} {}, and then {})",
            label(known.later.transaction),
            action(known.earlier),
            action(known.later)
        );
    }
    let relation = match known.order {
        Basis::Data => "read from",
        Basis::Process => "ran in its process after",
        _ => "began after the end of",
    };
    format!(
        " (the order: {}, which {}, {relation} {}, which {})",
        label(known.later.transaction),
        action(known.later),
        label(known.earlier.transaction),
        action(known.earlier)
    )
}
