//! `cargo xtask suites`: runs the tests of other projects on the real kernel and in the model, and compares the outcomes.
//!
//! A test that passes natively has to pass in the model too, or to end the run as `unsupported`.
//!
//! The task runs 23 modules of CPython's tests and four packages of Go's (with `micromamba`). The exceptions are
//! `TestUnshareUidGidMapping`, which skips, and `test_can_interrupt_tight_loops`, which ends as `spin` or, on a fast
//! processor, fails the task.
//!
//! `--faults SEED` adds pauses and preemption. A test of a duration may then fail, but a crash, hang or wrong result is
//! a defect.

mod cpython;
mod go;
mod runs;

use crate::campaign::{Flavour, build};
use crate::{TaskResult, cannot, failed, shell};
use runs::TestGroup;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const SUITES: &[&dyn ForeignSuite] = &[&cpython::Cpython, &go::Go];

/// The tests that the model refuses in another way than as `unsupported`, with the outcome that shows it.
const OTHER_REFUSALS: [(&str, TestOutcome); 2] = [
    // Servers probe for namespaces, so `unshare` fails as in a container, and does not end the run.
    ("TestUnshareUidGidMapping", TestOutcome::Skipped),
    // A loop that counts without a call cannot be preempted, and ends the run as `spin`.
    ("test.test_threading.InterruptMainTests.test_can_interrupt_tight_loops", TestOutcome::Hung),
];

#[derive(clap::Args)]
pub(crate) struct SuitesArgs {
    /// Run only the groups whose name begins with one of these (cpython, cpython/test_os)
    only: Vec<String>,
    /// Run only the tests whose name matches this regular expression
    #[arg(long, value_name = "REGEX")]
    tests: Option<String>,
    /// Use this `seedfast` instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Pause, slow down and preempt the simulated node, as this seed draws it
    #[arg(long, value_name = "SEED")]
    faults: Option<u64>,
}

/// The tests of one project.
trait ForeignSuite {
    fn name(&self) -> &'static str;

    /// The modules or packages, each of which runs in a process of its own.
    fn groups(&self) -> &'static [&'static str];

    /// Installs the tests, and returns a text that changes whenever they do.
    fn install(&self) -> TaskResult<String>;

    /// Puts the files of a group into its working directory, and returns the command that runs the tests which match
    /// `pattern`, except those that have `ended`.
    fn prepare(
        &self,
        group: &str,
        pattern: &str,
        ended: &[&str],
        directory: &Path,
    ) -> TaskResult<Vec<String>>;

    /// Interprets a line that the command has printed.
    fn event(&self, line: &str) -> Option<SuiteEvent>;
}

enum SuiteEvent {
    Began(String),
    /// The name of a test, its outcome, and the reason for that.
    Ended(String, TestOutcome, String),
    /// The command has run all its tests.
    Done,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum TestOutcome {
    Passed,
    Skipped,
    Failed,
    /// The run ended as `unsupported`.
    Refused,
    /// The run ended with another verdict, or did not end.
    Hung,
}

/// The outcome of each test by name, with its reason.
type TestOutcomes = BTreeMap<String, (TestOutcome, String)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TestComparison {
    Equal,
    Refused,
    Different,
    Hung,
    NotReached,
    NotPassedNatively,
}

/// The headings of the variants of [`TestComparison`].
const HEADINGS: [&str; 6] =
    ["equal", "refused", "silently different", "crash or hang", "not reached", "not passed natively"];

impl TestComparison {
    fn of(native: Option<TestOutcome>, simulated: Option<TestOutcome>) -> Self {
        match simulated {
            _ if native.is_some_and(|outcome| outcome != TestOutcome::Passed) => Self::NotPassedNatively,
            Some(TestOutcome::Passed) => Self::Equal,
            Some(TestOutcome::Refused) => Self::Refused,
            // A test that skips only in the model has noticed a difference.
            Some(TestOutcome::Failed | TestOutcome::Skipped) => Self::Different,
            Some(TestOutcome::Hung) => Self::Hung,
            None => Self::NotReached,
        }
    }

    fn is_wrong(self) -> bool {
        matches!(self, Self::Different | Self::Hung | Self::NotReached)
    }
}

pub(crate) fn run(args: &SuitesArgs) -> TaskResult {
    let pattern = args.tests.as_deref().unwrap_or_default();
    let of_suite = |&suite: &&'static dyn ForeignSuite| {
        suite.groups().iter().map(move |name| TestGroup { suite, name, pattern })
    };
    let mut groups = Vec::from_iter(SUITES.iter().flat_map(of_suite));
    let paths = Vec::from_iter(groups.iter().map(TestGroup::path));
    if let Some(only) = args.only.iter().find(|only| !paths.iter().any(|path| path.starts_with(*only))) {
        return cannot(format!("no group begins with `{only}`; there are {}", paths.join(", ")));
    }
    groups
        .retain(|group| args.only.is_empty() || args.only.iter().any(|only| group.path().starts_with(only)));
    runs::check_namespaces()?;
    let binary = args.binary.clone().map_or_else(|| build(Flavour::USUAL).map(|built| built.path), Ok)?;
    let mut all = Vec::new();
    for groups in groups.chunk_by(|one, next| one.suite.name() == next.suite.name()) {
        let version = groups[0].suite.install()?;
        let mut of_suite = Vec::new();
        for group in groups {
            let compared = compare(&group.native(&version)?, &group.simulated(&binary, args.faults)?);
            print_counts(&group.path(), &compared);
            of_suite.extend(compared);
        }
        print_counts(groups[0].suite.name(), &of_suite);
        all.extend(of_suite);
    }
    let logs = shell::name(&runs::directory());
    match all.iter().filter(|comparison| comparison.is_wrong()).count() {
        _ if all.iter().all(|comparison| *comparison == TestComparison::NotPassedNatively) => {
            cannot(format!("no selected test passes natively; check --tests, and the logs in {logs}"))
        }
        0 => Ok(()),
        wrong => failed(format!("{wrong} tests are neither as on Linux nor refused; the logs are in {logs}")),
    }
}

/// Compares the tests of a group, and prints each that has another outcome in the model.
fn compare(native: &TestOutcomes, simulated: &TestOutcomes) -> Vec<TestComparison> {
    let mut compared = Vec::new();
    for name in native.keys().chain(simulated.keys().filter(|name| !native.contains_key(*name))) {
        let outcome = |outcomes: &TestOutcomes| outcomes.get(name).map(|(outcome, _)| *outcome);
        let in_model = match outcome(simulated) {
            Some(seen) if OTHER_REFUSALS.contains(&(name.as_str(), seen)) => Some(TestOutcome::Refused),
            other => other,
        };
        let comparison = TestComparison::of(outcome(native), in_model);
        if let Some((_, why)) = simulated.get(name)
            && !matches!(comparison, TestComparison::Equal | TestComparison::NotPassedNatively)
        {
            println!("  {}: {name}: {why}", HEADINGS[comparison as usize]);
        }
        compared.push(comparison);
    }
    compared
}

fn print_counts(name: &str, compared: &[TestComparison]) {
    let count = |kind| compared.iter().filter(|comparison| **comparison as usize == kind).count();
    let counts = HEADINGS.iter().enumerate().map(|(kind, heading)| format!("{heading} {}", count(kind)));
    println!("{name}: {}", Vec::from_iter(counts).join(", "));
}
