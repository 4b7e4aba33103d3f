//! Applies the judges to the lines of one run.

use super::doubts::LineOrigin;
use super::numbers::PrintedNumber;
use super::selector::{LineMatcher, LineSelector, SelectedLine};
use super::{AskedMarkers, Judges, KeyScope, LineRule, LogLine, LogPredicate, LogRule, RunLog};
use seedfast_boundary::{Incarnation, Instant, NodeId, PeerSet};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{
    BTreeMap, BTreeSet, FailureClass, FailureName, FailureRecord, KernelNotice, QuotedLine, Violation,
};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// A key, after the number of its [`KeyScope`].
type ScopedKey = (usize, String);

/// What one judge has seen. Lines are given by their numbers in the log.
#[derive(Default)]
pub(super) struct RuleState {
    /// The first line with each key.
    pub(super) first: BTreeMap<ScopedKey, usize>,
    /// The keys of the second selector.
    counterparts: BTreeSet<ScopedKey>,
    /// The latest number of each key, and its line.
    latest: BTreeMap<ScopedKey, (PrintedNumber, usize)>,
    pub(super) matched: u64,
    /// The number of lines that were compared with an earlier one.
    pub(super) compared: u64,
    /// The first line that should have had a number.
    pub(super) without_number: Option<usize>,
    /// The markers that the predicate last passed to [`RunLog::values`].
    pub(super) markers: AskedMarkers,
    /// Whether the condition of liveness was met.
    is_met: bool,
    /// The beginning of the quiet stretch in which a line is still due.
    quiet_since: Option<Instant>,
    /// The number of quiet stretches that had their line.
    pub(super) recoveries: u64,
}

impl RuleState {
    fn evaluate(&self, holds: &LogPredicate, log: &RunLog) -> bool {
        let result = holds(log);
        *self.markers.lock() = std::mem::take(&mut log.markers.lock());
        result
    }

    /// Whether a predicate is false. It may rely on the judges before it, so that its panic after theirs is no finding.
    fn is_false(&self, holds: &LogPredicate, log: &RunLog, earlier: &[FailureRecord]) -> bool {
        let is_false = || !self.evaluate(holds, log);
        if earlier.is_empty() {
            is_false()
        } else {
            catch_unwind(AssertUnwindSafe(is_false)).unwrap_or(false)
        }
    }

    /// Judges the last line of the log, and returns what is wrong with it.
    fn line(&mut self, rule: &LineRule, log: &RunLog, scope: usize) -> Option<FailureRecord> {
        let line = log.lines.last()?;
        let wrong =
            rule.selector().select(line).and_then(|selected| self.selected(rule, log, scope, selected));
        if let LineRule::Has(_, second) | LineRule::Follows(_, second) = rule {
            self.counterparts.extend(second.select(line).map(|selected| (scope, whole_key(selected))));
        }
        wrong
    }

