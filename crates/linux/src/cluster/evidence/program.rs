//! Follows the program of one node through its lines: how it ends, and whether it has done any work.

use super::excused::ExcusedErrors;
use super::output::OutputTail;
use crate::cluster::ProgramSpec;
use crate::cluster::plan::strict_tests::name_failed_line;
use crate::kernel::{ProgramRole, ReadySign};
use crate::platform::ProgramMain;
use seedfast_campaign::{add_note, panic_kind, without_folders};
use seedfast_languages::suites::results::RunnerResults;
use seedfast_languages::{PrintedError, RuntimeErrors};
use seedfast_sim::evidence::{Doubt, Evidence, SubjectEvidence, WarningKind};
use seedfast_sim::{FailureName, FailureRecord, FailureRule, KernelNotice, KillCause, Nanos, QuotedLine};
use std::ops::Range;

/// The ends of a program that `timeout` or a broken connection has stopped.
const ENDS_BY_FAULTS: [KernelNotice<'_>; 3] = [
    KernelNotice::Exited(124),
    KernelNotice::Exited(141),
    KernelNotice::Killed(KillCause::Signal(libc::SIGPIPE)),
];
/// The ends that a rule can cause in a client.
const ENDS_BY_RULES: [KillCause; 3] =
    [KillCause::Signal(libc::SIGKILL), KillCause::Signal(libc::SIGTERM), KillCause::PowerLoss];
const SUCCESS: KernelNotice<'_> = KernelNotice::Exited(0);

/// What the description of a cluster says about a program.
#[derive(Clone, Copy)]
pub(super) struct WatchedProgram {
    pub(super) name: &'static str,
    pub(super) role: ProgramRole,
    pub(super) is_adapter: bool,
    /// Whether it is a suite, whose driver judges its output and its end.
    pub(super) is_suite: bool,
    pub(super) runs_once: bool,
    pub(super) is_executable: bool,
    pub(super) allows_panics: bool,
    /// Whether a rule may kill it.
    is_exposed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ProgramPhase {
    Setup,
    Main,
    Audit,
}

/// The failures of a program, each as its end and its last line.
#[derive(Default)]
struct FailedExits {
    count: u64,
    first: Option<String>,
    /// The line that `first` quotes.
    first_line: Option<String>,
    /// The first that no fault explains.
    unexplained: Option<String>,
    /// The last result of the setup.
    setup: Option<Result<(), String>>,
    /// Whether the setup has failed before the first fault.
    is_setup_broken: bool,
    /// The line in which the inline script has failed.
    script_line: Option<usize>,
    /// The status of the latest failed exit.
    status: Option<i32>,
}

/// The panics that a program has declared.
#[derive(Default)]
struct DeclaredPanics {
    kinds: Vec<String>,
    count: u64,
    /// Whether one has occurred since the program's start, and so explains its end.
    is_recent: bool,
}

/// The responses of plain HTTP that a program has read.
#[derive(Default)]
struct HttpResults {
    successes: u64,
    errors: u64,
    first_error: Option<String>,
    /// Whether the last response since the program's start had a status from 500 on.
    is_server_failing: bool,
}

pub(super) struct ProgramWatch {
    node: u8,
    pub(super) program: WatchedProgram,
    phase: ProgramPhase,
    pub(super) printed: PrintedSigns,
    pub(super) output: OutputTail,
    /// The true times of its first start and of the end of its work.
    pub(super) work: Option<Range<Nanos>>,
    failures: FailedExits,
    declared: DeclaredPanics,
    excused: ExcusedErrors,
    runner: RunnerResults,
    http: HttpResults,
    /// Its inline script, if that stops at a failed command.
    pub(super) script: Option<String>,
}

/// What the lines of a program show, apart from its failures.
#[derive(Default)]
pub(super) struct PrintedSigns {
    lines: u64,
    /// The first line about a command that does not exist.
    missing: Option<String>,
    pub(super) unflushed: Option<String>,
}

/// Whether a shell, `timeout`, `env` or Python reports that it cannot start a command.
fn is_missing_command(line: &str) -> bool {
    // Dash prints `sh: 3: curl: not found`.
    let is_of_shell = || {
        line.split(": ").nth(1).is_some_and(|place| place.trim_start_matches("line ").parse::<u32>().is_ok())
    };
    let starts = ["failed to run command", "can't open file", "env: "];
    line.ends_with(": command not found")
        || (line.ends_with(": not found") && is_of_shell())
        || (line.ends_with("No such file or directory") && starts.iter().any(|text| line.contains(text)))
}

impl ProgramWatch {
    pub(super) fn new(
        node: u8,
        spec: &ProgramSpec,
        allows_panics: bool,
        declared_panics: Vec<String>,
        has_rules: bool,
    ) -> Self {
        let is_executable = matches!(spec.main, ProgramMain::Executable(_));
        let is_driven = matches!(spec.ready, Some(ReadySign::Driver));
        ProgramWatch {
            node,
            program: WatchedProgram {
                name: spec.name,
                role: spec.role,
                runs_once: spec.runs_once,
                is_adapter: is_driven && !spec.runs_once,
                is_suite: is_driven && spec.runs_once,
                is_executable,
                allows_panics,
                is_exposed: has_rules && spec.role == ProgramRole::Client && !spec.runs_once,
            },
            phase: ProgramPhase::Main,
            printed: PrintedSigns::default(),
            output: OutputTail::default(),
            work: None,
            failures: FailedExits::default(),
            declared: DeclaredPanics { kinds: declared_panics, ..DeclaredPanics::default() },
            excused: ExcusedErrors::default(),
            runner: RunnerResults::default(),
            http: HttpResults::default(),
            script: None,
        }
    }

