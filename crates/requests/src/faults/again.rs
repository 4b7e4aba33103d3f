//! Explores the tests of a finding again, with the current code.
//!
//! Any edit moves the offsets of a request, so the plan of the finding would miss it. Its fault is tried at the requests
//! that the tests send now.

use super::RequestSpace;
use super::blame::{has_failed_in, has_shape, symptom};
use super::survey::{self, RequestSurvey};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{
    ExplorationBounds, KnownTally, NumberedSchedules, RequestCensus, RequestTally, RunPool, Trial, execute,
    review_items, test_name,
};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{
    NoTrace, Outcome, Plan, PlanKey, RequestDeviation, RequestFault, Scenario, SuiteTest, TestEnding, World,
};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

/// A schedule with its controls takes at most as long as this number of runs.
const RUNS_OF_SCHEDULE: u32 = 20;

/// A schedule that was run and judged.
pub(super) struct JudgedSchedule {
    /// Its seed and its plan.
    pub(super) trial: Trial,
    /// The outcome of its run.
    pub(super) outcome: Outcome,
    /// Its verdict.
    pub(super) tally: RequestTally,
    /// A new item to review that may be the finding, of which only the proof has gone.
    pub(super) remainder: Option<String>,
}

/// The schedules that could show a finding again. Those with its fault at its shape come first.
pub(super) struct FindingSchedules {
    space: Arc<RequestSpace>,
    survey: RequestSurvey,
    census: RequestCensus,
    missing: Vec<String>,
    /// The numbers of schedules with the same fault at the same shape, with the same fault, and of all.
    alike: u64,
    of_fault: u64,
    schedules: u64,
}

impl FindingSchedules {
    /// Runs the tests without faults. Returns `None` if none of them exists any more.
    pub(super) fn prepare(
        scenario: &'static dyn Scenario,
        seed: u64,
        former: &RequestDeviation,
        tests: Vec<SuiteTest>,
        jobs: usize,
        watchdog: Duration,
    ) -> Result<Option<Self>, UserError> {
        let scope = scenario.exploration_scope(seed);
        let mut bounds = ExplorationBounds::of_requests(scenario, &scope, seed);
        bounds.skips_equivalent = false;
        if let RequestFault::HeldReply(hold) = former.fault {
            bounds.delay = hold;
        }
        let survey = RequestSurvey {
            scenario,
            plan: scope.plan.clone(),
            bounds,
            jobs,
            threads: Default::default(),
            watchdog,
            is_shared: false,
            max_turns: None,
        };
        let listed = survey.list_tests()?;
        let (tests, missing): (Vec<_>, Vec<_>) = tests.into_iter().partition(|test| listed.contains(test));
        if tests.is_empty() && !(missing.is_empty() && listed.is_empty()) {
            return Ok(None);
        }
        let (mut space, census) = survey::run(&survey, tests, &mut |_, _| ControlFlow::Continue(()))?;
        // The caller reads from the census which tests fail without faults.
        space.failed.clear();
        let mut schedules = std::mem::take(&mut space.schedules);
        let distance = |schedule: &_| {
            let deviation = space.deviation(*schedule);
            (deviation.fault != former.fault, !has_shape(&former.label, &deviation.label.shape))
        };
        schedules.shared_sort_by_key(distance);
        let alike = schedules.partition_point(|schedule| distance(schedule) == (false, false)) as u64;
        let of_fault = schedules.partition_point(|schedule| schedule.fault == former.fault) as u64;
        space.schedules = schedules;
        space.former = Some(former.clone());
        Ok(Some(FindingSchedules {
            schedules: space.schedules.len() as u64,
            space: Arc::new(space),
            survey,
            census: census.requests.unwrap_or_default(),
            missing: missing.iter().map(|test| test_name(test).to_owned()).collect(),
            alike,
            of_fault,
        }))
    }

    /// Returns what the runs without faults have shown.
    pub(super) fn census(&self) -> &RequestCensus {
        &self.census
    }

    /// Returns the names of the tests that no longer exist.
    pub(super) fn missing(&self) -> &[String] {
        &self.missing
    }

