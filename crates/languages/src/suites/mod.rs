//! Recognises runners when they start, whatever has started them, and makes them list their tests or run one.
//!
//! Interpreters get a hook through their variables. A test binary gets other arguments.
//!
//! # Supported runners
//!
//! If a command starts several runners, the suite may end after the first. Jest 26 needs
//! `--testRunner=jest-circus/runner`. Older versions of Jest, and AVA before 4, need JUnit XML.
//!
//! | `runner` | tried with | name of a test | done once, in the boot |
//! |---|---|---|---|
//! | `pytest` | 9.2 | `test_shop.py::test_pay[2]` | imports, common session fixtures, the servers of pytest-postgresql and pytest-redis |
//! | `unittest` | Python 3.11, Django 5.2 | `test_shop.Shop.test_pay` | imports, Django's test databases |
//! | `jest` | 30 | `shop.test.js > shop > pays` | global setup, transforms |
//! | `vitest` | 2.1, 3.2, 4.1, 5.1 | likewise | global setup, transforms |
//! | `mocha` | 2.3, 10, 11, 12 | likewise | global setup, loading files |
//! | `ava` | 4, 5, 6, 8 | likewise | starting a worker |
//! | `tape` | 4, 5 | likewise | loading files |
//! | `node` | 20, 26 | likewise | |
//! | `go` | 1.26 | `store/redis::TestPay` | |
//! | `cargo` | 1.95, 1.100 | `shop::orders::pays` | |
//!
//! `go test` and `cargo test` compile outside of the simulation, with the suite's variables `GO*`, `CGO_*`, `CARGO_*`,
//! `RUST*` and `SQLX_OFFLINE`. The `go` or `cargo` command may follow `cd DIRECTORY &&`, but cannot contain `$(..)` or
//! `+toolchain`. A bundle never starts a compiler, so if its binaries are missing, use
//! `seedfast replay cluster.toml BUNDLE`. List paths that are compiled into a test, such as `CARGO_MANIFEST_DIR`, in
//! `machine_paths`.
//!
//! Any other runner has to write JUnit XML, in UTF-8, UTF-16 or Latin-1. Such a runner starts anew for each test and
//! keeps its timeouts, so tests that hang without faults have to be deselected. In `select`, `{class}` and `{test}` are
//! the `classname` and `name` of a `testcase`, and `{method}` is that name without parameters.
//!
//! # Limits of each runner
//!
//! - **Go:** subtests run with their test, so a Ginkgo suite is one test. testify's methods are separate tests if the
//!   function that runs them has `Suite` in its name.
//! - **Rust:** doctests do not run.
//! - **pytest:** pytest-benchmark runs each function once, and pytest-redis uses TCP.
//! - **Jest and Vitest:** a file that several projects share runs in only one. ts-jest checks types in each run unless
//!   `isolatedModules` is set.
//! - **Vitest:** a test's own timeout stays on, the setting `runner` is replaced, and a mock may keep a later file from
//!   loading.
//! - **Mocha and AVA:** `after` hooks do not run.
//! - **tape:** a file that cannot be loaded stops the whole suite.

pub mod compiled;
pub mod failed_tests;
pub mod messages;
pub mod results;

pub use crate::go::binaries::{is_go_suite, is_method, started_subtest, verbose_option};

use crate::LANGUAGES;
use crate::errors::printed::PrintedError;
use crate::starts::ProgramStart;
use failed_tests::failed_tests;
use messages::{HookMessage, ListedTest, RunnerVerdict};
use seedfast_sim::TestEnding;
use std::path::Path;

pub const SHELL: &str = "/bin/sh";
pub const HOOKS_DIRECTORY: &str = "/opt/seedfast";
/// The variable with the number of a [`TestProgram`].
const PROGRAM: &str = "SEEDFAST_PROGRAM";

/// The test runners of a language. One that writes JUnit XML needs no entry.
pub(crate) struct TestRunners {
    /// Their names, for the key `runner`.
    pub(crate) names: &'static [&'static str],
    /// The paths below [`HOOKS_DIRECTORY`] and the contents of their hooks. Stacks have to treat these as libraries.
    pub(crate) hooks: &'static [(&'static str, &'static str)],
    pub(crate) variables: &'static [HookVariable],
    pub(crate) program: Option<&'static dyn ProgramRunner>,
    pub(crate) compiler: Option<compiled::TestCompiler>,
    /// One reader for each format of a failed test. Of two that report the same test, the earlier has more details.
    pub(crate) reports: &'static [failed_tests::ReportReader],
    /// Reads a line with the numbers of passed and of failed tests.
    pub(crate) summary: fn(&mut results::RunnerResults, &str) -> Option<results::TestCounts>,
}

