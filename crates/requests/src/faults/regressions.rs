//! Tries the regression of a finding against the current code.

use super::again::{FindingSchedules, JudgedSchedule};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{
    FailureKind, ITEM_MARK, KnownTally, RepeatedFinding, StoredFinding, is_interrupted, known_exit,
    review_items,
};
use seedfast_sim::{FailureName, FailureRule, PlanKey, RequestDeviation, Scenario, SuiteTest};
use std::ops::ControlFlow;

/// Tries the fault of a finding at each request of its test that has the same shape, or at all if none has.
pub(crate) fn repeat(finding: &StoredFinding<'_>, kept: &str) -> Result<RepeatedFinding, UserError> {
    let StoredFinding { scenario, seed, plan, deviation, jobs, watchdog } = *finding;
    let tests = SuiteTest::selected_by(plan);
    // Any finding fails it, so it takes the kinds that `explore` reports today, and that known lines have.
    let mut deviation = deviation.clone();
    deviation.label.set_lasting("", "");
    deviation.label.groups_exits = true;
    let again = FindingSchedules::prepare(scenario, seed, &deviation, tests, jobs, watchdog)?;
    let Some(again) = again.filter(|again| again.nearest() > 0 && !again.lacks_own_test(plan)) else {
        let why = "its test no longer exists, does not pass without faults, or sends no request".to_owned();
        return Ok(RepeatedFinding::Stale(why));
    };
    let known = KnownTally::of(scenario);
    let mut seen = Vec::new();
    let mut failed = None;
    let lacks_repeats = plan.has(&PlanKey::TestRepeats) && !again.checks_recovery();
    let mut doubt = lacks_repeats.then(|| "its test no longer passes twice".to_owned());
    again.run(again.nearest(), &mut |run| {
        if let Some(item) = &run.remainder {
            doubt = Some(format!("its result is to review: {item}"));
        }
        let kinds = kinds_at_request(scenario, &run);
        let new = known.first_new(&kinds).cloned().or_else(|| kept_timeout(kept, &run, &known));
        failed = new.map(|kind| (kind, run));
        seen.extend(kinds.into_iter().map(|kind| kind.name));
        if failed.is_some() || is_interrupted() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    Ok(match failed {
        Some((kind, run)) => RepeatedFinding::Failed(kind, Box::new((run.trial, run.outcome))),
        None => doubt.map_or(RepeatedFinding::Absent(seen), RepeatedFinding::Stale),
    })
}

/// Returns the kinds of a schedule as `explore` reports them: an exit that is known by its request is not grouped.
fn kinds_at_request(scenario: &dyn Scenario, run: &JudgedSchedule) -> Vec<FailureKind> {
    let deviation = RequestDeviation::of_plan(&run.trial.plan);
    let kinds = run.outcome.failures.iter().map(|failure| {
        let identity = &failure.identity;
        let cause = deviation.as_ref().filter(|_| identity.rule == FailureRule::FaultAtRequest);
        let known = cause.and_then(|cause| known_exit(scenario, identity.invariant.as_str(), cause));
        known.unwrap_or_else(|| FailureKind::of_identity(identity))
    });
    kinds.collect()
}

/// Returns the kind that was `kept`, if it is a missing timeout that a run has again and that is not known.
///
/// That was a finding in 0.1.4, and is an item to review now. A user who has kept it has decided that it is a bug.
fn kept_timeout(kept: &str, run: &JudgedSchedule, known: &KnownTally) -> Option<FailureKind> {
    let (suite, _) = kept.split_once(&format!(" ({})", FailureRule::NoTimeout))?;
    review_items(&run.outcome.evidence)
        .any(|(item, _)| item.name.split(ITEM_MARK).next() == Some(kept) && known.reason(&item).is_none())
        .then(|| FailureKind::named(FailureName::user(suite), kept))
}
