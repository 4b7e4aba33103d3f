//! What became of the faults at requests. It adds up over schedules and shards, in any order.

use seedfast_sim::SuiteTest;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The label of the count of tests whose recovery is checked.
pub const REPEATABLE: &str = "repeatable tests";
/// The verdict of a finding, as JSON and saved campaigns name it.
pub const FINDING: &str = "finding";
/// The names of the outcomes in JSON, and in a summary.
pub const OUTCOMES: [(&str, &str); 3] =
    [("handled", "handled"), ("review", "to review"), (FINDING, "with a finding")];

/// Returns the outcome that the name of a verdict refines.
pub fn outcome_of(verdict: &str) -> &'static str {
    match verdict {
        FINDING => FINDING,
        "tolerated" | "repeated" | "reported" => "handled",
        _ => "review",
    }
}

/// What the runs without faults have shown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RequestCensus {
    /// Number of selected tests; 0 without a suite.
    pub tests: u64,
    /// Number of those that were run.
    pub tests_run: u64,
    /// Number of those that passed.
    pub tests_passed: u64,
    /// Number of those that also sent a request.
    pub tests_with_requests: u64,
    /// The tests that fail without faults, with the reasons.
    pub left_out: BTreeMap<String, String>,
    /// Number of requests.
    pub requests: u64,
    /// Number of distinct shapes among the requests.
    pub shapes: u64,
    /// That of the survey, which a resumption needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_turns: Option<u64>,
}

/// Returns what reports call a test.
pub fn test_name(test: &SuiteTest) -> &str {
    if test.name.is_empty() { &test.suite } else { &test.name }
}

/// The schedules with one verdict and one cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestGroup {
    /// Number of schedules.
    pub schedules: u64,
    /// The affected tests, as the numbers of a plan that select them.
    pub tests: BTreeSet<String>,
    /// The names of the faults. There are none if a test fails by itself.
    pub faults: BTreeSet<String>,
    /// The lowest schedule, which the other fields describe.
    pub first: u64,
    /// The description of the cause.
    pub sentence: String,
    /// The requests around the fault, if this is the finding of a test.
    pub story: Vec<String>,
}

/// The verdicts of an exploration of requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestTally {
    /// Number of schedules by the name of their verdict.
    pub verdicts: BTreeMap<String, u64>,
    /// The shapes that have had a fault.
    pub shapes: BTreeSet<u32>,
    /// The schedules that can be listed, by their causes. The cause of a finding or an item is its kind.
    pub groups: BTreeMap<String, BTreeMap<String, RequestGroup>>,
}

impl RequestTally {
    /// Whether no schedule has a verdict.
    pub fn is_empty(&self) -> bool {
        self.verdicts.is_empty()
    }

    /// Returns the schedules whose finding has this kind.
    pub fn finding(&self, kind: &str) -> Option<&RequestGroup> {
        self.groups.get(FINDING)?.get(kind)
    }

    /// Returns the number of schedules with one of the [`OUTCOMES`].
    pub fn with_outcome(&self, outcome: &str) -> u64 {
        self.verdicts
            .iter()
            .filter(|(verdict, _)| outcome_of(verdict) == outcome)
            .map(|(_, number)| number)
            .sum()
    }

    /// Adds the verdicts of other schedules.
    pub fn merge(&mut self, other: &RequestTally) {
        for (verdict, number) in &other.verdicts {
            *self.verdicts.entry(verdict.clone()).or_default() += number;
        }
        self.shapes.extend(&other.shapes);
        for (verdict, groups) in &other.groups {
            for (cause, group) in groups {
                let entry = self.groups.entry(verdict.clone()).or_default().entry(cause.clone());
                entry.and_modify(|own| own.merge(group)).or_insert_with(|| group.clone());
            }
        }
    }
}

impl RequestGroup {
    fn merge(&mut self, other: &RequestGroup) {
        self.schedules += other.schedules;
        self.tests.extend(other.tests.iter().cloned());
        self.faults.extend(other.faults.iter().cloned());
        if other.first < self.first {
            self.first = other.first;
            self.sentence.clone_from(&other.sentence);
            self.story.clone_from(&other.story);
        }
    }
}
