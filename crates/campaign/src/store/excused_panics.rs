//! Keeps the runs of clusters in files that were written when fewer panics failed a seed.
//!
//! Up to release 0.1.7, an exception that reported a server's failed assertion was only a warning. That release also
//! excused a panic while a peer was silent. No such error ended a stored run before its failure, so none may do so now.

use super::bundle::SavedVerdict;
use crate::run::failure_kind::is_panic_kind;
use seedfast_harness::sampler::MILLI;
use seedfast_sim::{Nanos, Plan, PlanKey};

/// A time that no run reaches, and that TOML can store.
const FOREVER: Nanos = 1 << 60;
/// A slow node reports a panic at the end of its turn. Drawn turns take up to 5 ms.
const LONGEST_TURN: Nanos = 20 * MILLI;

/// Lets the run of an earlier bundle continue after the panics that precede its verdict.
pub(super) fn tolerate_in_bundle(plan: &mut Plan, verdict: &SavedVerdict) {
    let is_panic = verdict.invariant.as_deref().is_some_and(is_panic_kind);
    let until = if is_panic { verdict.at.unwrap_or_default().saturating_sub(LONGEST_TURN) } else { FOREVER };
    tolerate(plan, until);
}

/// Does the same for a regression, unless it has to find a panic. Edits of the program move that to any time.
pub(super) fn tolerate_in_regression(plan: &mut Plan, kind: &str, is_of_earlier_release: bool) {
    if is_panic_kind(kind) {
        plan.remove(&PlanKey::ToleratesPanicsUntil);
    } else if is_of_earlier_release {
        tolerate(plan, FOREVER);
    }
}

fn tolerate(plan: &mut Plan, until: Nanos) {
    let is_of_cluster = plan.has(&PlanKey::RestartMillis);
    if is_of_cluster {
        plan.set(PlanKey::ToleratesPanicsUntil, until);
    }
}
