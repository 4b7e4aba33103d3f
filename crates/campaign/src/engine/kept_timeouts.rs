//! Regressions of a missing timeout. That was a finding in 0.1.4, and is an item to review now, because a caller may be
//! meant to wait. A user who has kept it has decided that it is a bug.

use super::regressions::{RegressionFailure, RegressionResult};
use crate::base::user_error::UserError;
use crate::run::events;
use crate::run::failure_kind::FailureKind;
use crate::run::trial::Trial;
use crate::store::other_failures::save_failure;
use seedfast_sim::Scenario;
use std::path::Path;
use std::slice;
use std::time::Duration;

/// Repeats a run with a missing timeout without the judge that has made its failure an item, and writes its bundle.
pub(super) fn confirm(
    scenario: &'static dyn Scenario,
    kind: FailureKind,
    trial: &Trial,
    trace_hash: u128,
    path: &Path,
    watchdog: Duration,
) -> Result<RegressionResult, UserError> {
    let bundle = save_failure(scenario, &kind, slice::from_ref(trial), path, watchdog)?;
    let Some(verdict) = bundle.and_then(|bundle| bundle.verdict) else {
        return Ok(RegressionResult::Stale {
            why: "its replay has not shown the missing timeout".to_owned(),
        });
    };
    Ok(RegressionResult::Failed(RegressionFailure {
        kind: kind.name,
        invariant: kind.invariant,
        what: verdict.what.unwrap_or_default(),
        repeats: verdict.trace_hash == events::hash(trace_hash),
        unconfirmed: None,
        bundle: Some(path.to_owned()),
    }))
}
