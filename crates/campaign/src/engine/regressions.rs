//! Tries the regressions of a campaign against the current code, before its seeds.

use crate::base::interrupt;
use crate::base::status::StatusEntry;
use crate::base::user_error::UserError;
use crate::engine::campaign::{Campaign, CampaignError, CampaignProgress, CampaignState};
use crate::engine::kept_timeouts;
use crate::explore::requests::findings::{RepeatedFinding, StoredFinding};
use crate::explore::requests::{pool_with_controls, require_request_support};
use crate::run::executor::EXHAUSTED;
use crate::run::failure_kind::FailureKind;
use crate::run::known::{KnownTally, short_id};
use crate::run::pool::RunPool;
use crate::run::relatives::{FailureRelatives, is_still_drawn};
use crate::run::trial::Trial;
use crate::run::variation;
use crate::run::{events, execute};
use crate::store::bundle::{Bundle, file_stem};
use crate::store::other_failures::{RepeatedFailure, repeat_failure, write_bundle};
use crate::store::regression::{Regression, RegressionSearch};
use crate::store::regression_directories::RegressionDirectories;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{FailureName, Outcome, RequestDeviation, Scenario};
use serde::{Deserialize, Serialize};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

/// Any edit moves a program's events, so a regression also runs with other draws, and with its faults at other times.
const REDRAWN: u64 = 2;
const SHIFTED: u64 = 6;
const MIN_RUNS: u64 = 1 + REDRAWN + SHIFTED;
/// The regression of a protocol without a search continues up to either limit, because its runs are cheap.
/// A limit of time would make the verdict depend on the machine.
const MAX_PROTOCOL_RUNS: u64 = 256;
const MAX_PROTOCOL_EVENTS: u64 = 2_000_000;

/// A regression with its result.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TriedRegression {
    pub(crate) scenario: String,
    pub(crate) file: String,
    #[serde(flatten)]
    pub(crate) result: RegressionResult,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "result", rename_all = "lowercase")]
pub(crate) enum RegressionResult {
    Held,
    /// It had only known failures, of these kinds.
    Known {
        kinds: Vec<String>,
    },
    /// It no longer fits its scenario.
    Stale {
        why: String,
    },
    /// It belongs to another scenario or to other parameters, or another campaign kept it and it does not fit this one.
    Skipped {
        why: String,
    },
    Failed(RegressionFailure),
}

/// The first new failure of a regression.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RegressionFailure {
    pub(crate) kind: String,
    pub(crate) invariant: FailureName,
    pub(crate) what: String,
    /// Whether a second run had the same trace.
    pub(crate) repeats: bool,
    /// Why the second run has no verdict. That is no evidence of nondeterminism.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unconfirmed: Option<String>,
    pub(crate) bundle: Option<PathBuf>,
}

impl RegressionResult {
    /// Returns the result of runs that had no new failure, and these known ones.
    fn with_known(mut kinds: Vec<String>) -> Self {
        kinds.shared_sort();
        kinds.dedup();
        if kinds.is_empty() { RegressionResult::Held } else { RegressionResult::Known { kinds } }
    }
}

impl TriedRegression {
    pub(crate) fn failure(&self) -> Option<&RegressionFailure> {
        match &self.result {
            RegressionResult::Failed(failure) => Some(failure),
            _ => None,
        }
    }
}

impl RegressionFailure {
    fn stuck(problem: &UserError) -> Self {
        RegressionFailure {
            kind: FailureName::EndlessRegression.to_string(),
            invariant: FailureName::EndlessRegression,
            what: problem.to_string(),
            repeats: false,
            unconfirmed: None,
            bundle: None,
        }
    }

    pub(crate) fn is_stuck(&self) -> bool {
        self.invariant == FailureName::EndlessRegression
    }

    pub(crate) fn exit_code(&self) -> u8 {
        let runs_differ = !self.repeats && !self.is_stuck() && self.unconfirmed.is_none();
        if runs_differ || self.invariant == FailureName::Nondeterminism { 3 } else { 1 }
    }
}

