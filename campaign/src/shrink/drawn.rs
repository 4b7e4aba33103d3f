//! Faults that an executor draws during a run, such as thread switches. They are shrunk once the schedule lists them.

use super::case::{Trial, changed};
use crate::user_error::UserError;
use seedfast_sim::{Fault, Plan, Scenario, Timed};

/// Maximum number of such faults that are tried alone, or removed one by one.
pub(super) const MOST: usize = 256;

/// Returns the same run as a case that lists its drawn faults, each with its description; `None` if it has none.
pub(super) fn listed(scenario: &dyn Scenario, case: &Trial) -> Result<Option<Trial>, UserError> {
    let Some(executor) = scenario.executor() else { return Ok(None) };
    let plan = executor.list_drawn_faults(case.seed, &case.plan).map_err(UserError::new)?;
    Ok(plan.map(|plan| Trial { seed: case.seed, plan }))
}

/// Returns the description of a fault, if it is one of these.
pub(super) fn description(timed: &Timed) -> Option<&str> {
    let Timed { at: 0, fault: Fault::Control { command, .. } } = timed else { return None };
    command.split_once(" # ").map(|(_, description)| description)
}

/// Returns the plans that keep only the last one, two, four and so on, and then those that keep any single one.
///
/// Removing an early switch changes all that follows, so most subsets fail to reproduce. But a race usually needs one
/// switch, shortly before the failure.
pub(super) fn few(plan: &Plan) -> Vec<Plan> {
    let (drawn, others): (Vec<_>, _) =
        plan.schedule.faults.iter().cloned().partition(|timed| description(timed).is_some());
    let without = changed(plan, |plan| plan.schedule.faults = others);
    let counts = (0..).map(|power| 1 << power).take_while(|count| *count < drawn.len());
    let kept = counts.map(|count| &drawn[drawn.len() - count..]).chain(drawn.rchunks(1).take(MOST));
    kept.map(|kept| changed(&without, |plan| plan.schedule.faults.extend_from_slice(kept))).collect()
}
