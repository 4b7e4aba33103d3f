//! What campaigns ask of the crate `seedfast-requests`, which decodes the requests of programs and judges faults at them.
//!
//! That crate lies above this one, so that a protocol does not compile it. A cluster of programs installs it.

pub(crate) mod tally;

use super::NumberedSchedules;
use super::census::Census;
use super::options::ExplorationBounds;
use crate::base::user_error::UserError;
use crate::run::pool::{PooledRun, RunPool, run_one};
use crate::run::threads::WorkerThreads;
use crate::run::trial::Trial;
use seedfast_sim::draw::Branch;
use seedfast_sim::{Outcome, Plan, RequestDeviation, Scenario, SuiteTest, World};
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant};
use tally::{RequestCensus, RequestTally};

/// The reason for which a sample leaves out a test.
pub const TOO_LONG: &str = "it is too long for this --for; select it with --test";

static SUPPORT: OnceLock<&'static dyn RequestSupport> = OnceLock::new();

/// The faults at requests.
pub trait RequestSupport: Sync {
    /// Runs these tests without faults, or the cluster if there are none, and numbers the schedules. `progress` receives
    /// the number of tests that have run and whether any has a request, and can leave out the others.
    fn survey(
        &self,
        settings: &RequestSurvey,
        tests: Vec<SuiteTest>,
        progress: &mut dyn FnMut(u64, bool) -> ControlFlow<()>,
    ) -> Result<(Arc<dyn NumberedSchedules>, Census), UserError>;

    /// Runs the tests of a finding without faults. Returns `None` if none of them exists any more.
    fn explore_again(
        &self,
        scenario: &'static dyn Scenario,
        seed: u64,
        former: &RequestDeviation,
        tests: Vec<SuiteTest>,
        jobs: usize,
        watchdog: Duration,
    ) -> Result<Option<Box<dyn RepeatedExploration>>, UserError>;

    /// Removes from a run with drawn faults the failures of tests that are no findings.
    fn apply_controls(
        &self,
        world: &mut World,
        scenario: &'static dyn Scenario,
        run: (&Trial, Option<Branch>),
        outcome: &mut Outcome,
        deadline: Option<Instant>,
        before_run: &dyn Fn(),
    );
}

/// Makes all campaigns of this process use `support`. Further calls have no effect.
pub fn install_request_support(support: &'static dyn RequestSupport) {
    SUPPORT.get_or_init(|| support);
}

pub(crate) fn request_support() -> Option<&'static dyn RequestSupport> {
    SUPPORT.get().copied()
}

pub(crate) fn require_request_support() -> Result<&'static dyn RequestSupport, UserError> {
    request_support().ok_or_else(|| {
        UserError::new("only a cluster of programs has faults at requests; use another kind of fault")
    })
}

/// The settings of the runs without faults.
#[derive(Clone)]
pub struct RequestSurvey {
    /// The scenario that is explored.
    pub scenario: &'static dyn Scenario,
    /// The plan of the scenario's scope.
    pub plan: Plan,
    /// The bounds of the exploration.
    pub bounds: ExplorationBounds,
    /// Number of runs at a time.
    pub jobs: usize,
    /// The threads on which they run.
    pub threads: WorkerThreads,
    /// The real time after which a run counts as stuck.
    pub watchdog: Duration,
    /// Whether other shards have to arrive at the same numbers.
    pub is_shared: bool,
    /// A lower limit for the turns of a test, so that a benchmark does not take all the time of a sample.
    pub max_turns: Option<u64>,
}

impl RequestSurvey {
    /// Returns the tests of the scenario's suites.
    pub fn list_tests(&self) -> Result<Vec<SuiteTest>, UserError> {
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

/// A schedule that was run and judged.
pub struct JudgedSchedule {
    /// Its seed and its plan.
    pub trial: Trial,
    /// The outcome of its run.
    pub outcome: Outcome,
    /// Its verdict.
    pub tally: RequestTally,
    /// A new item to review that may be the finding, of which only the proof has gone.
    pub remainder: Option<String>,
}

/// The schedules that could show a finding again. Those with its fault at its shape come first.
pub trait RepeatedExploration {
    /// Returns what the runs without faults have shown.
    fn census(&self) -> &RequestCensus;

    /// Returns the names of the tests that no longer exist.
    fn missing(&self) -> &[String];

    /// Whether the test that failed in the plan `stored` no longer passes. The census cannot show that for a suite that
    /// runs as a whole, which passes while any of its tests does.
    fn lacks_own_test(&self, stored: &Plan) -> bool;

    /// Returns the number of all schedules.
    fn schedules(&self) -> u64;

    /// Returns the number of the first schedules, among which the request of the finding must be.
    fn nearest(&self) -> u64;

    /// Whether all tests still pass twice, so that their recovery is checked.
    fn checks_recovery(&self) -> bool;

    /// Whether a failure of another kind may be the finding, after its request or its function was changed.
    fn may_have_moved_to(&self, trial: &Trial) -> bool;

    /// Passes the run without faults and the schedules up to number `last` to `visit`, in their order.
    fn run(
        &self,
        last: u64,
        visit: &mut dyn FnMut(JudgedSchedule) -> ControlFlow<()>,
    ) -> Result<(), UserError>;
}

/// Starts workers that run plans and judge them as a campaign does.
pub(crate) fn pool_with_controls(
    scenario: &'static dyn Scenario,
    jobs: usize,
    watchdog: Duration,
) -> Result<RunPool, UserError> {
    let heartbeat = Arc::new(AtomicBool::new(false));
    let beat = heartbeat.clone();
    let work = move |world: &mut World, run: &PooledRun| {
        let mut outcome = run_one(world, scenario, run)?;
        if let Some(support) = request_support() {
            support.apply_controls(world, scenario, (&run.0, run.1), &mut outcome, None, &|| {
                beat.store(true, Ordering::Relaxed)
            });
        }
        Ok(outcome)
    };
    let mut pool = RunPool::of(work, jobs, watchdog)?;
    pool.heartbeat = heartbeat;
    Ok(pool)
}