    fn selected(
        &mut self,
        rule: &LineRule,
        log: &RunLog,
        scope: usize,
        selected: SelectedLine<'_>,
    ) -> Option<FailureRecord> {
        let number = log.lines.len() - 1;
        let line = &log.lines[number];
        let after = |earlier: usize| {
            let earlier = &log.lines[earlier];
            quoting(&[earlier, line], format!("{}, and then {}", earlier.logged(), line.logged()))
        };
        self.matched += 1;
        self.is_met = log.before_heal.is_some();
        match rule {
            LineRule::AtEnd(_) | LineRule::Eventually(..) => None,
            LineRule::Recovers(..) => {
                self.recoveries += u64::from(self.quiet_since.take().is_some());
                None
            }
            LineRule::Never(_) => {
                // One judge of `ERROR` finds many bugs. The lines of the other rules differ only in their keys.
                let mut failure = quoting(&[line], line.logged());
                failure.identity.error.clone_from(&line.text);
                Some(failure)
            }
            LineRule::Unique(_) | LineRule::Has(..) => {
                let first = *self.first.entry((scope, whole_key(selected))).or_insert(number);
                (first != number && matches!(rule, LineRule::Unique(_))).then(|| after(first))
            }
            LineRule::Follows(..) => (!self.counterparts.contains(&(scope, whole_key(selected))))
                .then(|| quoting(&[line], format!("{}, and no earlier line matches it", line.logged()))),
            LineRule::Agree(selector) => {
                let first = *self.first.entry((scope, selected.key.into_owned())).or_insert(number);
                self.compared += u64::from(first != number);
                let agrees = match selected.value {
                    Some(value) => selector.select(&log.lines[first])?.value == Some(value),
                    None => log.lines[first].text == line.text,
                };
                (!agrees).then(|| after(first))
            }
            LineRule::NeverDecreases(_) => {
                let Some(value) = PrintedNumber::parse(selected.value.unwrap_or(&selected.key)) else {
                    self.without_number.get_or_insert(number);
                    return None;
                };
                let key =
                    (scope, if selected.value.is_some() { selected.key.into_owned() } else { String::new() });
                let higher =
                    self.latest.get(&key).filter(|(latest, _)| *latest > value).map(|(_, line)| *line);
                self.compared += u64::from(self.latest.insert(key, (value, number)).is_some());
                higher.map(after)
            }
        }
    }

    /// Describes the keys that have no counterpart.
    fn unmatched(&self, log: &RunLog) -> Option<FailureRecord> {
        let unmatched = self.first.iter().filter(|(key, _)| !self.counterparts.contains(*key));
        let lines = Vec::from_iter(unmatched.map(|(_, line)| *line));
        let line = &log.lines[*lines.iter().min()?];
        let mut what = format!("{}, and no line of the run matches it", line.logged());
        if lines.len() > 1 {
            what += &format!("; {} of {} keys have no match", lines.len(), self.first.len());
        }
        Some(FailureRecord { class: FailureClass::Unmatched, ..quoting(&[line], what) })
    }
}

/// Returns the key for a rule that compares no values, to which a value is one more part of the key.
fn whole_key(SelectedLine { key, value }: SelectedLine<'_>) -> String {
    match value {
        Some(value) if key.is_empty() => value.to_owned(),
        Some(value) => format!("{key}\n{value}"),
        None => key.into_owned(),
    }
}

/// Returns a failure that these lines show, still without the name of its judge.
fn quoting(lines: &[&LogLine], what: String) -> FailureRecord {
    let lines =
        Vec::from_iter(lines.iter().map(|line| QuotedLine { node: line.node.0, text: line.text.clone() }));
    FailureRecord { what, node: lines.first().map(|line| line.node), lines, ..FailureRecord::default() }
}

fn false_condition(lines: &[&LogLine], what: String) -> FailureRecord {
    FailureRecord { class: FailureClass::Condition, node: None, ..quoting(lines, what) }
}

/// Adds to a failure what the line that is missing would contain.
fn lacking(selector: &LineSelector, failure: FailureRecord) -> FailureRecord {
    let text = match &selector.matcher {
        LineMatcher::Text(text, _) => text.as_str(),
        LineMatcher::Pattern(pattern) => pattern.as_str(),
        LineMatcher::Function(_) => return failure,
    };
    FailureRecord { remark: format!(": no line matches `{text}`"), values: vec![text.to_owned()], ..failure }
}

fn of_judge(name: &str, mut failure: FailureRecord) -> FailureRecord {
    failure.identity.invariant = FailureName::user(name);
    failure.message.clone_from(&failure.what);
    failure
}

/// Applies [`Judges`] to one run.
pub struct LogJudge {
    rules: Vec<(&'static str, LogRule, RuleState)>,
    log: RunLog,
    /// The incarnation of each node, and the first line since its program started.
    starts: BTreeMap<NodeId, (Incarnation, usize)>,
    healed: Option<Instant>,
    pub(crate) waives_deadlines: bool,
}

impl LogJudge {
    /// Starts to judge a run.
    pub fn new(judges: &Judges) -> Self {
        let rules = judges.0.iter().map(|(name, rule)| (*name, rule.clone(), RuleState::default())).collect();
        LogJudge {
            rules,
            log: RunLog::default(),
            starts: BTreeMap::new(),
            healed: None,
            waives_deadlines: false,
        }
    }

