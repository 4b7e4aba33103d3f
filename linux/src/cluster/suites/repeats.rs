//! Decides when a test runs again on the processes and the data that it has left.

use super::verdicts::EndedTest;
use seedfast_harness::sampler::SECOND;
use seedfast_sim::__private::{RepeatMode, TestEnding, TestRepeat};
use seedfast_sim::Nanos;

/// The pauses before the first repeats, which allow for a restart and a backoff. The last pause waits out leases.
const SHORT_PAUSES: [Nanos; 2] = [SECOND / 2, 15 * SECOND];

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
