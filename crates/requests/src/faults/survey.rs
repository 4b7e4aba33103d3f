//! Runs each test by itself without faults, which gives its verdict and its requests.

use super::blame::headline;
use super::remains::BaselineRemains;
use super::traffic::{self, SeenRequest};
use super::{RequestSpace, RunCache, SymptomCaches, order};
use crate::wire::sessions::explain_failed_test;
use seedfast_campaign::executor::is_overdue;
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{
    Census, CensusLevel, ExplorationBounds, FINDING, FailureKind, REPEATABLE, RequestCensus, RequestGroup,
    RequestTally, RunPool, WorkerThreads, clipped, execute, mask, set_deadline, short_id, stretched,
    test_name, without_advice,
};
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};
use seedfast_sim::scope::DeviationKind;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{
    FailureName, Fault, KnownFailures, NoTrace, Outcome, Plan, PlanKey, RepeatMode, Scenario, SuiteTest,
    TestEnding, TestExecution, World,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// The turns that a test may take without faults.
const BASELINE_TURNS: u64 = 1_000_000;
/// After a fault, it may take this multiple of its turns, and these spare ones. That ends a loop without a pause soon.
const TURN_FACTOR: u64 = 4;
const SPARE_TURNS: u64 = 3_000;
/// Maximum number of characters of the reason for which a test is left out.
const REASON_WIDTH: usize = 400;

/// The reason for which a sample leaves out a test.
pub(super) const TOO_LONG: &str = "it is too long for this --for; select it with --test";

/// The settings of the runs without faults.
#[derive(Clone)]
pub(super) struct RequestSurvey {
    /// The scenario that is explored.
    pub(super) scenario: &'static dyn Scenario,
    /// The plan of the scenario's scope.
    pub(super) plan: Plan,
    /// The bounds of the exploration.
    pub(super) bounds: ExplorationBounds,
    /// Number of runs at a time.
    pub(super) jobs: usize,
    /// The threads on which they run.
    pub(super) threads: WorkerThreads,
    /// The real time after which a run counts as stuck.
    pub(super) watchdog: Duration,
    /// Whether other shards have to arrive at the same numbers.
    pub(super) is_shared: bool,
    /// A lower limit for the turns of a test, so that a benchmark does not take all the time of a sample.
    pub(super) max_turns: Option<u64>,
}

impl RequestSurvey {
    /// Returns the tests of the scenario's suites.
    pub(super) fn list_tests(&self) -> Result<Vec<SuiteTest>, UserError> {
        let scenario = self.scenario;
        let (sender, result) = mpsc::channel();
        let list = move || {
            _ = sender.send(scenario.executor().map_or(Ok(Vec::new()), |executor| executor.list_tests()))
        };
        self.threads
            .run_on(0, list)
            .map_err(|error| UserError::new(format!("no worker can be started: {error}")))?;
        let listed = result.recv().expect("listing the tests does not panic");
        listed.map_err(|why| UserError::new(format!("{}: {why}", scenario.name())))
    }
}

/// The run of one test without faults, or that of a cluster without a suite.
#[derive(Default)]
pub(super) struct BaselineRun {
    pub(super) test: Option<SuiteTest>,
    /// The plan to which a schedule adds its fault.
    pub(super) plan: Plan,
    /// The requests that get faults.
    pub(super) requests: Vec<SeenRequest>,
    /// The tests that its runner has reported.
    pub(super) reported_tests: Vec<(SuiteTest, TestEnding)>,
    /// The servers that exit even without faults.
    pub(super) exits: Vec<u8>,
    /// What it leaves for its repeat, if it has one and that is known.
    pub(super) remains: Option<BaselineRemains>,
    /// The number of system calls before its node sends anything.
    pub(super) start_cost: u64,
    events: u64,
    has_passed: bool,
    /// Whether a test has failed. One that the simulator has stopped or refused has neither passed nor failed.
    has_failed_test: bool,
    /// Whether a server or a judge of the cluster has failed.
    breaks_cluster: bool,
    /// The tests that are left out, with the reasons. A runner that cannot select a test runs several.
    pub(super) failures: Vec<(String, String)>,
}

/// Runs these tests, or the cluster if there are none, and numbers the schedules. `progress` receives the number of
/// tests that have run and whether any has a request, and can leave out the others.
pub(super) fn run(
    survey: &RequestSurvey,
    mut tests: Vec<SuiteTest>,
    progress: &mut dyn FnMut(u64, bool) -> ControlFlow<()>,
) -> Result<(RequestSpace, Census), UserError> {
    // Neighbours test the same code, so a survey that is cut short should not take them in their order.
    tests.sort_by_cached_key(|test| short_id(&test.name));
    let mut tasks = Vec::from_iter(tests.iter().cloned().map(Some));
    tasks.extend(tests.is_empty().then_some(None));
    let own = survey.clone();
    let work = move |world: &mut World, test: &Option<SuiteTest>| timed_baseline(&own, world, test.as_ref());
    // A worker ends a slow test itself, before the pool gives up.
    let pool =
        RunPool::on(&survey.threads, work, survey.jobs.min(tasks.len()), survey.watchdog.saturating_mul(3))?;
    let mut baselines = Vec::new();
    pool.run_in_order(tasks, survey.jobs, &mut |baseline| {
        baselines.push(baseline);
        progress(baselines.len() as u64, baselines.iter().any(|run| !run.requests.is_empty()))
    })?;
    Ok(number(survey, baselines, tests.len() as u64))
}

/// Leaves out a test that takes too much real time.
fn timed_baseline(
    survey: &RequestSurvey,
    world: &mut World,
    test: Option<&SuiteTest>,
) -> Result<BaselineRun, UserError> {
    // The first test of a worker also boots.
    set_deadline(test.and_then(|_| Instant::now().checked_add(stretched(survey.watchdog.saturating_mul(2)))));
    let result = baseline(survey, world, test);
    let is_cut = is_overdue() && !result.as_ref().is_ok_and(|run| run.has_passed);
    set_deadline(None);
    match test {
        Some(test) if is_cut && survey.is_shared => Err(UserError::new(format!(
            "the watchdog ended `{}` without faults, so other shards may number their schedules differently; raise \
                 --watchdog, or deselect that test",
            test_name(test)
        ))),
        _ => result,
    }
}

pub(super) fn baseline(
    survey: &RequestSurvey,
    world: &mut World,
    test: Option<&SuiteTest>,
) -> Result<BaselineRun, UserError> {
    let mut plan = survey.plan.clone();
    plan.schedule.faults.retain(|timed| timed.fault == Fault::Heal);
    plan.set(PlanKey::RecordTraffic, 1);
    if let Some(test) = test {
        let turns = survey.max_turns.unwrap_or(BASELINE_TURNS).min(BASELINE_TURNS);
        plan.workload.extend([(PlanKey::Test(test.clone()), 1), (PlanKey::TestTurns, turns)]);
        plan.workload
            .extend((survey.bounds.bound > 0).then_some((PlanKey::TestRepeats, RepeatMode::Once as u64)));
    }
    let mut result = execute(world, survey.scenario, survey.bounds.seed, &plan, &mut NoTrace);
    if plan.remove(&PlanKey::TestRepeats).is_some()
        && let Ok(outcome) = &result
    {
        if outcome.broken.is_none() && outcome.activity.has_passed_again() {
            plan.set(PlanKey::TestRepeats, RepeatMode::UntilPassed as u64);
        } else if outcome.failures.iter().any(|failure| failure.identity.test.is_empty()) {
            // A judge of the cluster may count on the test running once.
            result = execute(world, survey.scenario, survey.bounds.seed, &plan, &mut NoTrace);
        }
    }
    let mut outcome = match (result, test) {
        (Err(problem), Some(test)) => {
            let failures = vec![(test_name(test).to_owned(), without_advice(problem))];
            return Ok(BaselineRun { test: Some(test.clone()), plan, failures, ..BaselineRun::default() });
        }
        (result, _) => result?,
    };
    let requests = traffic::requests(&outcome.activity.conversations);
    let runner = outcome.activity.tests.first().map(|test| test.node);
    let own = outcome.activity.conversations.iter().filter(|one| Some(one.end.caller) == runner);
    let mut run = BaselineRun {
        test: test.cloned(),
        remains: plan.get(&PlanKey::TestRepeats).and_then(|_| BaselineRemains::of(&outcome.activity)),
        start_cost: own.map(|one| one.earlier_calls).min().unwrap_or(0),
        plan,
        reported_tests: outcome.activity.tests.iter().map(|one| (one.test.clone(), one.ending)).collect(),
        exits: outcome.activity.exits.clone(),
        requests,
        events: outcome.events,
        has_passed: outcome.broken.is_none(),
        has_failed_test: outcome
            .activity
            .tests
            .iter()
            .any(|test| test.ending.is_failure() && test.ending != TestEnding::Busy),
        breaks_cluster: outcome.failures.iter().any(|failure| {
            let identity = &failure.identity;
            identity.invariant != FailureName::Stuck
                && test.is_some_and(|test| {
                    test.suite != identity.program && FailureName::user(&test.suite) != identity.invariant
                })
        }),
        failures: Vec::new(),
    };
    run.requests.iter_mut().for_each(|request| request.texts = Default::default());
    match test {
        Some(test) => {
            explain_failed_test(&mut outcome.activity, &survey.scenario.node_names());
            let other = outcome.broken.map(|broken| broken.violation.what);
            run.apply_verdicts(test, &outcome.activity.tests, other);
            if survey.max_turns.is_some()
                && outcome.activity.tests.iter().any(|test| test.ending == TestEnding::Busy)
            {
                run.failures = vec![(test_name(test).to_owned(), TOO_LONG.to_owned())];
            }
        }
        None => {
            run.requests.retain(|request| (survey.bounds.from..survey.bounds.until).contains(&request.at))
        }
    }
    if !run.has_passed {
        run.requests.clear();
    }
    Ok(run)
}

pub(super) fn number(
    survey: &RequestSurvey,
    mut baselines: Vec<BaselineRun>,
    tests: u64,
) -> (RequestSpace, Census) {
    // Of the tests with a shape, the smallest costs least and has the shortest story.
    baselines.shared_sort_by_key(|run| {
        (!run.breaks_cluster, !run.has_passed, run.requests.is_empty(), run.events)
    });
    let count = |is_counted: fn(&BaselineRun) -> bool| {
        baselines.iter().filter(|run| run.test.is_some() && is_counted(run)).count() as u64
    };
    let requests = baselines.iter().flat_map(|run| &run.requests);
    // Several tests may have one masked name, and each has to be counted.
    let mut masked_names: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    let failures = baselines.iter().flat_map(|run| &run.failures).map(|(test, why)| {
        let name = mask(test);
        let tests = masked_names.entry(name.clone()).or_default();
        tests.insert(test);
        let name = if tests.len() > 1 { format!("{name} #{}", tests.len()) } else { name };
        (name, clipped(&mask(why), REASON_WIDTH))
    });
    let found = RequestCensus {
        tests,
        tests_run: count(|_| true),
        tests_passed: count(|run| run.has_passed),
        tests_with_requests: count(|run| !run.requests.is_empty()),
        left_out: failures.collect(),
        requests: requests.clone().count() as u64,
        shapes: BTreeSet::from_iter(requests.map(|request| request.shape_id)).len() as u64,
        max_turns: survey.max_turns,
    };
    let (schedules, skipped) = order::schedules(&baselines, &survey.bounds);
    // Schedule 0 shows the failure of the first baseline, unless that has passed by ignoring some of its tests.
    let is_shown_first = |index: usize| index == 0 && !baselines[0].has_passed;
    let failed: Vec<usize> = (0..baselines.len())
        .filter(|&index| baselines[index].has_failed() && !is_shown_first(index))
        .collect();
    let mut levels = vec![CensusLevel { schedules: 1 + failed.len() as u64, ..CensusLevel::default() }];
    if survey.bounds.bound > 0 && baselines.iter().any(|run| run.has_passed) {
        let schedules = schedules.len() as u64;
        let by_last_deviation = BTreeMap::from([(DeviationKind::Requests, schedules)]);
        levels.push(CensusLevel { schedules, skipped, by_last_deviation });
    }
    let space = RequestSpace {
        scenario: survey.scenario,
        seed: survey.bounds.seed,
        threads: survey.threads.clone(),
        baselines,
        failed,
        schedules,
        former: None,
        runs: SymptomCaches { whole: RunCache::new(), unrepeated: RunCache::new(), outages: RunCache::new() },
        stacks: RunCache::new(),
        reviewed: RunCache::new(),
        repeatable: RunCache::new(),
    };
    (space, Census { bounds: survey.bounds.clone(), levels, requests: Some(found) })
}

/// Warns of tests that get no faults and are no findings, each with its reason.
pub(super) fn warn_left_out<'a>(tests: impl Iterator<Item = &'a (String, String)>, evidence: &mut Evidence) {
    for (test, why) in tests {
        let doubt = Doubt::new(
            "it is left out, because it has no verdict even without faults",
            "deselect it, or add what it needs to the cluster",
        );
        evidence
            .of(&format!("test {}", mask(test)))
            .warn(WarningKind::LeftOut, doubt.with_example(&mask(why)));
    }
}

