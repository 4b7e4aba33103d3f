//! Judges a test that has failed under the drawn faults of `run`.
//!
//! Such a run has no twin. So the test is explored, and the failure gets the [verdict](super::judge) of the single faults
//! after which the test fails alike. If there are none, it is reported.
//!
//! A socket error is accepted, and a hang or a crash is always a finding. If a library raised the error, or a long
//! outage also causes it, the failure is the item `outage`. A failure that also occurs without faults is a finding.
//!
//! A test can need up to 1,000 control runs. If they would exceed `--for` by more than a quarter, the failure stays
//! unjudged, and you get the warning `no-controls`. `replay`, `shrink` and `why` make no control runs.

use super::blame::restate;
use super::comparison::{ControlRunner, RunComparison};
use super::items::ItemIdentity;
use super::judge::{self, RequestVerdict};
use super::survey;
use super::survey::RequestSurvey;
use super::symptoms::{RunSymptoms, are_alike, library_error, without_words};
use super::{RequestSchedule, RequestSpace, RunCache, forgo_checkpoints};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{
    ExplorationBounds, FailureKind, PooledRun, Trial, before_deadline, executor, run_one, test_name,
};
use seedfast_sim::draw::Branch;
use seedfast_sim::evidence::{Doubt, WarningKind};
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{
    FailureName, FailureRule, Fault, Nanos, Outcome, PlanKey, RequestFault, RunActivity, Scenario, SuiteTest,
    Target, TestEnding, TestExecution, Timed, World,
};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The seed of the control runs, as in `explore`. It is fixed so that all seeds can share their result.
const CONTROL_SEED: u64 = 1;
/// Maximum number of schedules of a test that are controls.
const MAX_SCHEDULES: usize = 1_000;
/// The length of an outage that outlasts the usual retries and timeouts.
const OUTAGE: Nanos = 300_000_000_000;

/// The explored tests, by the address of their scenario.
static EXPLORED: RunCache<(usize, SuiteTest), Arc<RequestSpace>> = RunCache::new();

/// A verdict that is no finding, and its item.
type DrawnVerdict = (RequestVerdict, ItemIdentity);

/// Whether a fault only delays requests or breaks connections.
fn disturbs_requests(fault: &Fault) -> bool {
    match fault.effect() {
        Some(effect) if effect.is_group() => effect.parts().iter().all(disturbs_requests),
        Some(effect) => {
            matches!(
                effect,
                StrikeEffect::Reset { .. } | StrikeEffect::Split { .. } | StrikeEffect::Ring { .. }
            )
        }
        None => matches!(
            fault,
            Fault::Pause { .. }
                | Fault::Slow { .. }
                | Fault::Partition { .. }
                | Fault::Isolate { .. }
                | Fault::Sever { .. }
                | Fault::Flap { .. }
                | Fault::Clog { .. }
                | Fault::Degrade { .. }
                | Fault::DiskDegrade { .. }
        ),
    }
}

fn slows_threads(fault: &Fault) -> bool {
    fault.strike().is_some_and(|strike| matches!(strike.effect, StrikeEffect::SlowThreads { .. }))
}

