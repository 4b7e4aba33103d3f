//! What the judges of a run examined, and what makes a pass doubtful.
//!
//! Evidence adds up over seeds, in any order, and warnings follow from the sum: one seed without a completed operation
//! is normal, and a campaign without one is not. Evidence is no part of the trace.
//!
//! ```
//! use seedfast_sim::evidence::{Doubt, Evidence};
//!
//! let of_run = |reads: u64| {
//!     let mut evidence = Evidence::default();
//!     let judge = evidence.of("reads are fresh");
//!     judge.count("reads", reads);
//!     judge.expect("no-reads", reads > 0, || Doubt::new("no read completed", "check the port"));
//!     evidence
//! };
//! let mut sum = of_run(0);
//! assert_eq!(sum.warnings().count(), 1);
//! sum.merge(&of_run(7));
//! assert_eq!(sum.warnings().count(), 0);
//! ```

mod kinds;

use crate::FailureIdentity;
use crate::costs::{CostEvidence, SizeEvidence, SizedItem};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub use kinds::{SubjectKind, WarningKind};

/// Maximum number of characters of a line that is kept as an example.
const LONGEST_EXAMPLE: usize = 200;

/// The evidence of one run, or the sum over many.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    subjects: BTreeMap<String, SubjectEvidence>,
    #[serde(skip_serializing_if = "is_default")]
    strict: bool,
    #[serde(skip_serializing_if = "is_default")]
    allowed: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    has_allow_list: bool,
    #[serde(skip_serializing_if = "is_default")]
    excused: BTreeSet<FailureIdentity>,
    #[serde(skip_serializing_if = "is_default")]
    untested: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) costs: Option<Box<CostEvidence>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) sizes: BTreeMap<SizedItem, SizeEvidence>,
}

/// The evidence about one judge, program or other subject.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SubjectEvidence {
    #[serde(default = "SubjectKind::unstated")]
    kind: SubjectKind,
    #[serde(skip_serializing_if = "is_default")]
    counts: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "is_default")]
    example: Option<(u64, String)>,
    #[serde(skip_serializing_if = "is_default")]
    doubts: BTreeMap<WarningKind, WeighedDoubt>,
    #[serde(skip_serializing_if = "is_default")]
    rules: BTreeMap<String, RuleEvidence>,
}

/// The evidence about one rule of a specification.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleEvidence {
    /// Number of steps that it has checked.
    pub checks: u64,
    /// Whether it is turned off, so that its checks are ignored.
    pub is_off: bool,
}

/// A reason to distrust a pass.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Doubt {
    /// What is doubtful, as a clause that follows the subject and a colon.
    pub what: String,
    /// What the user can do about it.
    pub remedy: String,
    /// A line that shows it.
    pub example: Option<String>,
}

/// The weights for and against a doubt, and its text with the lowest seed that raised it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct WeighedDoubt(u64, u64, Option<(u64, Doubt)>);

/// A doubt that remains in the sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EvidenceWarning<'a> {
    /// The judge, program or other subject.
    pub subject: &'a str,
    /// What that subject is.
    pub subject_kind: SubjectKind,
    /// The kind of the doubt, such as `no-match`.
    pub kind: &'a WarningKind,
    /// The lowest seed that raised the doubt.
    pub seed: u64,
    /// The doubt as that seed described it.
    pub doubt: &'a Doubt,
    /// The sum of what weighs for it: after [`SubjectEvidence::warn`], how often it was raised.
    pub weight: u64,
}

impl Doubt {
    /// Creates a doubt without an example.
    pub fn new(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Doubt { what: what.into(), remedy: remedy.into(), example: None }
    }

    /// Adds a line that shows the doubt. A long one is cut.
    #[must_use]
    pub fn with_example(self, line: &str) -> Self {
        Doubt { example: Some(shortened(line)), ..self }
    }
}

impl SubjectEvidence {
    /// Adds to a count. Reports print the number and then the label, as in `12 lines`.
    pub fn count(&mut self, label: &str, number: u64) -> &mut Self {
        let sum = entry(&mut self.counts, label);
        *sum = sum.saturating_add(number);
        self
    }

    /// Adds to the evidence about a rule.
    pub fn add_rule(&mut self, name: &str, rule: RuleEvidence) -> &mut Self {
        let sum = entry(&mut self.rules, name);
        sum.checks = sum.checks.saturating_add(rule.checks);
        sum.is_off |= rule.is_off;
        self
    }

