//! Checks that a replay is reproducible, and explains why it differs from its bundle.

use crate::base::identity::BuildIdentity;
use crate::base::status::StatusEntry;
use crate::base::text::Console;
use crate::base::user_error::UserError;
use crate::base::watchdog::guarded;
use crate::model::Descriptions;
use crate::options::ReplayArgs;
use crate::report;
use crate::run::execute;
use crate::run::replayed::Replayed;
use crate::run::rerun::{self, Difference, Mismatch, Reference, Subject};
use crate::store::bundle::{Bundle, SavedVerdict};
use crate::store::recorded::Comparison;
use crate::store::target::ReplayTarget;
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{Plan, Scenario, World};

/// Number of seeds that a world runs before it counts as warm.
const WARM: u64 = 20;

/// Runs a plan in a new world, and again in one that has run other seeds of the scenario.
fn check(scenario: &'static dyn Scenario, seed: u64, plan: &Plan) -> Result<Option<Mismatch>, UserError> {
    let _step = StatusEntry::step(format!(
        "checking determinism: seed {seed}, {WARM} other seeds, and seed {seed} again"
    ));
    let subject = Subject { scenario, seed, plan };
    let (outcome, bytes) = subject.record(&mut World::new())?;
    let mut warm = World::new();
    for other in (1..=WARM).map(|step| seed.wrapping_add(step)) {
        // A refusal of another seed is no finding about this one.
        let _ = execute::plan(scenario, other)
            .and_then(|plan| Subject { scenario, seed: other, plan: &plan }.run(&mut warm, &mut NoTrace));
    }
    let reference = Reference { bytes: Some(&bytes), hash: outcome.trace_hash };
    let between = "between a run in a new world and one in a world that had run other seeds";
    rerun::compare(&mut warm, subject, reference, between)
}

/// Returns the first event that differs from the run that the bundle recorded; or the reason why it cannot be
/// determined.
fn against_recorded(case: &ReplayTarget, replayed: &Replayed) -> (Option<Difference>, &'static str) {
    let events = case.bundle.as_ref().and_then(|bundle| bundle.events.as_ref());
    let Some(events) = events else { return (None, "the bundle contains no events") };
    let words = Descriptions::of(case.scenario, case.seed, &case.plan);
    match events.compare(&replayed.trace, &words) {
        Comparison::Different(difference) => (Some(*difference), ""),
        Comparison::Same => (None, "the events in the bundle are the same"),
        Comparison::Unreadable(why) => (None, why),
    }
}

/// Explains why the trace differs from the one that the bundle recorded: because of the build, or because the run is
/// not reproducible.
pub(super) fn explain_difference(
    case: &ReplayTarget,
    options: &ReplayArgs,
    verdict: &SavedVerdict,
    differences: &[String],
    replayed: &Replayed,
    console: &mut Console<'_>,
) -> Result<Option<Mismatch>, UserError> {
    let recorded = verdict.invariant.as_deref().unwrap_or("nothing broken");
    let here = replayed.outcome.broken.as_ref().map_or("nothing broken", |b| b.violation.invariant.as_str());
    console.print(&format!(
        "  the bundle   recorded another trace: {} ({recorded}); here: {here}\n",
        verdict.trace_hash
    ))?;
    if let Some(mismatch) = check_in_time(case, options)? {
        return Ok(Some(mismatch));
    }
    let (difference, why_unknown) = against_recorded(case, replayed);
    if differences.is_empty() {
        let between =
            format!("between the run that the bundle recorded (trace {}) and this one", verdict.trace_hash);
        return Ok(Some(Mismatch { scenario: case.scenario.name(), seed: case.seed, between, difference }));
    }
    let shown = difference.map_or_else(
        || format!("  the first event that differs is unknown: {why_unknown}\n"),
        |difference| report::difference(&difference, console.paint()),
    );
    let release = case.bundle.as_ref().and_then(Bundle::other_release);
    let is_same_build = |bundle: &Bundle| BuildIdentity::current().differences(&bundle.build).is_empty();
    if release.is_none() && case.bundle.as_ref().is_some_and(is_same_build) {
        let files = differences.join("\n    ");
        console.print(&format!(
            "\n{shown}\n  this run is reproducible, so the difference comes from:\n    {files}\n"
        ))?;
        return Ok(None);
    }
    console.print(&format!(
            "\n{shown}\n  this build is reproducible, so the difference comes from the build\n  to replay the failure, check out the code that recorded it; to check a fix, use `fixed`\n"
        ),
    )?;
    if let Some(release) = release {
        let is_new_failure = verdict.invariant.is_none() && replayed.outcome.broken.is_some();
        let judge =
            if is_new_failure { format!(", which may lack the judge `{here}`") } else { String::new() };
        console.print(&format!(
            "  written by   release {release}{judge}; only that release repeats its run exactly\n"
        ))?;
    }
    if let Some(checkout) = case.bundle.as_ref().and_then(|bundle| bundle.build.checkout()) {
        console.print(&format!("  it was       {checkout}\n"))?;
    }
    Ok(None)
}

/// Checks under the watchdog that a run is reproducible.
pub(super) fn check_in_time(
    case: &ReplayTarget,
    options: &ReplayArgs,
) -> Result<Option<Mismatch>, UserError> {
    let (scenario, seed, plan) = (case.scenario, case.seed, case.plan.clone());
    guarded(options.watchdog * 4, move || check(scenario, seed, &plan))?
        .ok_or_else(|| UserError::new("the check took too long; use a longer --watchdog"))?
}
