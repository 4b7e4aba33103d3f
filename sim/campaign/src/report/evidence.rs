//! Formats what the judges examined, and the warnings that follow from it.

use super::notes::{self, NOTE_SUBJECT};
use crate::base::text::{Paint, count, grouped, percent, wrapped};
use crate::run::known::TO_REVIEW;
use seedfast_harness::warnings::FAULTS;
use seedfast_harness::{ROLE_SUBJECT, RULE_SUBJECT};
use seedfast_sim::evidence::{Evidence, EvidenceWarning, SubjectEvidence};
use serde_json::{Map, Value, json};
use std::fmt::Write as _;

/// Maximum width to which the names of subjects are padded.
const WIDEST_SUBJECT: usize = 40;
/// The kind of the only warning that no seed raises.
pub(super) const STALE_REGRESSION: &str = "stale-regression";

/// A warning about the pass of a scenario.
pub(crate) struct ScenarioWarning<'a> {
    pub(crate) scenario: &'a str,
    pub(crate) warning: EvidenceWarning<'a>,
    /// Whether it fails the campaign.
    pub(crate) is_strict: bool,
}

impl<'a> ScenarioWarning<'a> {
    pub(crate) fn all_of(scenario: &'a str, evidence: &'a Evidence) -> Vec<Self> {
        let is_strict = evidence.is_strict();
        evidence
            .warnings()
            .filter(|warning| warning.kind != TO_REVIEW)
            .map(|warning| ScenarioWarning { scenario, warning, is_strict })
            .collect()
    }

    /// Formats the subject, the doubt and its remedy on one line.
    pub(crate) fn sentence(&self) -> String {
        let EvidenceWarning { subject, doubt, .. } = self.warning;
        format!("{subject}: {}; {}", doubt.what, doubt.remedy).replace('\n', " ")
    }

    pub(crate) fn json(&self) -> Value {
        let EvidenceWarning { subject, kind, seed, doubt, .. } = self.warning;
        json!({
            "scenario": self.scenario, "subject": subject, "kind": kind, "what": doubt.what, "remedy": doubt.remedy,
            "example": doubt.example, "seed": seed, "strict": self.is_strict,
        })
    }
}

