//! Lists scenarios and finds them by name.

use crate::base::identity;
use crate::base::old_program::{self, UPGRADE_FROM};
use crate::base::text::{Console, nearest};
use crate::base::user_error::UserError;
use crate::base::{names, parameters, seeds};
use crate::store::bundle::{Bundle, ScenarioInputs};
use crate::store::scenario_files;
use seedfast_sim::Scenario;
use serde_json::json;
use std::fmt::Write as _;

/// Fails if two scenarios have the same name, because a command that replays a seed could mean either.
///
/// # Errors
/// If there is such a pair; the error contains the name.
pub(crate) fn distinct(scenarios: &[&'static dyn Scenario]) -> Result<(), UserError> {
    for (index, scenario) in scenarios.iter().enumerate() {
        let name = scenario.name();
        if scenarios[..index].iter().any(|earlier| earlier.name() == name) {
            return Err(UserError::new(format!(
                "two scenarios of this program are called `{name}`; rename one of them"
            )));
        }
    }
    Ok(())
}

/// Returns the scenario with this name, or the one that the file of this name describes.
///
/// # Errors
/// If there is no scenario with this name; the error suggests the nearest one.
pub(crate) fn find(
    scenarios: &[&'static dyn Scenario],
    name: &str,
) -> Result<&'static dyn Scenario, UserError> {
    find_with(scenarios, name, None)
}

/// Returns the scenario of a bundle. If a file described it, the bundle's copy of that file applies.
pub(crate) fn of_bundle(
    scenarios: &[&'static dyn Scenario],
    bundle: &Bundle,
) -> Result<&'static dyn Scenario, UserError> {
    find_with(scenarios, &bundle.scenario, bundle.inputs.as_ref())
}

fn find_with(
    scenarios: &[&'static dyn Scenario],
    name: &str,
    saved: Option<&ScenarioInputs>,
) -> Result<&'static dyn Scenario, UserError> {
    let found = scenarios.iter().copied().find(|scenario| scenario.name() == parameters::split(name).0);
    if found.is_none() && scenario_files::stem(name).is_some() {
        if old_program::named().is_some() {
            return Err(only_protocols());
        }
        return scenario_files::load(&parameters::with_given(name), saved);
    }
    let found = found.ok_or_else(|| {
        if std::path::Path::new(name).is_file() {
            return UserError::new(format!(
                "there is no scenario `{name}`; the name of a cluster file ends in .toml"
            ));
        }
        let suggestion = match nearest(name, scenarios.iter().map(|scenario| scenario.name())) {
            Some(near) => format!("did you mean `{near}`? "),
            None if seeds::seed(name).is_ok() => {
                format!("did you mean `run --seeds {name}` or `replay SCENARIO {name}`? ")
            }
            None => String::new(),
        };
        let list = identity::invocation();
        UserError::new(format!(
            "there is no scenario `{name}`; {suggestion}`{list} scenarios` lists all of them"
        ))
    })?;
    with_parameters(found, name)
}

/// Returns a scenario of this program with the values in `name`, and those of the command line.
fn with_parameters(scenario: &'static dyn Scenario, name: &str) -> Result<&'static dyn Scenario, UserError> {
    let name = parameters::with_given(name);
    if name == scenario.name() {
        return Ok(scenario);
    }
    parameters::refuse_redacted(&name)?;
    let name = names::kept(&name);
    let old = old_program::named();
    let (_, mut values) = parameters::split(name);
    if let Some(value) = values.get_mut(UPGRADE_FROM) {
        let unnamed =
            || UserError::new(format!("`{name}` needs its old program; name it with {UPGRADE_FROM}"));
        *value = &old.as_ref().ok_or_else(unnamed)?.path;
    }
    let unsupported = || match old {
        Some(_) => only_protocols(),
        None => {
            UserError::new("only a cluster file or a `Protocol` has parameters; name one, or leave out --set")
        }
    };
    let changed = scenario.with_parameters(name, &values).ok_or_else(unsupported)?;
    Ok(Box::leak(changed.map_err(UserError::new)?))
}

fn only_protocols() -> UserError {
    UserError::new(format!("only a `Protocol` can run beside an old program; leave out {UPGRADE_FROM}"))
}

/// Returns the scenarios that run unless others are named. With `--set`, they are those that take its values.
pub(crate) fn by_default(
    scenarios: &[&'static dyn Scenario],
) -> Result<Vec<&'static dyn Scenario>, UserError> {
    let usual = scenarios.iter().filter(|scenario| scenario.planted().is_none());
    let mut found: Vec<_> = usual.map(|scenario| with_parameters(*scenario, scenario.name())).collect();
    // The old program is an earlier build of the first scenario, so the others must not hide its refusal of that.
    let candidates = if old_program::named().is_some() { 1 } else { found.len() };
    if found.iter().take(candidates).any(Result::is_ok) {
        found.retain(Result::is_ok);
    }
    found.into_iter().collect()
}

/// Runs the `scenarios` command.
pub(crate) fn list(
    scenarios: &[&'static dyn Scenario],
    json: bool,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    let paint = console.paint();
    let text = if json {
        let list: Vec<_> = scenarios
            .iter()
            .map(|s| json!({ "name": s.name(), "about": s.about(), "planted": s.planted() }))
            .collect();
        format!("{}\n", json!({ "scenarios": list }))
    } else {
        let width = scenarios.iter().map(|scenario| scenario.name().len()).max().unwrap_or(0);
        let mut text = String::new();
        for scenario in scenarios {
            let name = format!("{:width$}", scenario.name());
            let _ = writeln!(text, "  {}  {}", paint.bold(&name), scenario.about());
            if let Some(bug) = scenario.planted() {
                let _ = writeln!(text, "  {:width$}  {}", "", paint.dim(&format!("planted bug: {bug}")));
            }
        }
        text
    };
    if json { console.print_json(&text) } else { console.print(&text) }?;
    Ok(0)
}
