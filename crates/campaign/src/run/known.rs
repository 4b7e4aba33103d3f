//! Decides which kinds of failure are known, and counts the seeds that had them.

use crate::base::user_error::UserError;
use crate::run::failure_kind::{FailureKind, without_folders};
use seedfast_sim::evidence::{Doubt, Evidence, EvidenceWarning, WarningKind};
use seedfast_sim::{FailureName, FailureRule, KnownFailures, Outcome, RequestDeviation, Scenario};
use serde::{Deserialize, Serialize};

/// What precedes the fault in the kind of an item.
pub const ITEM_MARK: &str = "; fault: ";

/// Returns the items to review, each after its kind. As evidence they add up over seeds and shards.
pub fn review_items(evidence: &Evidence) -> impl Iterator<Item = (FailureKind, EvidenceWarning<'_>)> {
    evidence
        .warnings()
        .filter(|one| *one.kind == WarningKind::ToReview)
        .map(|one| (FailureKind::named(FailureName::Unknown, one.subject), one))
}

/// One pattern of known failures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownEntry {
    pub(crate) reason: String,
    pub(crate) pattern: String,
    /// Number of seeds with a failure that matches.
    pub(crate) seeds: u64,
}

impl KnownEntry {
    pub(crate) fn matches(&self, kind: &FailureKind) -> bool {
        // Only a pattern with a fault is matched against the details of an item. Words of its error would otherwise
        // match the pattern of a finding.
        let name = match kind.name.split_once(ITEM_MARK) {
            Some((start, _))
                if kind.invariant == FailureName::Unknown && !self.pattern.contains(ITEM_MARK) =>
            {
                start
            }
            _ => &kind.name,
        };
        // No result of a run that may not repeat can be trusted.
        kind.invariant != FailureName::Nondeterminism
            && (matches(&self.pattern, name) || matches(&self.pattern, &without_folders(name)))
    }
}

fn matches(pattern: &str, name: &str) -> bool {
    let rest = pattern.strip_prefix('^').unwrap_or(pattern);
    match (pattern.starts_with('^'), rest.strip_suffix('$')) {
        (true, Some(whole)) => name == whole,
        (true, None) => name.starts_with(rest),
        (false, Some(end)) => name.ends_with(end),
        (false, None) => name.contains(rest),
    }
}

/// The known failures of some seeds. It contains the patterns, so that `merge` does not need the scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownTally {
    /// Number of failed seeds of which every failure is known.
    pub(crate) seeds: u64,
    pub(crate) entries: Vec<KnownEntry>,
}

impl KnownTally {
    /// Returns the patterns of a scenario, without any seed.
    pub fn of(scenario: &dyn Scenario) -> Self {
        let entry = |(reason, pattern): (&str, &str)| KnownEntry {
            reason: reason.into(),
            pattern: pattern.into(),
            seeds: 0,
        };
        KnownTally { seeds: 0, entries: scenario.known_failures().entries().map(entry).collect() }
    }

    /// Returns the tally of one seed with these kinds, and weighs in its evidence whether most seeds end like this.
    pub(crate) fn of_seed(scenario: &dyn Scenario, kinds: &[FailureKind], evidence: &mut Evidence) -> Self {
        let mut tally = KnownTally::of(scenario);
        for entry in &mut tally.entries {
            let is_reviewed = review_items(evidence).any(|(kind, _)| entry.matches(&kind));
            entry.seeds = (is_reviewed || kinds.iter().any(|kind| entry.matches(kind))).into();
        }
        if !kinds.is_empty() && tally.first_new(kinds).is_none() {
            tally.seeds = 1;
            // The failure ended the run, so a judge that had no work yet is no reason for a doubt.
            let raised = evidence.clone();
            evidence.allow(|subject, _, kind| {
                *kind != WarningKind::ToReview
                    && raised.warnings().any(|one| one.subject == subject && one.kind == kind)
            });
        }
        if !tally.is_empty() && !scenario.known_failures().allows_majority {
            let (subject, warning) = KnownFailures::WARNING;
            evidence.of(subject).weigh(warning, tally.seeds, 1 - tally.seeds, || {
                Doubt::new(
                    "most runs end in one, which hides what would fail later",
                    "fix the most frequent one, or leave out the fault that causes it",
                )
            });
        }
        tally
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns why a kind is known, if it is.
    pub fn reason(&self, kind: &FailureKind) -> Option<&str> {
        self.entries.iter().find(|entry| entry.matches(kind)).map(|entry| entry.reason.as_str())
    }

    /// Returns the first of these kinds that is not known.
    pub fn first_new<'a>(&self, kinds: &'a [FailureKind]) -> Option<&'a FailureKind> {
        kinds.iter().find(|kind| self.reason(kind).is_none())
    }

    pub(crate) fn merge(&mut self, other: &KnownTally) {
        self.seeds += other.seeds;
        for entry in &other.entries {
            match self
                .entries
                .iter_mut()
                .find(|own| own.reason == entry.reason && own.pattern == entry.pattern)
            {
                Some(own) => own.seeds += entry.seeds,
                None => self.entries.push(entry.clone()),
            }
        }
    }
}

