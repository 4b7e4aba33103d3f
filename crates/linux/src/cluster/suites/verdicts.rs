//! Decides which results of a suite's tests are failures of the run, and counts the others.
//!
//! One run cannot show whether such a failure is a bug. The campaign's judge compares it with others.

use super::driver::SuiteDriver;
use crate::kernel::ClusterProgress;
use seedfast_languages::PrintedError;
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};
use seedfast_sim::{
    ErrorOrigin, FailureClass, FailureName, FailureRecord, FailureRule, TestEnding, TestExecution,
};

/// The number of a test's last lines that a failure quotes.
const QUOTED_LINES: usize = 12;
/// The number of bytes that are kept of a line.
const LONGEST_LINE: usize = 500;
/// With fewer decided runs than this for each undecided one, there is a warning.
const DECIDED_RATIO: u64 = 4;

pub(super) struct EndedTest {
    pub(super) execution: TestExecution,
    /// The source code that has raised its error.
    pub(super) statement: Option<String>,
}

/// Describes how a test has ended, to follow its name.
pub(super) fn ending_clause(execution: &TestExecution) -> String {
    let TestExecution { ending, error, line, .. } = execution;
    let verb = match ending {
        TestEnding::Passed => return "passed".to_owned(),
        TestEnding::Skipped => return "was skipped".to_owned(),
        TestEnding::Failed | TestEnding::Raised => "failed",
        TestEnding::Crashed => "crashed",
        TestEnding::TimedOut => "timed out",
        TestEnding::Hung => "hung",
        TestEnding::Busy => "was stopped",
    };
    if line.is_empty() { format!("{verb}: {error}") } else { format!("{verb} at {line}: {error}") }
}

/// Shortens a line between two words, because a part of a secret would not be masked.
pub(super) fn clipped(line: &str) -> String {
    if line.len() <= LONGEST_LINE {
        return line.to_owned();
    }
    let end = line[..line.floor_char_boundary(LONGEST_LINE)].rfind(' ').unwrap_or(0);
    format!("{} ..", &line[..end])
}

pub(super) fn last_lines(execution: &TestExecution) -> Vec<String> {
    let mut lines = Vec::from_iter(execution.output.lines().map(str::to_owned));
    // A runner that cannot start may print its error before a long stack.
    if execution.runner.lacks_report && lines.len() > QUOTED_LINES {
        lines.splice(QUOTED_LINES / 2 - 1..lines.len() - QUOTED_LINES / 2, ["..".to_owned()]);
    }
    lines[lines.len().saturating_sub(QUOTED_LINES)..].to_vec()
}

impl EndedTest {
    pub(super) fn sentence(&self) -> String {
        let name = &self.execution.test.name;
        format!("{} {}", if name.is_empty() { "the suite" } else { name }, ending_clause(&self.execution))
    }

    fn failure(&self) -> FailureRecord {
        let TestExecution { test, ending, error, .. } = &self.execution;
        let mut failure = FailureRecord::new(FailureName::user(&test.suite), self.sentence());
        failure.identity.test.clone_from(&test.name);
        if *ending == TestEnding::Hung {
            failure.class = FailureClass::Hang;
            failure.identity.rule = FailureRule::Hang;
        } else {
            PrintedError::new(error, self.statement.as_deref()).add_to(&mut failure);
        }
        failure.output = last_lines(&self.execution);
        if !failure.output.is_empty() {
            failure.headline = Some(failure.what.clone());
            failure.what += &format!("; its output:\n    | {}", failure.output.join("\n    | "));
        }
        failure
    }
}

impl SuiteDriver {
    /// Returns the failure of a command that has listed no test which can run.
    pub(super) fn without_tests(
        &self,
        unsupported: Option<&str>,
        status: Option<i32>,
        loads_nothing: bool,
    ) -> FailureRecord {
        let end = status.map(|status| format!(", and exited with status {status}")).unwrap_or_default();
        let advice = if loads_nothing {
            "none of its files can be loaded: check that its `command` works outside Seedfast, and its `files`"
        } else if status.is_some_and(|status| status != 0) {
            "correct its error, or set `runner` or `junit` if its tests have run without being recognised"
        } else {
            "check its `command` and `files`, set `runner` for a test binary, or set `junit` if its runner is none of \
             pytest, unittest, Jest, Vitest, Mocha, AVA, tape, `node --test`, and a literal `go test` or `cargo test`"
        };
        let what = match unsupported {
            Some(sentence) => format!("{sentence}, or let it write JUnit XML and set `junit`"),
            None => format!("found no test{end}; {advice}"),
        };
        let mut failure = FailureRecord::new(FailureName::user(self.name), what);
        failure.identity.rule = FailureRule::NoTests;
        failure
    }

