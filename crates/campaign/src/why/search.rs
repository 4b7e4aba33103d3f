//! Spends a budget of runs on the curve of a failure: first on a survey of the whole run, then where the curve rises.

use super::curve::{FailureCurve, FailureShare};
use crate::base::user_error::UserError;
use crate::run::failure_kind::FailureKind;
use crate::run::pool::RunPool;
use crate::run::trial::Trial;
use crate::run::variation;
use crate::show::anomaly;
use crate::store::other_failures::OtherFailures;
use seedfast_sim::{BTreeSet, Nanos, Scenario};
use std::ops::ControlFlow;

/// Number of runs that are added to a position at once.
const BATCH: u64 = 8;
/// The survey has this many positions each of: even in time, even in instants, and just before a fault.
const SURVEY: usize = 8;
/// The start and the end each get one run in this many, and the survey one in `SURVEY_SHARE`.
const ENDS_SHARE: u64 = 25;
const SURVEY_SHARE: u64 = 3;
/// From this probability on, a failure counts as likely.
pub(super) const LIKELY: f64 = 0.5;
/// The horizon lies this fraction of the run's length after the failure.
const HORIZON_SHARE: u64 = 50;

/// The failure that is examined.
pub(super) struct ExaminedFailure<'a> {
    pub(super) scenario: &'static dyn Scenario,
    pub(super) case: &'a Trial,
    pub(super) kind: FailureKind,
    /// The distinct times of its events, of which the last is that of the violation.
    pub(super) instants: &'a [Nanos],
    pub(super) is_judged_at_end: bool,
    /// When the operations that it names had ended, if a history revealed it later.
    pub(super) anomaly_end: Option<Nanos>,
}

/// What the runs showed.
#[derive(Default)]
pub(super) struct BranchResults {
    pub(super) curve: FailureCurve,
    /// The failures, at any time, of the runs that share only the settings.
    pub(super) from_start: FailureShare,
    /// The time after which a failure is left out of the curve. If most runs fail sooner or later, their failures would
    /// otherwise hide the cause of this one.
    pub(super) horizon: Option<Nanos>,
    pub(super) runs: u64,
    /// Number of runs that broke something else, and of those whose plan was refused.
    pub(super) others: u64,
    pub(super) refused: u64,
    pub(super) other_kinds: OtherFailures,
    /// Whether the time limit ended the search.
    pub(super) is_late: bool,
}

/// A search in progress.
pub(super) struct BranchSearch<'a> {
    pub(super) failure: ExaminedFailure<'a>,
    pub(super) pool: RunPool,
    pub(super) budget: u64,
    /// The part of the budget that the time will probably allow.
    pub(super) expected: u64,
    /// The number of runs after which `tick` is called.
    pub(super) batch: u64,
    /// Receives the number of runs so far, and ends the search when the time is up.
    pub(super) tick: &'a mut dyn FnMut(u64) -> ControlFlow<()>,
    pub(super) results: BranchResults,
}

impl BranchSearch<'_> {
    pub(super) fn run(mut self) -> Result<BranchResults, UserError> {
        let (instants, at_ends) = (self.failure.instants, (self.expected / ENDS_SHARE).max(BATCH));
        let length = self.failure.anomaly_end.or(instants.last().copied()).unwrap_or_default();
        let has_own_time = !self.failure.is_judged_at_end || self.failure.anomaly_end.is_some();
        let times = self.failure_times(0, at_ends)?;
        times.iter().for_each(|time| self.results.from_start.add(time.is_some()));
        if self.results.from_start.probability() >= LIKELY && has_own_time {
            self.results.horizon = Some(length + length / HORIZON_SHARE);
        }
        self.record(0, &times);
        self.sample(instants.len(), at_ends)?;

        let survey = self.survey(length);
        let each = self.expected / SURVEY_SHARE / survey.len().max(SURVEY) as u64;
        for position in &survey {
            self.sample(*position, each.max(1))?;
        }
        while self.remaining() > 0 {
            let mut next = self.results.curve.refinements();
            let is_certain = self.results.curve.0.values().all(|share| share.failed == share.runs);
            if self.results.curve.rises().is_empty() && !is_certain {
                next.extend(self.results.curve.0.keys());
            }
            if next.is_empty() {
                break;
            }
            next.into_iter().try_for_each(|position| self.sample(position, BATCH))?;
        }
        Ok(self.results)
    }

    fn survey(&self, length: Nanos) -> BTreeSet<usize> {
        let ExaminedFailure { case, instants, .. } = self.failure;
        let before = |time: Nanos| instants.partition_point(|instant| *instant < time);
        let mut faults: BTreeSet<_> =
            case.plan.schedule.faults.iter().map(|timed| before(timed.at)).collect();
        faults.remove(&instants.len());
        let stride = faults.len().div_ceil(SURVEY).max(1);
        (1..SURVEY)
            .flat_map(|step| [instants.len() * step / SURVEY, before(length / SURVEY as u64 * step as u64)])
            .chain(faults.into_iter().rev().step_by(stride))
            .collect()
    }

    fn remaining(&self) -> u64 {
        if self.results.is_late { 0 } else { self.budget - self.results.runs }
    }

    fn sample(&mut self, position: usize, runs: u64) -> Result<(), UserError> {
        self.failure_times(position, runs).map(|times| self.record(position, &times))
    }

    fn record(&mut self, position: usize, times: &[Option<Nanos>]) {
        let horizon = self.results.horizon.unwrap_or(Nanos::MAX);
        for time in times {
            self.results.curve.0.entry(position).or_default().add(time.is_some_and(|time| time <= horizon));
        }
    }

    /// Runs branches that keep `position` instants, and returns for each when it failed in the same way.
    fn failure_times(&mut self, position: usize, runs: u64) -> Result<Vec<Option<Nanos>>, UserError> {
        let mut times = Vec::new();
        for done in (0..runs).step_by(self.batch as usize) {
            times.extend(self.run_batch(position, self.batch.min(runs - done))?);
        }
        Ok(times)
    }

    fn run_batch(&mut self, position: usize, runs: u64) -> Result<Vec<Option<Nanos>>, UserError> {
        let ExaminedFailure { scenario, case, instants, .. } = self.failure;
        let after = instants[..position].last().copied();
        let numbers = self.results.runs..self.results.runs + runs.min(self.remaining());
        let batch: Vec<_> = numbers.map(|number| variation::branch(scenario, case, after, number)).collect();
        let mut times = Vec::new();
        for (result, (trial, _)) in self.pool.run(&batch)?.into_iter().zip(&batch) {
            self.results.runs += 1;
            let Ok(outcome) = result else {
                self.results.refused += 1;
                continue;
            };
            let is_same = self.failure.kind.is_in(&outcome);
            // A bundle cannot change its draws in the middle, so it repeats a branch only if the faults alone suffice.
            self.results.other_kinds.add(&self.failure.kind, &FailureKind::all(&outcome), trial);
            self.results.others += u64::from(outcome.broken.is_some() && !is_same);
            let anomaly_end = self.failure.anomaly_end.and(anomaly::end(&outcome));
            times.push(outcome.broken.filter(|_| is_same).map(|broken| anomaly_end.unwrap_or(broken.at)));
        }
        self.results.is_late |= (self.tick)(self.results.runs).is_break();
        Ok(times)
    }
}
