//! Keeps the verdicts of files that were written when a caught panic did not fail the seed of a protocol.
//!
//! Up to release 0.1.7, that check was optional. Without a setting that tolerates such panics, the run of a file could now
//! end at one, before the failure that it records.

use super::bundle::SavedVerdict;
use seedfast_sim::{Plan, PlanKey};

/// What the verdicts of 0.1.7 say of a caught panic.
const CAUGHT_REMARK: &str = "the node has caught this panic";

pub(super) fn is_of_protocol(plan: &Plan) -> bool {
    plan.has(&PlanKey::LogCheckpointInterval) || plan.has(&PlanKey::Directed)
}

/// Whether a protocol may have drawn this plan without the check. One with the check also required readiness.
pub(super) fn predates_check(plan: &Plan) -> bool {
    is_of_protocol(plan) && !plan.has(&PlanKey::EndsReady)
}

/// Whether a bundle of format 8 or earlier may have run past a caught panic. The plan of an exploration never requires
/// readiness, so only the verdict shows that it had the check.
pub(super) fn may_have_tolerated(plan: &Plan, verdict: Option<&SavedVerdict>) -> bool {
    let Some(verdict) = verdict else { return false };
    let is_caught_panic = verdict.what.as_ref().is_some_and(|what| what.contains(CAUGHT_REMARK));
    predates_check(plan) && !is_caught_panic
}

/// Lets the run of a plan continue after a caught panic.
pub(super) fn tolerate(plan: &mut Plan) {
    plan.set(PlanKey::AllowsCaughtPanics, 0);
}
