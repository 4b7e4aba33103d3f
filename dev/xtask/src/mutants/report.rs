//! Reports the results of a search for mutants: table rows, JSON, generated parts of pages, and the verdict.

use super::list::Mutant;
use super::search::{CaughtBy, MutantResult};
use crate::{TaskResult, cannot, failed, shell};
use serde_json::{Value, json};
use std::fmt::Write;

/// Minimum share of the mutants that the default mix must catch, in percent.
const SHARE: usize = 95;
/// First letter of sources whose mutants must all be caught: they reproduce bugs that earlier campaigns missed.
const BLIND: char = 'M';
/// The comment after a generated part of a page.
const END: &str = "<!-- end -->";

/// Formats a mutant's result as a row of the table.
pub(super) fn row(mutant: &Mutant, found: &MutantResult) -> String {
    let words = match found.by() {
        Some(CaughtBy { scenario, seed, invariant }) => {
            let seeds = if found.mix.by.is_some() {
                found.mix.seeds
            } else {
                found.own.as_ref().map_or(0, |own| own.seeds)
            };
            let seed = seed.map_or_else(String::new, |seed| format!(" {seed}"));
            let scenario = if scenario.is_empty() { "the default mix" } else { scenario };
            format!("{seeds:>6}  {invariant} in {scenario}{seed}")
        }
        None if found.changes_traces == Some(false) => {
            format!("{:>6}  SURVIVES, with the same traces", found.mix.seeds)
        }
        None => format!("{:>6}  SURVIVES", found.mix.seeds),
    };
    format!("{:44} {:4} {words}", mutant.id, mutant.source.as_deref().unwrap_or_default())
}

/// Formats a mutant's result as a JSON object.
pub(super) fn json(mutant: &Mutant, found: &MutantResult) -> Value {
    json!({
        "mutant": mutant.id, "bug": mutant.bug, "file": mutant.file, "source": mutant.source,
        "default_mix": found.mix, "own_scenario": found.own, "changes_traces": found.changes_traces,
        "caught": found.by().is_some(), "equivalent": mutant.equivalent, "survives": mutant.survives,
    })
}

/// Whether a mutant counts for the score of the default mix. A planted bug that needs a scenario of its own does not:
/// `cargo xtask bugs` checks it there.
fn is_scored(mutant: &Mutant) -> bool {
    mutant.equivalent.is_none() && (mutant.expect.is_empty() || mutant.scenario.is_none())
}

/// Fails if too few mutants were caught, or if the list contradicts the results.
pub(super) fn judge(results: &[(Mutant, MutantResult)], seeds: u64, has_json: bool) -> TaskResult {
    let bugs: Vec<&(Mutant, MutantResult)> = results.iter().filter(|(mutant, _)| is_scored(mutant)).collect();
    let caught = bugs.iter().filter(|(_, found)| found.mix.by.is_some()).count();
    if !has_json {
        println!("{caught} of {} caught by the default mix within {seeds} seeds each", bugs.len());
    }
    let is_blind = |mutant: &Mutant| mutant.source.as_ref().is_some_and(|source| source.starts_with(BLIND));
    let mut wrong = String::new();
    for (mutant, found) in results {
        let why = match (&mutant.equivalent, found.by()) {
            (Some(_), Some(_)) => "is listed as equivalent but was caught",
            (None, None) if is_blind(mutant) => "survives",
            _ => continue,
        };
        let _ = write!(wrong, "\n{} {why}", mutant.id);
    }
    if caught * 100 < bugs.len() * SHARE {
        let _ = write!(wrong, "\nless than {SHARE} % were caught");
    }
    if wrong.is_empty() {
        Ok(())
    } else {
        failed(format!("campaigns do not match the expectations for mutants:{wrong}"))
    }
}

/// Replaces the generated part of a page that begins with the comment `mark`.
pub(super) fn replace_generated(page: &str, mark: &str, generated: &str) -> TaskResult {
    let path = shell::root().join(page);
    let text = shell::read(&path)?;
    let parts = text.split_once(mark).and_then(|(head, rest)| Some((head, rest.split_once(END)?.1)));
    let Some((head, tail)) = parts else {
        return cannot(format!("{page} lacks the markers of the generated part, {mark:?} and {END:?}"));
    };
    shell::write(&path, [head, mark, generated, END, tail].concat())
}

#[cfg(test)]
mod tests {
    use super::super::search::CampaignResult;
    use super::*;

    fn result(id: &str, source: Option<&str>, caught: bool) -> (Mutant, MutantResult) {
        let text = |text: &str| text.to_owned();
        let mutant =
            Mutant { id: text(id), bug: text("A bug."), source: source.map(text), ..Mutant::default() };
        let by = CaughtBy { scenario: text("crashes"), seed: Some(3), invariant: text("I4") };
        (
            mutant,
            MutantResult {
                mix: CampaignResult { cpu_seconds: None, traces: None, seeds: 3, by: caught.then_some(by) },
                own: None,
                changes_traces: None,
            },
        )
    }

    #[test]
    fn a_mutant_of_a_previously_missed_bug_must_be_caught() {
        let mut results: Vec<_> = (0..99).map(|_| result("known", None, true)).collect();
        results.push(result("lost", None, false));
        assert!(judge(&results, 10, true).is_ok());
        results.push(result("blind", Some("M2"), false));
        assert!(judge(&results, 10, true).is_err());
    }
}
