//! Finds out how often the failure occurred before the fix: among seeds, and among variations of its shrunk case.

use crate::base::identity::BuildIdentity;
use crate::base::parameters;
use crate::base::seeds;
use crate::run::failure_kind::FailureKind;
use crate::run::pool::RunPool;
use crate::run::relatives::FailureRelatives;
use crate::run::trial::Trial;
use crate::run::{execute, variation};
use crate::shrink::lab::TrialRunner;
use crate::shrink::{ShrinkResources, rate, shrink_case};
use crate::store::bundle::{Bundle, FailureRate};
use crate::store::scenarios;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeSet, Scenario};
use std::path::Path;
use std::time::Duration;

/// The time for shrinking on the former code, and again for a first measurement. The second gets twice as much.
const STEP: Duration = Duration::from_secs(20);
/// Maximum number of other bundles that are run.
const SAVED_CASES: usize = 3;

/// The former rates, as far as they are known.
pub(super) struct FixBaseline {
    pub(super) of_seeds: Option<FailureRate>,
    /// The rate among the shifted variations of `case`.
    pub(super) of_variations: Option<FailureRate>,
    /// The simplest known case of the failure.
    pub(super) case: Trial,
    /// What takes the place of those variations for a protocol.
    pub(super) relatives: Option<FailureRelatives>,
}

impl FixBaseline {
    /// Returns what the bundle at `path` records, with the shrunk bundle beside it.
    pub(super) fn stored(scenario: &'static dyn Scenario, bundle: &Bundle, path: &Path) -> Self {
        let beside = shrunk_beside(bundle, path);
        let shrunk = beside.as_ref().unwrap_or(bundle);
        let relatives = shrunk.relatives(scenario);
        let is_comparable =
            !shrunk.is_edited() && relatives.as_ref().is_none_or(|relatives| shrunk.has_measured(relatives));
        FixBaseline {
            of_seeds: bundle.rate,
            relatives,
            of_variations: shrunk.variation_rate.filter(|rate| rate.is_valid() && is_comparable),
            case: Trial { seed: shrunk.seed, plan: shrunk.plan.clone() },
        }
    }

    /// Returns the fewest runs that rule out one of the rates.
    pub(super) fn runs_for(&self, confidence: f64) -> Option<u64> {
        self.of_seeds.iter().chain(&self.of_variations).map(|rate| rate.seeds_for(confidence)).min()
    }

    /// Whether more runs of the former code would save none of the current one.
    pub(super) fn is_complete(&self) -> bool {
        self.of_variations.is_some_and(|rate| rate.failed >= rate::ENOUGH_FAILURES)
    }

    /// Measures with the bundle's own files and parameters, for at most half of `limit`. Returns `None` if the failure
    /// does not occur with those any more.
    pub(super) fn improve(
        &mut self,
        bundle: &Bundle,
        kind: &FailureKind,
        jobs: usize,
        limit: Duration,
        watchdog: Duration,
    ) -> Option<()> {
        let former = former_scenario(bundle)?;
        let step = STEP.min(limit / 8);
        if self.of_variations.is_none() && variation::warm_up(former).is_some() {
            // The first, large cuts remove most faults, and finer ones would not raise the rate.
            let means =
                ShrinkResources { jobs, limit: Duration::ZERO, overtime: step, measuring: step, watchdog };
            let shrunk =
                shrink_case(former, self.case.clone(), Some(kind.clone()), means, &mut |_| ()).ok()?;
            self.of_variations = shrunk.bundle.variation_rate;
            self.case = shrunk.case;
        }
        if self.is_complete() {
            return Some(());
        }
        let mut lab = TrialRunner::new(
            RunPool::start(former, jobs, watchdog).ok()?,
            kind.clone(),
            jobs,
            Default::default(),
        );
        lab.first(&mut std::iter::once(self.case.clone()), &mut |_| ()).ok()??;
        if self.of_variations.is_some_and(|rate| rate.failed > 1) {
            let shifted = |number| variation::shifted(former, &self.case, number);
            self.of_variations = rate::measure(&mut lab, self.of_variations, 2 * step, &shifted).ok()?;
        } else {
            // The case depends on luck, so seeds fail as often as its variations do, and prove more.
            let drawn = |number| {
                let seed = seeds::base(&bundle.plan_hash).wrapping_add(number);
                Some(Trial { seed, plan: execute::plan(former, seed).ok()? })
            };
            self.of_seeds = rate::measure(&mut lab, self.of_seeds, 2 * step, &drawn).ok()?;
        }
        Some(())
    }
}

/// Returns the shrunk bundle that lies beside the one at `path`.
fn shrunk_beside(bundle: &Bundle, path: &Path) -> Option<Bundle> {
    let (shrunk, _) =
        Bundle::read_failure(&path.with_file_name(format!("{}-shrunk.repro", path.file_stem()?.display())))
            .ok()?;
    is_same_failure(&shrunk, bundle).then_some(shrunk)
}

/// Returns other cases of the same failure from the directory of its bundle, the shrunk one first.
pub(super) fn saved_cases(bundle: &Bundle, path: &Path) -> Vec<Trial> {
    let entries = path.with_file_name(".").read_dir().into_iter().flatten().flatten();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.path()));
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "repro"));
    paths.shared_sort();
    let others = paths.iter().filter_map(|path| Some(Bundle::read_failure(path).ok()?.0));
    let mut seen = BTreeSet::from([bundle.plan_hash.clone()]);
    shrunk_beside(bundle, path)
        .into_iter()
        .chain(others)
        .filter(|other| {
            is_same_failure(other, bundle) && !other.is_edited() && seen.insert(other.plan_hash.clone())
        })
        .map(|other| Trial { seed: other.seed, plan: other.plan.clone() })
        .take(SAVED_CASES)
        .collect()
}

/// Whether two bundles have the same kind and code. A campaign of other code may have left one of them.
fn is_same_failure(other: &Bundle, bundle: &Bundle) -> bool {
    let origin = |one: &Bundle| {
        (
            one.scenario.clone(),
            one.kind().map(|kind| kind.name),
            one.build.clone(),
            one.inputs.as_ref().map(|inputs| inputs.sources.clone()).unwrap_or_default(),
        )
    };
    origin(other) == origin(bundle)
}

/// Loads a cluster file as its bundle has it.
fn former_scenario(bundle: &Bundle) -> Option<&'static dyn Scenario> {
    parameters::without_given(&bundle.scenario, || scenarios::of_bundle(&[], bundle)).ok()
}

/// Returns the exact kind of a bundle's failure. Earlier releases recorded only which test or judge failed, and then the
/// former code has to show the rest. If that is gone, the result includes all their failures.
pub(super) fn exact_kind(bundle: &Bundle, recorded: FailureKind, watchdog: Duration) -> FailureKind {
    let has_identity = bundle.verdict.as_ref().is_some_and(|verdict| verdict.failure.is_some());
    if has_identity || bundle.build == *BuildIdentity::current() {
        return recorded.exact();
    }
    let replayed = || {
        let pool = RunPool::start(former_scenario(bundle)?, 1, watchdog).ok()?;
        let case = Trial { seed: bundle.seed, plan: bundle.plan.clone() };
        let mut outcome = pool.run(&[(case, None)]).ok()?.pop()?.ok()?;
        recorded.select(&mut outcome).then(|| FailureKind::of(&outcome))?
    };
    replayed().unwrap_or(recorded)
}
