//! `cargo xtask bugs`: checks that each mutant with an `expect` is detected in its scenario, by the expected invariant.

use super::SEEDS;
use super::list::{self, Mutant, PlantedBug};
use super::search::{MutantSearch, RangeResults};
use crate::campaign::Flavour;
use crate::{TaskResult, cannot, failed};
use serde_json::json;

/// Number of disjoint ranges of seeds that are searched.
const RANGES: u64 = 5;
/// The flavours that are measured, each with its value of `--contracts`.
const FLAVOURS: [(Flavour, &str); 2] = [(Flavour::USUAL, "on"), (Flavour::PRODUCTION, "off")];

#[derive(clap::Args)]
pub(crate) struct BugsArgs {
    /// Names, lists or sources of planted bugs [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Print one JSON object for each bug
    #[arg(long)]
    json: bool,
    /// Seeds of each range. A bug that takes more, in the median, is missed
    #[arg(long, value_name = "N", default_value_t = SEEDS, value_parser = crate::positive())]
    seeds: u64,
    /// Disjoint ranges of seeds to search
    #[arg(long, value_name = "R", default_value_t = RANGES, value_parser = crate::positive())]
    ranges: u64,
    /// Search this scenario instead of each bug's own
    #[arg(long, value_name = "NAME")]
    scenario: Option<String>,
    /// Measure only with contracts on, or off [default: both]
    #[arg(long, value_parser = ["on", "off"])]
    contracts: Option<String>,
}

/// Measures the named bugs, or all.
pub(crate) fn run(args: &BugsArgs) -> TaskResult {
    let all = list::read()?;
    let mut bugs = choose(&all, &args.names)?;
    if let Some(scenario) = &args.scenario {
        bugs.iter_mut().for_each(|bug| bug.scenario = scenario);
    }
    let mut search = MutantSearch::new(&all, args.seeds, None)?;
    let mut missed = Vec::new();
    for bug in &bugs {
        if !measure(bug, args, &mut search)? {
            missed.push(bug.name);
        }
    }
    if missed.is_empty() { Ok(()) } else { failed(format!("not caught as expected: {}", missed.join(", "))) }
}

fn choose<'a>(all: &'a [Mutant], names: &[String]) -> TaskResult<Vec<PlantedBug<'a>>> {
    let mut bugs: Vec<PlantedBug<'_>> = all.iter().flat_map(Mutant::bugs).collect();
    bugs.sort_by_key(|bug| bug.name);
    let is_called = |bug: &PlantedBug<'_>, name: &String| {
        bug.name == name || bug.source == name || bug.mutant.list == *name
    };
    if let Some(unknown) = names.iter().find(|name| !bugs.iter().any(|bug| is_called(bug, name))) {
        let known: Vec<&str> = bugs.iter().map(|bug| bug.name).collect();
        return cannot(format!("there is no planted bug `{unknown}`; available: {}", known.join(", ")));
    }
    bugs.retain(|bug| names.is_empty() || names.iter().any(|name| is_called(bug, name)));
    Ok(bugs)
}

/// Searches for one bug in each flavour, and prints the results. Returns whether it was caught as expected.
fn measure(bug: &PlantedBug<'_>, args: &BugsArgs, search: &mut MutantSearch<'_>) -> TaskResult<bool> {
    let mut report =
        json!({ "bug": bug.name, "source": bug.source, "expect": bug.invariants, "limit": args.seeds });
    let mut ok = true;
    for (flavour, contracts) in FLAVOURS {
        if args.contracts.as_ref().is_some_and(|chosen| chosen != contracts)
            || bug.is_early && !flavour.contracts
        {
            continue;
        }
        let found = search.ranges(bug.mutant, flavour, bug.scenario, args.ranges)?;
        let (label, caught_by) = (format!("contracts_{contracts}"), found.caught_by());
        // With contracts any failure counts for an oracle, because a contract or an early judge hides it.
        let is_expected = flavour.contracts && !bug.is_early
            || bug.invariants.iter().any(|name| caught_by.contains_key(name.as_str()));
        ok &= found.median().is_some() && is_expected;
        if !args.json {
            let expected = format!(", expected {}", bug.invariants.join(" or "));
            let expected = if is_expected { "" } else { &expected };
            println!("{:32} {label:13} {}{expected}", bug.name, figures(&found, args.seeds));
        }
        report[label] = json!({
            "median_seeds": found.median().map(|(seeds, _)| seeds),
            "seeds": seeds(&found).collect::<Vec<_>>(),
            "caught_by": caught_by,
        });
    }
    report["ok"] = json!(ok);
    if args.json {
        println!("{report}");
    }
    Ok(ok)
}

/// Returns the number of seeds until the first failure of each range, if it has one.
fn seeds(found: &RangeResults) -> impl Iterator<Item = Option<u64>> {
    found.0.iter().map(|range| range.by.as_ref().map(|_| range.seeds))
}

fn figures(found: &RangeResults, limit: u64) -> String {
    let figure = |seeds: Option<u64>| seeds.map_or_else(|| format!(">{limit}"), |seeds| seeds.to_string());
    let caught: Vec<String> =
        found.caught_by().iter().map(|(name, times)| format!("{name} x{times}")).collect();
    format!(
        "median {:>6} of [{}] by {}",
        figure(found.median().map(|(seeds, _)| seeds)),
        seeds(found).map(figure).collect::<Vec<_>>().join(" "),
        if caught.is_empty() { "nothing".into() } else { caught.join(", ") },
    )
}
