//! Measures how many relatives of a failure a regression has to run, so that it catches the bug after any harmless edit.

use crate::base::duration::human;
use crate::base::progress::Meter;
use crate::base::text::{Console, count, grouped};
use crate::base::user_error::UserError;
use crate::options::commands::WATCHDOG;
use crate::run::failure_kind::FailureKind;
use crate::run::pool::{RunPool, processors};
use crate::run::relatives::{FailureRelatives, FailureSample, RunRelation};
use crate::store::bundle::{Bundle, FailureRate};
use crate::store::regression::RelativeCounts;
use std::time::Instant;

/// The chance in percent with which a regression should catch its bug, and the one below which `keep` gives advice.
const TARGET: f64 = 99.0;
const WEAK: f64 = 90.0;
/// The measurement ends after this many failures or events.
const ENOUGH_FAILURES: u64 = 12;
const MAX_MEASURED_EVENTS: u64 = 40_000_000;
/// Maximum number of events that a regression spends on reaching the target.
const MAX_EVENTS: u64 = 20_000_000;
/// Every relation gets this many runs, or events. An edit of the timeouts may make the best one useless.
const BASE_RUNS: u64 = 64;
const BASE_EVENTS: u64 = 500_000;
/// Setting a run up costs about as much as this many events.
const SETUP_EVENTS: u64 = 1_000;

/// One sample for each of [`RunRelation::ALL`].
type RelationSamples = [FailureSample; RunRelation::ALL.len()];

impl FailureSample {
    fn cost(&self) -> u64 {
        self.events + SETUP_EVENTS * self.runs
    }

    fn cost_of_run(&self) -> u64 {
        self.cost().checked_div(self.runs).unwrap_or(SETUP_EVENTS)
    }

    fn chance_to_miss(&self, runs: u64) -> f64 {
        FailureRate { failed: self.failed, seeds: self.runs }.chance_to_miss(runs)
    }
}

fn total(samples: &RelationSamples, part: fn(&FailureSample) -> u64) -> u64 {
    samples.iter().map(part).sum()
}

/// Runs relatives, most of them of the relations that fail. Returns whether the bug is still there.
fn measure(
    relatives: &FailureRelatives,
    kind: &FailureKind,
    samples: &mut RelationSamples,
    console: &mut Console<'_>,
) -> Result<bool, UserError> {
    let pool = RunPool::start(relatives.scenario, processors().min(FailureSample::BATCH as usize), WATCHDOG)?;
    let mut meter = Meter::new("measuring the regression");
    let stored = [&relatives.shrunk, &relatives.unshrunk].map(|case| (case.clone(), None));
    let still_fails = pool.run(&stored)?.iter().flatten().any(|outcome| kind.is_in(outcome));
    loop {
        let (failed, cost) = (total(samples, |sample| sample.failed), total(samples, FailureSample::cost));
        let has_bug = still_fails || failed > 0;
        let is_enough = !has_bug || failed >= ENOUGH_FAILURES || cost >= MAX_MEASURED_EVENTS;
        meter.show_text(
            format!("measuring: {failed} of {} failed", count(total(samples, |sample| sample.runs), "run")),
            console,
        );
        let wanted =
            samples.iter_mut().zip(RunRelation::ALL).filter(|(sample, _)| sample.runs == 0 || !is_enough);
        let Some((sample, relation)) = wanted.min_by_key(|(sample, _)| sample.cost() / (1 + sample.failed))
        else {
            meter.clear();
            return Ok(has_bug);
        };
        sample.extend(&pool, kind, &|number| relatives.get(relation, number))?;
    }
}

/// Adds runs where they lower the chance of a miss most for their cost. Returns the chance of a catch, in percent.
fn allocate(samples: &RelationSamples, runs: &mut [u64]) -> f64 {
    let mut spent = 0;
    loop {
        let miss: f64 =
            samples.iter().zip(&*runs).map(|(sample, runs)| sample.chance_to_miss(*runs)).product();
        if 100.0 * (1.0 - miss) >= TARGET || spent >= MAX_EVENTS {
            return 100.0 * (1.0 - miss);
        }
        let price = |(sample, runs): &(&FailureSample, &mut u64)| {
            (sample.runs + **runs) * sample.cost_of_run() / sample.failed
        };
        let failing = samples.iter().zip(&mut *runs).filter(|(sample, _)| sample.failed > 0);
        let Some((sample, runs)) = failing.min_by_key(price) else { return 0.0 };
        *runs += 1;
        spent += sample.cost_of_run();
    }
}

/// Returns the runs of a regression, and the lines that state how reliable it is.
pub(super) fn plan_search(
    relatives: &FailureRelatives,
    bundle: &Bundle,
    kind: &FailureKind,
    console: &mut Console<'_>,
) -> (RelativeCounts, String) {
    let began = Instant::now();
    let mut samples = RelationSamples::default();
    let measured = measure(relatives, kind, &mut samples, console);
    let mut runs = samples.map(|sample| (BASE_EVENTS / sample.cost_of_run()).clamp(1, BASE_RUNS));
    let (failed, tried) = (total(&samples, |sample| sample.failed), total(&samples, |sample| sample.runs));

    let reliability = if failed > 0 {
        let chance = allocate(&samples, &mut runs).min(TARGET).floor();
        let advice =
            if chance < WEAK { "; raise [search.runs] in the file, or keep another seed too" } else { "" };
        format!(
            "catches the bug after about {chance} % of harmless edits ({failed} of {} failed){advice}",
            count(tried, "perturbed run")
        )
    } else {
        // The rates that the bundle records are all that is known.
        let needed = |rate: Option<FailureRate>| Some(rate.filter(FailureRate::is_valid)?.seeds_for(TARGET));
        let needed = needed(bundle.variation_rate).or(needed(bundle.rate)).unwrap_or(0);
        let each =
            needed.div_ceil(runs.len() as u64).min(MAX_EVENTS / total(&samples, FailureSample::cost_of_run));
        runs = runs.map(|runs| runs.max(each));
        match measured {
            Ok(true) => format!(
                "low: none of {} failed, so any edit may hide the bug; keep another seed too",
                count(tried, "perturbed run")
            ),
            Ok(false) => {
                "not measured, because this build does not fail; `keep` measures it before the fix".to_owned()
            }
            Err(problem) => format!("not measured: {problem}"),
        }
    };
    let cost: u64 = samples.iter().zip(runs).map(|(sample, runs)| runs * sample.cost_of_run()).sum();
    let time = began.elapsed().as_nanos() * u128::from(cost)
        / u128::from(total(&samples, FailureSample::cost).max(1));
    let account = format!(
        "  reliability  {reliability}\n  it tries     {} related runs before each campaign, in about {}\n",
        grouped(runs.iter().sum::<u64>()),
        human(time)
    );
    (RunRelation::ALL.into_iter().zip(runs.map(|runs| runs as u32)).collect(), account)
}