impl TestRunners {
    pub(crate) const NONE: Self = TestRunners {
        names: &[],
        hooks: &[],
        variables: &[],
        program: None,
        compiler: None,
        reports: &[],
        summary: |_, _| None,
    };
}

/// A variable with a list, whose first element makes an interpreter load a hook.
pub(crate) struct HookVariable {
    pub(crate) runners: &'static [&'static str],
    pub(crate) name: &'static str,
    pub(crate) element: &'static str,
    pub(crate) separator: &'static str,
}

/// A runner whose tests are in [programs](TestProgram). The defaults suit one that reports through a hook.
pub(crate) trait ProgramRunner: Sync {
    fn name(&self) -> &'static str;

    /// Returns the name of the package, if this is the start of such a program.
    fn recognise<'a>(&self, start: &'a ProgramStart) -> Option<&'a str>;

    /// Changes a start so that it runs only one test.
    fn select(&self, start: &mut ProgramStart, name: &str);

    /// Returns the argument with which the program prints its tests.
    fn list_argument(&self, _start: &ProgramStart) -> Option<String> {
        None
    }

    /// Reads a line of that list.
    fn listed_test<'a>(&self, _line: &'a str) -> Option<&'a str> {
        None
    }

    /// Recognises the lines with which a test begins and ends.
    fn message(&self, _line: &str) -> Option<HookMessage<'static>> {
        None
    }

    /// Reads the output of a program that has exited with status 0.
    fn success(&self, _lines: &[&str]) -> Option<TestEnding> {
        None
    }

    /// Reads the output of any other. Without a verdict, it has crashed.
    fn failure(&self, lines: &[&str]) -> Option<RunnerVerdict> {
        Some(RunnerVerdict {
            ending: TestEnding::Raised,
            error: first_failure(lines)?,
            ..RunnerVerdict::default()
        })
    }
}

fn program_runners() -> impl DoubleEndedIterator<Item = &'static dyn ProgramRunner> {
    LANGUAGES.iter().filter_map(|language| language.tests.program)
}

pub fn runner_names() -> impl Iterator<Item = &'static str> {
    LANGUAGES.iter().flat_map(|language| language.tests.names).copied()
}

/// Returns the paths below [`HOOKS_DIRECTORY`] and the contents of all hooks.
pub fn hook_files() -> impl Iterator<Item = (&'static str, &'static str)> {
    let scripts = [("suite.sh", include_str!("suite.sh")), ("list.sh", include_str!("list.sh"))];
    scripts.into_iter().chain(LANGUAGES.iter().flat_map(|language| language.tests.hooks).copied())
}

/// A program that lists its tests in the boot, and is started again for one of them.
pub struct TestProgram {
    runner: &'static dyn ProgramRunner,
    start: ProgramStart,
    pub directory: String,
}

/// The hooks of one suite, and the programs that they have found.
#[derive(Default)]
pub struct RunnerHooks {
    /// The only runner to recognise.
    pub stated: Option<&'static str>,
    /// The path of the command, if that is a binary of the stated runner whatever its name.
    pub binary: Option<String>,
    /// `None` until the command starts.
    pub descriptors: Option<String>,
    pub programs: Vec<TestProgram>,
    /// Why a hook has refused its runner.
    pub unsupported: Option<String>,
}