    /// Keeps a line to be shown beside the counts. The sum has that of the lowest seed.
    pub fn quote(&mut self, line: &str) -> &mut Self {
        self.example = Some((0, shortened(line)));
        self
    }

    /// Raises a warning, whatever the other seeds show.
    pub fn warn(&mut self, kind: impl Into<WarningKind>, doubt: Doubt) -> &mut Self {
        self.weigh(kind, 1, 0, || doubt)
    }

    /// Raises a warning unless `is_met` in at least one seed.
    pub fn expect(
        &mut self,
        kind: impl Into<WarningKind>,
        is_met: bool,
        doubt: impl FnOnce() -> Doubt,
    ) -> &mut Self {
        self.weigh(kind, 1, if is_met { u64::MAX } else { 0 }, doubt)
    }

    /// Raises a warning if the sum of `doubtful` over all seeds exceeds that of `sound`.
    pub fn weigh(
        &mut self,
        kind: impl Into<WarningKind>,
        doubtful: u64,
        sound: u64,
        doubt: impl FnOnce() -> Doubt,
    ) -> &mut Self {
        // If the sums raise the doubt, so does at least one seed. The others need no text.
        let text = (doubtful > sound).then(|| (0, doubt()));
        self.doubts.entry(kind.into()).or_default().merge(&WeighedDoubt(doubtful, sound, text));
        self
    }

    /// Returns what the subject is.
    pub fn kind(&self) -> SubjectKind {
        self.kind
    }

    /// Returns the counts by their labels.
    pub fn counts(&self) -> &BTreeMap<String, u64> {
        &self.counts
    }

    /// Returns the rules by their names.
    pub fn rules(&self) -> &BTreeMap<String, RuleEvidence> {
        &self.rules
    }

    /// Returns the [quoted](Self::quote) line, after its seed.
    pub fn example(&self) -> Option<(u64, &str)> {
        self.example.as_ref().map(|(seed, line)| (*seed, line.as_str()))
    }

    fn merge(&mut self, other: &SubjectEvidence) {
        self.kind = self.kind.max(other.kind);
        for (label, number) in &other.counts {
            self.count(label, *number);
        }
        for (name, rule) in &other.rules {
            self.add_rule(name, *rule);
        }
        keep_lowest(&mut self.example, &other.example);
        for (kind, doubt) in &other.doubts {
            self.doubts.entry(kind.clone()).or_default().merge(doubt);
        }
    }
}

impl WeighedDoubt {
    fn merge(&mut self, WeighedDoubt(doubtful, sound, text): &WeighedDoubt) {
        self.0 = self.0.saturating_add(*doubtful);
        self.1 = self.1.saturating_add(*sound);
        keep_lowest(&mut self.2, text);
    }
}

impl Evidence {
    /// Returns the evidence about a subject, such as the name of a judge. Subjects, labels and kinds must not contain
    /// values of a run, because the sum keeps each of them.
    pub fn of(&mut self, subject: &str) -> &mut SubjectEvidence {
        entry(&mut self.subjects, subject)
    }

    /// Returns the evidence about a subject of this kind.
    #[doc(hidden)]
    pub fn of_kind(&mut self, kind: SubjectKind, subject: &str) -> &mut SubjectEvidence {
        let evidence = self.of(subject);
        evidence.kind = evidence.kind.max(kind);
        evidence
    }

    /// Returns all subjects by their names.
    pub fn subjects(&self) -> &BTreeMap<String, SubjectEvidence> {
        &self.subjects
    }

    /// Whether nothing was reported.
    pub fn is_empty(&self) -> bool {
        is_default(self)
    }

    /// Makes every warning fail a campaign, also one that few seeds can have by chance.
    pub fn make_strict(&mut self) {
        self.strict = true;
    }

    /// Whether every warning fails the campaign.
    pub fn is_strict(&self) -> bool {
        self.strict
    }

    /// States what the scenario leaves untested, and how to ask for it. That is no warning.
    pub fn set_untested(&mut self, lines: String) {
        self.untested = Some(lines);
    }

    /// Returns what the scenario leaves untested.
    pub fn untested(&self) -> Option<&str> {
        self.untested.as_deref()
    }

    /// Removes the doubts of which `is_allowed` accepts the name and the kind of the subject, and the kind.
    pub fn allow(&mut self, is_allowed: impl Fn(&str, SubjectKind, &WarningKind) -> bool) {
        for (name, subject) in &mut self.subjects {
            subject.doubts.retain(|kind, _| !is_allowed(name, subject.kind, kind));
        }
    }

