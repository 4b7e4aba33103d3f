//! The first stage of `explore` for programs: selects their tests, and runs them without faults.

use super::survey::{self, RequestSurvey, TOO_LONG};
use seedfast_campaign::programs::at_most;
use seedfast_campaign::text::{Console, count, grouped};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{
    Census, Meter, NumberedSchedules, RequestCensus, SURVEY_SHARE, SurveyOptions, WorkerThreads, test_name,
};
use seedfast_sim::SuiteTest;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Instant;

/// The turns that one test may take for each second of `--for`, and in any case. A request takes about two.
const TURNS_PER_SECOND: u64 = 25;
const LEAST_TURNS: u64 = 3_000;
/// Maximum number of lines about a suite of which no test passes.
const FAILURES_SHOWN: usize = 10;

/// Returns the tests that `--test` selects.
fn selected_tests(survey: &RequestSurvey, has_window: bool) -> Result<Vec<SuiteTest>, UserError> {
    let mut tests = survey.list_tests()?;
    if !tests.is_empty() && has_window {
        return Err(UserError::new(
            "each test of a suite is explored whole; select with --test, not --from or --until",
        ));
    }
    let parts = &survey.bounds.tests;
    let selects = |part: &String, test: &SuiteTest| test.name.contains(part) || test.suite == *part;
    if let Some(part) = parts.iter().find(|part| !tests.iter().any(|test| selects(part, test))) {
        return Err(UserError::new(match tests.first() {
            Some(first) => {
                format!("no test has `{part}` in its name; the names are like `{}`", test_name(first))
            }
            None => format!("{} has no table [suite.NAME]; add one, or omit --test", survey.scenario.name()),
        }));
    }
    tests.retain(|test| parts.is_empty() || parts.iter().any(|part| selects(part, test)));
    Ok(tests)
}

/// Runs the tests without faults, and numbers the faults at their requests.
pub(crate) fn survey_requests(
    options: SurveyOptions,
    console: &mut Console<'_>,
) -> Result<(Arc<dyn NumberedSchedules>, Census), UserError> {
    let SurveyOptions { scenario, plan, bounds, jobs, watchdog, is_shared, has_window, limit, saved } =
        options;
    let bound = bounds.bound;
    let threads = WorkerThreads::default();
    let mut survey =
        RequestSurvey { scenario, plan, bounds, jobs, threads, watchdog, is_shared, max_turns: None };
    let meter = Meter::new("listing the tests");
    let tests = selected_tests(&survey, has_window);
    meter.clear();
    let tests = tests?;
    let saved_tests = saved.as_ref().map(|saved| saved.tests_run);
    let sample = limit.filter(|_| survey.bounds.tests.is_empty() && tests.len() > 1);
    let sample_turns = sample.map(|limit| limit.as_secs().saturating_mul(TURNS_PER_SECOND).max(LEAST_TURNS));
    survey.max_turns = saved.map_or(sample_turns, |saved| saved.max_turns);
    let all = count(tests.len() as u64, "test");
    let (space, census) = loop {
        let began = Instant::now();
        let mut meter = Meter::new("running the tests without faults");
        let surveyed = survey::run(&survey, tests.clone(), &mut |done, has_requests| {
            let text = format!("without faults: {} of {all}", grouped(done));
            meter.show_text(text, console);
            let share = if has_requests && bound > 0 { SURVEY_SHARE } else { 1 };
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
    let is_cut = |found: &&RequestCensus| found.tests_run < found.tests && found.requests == 0 && bound > 0;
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
    Ok((Arc::new(space), census))
}
