//! The runs without faults that list the tests, and show which of them pass alone and how long they take.
//!
//! A seed draws one such test of each suite. These runs are made when a plan first needs them.

use super::aliases::{public_name, public_test};
use super::left_out_by;
use super::verdicts::{ending_clause, last_lines};
use crate::cluster::Cluster;
use crate::cluster::plan::nanos;
use crate::cluster::run::boot::BOOT_SEED;
use crate::kernel::ProgramRole;
use seedfast_campaign::executor::is_overdue;
use seedfast_harness::RuleSurface;
use seedfast_harness::sampler::environment::calm_disk;
use seedfast_harness::sampler::{Draw, Draws, MICRO};
use seedfast_languages::suites::is_go_suite;
use seedfast_requests::explain_failed_test;
use seedfast_sim::evidence::{Doubt, WarningKind};
use seedfast_sim::scope::{DeviationKind, ExplorationScope};
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{
    Fault, Nanos, Network, Outcome, Plan, PlanExecutor, PlanKey, PlanNumbers, RepeatMode, RunRequest,
    Scenario, Schedule, SuiteTest, TestEnding, TestExecution, Timed,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The number of tests that a seed draws until one uses the network. The others may still have races.
const MOST_DRAWS: [usize; 4] = [1, 32, 32, 32];
/// The turns that a test may take without faults.
const BASELINE_TURNS: u64 = 1_000_000;
/// Under faults it may take this multiple of its own turns, and this many more.
const TURNS_FACTOR: u64 = 10;
const SPARE_TURNS: u64 = 50_000;
/// The least time in which faults are injected.
const SHORTEST_WINDOW: Nanos = 200 * MICRO;

type BaselineResult = Result<Arc<[TestExecution]>, String>;

/// The results of the runs so far, by the numbers of the plan that select their test.
#[derive(Default)]
pub(crate) struct SuiteBaselines {
    results: Mutex<BTreeMap<Vec<PlanKey>, BaselineResult>>,
    with_traffic: Mutex<BTreeSet<SuiteTest>>,
    /// The tests that pass twice.
    repeatable: Mutex<BTreeSet<SuiteTest>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What the suites contribute to the plan of a seed.
#[derive(Default)]
pub(crate) struct DrawnTests {
    pub(crate) numbers: PlanNumbers,
    /// The time into which the faults have to fit.
    pub(crate) window: Option<Range<Nanos>>,
}

impl DrawnTests {
    /// Narrows the window of a surface to the tests, and draws its faults.
    pub(crate) fn schedule(&self, surface: &mut RuleSurface<'_>, draws: &Draws) -> Schedule {
        let Some(window) = self.window.clone() else { return surface.schedule(draws) };
        surface.mix.window = window;
        // Under another network or disk, the test would run at another time.
        Schedule { network: Network::lan(), disk: calm_disk(), ..surface.schedule(draws) }
    }
}

/// Returns the numbers of the run that has only this test.
fn only(test: &SuiteTest) -> Vec<PlanKey> {
    vec![PlanKey::Test(test.clone())]
}

fn has_passed(execution: &TestExecution) -> bool {
    execution.ending == TestEnding::Passed
}

/// Returns the numbers with which a run is compared to these results of a test or a whole suite.
fn expectations(executions: &[TestExecution]) -> impl Iterator<Item = (PlanKey, u64)> {
    let unusable = executions.iter().filter(|execution| execution.ending.is_failure());
    let size = executions
        .get(1)
        .map(|one| (PlanKey::ReportedTests(one.test.suite.clone()), executions.len() as u64));
    unusable.map(|execution| (PlanKey::LeftOut(public_test(&execution.test, executions)), 0)).chain(size)
}

impl Cluster {
    /// Returns a plan without faults that selects no test.
    fn calm_suite_plan(&self, seed: u64) -> Plan {
        let mut plan = self.draw_plan(seed, DrawnTests::default());
        self.remove_drawn_faults(&mut plan);
        let mut calm = self.calm_start_of(&plan).schedule;
        let at = nanos(self.times.warm_up) + nanos(self.faults.duration);
        calm.faults.push(Timed::new(at, Fault::Heal));
        plan.schedule = calm;
        plan
    }

    pub(super) fn baseline(&self, test: &SuiteTest) -> BaselineResult {
        self.baseline_with(&only(test))
    }

    /// Returns the result of the run in which these numbers are 1.
    fn baseline_with(&self, numbers: &[PlanKey]) -> BaselineResult {
        let selected = numbers[0].test();
        let alone = selected.filter(|_| numbers.len() == 1);
        let known = || locked(&self.baselines.results);
        if let Some(result) = known().get(numbers) {
            return result.clone();
        }
        let mut plan = self.calm_suite_plan(BOOT_SEED);
        plan.workload.extend(numbers.iter().map(|key| (key.clone(), 1)));
        plan.workload.extend([(PlanKey::RecordTraffic, 1), (PlanKey::TestTurns, BASELINE_TURNS)]);
        let result = self.execute(RunRequest::whole(BOOT_SEED, &plan), &mut NoTrace).and_then(|output| {
            let Outcome { mut activity, failures, .. } = output.outcome;
            explain_failed_test(&mut activity, &self.node_names());
            if !activity.conversations.is_empty() {
                locked(&self.baselines.with_traffic).extend(alone.cloned());
            }
            if activity.has_passed_again() && failures.is_empty() {
                locked(&self.baselines.repeatable).extend(selected.cloned());
            }
            let Some(failure) = failures.first().filter(|_| activity.tests.is_empty()) else {
                return Ok(activity.tests.into());
            };
            // A test that needs a call which the model lacks is left out. What a judge or a server shows is a finding.
            let test = alone.cloned().filter(|test| test.suite == failure.identity.program);
            let error = failure.headline.as_ref().unwrap_or(&failure.what).clone();
            let test = test.ok_or_else(|| failure.what.clone())?;
            Ok(Arc::from([TestExecution {
                test,
                ending: TestEnding::Crashed,
                error,
                ..TestExecution::default()
            }]))
        });
        if !is_overdue() {
            known().insert(numbers.to_vec(), result.clone());
        }
        result
    }

    /// Whether a test uses the network and passes twice, so that its recovery can be checked.
    fn is_repeatable(&self, test: &SuiteTest) -> bool {
        let has_traffic = locked(&self.baselines.with_traffic).contains(test);
        has_traffic
            && self.baseline_with(&[PlanKey::Test(test.clone()), PlanKey::TestRepeats]).is_ok()
            && locked(&self.baselines.repeatable).contains(test)
    }

    /// Returns the methods of a suite of testify, which only running it shows. Any other test has none.
    fn methods_of(&self, test: &SuiteTest) -> Arc<[TestExecution]> {
        if !is_go_suite(&test.name) {
            return Arc::default();
        }
        self.baseline_with(&[PlanKey::ListsTests, PlanKey::Test(test.clone())]).unwrap_or_default()
    }

    /// Returns the tests of all suites that can be selected.
    pub(crate) fn suite_tests(&self) -> Result<Vec<SuiteTest>, String> {
        let mut tests = Vec::new();
        for (name, spec) in &self.suites {
            if spec.junit.is_none() {
                let listed = self.baseline_with(&[PlanKey::ListsTests])?;
                // Its result is only needed for a warning.
                _ = self.baseline_with(&[PlanKey::ListsTests, PlanKey::ListsOtherRunners]);
                let own = listed.iter().map(|one| &one.test).filter(|test| test.suite == *name);
                let names = Vec::from_iter(own.clone().map(|test| test.name.as_str()));
                for test in own {
                    match &*self.methods_of(test) {
                        [] => tests.push(SuiteTest { name: public_name(&test.name, &names), ..test.clone() }),
                        methods => tests.extend(methods.iter().map(|method| method.test.clone())),
                    }
                }
                continue;
            }
            let whole = SuiteTest { suite: (*name).to_owned(), name: String::new() };
            match &*self.baseline(&whole)? {
                [only] if only.test == whole => {
                    let lines =
                        String::from_iter(last_lines(only).iter().map(|line| format!("\n    {line}")));
                    return Err(format!(
                        "the suite `{name}` reports no test, even without faults: {}; check its `command`, `files` and `junit`{lines}",
                        only.error
                    ));
                }
                _ if spec.select.is_empty() => tests.push(whole),
                parts => {
                    tests.extend(BTreeSet::from_iter(parts.iter().map(|part| public_test(&part.test, parts))))
                }
            }
        }
        Ok(tests)
    }

    /// Returns the numbers that leave out the failing tests of the suites that can only run as a whole.
    fn left_out_of_whole_suites(&self) -> Vec<(PlanKey, u64)> {
        let whole = self.suites.iter().filter(|(_, spec)| spec.junit.is_some() && spec.select.is_empty());
        let tests = whole.map(|(name, _)| SuiteTest { suite: (*name).to_owned(), name: String::new() });
        tests
            .flat_map(|test| self.baseline(&test))
            .flat_map(|parts| Vec::from_iter(expectations(&parts)))
            .collect()
    }

    pub(crate) fn suite_scope(&self, seed: u64) -> ExplorationScope {
        let mut plan = self.calm_suite_plan(seed);
        plan.workload.extend(self.left_out_of_whole_suites());
        let mut scope = ExplorationScope::without_faults(plan.clone());
        // It has the boot of the run that has listed the tests.
        scope.plan = plan;
        scope.kinds = vec![DeviationKind::Requests];
        scope.window.start = nanos(self.times.warm_up);
        scope
    }

    /// Returns a test that passes, preferably one that uses the network, and notes those that do not pass.
    fn draw_test(
        &self,
        mut tests: Vec<SuiteTest>,
        draw: &mut Draw,
        drawn: &mut DrawnTests,
    ) -> Option<SuiteTest> {
        let most = draw.one_of(&MOST_DRAWS);
        let mut offline = Vec::new();
        while !tests.is_empty() && offline.len() < most {
            let test = tests.swap_remove(draw.between(0, tests.len() as u64 - 1) as usize);
            let Ok(executions) = self.baseline(&test) else { return Some(test) };
            drawn.numbers.extend(expectations(&executions));
            if executions.iter().any(has_passed) {
                if locked(&self.baselines.with_traffic).contains(&test) {
                    return Some(test);
                }
                offline.push(test);
            }
        }
        offline.into_iter().next()
    }

    /// Draws the tests of a seed. If a run without faults has an error, the seed's own run meets it again.
    pub(crate) fn draw_suite_tests(&self, seed: u64) -> DrawnTests {
        let mut drawn = DrawnTests::default();
        if self.suites.is_empty() || self.times.ends_when_ready {
            return drawn;
        }
        let all = self.suite_tests().unwrap_or_default();
        let mut passed = Vec::new();
        for name in self.suites.keys() {
            let tests = all.iter().filter(|test| test.suite == *name).cloned().collect();
            if let Some(test) = self.draw_test(tests, &mut Draws::new("suite", seed).of(name), &mut drawn) {
                let executions = self.baseline(&test).unwrap_or_default();
                passed.extend(executions.iter().filter(|one| has_passed(one)).cloned());
                drawn.numbers.insert(PlanKey::Test(test), 1);
            }
        }
        let mut tests = drawn.numbers.keys().filter_map(PlanKey::test);
        if tests.all(|test| self.is_repeatable(test)) {
            drawn.numbers.insert(PlanKey::TestRepeats, RepeatMode::UntilPassed as u64);
        }
        drawn.numbers.insert(PlanKey::DrawnTests, 0);
        let turns = passed.iter().map(|one| one.turns * TURNS_FACTOR + SPARE_TURNS).max();
        drawn.numbers.insert(PlanKey::TestTurns, turns.unwrap_or(BASELINE_TURNS));
        let times =
            passed.iter().map(|one| one.time.start..one.time.end.max(one.time.start + SHORTEST_WINDOW));
        let window = times.reduce(|one, other| one.start.min(other.start)..one.end.max(other.end));
        // Other clients and fixed times count on `faults_for`.
        let mut clients = self.programs.iter().filter(|program| program.role == ProgramRole::Client);
        let is_free = clients.all(|client| self.suites.contains_key(client.name))
            && self.faults_begin().is_some()
            && !self.faults.duration.is_zero();
        drawn.window = window.filter(|_| is_free);
        drawn
    }

    /// Refuses a run that could not have its tests, and warns of the tests that are not checked.
    pub(crate) fn complete_suite_run(
        &self,
        request: RunRequest<'_>,
        outcome: &mut Outcome,
    ) -> Result<(), String> {
        let selected = SuiteTest::selected_by(request.plan);
        let is_whole = request.until.is_none() && outcome.failures.is_empty();
        let is_listing = self.times.ends_when_ready || request.plan.has(&PlanKey::ListsTests);
        let has_run = |suite: &str| outcome.activity.tests.iter().any(|one| one.test.suite == suite);
        let missing = selected.iter().find(|test| !has_run(&test.suite) && !test.name.is_empty());
        if is_whole && !is_listing && (selected.is_empty() || missing.is_some()) {
            let all = self.suite_tests()?;
            if let Some(SuiteTest { suite, name }) = missing.filter(|test| !all.contains(test)) {
                return Err(format!("the suite `{suite}` has no test `{name}`; it may have been renamed"));
            }
        }
        if is_whole && !is_listing && request.plan.has(&PlanKey::DrawnTests) {
            // Shrinking lowers the number of a drawn test, but keeps it.
            let drawn = Vec::from_iter(request.plan.workload.keys().filter_map(PlanKey::test));
            if let Some(name) = self.suites.keys().find(|name| drawn.iter().all(|test| test.suite != **name))
            {
                let known = locked(&self.baselines.results);
                let mut all = known.values().flatten().flat_map(|executions| executions.iter());
                let first = all.find(|one| one.test.suite == **name && one.ending.is_failure());
                let first = first.map(|one| format!("\n    {} {}", one.test.name, ending_clause(one)));
                return Err(format!(
                    "no test of the suite `{name}` passes without faults; `explore --bound 0` lists their errors{}",
                    first.unwrap_or_default()
                ));
            }
        }
        let known = locked(&self.baselines.results);
        let others = known.get(&[PlanKey::ListsTests, PlanKey::ListsOtherRunners][..]).into_iter().flatten();
        for other in others.flat_map(|all| all.iter()) {
            let doubt = Doubt::new(
                "its command has a second runner, whose tests never run",
                "give each runner its own suite",
            );
            outcome
                .evidence
                .of(&format!("suite {}", other.test.suite))
                .warn(WarningKind::SecondRunner, doubt.with_example(&other.test.name));
        }
        let needs_requests = request.plan.has(&PlanKey::DrawnTests) && !self.faults.families.is_empty();
        for test in selected.iter().filter(|test| needs_requests && known.contains_key(&only(test))) {
            let has_traffic = locked(&self.baselines.with_traffic).contains(test);
            outcome.evidence.of(&format!("suite {}", test.suite)).expect(
                WarningKind::NoRequests,
                has_traffic,
                || {
                    Doubt::new(
                        "no test sends a request over TCP",
                        "check that they use no mocks or Unix sockets",
                    )
                },
            );
        }
        // An exploration reports these tests as failures.
        for test in left_out_by(request.plan).filter(|_| request.plan.has(&PlanKey::DrawnTests)) {
            let whole = SuiteTest { name: String::new(), ..test.clone() };
            let executions = known.get(&only(&test)).or(known.get(&only(&whole))).into_iter().flatten();
            let doubt = Doubt::new(
                "it is left out, because it does not pass alone and without faults",
                "deselect it, or add what it needs to the cluster",
            );
            let doubt = match executions.flat_map(|all| all.iter()).find(|one| one.test == test) {
                Some(execution) => doubt.with_example(&ending_clause(execution)),
                None => doubt,
            };
            outcome.evidence.of(&format!("test {}", test.name)).warn(WarningKind::LeftOut, doubt);
        }
        self.warnings.apply(&mut outcome.evidence);
        Ok(())
    }
}
