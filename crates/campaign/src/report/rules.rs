//! Formats how often each rule of a specification was checked.

use super::conclusion::Conclusion;
use crate::base::text::wrapped;
use seedfast_sim::evidence::Evidence;
use serde_json::{Value, json};

/// Names the rules that are turned on, and that no seed has reached.
pub(super) fn unreached(conclusion: &Conclusion) -> Vec<String> {
    let mut lines = Vec::new();
    for (scenario, evidence) in conclusion.passes() {
        for (specification, subject) in evidence.subjects() {
            let unchecked = subject.rules().iter().filter(|(_, rule)| !rule.is_off && rule.checks == 0);
            let mut names: Vec<_> = unchecked.map(|(name, _)| name.clone()).collect();
            if let Some(first) = names.first_mut() {
                *first = format!("rules of {specification}{}: {first}", conclusion.place(scenario));
            }
            lines.extend(wrapped(&names, usize::MAX));
        }
    }
    lines
}

/// Names the rules that are turned off, in one line for each specification.
pub(super) fn turned_off(evidence: &Evidence) -> impl Iterator<Item = String> {
    evidence.subjects().iter().filter_map(|(specification, subject)| {
        let off = subject.rules().iter().filter(|(_, rule)| rule.is_off);
        let names: Vec<_> = off.map(|(name, _)| name.as_str()).collect();
        (!names.is_empty()).then(|| format!("rules of {specification} that are off: {}", names.join(", ")))
    })
}

pub(super) fn json(conclusion: &Conclusion) -> Vec<Value> {
    let mut all = Vec::new();
    for (scenario, tally) in &conclusion.findings.scenarios {
        for (specification, subject) in tally.evidence.subjects() {
            all.extend(subject.rules().iter().map(|(name, rule)| {
                json!({
                    "scenario": scenario, "specification": specification, "rule": name,
                    "checks": rule.checks, "off": rule.is_off,
                })
            }));
        }
    }
    all
}
