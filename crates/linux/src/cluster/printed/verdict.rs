//! Checks a printed history, and turns the result into a violation or evidence.

use super::assemble::AssembledHistory;
use super::envelope::Marking;
use super::{HistoryLine, ModelJudge, PrintedHistory};
use seedfast_harness::checkers::{
    CheckSettings, ClientHistory, ClientOperation, ConsistencyModel, Datum, HistoryKind, check_with,
};
use seedfast_harness::judges::quoted;
use seedfast_harness::{check_history, expect_results};
use seedfast_sim::evidence::{Doubt, Evidence, SubjectEvidence, WarningKind};
use seedfast_sim::{BTreeMap, FailureName, FailureRecord, QuotedLine};

/// The invariant that a malformed history violates, and the subject of a history without a named judge.
const HISTORY: &str = FailureName::History.as_str();

impl PrintedHistory {
    pub(super) fn apply(
        &self,
        judge: &ModelJudge,
        evidence: &mut SubjectEvidence,
    ) -> Result<(), Vec<FailureRecord>> {
        let assembled = self.assemble(&|line| self.selects(judge, line.node));
        self.report_unread(&assembled, evidence)?;
        self.check(&assembled, judge, evidence)
    }

    pub(super) fn apply_default(&self, evidence: &mut Evidence) -> Result<(), Vec<FailureRecord>> {
        if self.lines.is_empty() {
            return Ok(());
        }
        let is_unjudged = |line: &HistoryLine| self.model_of(line.node).is_none();
        let assembled = self.assemble(&is_unjudged);
        if assembled.sources.is_empty() && assembled.unread.is_empty() {
            return Ok(());
        }
        let evidence = evidence.of(HISTORY);
        self.report_unread(&assembled, evidence)?;
        let Err(failures) = self.check_by_kind(&assembled, evidence) else { return Ok(()) };
        let is_plain = |line: &HistoryLine| line.marking == Marking::Plain;
        let is_understood =
            assembled.unread.is_empty() && failures[0].identity.invariant != FailureName::History;
        if is_understood || assembled.sources.iter().all(|line| is_plain(line)) {
            return Err(failures);
        }
        // No judge asked for the lines of a logger, and one that was not understood may be the missing write. So a
        // correct program fails only by its plain lines.
        let doubt = Doubt::new(
            "is illegal as far as its lines were understood",
            "correct the lines, and run it again",
        );
        evidence.warn(WarningKind::IncompleteHistory, doubt.with_example(&failures[0].what));
        let plain = self.assemble(&|line| is_unjudged(line) && is_plain(line));
        self.check_by_kind(&plain, &mut SubjectEvidence::default())
    }

    fn check_by_kind(
        &self,
        assembled: &AssembledHistory<'_>,
        evidence: &mut SubjectEvidence,
    ) -> Result<(), Vec<FailureRecord>> {
        let history = &assembled.history;
        let kind = assembled
            .key_numbers
            .as_ref()
            .map(|_| HistoryKind::Register)
            .or_else(|| HistoryKind::of(history));
        if history.operations().is_empty() {
            return Ok(());
        }
        if self.has_own_judge && kind != Some(HistoryKind::Register) {
            for operation in history.operations() {
                evidence.count(operation.outcome.name(), 1);
            }
            expect_results(history, evidence);
            return Ok(());
        }
        evidence.expect(WarningKind::NoModel, kind.is_some(), || {
            Doubt::new("its operations do not show which model applies", "add a judge with a `model`")
        });
        let Some(model) = kind.map(HistoryKind::default_model) else { return Ok(()) };
        self.check(assembled, &ModelJudge::new(model.name(), model), evidence).map_err(|mut failures| {
            if model != ConsistencyModel::Linearizable {
                append(&mut failures, &format!("no judge names a `model`, so {model} was assumed"));
            }
            failures
        })
    }

    fn report_unread(
        &self,
        assembled: &AssembledHistory<'_>,
        evidence: &mut SubjectEvidence,
    ) -> Result<(), Vec<FailureRecord>> {
        if let Some((line, why)) = assembled.unread.iter().find(|(line, _)| line.marking == Marking::Plain) {
            let what = format!("{}: {why}: {}", self.host(line), quoted(&line.text));
            return Err(vec![FailureRecord {
                node: Some(line.node),
                lines: vec![quote(line)],
                ..FailureRecord::new(FailureName::History, what)
            }]);
        }
        if let Some((line, why)) = assembled.unread.first() {
            let doubt = Doubt::new(
                format!("a line of {} is nearly an entry, and was not judged", self.host(line)),
                why,
            );
            evidence.count("unread lines", assembled.unread.len() as u64);
            evidence.warn(WarningKind::UnreadLine, doubt.with_example(&line.text));
        }
        Ok(())
    }

