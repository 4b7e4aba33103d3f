//! Formats which judge has caught each canary, and doubts a pass if none has.

use super::conclusion::Conclusion;
use crate::base::text::count;
use crate::engine::canaries::{CONCLUSIVE_SEEDS, CanaryResult, CanaryTally};
use crate::engine::tally::Tally;
use seedfast_sim::CanaryCatch;
use seedfast_sim::evidence::{Doubt, WarningKind};
use serde_json::{Value, json};

/// Adds the warning, if enough seeds were sabotaged in vain.
pub(super) fn add_warning(tally: &mut Tally) {
    let Some(canaries) = &tally.canaries else { return };
    if canaries.has_catch() || canaries.sabotaged_seeds < CONCLUSIVE_SEEDS {
        return;
    }
    let doubt = Doubt::new(
        format!(
            "no judge noticed {}, in {}",
            survivors(canaries).join(" or "),
            count(canaries.sabotaged_seeds, "seed")
        ),
        "check that clients read what they wrote, and that a model or a rule can reject it (docs/protocols/canaries.md)",
    );
    tally.evidence.of("canaries").warn(WarningKind::NoCatch, doubt);
}

fn survivors(canaries: &CanaryTally) -> Vec<&'static str> {
    let survived =
        canaries.results.iter().filter(|result| result.catch.is_none() && result.sabotaged_seeds > 0);
    survived.map(|result| result.canary.name()).collect()
}

/// Returns what the canaries leave untested.
pub(super) fn untested(canaries: &CanaryTally) -> Option<String> {
    let survivors = survivors(canaries);
    let mut clauses = Vec::new();
    if !survivors.is_empty() {
        clauses.push(format!("{}, which no judge noticed", survivors.join(", ")));
    }
    let idle = canaries.results.iter().filter(|result| result.sabotaged_seeds == 0);
    let idle: Vec<_> = idle.map(|result| result.canary.name()).collect();
    if !idle.is_empty() {
        clauses.push(format!("{}, which changed no seed", idle.join(", ")));
    }
    if !canaries.has_catch() && canaries.sabotaged_seeds < CONCLUSIVE_SEEDS {
        clauses.push(format!(
            "whether a judge can fail, because canaries changed only {} of the {CONCLUSIVE_SEEDS} seeds that a verdict needs",
            canaries.sabotaged_seeds
        ));
    }
    (!clauses.is_empty()).then(|| clauses.join("; "))
}

fn clause(CanaryResult { canary, seeds, sabotaged_seeds, catch, is_abandoned }: &CanaryResult) -> String {
    let result = match catch {
        Some(CanaryCatch { judge, rule: Some(rule), .. }) => format!("caught by {judge} ({rule})"),
        Some(CanaryCatch { judge, rule: None, .. }) => format!("caught by {judge}"),
        None if *is_abandoned => "a run did not end".to_owned(),
        None if *sabotaged_seeds > 0 => format!("survived {}", count(*sabotaged_seeds, "seed")),
        None if *seeds > 0 => format!("changed nothing in {}", count(*seeds, "seed")),
        None => "not run".to_owned(),
    };
    format!("{}: {result}", canary.name())
}

/// Formats one line for each scenario that has canaries.
pub(super) fn lines(conclusion: &Conclusion) -> Vec<String> {
    let lines = conclusion.findings.scenarios.iter().filter_map(|(scenario, tally)| {
        let clauses: Vec<_> = tally.canaries.as_ref()?.results.iter().map(clause).collect();
        Some(clauses.join("; ") + &conclusion.place(scenario))
    });
    lines.collect()
}

pub(super) fn json(conclusion: &Conclusion) -> Vec<Value> {
    let mut all = Vec::new();
    for (scenario, tally) in &conclusion.findings.scenarios {
        for result in tally.canaries.iter().flat_map(|canaries| &canaries.results) {
            all.push(json!({
                "scenario": scenario, "canary": result.canary, "seeds": result.seeds,
                "sabotaged_seeds": result.sabotaged_seeds, "caught": result.catch,
            }));
        }
    }
    all
}
