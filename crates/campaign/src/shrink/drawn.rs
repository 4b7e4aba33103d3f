//! Faults that an executor draws during a run, such as thread switches. They are shrunk once the schedule lists them.

use super::case::Trial;
use crate::base::user_error::UserError;
pub(crate) use crate::explain::faults::is_placed;
use seedfast_sim::Scenario;

/// Maximum number of such faults that are removed one by one. A case with more goes on drawing them.
pub(super) const MOST: usize = 256;

/// Returns the same run as a case that lists its drawn faults, each with its description; `None` if it has none.
pub(crate) fn listed(scenario: &dyn Scenario, case: &Trial) -> Result<Option<Trial>, UserError> {
    let Some(executor) = scenario.executor() else { return Ok(None) };
    let plan = executor.list_drawn_faults(case.seed, &case.plan).map_err(UserError::new)?;
    Ok(plan.map(|plan| Trial { seed: case.seed, plan }))
}
