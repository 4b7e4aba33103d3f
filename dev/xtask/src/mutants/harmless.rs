//! `cargo xtask harmless`: checks that no judge objects to the retunings in `dev/components/harmless.toml`.

use super::list::{self, HARMLESS};
use super::search::{MutantResult, MutantSearch};
use crate::{TaskResult, cannot, failed};

#[derive(clap::Args)]
pub(crate) struct HarmlessArgs {
    /// Ids of changes [default: all]
    #[arg(value_name = "ID", default_value = HARMLESS, hide_default_value = true)]
    names: Vec<String>,
    /// Seeds of the default mix for each change
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = crate::positive())]
    seeds: u64,
    /// Workers of each campaign
    #[arg(long, value_name = "J")]
    jobs: Option<String>,
}

/// Runs the default mix with each of the named changes, or with each of all.
pub(crate) fn run(args: &HarmlessArgs) -> TaskResult {
    let all = list::read()?;
    let changes = list::choose(&all, &args.names)?;
    if let Some(bug) = changes.iter().find(|change| change.list != HARMLESS) {
        return cannot(format!("`{}` is a bug: run it with `cargo xtask mutants`", bug.id));
    }
    let mut search = MutantSearch::new(&all, args.seeds, args.jobs.as_deref())?;
    let mut wrong = Vec::new();
    for change in &changes {
        let objection = objection(&search.mutant(change)?);
        println!("{:32} {}", change.id, objection.as_deref().unwrap_or("passes, with other traces"));
        wrong.extend(objection.map(|_| change.id.as_str()));
    }
    println!("{} of {} changes pass {} seeds each", changes.len() - wrong.len(), changes.len(), args.seeds);
    if wrong.is_empty() { Ok(()) } else { failed(format!("not shown to be harmless: {}", wrong.join(", "))) }
}

/// Returns why a campaign does not show that the judges tolerate its change.
fn objection(found: &MutantResult) -> Option<String> {
    match (found.by(), found.changes_traces) {
        (Some(by), _) => {
            let seed = by.seed.map_or_else(String::new, |seed| seed.to_string());
            Some(format!("FAILS: {} in {} {seed}", by.invariant, by.scenario))
        }
        (None, Some(true)) => None,
        (None, Some(false)) => Some("PROVES NOTHING: it changes no trace".to_owned()),
        (None, None) => Some("PROVES NOTHING: it or the original did not finish all seeds".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::search::{CampaignResult, CaughtBy};
    use super::*;

    #[test]
    fn a_change_has_to_pass_and_to_change_a_trace() {
        let passes = |by, changes_traces| {
            let mix = CampaignResult { by, ..CampaignResult::default() };
            objection(&MutantResult { mix, own: None, changes_traces }).is_none()
        };
        assert_eq!(
            [Some(true), Some(false), None].map(|differs| passes(None, differs)),
            [true, false, false]
        );
        assert!(!passes(
            Some(CaughtBy { scenario: "a".into(), seed: None, invariant: "I43".into() }),
            Some(true)
        ));
    }
}