    /// Returns the failures of the tests that have just ended. A hang counts only if the cluster `has_recovered`.
    pub(crate) fn judge(
        &self,
        progress: &ClusterProgress,
        has_faults: bool,
        has_recovered: bool,
        hosts: &[String],
    ) -> Vec<FailureRecord> {
        let state = &mut *self.state.borrow_mut();
        let Some(tests) = state.ended.take() else { return Vec::new() };
        progress.unfinished.borrow_mut().retain(|(node, _)| *node != self.node);
        let activity = &mut *progress.activity.borrow_mut();
        let is_injected = activity.injected.is_some();
        let failed = tests.iter().filter(|EndedTest { execution, .. }| match execution.ending {
            _ if state.selection.left_out.contains(&execution.test.name) => false,
            TestEnding::Passed | TestEnding::Skipped | TestEnding::Busy => false,
            TestEnding::Hung => has_recovered || is_injected,
            _ if is_injected || !has_faults => true,
            // The judge would accept the error of a socket without further runs.
            ending => ending != TestEnding::TimedOut && execution.origin != ErrorOrigin::Network,
        });
        let mut failures: Vec<_> = failed.map(EndedTest::failure).collect();
        if let Some(repeat) = state.attempts.repeat.take() {
            if repeat.last.ending.is_failure() && (is_injected || (has_faults && has_recovered)) {
                let mut failure = EndedTest { execution: repeat.last.clone(), statement: None }.failure();
                failure.identity.rule = FailureRule::NoRecovery;
                for text in [&mut failure.what].into_iter().chain(&mut failure.headline) {
                    text.insert_str(0, "the damage stays: in a later run without faults, ");
                }
                failures.push(failure);
            }
            activity.repeats.push(repeat);
        }
        if let Some(&node) = activity.exits.last().filter(|_| has_faults && !is_injected) {
            let host = &hosts[usize::from(node)];
            let failure = failures.push_mut(FailureRecord::new(
                FailureName::user(self.name),
                format!("{host} exited during the test"),
            ));
            failure.identity.rule = FailureRule::ServerExit;
            failure.identity.error.clone_from(host);
        }
        activity.tests.extend(tests.into_iter().map(|test| test.execution));
        failures
    }

    pub(crate) fn evidence(&self, progress: &ClusterProgress, evidence: &mut Evidence) {
        let subject = evidence.of(&format!("suite {}", self.name));
        for execution in progress.activity.borrow().tests.iter().filter(|test| test.node == self.node) {
            // The campaign counts the other failures, once it has judged them.
            match execution.ending {
                _ if self.state.borrow().selection.left_out.contains(&execution.test.name) => continue,
                TestEnding::Passed => _ = subject.count("passed tests", 1),
                TestEnding::Skipped => _ = subject.count("skipped tests", 1),
                TestEnding::Busy | TestEnding::TimedOut => _ = subject.count("undecided tests", 1),
                _ if execution.origin == ErrorOrigin::Network => _ = subject.count("expected errors", 1),
                _ => {}
            }
            let is_undecided = match execution.ending {
                TestEnding::Busy | TestEnding::TimedOut => true,
                // A suite that runs as a whole also reports the tests that it always skips.
                TestEnding::Skipped => {
                    self.state.borrow().selection.test.as_ref() == Some(&execution.test.name)
                }
                _ => false,
            };
            subject.weigh(WarningKind::Undecided, DECIDED_RATIO * u64::from(is_undecided), u64::from(!is_undecided), || {
                Doubt::new(
                    "over a fifth of its runs have no verdict, because tests poll, time out or skip themselves after a fault",
                    "let them pause between attempts, or raise their timeouts",
                )
                .with_example(&format!("{} {}", execution.test.name, ending_clause(execution)))
            });
        }
    }
}