    pub(super) fn is_client(&self) -> bool {
        matches!(self.program.role, ProgramRole::Client | ProgramRole::AfterHeal)
    }

    pub(super) fn line(&mut self, at: Nanos, line: &str) {
        self.printed.lines += 1;
        self.output.push(at, line, self.program.runs_once);
        if self.program.is_executable {
            if self.printed.missing.is_none() && is_missing_command(line) {
                self.printed.missing = Some(line.to_owned());
            }
            if self.program.role != ProgramRole::Server && !self.program.is_suite {
                self.runner.line(line);
            }
        }
    }

    /// Follows a notice of the kernel. `is_calm` says whether no fault has struck yet.
    pub(super) fn notice(
        &mut self,
        at: Nanos,
        notice: KernelNotice<'_>,
        is_calm: bool,
        errors: &RuntimeErrors,
    ) -> Vec<FailureRecord> {
        match notice {
            KernelNotice::Http(response) if response.starts_with(['4', '5']) => {
                self.http.errors += 1;
                self.http.is_server_failing = response.starts_with('5');
                self.http.first_error.get_or_insert_with(|| response.to_owned());
            }
            KernelNotice::Http(_) => {
                self.http.successes += 1;
                self.http.is_server_failing = false;
            }
            KernelNotice::Started | KernelNotice::SetupStarted => {
                self.excused.add_uncaught(errors, &self.output);
                self.output.clear();
                self.declared.is_recent = false;
                self.http.is_server_failing = false;
                if self.phase != ProgramPhase::Audit {
                    self.phase = if notice == KernelNotice::Started {
                        ProgramPhase::Main
                    } else {
                        ProgramPhase::Setup
                    };
                }
                self.work.get_or_insert(at..Nanos::MAX);
            }
            KernelNotice::ScriptFailed(line) => self.failures.script_line = line.parse().ok(),
            KernelNotice::StoppedForAudit => self.phase = ProgramPhase::Audit,
            KernelNotice::Killed(cause) if self.program.is_exposed && ENDS_BY_RULES.contains(&cause) => {}
            KernelNotice::Killed(_) if self.program.role == ProgramRole::Server => {}
            KernelNotice::Exited(_) | KernelNotice::Killed(_) => return self.end(notice, is_calm, errors),
            _ => {}
        }
        Vec::new()
    }

    /// Whether a notice reports that the work of a client is done.
    pub(super) fn is_done(&self, notice: KernelNotice<'_>) -> bool {
        if self.program.is_adapter {
            return notice == KernelNotice::WorkloadEnded;
        }
        notice == SUCCESS && self.phase == ProgramPhase::Main
    }