    /// Removes the doubts that a user has accepted, each as `KIND` or `SUBJECT: KIND`, and keeps that list for reports.
    pub fn accept(&mut self, allowed: &[impl AsRef<str>]) {
        self.allow(|subject, _, kind| {
            allowed.iter().any(|entry| names_warning(entry.as_ref(), subject, kind))
        });
        self.allowed = allowed.iter().map(|entry| entry.as_ref().to_owned()).collect();
    }

    /// Returns the [accepted](Self::accept) warnings.
    pub fn accepted(&self) -> &[String] {
        &self.allowed
    }

    /// Records that a cluster file accepts warnings with a list, to which no further line of TOML can add.
    #[doc(hidden)]
    pub fn set_allow_list(&mut self) {
        self.has_allow_list = true;
    }

    /// Returns the accepted warnings if they are [a list](Self::set_allow_list).
    #[doc(hidden)]
    pub fn allow_list(&self) -> Option<&[String]> {
        self.has_allow_list.then_some(self.allowed.as_slice())
    }

    /// Records that a failure occurred in the run, and was excused. The parts of it that are not known are empty.
    pub fn excuse(&mut self, failure: FailureIdentity) {
        self.excused.insert(failure);
    }

    /// Returns the [excused](Self::excuse) failures. A sum does not keep them.
    pub fn excused(&self) -> &BTreeSet<FailureIdentity> {
        &self.excused
    }

    /// Marks the examples and doubts of one run with its seed, before they are added to a sum.
    pub fn set_seed(&mut self, seed: u64) {
        self.costs.iter_mut().for_each(|costs| costs.set_seed(seed));
        self.sizes.values_mut().for_each(|size| size.largest.seed = seed);
        for subject in self.subjects.values_mut() {
            let doubts = subject.doubts.values_mut().filter_map(|doubt| Some(&mut doubt.2.as_mut()?.0));
            doubts.chain(subject.example.as_mut().map(|(seed, _)| seed)).for_each(|place| *place = seed);
        }
    }

    /// Adds the evidence of other runs.
    pub fn merge(&mut self, other: &Evidence) {
        self.strict |= other.strict;
        self.has_allow_list |= other.has_allow_list;
        if self.allowed < other.allowed {
            self.allowed.clone_from(&other.allowed);
        }
        keep_lowest(&mut self.untested, &other.untested);
        other.costs.iter().for_each(|costs| self.merge_costs(costs));
        other.sizes.iter().for_each(|(item, size)| self.merge_size(*item, *size));
        for (name, subject) in &other.subjects {
            self.of(name).merge(subject);
        }
    }

    /// Returns the doubts that remain, ordered by subject and kind.
    pub fn warnings(&self) -> impl Iterator<Item = EvidenceWarning<'_>> {
        self.subjects.iter().flat_map(|(subject, evidence)| {
            evidence.doubts.iter().filter_map(move |(kind, WeighedDoubt(doubtful, sound, text))| {
                let (seed, doubt) = text.as_ref().filter(|_| doubtful > sound)?;
                Some(EvidenceWarning {
                    subject,
                    subject_kind: evidence.kind,
                    kind,
                    seed: *seed,
                    doubt,
                    weight: *doubtful,
                })
            })
        })
    }
}

/// Whether an entry of `allow_warnings`, which is `KIND` or `SUBJECT: KIND`, names a warning.
#[doc(hidden)]
pub fn names_warning(entry: &str, subject: &str, kind: &WarningKind) -> bool {
    // Both parts may contain a colon, because users name judges and the functions of adapters.
    let Some(start) = entry.trim_end().strip_suffix(kind.as_str()) else { return false };
    start.is_empty() || start.trim_end().strip_suffix(':').is_some_and(|own| own.trim() == subject.trim())
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn shortened(line: &str) -> String {
    match line.char_indices().nth(LONGEST_EXAMPLE) {
        Some((end, _)) => format!("{}..", &line[..end]),
        None => line.to_owned(),
    }
}

/// Returns the entry of `name`, and allocates the name only if it is new.
fn entry<'a, T: Default>(map: &'a mut BTreeMap<String, T>, name: &str) -> &'a mut T {
    if !map.contains_key(name) {
        return map.entry(name.to_owned()).or_default();
    }
    map.get_mut(name).expect("it was just found")
}

fn keep_lowest<T: Clone + Ord>(kept: &mut Option<T>, other: &Option<T>) {
    if other.is_some() && (kept.is_none() || *other < *kept) {
        kept.clone_from(other);
    }
}
