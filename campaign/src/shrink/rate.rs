//! Measures how many variations of a shrunk failure fail, while its bug is still there. `fixed` runs the same ones.

use super::lab::TrialRunner;
use crate::base::user_error::UserError;
use crate::run::trial::Trial;
use crate::run::variation;
use crate::store::bundle::FailureRate;
use seedfast_sim::Scenario;
use std::time::{Duration, Instant};

/// With this many failures, measuring a rate and ruling it out with 99 % confidence take the fewest runs together.
pub(crate) const ENOUGH_FAILURES: u64 = 5;
pub(crate) const MOST_RUNS: u64 = 300;
/// Maximum time for measuring after a case was shrunk.
pub(crate) const LIMIT: Duration = Duration::from_secs(30);

/// Returns the rate among the [shifted](variation::shifted) variations of a case; `None` if none failed in the time.
pub(super) fn measure(
    lab: &mut TrialRunner,
    scenario: &dyn Scenario,
    case: &Trial,
    limit: Duration,
) -> Result<Option<FailureRate>, UserError> {
    lab.deadline = Some(Instant::now() + limit);
    lab.is_late = false;
    let before = lab.looked_at;
    let mut failed = 0;
    while failed < ENOUGH_FAILURES {
        let mut rest = (lab.looked_at - before..MOST_RUNS)
            .map_while(|number| variation::shifted(scenario, case, number));
        if lab.first(&mut rest, &mut |_| ())?.is_none() {
            break;
        }
        failed += 1;
    }
    Ok((failed > 0).then_some(FailureRate { failed, seeds: lab.looked_at - before }))
}
