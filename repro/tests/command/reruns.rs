//! Counts how often a campaign runs each seed.

use crate::fakes::{Ran, Scratch, all, seedfast_over};
use seedfast::execute;
use seedfast_sim::explanation::{Explanation, ExplanationRequest};
use seedfast_sim::{
    FailureName, FailureRecord, Plan, PlanExecutor, RunOutput, RunRequest, Scenario, Scene, SuiteTest,
    TestEnding, TestExecution, TraceSink, World,
};
use std::sync::Mutex;

/// A scenario of `fakes` that poses as a cluster of programs, and logs its runs.
struct CountedRuns {
    inner: &'static dyn Scenario,
    /// What a diagnostic replay adds to the hash of the trace.
    distortion: u128,
    log: Mutex<Vec<String>>,
}

impl Scenario for CountedRuns {
    fn name(&self) -> &'static str {
        "counted"
    }

    fn about(&self) -> &'static str {
        self.inner.about()
    }

    fn plan(&self, seed: u64) -> Plan {
        self.inner.plan(seed)
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        self.inner.scene(plan, seed)
    }

    fn executor(&self) -> Option<&dyn PlanExecutor> {
        Some(self)
    }
}

impl PlanExecutor for CountedRuns {
    fn execute(&self, request: RunRequest<'_>, trace: &mut dyn TraceSink) -> Result<RunOutput, String> {
        self.log.lock().unwrap().push(request.seed.to_string());
        Ok(execute::run(&mut World::new(), self.inner, request, trace).unwrap())
    }

    fn explain(
        &self,
        request: ExplanationRequest<'_>,
        trace: &mut dyn TraceSink,
    ) -> Result<Option<Explanation>, String> {
        self.log.lock().unwrap().push(format!("explain {}", request.run.seed));
        let outcome = execute::run(&mut World::new(), self.inner, request.run, trace).unwrap().outcome;
        let mut explanation = Explanation::default();
        explanation.trace_hash = outcome.trace_hash.wrapping_add(self.distortion);
        Ok(Some(explanation))
    }
}

fn runs(name: &str, distortion: u128, flags: &str) -> (Ran, Vec<String>) {
    // A real cluster does this.
    seedfast_requests::install();
    let inner = all().into_iter().find(|scenario| scenario.name() == name).unwrap();
    let counted = &*Box::leak(Box::new(CountedRuns { inner, distortion, log: Mutex::default() }));
    let scratch = Scratch::new("reruns");
    let mut arguments = vec!["run", "counted", "--no-shrink", "--out", scratch.path()];
    arguments.extend(flags.split(' '));
    (seedfast_over(&[counted], &arguments), counted.log.lock().unwrap().clone())
}

#[test]
fn one_replay_follows_an_early_failure() {
    let (ran, log) = runs("broken", 0, "-j1 --seeds 0..99");
    ran.exits(1)
        .prints("1 run twice")
        .prints("its bundle: the same")
        .notes("found        counted, seed 3: F1");
    assert_eq!(log, ["0", "1", "2", "3", "explain 3"]);
    assert_eq!(runs("broken", 0, "-j1 --seeds 0..99 --json").1, ["0", "1", "2", "3", "3"]);
    assert_eq!(runs("broken", 0, "-j1 --seeds 2..99 --rerun 0").1, ["2", "3", "explain 3"]);
    assert_eq!(runs("broken", 0, "-j1 --seeds 2..99 --rerun 100").1, ["2", "3", "explain 3", "2", "3"]);
}

#[test]
fn only_a_plain_replay_shows_nondeterminism() {
    let (ran, log) = runs("broken", 1, "-j1 --seeds 3..4");
    ran.exits(1).prints("the diagnostic replay had another trace");
    assert_eq!(log, ["3", "explain 3", "3"]);
    runs("both", 0, "-j1 --seeds 3..9").0.exits(3).prints("the first event that differs is number");
}

#[test]
fn failures_that_are_not_shown_run_once() {
    let (ran, log) = runs("broken", 0, "-j1 --seeds 0..200 --rerun 0 --keep-going --json");
    let found = ran.json();
    assert_eq!(found["failures"], 40);
    assert_eq!(found["signatures"][0]["soonest"]["repeats"], true);
    // Three examples, and each later failure that was the quickest so far.
    assert!((203..208).contains(&log.len()), "{}", log.len());
    assert_eq!(found["rerun_checked"], log.len() - 200);
}

#[test]
fn default_reruns_become_rarer_whatever_the_jobs() {
    let sampled = |seeds: std::ops::Range<u64>, percent| {
        seeds.filter(|seed| seedfast_campaign::seeds::is_sampled(*seed, percent)).count()
    };
    let by_default = 1 + sampled(16..100, 10) + sampled(100..200, 2);
    for (flags, reruns) in [("-j1", by_default), ("-j3", by_default), ("--rerun 10", 1 + sampled(1..200, 10))]
    {
        assert_eq!(runs("pings", 0, &format!("--seeds 0..200 {flags}")).1.len(), 200 + reruns, "{flags}");
    }
    assert_eq!(runs("pings", 0, "-j1 --seeds 0..3").1, ["0", "1", "2", "2"]);
}

/// A suite whose test fails in the first run. Each further run goes on until it is cut short.
struct EndlessControls(SuiteTest, Mutex<bool>);

impl Scenario for EndlessControls {
    fn name(&self) -> &'static str {
        "controls"
    }

    fn about(&self) -> &'static str {
        "a test with endless control runs"
    }

    fn plan(&self, seed: u64) -> Plan {
        let mut plan = all()[0].plan(seed);
        plan.workload.insert(self.0.key().into(), 1);
        plan
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        all()[0].scene(plan, seed)
    }

    fn executor(&self) -> Option<&dyn PlanExecutor> {
        Some(self)
    }
}

impl PlanExecutor for EndlessControls {
    fn execute(&self, request: RunRequest<'_>, trace: &mut dyn TraceSink) -> Result<RunOutput, String> {
        let is_control = std::mem::replace(&mut *self.1.lock().unwrap(), true);
        while is_control && !seedfast_campaign::executor::is_overdue() {
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
        let mut output = execute::run(&mut World::new(), all()[0], request, trace).unwrap();
        let failure = output
            .outcome
            .failures
            .push_mut(FailureRecord::new(FailureName::user(&self.0.suite), "1 != 2".to_owned()));
        failure.identity.test.clone_from(&self.0.name);
        let failed = TestExecution { test: self.0.clone(), ending: TestEnding::Failed, ..Default::default() };
        output.outcome.activity.tests.push(failed);
        Ok(output)
    }
}

#[test]
fn the_time_limit_cuts_control_runs_and_leaves_a_warning() {
    // A real suite is in a cluster, which does this.
    seedfast_requests::install();
    let test = SuiteTest { suite: "tests".to_owned(), name: "pays".to_owned() };
    let scenario = &*Box::leak(Box::new(EndlessControls(test, Mutex::new(false))));
    let ran =
        seedfast_over(&[scenario], &["run", "--seeds=7..9", "-j1", "--rerun=0", "--for=1s", "--strict"]);
    ran.exits(1).prints("left no time for the control runs").prints("seed 7").prints("DOUBTFUL  1 seed");
}
