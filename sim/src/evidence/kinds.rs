//! The kinds of warnings and of their subjects. The engine decides by these variants, and only reports use their words.

use crate::names::name_enum;
use serde::{Deserialize, Serialize};

name_enum! {
    /// Why a pass is doubtful. Its name is stable, because users accept warnings by it.
    pub enum WarningKind {
        fixed {
            /// An item to review, whose subject is its kind. Known failures accept it, and allowed warnings do not.
            ToReview = "to-review",
            /// No seed has run. It cannot be accepted.
            NoSeeds = "no-seeds",
            /// A regression no longer fits its scenario.
            StaleRegression = "stale-regression",
            /// Most seeds end in known failures.
            MostlyKnown = "mostly-known",

            /// No fault was possible, or a limit has withheld all.
            IdleFaults = "idle-faults",
            /// A fault rule has injected nothing.
            NeverStruck = "never-struck",
            /// No node has held a role.
            NoHolder = "no-holder",
            /// No quiet stretch was long enough for a judge.
            NoQuiet = "no-quiet",
            /// The clients ended long before the faults.
            ShortClients = "short-clients",
            /// A power loss has spared a shared volume.
            UntestedVolume = "untested-volume",

            /// A client has never reached a server.
            NoConnection = "no-connection",
            /// No client or test has sent anything.
            NoRequests = "no-requests",
            /// Every response of HTTP was an error.
            HttpErrors = "http-errors",
            /// A program has printed an exception that no fault explains.
            Exception = "exception",
            /// A program has failed, and no fault explains that.
            FailedExit = "failed-exit",
            /// A setup has never succeeded.
            FailedSetup = "failed-setup",
            /// A shell has not found a command.
            MissingCommand = "missing-command",
            /// An action or a test command has never succeeded.
            NeverSucceeded = "never-succeeded",

            /// Tests are skipped, or do not pass without faults.
            LeftOut = "left-out",
            /// Many runs of a test have no verdict.
            Undecided = "undecided",
            /// No fault at a request has a verdict.
            NothingDecided = "nothing-decided",
            /// The control runs of a failed test could not be made.
            NoControls = "no-controls",
            /// A test has failed, but its command has succeeded.
            HiddenFailure = "hidden-failure",
            /// A runner has run no test.
            NoTests = "no-tests",
            /// A command starts two runners.
            SecondRunner = "second-runner",

            /// A judge has received no line.
            NoOutput = "no-output",
            /// A judge has selected no line, or checked no state.
            NoMatch = "no-match",
            /// A line has nearly matched a judge.
            NearMatch = "near-match",
            /// A line for the judges has stayed in its buffer.
            Buffered = "buffered",
            /// A line is nearly an entry of a history or an assertion.
            UnreadLine = "unread-line",
            /// The key of a log check is too long to recur.
            LongKey = "long-key",
            /// A value that a log check compares is no number.
            NotANumber = "not-a-number",
            /// A log check has never compared two lines.
            NoComparison = "no-comparison",
            /// An assertion that has to be reached was never true.
            NeverTrue = "never-true",
            /// Assertions go where no judge reads them.
            RedirectedAssertions = "redirected-assertions",

            /// No operation has completed.
            NoOperations = "no-operations",
            /// No read has returned a value.
            EmptyReads = "empty-reads",
            /// A history has too little for its model to check.
            Unchecked = "unchecked",
            /// No model fits a printed history.
            NoModel = "no-model",
            /// A history is illegal as far as its lines were understood.
            IncompleteHistory = "incomplete-history",
            /// An adapter prints lines that are no results.
            StrayOutput = "stray-output",
            /// Most operations of a workload were discarded.
            OperationsDiscarded = "operations-discarded",
            /// An adapter that had written could not write after the faults.
            NoFinalWrite = "no-final-write",

            /// A protocol has no judge.
            NoJudges = "no-judges",
            /// No judge has caught a canary.
            NoCatch = "no-catch",
            /// A specification has received no step.
            NoSteps = "no-steps",
            /// No rule of a specification has checked a step.
            NoChecks = "no-checks",
            /// A judge of logs has seen no commit.
            NoCommits = "no-commits",
            /// A judge of logs has seen no electable node.
            NoElectable = "no-electable",
            /// A healthy member has no digest at the end.
            NoDigest = "no-digest",
            /// Clients have seldom shared a key.
            NoContention = "no-contention",
            /// The operator has completed no change of the members.
            NoChanges = "no-changes",
            /// The operator has sent a request that needs no administrator.
            NotAdministrative = "not-administrative",
            /// No Byzantine node has lied.
            NoLies = "no-lies",
            /// The function that makes lies has panicked.
            LiePanics = "lie-panics",
        }
        prefixed {
            /// No step of one variant has occurred. See [`no_step`](Self::no_step).
            NoStep = "no-step-",
            /// No operation of one function has succeeded. See [`no_successful`](Self::no_successful).
            NoSuccessful = "no-successful-",
        }
        /// A warning of a user's scene. A string converts to it, whatever its words.
        other User
    }
}

impl WarningKind {
    /// Returns the warning about the steps of this variant.
    pub fn no_step(variant: &str) -> Self {
        Self::NoStep(format!("no-step-{variant}"))
    }

    /// Returns the warning about the operations of this function.
    pub fn no_successful(function: &str) -> Self {
        Self::NoSuccessful(format!("no-successful-{function}"))
    }
}

impl<S: AsRef<str> + ?Sized> From<&S> for WarningKind {
    fn from(name: &S) -> Self {
        Self::User(name.as_ref().to_owned())
    }
}

/// What the subject of some evidence is. If two subjects have one name, their sum has the later of their kinds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SubjectKind {
    /// A file of an earlier release does not state it, and its reader has yet to.
    Unstated,
    /// A judge, a test or anything else that a scene reports.
    #[default]
    Property,
    /// A server, a client, a workload, a fault rule or a role.
    Activity,
    /// The faults as a whole.
    Faults,
    /// A note, which has no effect on the verdict.
    Note,
}

impl SubjectKind {
    pub(super) fn unstated() -> Self {
        Self::Unstated
    }
}

#[cfg(test)]
mod tests {
    use super::WarningKind;
    use crate::evidence::{Doubt, Evidence};

    #[test]
    fn a_warning_of_a_user_stays_apart_from_one_of_the_engine_also_in_a_file() {
        let mut evidence = Evidence::default();
        let doubt = || Doubt::new("it is doubtful", "check it");
        evidence.of("judge").warn("no-match", doubt()).expect(WarningKind::NoMatch, true, doubt);
        evidence.of("judge").warn("no-step-Vote", doubt()).warn(WarningKind::no_step("Vote"), doubt());

        let stored: Evidence = serde_json::from_str(&serde_json::to_string(&evidence).unwrap()).unwrap();
        assert_eq!(stored, evidence);
        let kinds: Vec<WarningKind> = stored.warnings().map(|warning| warning.kind.clone()).collect();
        assert_eq!(kinds, ["no-match".into(), "no-step-Vote".into(), WarningKind::no_step("Vote")]);
    }
}
