//! The arguments and the results with which `fixed` and regressions try a stored finding against the current code.

use super::tally::RequestTally;
use crate::base::fix_verdict::FixVerdict;
use crate::run::failure_kind::FailureKind;
use crate::run::trial::Trial;
use crate::store::other_failures::OtherFailures;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{Outcome, Plan, RequestDeviation, Scenario};
use std::collections::BTreeMap;
use std::time::Duration;

/// The finding of a bundle or a regression, with the resources for its runs.
pub struct StoredFinding<'a> {
    /// The scenario with the current code.
    pub scenario: &'static dyn Scenario,
    /// The stored seed.
    pub seed: u64,
    /// The stored plan.
    pub plan: &'a Plan,
    /// The fault at a request in that plan.
    pub deviation: &'a RequestDeviation,
    /// Number of runs at a time.
    pub jobs: usize,
    /// The real time after which a run counts as stuck.
    pub watchdog: Duration,
}

/// What `fixed` requires of the schedules of a finding.
pub struct FixCriteria<'a> {
    /// The kind that should be gone.
    pub kind: &'a FailureKind,
    /// The keys of the tests that the finding has affected, beside that of its plan.
    pub tests: Vec<&'a str>,
    /// The short ids of the other kinds that its exploration had.
    pub earlier_kinds: &'a [String],
    /// Whether the finding is a missing recovery, which shows only in tests that pass twice.
    pub needs_repeats: bool,
    /// The time after which no schedule starts.
    pub limit: Duration,
}

/// What the schedules of the affected tests have shown.
pub struct RequestEvidence {
    /// The verdict with its reason, unless a missing judge or a warning leaves it undecided.
    pub verdict: (FixVerdict, String),
    /// Number of affected tests.
    pub tests: u64,
    /// Number of schedules, including those that did not run.
    pub schedules: u64,
    /// The results of those that did.
    pub results: ScheduleResults,
}

/// The sums of the schedules that `fixed` has run.
#[derive(Default)]
pub struct ScheduleResults {
    /// Their verdicts.
    pub tally: RequestTally,
    /// The run in which the finding has recurred.
    pub same: Option<Trial>,
    /// The new failures of other kinds.
    pub others: OtherFailures,
    /// Whether one of those may be the finding in another place.
    pub has_moved: bool,
    /// Whether a schedule like that of the finding cannot be decided.
    pub is_undecided: bool,
    /// The evidence of such schedules, with their items to review.
    pub nearest: Evidence,
    /// What the judges examined in all schedules.
    pub examined: Evidence,
    /// The first run of each item to review, by its kind.
    pub reviewed: BTreeMap<String, Trial>,
}

/// The result of the schedules of a regression.
pub enum RepeatedFinding {
    /// None has failed, except with these known kinds.
    Absent(Vec<String>),
    /// They cannot decide, for this reason.
    Stale(String),
    /// This run has a failure of this kind. Its outcome lacks the failure if that has become an item to review.
    Failed(FailureKind, Box<(Trial, Outcome)>),
}
