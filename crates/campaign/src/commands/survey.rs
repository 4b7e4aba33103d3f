//! The first stage of `explore` for programs: selects their tests, and runs them without faults.

use super::explore::SURVEY_SHARE;
use crate::base::progress::Meter;
use crate::base::text::{Console, count, grouped};
use crate::base::user_error::UserError;
use crate::commands::state::SavedCampaign;
use crate::explain::at_most;
use crate::explore::NumberedSchedules;
use crate::explore::census::Census;
use crate::explore::options::{ExplorationBounds, ExploreArgs};
use crate::explore::requests::tally::{RequestCensus, test_name};
use crate::explore::requests::{RequestSurvey, TOO_LONG, require_request_support};
use crate::run::threads::WorkerThreads;
use seedfast_sim::{Plan, Scenario, SuiteTest};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Instant;

/// The turns that one test may take for each second of `--for`, and in any case. A request takes about two.
const TURNS_PER_SECOND: u64 = 25;
const LEAST_TURNS: u64 = 3_000;
/// Maximum number of lines about a suite of which no test passes.
const FAILURES_SHOWN: usize = 10;

/// Returns the tests that `--test` selects.
fn selected_tests(survey: &RequestSurvey, options: &ExploreArgs) -> Result<Vec<SuiteTest>, UserError> {
    let mut tests = survey.list_tests()?;
    if !tests.is_empty() && (options.from.is_some() || options.until.is_some()) {
        return Err(UserError::new(
            "each test of a suite is explored whole; select with --test, not --from or --until",
        ));
    }
    let selects = |part: &String, test: &SuiteTest| test.name.contains(part) || test.suite == *part;
    if let Some(part) = options.test.iter().find(|part| !tests.iter().any(|test| selects(part, test))) {
        return Err(UserError::new(match tests.first() {
            Some(first) => {
                format!("no test has `{part}` in its name; the names are like `{}`", test_name(first))
            }
            None => format!("{} has no table [suite.NAME]; add one, or omit --test", survey.scenario.name()),
        }));
    }
    tests.retain(|test| options.test.is_empty() || options.test.iter().any(|part| selects(part, test)));
    Ok(tests)
}

/// Runs the tests without faults, and numbers the faults at their requests.
pub(super) fn survey_requests(
    scenario: &'static dyn Scenario,
    plan: Plan,
    bounds: ExplorationBounds,
    options: &ExploreArgs,
    console: &mut Console<'_>,
) -> Result<(Arc<dyn NumberedSchedules>, Census), UserError> {
    let support = require_request_support()?;
    let mut survey = RequestSurvey {
        scenario,
        plan,
        bounds,
        jobs: options.campaign.jobs(),
        threads: WorkerThreads::default(),
        watchdog: options.campaign.watchdog,
        is_shared: options.campaign.shard.is_some(),
        max_turns: None,
    };
    let meter = Meter::new("listing the tests");
    let tests = selected_tests(&survey, options);
    meter.clear();
    let tests = tests?;
    let flags = &options.campaign;
    // All shards, and a resumption, have to number the schedules of the same tests.
    let saved = flags.out.as_deref().filter(|_| flags.resume).map(SavedCampaign::read).transpose()?.flatten();
    let saved = saved.and_then(|saved| saved.explored?.requests);
    let saved_tests = saved.as_ref().map(|saved| saved.tests_run);
    let limit = flags.limit.filter(|_| flags.shard.is_none() && !flags.resume);
    let sample = limit.filter(|_| options.test.is_empty() && tests.len() > 1);
    let sample_turns = sample.map(|limit| limit.as_secs().saturating_mul(TURNS_PER_SECOND).max(LEAST_TURNS));
    survey.max_turns = saved.map_or(sample_turns, |saved| saved.max_turns);
    let all = count(tests.len() as u64, "test");
    let (space, census) = loop {
        let began = Instant::now();
        let mut meter = Meter::new("running the tests without faults");
        let surveyed = support.survey(&survey, tests.clone(), &mut |done, has_requests| {
            let text = format!("without faults: {} of {all}", grouped(done));
            meter.show_text(text, console);
            let share = if has_requests && options.bound > 0 { SURVEY_SHARE } else { 1 };
            let is_late = limit.is_some_and(|limit| began.elapsed() >= limit / share);
            if is_late || saved_tests == Some(done) {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        });
        meter.clear();
        let (space, census) = surveyed?;
        let has_only_long_tests =
            |found: &RequestCensus| found.requests == 0 && found.left_out.values().any(|why| why == TOO_LONG);
        // A few long tests are a better sample than none.
        if survey.max_turns.take().is_none() || !census.requests.as_ref().is_some_and(has_only_long_tests) {
            break (space, census);
        }
    };
    let name = survey.scenario.name();
    let is_cut =
        |found: &&RequestCensus| found.tests_run < found.tests && found.requests == 0 && options.bound > 0;
    if let Some(found) = census.requests.as_ref().filter(is_cut) {
        return Err(UserError::new(format!(
            "--for left time for only {}, of which none passed with a request; allow more, or list their results with --bound 0",
            count(found.tests_run, "test")
        )));
    }
    if let Some(found) = census.requests.as_ref().filter(|found| found.tests > 0 && found.tests_passed == 0) {
        let reasons = found.left_out.iter().map(|(test, why)| format!("{test}: {why}")).collect();
        at_most(reasons, FAILURES_SHOWN).iter().for_each(|line| console.note(&format!("  {line}\n")));
        return Err(UserError::new(format!(
            "no test of {name} that ran passes without faults, so there is nothing to compare; check that the file has the \
             servers and the variables that they need"
        )));
    }
    if census.levels.get(1).is_some_and(|level| level.schedules == 0) {
        return Err(UserError::new(format!(
            "no program of {name} sends a request over TCP while faults can be injected; check that the tests or \
             clients use its servers, and no mocks"
        )));
    }
    Ok((space, census))
}