    fn end(&mut self, end: KernelNotice<'_>, is_calm: bool, errors: &RuntimeErrors) -> Vec<FailureRecord> {
        let WatchedProgram { name, role, runs_once, is_executable, allows_panics, .. } = self.program;
        let failed = |invariant: FailureName, what: &str, error: PrintedError| {
            let mut failure = FailureRecord::new(invariant, what);
            error.add_to(&mut failure);
            // Each caller of a failing check would otherwise be a bug of its own.
            failure.identity.frames.truncate(1);
            self.output.quote(&mut failure);
            failure
        };
        let described = || match self.output.last_message() {
            Some(line) => format!("{end} after {line:?}"),
            None => format!("{end}, and printed nothing"),
        };
        if self.phase == ProgramPhase::Setup {
            self.failures.setup = Some(if end == SUCCESS { Ok(()) } else { Err(described()) });
            self.failures.is_setup_broken = end != SUCCESS && (is_calm || self.failures.is_setup_broken);
            return Vec::new();
        }
        if runs_once && self.runner.ran_nothing() {
            let mut failure =
                failed(FailureName::user(name), &format!("ran no test, and {end}"), PrintedError::default());
            failure.identity.rule = FailureRule::NoTests;
            return vec![failure];
        }
        if end == SUCCESS || self.program.is_suite {
            return Vec::new();
        }
        self.failures.status = if let KernelNotice::Exited(status) = end { Some(status) } else { None };
        if runs_once {
            let what = end.to_string();
            let mut tests = self.output.failed_tests(&FailureRecord::new(FailureName::user(name), &what));
            if tests.is_empty() {
                let failure =
                    tests.push_mut(failed(FailureName::user(name), &what, self.output.last_error(false)));
                // A script may distinguish its checks only by their statuses.
                if failure.identity.error.is_empty() && end != KernelNotice::Exited(1) {
                    failure.identity.rule = FailureRule::Other(what);
                }
                self.add_failed_line(failure);
            }
            return tests;
        }
        // A client may assert that a request succeeds, and rely on its restart if a fault prevents that.
        let has_cause = ENDS_BY_FAULTS.contains(&end)
            || self.declared.is_recent
            || (self.http.is_server_failing && !is_calm)
            || (matches!(end, KernelNotice::Exited(_)) && errors.is_exit_excused);
        // A program that runs after the heal may assert what only becomes true in a later attempt.
        if role == ProgramRole::Client
            && is_executable
            && !allows_panics
            && let Some(line) = self.output.failed_assertion()
        {
            if !has_cause {
                let mut failure = failed(
                    FailureName::Assertion,
                    &format!("{end} after {line:?}"),
                    self.output.error_of(line).unwrap_or_default(),
                );
                failure.lines.push(QuotedLine { node: self.node, text: line.to_owned() });
                return vec![failure];
            }
            self.excused.add(line, &self.output);
        }
        self.failures.count += 1;
        if self.failures.first.is_none() {
            self.failures.first = Some(described());
            self.failures.first_line = self.output.last_message().map(str::to_owned);
        }
        let is_server = role == ProgramRole::Server && self.phase == ProgramPhase::Main;
        let is_explained = (is_server && !is_calm) || has_cause;
        if !is_explained && !allows_panics {
            self.failures.unexplained.get_or_insert_with(described);
        }
        Vec::new()
    }

    fn add_failed_line(&self, failure: &mut FailureRecord) {
        if let (Some(script), Some(status)) = (&self.script, self.failures.status) {
            name_failed_line(failure, script, self.failures.script_line, status);
        }
    }

    /// Counts a failure if the program has declared it, and returns whether it has.
    pub(super) fn accept_declared(&mut self, failure: &FailureRecord) -> bool {
        let kinds = &self.declared.kinds;
        let is_declared = panic_kind(&failure.identity)
            .is_some_and(|kind| kinds.contains(&kind) || kinds.contains(&without_folders(&kind)));
        if is_declared {
            self.declared.count += 1;
            self.declared.is_recent = true;
            self.excused.declared.insert(failure.identity.clone());
        }
        is_declared
    }

    /// Adds what the program has printed to a failure that its kernel has reported.
    pub(super) fn add_output(&self, at: Nanos, failure: &mut FailureRecord) {
        let identity = &mut failure.identity;
        if identity.invariant == FailureName::CrashLoop {
            self.output.last_error(self.program.role.is_in_boot()).add_to(failure);
            self.add_failed_line(failure);
        } else if identity.invariant == FailureName::Crash {
            let is_bare_abort = identity.rule == FailureRule::Abort && identity.error.is_empty();
            let error = if is_bare_abort {
                self.output.abort_reason(at)
            } else {
                self.output.error_of(&identity.error)
            };
            if let Some(error) = error {
                identity.error = error.essence;
                if !error.frames.is_empty() {
                    identity.frames = error.frames;
                }
            }
            if self.program.runs_once {
                self.output.quote(failure);
            }
        }
    }

    /// Completes the failure of a program that has not finished, and adds those of its tests that had failed by then.
    pub(super) fn unfinished(&self, mut hang: FailureRecord) -> Vec<FailureRecord> {
        if self.program.runs_once {
            self.output.quote(&mut hang);
            let suite = FailureRecord::new(
                FailureName::user(self.program.name),
                "reported a failed test, and did not end",
            );
            return [vec![hang], self.output.failed_tests(&suite)].concat();
        }
        if let Some(end) = self.failures.first.as_ref().filter(|_| self.program.is_executable) {
            hang.what += &format!("; it {end}, and was started again, unlike a [test]");
            self.add_failed_line(&mut hang);
            hang.lines
                .extend(self.failures.first_line.clone().map(|text| QuotedLine { node: self.node, text }));
        }
        vec![hang]
    }