/// Removes the failures of tests that are no findings. If the controls have not ended by the `deadline`, a warning
/// replaces the failure.
pub(crate) fn apply_controls(
    world: &mut World,
    scenario: &'static dyn Scenario,
    trial: &Trial,
    branch: Option<Branch>,
    outcome: &mut Outcome,
    deadline: Option<Instant>,
    before_run: &dyn Fn(),
) {
    for selected in SuiteTest::selected_by(&trial.plan) {
        let mut tests = outcome.activity.tests.iter().filter(|one| {
            one.test == selected || (selected.name.is_empty() && one.test.suite == selected.suite)
        });
        if let Some(stopped) = tests.find(|one| matches!(one.ending, TestEnding::Busy | TestEnding::TimedOut))
            && let RequestVerdict::Review(reason) = judge::UNDECIDED
        {
            let sentence = format!("{}: {}", test_name(&stopped.test), stopped.error);
            let mut item = ItemIdentity::of_drawn("");
            item.add_failure(stopped);
            item.raise(reason, &selected.suite, &sentence, outcome);
        }
        for rule in [FailureRule::ServerExit, FailureRule::NoRecovery, FailureRule::None] {
            let failures = std::mem::take(&mut outcome.failures).into_iter();
            let (own, others): (Vec<_>, Vec<_>) = failures.partition(|failure| {
                let identity = &failure.identity;
                identity.invariant == FailureName::user(&selected.suite)
                    && identity.rule == rule
                    && (rule == FailureRule::ServerExit || !identity.test.is_empty())
            });
            outcome.failures = others;
            // In a suite that runs as a whole, later failures may follow from the first.
            let Some(failure) = own.first() else { continue };
            let test = SuiteTest { name: failure.identity.test.clone(), ..selected.clone() };
            let run = (trial.clone(), branch);
            let failed = outcome.activity.tests.iter().find(|one| one.test == test);
            let ending = failed.map(|failed| failed.ending);
            let controls = || {
                if ending == Some(TestEnding::Crashed) {
                    return None;
                }
                // A control that cannot be run excuses nothing.
                before_run();
                let space = explored(world, scenario, &selected).ok()?;
                let mut runner = ControlRunner { space: &space, world, before_run };
                match rule {
                    FailureRule::ServerExit => runner.judge_exit(trial),
                    FailureRule::NoRecovery => runner.judge_relapse(&outcome.activity),
                    _ => runner.judge_failure(run, &without_words(failed?)),
                }
                .ok()?
            };
            let subject = format!("test {}", test_name(&test));
            let suite = format!("suite {}", test.suite);
            let sentence = failure.headline.as_ref().unwrap_or(&failure.what);
            // A hang is a finding unless the controls excuse it in time.
            match before_deadline(deadline, controls).or((ending == Some(TestEnding::Hung)).then_some(None)) {
                Some(Some((RequestVerdict::Review(reason), mut item))) => {
                    let repeat = outcome.activity.repeats.first().filter(|_| rule == FailureRule::NoRecovery);
                    match repeat
                        .map(|repeat| &repeat.last)
                        .or(failed)
                        .filter(|_| rule != FailureRule::ServerExit)
                    {
                        Some(test) => item.add_failure(test),
                        None => item.details.push(failure.identity.error.clone()),
                    }
                    item.raise(reason, &test.suite, sentence, outcome);
                    outcome
                        .evidence
                        .of(&subject)
                        .count("failures set aside", 1)
                        .quote(&FailureKind::of_identity(&failure.identity).name);
                }
                Some(Some(_)) => _ = outcome.evidence.of(&suite).count("expected errors", 1),
                Some(None) => {
                    outcome.evidence.of(&suite).count("failed tests", own.len() as u64);
                    outcome.failures.splice(..0, own);
                }
                None => {
                    let doubt = Doubt::new(
                        "it failed, and --for left no time for the control runs that show whether that is a bug",
                        "run that seed alone with --seeds, or allow more time",
                    );
                    outcome.evidence.of(&subject).warn(WarningKind::NoControls, doubt.with_example(sentence));
                }
            }
            restate(outcome);
            before_run();
        }
        if let Some(executor) = scenario.executor() {
            executor.filter_warnings(&mut outcome.evidence);
        }
    }
}

fn explored(
    world: &mut World,
    scenario: &'static dyn Scenario,
    test: &SuiteTest,
) -> Result<Arc<RequestSpace>, UserError> {
    EXPLORED.get((std::ptr::from_ref(scenario).addr(), test.clone()), || {
        let scope = scenario.exploration_scope(CONTROL_SEED);
        let survey = RequestSurvey {
            scenario,
            bounds: ExplorationBounds::of_requests(scenario, &scope, CONTROL_SEED),
            plan: scope.plan.clone(),
            jobs: 1,
            threads: Default::default(),
            watchdog: Duration::MAX,
            is_shared: false,
            max_turns: None,
        };
        Ok(Arc::new(survey::number(&survey, vec![survey::baseline(&survey, world, Some(test))?], 1).0))
    })
}

