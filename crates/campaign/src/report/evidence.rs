//! Formats what the judges examined, and the warnings that follow from it.

use super::kinds::pasteable;
use super::notes;
use super::warning_class::{Strictness, WarningClass};
use crate::base::secrets;
use crate::base::text::{Paint, count, grouped, percent, wrapped};
use crate::store::scenario_files;
use seedfast_sim::evidence::{
    Evidence, EvidenceWarning, RuleEvidence, SubjectEvidence, SubjectKind, WarningKind, names_warning,
};
use seedfast_sim::sorting::SharedSort;
use serde_json::{Map, Value, json};
use std::fmt::Write as _;

/// Maximum width to which the names of subjects are padded.
const WIDEST_SUBJECT: usize = 40;
/// A summary explains up to this number of warnings. Of more it explains only the first, so that it fits a screen.
const MAX_EXPLAINED: usize = 5;

/// A warning about the pass of a scenario.
pub(crate) struct ScenarioWarning<'a> {
    pub(crate) scenario: &'a str,
    pub(crate) warning: EvidenceWarning<'a>,
    /// Whether it makes the result doubtful.
    pub(crate) counts: bool,
    /// The warnings that its cluster file accepts already, if that has them as a list.
    allow_list: Option<&'a [String]>,
}

impl<'a> ScenarioWarning<'a> {
    /// Returns the warnings of a scenario, those that count first.
    pub(crate) fn all_of(scenario: &'a str, evidence: &'a Evidence, strictness: Strictness) -> Vec<Self> {
        // Control runs and regressions raise warnings after the scenario has removed those that it accepts.
        let accepted = evidence.accepted();
        let mut all: Vec<_> = evidence
            .warnings()
            .filter(|warning| *warning.kind != WarningKind::ToReview)
            .filter(|warning| {
                *warning.kind == WarningKind::NoSeeds
                    || !accepted.iter().any(|entry| names_warning(entry, warning.subject, warning.kind))
            })
            .map(|warning| ScenarioWarning {
                scenario,
                warning,
                counts: WarningClass::of(warning.subject_kind, warning.kind).counts(evidence, strictness),
                allow_list: evidence.allow_list(),
            })
            .collect();
        all.shared_sort_by_key(|warning| !warning.counts);
        all
    }

    /// Returns the line that accepts this warning: in TOML for a cluster file, and otherwise in Rust.
    pub(crate) fn allow_line(&self) -> Option<String> {
        let EvidenceWarning { subject, kind, .. } = self.warning;
        if *kind == WarningKind::NoSeeds {
            return None;
        }
        // The name of a test may contain a secret, which the escapes of the line would reveal.
        let entry =
            if secrets::mask(subject) == subject { format!("{subject}: {kind}") } else { kind.to_string() };
        let is_toml = scenario_files::stem(self.scenario).is_some();
        Some(pasteable(is_toml, &|escape| {
            if !is_toml {
                return format!(".allow_warning(\"{}\")", escape(&entry));
            }
            let Some(list) = self.allow_list else {
                return format!("allow_warnings.\"{}\" = true  # above the first table", escape(&entry));
            };
            // TOML forbids a second line with this key.
            let entries: Vec<_> = list.iter().chain([&entry]).map(|entry| escape(entry)).collect();
            format!("allow_warnings = [\"{}\"]  # replaces that key", entries.join("\", \""))
        }))
    }

    /// Formats the subject, the doubt and its remedy on one line.
    pub(crate) fn sentence(&self) -> String {
        let EvidenceWarning { subject, doubt, .. } = self.warning;
        format!("{subject}: {}; {}", doubt.what, doubt.remedy).replace('\n', " ")
    }

    pub(crate) fn json(&self) -> Value {
        let EvidenceWarning { subject, kind, seed, doubt, .. } = self.warning;
        json!({
            "scenario": self.scenario, "subject": subject, "kind": kind.as_str(), "what": doubt.what, "remedy": doubt.remedy,
            "example": doubt.example, "seed": seed, "strict": self.counts, "allow_line": self.allow_line(),
        })
    }
}

/// Formats one paragraph for each warning. `noun` is what a run is called.
pub(crate) fn paragraphs(warnings: &[ScenarioWarning<'_>], noun: &str, paint: Paint) -> String {
    let mut text = String::new();
    for one @ ScenarioWarning { scenario, warning, .. } in warnings {
        let EvidenceWarning { subject, kind, seed, doubt, .. } = warning;
        let has_run =
            !matches!(kind, WarningKind::StaleRegression | WarningKind::NoSeeds | WarningKind::NoCatch);
        let run = if has_run { format!(", {noun} {seed}") } else { String::new() };
        let place = paint.dim(&format!("({kind}; {scenario}{run})"));
        let _ = writeln!(text, "{}  {}: {}  {place}", paint.bad("WARNING"), paint.bold(subject), doubt.what);
        if let Some(example) = &doubt.example {
            let _ = writeln!(text, "  example      {example}");
        }
        let _ = writeln!(text, "  remedy       {}", doubt.remedy);
        if let Some(line) = one.allow_line() {
            let _ = writeln!(text, "  if intended  {line}");
        }
        text.push('\n');
    }
    text
}

/// Formats the lines of the first warnings, and names the others in the last line.
pub(super) fn brief_warnings(warnings: &[ScenarioWarning<'_>], noun: &str, paint: Paint) -> Vec<String> {
    let (explained, others) =
        warnings.split_at(if warnings.len() > MAX_EXPLAINED { 1 } else { warnings.len() });
    let text = paragraphs(explained, noun, paint);
    let mut lines: Vec<_> = text.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect();
    if !others.is_empty() {
        let names = others.iter().map(|one| format!("{} ({})", one.warning.subject, one.warning.kind));
        let names = wrapped(&Vec::from_iter(names), 1).concat().replace('\n', " ");
        lines.push(format!("{}  {names}; --verbose explains all", paint.bad("WARNING")));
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
        let _ = writeln!(text, "  {name:width$}  {}", counts(subject));
        for (rule, RuleEvidence { checks, is_off }) in subject.rules() {
            let noun = if *is_off { "ignored check" } else { "check" };
            let _ = writeln!(text, "  {:width$}  {rule}: {}", "", count(*checks, noun));
        }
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
        .filter(|(_, subject)| !subject.counts().is_empty() && subject.kind() != SubjectKind::Note)
}

/// Whether a subject is a judge or a test, and not the faults or a program.
pub(super) fn is_property(subject: &SubjectEvidence) -> bool {
    subject.kind() == SubjectKind::Property
}

pub(super) fn counts(subject: &SubjectEvidence) -> String {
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
        [drawn, .., met] if subject.kind() == SubjectKind::Faults && *drawn > 0 => {
            format!("{text} ({})", percent(*met, *drawn))
        }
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
        + &paragraphs(&ScenarioWarning::all_of(scenario, &evidence, Strictness::Part), "seed", paint)
}
