//! Explores one fault at each request between two programs.
//!
//! ```text
//! survey: each test without faults ─► traffic: its requests ─► order: new shapes first ─► a campaign
//!               tally ◄─ blame ◄─ judge: the table ◄─ comparison of runs ◄─ symptoms ◄─┘
//! ```
//! A cluster without a suite counts as one test, of which its own judges give the verdict. [`again`] repeats a part of
//! an exploration after the code has changed, for [`fixes`] and [`regressions`].
//! `docs/simulating/existing-tests.md` describes all this for users.
//!
//! # Requests and samples
//!
//! A request is what a decoder finds on a TCP connection. A pipeline that is sent in one write is one request, and so
//! is a transaction of Redis. In TLS and unknown protocols, a request is what the caller writes between two reads. The
//! requests of fixtures get no faults, provided that the runner reports when the test itself begins.
//!
//! - A sample stops very long tests, unless `--test` selects them. Each is the warning `left-out`, because it may never
//!   end; deselect or accept a benchmark. The bound is about twelve requests for each second of `--for`, and at least
//!   1,500.
//! - A repeated read is tried only four times, unless you pass `--no-skip`.
//! - A test that takes twice the time of `--watchdog` is left out with a warning, or an error under `--shard`.
//!
//! Each run continues from a checkpoint before its request. Each job keeps at most 2 GiB of checkpoints, or a third of
//! the memory per CPU if that is less. `SEEDFAST_CHECKPOINT_MIB` sets another bound, and 0 turns them off. Traces are
//! the same either way.
//!
//! # Grouping
//!
//! Findings are grouped by the request, its key and the function that sends it. If the test does not recover, they are
//! grouped by the lasting symptom instead, whichever request met the fault. The symptom is the class of the error and
//! the place that raises it. All faults after which the runner of a suite exits are one finding, and so are those after
//! which the same signal kills it. A known pattern that names a request and its function also accepts an exit there. If
//! a failure has only become an item to review, or its test is skipped or deleted, `fixed` answers `UNDECIDED`.
//!
//! # Limits
//!
//! - Except in Python, a request to a server that the tests start themselves gets faults only if the test later waits
//!   for a timer or another node.
//! - The calling line is known for Python, JavaScript and executables with debug information, unless the driver sends
//!   from its own thread or task. Without that line, Seedfast cannot distinguish the test's own requests from those of
//!   your code.
//! - Without testify, a report quotes a Go test's last message, even from `t.Log`.
//! - Reading the clock takes 1 ns, so a test that needs distinct microseconds fails.
//! - With an unknown error, twins differ only if one of them passes. A suite without `select` is judged by its first
//!   failure.
//! - If a test calls the application without a socket, a status 5xx is seen only in Django, Flask and Starlette.

mod again;
mod blame;
mod call_site;
pub(crate) mod calm;
mod comparison;
pub(crate) mod drawn;
pub(crate) mod fixes;
mod items;
mod judge;
mod lasting;
mod order;
pub(crate) mod regressions;
mod remains;
mod resends;
pub(crate) mod selection;
mod story;
mod survey;
mod symptoms;
mod traffic;

use comparison::{ControlRunner, RunComparison};
use seedfast_campaign::executor::is_overdue;
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{NumberedSchedules, RequestTally, Trial, WorkerThreads};
use seedfast_sim::explanation::SourceFrame;
use seedfast_sim::{
    BTreeMap, Fault, Outcome, PlanKey, ProgramFault, RequestDeviation, RequestFault, RequestLabel,
    RequestPlace, Scenario, World,
};
use std::sync::{Arc, Mutex, PoisonError};
use survey::BaselineRun;
use symptoms::RunSymptoms;

/// One fault at one request of one test.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RequestSchedule {
    /// The index of the baseline, and that of its request.
    baseline: usize,
    request: usize,
    fault: RequestFault,
}

/// Results of runs. It only saves repeating those, so no verdict depends on their order.
struct RunCache<K, V>(Mutex<BTreeMap<K, V>>);

