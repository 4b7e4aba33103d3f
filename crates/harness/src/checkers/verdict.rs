//! Turns the analysis of a history into failures and evidence.

use super::by_kind::HistoryChecker;
use super::{
    Analysis, Anomaly, CheckSettings, ClientHistory, ClientOperation, ConsistencyModel, Datum, EntrySource,
    HistoryKind, MalformedHistory,
};
use seedfast_sim::evidence::{Doubt, SubjectEvidence, WarningKind};
use seedfast_sim::{FailureClass, FailureName, FailureRecord, FailureRule, NamedOperation};

/// A judge that checks the history against a model.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ModelJudge {
    /// The name of the invariant.
    pub name: &'static str,
    /// The model.
    pub model: ConsistencyModel,
    /// What the model needs beside the history.
    pub settings: CheckSettings,
    /// The programs whose operations it judges; all if there is none.
    pub programs: Vec<&'static str>,
}

impl ModelJudge {
    /// Creates a judge of all programs.
    pub fn new(name: &'static str, model: ConsistencyModel) -> Self {
        ModelJudge { name, model, settings: CheckSettings::default(), programs: Vec::new() }
    }
}

/// Returns one failure for each kind of anomaly in a history. `locate` gets that of a register with its last operation.
///
/// # Errors
/// If an operation does not fit the model.
pub fn check_history(
    history: &ClientHistory,
    judge: &ModelJudge,
    checker: HistoryChecker,
    evidence: &mut SubjectEvidence,
    locate: &dyn Fn(&ClientOperation, &mut FailureRecord),
) -> Result<Vec<FailureRecord>, MalformedHistory> {
    let analysis = checker(history, judge.model, &judge.settings)?;
    for (label, number) in &analysis.counts {
        evidence.count(label, *number);
    }
    let Some(violation) = analysis.violation() else {
        if expect_results(history, evidence) {
            expect_substance(history, &analysis, evidence);
        }
        return Ok(Vec::new());
    };
    let mut failures = Vec::<FailureRecord>::new();
    for anomaly in &analysis.anomalies {
        let mut failure = record(history, anomaly, judge, analysis.describe(anomaly));
        if failures.iter().any(|earlier| earlier.identity == failure.identity) {
            continue;
        }
        let last = anomaly.operations.last().map(|last| &history.operations()[*last as usize]);
        if let Some(last) = last.filter(|_| judge.model.kind() == HistoryKind::Register) {
            locate(last, &mut failure);
        }
        failures.push(failure);
    }
    if failures.is_empty() {
        failures.push(FailureRecord::with_message(FailureName::Undecided, violation.what));
    }
    Ok(failures)
}

/// Returns the name under which an anomaly counts as a bug. One defect shows as several of a family, by chance.
fn family(name: &'static str, kind: HistoryKind) -> FailureRule {
    match (name, kind) {
        ("stale" | "lost-update" | "reordered" | "diverged", HistoryKind::Register) => {
            FailureRule::other("stale or lost")
        }
        ("lost" | "vanished", _) => FailureRule::Lost,
        ("too-low", _) => FailureRule::TooLow,
        _ if name.starts_with("G-") || name.starts_with("G2") || name == "lost-update" => {
            FailureRule::other("anti-dependency cycle")
        }
        _ => FailureRule::other(name.trim_end_matches("-realtime").trim_end_matches("-process")),
    }
}

fn record(history: &ClientHistory, anomaly: &Anomaly, judge: &ModelJudge, what: String) -> FailureRecord {
    let mut failure = FailureRecord::with_message(FailureName::user(judge.name), what);
    // `linearizable` also applies to sets and transactions.
    let kind = match judge.model.kind() {
        HistoryKind::Register => HistoryKind::of(history).unwrap_or(HistoryKind::Register),
        kind => kind,
    };
    failure.identity.rule = family(anomaly.name, kind);
    failure.cycle.clone_from(&anomaly.cycle);
    for number in &anomaly.operations {
        let ClientOperation { key, argument, result, invoked, completed, .. } =
            &history.operations()[*number as usize];
        failure
            .values
            .extend([key, argument, result].into_iter().filter(|value| !value.is_null()).map(Datum::brief));
        if let EntrySource::Node(node) = invoked.source {
            failure.operations.push(NamedOperation {
                node: node as u8,
                invoked: invoked.time,
                completed: completed.map(|end| end.time),
            });
        }
    }
    if failure.operations.len() > 1 {
        // An operation without a completion may take effect at any time.
        failure.illegal_at =
            failure.operations.iter().try_fold(0, |end, operation| Some(operation.completed?.max(end)));
        if kind == HistoryKind::Transactions {
            failure.class = FailureClass::Transactions;
        }
    }
    failure
}

/// Expects that some operation succeeds, and returns whether one did.
pub fn expect_results(history: &ClientHistory, evidence: &mut SubjectEvidence) -> bool {
    let has_results = history.operations().iter().any(ClientOperation::is_ok);
    evidence.expect(WarningKind::NoOperations, has_results, || match history.operations().first() {
        None => Doubt::new(
            "no operation was recorded",
            "check that the clients print `[history]` lines, and that `in` names them",
        ),
        Some(first) => {
            let doubt = Doubt::new(
                "no operation succeeded",
                "check the address and the port that the clients use, and that they report `ok`",
            );
            first.error.iter().fold(doubt, |doubt, error| doubt.with_example(error))
        }
    });
    has_results
}

/// Expects operations that could have contradicted each other.
fn expect_substance(history: &ClientHistory, analysis: &Analysis, evidence: &mut SubjectEvidence) {
    evidence.expect(WarningKind::Unchecked, analysis.unchecked.is_none(), || {
        let why = analysis.unchecked.as_deref().unwrap_or_default();
        let (what, remedy) = why.split_once(": ").unwrap_or((why, "let the clients read what they write"));
        Doubt::new(what, remedy)
    });
    let is_read =
        |operation: &&ClientOperation| operation.is_ok() && matches!(&*operation.f, "read" | "get" | "list");
    let mut reads = history.operations().iter().filter(is_read).peekable();
    if analysis.unchecked.is_none() && reads.peek().is_some() {
        let has_values = reads.any(|read| !read.result.is_null() && read.result.as_list() != Some(&[]));
        evidence.expect(WarningKind::EmptyReads, has_values, || {
            Doubt::new("every read was empty", "check that the clients read the keys that they write")
        });
    }
}