    /// Judges the next line.
    ///
    /// # Errors
    /// The first judge that it violates, or whose deadline passed before it.
    pub fn line(&mut self, line: LogLine) -> Result<(), Violation> {
        FailureRecord::verdict(&self.failures_by(line))
    }

    pub(crate) fn failures_by(&mut self, line: LogLine) -> Vec<FailureRecord> {
        let mut failures = self.missed_deadlines(line.at);
        if !failures.is_empty() {
            return failures;
        }
        let number = self.log.lines.len();
        self.log.lines.push(line);
        let line = &self.log.lines[number];
        for (name, rule, state) in &mut self.rules {
            let wrong = match rule {
                LogRule::Always(holds) => state
                    .is_false(holds, &self.log, &failures)
                    .then(|| false_condition(&[line], format!("false after {}", line.logged()))),
                LogRule::Lines(rule) => {
                    let scope = match rule.scope() {
                        KeyScope::Cluster => 0,
                        KeyScope::Node => line.node.0.into(),
                        KeyScope::Start => {
                            let start = self.starts.entry(line.node).or_insert((line.incarnation, number));
                            if start.0 != line.incarnation
                                || KernelNotice::decode(&line.text) == Some(KernelNotice::Started)
                            {
                                *start = (line.incarnation, number);
                            }
                            start.1
                        }
                    };
                    state.line(rule, &self.log, scope)
                }
                LogRule::AtEnd(_) | LogRule::Eventually(..) => None,
            };
            // A record is large, and `extend` would copy its space for every line.
            if let Some(failure) = wrong {
                failures.push(of_judge(name, failure));
            }
        }
        if failures.is_empty() {
            self.evaluate_liveness();
        }
        failures
    }

    pub(crate) fn log(&self) -> &RunLog {
        &self.log
    }

    pub(crate) fn set_impaired(&mut self, nodes: PeerSet) {
        self.log.impaired = nodes;
    }

    pub(crate) fn keep_only_deadlines(&mut self) {
        self.rules.retain(|(_, rule, _)| rule.deadline().is_some());
    }

    pub(crate) fn waive_deadlines(&mut self) {
        self.waives_deadlines = true;
    }

    /// Notes that all faults have ended.
    pub fn healed(&mut self, at: Instant) {
        self.healed = Some(at);
        self.log.before_heal = Some(self.log.lines.len());
        self.evaluate_liveness();
    }

    /// Lets the deadlines after the heal count from a later time. Lines still count from the heal.
    #[doc(hidden)]
    pub fn postpone_deadlines(&mut self, until: Instant) {
        self.healed = self.healed.map(|healed| healed.max(until));
    }

    /// Whether the end of the run would violate a judge that a further line can satisfy.
    #[doc(hidden)]
    pub fn lacks_lines(&self) -> bool {
        self.rules.iter().any(|(_, rule, state)| match rule {
            LogRule::Lines(rule) if matches!(**rule, LineRule::AtEnd(_)) => state.matched == 0,
            LogRule::Lines(rule) if matches!(**rule, LineRule::Has(..)) => {
                state.first.keys().any(|key| !state.counterparts.contains(key))
            }
            _ => false,
        })
    }

    /// Notes that no fault is active or strikes for this many nanoseconds.
    #[doc(hidden)]
    pub fn quiet(&mut self, at: Instant, lasts: u64) {
        for (_, rule, state) in &mut self.rules {
            if rule.recovery().is_some_and(|within| within <= Duration::from_nanos(lasts)) {
                state.quiet_since.get_or_insert(at);
            }
        }
    }