impl<K: Ord, V: Clone> RunCache<K, V> {
    const fn new() -> Self {
        RunCache(Mutex::new(BTreeMap::new()))
    }

    fn known(&self, key: &K) -> Option<V> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(key).cloned()
    }

    fn get(&self, key: K, compute: impl FnOnce() -> Result<V, UserError>) -> Result<V, UserError> {
        if let Some(known) = self.known(&key) {
            return Ok(known);
        }
        let value = compute()?;
        // A deadline may have cut the run short.
        if !is_overdue() {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(key, value.clone());
        }
        Ok(value)
    }
}

/// The numbered schedules: the first baseline, the other baselines that have failed, and then the faults.
pub(crate) struct RequestSpace {
    scenario: &'static dyn Scenario,
    seed: u64,
    threads: WorkerThreads,
    baselines: Vec<BaselineRun>,
    /// The indices of the baselines that are run again from number 1 on, so that their failures are reported.
    failed: Vec<usize>,
    schedules: Vec<RequestSchedule>,
    /// The fault of the finding for which the tests are explored again.
    former: Option<RequestDeviation>,
    runs: SymptomCaches,
    /// The stacks that send requests, by baseline and place.
    stacks: RunCache<(usize, RequestPlace), Vec<SourceFrame>>,
    /// The faults of the items to review, with their call sites.
    reviewed: RunCache<RequestSchedule, RequestDeviation>,
    /// The repeats of the test of each baseline, without a fault.
    repeatable: RunCache<usize, comparison::ControlRepeats>,
}

/// The symptoms of the runs so far.
struct SymptomCaches {
    /// The runs with the repeats of their tests.
    whole: RunCache<RequestSchedule, Arc<RunSymptoms>>,
    /// The same runs without the repeats of their tests.
    unrepeated: RunCache<RequestSchedule, Arc<RunSymptoms>>,
    /// The runs in which the server is unreachable from a request on.
    outages: RunCache<RequestSchedule, Arc<RunSymptoms>>,
}

impl RequestSpace {
    fn schedule(&self, number: u64) -> Option<RequestSchedule> {
        (number as usize).checked_sub(1 + self.failed.len()).map(|index| self.schedules[index])
    }

    /// Returns the baseline whose failure a schedule reports.
    fn failed_baseline(&self, number: u64) -> Option<&BaselineRun> {
        let index = self.failed.get((number as usize).checked_sub(1)?)?;
        Some(&self.baselines[*index])
    }

    /// Returns a schedule's fault, without its call site.
    fn deviation(&self, schedule: RequestSchedule) -> RequestDeviation {
        let request = &self.baselines[schedule.baseline].requests[schedule.request];
        let label = RequestLabel { shape: request.shape.name.clone(), ..RequestLabel::default() };
        RequestDeviation { fault: schedule.fault, place: request.place, label }
    }

    fn trial_of(&self, schedule: RequestSchedule) -> Trial {
        self.trial_with(schedule, self.deviation(schedule))
    }

    fn unrepeated_trial(&self, schedule: RequestSchedule) -> Trial {
        let mut trial = self.trial_of(schedule);
        trial.plan.remove(&PlanKey::TestRepeats);
        trial
    }

    /// Whether the test is repeated only after its first run has shown that it [leaves](remains) something new.
    fn defers_repeat(&self, schedule: RequestSchedule) -> bool {
        self.baselines[schedule.baseline].remains.is_some()
    }