/// Warns of each test without a verdict, and of each suite of which an exploration checks little or nothing.
pub(super) fn add_coverage(baselines: &[BaselineRun], evidence: &mut Evidence) {
    let undecided = baselines.iter().filter(|run| !run.has_failed()).flat_map(|run| &run.failures);
    // A test that is too long for a sample may never end.
    warn_left_out(undecided, evidence);
    // The baselines that have passed are no schedules, but count against those that end in a known failure.
    let passed = baselines.iter().filter(|run| run.has_passed).count() as u64;
    let (subject, warning) = KnownFailures::WARNING;
    if baselines.iter().any(BaselineRun::has_failed) {
        evidence.of(subject).weigh(warning, 0, passed, || unreachable!("no run is doubtful"));
    }

    let suites: BTreeSet<_> = baselines.iter().flat_map(|run| &run.test).map(|test| &test.suite).collect();
    for suite in suites {
        let runs = baselines.iter().filter(|run| run.test.as_ref().is_some_and(|test| test.suite == *suite));
        let size = |run: &BaselineRun| run.reported_tests.len().max(1);
        let all: usize = runs.clone().map(size).sum();
        let left_out: usize =
            runs.clone().map(|run| if run.has_passed { run.failures.len() } else { size(run) }).sum();
        let explored = runs.filter(|run| !run.requests.is_empty());
        let subject = evidence.of(&format!("suite {suite}"));
        subject.count(
            REPEATABLE,
            explored.clone().filter(|run| run.plan.has(&PlanKey::TestRepeats)).count() as u64,
        );
        if 2 * left_out > all {
            let what = format!("{left_out} of {all} tests are skipped or left out");
            subject.warn(
                WarningKind::LeftOut,
                Doubt::new(what, "deselect them, or add what they need to the cluster"),
            );
        } else if explored.count() == 0 {
            subject.warn(
                WarningKind::NoRequests,
                Doubt::new(
                    "no test sends a request over TCP",
                    "check that they use no mocks or Unix sockets",
                ),
            );
        }
    }
}

