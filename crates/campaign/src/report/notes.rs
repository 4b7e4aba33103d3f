//! Notes: what a report mentions without any effect on its verdict, also under `--strict`.
//!
//! A note is a subject of the evidence, so that it adds up over seeds and shards as all evidence does.

use super::conclusion::Conclusion;
use super::evidence::counts;
use seedfast_harness::reporting::NOTE_SUBJECT;
use seedfast_sim::evidence::{Evidence, SubjectEvidence, SubjectKind};
use serde_json::{Value, json};

struct ReportNote<'a> {
    subject: &'a str,
    text: &'a str,
    /// The lowest seed that has it.
    seed: u64,
    evidence: &'a SubjectEvidence,
}

fn notes(evidence: &Evidence) -> impl Iterator<Item = ReportNote<'_>> {
    evidence.subjects().iter().filter_map(|(name, evidence)| {
        let subject = name.strip_prefix(NOTE_SUBJECT).filter(|_| evidence.kind() == SubjectKind::Note)?;
        let (seed, text) = evidence.example()?;
        Some(ReportNote { subject, text, seed, evidence })
    })
}

/// Formats one line for each note of a run or a campaign.
pub(super) fn lines(evidence: &Evidence) -> impl Iterator<Item = String> {
    notes(evidence).map(|ReportNote { subject, text, evidence, .. }| match evidence.counts().is_empty() {
        true => format!("{subject}: {text}"),
        false => format!("{subject} ({}): {text}", counts(evidence)),
    })
}

/// Formats the notes of all scenarios, and each of them once.
pub(super) fn of_campaign(conclusion: &Conclusion) -> Vec<String> {
    let mut all = Vec::new();
    for line in conclusion.findings.scenarios.iter().flat_map(|(_, tally)| lines(&tally.evidence)) {
        if !all.contains(&line) {
            all.push(line);
        }
    }
    all
}

pub(crate) fn json(evidence: &Evidence) -> Vec<Value> {
    let fields = |ReportNote { subject, text, seed, evidence }| json!({ "subject": subject, "text": text, "seed": seed, "counts": evidence.counts() });
    notes(evidence).map(fields).collect()
}
