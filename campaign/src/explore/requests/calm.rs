//! Single runs of a cluster file without faults, from which `init` corrects its draft.

use super::traffic;
use crate::base::user_error::FailedStart;
use crate::base::watchdog::stretched;
use crate::run::execute::run;
use crate::run::executor::set_deadline;
use crate::store::scenario_files;
use crate::wire::sessions::{contacts_of, explain_failed_test};
use seedfast_sim::__private::{
    RECORDS_TRAFFIC, ServerContacts, SuiteTest, TEST_TURNS, TestEnding, TestExecution,
};
use seedfast_sim::{Fault, NoTrace, Plan, RunRequest, Scenario, World};
use std::time::{Duration, Instant};

const SEED: u64 = 0;
/// The turns that one test may take. A test without its server may retry for ever.
const MAX_TURNS: u64 = 100_000;
/// The real time that one run may take.
const MAX_TIME: Duration = Duration::from_secs(90);

/// A cluster that has booted.
pub struct CalmCluster {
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
}

impl CalmCluster {
    /// Loads a cluster file.
    ///
    /// # Errors
    /// If the file is wrong, or its boot fails.
    pub fn boot(file: &str) -> Result<Self, Box<CalmRun>> {
        let scenario = scenario_files::load(file, None).map_err(|mut error| {
            let FailedStart { program, contacts } = *error.start.take().unwrap_or_default();
            CalmRun { contacts, failure: Some(error.to_string()), unstarted: program, ..CalmRun::default() }
        })?;
        let mut plan = scenario.exploration_scope(SEED).plan;
        plan.schedule.faults.retain(|timed| timed.fault == Fault::Heal);
        plan.workload.insert(RECORDS_TRAFFIC.to_owned(), 1);
        Ok(CalmCluster { scenario, plan })
    }

    /// Returns the tests of its suites.
    ///
    /// # Errors
    /// If a suite reports none.
    pub fn tests(&self) -> Result<Vec<SuiteTest>, String> {
        self.scenario.executor().map_or(Ok(Vec::new()), |executor| executor.list_tests())
    }

    /// Runs one test, or a cluster without a suite. `limit` cuts the run at that simulated time after the boot.
    pub fn run(&self, test: Option<&SuiteTest>, limit: Option<Duration>) -> CalmRun {
        let mut plan = self.plan.clone();
        if let Some(test) = test {
            plan.workload.insert(test.key(), 1);
            plan.workload.extend((!test.name.is_empty()).then(|| (TEST_TURNS.to_owned(), MAX_TURNS)));
        }
        let boot = self.scenario.executor().and_then(|executor| executor.faults_begin()).unwrap_or_default();
        let until = limit.map(|limit| seedfast_boundary::Instant::from_nanos(boot + limit.as_nanos() as u64));
        let request = RunRequest { until, ..RunRequest::whole(SEED, &plan) };
        set_deadline(Instant::now().checked_add(stretched(MAX_TIME)));
        let result = run(&mut World::new(), self.scenario, request, &mut NoTrace);
        set_deadline(None);
        let mut outcome = match result {
            Ok(output) => output.outcome,
            Err(error) => return CalmRun { failure: Some(error.without_advice()), ..CalmRun::default() },
        };
        let hosts = self.scenario.node_names();
        let activity = &mut outcome.activity;
        explain_failed_test(activity, &hosts);
        let passed = activity.tests.iter().filter(|test| test.ending == TestEnding::Passed);
        let mut requests = traffic::requests(&activity.conversations);
        requests.retain(|request| passed.clone().any(|test| test.time.contains(&request.at)));
        CalmRun {
            requests: requests.len(),
            contacts: contacts_of(activity, &hosts),
            tests: outcome.activity.tests,
            failure: outcome.broken.map(|broken| broken.violation.what),
            unstarted: String::new(),
        }
    }
}
