//! The `keep` command: turns the bundles of failures into regressions.

use super::reliability;
use crate::base::parameters;
use crate::base::text::Console;
use crate::base::user_error::UserError;
use crate::run::trial::Trial;
use crate::store::bundle::Bundle;
use crate::store::regression::{self, Regression, RegressionSearch};
use crate::store::{scenario_files, scenarios};
use seedfast_sim::Scenario;
use std::path::{Path, PathBuf};

/// Writes a regression for each bundle, and returns the exit code. A test has its `own` directory of them.
pub(crate) fn keep(
    scenarios: &[&'static dyn Scenario],
    bundles: &[PathBuf],
    own: Option<&Path>,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    for path in bundles {
        let (bundle, kind) = Bundle::read_failure(path)?;
        bundle.check_old_program("keep", path)?;
        let (file, _) = parameters::split(&bundle.scenario);
        if scenario_files::stem(file).is_some() && !Path::new(file).is_file() {
            return Err(UserError::new(format!(
                "there is no {file}, beside which the regression belongs; run `keep` in the directory in which `run` ran"
            )));
        }
        // The plan is for the nodes of the former cluster, whose programs may be gone by now.
        let scenario = scenarios::of_bundle(scenarios, &bundle)
            .or_else(|_| scenarios::find(scenarios, &bundle.scenario))?;
        let directory = own.map_or_else(|| regression::directory_of(scenario.name()), Path::to_owned);
        let case = Trial { seed: bundle.seed, plan: bundle.plan.clone() };
        let mut regression = Regression::new(scenario, kind.name.clone(), case);
        let mut account = String::new();
        if let Some(relatives) = bundle.relatives(scenario) {
            let runs;
            (runs, account) = reliability::plan_search(&relatives, &bundle, &kind, console);
            regression.set_search(RegressionSearch { unshrunk: relatives.unshrunk, runs });
        }
        let written = regression.write(&directory)?;
        console.print(&format!(
            "{}  {kind}\n{account}  commit it    {}\n",
            console.paint().good("KEPT"),
            written.display()
        ))?;
        if let Some(flags) = regression.flags() {
            console.print(&format!("  run needs    {flags}, whose values are not stored\n"))?;
        }
    }
    Ok(0)
}
