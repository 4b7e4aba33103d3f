//! Decides which warnings make a result `DOUBTFUL`.
//!
//! Warnings describe the whole campaign: one seed without a completed operation is normal, but a campaign without one
//! is not. So two groups count later:
//!
//! - A small campaign can have `never-struck`, `no-holder`, `no-quiet`, `no-changes`, `no-lies`, `never-succeeded` and
//!   `never-true` by chance, and `idle-faults` of a protocol's limits. They count with `--strict` or `strict = true`,
//!   and when `merge` has all shards.
//! - A shard also leaves to `merge` the warnings that other shards can refute, such as `no-match` and `short-clients`.

use seedfast_sim::evidence::{Evidence, SubjectKind, WarningKind};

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
    /// For a part of a campaign, such as a shard or one replayed seed.
    Part,
    Campaign,
    /// Every warning counts.
    Strict,
}

impl WarningClass {
    pub(crate) fn of(subject: SubjectKind, kind: &WarningKind) -> Self {
        use WarningKind::*;
        match kind {
            // What the warning of a user's own scene depends on is unknown here, so the safe class applies.
            User(_) => Self::Observed,
            ToReview | StaleRegression | NoSeeds => Self::Observed,
            // About programs and their tests.
            Exception | FailedExit | HiddenFailure | MissingCommand | Buffered => Self::Observed,
            NoTests | LeftOut | SecondRunner | NoControls => Self::Observed,
            StrayOutput | NoFinalWrite | RedirectedAssertions | UntestedVolume => Self::Observed,
            // About judges and protocols.
            NearMatch | LongKey | NotANumber | UnreadLine | IncompleteHistory => Self::Observed,
            NoJudges | NoDigest | NotAdministrative | LiePanics => Self::Observed,
            // The description rules these faults out. Under another subject, a limit has withheld those drawn so far.
            IdleFaults if subject == SubjectKind::Faults => Self::Observed,

            NoConnection | NoRequests | HttpErrors | FailedSetup | NoModel => Self::Disconnected,

            NoMatch | NoOutput | NoComparison | NoSteps => Self::Unjudged,
            NoOperations | EmptyReads | Unchecked | OperationsDiscarded => Self::Unjudged,
            ShortClients | MostlyKnown | Undecided | NothingDecided => Self::Unjudged,
            NoCatch | NoChecks | NoCommits | NoElectable | NoContention => Self::Unjudged,
            NoSuccessful(_) | NoStep(_) => Self::Unjudged,

            NeverStruck | NoHolder | NoQuiet | IdleFaults => Self::Unreached,
            NoChanges | NoLies | NeverSucceeded | NeverTrue => Self::Unreached,
        }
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
    use super::*;

    #[test]
    fn the_warning_of_a_user_counts_whatever_its_name() {
        let class = |kind| WarningClass::of(SubjectKind::Property, &kind);
        assert!(class(WarningKind::NeverTrue) == WarningClass::Unreached);
        assert!(class("never-true".into()) == WarningClass::Observed);
    }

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
            assert!(WarningKind::of_stored(kind).is_built_in(), "{kind}");
        }
    }
}
