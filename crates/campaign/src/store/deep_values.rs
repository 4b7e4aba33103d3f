//! Keeps the runs of files that were written when every typed process had the limit and the stack of `deep_values`.
//!
//! That was so up to release 0.1.7, whose files do not say it.

use super::caught_panics::is_of_protocol;
use seedfast_sim::{Plan, PlanKey};

/// Amends the plan of a bundle of format 8 or earlier, if it is that of a protocol or of a `ProcessCluster`.
pub(super) fn keep_in_bundle(plan: &mut Plan) {
    if is_of_protocol(plan) || plan.has(&PlanKey::OwnDiskDraws) {
        plan.set(PlanKey::DeepValues, 0);
    }
}

/// Does the same for a regression. Its format does not show the release, but every later plan of a protocol names variants.
pub(super) fn keep_in_regression(plan: &mut Plan) {
    if is_of_protocol(plan) && !plan.has(&PlanKey::NamesVariants) {
        plan.set(PlanKey::DeepValues, 0);
    }
}