    fn check(
        &self,
        assembled: &AssembledHistory<'_>,
        judge: &ModelJudge,
        evidence: &mut SubjectEvidence,
    ) -> Result<(), Vec<FailureRecord>> {
        let history = &assembled.history;
        let name_line = |last: &ClientOperation, failure: &mut FailureRecord| {
            self.name_line(assembled, last, &judge.settings, failure);
        };
        let mut failures = check_history(history, judge, check_with, evidence, &name_line)
            .map_err(|malformed| vec![FailureRecord::new(FailureName::History, malformed.what)])?;
        if failures.is_empty() {
            return Ok(());
        }
        if let Some((line, why)) = assembled.unread.first() {
            append(
                &mut failures,
                &format!("the cause may be that {} was not read ({why})", quoted(&line.text)),
            );
        }
        let is_instant =
            |one: &&ClientOperation| one.completed.is_some_and(|end| end.time == one.invoked.time);
        if history.operations().iter().filter(is_instant).count() * 2 > history.operations().len() {
            append(&mut failures, "most operations took no time, so check that the clients flush each line");
        }
        Err(failures)
    }

    /// Names the printed key, and the line with which the history has ceased to be linearizable.
    fn name_line(
        &self,
        assembled: &AssembledHistory<'_>,
        last: &ClientOperation,
        settings: &CheckSettings,
        failure: &mut FailureRecord,
    ) {
        let key = last.key.as_text().unwrap_or_default();
        let number = key.rsplit('-').next().and_then(|number| number.parse::<usize>().ok());
        if let Some((name, _)) = assembled.key_numbers.iter().flatten().find(|(_, own)| Some(**own) == number)
        {
            failure.values.push(name.to_string());
            failure.what = failure.what.replace(&format!("key {}", last.key), &format!("{key} ({name:?})"));
        }
        let line = assembled.sources[first_illegal(&assembled.history, &last.key, settings)];
        failure.illegal_at = Some(line.at);
        failure.lines.push(quote(line));
        append(
            std::slice::from_mut(failure),
            &format!("the history was legal until {} logged {}", self.host(line), quoted(&line.text)),
        );
    }

    fn host(&self, line: &HistoryLine) -> &str {
        &self.nodes[usize::from(line.node)].0
    }
}

/// Returns the index of the entry with which the operations on a key cease to be linearizable. An anomaly does not show
/// that, because it may consist of early writes whose order only a later read reveals.
fn first_illegal(history: &ClientHistory, key: &Datum, settings: &CheckSettings) -> usize {
    let entries =
        Vec::from_iter(history.entries().enumerate().filter(|(_, (operation, _))| operation.key == *key));
    let holds_through = |last: usize| {
        let mut prefix = ClientHistory::default();
        let mut pending = BTreeMap::new();
        for (_, (operation, _)) in entries.iter().take_while(|(index, _)| *index <= last) {
            let ClientOperation { process, f, argument, result, invoked, .. } = operation;
            if let Some(number) = pending.remove(&invoked.index) {
                prefix.complete(0, invoked.source, number, operation.outcome, result.clone());
                operation.error.iter().for_each(|error| prefix.set_error(number, error));
            } else {
                pending.insert(
                    invoked.index,
                    prefix.invoke(0, invoked.source, *process, f, key.clone(), argument.clone()),
                );
            }
        }
        check_with(&prefix, ConsistencyModel::Linearizable, settings)
            .ok()
            .is_none_or(|analysis| analysis.anomalies.is_empty())
    };
    entries[entries[..entries.len() - 1].partition_point(|(index, _)| holds_through(*index))].0
}

fn quote(line: &HistoryLine) -> QuotedLine {
    QuotedLine { node: line.node, text: line.text.to_string() }
}

/// Adds a remark to the description of each failure.
fn append(failures: &mut [FailureRecord], remark: &str) {
    for FailureRecord { what, .. } in failures {
        *what += if what.contains('\n') { "\n" } else { "; " };
        *what += remark;
    }
}
