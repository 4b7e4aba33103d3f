//! What became of the faults at requests. It adds up over schedules and shards, in any order.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The verdict on one schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RequestVerdict {
    Tolerated,
    Repeated,
    Waited,
    Reported,
    Logged,
    FailsAtReads,
    FailsWhenSlow,
    Uncontrolled,
    SentByTest,
    Undecided,
    Missed,
    Finding,
}

impl RequestVerdict {
    /// The classes that a summary counts, in its order.
    pub(crate) const CLASSES: [&str; 5] =
        ["tolerated", "reported", "set aside", "undecided", "with a finding"];

    /// Returns one of the [`CLASSES`](Self::CLASSES).
    pub(crate) fn class(self) -> &'static str {
        let [tolerated, reported, set_aside, undecided, finding] = Self::CLASSES;
        match self {
            Self::Tolerated | Self::Repeated => tolerated,
            Self::Reported => reported,
            Self::Waited
            | Self::Logged
            | Self::FailsAtReads
            | Self::FailsWhenSlow
            | Self::Uncontrolled
            | Self::SentByTest => set_aside,
            Self::Undecided | Self::Missed => undecided,
            Self::Finding => finding,
        }
    }

    pub(crate) fn meaning(self) -> &'static str {
        match self {
            Self::Tolerated => "nothing failed",
            Self::Repeated => "nothing failed, but a write was executed twice",
            Self::Waited => "the caller has no timeout, as at the first request of this shape",
            Self::Reported => "the test failed with the injected error",
            Self::Logged => "the injected error is in the test's output, or became a status 5xx",
            Self::FailsAtReads => "the test fails even after a fault at a read",
            Self::FailsWhenSlow => "the test fails alike if the reply is only as late as the retry",
            Self::Uncontrolled => "no read shows whether the test could pass after such a fault",
            Self::SentByTest => "the test itself sent the request",
            Self::Undecided => {
                "the test was skipped, timed out or polled too much before leases could expire"
            }
            Self::Missed => "the run ended before the fault",
            Self::Finding => "a wrong result, an unrelated exception, a crash or a hang",
        }
    }
}

/// The schedules with one verdict and one cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestGroup {
    pub(crate) schedules: u64,
    /// The affected tests, as the numbers of a plan that select them.
    pub(crate) tests: BTreeSet<String>,
    /// The names of the faults.
    pub(crate) faults: BTreeSet<String>,
    /// The lowest schedule, which the other fields describe.
    pub(crate) first: u64,
    pub(crate) sentence: String,
    /// The requests around the fault, if this is the finding of a test.
    pub(crate) story: Vec<String>,
}

/// The verdicts of an exploration of requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestTally {
    pub(crate) verdicts: BTreeMap<RequestVerdict, u64>,
    /// The shapes that have had a fault.
    pub(crate) shapes: BTreeSet<u32>,
    /// The schedules that can be listed, by their causes. The cause of a finding is its kind.
    pub(crate) groups: BTreeMap<RequestVerdict, BTreeMap<String, RequestGroup>>,
}

impl RequestTally {
    pub(crate) fn is_empty(&self) -> bool {
        self.verdicts.is_empty()
    }

    pub(crate) fn finding(&self, kind: &str) -> Option<&RequestGroup> {
        self.groups.get(&RequestVerdict::Finding)?.get(kind)
    }

    /// Returns the number of schedules in one of the [classes](RequestVerdict::CLASSES).
    pub(crate) fn in_class(&self, class: &str) -> u64 {
        self.verdicts.iter().filter(|(verdict, _)| verdict.class() == class).map(|(_, number)| number).sum()
    }

    pub(crate) fn merge(&mut self, other: &RequestTally) {
        for (verdict, number) in &other.verdicts {
            *self.verdicts.entry(*verdict).or_default() += number;
        }
        self.shapes.extend(&other.shapes);
        for (verdict, groups) in &other.groups {
            for (cause, group) in groups {
                let entry = self.groups.entry(*verdict).or_default().entry(cause.clone());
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
