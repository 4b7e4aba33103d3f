//! The `shrink` command.

use crate::base::text::Console;
use crate::base::user_error::UserError;
use crate::base::{files, interrupt};
use crate::options::commands::{DEFAULT_DIRECTORY, Shrink};
use crate::run::pool::processors;
use crate::run::trial::Trial;
use crate::shrink::{ShrinkError, ShrinkResources, pace, rate, regression};
use crate::store::other_failures::SavedFailure;
use crate::store::{scenario_files, target};
use seedfast_sim::Scenario;
use std::fmt::Write as _;
use std::path::Path;

/// Shrinks a case and returns the exit code: 0 once the small bundle is written.
pub(crate) fn shrink(
    scenarios: &[&'static dyn Scenario],
    options: &Shrink,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    let case = target::find(scenarios, &options.what, options.seed.as_deref(), "shrink")?;
    if options.test && scenario_files::read_for(case.scenario).is_some() {
        return Err(UserError::new(
            "--test prints a test in Rust, which cannot run a cluster file; `keep BUNDLE` makes it a regression",
        ));
    }
    if options.script && scenario_files::read_for(case.scenario).is_none() {
        return Err(UserError::new(
            "--script prints a part of a cluster file; for a scenario in Rust, use --test",
        ));
    }
    if let Some(bundle) = &case.bundle {
        target::warn(case.scenario, bundle, console);
        target::warn_of_stand_ins(case.scenario, console);
    }
    let means = ShrinkResources {
        jobs: options.jobs.map_or_else(processors, usize::from),
        limit: options.limit,
        overtime: std::time::Duration::ZERO,
        measuring: options.limit.min(rate::LIMIT),
        watchdog: options.watchdog,
    };
    let (scenario, seed) = (case.scenario, case.seed);
    let place = |name: String| match &options.out {
        Some(path) => Ok(path.clone()),
        None => {
            let directory = Path::new(DEFAULT_DIRECTORY);
            files::prepare_directory(directory).map(|()| directory.join(name))
        }
    };
    let original = Trial { seed, plan: case.plan.clone() };
    let result = pace::shrink_attended(scenario, &original, case.kind(), means, console);
    let name = scenario.name();
    let mut shrunk = match result {
        Ok(shrunk) => shrunk,
        Err(ShrinkError::UserError(problem)) => return Err(problem),
        Err(ShrinkError::Interrupted(best)) => {
            let signal = interrupt::received().expect("only a signal interrupts a search");
            let result = match best {
                Some(mut best) => {
                    let path = best.save_partly_shrunk(seed, case.bundle.as_ref(), &place)?;
                    format!("the simplest case so far is {}", path.display())
                }
                None => "no simpler case was found yet".to_owned(),
            };
            console.note(&format!("INTERRUPTED  by {}; {result}\n", signal.name));
            return Ok(signal.exit_code);
        }
        Err(ShrinkError::Held) => {
            return Err(UserError::new(format!(
                "seed {seed} of scenario `{name}` breaks nothing here, so there is nothing to shrink"
            )));
        }
        Err(ShrinkError::Differs) => {
            console.note(&format!(
                "two runs of seed {seed} of scenario `{name}` differed, so it cannot be shrunk; `replay --check` names \
                 the first event that differs\n"
            ));
            return Ok(3);
        }
    };
    if let Some(bundle) = &case.bundle {
        shrunk.inherit_rate(bundle);
        shrunk.measure_relatives(scenario, means);
    }
    let path = place(shrunk.file_name())?;
    shrunk.write(&path)?;
    let others = shrunk.save_others(scenario, path.parent().unwrap_or(&path), options.watchdog)?;
    let executor = scenario.executor().filter(|_| options.script);
    let script = executor.and_then(|executor| executor.script(shrunk.case.seed, &shrunk.case.plan));
    if options.json {
        let mut json = shrunk.json(&path)?;
        json["other_kinds"] = serde_json::json!(others);
        if let Some(script) = script {
            json["script"] = script.into();
        }
        console.print_json(&format!("{json}\n"))?;
    } else {
        let mut text = shrunk.summary(Some(&path), console.paint());
        text.extend(others.iter().map(SavedFailure::line));
        if options.test {
            let _ = write!(text, "\n{}", regression::test(&shrunk)?);
        }
        if let Some(script) = script {
            let _ = write!(text, "\n{script}");
        }
        console.print(&text)?;
    }
    Ok(0)
}