/// Returns the kind that an exit of a suite's runner has by its request, if that is known. Such a pattern accepts one
/// exit without all others.
pub fn known_exit(scenario: &dyn Scenario, suite: &str, deviation: &RequestDeviation) -> Option<FailureKind> {
    let kind = FailureKind::of_identity(&deviation.identity(
        suite,
        FailureRule::FaultAtRequest,
        &scenario.node_names(),
    ));
    KnownTally::of(scenario).reason(&kind).is_some().then_some(kind)
}

/// Selects the failure of a run that a command is about: that of the `wanted` kind, or else the first new one, or else
/// the first. Returns its kind.
pub(crate) fn select(
    scenario: &dyn Scenario,
    wanted: Option<&FailureKind>,
    outcome: &mut Outcome,
) -> Option<FailureKind> {
    if !wanted.is_some_and(|kind| kind.select(outcome))
        && let Some(new) = KnownTally::of(scenario).first_new(&FailureKind::all(outcome))
    {
        new.select(outcome);
    }
    FailureKind::of(outcome)
}

/// Returns the failure that the replay of an item is about, if a test has had a fault at a request. A lasting one matters most.
pub(crate) fn reviewed_failure(outcome: &Outcome) -> Option<FailureKind> {
    outcome.activity.injected.and(outcome.activity.tests.first())?;
    let failure =
        outcome.failures.iter().min_by_key(|failure| failure.identity.rule != FailureRule::NoRecovery)?;
    Some(FailureKind::of_identity(&failure.identity))
}

/// Fails if a run has failures, but none of the `wanted` kind.
pub(crate) fn require(wanted: Option<&FailureKind>, outcome: &Outcome) -> Result<(), UserError> {
    match (wanted, FailureKind::of(outcome)) {
        (Some(wanted), Some(found)) if !wanted.is_in(outcome) => Err(UserError::new(format!(
            "the bundle records `{wanted}`, but here its run fails with `{found}`; `fixed BUNDLE` saves a bundle of that"
        ))),
        _ => Ok(()),
    }
}

/// Returns a short name of a kind, for files and keys.
pub fn short_id(kind: &str) -> String {
    format!("{:06x}", seedfast_boundary::checksum::xxh3_64(kind.as_bytes()) >> 40)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_a_literal_part_with_optional_anchors() {
        let matched = |pattern| ["I4", "I43", "a I4"].map(|name| matches(pattern, name));
        assert_eq!(matched("I4"), [true, true, true]);
        assert_eq!(matched("^I4"), [true, true, false]);
        assert_eq!(matched("I4$"), [true, false, true]);
        assert_eq!(matched("^I4$"), [true, false, false]);
        assert_eq!(matched("I."), [false; 3]);
    }

    #[test]
    fn nondeterminism_is_never_known() {
        let name = "nondeterminism";
        let entry = KnownEntry { reason: "ours".into(), pattern: name.into(), seeds: 0 };
        assert!(!entry.matches(&FailureKind::named(FailureName::Nondeterminism, name)));
        assert!(entry.matches(&FailureKind::named(FailureName::user(name), name)));
    }
}