impl Campaign {
    /// Tries this shard's part of the regressions, and writes the bundles of those that fail into `out`. Each scenario
    /// has one entry of `directories`.
    pub(crate) fn try_regressions(
        &self,
        directories: &[RegressionDirectories],
        out: &Path,
        skip: &mut dyn FnMut(UserError),
    ) -> Result<Vec<TriedRegression>, UserError> {
        let mut tried = Vec::new();
        for (&scenario, directories) in self.scenarios.iter().zip(directories) {
            let all = directories.read(scenario, skip)?;
            if all.is_empty() {
                continue;
            }
            let pool = pool_with_controls(scenario, self.jobs.clamp(1, MIN_RUNS as usize), self.watchdog)?;
            let shard = self.span.shard;
            for (path, regression) in all.iter().skip(shard.index as usize).step_by(shard.count as usize) {
                let file = path.display().to_string();
                let _step = StatusEntry::step(format!("trying the regression {file}"));
                let result = self.try_regression(scenario, &pool, regression, &file, out);
                if interrupt::received().is_some() {
                    return Ok(tried);
                }
                let result = match result.map_err(|problem| UserError::new(format!("{file}: {problem}")))? {
                    // It may still fit the test or the program that kept it.
                    RegressionResult::Stale { why } if !directories.owns(path) => {
                        RegressionResult::Skipped { why }
                    }
                    result => result,
                };
                tried.push(TriedRegression { scenario: scenario.name().to_owned(), file, result });
                if tried.last().and_then(TriedRegression::failure).is_some_and(RegressionFailure::is_stuck) {
                    // Its worker is lost.
                    return Ok(tried);
                }
            }
        }
        Ok(tried)
    }

    /// [Proceeds](Self::proceed) with the seeds, unless a regression has ended the campaign.
    pub(crate) fn proceed_after(
        &self,
        regressions: &[TriedRegression],
        state: CampaignState,
        tick: &mut dyn FnMut(&CampaignProgress),
        keep: &mut dyn FnMut(&CampaignState) -> ControlFlow<()>,
    ) -> Result<CampaignState, CampaignError> {
        if regressions
            .iter()
            .filter_map(TriedRegression::failure)
            .any(|one| !self.keep_going || one.is_stuck())
        {
            return Ok(CampaignState { is_complete: true, ..state });
        }
        let mut state = self.proceed(state, tick, keep)?;
        if regressions.iter().all(|tried| tried.failure().is_none()) {
            self.run_canaries(&mut state);
        }
        Ok(state)
    }

    fn try_regression(
        &self,
        scenario: &'static dyn Scenario,
        pool: &RunPool,
        regression: &Regression,
        file: &str,
        out: &Path,
    ) -> Result<RegressionResult, UserError> {
        if let Some(other) = regression.other_scenario(scenario) {
            return Ok(RegressionResult::Skipped { why: format!("of the scenario {other}") });
        }
        if let Some(why) = regression.other_builds(scenario) {
            return Ok(RegressionResult::Skipped { why });
        }
        let stored = regression.stored_case();
        let stem = file_stem(scenario.name(), stored.seed);
        let bundle = out.join(format!("{stem}-regression-{}.repro", short_id(file)));
        let result = match RequestDeviation::of_plan(&stored.plan) {
            Some(deviation) => {
                self.try_requests(scenario, regression.kind(), &stored, &deviation, &bundle)?
            }
            None => self.try_timed(scenario, pool, regression, &bundle)?,
        };
        let is_inconclusive = matches!(result, RegressionResult::Held | RegressionResult::Stale { .. })
            && regression.lacks_parameter(scenario);
        let flags = regression.flags().filter(|_| is_inconclusive);
        Ok(flags.map_or(result, |flags| RegressionResult::Skipped { why: format!("needs its {flags}") }))
    }

    /// Tries a regression whose faults have times.
    fn try_timed(
        &self,
        scenario: &'static dyn Scenario,
        pool: &RunPool,
        regression: &Regression,
        bundle: &Path,
    ) -> Result<RegressionResult, UserError> {
        let case = match regression.case(scenario) {
            Ok(case) => case,
            Err(why) => return Ok(RegressionResult::Stale { why }),
        };
        match self.try_case(scenario, pool, &case, regression.search.as_ref(), bundle)? {
            // A number may have been added, or its range narrowed.
            RegressionResult::Stale { .. } => self.try_case(
                scenario,
                pool,
                &variation::clamped(scenario, case),
                regression.search.as_ref(),
                bundle,
            ),
            result => Ok(result),
        }
    }