    fn trial_with(&self, schedule: RequestSchedule, deviation: RequestDeviation) -> Trial {
        let baseline = &self.baselines[schedule.baseline];
        let mut plan = baseline.plan.clone();
        if deviation.fault.is_only_twin() {
            plan.remove(&PlanKey::TestRepeats);
        }
        if let RequestFault::HeldReply(hold) | RequestFault::HeldRequest(hold) = deviation.fault {
            // Judges require progress from the heal on.
            if baseline.test.is_some() {
                plan.set(PlanKey::HealDelay, hold);
            } else {
                let heals = plan.schedule.faults.iter_mut().filter(|timed| timed.fault == Fault::Heal);
                heals.for_each(|heal| heal.at += hold);
                plan.schedule.end += hold;
            }
        }
        for (name, request) in PlanKey::CHECKPOINT_TIMES.into_iter().zip([0, schedule.request]) {
            plan.set(name, baseline.requests[request].at);
        }
        let caller = deviation.place.caller;
        plan.schedule.faults.push(ProgramFault::Request(deviation).timed(0, caller));
        Trial { seed: self.seed, plan }
    }
}

/// Makes a trial run from the end of the boot.
fn forgo_checkpoints(trial: &mut Trial) {
    trial.plan.workload.retain(|name, _| !PlanKey::CHECKPOINT_TIMES.contains(name));
}

impl NumberedSchedules for RequestSpace {
    fn trial(&self, _world: &mut World, number: u64) -> Result<Trial, UserError> {
        Ok(match self.schedule(number) {
            Some(schedule) if self.defers_repeat(schedule) => self.unrepeated_trial(schedule),
            Some(schedule) => self.trial_of(schedule),
            None => {
                let failed = self.failed_baseline(number);
                let mut plan = failed.unwrap_or(&self.baselines[0]).plan.clone();
                // The survey has judged its repeat.
                plan.remove(&PlanKey::TestRepeats);
                if failed.is_some() {
                    // In every other schedule, a suite that runs as a whole ignores its failing tests.
                    plan.workload.retain(|key, _| !matches!(key, PlanKey::LeftOut(_)));
                }
                Trial { seed: self.seed, plan }
            }
        })
    }

    fn shown_trial(&self, world: &mut World, number: u64) -> Result<Trial, UserError> {
        let Some(schedule) = self.schedule(number) else { return self.trial(world, number) };
        let deviation = self.reviewed.known(&schedule).unwrap_or_else(|| self.deviation(schedule));
        let mut trial = self.trial_with(schedule, deviation);
        forgo_checkpoints(&mut trial);
        Ok(trial)
    }

    fn threads(&self) -> WorkerThreads {
        self.threads.clone()
    }

    fn judge(
        &self,
        world: &mut World,
        number: u64,
        trial: &mut Trial,
        outcome: &mut Outcome,
        before_run: &dyn Fn(),
    ) -> Result<RequestTally, UserError> {
        let mut tally = RequestTally::default();
        if let Some(schedule) = self.schedule(number) {
            let baseline = &self.baselines[schedule.baseline];
            let symptoms_of = |outcome: &Outcome| Ok(Arc::new(RunSymptoms::of(baseline, schedule, outcome)));
            let mut runner = ControlRunner { space: self, world, before_run };
            let cache = if self.defers_repeat(schedule) { &self.runs.unrepeated } else { &self.runs.whole };
            let mut run = cache.get(schedule, || symptoms_of(outcome))?;
            if self.defers_repeat(schedule) && runner.needs_repeat(schedule, &run)? {
                *trial = self.trial_of(schedule);
                *outcome = runner.execute(trial)?;
                run = self.runs.whole.get(schedule, || symptoms_of(outcome))?;
            }
            tally = RunComparison { runner, schedule, run }.conclude(number, trial, outcome)?;
            // The replay that confirms a finding then also shows that no checkpoint has changed it.
            forgo_checkpoints(trial);
        } else if let Some(baseline) = self.failed_baseline(number) {
            tally = baseline.tally_failures(number, outcome);
            // This plan differs from that of the survey, so the failure need not recur.
            if outcome.failures.is_empty() {
                survey::warn_left_out(baseline.failures.iter(), &mut outcome.evidence);
            }
        } else {
            survey::add_coverage(&self.baselines, &mut outcome.evidence);
        }
        if let Some(executor) = self.scenario.executor() {
            executor.filter_warnings(&mut outcome.evidence);
        }
        Ok(tally)
    }
}
