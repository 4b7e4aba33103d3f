//! Formats what a pass leaves untested.

use super::conclusion::Conclusion;
use super::{canaries, rules};
use crate::engine::tally::Tally;

/// Returns what the statements, the rules and the canaries of a scenario leave out.
fn of_scenario(tally: &Tally) -> Vec<String> {
    let stated = tally.evidence.untested().unwrap_or_default().lines().map(str::to_owned);
    let of_canaries = tally.canaries.as_ref().and_then(canaries::untested);
    stated.chain(rules::turned_off(&tally.evidence)).chain(of_canaries).collect()
}

/// Returns each line once, with the first scenario that has it. An exploration states its own scope.
pub(super) fn lines(conclusion: &Conclusion) -> Vec<String> {
    if conclusion.coverage.is_some() {
        return Vec::new();
    }
    let (mut seen, mut lines) = (Vec::new(), Vec::new());
    for (name, tally) in &conclusion.findings.scenarios {
        for line in of_scenario(tally) {
            if !seen.contains(&line) {
                lines.push(format!("{line}{}", conclusion.place(name)));
                seen.push(line);
            }
        }
    }
    lines
}

/// Returns all of it as one string, for JSON.
pub(super) fn joined(tally: &Tally) -> Option<String> {
    let clauses = of_scenario(tally);
    (!clauses.is_empty()).then(|| clauses.join("; "))
}
