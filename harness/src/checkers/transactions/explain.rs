//! Describes anomalies in sentences. The picture of a run draws a cycle from the lines `T1 = ..` and `T1 -rw-> T2: ..`
//! (`campaign/assets/cycle.js`), because a violation consists only of text.

use super::graph::{Basis, Dependency, DependencyEdge, DependencyKind};
use super::keys::{self, INITIAL, KeyAccess, KeyAccesses, StepFunction};
use super::registers::{ExternalAccess, Precedence};
use crate::checkers::{ClientHistory, CompletionType, Datum};

/// Maximum number of steps of a transaction, and of transactions of a cycle, that are spelt out.
const SHOWN: usize = 16;

/// Formats a value, and of a list only the end, which identifies its version.
fn short(value: &Datum) -> String {
    match value.as_list() {
        Some([_, _, _, .., before, last]) => format!("[..,{},{}]", before.brief(), last.brief()),
        _ => value.brief(),
    }
}

/// Returns a line for each transaction, which names them `T1`, `T2` and so on.
pub(super) fn legend(history: &ClientHistory, transactions: &[u32]) -> String {
    let mut text = String::new();
    for (label, number) in (1..).zip(transactions) {
        let operation = &history.operations()[*number as usize];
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
        text += &format!(
            "\n    T{label} = {}{more}{outcome}  ({})",
            Vec::from_iter(shown).join(" "),
            history.locate(*number)
        );
    }
    text
}

pub(super) fn lost_update(
    history: &ClientHistory,
    key: &KeyAccesses<'_>,
    read: &Datum,
    writes: [&KeyAccess<'_>; 2],
) -> String {
    let [first, second] = writes.map(|write| write.value.brief());
    format!(
        "two transactions read {key} as {}, and both wrote to it{}\
         \n    T1 -rw-> T2: T1 read {key} and missed T2's write of {second}\
         \n    T2 -rw-> T1: T2 read {key} and missed T1's write of {first}\
         \n    so the later write ignored the earlier one",
        short(read),
        legend(history, &writes.map(|write| write.transaction))
    )
}

pub(super) fn cycle(history: &ClientHistory, keys: &[KeyAccesses<'_>], cycle: &[DependencyEdge]) -> String {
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
    let mut edges = String::new();
    for edge in shown {
        let (arrow, reason) = reason(history, keys, edge, &mut label);
        edges += &format!("\n    {} -{arrow}-> {}: {reason}", label(edge.from), label(edge.to));
    }
    if cycle.len() > SHOWN {
        edges += &format!(
            "\n    T{} -path-> T1: the remaining {} of the dependencies",
            SHOWN + 1,
            cycle.len() - SHOWN
        );
    }
    format!(
        "a cycle of {} transactions{}{edges}\n    so T1 would have to precede itself",
        cycle.len(),
        legend(history, &named)
    )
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