    /// Whether the test that failed in the plan `stored` no longer passes. The census cannot show that for a suite that
    /// runs as a whole, which passes while any of its tests does.
    pub(super) fn lacks_own_test(&self, stored: &Plan) -> bool {
        let Some(former) = &self.space.former else { return false };
        self.space.baselines.iter().any(|baseline| {
            let Some(whole) = baseline.test.as_ref().filter(|test| test.name.is_empty()) else {
                return false;
            };
            let reported = &baseline.reported_tests;
            if let Some((_, ending)) = reported.iter().find(|(test, _)| has_failed_in(&former.label, test)) {
                return *ending != TestEnding::Passed;
            }
            // The test was deleted or renamed, or the label names none, as after an exit of the runner.
            let former_count = stored.get(&PlanKey::ReportedTests(whole.suite.clone())).unwrap_or(0);
            let has_skipped = reported.iter().any(|(_, ending)| *ending == TestEnding::Skipped);
            (reported.len() as u64) < former_count || (has_skipped && self.alike == 0)
        })
    }

    /// Returns the number of all schedules.
    pub(super) fn schedules(&self) -> u64 {
        self.schedules
    }

    /// Returns the number of the first schedules, among which the request of the finding must be.
    pub(super) fn nearest(&self) -> u64 {
        if self.alike > 0 { self.alike } else { self.of_fault }
    }

    /// Whether all tests still pass twice, so that their recovery is checked.
    pub(super) fn checks_recovery(&self) -> bool {
        self.space.baselines.iter().all(|baseline| baseline.plan.has(&PlanKey::TestRepeats))
    }

    /// Whether a failure of another kind may be the finding, after its request or its function was changed.
    pub(super) fn may_have_moved_to(&self, trial: &Trial) -> bool {
        let (Some(former), Some(new)) = (&self.space.former, RequestDeviation::of_plan(&trial.plan)) else {
            return true;
        };
        let has_symptom = former.label.digest() == new.label.digest() || former.label.predates_keys();
        let has_function = former.label.function == new.label.function;
        let is_alike = former.label.shape_and_key().0 == new.label.shape_and_key().0;
        // Without a function, the request has no other mark than its shape.
        let is_gone = self.alike == 0 || former.label.function.is_empty();
        former.fault == new.fault
            && ((has_symptom && (is_alike || is_gone)) || (has_function && self.alike == 0))
    }

    /// Passes the run without faults and the schedules up to number `last` to `visit`, in their order.
    pub(super) fn run(
        &self,
        last: u64,
        visit: &mut dyn FnMut(JudgedSchedule) -> ControlFlow<()>,
    ) -> Result<(), UserError> {
        let space = self.space.clone();
        let work = move |world: &mut World, number: &u64| {
            let mut trial = space.trial(world, *number)?;
            let mut outcome = execute(world, space.scenario, trial.seed, &trial.plan, &mut NoTrace)?;
            let tests = outcome.activity.tests.iter();
            let decided = tests.filter(|test| {
                matches!(test.ending, TestEnding::Passed | TestEnding::Failed | TestEnding::Raised)
            });
            let symptom = decided.min_by_key(|test| !test.ending.is_failure()).map(symptom);
            let tally = space.judge(world, *number, &mut trial, &mut outcome, &|| {})?;
            let may_remain = space.former.as_ref().is_some_and(|former| {
                former.label.predates_keys() || symptom.is_none_or(|symptom| symptom == former.label.digest())
            });
            let known = KnownTally::of(space.scenario);
            let new =
                review_items(&outcome.evidence).find(|(kind, _)| may_remain && known.reason(kind).is_none());
            let remainder = new.map(|(_, item)| item.doubt.what.replace('\n', "; "));
            Ok(JudgedSchedule { trial, outcome, tally, remainder })
        };
        let jobs = self.survey.jobs.min(last as usize).max(1);
        let pool = RunPool::on(
            &self.survey.threads,
            work,
            jobs,
            self.survey.watchdog.saturating_mul(RUNS_OF_SCHEDULE),
        )?;
        pool.run_in_order((0..=last).collect(), jobs, visit)
    }
}