    fn try_case(
        &self,
        scenario: &'static dyn Scenario,
        pool: &RunPool,
        case: &Trial,
        search: Option<&RegressionSearch>,
        bundle: &Path,
    ) -> Result<RegressionResult, UserError> {
        let is_protocol = scenario.executor().is_none();
        // The limit of events applies between batches, so their size must not depend on the jobs.
        let (max_runs, batch_size) =
            if is_protocol { (MAX_PROTOCOL_RUNS, MIN_RUNS as usize) } else { (MIN_RUNS, self.jobs.max(1)) };
        let mut runs: Box<dyn Iterator<Item = Trial>> = match search {
            Some(search) => Box::new(searched(scenario, case, search)),
            None => Box::new((0..max_runs).map(|number| varied(scenario, case, number))),
        };
        let known = KnownTally::of(scenario);
        let mut seen = Vec::new();
        let mut events = 0;
        while interrupt::received().is_none() {
            let batch: Vec<_> = runs.by_ref().take(batch_size).map(|trial| (trial, None)).collect();
            if batch.is_empty() {
                break;
            }
            let results = match pool.run(&batch) {
                Ok(results) => results,
                Err(problem) => return Ok(RegressionResult::Failed(RegressionFailure::stuck(&problem))),
            };
            for (result, (trial, _)) in results.into_iter().zip(&batch) {
                let outcome = match result {
                    Ok(outcome) => outcome,
                    Err(problem) if !is_plan_refused(scenario, trial, &problem) => return Err(problem),
                    Err(_) if trial != case => continue,
                    Err(problem) => return Ok(RegressionResult::Stale { why: problem.without_advice() }),
                };
                let kinds = FailureKind::all(&outcome);
                if let Some(kind) = known.first_new(&kinds) {
                    return self
                        .confirm(scenario, trial, kind, outcome, bundle)
                        .map(RegressionResult::Failed);
                }
                seen.extend(kinds.into_iter().map(|kind| kind.name));
                events += outcome.events;
            }
            if is_protocol && search.is_none() && events >= MAX_PROTOCOL_EVENTS {
                break;
            }
        }
        Ok(RegressionResult::with_known(seen))
    }

    /// Tries a regression whose fault is at a request.
    fn try_requests(
        &self,
        scenario: &'static dyn Scenario,
        kept: &str,
        stored: &Trial,
        deviation: &RequestDeviation,
        bundle: &Path,
    ) -> Result<RegressionResult, UserError> {
        let finding = StoredFinding {
            scenario,
            seed: stored.seed,
            plan: &stored.plan,
            deviation,
            jobs: self.jobs,
            watchdog: self.watchdog,
        };
        match require_request_support()?.try_regression(&finding, kept)? {
            RepeatedFinding::Absent(seen) => Ok(RegressionResult::with_known(seen)),
            RepeatedFinding::Stale(why) => Ok(RegressionResult::Stale { why }),
            RepeatedFinding::Failed(kind, run) => {
                let (trial, outcome) = *run;
                if kind.is_in(&outcome) {
                    self.confirm(scenario, &trial, &kind, outcome, bundle).map(RegressionResult::Failed)
                } else {
                    kept_timeouts::confirm(scenario, kind, &trial, outcome.trace_hash, bundle, self.watchdog)
                }
            }
        }
    }

    fn confirm(
        &self,
        scenario: &'static dyn Scenario,
        trial: &Trial,
        kind: &FailureKind,
        mut outcome: Outcome,
        path: &Path,
    ) -> Result<RegressionFailure, UserError> {
        kind.select(&mut outcome);
        let first = || Bundle::of(scenario, trial.seed, trial.plan.clone(), &outcome);
        let (bundle, repeats, unconfirmed) = match repeat_failure(scenario, kind, trial, self.watchdog)? {
            RepeatedFailure::Shown(bundle) => {
                let hash = events::hash(outcome.trace_hash);
                let repeats = bundle.verdict.as_ref().is_some_and(|verdict| verdict.trace_hash == hash);
                (*bundle, repeats, None)
            }
            RepeatedFailure::Absent => (first()?, false, None),
            // As for a seed, a failure outranks the refusal of its replay.
            RepeatedFailure::Unfinished(why) => (first()?, false, Some(why)),
        };
        write_bundle(&bundle, path)?;
        let invariant = outcome.failed_check().unwrap_or_default();
        let what = outcome.broken.expect("a run with a kind has failed").violation.what;
        let bundle = Some(path.to_owned());
        Ok(RegressionFailure { kind: kind.name.clone(), invariant, what, repeats, unconfirmed, bundle })
    }
}