/// Each method returns `None` for a finding. Its result is void once the thread is overdue.
impl<'a> ControlRunner<'a> {
    fn schedules(&self) -> impl Iterator<Item = RequestSchedule> + use<'a> {
        self.space.schedules.iter().copied().take(MAX_SCHEDULES).take_while(|_| !executor::is_overdue())
    }

    fn verdict(
        &mut self,
        schedule: RequestSchedule,
        run: Arc<RunSymptoms>,
    ) -> Result<DrawnVerdict, UserError> {
        let runner = ControlRunner { space: self.space, world: self.world, before_run: self.before_run };
        let mut comparison = RunComparison { runner, schedule, run };
        let verdict = judge::decide(&mut comparison)?;
        Ok((verdict, comparison.item(verdict)))
    }

    fn judge_exit(&mut self, trial: &Trial) -> Result<Option<DrawnVerdict>, UserError> {
        for schedule in self.schedules() {
            if self.symptoms(schedule)?.has_exit {
                return Ok(None);
            }
        }
        // Other faults, such as a signal or a failed disk, are a reason to exit.
        let mut faults = trial.plan.schedule.faults.iter().map(|timed| &timed.fault);
        let is_unasked =
            faults.all(|fault| *fault == Fault::Heal || disturbs_requests(fault) || slows_threads(fault));
        let verdict = if is_unasked && self.space.baselines[0].exits.is_empty() {
            judge::OUTAGE
        } else {
            judge::REPORTED
        };
        Ok(Some((verdict, ItemIdentity::of_drawn(FailureRule::ServerExit.as_str()))))
    }

    fn judge_relapse(&mut self, activity: &RunActivity) -> Result<Option<DrawnVerdict>, UserError> {
        let repeat = activity
            .repeats
            .iter()
            .find(|repeat| repeat.last.ending.is_failure() && !repeat.has_failed_fixture);
        let is_decidable = repeat.is_some() && self.is_repeatable(0)?;
        // A pool may survive one leak, and not several.
        let is_stuck =
            repeat.is_some_and(|repeat| matches!(repeat.last.ending, TestEnding::Hung | TestEnding::Crashed));
        let mut item = (!is_decidable || !is_stuck).then_some((judge::LEFTOVER, ItemIdentity::of_drawn("")));
        for schedule in self.schedules().filter(|_| is_decidable) {
            let run = self.symptoms(schedule)?;
            match run.relapse.is_some().then(|| self.verdict(schedule, run)).transpose()? {
                Some((judge::UNRECOVERED, _)) => return Ok(None),
                Some(found @ (judge::LEFTOVER, _)) => item = Some(found),
                _ => {}
            }
        }
        Ok(item)
    }

    fn judge_failure(
        &mut self,
        mut drawn: PooledRun,
        failed: &TestExecution,
    ) -> Result<Option<DrawnVerdict>, UserError> {
        let is_of_library = library_error(failed).is_some();
        let mut follows_kill = is_of_library;
        let mut follows_delay = false;
        let mut found = None;
        for schedule in self.schedules() {
            let run = self.symptoms(schedule)?;
            // The error by which a driver reports one broken connection means the same at any other request.
            let is_of_driver = is_of_library && run.answer.is_none() && have_same_classes(&run.test, failed);
            let is_alike = are_alike(&run.test, failed);
            if !is_alike && !is_of_driver {
                continue;
            }
            follows_delay |= matches!(schedule.fault, RequestFault::HeldReply(_));
            follows_kill |= matches!(schedule.fault, RequestFault::ServerKilled | RequestFault::CallerKilled);
            match self.verdict(schedule, run)? {
                (judge::WRONG_RESULT, _) if is_alike => return Ok(None),
                (judge::REPORTED | judge::LEFTOVER, _) if is_of_driver => {
                    return Ok(Some((judge::REPORTED, ItemIdentity::of_drawn(""))));
                }
                (judge::EXITED, _) if failed.ending == TestEnding::Hung => return Ok(None),
                // The repeat and the exits of the drawn run have verdicts of their own.
                (judge::LEFTOVER | judge::UNRECOVERED | judge::EXITED | RequestVerdict::Handled(_), _) => {
                    found.get_or_insert((judge::REPORTED, ItemIdentity::of_drawn("")));
                }
                item @ (RequestVerdict::Review(_), _)
                    if !matches!(found, Some((RequestVerdict::Review(_), _))) =>
                {
                    found = Some(item)
                }
                _ => {}
            }
        }
        if found.is_none()
            && failed.ending != TestEnding::Hung
            && (is_of_library || self.fails_in_outage(failed)?)
        {
            follows_kill = true;
            follows_delay = true;
            found = Some((judge::OUTAGE, ItemIdentity::of_drawn(&failed.exception.class)));
        }
        if found.is_none() || executor::is_overdue() {
            return Ok(None);
        }
        // A race between threads, or data that a crash has lost, may break the same assertion.
        drawn.0.plan.remove(&PlanKey::TestRepeats);
        drawn.0.plan.schedule.faults.retain(|Timed { fault, .. }| {
            let is_explained =
                if slows_threads(fault) { follows_delay } else { follows_kill || disturbs_requests(fault) };
            *fault == Fault::Heal || !is_explained
        });
        (self.before_run)();
        let undisturbed = run_one(self.world, self.space.scenario, &drawn)?;
        Ok(found.filter(|_| {
            !undisturbed.activity.tests.iter().any(|test| are_alike(&without_words(test), failed))
        }))
    }

    /// Whether the test fails alike while a server is unreachable. Code that survives any one fault gives up then.
    fn fails_in_outage(&mut self, failed: &TestExecution) -> Result<bool, UserError> {
        let space = self.space;
        let baseline = &space.baselines[0];
        for schedule in self.schedules().filter(|schedule| schedule.fault == RequestFault::LostRequest) {
            let request = &baseline.requests[schedule.request];
            let run = space.runs.outages.get(schedule, || {
                let mut trial =
                    space.trial_of(RequestSchedule { fault: RequestFault::HeldRequest(OUTAGE), ..schedule });
                let fault = Fault::Isolate {
                    target: Target::Node(request.place.server),
                    clients_too: true,
                    lasts: OUTAGE,
                };
                trial.plan.schedule.faults.push(Timed::new(request.at, fault));
                forgo_checkpoints(&mut trial);
                Ok(Arc::new(RunSymptoms::of(baseline, schedule, &self.execute(&trial)?)))
            })?;
            if are_alike(&run.test, failed) && run.test.time.end < request.at + OUTAGE {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn have_same_classes(one: &TestExecution, other: &TestExecution) -> bool {
    let [one, other] = [one, other].map(|test| {
        (test.origin, &test.exception.class, test.exception.causes.last().map(|cause| &cause.class))
    });
    one == other
}