impl RunnerHooks {
    /// Changes a program that starts before the tests are listed.
    pub fn install(&mut self, start: &mut ProgramStart) {
        let Some(descriptors) = self.descriptors.as_ref().filter(|_| start.variable(PROGRAM).is_none())
        else {
            return;
        };
        let allows = |runner: &str| self.stated.is_none_or(|stated| stated == runner);
        let is_binary = self.binary.as_ref().is_some_and(|path| path.as_bytes() == start.path);
        let runner = program_runners()
            .rfind(|runner| allows(runner.name()) && (is_binary || runner.recognise(start).is_some()));
        start.set_variable("SEEDFAST_SUITE", descriptors);
        if let Some(stated) = self.stated {
            start.set_variable("SEEDFAST_RUNNER", stated);
        }
        for &HookVariable { runners, name, element, separator } in
            LANGUAGES.iter().flat_map(|language| language.tests.variables)
        {
            if runners.iter().any(|hooked| runner.map_or(allows(hooked), |runner| runner.name() == *hooked)) {
                let former = start.variable(name).unwrap_or_default().split(separator);
                let others = former.filter(|other| !other.is_empty() && *other != element);
                let value = Vec::from_iter([element].into_iter().chain(others)).join(separator);
                start.set_variable(name, &value);
            }
        }
        if let Some(runner) = runner {
            let number = self.programs.iter().position(|known| known.start == *start).unwrap_or_else(|| {
                self.programs.push(TestProgram { runner, start: start.clone(), directory: String::new() });
                self.programs.len() - 1
            });
            *start = self.programs[number].listing();
            start.set_variable(PROGRAM, &number.to_string());
        }
    }
}

impl TestProgram {
    fn listing(&self) -> ProgramStart {
        let mut start = self.start.clone();
        let Some(argument) = self.runner.list_argument(&start) else { return start };
        start.arguments.push(argument.into());
        let binary = std::mem::replace(&mut start.path, SHELL.into());
        start.arguments.splice(..1, [SHELL.into(), format!("{HOOKS_DIRECTORY}/list.sh").into(), binary]);
        start
    }

    /// Reads a line of a binary's list. An empty one stands for a binary that has failed. `top` is the suite's directory.
    pub fn listed_test(&self, line: &str, top: &Path) -> Option<ListedTest> {
        let test = if line.is_empty() { line } else { self.runner.listed_test(line)? };
        let binary = self.runner.recognise(&self.start).unwrap_or(self.start.file_name());
        let mut package = Path::new(&self.directory).strip_prefix(top).unwrap_or("".as_ref()).to_owned();
        if !package.ends_with(binary) {
            package.push(binary);
        }
        let name = format!("{}::{test}", package.display()).trim_end_matches("::").to_owned();
        Some(ListedTest { name, is_unloaded: line.is_empty(), ..ListedTest::default() })
    }

    /// Returns the start of this program that runs one test.
    pub fn selecting(&self, name: &str) -> ProgramStart {
        let mut start = self.start.clone();
        self.runner.select(&mut start, name);
        start
    }

    /// Reads the verdict of a binary that has ended from its output.
    pub fn verdict(&self, status: i32, lines: &[&str]) -> RunnerVerdict {
        match self.runner.success(lines).filter(|_| status == 0) {
            Some(ending) => RunnerVerdict { ending, ..RunnerVerdict::default() },
            None => self.runner.failure(lines).unwrap_or_else(|| crash(Some(status), lines)),
        }
    }
}

/// Returns the message of the first test that has failed.
pub(crate) fn first_failure(lines: &[&str]) -> Option<String> {
    failed_tests(lines).into_iter().find(|test| !test.name.is_empty()).map(|test| test.error.message)
}

/// Returns the last `PATH:LINE` of a file with this ending.
pub(crate) fn last_place(lines: &[&str], ending: &str) -> String {
    let mut places = lines.iter().flat_map(|line| line.split_whitespace()).filter_map(|word| {
        let mut parts = word.split(':');
        let file = parts.next().filter(|file| file.ends_with(ending))?;
        Some(format!("{file}:{}", parts.next()?.parse::<u32>().ok()?))
    });
    places.next_back().unwrap_or_default()
}

/// Returns what a line of a test binary means for the time of its test. `TestMain` runs before and after that.
pub fn binary_message(line: &str) -> Option<HookMessage<'static>> {
    program_runners().find_map(|runner| runner.message(line))
}

/// Returns the verdict for a runner that has ended without one. The status is a shell's; without one, that was killed too.
pub fn crash(status: Option<i32>, lines: &[&str]) -> RunnerVerdict {
    let printed = PrintedError::last(lines, lines.len(), false);
    let error = match status {
        _ if printed.is_exception() => printed.message,
        Some(status @ 129..=192) => format!("the runner was killed by signal {}", status - 128),
        Some(status) => format!("the runner exited with status {status}"),
        None => "the runner was killed".to_owned(),
    };
    RunnerVerdict { ending: TestEnding::Crashed, error, ..RunnerVerdict::default() }
}
