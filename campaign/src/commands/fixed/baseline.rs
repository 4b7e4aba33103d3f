//! Finds out how many variations of the shrunk failure failed before the fix.

use crate::base::identity::BuildIdentity;
use crate::base::parameters;
use crate::base::text::Console;
use crate::run::failure_kind::FailureKind;
use crate::run::pool::RunPool;
use crate::run::trial::Trial;
use crate::shrink::{ShrinkResources, rate, shrink_case};
use crate::store::bundle::{Bundle, FailureRate};
use crate::store::{scenario_files, scenarios};
use seedfast_sim::Scenario;
use std::path::Path;
use std::time::Duration;

/// The time for shrinking on the former code, and again for measuring.
pub(super) const STEP: Duration = Duration::from_secs(60);

/// A shrunk failure, and the rate among its shifted variations.
pub(super) struct FixBaseline {
    pub(super) case: Trial,
    pub(super) rate: FailureRate,
}

impl FixBaseline {
    pub(super) fn of(bundle: &Bundle) -> Option<Self> {
        let rate = bundle.variation_rate.filter(|rate| rate.is_valid() && !bundle.is_edited())?;
        Some(FixBaseline { case: Trial { seed: bundle.seed, plan: bundle.plan.clone() }, rate })
    }

    /// Whether the measurement ended before its time did.
    pub(super) fn is_complete(&self) -> bool {
        self.rate.failed >= rate::ENOUGH_FAILURES || self.rate.seeds >= rate::MOST_RUNS
    }

    /// Measures it with the bundle's own files and parameters, if the failure still occurs with those.
    pub(super) fn measured(
        bundle: &Bundle,
        jobs: usize,
        limit: Duration,
        watchdog: Duration,
        console: &mut Console<'_>,
    ) -> Option<Self> {
        scenario_files::stem(&bundle.scenario)?;
        console.note("shrinking and measuring the failure with the files and parameters of its bundle\n");
        let step = STEP.min(limit / 4);
        // The first, large cuts remove most faults, and finer ones would not raise the rate.
        let means =
            ShrinkResources { jobs, limit: Duration::ZERO, overtime: step, measuring: step, watchdog };
        let case = Trial { seed: bundle.seed, plan: bundle.plan.clone() };
        let shrunk = former_scenario(bundle)
            .and_then(|former| shrink_case(former, case, bundle.kind(), means, &mut |_| ()).ok());
        if shrunk.is_none() {
            console.note(
                "note: the code that failed cannot be run any more; next time, run `shrink` before the fix\n",
            );
        }
        FixBaseline::of(&shrunk?.bundle)
    }
}

/// Returns the shrunk bundle that lies beside the one at `path`.
pub(super) fn shrunk_beside(bundle: &Bundle, path: &Path) -> Option<Bundle> {
    let (shrunk, _) =
        Bundle::read_failure(&path.with_file_name(format!("{}-shrunk.repro", path.file_stem()?.display())))
            .ok()?;
    // A campaign of other code may have left that file.
    let origin = |one: &Bundle| {
        (
            one.scenario.clone(),
            one.kind().map(|kind| kind.name),
            one.build.clone(),
            one.inputs.as_ref().map(|inputs| inputs.sources.clone()),
        )
    };
    (origin(&shrunk) == origin(bundle)).then_some(shrunk)
}

/// Loads a cluster file as its bundle has it.
fn former_scenario(bundle: &Bundle) -> Option<&'static dyn Scenario> {
    parameters::without_given(|| scenarios::of_bundle(&[], bundle)).ok()
}

/// Returns the exact kind of a bundle's failure. Earlier releases recorded only which test or judge failed, and then the
/// former code has to show the rest. If that is gone, the result includes all their failures.
pub(super) fn exact_kind(bundle: &Bundle, recorded: FailureKind, watchdog: Duration) -> FailureKind {
    let has_identity = bundle.verdict.as_ref().is_some_and(|verdict| verdict.failure.is_some());
    if has_identity || bundle.build == *BuildIdentity::current() {
        return FailureKind::named(&recorded.invariant, &recorded.name);
    }
    let replayed = || {
        let pool = RunPool::start(former_scenario(bundle)?, 1, watchdog).ok()?;
        let case = Trial { seed: bundle.seed, plan: bundle.plan.clone() };
        let mut outcome = pool.run(&[(case, None)]).ok()?.pop()?.ok()?;
        recorded.select(&mut outcome).then(|| FailureKind::of(&outcome))?
    };
    replayed().unwrap_or(recorded)
}