/// Formats one paragraph for each warning. `noun` is what a run is called.
pub(crate) fn paragraphs(warnings: &[ScenarioWarning<'_>], noun: &str, paint: Paint) -> String {
    let mut text = String::new();
    for ScenarioWarning { scenario, warning, .. } in warnings {
        let EvidenceWarning { subject, kind, seed, doubt, .. } = warning;
        let run = if *kind == STALE_REGRESSION { String::new() } else { format!(", {noun} {seed}") };
        let place = paint.dim(&format!("({kind}; {scenario}{run})"));
        let _ = writeln!(text, "{}  {}: {}  {place}", paint.bad("WARNING"), paint.bold(subject), doubt.what);
        if let Some(example) = &doubt.example {
            let _ = writeln!(text, "  example      {example}");
        }
        let _ = writeln!(text, "  remedy       {}\n", doubt.remedy);
    }
    text
}

/// Formats the warnings that fit in `most` lines, and names the others in the last.
pub(super) fn brief_warnings(
    warnings: &[ScenarioWarning<'_>],
    noun: &str,
    most: usize,
    paint: Paint,
) -> Vec<String> {
    let mut lines = Vec::new();
    for index in 0..warnings.len() {
        let paragraph = paragraphs(&warnings[index..=index], noun, paint);
        let paragraph = paragraph.trim_end().lines().map(str::to_owned);
        if lines.len() + paragraph.clone().count() >= most {
            let others =
                warnings[index..].iter().map(|one| format!("{} ({})", one.warning.subject, one.warning.kind));
            let others = wrapped(&Vec::from_iter(others), 1).concat().replace('\n', " ");
            lines.push(format!("{}  {others}; --verbose explains all", paint.bad("WARNING")));
            break;
        }
        lines.extend(paragraph);
    }
    lines
}

/// Formats what the line of a verdict says about warnings; nothing if there is none.
pub(crate) fn clause(warnings: &[ScenarioWarning<'_>]) -> String {
    match warnings {
        [] => String::new(),
        [only] => format!("; 1 warning: {}", only.sentence()),
        [first, ..] => {
            format!("; {}, the first: {}", count(warnings.len() as u64, "warning"), first.sentence())
        }
    }
}

/// Formats one row for each subject below a title; nothing if none has a count.
pub(crate) fn table(title: &str, evidence: &Evidence, noun: &str, paint: Paint) -> String {
    let rows = Vec::from_iter(counted(evidence));
    let Some(longest) = rows.iter().map(|(name, _)| name.chars().count()).max() else { return String::new() };
    let width = longest.min(WIDEST_SUBJECT);
    let mut text = format!("  {}\n", paint.bold(title));
    for (name, subject) in rows {
        let _ = writeln!(text, "  {name:width$}  {}", counts(name, subject));
        if let Some((seed, line)) = subject.example() {
            let _ = writeln!(text, "  {:width$}  {}", "", paint.dim(&format!("{noun} {seed}: {line}")));
        }
    }
    text + "\n"
}

/// Returns the subjects that have a count, and are no notes.
pub(super) fn counted(evidence: &Evidence) -> impl Iterator<Item = (&String, &SubjectEvidence)> {
    evidence
        .subjects()
        .iter()
        .filter(|(name, subject)| !subject.counts().is_empty() && !name.starts_with(NOTE_SUBJECT))
}

/// Whether a subject is a judge or a test, and not the faults or a program, which is named by its role and one word.
pub(crate) fn is_property(subject: &str) -> bool {
    subject != FAULTS
        && !subject.starts_with(RULE_SUBJECT)
        && !subject.starts_with(ROLE_SUBJECT)
        && !matches!(Vec::from_iter(subject.split(' '))[..], ["server" | "client" | "workload", _])
}

pub(super) fn counts(name: &str, subject: &SubjectEvidence) -> String {
    // JSON and saved campaigns keep the released labels.
    let labelled = subject.counts().iter().map(|(label, number)| {
        let label = if label == "info" { "in doubt" } else { label };
        (label.replace("strikes", "injections").replace("set aside", "to review"), number)
    });
    let parts = labelled.map(|(label, number)| match label.strip_suffix('s') {
        Some(stem) if *number == 1 && stem.ends_with("sse") => format!("1 {}", stem.trim_end_matches('e')),
        Some(stem) if *number == 1 && !stem.ends_with('s') && !stem.ends_with("ie") => format!("1 {stem}"),
        _ => format!("{} {label}", grouped(*number)),
    });
    let text = Vec::from_iter(parts).join(", ");
    match Vec::from_iter(subject.counts().values())[..] {
        // The share is that of the last count, which is the narrowest.
        [drawn, .., met] if name == FAULTS && *drawn > 0 => format!("{text} ({})", percent(*met, *drawn)),
        _ => text,
    }
}

/// Returns the counts and the example of each subject.
pub(crate) fn json(evidence: &Evidence) -> Map<String, Value> {
    let fields = |subject: &SubjectEvidence| {
        let example = subject.example().map(|(seed, line)| json!({ "seed": seed, "line": line }));
        json!({ "counts": subject.counts(), "example": example })
    };
    counted(evidence).map(|(name, subject)| (name.clone(), fields(subject))).collect()
}

/// Formats the evidence of one run, with the warnings that a campaign of only this seed would have.
pub(crate) fn of_run(scenario: &str, seed: u64, mut evidence: Evidence, paint: Paint) -> String {
    evidence.set_seed(seed);
    let notes: String = notes::lines(&evidence).map(|line| format!("  note: {line}\n")).collect();
    table("what was checked", &evidence, "seed", paint)
        + &notes
        + &paragraphs(&ScenarioWarning::all_of(scenario, &evidence), "seed", paint)
}
