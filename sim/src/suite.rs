//! The tests of a user's suite: how a plan selects them, and what a run reports about them.

use crate::ProgramError;
use crate::contacts::ServerContacts;
use crate::plan::{Plan, PlanKey};
use crate::requests::{Conversation, RequestPlace};
use crate::schedule::Nanos;
use core::fmt;
use core::ops::Range;
use core::str::FromStr;
use serde::{Deserialize, Serialize};

/// The smallest part of a suite that can run by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SuiteTest {
    /// The name of the suite's table.
    pub suite: String,
    /// The name by which its runner selects it. The empty name stands for the whole suite.
    pub name: String,
}

impl SuiteTest {
    /// Returns the name by which findings and tallies store it.
    pub fn key(&self) -> String {
        PlanKey::Test(self.clone()).to_string()
    }

    /// Returns the test that such a name stands for, if any.
    pub fn of_key(key: &str) -> Option<Self> {
        PlanKey::named(key).test().cloned()
    }

    /// Returns the tests that a plan selects by name.
    pub fn selected_by(plan: &Plan) -> Vec<Self> {
        plan.workload
            .iter()
            .filter(|(_, value)| **value > 0)
            .filter_map(|(key, _)| key.test().cloned())
            .collect()
    }
}

impl fmt::Display for SuiteTest {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{}:{}", self.suite, self.name)
    }
}

impl FromStr for SuiteTest {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (suite, name) = text.split_once(':').ok_or(())?;
        Ok(SuiteTest { suite: suite.to_owned(), name: name.to_owned() })
    }
}

/// How a test has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum TestEnding {
    /// It passed.
    #[default]
    Passed,
    /// The runner skipped it, or expected its failure.
    Skipped,
    /// An assertion failed.
    Failed,
    /// Another exception or a panic ended it.
    Raised,
    /// The runner ended without a verdict.
    Crashed,
    /// The runner's own time limit ended it.
    TimedOut,
    /// It was still running after leases and timeouts had been waited out.
    Hung,
    /// It reached [`PlanKey::TestTurns`] before that time.
    Busy,
}

impl TestEnding {
    /// Whether the test has neither passed nor been skipped.
    pub fn is_failure(self) -> bool {
        !matches!(self, Self::Passed | Self::Skipped)
    }
}

/// What the hook of a runner can see of where an error comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorOrigin {
    /// There is no error, or the runner has no hook.
    #[default]
    Unknown,
    /// Code has raised it.
    Code,
    /// It is, or has as its cause, a failed system call on a socket.
    Network,
    /// An application within the test has answered with a status 5xx.
    ServerError,
    /// No code has caught it, so it would have ended a process without a runner.
    Uncaught,
}

/// How often a test runs again, on the processes and the data that it has left. The pauses between its runs grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepeatMode {
    /// Once, if it has passed.
    Once = 1,
    /// Until it passes, or leases have been waited out.
    UntilPassed = 2,
    /// After each of those pauses, as long as it passes.
    Always = 3,
}

/// The result of running a test again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestRepeat {
    /// Its last run.
    pub last: TestExecution,
    /// Whether its fixtures could not be torn down or set up again.
    pub has_failed_fixture: bool,
}

/// One execution of a test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestExecution {
    /// The test as the runner reports it, which may be a part of what was selected.
    pub test: SuiteTest,
    /// The node of its runner.
    pub node: u8,
    /// How it ended.
    pub ending: TestEnding,
    /// When it ran, without its fixtures if the runner distinguishes them.
    pub time: Range<Nanos>,
    /// The number of turns that its node took meanwhile, with the fixtures: a measure of CPU time that every run repeats.
    pub turns: u64,
    /// The error in one line: `AssertionError: 2 != 1`.
    pub error: String,
    /// The file and the line of the error, if they are known.
    pub line: String,
    /// The source code in that line, if the runner reports it.
    #[serde(default)]
    pub statement: Option<String>,
    /// The error as data. Its causes are only those that were passed on deliberately. A test that hangs has
    /// the failed assertion that never reached its runner, if there is one.
    pub exception: ProgramError,
    /// Where that error comes from.
    pub origin: ErrorOrigin,
    /// How its runner has ended.
    pub runner: RunnerEnd,
    /// The errors with their causes, and the end of what the test printed or logged. It quotes no source code, if the
    /// runner can omit that.
    pub output: String,
}

/// How the runner of a test has ended, if it has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunnerEnd {
    /// Whether a runner that is known only by its reports has exited with an error, and not by a signal, without writing any.
    pub lacks_report: bool,
    /// The signal that has killed the runner, if any.
    pub signal: Option<i32>,
}

/// What a run of programs reports about its tests and its requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunActivity {
    /// The tests that have run, in order.
    pub tests: Vec<TestExecution>,
    /// The tests that have run again.
    pub repeats: Vec<TestRepeat>,
    /// The servers that have exited while a test ran.
    pub exits: Vec<u8>,
    /// The connections that were used after the boot, if the plan [asks for them](PlanKey::RecordTraffic).
    pub conversations: Vec<Conversation>,
    /// What programs have tried to reach.
    pub contacts: ServerContacts,
    /// When the fault at a request was injected, if the run reached its place.
    pub injected: Option<Nanos>,
    /// Whether the server that this fault has killed has read its data from its files again.
    pub has_reloaded: bool,
    /// Nodes with the cost of their latest start, in system calls.
    pub start_costs: Vec<(u8, u64)>,
    /// The nodes that run PostgreSQL, MySQL or Redis, of whose connections nothing remains but committed writes.
    pub databases: Vec<u8>,
    /// When all processes of a test's first run had exited, with a digest of the files that they left on their node.
    pub runner_exit: Option<(Nanos, u64)>,
}

impl RunActivity {
    /// Returns the connection of a request.
    pub fn conversation(&self, place: RequestPlace) -> Option<&Conversation> {
        self.conversations.iter().find(|one| (one.end.caller, one.end.stream) == (place.caller, place.stream))
    }

    /// Whether a test has run again, and passed.
    pub fn has_passed_again(&self) -> bool {
        self.repeats.iter().any(|repeat| repeat.last.ending == TestEnding::Passed)
    }
}