    pub(super) fn report(&self, errors: &RuntimeErrors, to: &mut SubjectEvidence) {
        to.count("lines", self.printed.lines);
        for (label, number) in [
            (
                "passed runs",
                u64::from(
                    self.program.runs_once && self.work.as_ref().is_some_and(|work| work.end < Nanos::MAX),
                ),
            ),
            ("passed tests", self.runner.passed),
            ("failed exits", self.failures.count),
            ("intended panics", self.declared.count),
            ("uncaught exceptions", errors.uncaught.len() as u64),
            ("HTTP successes", self.http.successes),
            ("HTTP errors", self.http.errors),
        ] {
            if number > 0 {
                to.count(label, number);
            }
        }
        if let Some(failure) = &self.failures.first {
            to.quote(failure);
        }
        self.report_failures(errors, to);
        if let Some(result) = &self.failures.setup {
            // A fault may explain a failure in some seeds, and another instance's success must not cancel any other.
            let sound = if result.is_ok() { 1 << 32 } else { 0 };
            let doubtful = if self.failures.is_setup_broken { u64::MAX } else { 1 };
            to.weigh(WarningKind::FailedSetup, doubtful, sound, || {
                Doubt::new("its setup never succeeded", "correct the setup; the program starts without it")
                    .with_example(result.as_ref().err().map_or("", String::as_str))
            });
        }
        if self.is_client() && !self.program.runs_once && self.http.successes + self.http.errors > 0 {
            to.expect(WarningKind::HttpErrors, self.http.successes > 0, || {
                Doubt::new(
                    "every response of HTTP was an error",
                    "check the path, the method and the server's log",
                )
                .with_example(self.http.first_error.as_deref().unwrap_or_default())
            });
        }
    }

    fn expects_exceptions(&self) -> bool {
        // A test may provoke exceptions, and its runner has judged them.
        self.program.allows_panics || self.program.is_suite || self.runner.summary.is_some()
    }

    /// Reports the errors that were excused, with a note if an exception has ended a process right after a failed call.
    pub(super) fn note_excused(&self, errors: &RuntimeErrors, evidence: &mut Evidence) {
        let mut excused = self.excused.clone();
        excused.add_uncaught(errors, &self.output);
        excused.report(self.program, evidence);
        if let Some(message) = errors.first_excused.as_ref().filter(|_| !self.expects_exceptions()) {
            let text = format!("exited after a failed call or a disk fault, which is no failure: {message}");
            add_note(evidence, &self.subject(), &text);
        }
    }

    fn report_failures(&self, errors: &RuntimeErrors, to: &mut SubjectEvidence) {
        let mut warn = |kind: WarningKind, example: Option<&String>, what: &str, remedy: &str| {
            if let Some(example) = example {
                to.warn(kind, Doubt::new(what, remedy).with_example(example));
            }
        };
        let exception = errors
            .first_uncaught
            .as_ref()
            .or(errors.first_mistake.as_ref())
            .filter(|_| !self.expects_exceptions());
        let what = match errors.first_uncaught {
            Some(_) => "an uncaught exception ended a process",
            None => "printed an exception that points to a mistake",
        };
        warn(
            WarningKind::Exception,
            exception,
            what,
            "correct or handle it; a judge `never` makes it a violation",
        );
        warn(
            WarningKind::FailedExit,
            self.failures
                .unexplained
                .as_ref()
                .filter(|_| exception.is_none() && self.runner.failure.is_none()),
            "failed without a fault to explain it, and was started again",
            match self.program.role {
                ProgramRole::Server => "replay that seed with --verbose --kind log, and correct the cause",
                _ if self.program.is_adapter => {
                    "print the error as a result, or exit with status 0 to be restarted"
                }
                _ => "make it a test if its failure is a finding, or else let it retry by itself",
            },
        );
        warn(
            WarningKind::HiddenFailure,
            self.runner.failure.as_ref(),
            "a test failed, but the program succeeded in the end",
            "run it as a test that ends with the status of its runner, without a pipe or a later command",
        );
        warn(
            WarningKind::NoTests,
            self.runner.summary.as_ref().filter(|_| self.runner.ran_nothing()),
            "its runner ran no test",
            "add the tests to its files, and check the runner's filter",
        );
        warn(
            WarningKind::MissingCommand,
            self.printed.missing.as_ref(),
            "a command was not found",
            "install it, or add it to `files`, `machine_paths` or `PATH`",
        );
        warn(
            WarningKind::Buffered,
            self.printed.unflushed.as_ref(),
            "a line for the judges stayed in its buffer, so that none has read it",
            "flush each line: `stdbuf -oL` for C, `$| = 1` in Perl, `$stdout.sync = true` in Ruby",
        );
    }
}
