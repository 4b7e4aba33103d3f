//! What campaigns ask of the crate `seedfast-requests`, which decodes the requests of programs and judges faults at them.
//!
//! That crate lies above this one, so that a protocol does not compile it. A cluster of programs installs it.

pub(crate) mod findings;
pub(crate) mod tally;

use super::NumberedSchedules;
use super::census::Census;
use super::options::ExplorationBounds;
use crate::base::text::Console;
use crate::base::user_error::UserError;
use crate::run::pool::{PooledRun, RunPool, run_one};
use crate::run::trial::Trial;
use findings::{FixCriteria, RepeatedFinding, RequestEvidence, StoredFinding};
use seedfast_sim::draw::Branch;
use seedfast_sim::{Outcome, Plan, Scenario, World};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tally::RequestCensus;

/// The runs of tests without faults take at most one part in this number of the time of `--for`.
pub const SURVEY_SHARE: u32 = 2;

static SUPPORT: OnceLock<&'static dyn RequestSupport> = OnceLock::new();

/// The faults at requests.
pub trait RequestSupport: Sync {
    /// Runs the selected tests without faults, or the cluster if it has none, and numbers the faults at their requests.
    fn survey(
        &self,
        options: SurveyOptions,
        console: &mut Console<'_>,
    ) -> Result<(Arc<dyn NumberedSchedules>, Census), UserError>;

    /// Tries every fault at every request of the tests that a finding has affected.
    fn check_fix(
        &self,
        finding: &StoredFinding<'_>,
        fix: &FixCriteria<'_>,
        console: &mut Console<'_>,
    ) -> Result<RequestEvidence, UserError>;

    /// Tries the fault of a regression at each request of its test that has the same shape, or at all if none has. `kept`
    /// is the kind with which it was stored.
    fn try_regression(&self, finding: &StoredFinding<'_>, kept: &str) -> Result<RepeatedFinding, UserError>;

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

/// The options of `explore` that concern its runs without faults.
pub struct SurveyOptions {
    /// The scenario that is explored.
    pub scenario: &'static dyn Scenario,
    /// The plan of the scenario's scope.
    pub plan: Plan,
    /// The bounds of the exploration.
    pub bounds: ExplorationBounds,
    /// Number of runs at a time.
    pub jobs: usize,
    /// The real time after which a run counts as stuck.
    pub watchdog: Duration,
    /// Whether other shards have to arrive at the same numbers.
    pub is_shared: bool,
    /// Whether `--from` or `--until` was given.
    pub has_window: bool,
    /// The time of `--for`, if it may decide which tests run.
    pub limit: Option<Duration>,
    /// The census of the exploration that is resumed.
    pub saved: Option<RequestCensus>,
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
