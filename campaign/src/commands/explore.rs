//! The `explore` command: counts the schedules, and runs them as a campaign.

use crate::base::files;
use crate::base::text::Console;
use crate::base::user_error::UserError;
use crate::commands::run::{self, RunSettings, SeedBase};
use crate::explore::census;
use crate::explore::options::ExploreArgs;
use crate::explore::space::ScheduleSpace;
use crate::report::json::FormerName;
use crate::store::scenarios;
use seedfast_sim::Scenario;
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
    let command = format!(
        "explore {} {}",
        crate::base::parameters::scenario_words(scenario.name()),
        census.bounds.flags()
    );
    let settings = RunSettings {
        campaign,
        base: SeedBase::Given,
        regressions: Vec::new(),
        command,
        explored: Some((space, census)),
    };
    Ok((run::conduct(&settings, &options.campaign, former, console)?, settings.campaign.span.end))
}
