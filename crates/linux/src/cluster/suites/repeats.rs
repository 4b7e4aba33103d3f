//! Decides when a test runs again on the processes and the data that it has left.

use super::driver::{SuiteDriver, SuiteSelection};
use super::verdicts::EndedTest;
use seedfast_harness::sampler::SECOND;
use seedfast_sim::{Nanos, Plan, PlanKey, RepeatMode, TestEnding, TestRepeat};

/// The pauses before the first repeats, which allow for a restart and a backoff. The last pause waits out leases.
const SHORT_PAUSES: [Nanos; 2] = [SECOND / 2, 15 * SECOND];
/// Parts of the paths in which runners keep their statistics and compiled code.
const RUNNER_FILES: [&str; 6] =
    ["/__pycache__", "/.pytest_cache", "/.phpunit", "/bootsnap", "/coverage/", "/surefire-reports"];

pub(super) fn mode_of(plan: &Plan) -> Option<RepeatMode> {
    let modes = [RepeatMode::Once, RepeatMode::UntilPassed, RepeatMode::Always];
    modes.into_iter().find(|mode| plan.get(&PlanKey::TestRepeats) == Some(*mode as u64))
}

impl SuiteDriver {
    /// Whether its test has had a verdict. Until then, the repeats of the plan have no effect.
    pub(crate) fn has_verdict(&self) -> bool {
        self.state.borrow().attempts.count > 0
    }

    /// Continues with the repeats and the delay of another plan.
    pub(crate) fn replace_ending(&self, plan: &Plan) {
        let selection = &mut self.state.borrow_mut().selection;
        selection.repeats = mode_of(plan);
        selection.heal_delay = super::heal_delay(plan);
    }

    /// Returns when a run of the test that began at `since` has hung.
    pub(super) fn deadline(&self, selection: &SuiteSelection, since: Nanos, now: Nanos) -> Nanos {
        let planned = since + selection.faults_for + self.spec.hang_after;
        // The trace has the node's timer, which must not show the delay before it applies.
        if now < planned { planned } else { planned.saturating_add(selection.heal_delay) }
    }

    /// Whether a file is a report, a log or the runner's own, on which the verdict of a repeat does not depend.
    pub(super) fn is_output(&self, path: &str) -> bool {
        let is_report = |pattern: &String| {
            let pattern = self.directory.join(pattern);
            let path = std::path::Path::new(path);
            let mut steps =
                pattern.iter().zip(path).map(|(one, other)| (one.to_string_lossy(), other.to_string_lossy()));
            pattern.iter().count() == path.iter().count()
                && steps.all(|(wanted, name)| match wanted.split_once('*') {
                    Some((start, end)) => name.starts_with(start) && name.ends_with(end),
                    None => wanted == name,
                })
        };
        self.spec.junit.as_ref().is_some_and(is_report)
            || (path.ends_with(".log") && (path.contains("/log/") || path.contains("/logs/")))
            || RUNNER_FILES.iter().any(|part| path.contains(part))
    }
}

/// The runs of the selected test so far.
#[derive(Default)]
pub(super) struct TestAttempts {
    /// The results of its first run.
    pub(super) first: Vec<EndedTest>,
    pub(super) repeat: Option<TestRepeat>,
    /// The number of runs that have ended.
    pub(super) count: usize,
    /// Whether a hook has reported that a fixture could not be torn down.
    pub(super) is_unclean: bool,
    /// Whether a hook has yet to tear down the fixtures of the last run.
    pub(super) is_tearing_down: bool,
}

impl TestAttempts {
    /// Adds a run, of which the test at `decisive` stands for all. Returns how that has ended.
    pub(super) fn add(&mut self, mut tests: Vec<EndedTest>, decisive: usize, has_begun: bool) -> TestEnding {
        let ending = tests.get(decisive).map_or(TestEnding::Skipped, |test| test.execution.ending);
        self.count += 1;
        if self.count == 1 {
            self.first = tests;
        } else {
            let fails_in_setup = !has_begun && !matches!(ending, TestEnding::Hung | TestEnding::Crashed);
            let has_failed_fixture = self.is_unclean || self.is_tearing_down || fails_in_setup;
            self.repeat =
                Some(TestRepeat { last: tests.swap_remove(decisive).execution, has_failed_fixture });
        }
        ending
    }

    /// Returns the pause before the next run, if there is one.
    pub(super) fn next_pause(&self, mode: RepeatMode, ending: TestEnding, longest: Nanos) -> Option<Nanos> {
        let has_failed = matches!(ending, TestEnding::Failed | TestEnding::Raised | TestEnding::TimedOut);
        let is_wanted = match mode {
            RepeatMode::UntilPassed if has_failed => true,
            _ => ending == TestEnding::Passed && (self.count == 1 || mode == RepeatMode::Always),
        };
        // The long pause costs most, and the failure of a fixture is no finding after it either.
        let is_decidable = self.repeat.as_ref().is_none_or(|repeat| !repeat.has_failed_fixture);
        let mut pauses = SHORT_PAUSES.into_iter().chain(is_decidable.then_some(longest));
        pauses.nth(self.count - 1).filter(|_| is_wanted)
    }
}
