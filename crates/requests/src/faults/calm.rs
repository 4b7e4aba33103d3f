//! Single runs of a cluster file without faults, from which `init` corrects its draft.

use super::traffic;
use crate::wire::sessions::{contacts_of, explain_failed_test};
use seedfast_campaign::executor::is_overdue;
use seedfast_campaign::{FailedStart, load_scenario_file, run, set_deadline, stretched, without_advice};
use seedfast_sim::evidence::WarningKind;
use seedfast_sim::{
    Fault, NoTrace, Plan, PlanKey, RunRequest, Scenario, ServerContacts, SuiteTest, TestEnding,
    TestExecution, World,
};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const SEED: u64 = 0;
/// The turns that one test may take. A test without its server may retry for ever.
const MAX_TURNS: u64 = 100_000;
/// The simulated time after which a test is first examined. Without its server, it may retry for ever.
const FIRST_LOOK: Duration = Duration::from_secs(10);
/// The real time that one run may take.
const MAX_TIME: Duration = Duration::from_secs(90);
const TOO_LONG: &str = "the run takes over 90 s: name fewer or shorter tests in `command`";

/// A cluster that has booted.
struct CalmCluster {
    scenario: &'static dyn Scenario,
    plan: Plan,
}

/// The result of a run, or of a boot that has failed. Secrets are not masked yet.
#[derive(Default)]
pub struct CalmRun {
    /// The tests that have ended.
    pub tests: Vec<TestExecution>,
    /// The number of requests of those that have passed.
    pub requests: usize,
    /// What the programs have tried to reach.
    pub contacts: ServerContacts,
    /// Its first failure.
    pub failure: Option<String>,
    /// The program that has not started, in a boot that has failed.
    pub unstarted: String,
    /// A test of a further runner in the command, whose tests never run.
    pub omitted: Option<String>,
}

/// Boots a cluster file, and passes each run to `send` with the number of tests, until that returns `None`.
/// `whole` names a suite that writes JUnit XML.
pub fn run_calmly(
    file: &str,
    whole: Option<&str>,
    send: &dyn Fn(CalmRun, usize) -> Option<()>,
) -> Option<()> {
    let cluster = CalmCluster::boot(file).map_err(|run| send(*run, 0)).ok()?;
    if let Some(suite) = whole {
        // Only a whole run lists these tests.
        let run = cluster.run(Some(&SuiteTest { suite: suite.to_owned(), name: String::new() }), None);
        return send(run, 0);
    }
    let tests =
        cluster.tests().map_err(|why| send(CalmRun { failure: Some(why), ..CalmRun::default() }, 0)).ok()?;
    // Neighbours use the same servers, so the sample is spread evenly.
    let spread: BTreeMap<_, _> = (0..).map(usize::reverse_bits).zip(&tests).collect();
    for test in spread.into_values() {
        let mut run = cluster.run(Some(test), Some(FIRST_LOOK));
        if run.tests.is_empty() && run.failure.is_none() {
            send(run, tests.len())?;
            run = cluster.run(Some(test), None);
        }
        if let Some(error) = run.failure.take().filter(|_| run.tests.is_empty()) {
            run.tests.push(TestExecution {
                test: test.clone(),
                ending: TestEnding::Crashed,
                error,
                ..TestExecution::default()
            });
        }
        send(run, tests.len())?;
    }
    send(tests.is_empty().then(|| cluster.run(None, None))?, 0)
}

impl CalmCluster {
    /// Loads a cluster file.
    fn boot(file: &str) -> Result<Self, Box<CalmRun>> {
        let scenario = load_scenario_file(file).map_err(|(error, start)| {
            let FailedStart { program, contacts } = *start;
            CalmRun { contacts, failure: Some(error.to_string()), unstarted: program, ..CalmRun::default() }
        })?;
        let mut plan = scenario.exploration_scope(SEED).plan.clone();
        plan.schedule.faults.retain(|timed| timed.fault == Fault::Heal);
        plan.set(PlanKey::RecordTraffic, 1);
        Ok(CalmCluster { scenario, plan })
    }

    /// Returns the tests of its suites.
    fn tests(&self) -> Result<Vec<SuiteTest>, String> {
        self.scenario.executor().map_or(Ok(Vec::new()), |executor| executor.list_tests())
    }

    /// Runs one test, or a cluster without a suite. `limit` cuts the run at that simulated time after the boot.
    fn run(&self, test: Option<&SuiteTest>, limit: Option<Duration>) -> CalmRun {
        let mut plan = self.plan.clone();
        if let Some(test) = test {
            plan.set(PlanKey::Test(test.clone()), 1);
            plan.workload.extend((!test.name.is_empty()).then_some((PlanKey::TestTurns, MAX_TURNS)));
        }
        let boot = self.scenario.executor().and_then(|executor| executor.faults_begin()).unwrap_or_default();
        let until = limit.map(|limit| seedfast_boundary::Instant::from_nanos(boot + limit.as_nanos() as u64));
        let request = RunRequest { until, ..RunRequest::whole(SEED, &plan) };
        set_deadline(Instant::now().checked_add(stretched(MAX_TIME)));
        let result = run(&mut World::new(), self.scenario, request, &mut NoTrace);
        let too_long = is_overdue().then(|| TOO_LONG.to_owned());
        set_deadline(None);
        let mut outcome = match result {
            Ok(output) => output.outcome,
            Err(error) => {
                return CalmRun { failure: too_long.or(Some(without_advice(error))), ..CalmRun::default() };
            }
        };
        let hosts = self.scenario.node_names();
        let activity = &mut outcome.activity;
        explain_failed_test(activity, &hosts);
        let second = outcome.evidence.warnings().find(|warning| *warning.kind == WarningKind::SecondRunner);
        let passed = activity.tests.iter().filter(|test| test.ending == TestEnding::Passed);
        let mut requests = traffic::requests(&activity.conversations);
        requests.retain(|request| passed.clone().any(|test| test.time.contains(&request.at)));
        CalmRun {
            requests: requests.len(),
            contacts: contacts_of(activity, &hosts),
            tests: outcome.activity.tests,
            failure: outcome.broken.map(|broken| too_long.unwrap_or(broken.violation.what)),
            unstarted: String::new(),
            omitted: second.and_then(|warning| warning.doubt.example.clone()),
        }
    }
}
