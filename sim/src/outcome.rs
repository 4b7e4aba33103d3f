//! The result of a run.

use crate::evidence::Evidence;
use crate::failure::{FailureName, FailureRecord, RejectedRequest};
use crate::scene::Violation;
use crate::suite::RunActivity;
use std::collections::BTreeMap;

/// A violation and when it was detected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// The violation.
    pub violation: Violation,
    /// True time of the detection, in nanoseconds.
    pub at: u64,
    /// Number of events in the trace before the detection.
    pub event: u64,
}

/// The result of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outcome {
    /// The first violation; `None` if no invariant was violated.
    pub broken: Option<Broken>,
    /// XXH3-128 of the trace's bytes.
    pub trace_hash: u128,
    /// Length of the trace in bytes.
    pub trace_bytes: u64,
    /// Number of events in the trace.
    pub events: u64,
    /// Number of messages delivered to processes.
    pub delivered: u64,
    /// True time when the run ended, in nanoseconds.
    pub sim_nanos: u64,
    /// Number of occurrences by effect: the world's counters and the scene's.
    pub effects: BTreeMap<&'static str, u64>,
    /// The probes that were reached, and how often.
    pub probes: BTreeMap<String, u64>,
    /// What the judges examined, and what is doubtful.
    pub evidence: Evidence,
    /// All that was found wrong when the run ended, such as each failed test of a suite. `broken` describes the first.
    #[doc(hidden)]
    pub failures: Vec<FailureRecord>,
    /// What the export of traces marks as an error, if `failures` name no operations.
    #[doc(hidden)]
    pub rejected: Option<RejectedRequest>,
    /// The tests and the requests of a run of programs.
    #[doc(hidden)]
    pub activity: RunActivity,
}

impl Outcome {
    /// Returns the check whose failure `broken` describes.
    #[doc(hidden)]
    pub fn failed_check(&self) -> Option<FailureName> {
        let printed = &self.broken.as_ref()?.violation.invariant;
        Some(
            self.failures
                .first()
                .map_or_else(|| FailureName::user(printed), |first| first.identity.invariant.clone()),
        )
    }
}