impl BaselineRun {
    fn has_failed(&self) -> bool {
        self.has_failed_test || self.breaks_cluster
    }

    /// Makes a finding of each test that has failed in the schedule that runs this baseline again.
    pub(super) fn tally_failures(&self, number: u64, outcome: &Outcome) -> RequestTally {
        let mut tally = RequestTally::default();
        for failure in outcome.failures.iter().filter(|_| !self.breaks_cluster) {
            let sentence = headline(failure.headline.as_ref().unwrap_or(&failure.what));
            let group = RequestGroup {
                schedules: 1,
                tests: self.test.iter().map(SuiteTest::key).collect(),
                faults: BTreeSet::new(),
                first: number,
                sentence: format!("without any fault, {sentence}"),
                story: Vec::new(),
            };
            let kind = FailureKind::of_identity(&failure.identity).name;
            tally.groups.entry(FINDING.to_owned()).or_default().insert(kind, group);
        }
        tally
    }

    /// Keeps the requests of the tests that have passed. `violation` describes the failure of the run, if it has one.
    fn apply_verdicts(&mut self, selected: &SuiteTest, tests: &[TestExecution], violation: Option<String>) {
        let passed = Vec::from_iter(tests.iter().filter(|test| test.ending == TestEnding::Passed));
        self.has_passed &= !passed.is_empty();
        for failed in tests.iter().filter(|test| test.ending.is_failure()) {
            let why = if failed.error.is_empty() { "it does not end" } else { &failed.error };
            self.failures.push((test_name(&failed.test).to_owned(), why.to_owned()));
        }
        if self.failures.is_empty() && (violation.is_some() || tests.is_empty()) {
            let why = violation.unwrap_or_else(|| "its runner gave no verdict".to_owned());
            self.failures.push((test_name(selected).to_owned(), why));
        }
        self.requests.retain(|request| passed.iter().any(|test| test.time.contains(&request.at)));
        let turns = tests.iter().map(|test| test.turns).max().unwrap_or_default();
        self.plan.set(PlanKey::TestTurns, TURN_FACTOR * turns + SPARE_TURNS);
    }
}
