//! The `explore` command: counts the schedules, and runs them as a campaign.

use crate::base::files;
use crate::base::text::Console;
use crate::base::user_error::UserError;
use crate::commands::run::{self, RunSettings, SeedBase};
use crate::commands::state::SavedCampaign;
use crate::explore::NumberedSchedules;
use crate::explore::census;
use crate::explore::options::{ExplorationBounds, ExploreArgs};
use crate::explore::requests::{SURVEY_SHARE, SurveyOptions, require_request_support};
use crate::explore::space::ScheduleSpace;
use crate::store::regression_directories::RegressionDirectories;
use crate::store::scenarios;
use seedfast_sim::{Plan, Scenario};
use std::sync::Arc;
use std::time::Instant;

/// Explores a scenario and returns the exit code and the number of schedules.
pub(crate) fn explore(
    scenarios: &[&'static dyn Scenario],
    options: &ExploreArgs,
    console: &mut Console<'_>,
) -> Result<(u8, u64), UserError> {
    if crate::base::old_program::named().is_some() {
        return Err(UserError::new("`explore` enumerates no upgrades; use `run` with --upgrade-from"));
    }
    let scenario = scenarios::find(scenarios, &options.scenario)?;
    let (scope, bounds) = options.resolve(scenario)?;
    // Counting can take minutes, so errors in these paths are reported before it.
    options.campaign.out.as_deref().map_or(Ok(()), files::prepare_directory)?;
    options.campaign.ci.begin()?;

    let began = Instant::now();
    let is_of_requests = bounds.is_of_requests();
    let (space, census): (Arc<dyn NumberedSchedules>, _) = match is_of_requests {
        true => require_request_support()?
            .survey(survey_options(scenario, scope.plan.clone(), bounds, options)?, console)?,
        false => {
            let space = Arc::new(ScheduleSpace::new(scenario, scope, bounds));
            let census = census::count(&space, &options.campaign, console)?;
            (space, census)
        }
    };
    let mut campaign = options.campaign.over(vec![scenario], 0..census.schedules());
    campaign.keep_going |= is_of_requests;
    campaign.limit = campaign.limit.map(|limit| {
        // A shard has to run all tests without faults, which must not leave it without time for any fault.
        let counted =
            if is_of_requests { began.elapsed().min(limit / SURVEY_SHARE) } else { began.elapsed() };
        limit.saturating_sub(counted)
    });
    let tries_regressions =
        is_of_requests && !options.no_regressions && options.test.is_empty() && options.bound > 0;
    let command = format!(
        "explore {} {}{}",
        crate::base::parameters::scenario_words(scenario.name()),
        census.bounds.flags(),
        if options.no_regressions { " --no-regressions" } else { "" }
    );
    let settings = RunSettings {
        until_flat: false,
        campaign,
        base: SeedBase::Given,
        regressions: Vec::from_iter(tries_regressions.then(|| RegressionDirectories::of_program(scenario))),
        command,
        explored: Some((space, census)),
    };
    Ok((run::conduct(&settings, &options.campaign, console)?, settings.campaign.span.end))
}

fn survey_options(
    scenario: &'static dyn Scenario,
    plan: Plan,
    bounds: ExplorationBounds,
    options: &ExploreArgs,
) -> Result<SurveyOptions, UserError> {
    let flags = &options.campaign;
    // All shards, and a resumption, have to number the schedules of the same tests.
    let saved = flags.out.as_deref().filter(|_| flags.resume).map(SavedCampaign::read).transpose()?.flatten();
    Ok(SurveyOptions {
        scenario,
        plan,
        bounds,
        jobs: flags.jobs(),
        watchdog: flags.watchdog,
        is_shared: flags.shard.is_some(),
        has_window: options.from.is_some() || options.until.is_some(),
        limit: flags.limit.filter(|_| flags.shard.is_none() && !flags.resume),
        saved: saved.and_then(|saved| saved.explored?.requests),
    })
}
