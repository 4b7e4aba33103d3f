//! The verdict on a directed test. It comes from a run of the plan that the test has written, as that of a replay does.

use super::{captured, check, directory};
use crate::base::text::{Paint, shell_path};
use crate::base::user_error::UserError;
use crate::base::{files, parameters};
use crate::commands::replay;
use crate::model::{Descriptions, records};
use crate::options::{ReplayArgs, Show};
use crate::report;
use crate::run::replayed::{self, ReplayExports};
use crate::run::rerun::difference_at;
use crate::show;
use crate::store::bundle::Bundle;
use crate::store::scenarios;
use crate::store::target::ReplayTarget;
use seedfast_harness::inert;
use seedfast_sim::{LiveRecord, Scenario};
use std::collections::BTreeMap;

/// Returns the name of a scenario with these values of `--set`.
pub fn name_with_settings(name: &str, values: &BTreeMap<&str, &str>) -> String {
    parameters::join(name, values)
}

/// Runs the plan of a directed test. If it fails, this writes its bundle and its picture, and returns the report.
/// `name` is that of the scenario [with its settings](name_with_settings).
pub fn judge_directed(
    scenario: Box<dyn Scenario>,
    name: &str,
    seed: u64,
    live: LiveRecord,
) -> Result<(), String> {
    match check(scenario).directed_failure(name, seed, live) {
        Ok(None) => Ok(()),
        Ok(Some(report)) => Err(format!("\n\n{}", inert::text(&report))),
        Err(problem) => Err(problem.to_string()),
    }
}

impl super::Check {
    fn directed_failure(&self, name: &str, seed: u64, live: LiveRecord) -> Result<Option<String>, UserError> {
        let scenario = scenarios::find(&[self.scenario], name)?;
        let case = ReplayTarget { scenario, seed, plan: live.plan, bundle: None };
        let exports = ReplayExports { max_trace_bytes: usize::MAX, ..ReplayExports::default() };
        let run = replayed::run(case.scenario, seed, &case.plan, exports, None)?;
        if let Some(report) = mismatch(&case, &live.trace, &run.trace) {
            return Ok(Some(report));
        }
        if run.outcome.broken.is_none() {
            return Ok(None);
        }
        let options = ReplayArgs { watchdog: self.watchdog, ..ReplayArgs::default() };
        let report = replay::summary(&case, &options, &run, None, Paint(false));
        let bundle = Bundle::of(case.scenario, seed, case.plan, &run.outcome)?.with_events(&run.trace);
        let files =
            self.save_directed(&bundle).unwrap_or_else(|problem| format!("  no bundle    {problem}\n"));
        Ok(Some(report + &files))
    }

    /// Returns the lines that name the files.
    fn save_directed(&self, bundle: &Bundle) -> Result<String, UserError> {
        let directory = directory(&self.name());
        files::prepare_directory(&directory)?;
        let path = directory.join(bundle.file_name());
        files::write(&path, bundle.text_titled("A directed test", &bundle.file_name())?.as_bytes())?;
        let mut lines = format!("  its bundle   {}\n", shell_path(&path));
        let picture = path.with_extension("html");
        let what = path.display().to_string();
        let options = Show { what, out: Some(picture.clone()), watchdog: self.watchdog, ..Show::default() };
        lines += &match captured(|console| show::show(&[self.scenario], &options, console)) {
            Ok(_) => format!("  its picture  {}\n", shell_path(&picture)),
            Err(problem) => format!("  no picture   {problem}\n"),
        };
        Ok(lines + "  every event  pass `replay BUNDLE --verbose` to the protocol's program\n")
    }
}

/// Returns a report unless the replay begins with the events that the test has seen.
fn mismatch(case: &ReplayTarget, live: &[u8], replayed: &[u8]) -> Option<String> {
    // The headers differ, because the test could not state its end in advance.
    let first = records(live).next()?.offset as usize;
    let offset = (first..live.len()).find(|offset| live.get(*offset) != replayed.get(*offset))?;
    let words = Descriptions::of(case.scenario, case.seed, &case.plan);
    let difference = difference_at(offset as u64, live, replayed, &words);
    Some(format!(
        "NOT THE SAME  {}: the directed test and its replay differed\n\n{}\n{}",
        case.scenario.name(),
        report::difference(&difference, Paint(false)),
        report::suspects(difference.origin)
    ))
}
