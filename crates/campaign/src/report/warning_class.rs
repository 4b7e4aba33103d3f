//! Decides which warnings make a result `DOUBTFUL`.
//!
//! Warnings describe the whole campaign: one seed without a completed operation is normal, but a campaign without one
//! is not. So two groups count later:
//!
//! - A small campaign can have `never-struck`, `no-holder`, `no-quiet`, `no-changes`, `no-lies`, `never-succeeded` and
//!   `never-true` by chance, and `idle-faults` of a protocol's limits. They count with `--strict` or `strict = true`,
//!   and when `merge` has all shards.
//! - A shard also leaves to `merge` the warnings that other shards can refute, such as `no-match` and `short-clients`.

use super::canaries::NO_CATCH;
use crate::run::known::TO_REVIEW;
use seedfast_harness::warnings::FAULTS;
use seedfast_sim::evidence::Evidence;

/// The kind of the warning about a regression that no longer fits its scenario.
pub(super) const STALE_REGRESSION: &str = "stale-regression";
/// The kind of the warning about a campaign that has run nothing.
pub(super) const NO_SEEDS: &str = "no-seeds";

/// How far a warning depends on the seeds that happened to run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WarningClass {
    /// A run has shown it, and no other run can refute it.
    Observed,
    /// The programs did not work together, which they do in nearly every seed of a correct setup.
    Disconnected,
    /// A judge or the faults had too little to work on. Other shards may make up for that.
    Unjudged,
    /// Something has not occurred that only some seeds produce.
    Unreached,
}

/// Which classes of warnings make a result doubtful.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Strictness {
    /// No warning counts, so that a stored campaign of a release up to 0.1.7 keeps its verdict.
    Lenient,
    /// For a part of a campaign, such as a shard or one replayed seed.
    Part,
    Campaign,
    /// Every warning counts.
    Strict,
}

impl WarningClass {
    pub(crate) fn of(subject: &str, kind: &str) -> Self {
        // The kinds of a user's own scene are unknown here, so the safe class applies.
        Self::of_built_in(subject, kind).unwrap_or(Self::Observed)
    }

    fn of_built_in(subject: &str, kind: &str) -> Option<Self> {
        Some(match kind {
            TO_REVIEW | STALE_REGRESSION | NO_SEEDS => Self::Observed,
            // About programs and their tests.
            "exception" | "failed-exit" | "hidden-failure" | "missing-command" | "buffered" => Self::Observed,
            "no-tests" | "left-out" | "second-runner" | "no-controls" => Self::Observed,
            "stray-output" | "no-final-write" | "redirected-assertions" | "untested-volume" => Self::Observed,
            // About judges and protocols.
            "near-match" | "long-key" | "not-a-number" | "unread-line" | "incomplete-history" => {
                Self::Observed
            }
            "no-judges" | "no-digest" | "not-administrative" | "lie-panics" => Self::Observed,
            // The description rules these faults out. Under another subject, a limit has withheld those drawn so far.
            "idle-faults" if subject == FAULTS => Self::Observed,

            "no-connection" | "no-requests" | "http-errors" | "failed-setup" | "no-model" => {
                Self::Disconnected
            }

            "no-match" | "no-output" | "no-comparison" | "no-steps" => Self::Unjudged,
            "no-operations" | "empty-reads" | "unchecked" | "operations-discarded" => Self::Unjudged,
            "short-clients" | "mostly-known" | "undecided" | "nothing-decided" => Self::Unjudged,
            NO_CATCH | "no-checks" | "no-commits" | "no-electable" | "no-contention" => Self::Unjudged,
            _ if kind.starts_with("no-successful-") || kind.starts_with("no-step-") => Self::Unjudged,

            "never-struck" | "no-holder" | "no-quiet" | "idle-faults" => Self::Unreached,
            "no-changes" | "no-lies" | "never-succeeded" | "never-true" => Self::Unreached,
            _ => return None,
        })
    }

    /// Whether a warning of this class makes the result with this evidence doubtful.
    pub(super) fn counts(self, evidence: &Evidence, strictness: Strictness) -> bool {
        let least = match self {
            Self::Observed | Self::Disconnected => Strictness::Part,
            Self::Unjudged => Strictness::Campaign,
            Self::Unreached => Strictness::Strict,
        };
        strictness >= least || evidence.is_strict()
    }
}

#[cfg(test)]
mod tests {
    use super::WarningClass;

    #[test]
    fn every_warning_of_the_manual_has_a_class() {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/simulating/evidence.md");
        let page = std::fs::read_to_string(page).unwrap();
        let (_, table) = page.split_once("| `kind` |").unwrap();
        let cells = table.lines().filter_map(|row| row.strip_prefix("| ")?.split(" | ").next());
        let kinds: Vec<_> =
            cells.flat_map(|cell| cell.split(", ")).map(|kind| kind.trim_matches('`')).collect();
        assert!(kinds.len() > 40, "{kinds:?}");
        for kind in kinds {
            assert!(WarningClass::of_built_in("", kind).is_some(), "{kind}");
        }
    }
}