/// Whether the error of a run arose before it began. Any later one may be the bug itself.
fn is_plan_refused(scenario: &dyn Scenario, trial: &Trial, problem: &UserError) -> bool {
    !problem.to_string().contains(EXHAUSTED) && execute::scene(scenario, trial.seed, &trial.plan).is_err()
}

/// Returns the runs of a regression with a search: both cases as they were, and then their relatives in turns.
fn searched(
    scenario: &'static dyn Scenario,
    case: &Trial,
    search: &RegressionSearch,
) -> impl Iterator<Item = Trial> {
    let mut unshrunk = search.unshrunk.clone();
    // Correct code need not survive a fault that its scenario has given up.
    if !is_still_drawn(scenario, &unshrunk) {
        unshrunk.plan = execute::plan(scenario, unshrunk.seed).unwrap_or_else(|_| case.plan.clone());
    }
    if execute::scene(scenario, unshrunk.seed, &unshrunk.plan).is_err() {
        unshrunk = variation::clamped(scenario, unshrunk);
    }
    let stored = [case.clone(), unshrunk.clone()];
    let relatives = FailureRelatives { scenario, shrunk: case.clone(), unshrunk };
    let turns = 0..search.runs.values().copied().max().unwrap_or(0);
    let numbered = turns.flat_map(|number| {
        search
            .runs
            .iter()
            .filter(move |(_, runs)| number < **runs)
            .map(move |(relation, _)| (*relation, number))
    });
    stored.into_iter().chain(numbered.map(move |(relation, number)| relatives.get(relation, number.into())))
}

/// Returns run `number` of a regression without one. The first is the case itself.
fn varied(scenario: &dyn Scenario, case: &Trial, number: u64) -> Trial {
    let Some(number) = number.checked_sub(1) else { return case.clone() };
    let shifted = number.checked_sub(REDRAWN).and_then(|number| variation::shifted(scenario, case, number));
    shifted.unwrap_or_else(|| variation::redrawn(case, number))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::seeds::{SeedRange, Shard};
    use crate::run::rerun::Subject;
    use seedfast_scenarios::toy::{TOY, TOY_DOUBLE_VOTE};
    use seedfast_sim::{Scene, World};

    struct ExhaustedToy;

    impl Scenario for ExhaustedToy {
        fn name(&self) -> &'static str {
            "exhausted"
        }

        fn about(&self) -> &'static str {
            "no run of it has a verdict"
        }

        fn plan(&self, seed: u64) -> seedfast_sim::Plan {
            TOY.plan(seed)
        }

        fn scene(&self, _: &seedfast_sim::Plan, _: u64) -> Result<Box<dyn Scene>, String> {
            Err(format!("{EXHAUSTED}no memory is left"))
        }
    }

    /// Returns a failure of the toy whose second run was one of `second`.
    fn confirmed_by(second: &'static dyn Scenario) -> RegressionFailure {
        let trial = Trial { seed: 26, plan: TOY_DOUBLE_VOTE.plan(26) };
        let subject = Subject { scenario: &TOY_DOUBLE_VOTE, seed: trial.seed, plan: &trial.plan };
        let (outcome, _) = subject.record(&mut World::new()).unwrap();
        let campaign = Campaign {
            scenarios: vec![second],
            span: SeedRange { first: 0, end: 1, shard: Shard::WHOLE },
            jobs: 1,
            limit: None,
            rerun_percent: 0,
            keep_going: false,
            watchdog: std::time::Duration::from_secs(600),
        };
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("failure.repro");
        let kind = FailureKind::all(&outcome).remove(0);
        let failure = campaign.confirm(second, &trial, &kind, outcome, &path).unwrap();
        assert!(path.exists());
        failure
    }

    #[test]
    fn only_a_second_run_with_a_verdict_can_show_nondeterminism() {
        assert_eq!(confirmed_by(&TOY_DOUBLE_VOTE).exit_code(), 1);
        assert_eq!(confirmed_by(&TOY).exit_code(), 3);
        let refused = confirmed_by(&ExhaustedToy);
        assert_eq!(refused.exit_code(), 1);
        assert!(refused.unconfirmed.unwrap().contains("no memory is left"));
    }
}
