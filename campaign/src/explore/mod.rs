//! The `explore` command: every schedule with up to k deviations from a run without faults.
//!
//! The search is stateless. The trace of a run shows where it can deviate further ([`points`]), which makes the
//! schedules a tree. Its inner nodes are run once to number all schedules ([`space`], [`census`]). These numbers then
//! take the place of seeds in an ordinary campaign, with its workers, shards, saved state and reports, to which
//! [`coverage`] adds what was covered. `docs/simulating/explore.md` describes it for users.

mod arrivals;
pub(crate) mod census;
pub(crate) mod coverage;
pub(crate) mod options;
mod points;
pub(crate) mod space;
#[cfg(test)]
mod tests;
mod volatile;

use crate::commands::FormerName;
use crate::commands::run::{self, RunSettings};
use crate::text::Console;
use crate::user_error::UserError;
use crate::{files, scenarios};
use options::ExploreArgs;
use seedfast_sim::Scenario;
use space::ScheduleSpace;
use std::sync::Arc;
use std::time::Instant;

/// Explores a scenario and returns the exit code and the number of schedules.
pub(crate) fn explore(
    scenarios: &[&'static dyn Scenario],
    options: &ExploreArgs,
    former: FormerName,
    console: &mut Console<'_>,
) -> Result<(u8, u64), UserError> {
    let scenario = scenarios::find(scenarios, &options.scenario)?;
    let (scope, bounds) = options.resolve(scenario)?;
    // Counting can take minutes, so errors in these paths are reported before it.
    options.campaign.out.as_deref().map_or(Ok(()), files::prepare_directory)?;
    options.campaign.ci.begin()?;

    let began = Instant::now();
    let space = Arc::new(ScheduleSpace::new(scenario, scope, bounds));
    let census = census::count(&space, &options.campaign, console)?;
    let mut campaign = options.campaign.over(vec![scenario], 0..census.schedules());
    campaign.limit = campaign.limit.map(|limit| limit.saturating_sub(began.elapsed()));
    let command = format!("explore {} {}", crate::text::shell_word(scenario.name()), census.bounds.flags());
    let settings = RunSettings { campaign, from_base: false, command, explored: Some((space, census)) };
    Ok((run::conduct(&settings, &options.campaign, former, console)?, settings.campaign.span.end))
}