    /// Whether a condition of liveness is not met yet, so that the run has to continue.
    pub fn is_waiting(&self) -> bool {
        self.deadlines().next().is_some()
    }

    /// Judges the end of a run. `end` is that of the schedule: an idle world stops earlier, but no line follows then.
    ///
    /// # Errors
    /// The first judge that is violated.
    pub fn finish(&self, end: Instant) -> Result<(), Violation> {
        let mut failures = Vec::new();
        self.add_final_failures(end, &mut failures);
        FailureRecord::verdict(&failures)
    }

    pub(crate) fn add_final_failures(&self, end: Instant, failures: &mut Vec<FailureRecord>) {
        failures.extend(self.missed_deadlines(end));
        let at_end = || false_condition(&[], "false at the end of the run".to_owned());
        for (name, rule, state) in &self.rules {
            let wrong = match rule {
                LogRule::AtEnd(holds) => state.is_false(holds, &self.log, failures).then(at_end),
                LogRule::Lines(rule) if matches!(**rule, LineRule::AtEnd(_)) => {
                    (state.matched == 0).then(|| lacking(rule.selector(), at_end()))
                }
                LogRule::Lines(rule) if matches!(**rule, LineRule::Has(..)) => state.unmatched(&self.log),
                _ => None,
            };
            failures.extend(wrong.map(|failure| of_judge(name, failure)));
        }
    }

    /// Reports what each judge examined, and what makes its pass doubtful. It calls no function of a judge.
    pub fn evidence(&self, evidence: &mut Evidence) {
        self.add_evidence(LineOrigin::Programs, evidence);
    }

    pub(crate) fn add_evidence(&self, origin: LineOrigin, evidence: &mut Evidence) {
        for (name, rule, state) in &self.rules {
            super::doubts::report(rule, state, &self.log.lines, origin, evidence.of(name));
        }
    }

    /// Doubts each `never` that watches all programs, if one of these servers printed nothing although others did.
    #[doc(hidden)]
    pub fn expect_output_of(&self, servers: &[&str], evidence: &mut Evidence) {
        for (name, rule, _) in &self.rules {
            if let LogRule::Lines(rule) = rule
                && let LineRule::Never(selector) = &**rule
            {
                super::doubts::report_silent(name, selector, servers, &self.log.lines, evidence);
            }
        }
    }

    fn evaluate_liveness(&mut self) {
        for (_, rule, state) in &mut self.rules {
            if let LogRule::Eventually(holds, _) = rule
                && self.healed.is_some()
                && !state.is_met
            {
                state.is_met = state.evaluate(holds, &self.log);
            }
        }
    }

    /// Returns the conditions of liveness that are not met yet.
    fn deadlines(&self) -> impl Iterator<Item = (&'static str, Duration)> {
        let open = self.rules.iter().filter(|(_, _, state)| !state.is_met);
        open.filter_map(|(name, rule, _)| Some((*name, rule.deadline()?)))
    }

    pub(crate) fn missed_deadlines(&self, now: Instant) -> Vec<FailureRecord> {
        if self.waives_deadlines {
            return Vec::new();
        }
        let missed = |name: &str, what: String| FailureRecord {
            class: FailureClass::Deadline,
            ..FailureRecord::with_message(FailureName::user(name), what)
        };
        let mut failures = Vec::new();
        for (name, rule, state) in &self.rules {
            if let Some(since) = state.quiet_since
                && let Some(within) = rule.recovery()
                && Duration::from_nanos(now.since(since).as_nanos()) > within
            {
                let since = Duration::from_millis(since.as_nanos() / 1_000_000);
                let what = format!("still false {within:?} into the quiet stretch that began at {since:?}");
                failures.push(missed(name, what));
            }
        }
        let Some(healed) = self.healed else { return failures };
        let waited = Duration::from_nanos(now.since(healed).as_nanos());
        for (name, within) in self.deadlines().filter(|(_, within)| waited > *within) {
            failures.push(missed(name, format!("still false {within:?} after all faults had ended")));
        }
        failures
    }
}
