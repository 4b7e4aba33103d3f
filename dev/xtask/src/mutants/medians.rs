//! How many seeds of its own scenario it takes to find each mutant: the median of several ranges, with contracts and
//! with the oracles alone.

use super::list::Mutant;
use super::search::{FIRST, MutantSearch};
use crate::campaign::Binary;
use crate::{TaskResult, failed};

/// Prints one row of a Markdown table for each mutant. `binaries` are those with and without contracts.
pub(super) fn run(mutants: &[Mutant], binaries: &[Binary; 2], seeds: u64, ranges: u64) -> TaskResult {
    println!("| mutant | source | scenario | with contracts | without |\n|---|---|---|---|---|");
    let mut missed = Vec::new();
    for mutant in mutants {
        let scenario = mutant.scenario.as_deref().unwrap_or("everything");
        print!("| `{}` | {} | `{scenario}` |", mutant.id, mutant.source.as_deref().unwrap_or_default());
        for binary in binaries {
            match median(mutant, scenario, MutantSearch { binary, seeds, jobs: None }, ranges)? {
                Some((seeds, invariant)) => print!(" {seeds} ({invariant}) |"),
                None => {
                    print!(" more than {seeds} |");
                    missed.push(mutant.id.as_str());
                }
            }
        }
        println!();
    }
    missed.dedup();
    if missed.is_empty() {
        Ok(())
    } else {
        failed(format!("not found within {seeds} seeds: {}", missed.join(", ")))
    }
}

/// Returns the median number of seeds and what failed there, unless most ranges have no failure.
fn median(
    mutant: &Mutant,
    scenario: &str,
    search: MutantSearch<'_>,
    ranges: u64,
) -> TaskResult<Option<(u64, String)>> {
    let (mut found, middle) = (Vec::<(u64, String)>::new(), ranges as usize / 2);
    for range in 1..=ranges {
        // A range that takes longer than the median so far cannot change it.
        let limit = found.get(middle).map_or(search.seeds, |(seeds, _)| *seeds);
        let result = search.run(Some(mutant), scenario, range * FIRST, limit)?;
        if let Some(by) = result.by {
            if let Some(seed) = by.seed
                && search.run(None, scenario, seed, 1)?.by.is_some()
            {
                return failed(format!("seed {seed} of {scenario} fails without any mutant: fix that first"));
            }
            found.push((result.seeds, by.invariant));
            found.sort();
        }
        if found.len() + (ranges - range) as usize <= middle {
            break;
        }
    }
    Ok(found.into_iter().nth(middle))
}
