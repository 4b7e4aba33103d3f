//! Drives the runner of one suite: starts it in the boot, selects a test when that ends, and waits for the verdict.

use super::repeats::TestAttempts;
use super::verdicts::{EndedTest, clipped};
use super::{SuiteSpec, aliases, junit};
use crate::kernel::{DrivenProgram, ProgramDriver, ProgramStart};
use seedfast_campaign::duration::human;
use seedfast_harness::sampler::{MILLI, SECOND};
use seedfast_languages::suites::messages::{HookMessage, ListedTest, RunnerVerdict};
use seedfast_languages::suites::{
    HOOKS_DIRECTORY, RunnerHooks, binary_message, crash, is_go_suite, is_method, started_subtest,
};
use seedfast_sim::{Nanos, ProgramError, RepeatMode, RunnerEnd, SuiteTest, TestEnding, TestExecution};
use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;

/// The statuses with which a shell reports a signal.
const SIGNAL_STATUSES: std::ops::RangeInclusive<i32> = 129..=192;
/// One turn in this time does not count towards the bound, so that a test which polls slowly can wait out a lease.
const FREE_TURN: Nanos = 10_000_000;
/// The time that servers without a sign of readiness get before the runner starts.
const START_DELAY: Nanos = 100 * MILLI;
/// The time and the turns in which a command has to reach its second runner.
const SECOND_RUNNER_TIME: Nanos = 20 * SECOND;
const SECOND_RUNNER_TURNS: u64 = 5_000;
/// A repeat may take this multiple of the turns of a run that has passed, and these spare ones.
const REPEAT_FACTOR: u64 = 4;
const SPARE_TURNS: u64 = 3_000;
/// The number of a test's last lines that are kept.
const KEPT_LINES: usize = 400;

/// What a plan asks of a suite.
#[derive(Clone, Default)]
pub(super) struct SuiteSelection {
    /// Whether all tests are to be reported as skipped.
    pub(super) lists: bool,
    pub(super) test: Option<String>,
    /// The tests that fail without faults.
    pub(super) left_out: BTreeSet<String>,
    pub(super) max_turns: u64,
    /// Whether only the tests of further runners are listed.
    pub(super) lists_others: bool,
    /// Whether a seed has drawn the test and its faults.
    pub(super) is_drawn: bool,
    pub(super) repeats: Option<RepeatMode>,
    /// The number of tests in the reports of the whole suite without faults.
    pub(super) reported_tests: usize,
    /// The time from the selection to the heal.
    pub(super) faults_for: Nanos,
    pub(super) heal_delay: Nanos,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum SuitePhase {
    #[default]
    Unstarted,
    Listing,
    /// The tests are listed, and the boot has not ended.
    Ready,
    /// The first runner was asked to exit at this time.
    ListingOthers(Nanos),
    /// A run of the selected test begins at this time.
    Running(Nanos),
    Ended,
}

/// What the selected test has done so far.
#[derive(Default)]
struct RunningTest {
    /// Its name for the runner, where the plan may have an alias.
    name: String,
    subtests: Vec<String>,
    begin: Option<Nanos>,
    has_begun: bool,
    end: Option<Nanos>,
    turns: u64,
    output: VecDeque<String>,
    reports: Vec<Vec<u8>>,
    verdict: Option<RunnerVerdict>,
    stray: Option<ProgramError>,
    /// Whether a hook runs it again in the same process.
    is_in_hook: bool,
}

/// All times are on the node's clock.
#[derive(Default)]
pub(super) struct SuiteState {
    pub(super) selection: SuiteSelection,
    pub(super) hooks: RunnerHooks,
    phase: SuitePhase,
    booted_at: Option<Nanos>,
    now: Nanos,
    tests: Vec<ListedTest>,
    /// Whether a process waits for the line that selects a test.
    awaits_selection: bool,
    /// The number of the program with the selected test.
    program: Option<usize>,
    test: RunningTest,
    pub(super) attempts: TestAttempts,
    status: Option<i32>,
    /// The results that the scene has not judged yet.
    pub(super) ended: Option<Vec<EndedTest>>,
}

pub(crate) struct SuiteDriver {
    pub(crate) node: u8,
    pub(super) name: &'static str,
    pub(super) spec: SuiteSpec,
    pub(super) directory: PathBuf,
    pub(super) state: RefCell<SuiteState>,
}

impl ProgramDriver for SuiteDriver {
    fn take_line(&self, bytes: &[u8]) -> bool {
        let line = String::from_utf8_lossy(bytes.trim_ascii_end());
        let state = &mut *self.state.borrow_mut();
        if let Some(message) = HookMessage::parse(&line) {
            self.receive(state, message);
        } else if let Some(report) = state.test.reports.last_mut() {
            report.extend(bytes);
        } else if !line.is_empty() {
            if let Some(message) = state.program.and_then(|_| binary_message(&line)) {
                self.receive(state, message);
            }
            if let Some(subtest) = state.program.and_then(|_| started_subtest(&line)) {
                if state.test.name.ends_with(&format!("/{subtest}")) {
                    // What precedes a method is the setup of its suite.
                    self.receive(state, HookMessage::Begin);
                }
                state.test.subtests.push(subtest.to_owned());
            }
            if state.test.output.len() == KEPT_LINES {
                state.test.output.pop_front();
            }
            state.test.output.push_back(clipped(&line));
            return false;
        }
        true
    }

    fn step(&self, program: &mut DrivenProgram<'_>) -> Option<u64> {
        let state = &mut *self.state.borrow_mut();
        let now = program.now();
        state.test.turns += u64::from(now != state.now);
        state.now = now;
        let booted_at = *state.booted_at.get_or_insert(now);
        match state.phase {
            SuitePhase::Unstarted if now < booted_at + START_DELAY => Some(booted_at + START_DELAY),
            SuitePhase::Unstarted => {
                state.phase = SuitePhase::Listing;
                program.start();
                None
            }
            SuitePhase::Listing => self.await_list(state, program),
            SuitePhase::Ready if now < booted_at + program.warm_up() => Some(booted_at + program.warm_up()),
            SuitePhase::Ready => self.select(state, program),
            SuitePhase::ListingOthers(since) => self.await_others(state, program, since),
            SuitePhase::Running(since) => self.await_verdict(state, program, since),
            SuitePhase::Ended => None,
        }
    }

    fn change_start(&self, start: &mut ProgramStart) {
        let state = &mut *self.state.borrow_mut();
        if matches!(state.phase, SuitePhase::Listing | SuitePhase::ListingOthers(_)) {
            state.hooks.install(start);
        } else if let Some(program) = state.program
            && start.path.strip_prefix(HOOKS_DIRECTORY.as_bytes()) == Some(b"/selected")
        {
            *start = state.hooks.programs[program].selecting(&state.test.name);
        }
    }

    fn judges_crashes(&self) -> bool {
        true
    }
}

impl SuiteDriver {
    /// Continues a boot with the selection of a seed.
    pub(crate) fn adopt(&self, of_seed: &SuiteDriver) {
        self.state.borrow_mut().selection = of_seed.state.borrow().selection.clone();
    }

    /// Whether the run has to go on for its test. The driver ends that in time.
    pub(crate) fn is_running(&self) -> bool {
        matches!(self.state.borrow().phase, SuitePhase::Running(_) | SuitePhase::ListingOthers(_))
    }

    fn receive(&self, state: &mut SuiteState, message: HookMessage<'_>) {
        match message {
            HookMessage::Descriptors(path) => state.hooks.descriptors = Some(path.to_owned()),
            HookMessage::Program(number, directory) => {
                if let Some(program) = state.hooks.programs.get_mut(number) {
                    program.directory = directory.to_owned();
                }
            }
            HookMessage::Listed(number, line) => {
                let test = state
                    .hooks
                    .programs
                    .get(number)
                    .and_then(|program| program.listed_test(line, &self.directory));
                state.tests.extend(test.map(|test| ListedTest { program: Some(number), ..test }));
            }
            HookMessage::Test(test) => state.tests.push(test),
            HookMessage::Unsupported(runner) => state.hooks.unsupported = Some(runner),
            HookMessage::Ready => state.awaits_selection = true,
            HookMessage::Begin => {
                state.test.begin = Some(state.now);
                state.test.has_begun = true;
            }
            HookMessage::Pause { is_clean } => {
                state.attempts.is_tearing_down = false;
                state.attempts.is_unclean |= !is_clean;
                state.test.end = None;
            }
            HookMessage::End => state.test.end = state.test.end.or(Some(state.now)),
            HookMessage::Verdict(verdict) => state.test.verdict = Some(verdict),
            HookMessage::StrayAssertion(error) => _ = state.test.stray.get_or_insert(error),
            HookMessage::Report => state.test.reports.push(Vec::new()),
            HookMessage::Exit(status) => state.status = Some(status),
        }
    }

    fn await_list(&self, state: &mut SuiteState, program: &mut DrivenProgram<'_>) -> Option<Nanos> {
        let status = state.status.take();
        if !state.awaits_selection && status.is_none() && program.is_running() {
            return None;
        }
        let loads_nothing = !state.tests.is_empty() && state.tests.iter().all(|test| test.is_unloaded);
        // Only the process that waits now can be asked for a test: either a runner, or the shell that starts programs.
        let mut names = BTreeSet::new();
        state.tests.retain(|test| names.insert(test.name.clone()));
        for test in &mut state.tests {
            test.can_run = match test.program {
                Some(number) => status.is_some() && number < state.hooks.programs.len(),
                None => state.awaits_selection,
            };
        }
        let has_tests =
            self.spec.junit.is_some() || state.tests.iter().any(|test| test.can_run && !test.is_unloaded);
        if has_tests && program.is_running() {
            state.phase = SuitePhase::Ready;
            state.awaits_selection = true;
            program.become_ready();
            return Some(state.now + 1);
        }
        let failure = self.without_tests(state.hooks.unsupported.as_deref(), status, loads_nothing);
        state.phase = SuitePhase::Ended;
        program.report(failure);
        None
    }

    /// Lists the tests that the command has besides those which can be selected.
    fn await_others(
        &self,
        state: &mut SuiteState,
        program: &mut DrivenProgram<'_>,
        since: Nanos,
    ) -> Option<Nanos> {
        let other = state.tests.iter().find(|test| !test.can_run && !test.is_unloaded);
        let deadline = since + SECOND_RUNNER_TIME;
        let is_over =
            state.status.is_some() || state.now >= deadline || state.test.turns > SECOND_RUNNER_TURNS;
        if other.is_none() && !is_over && !state.awaits_selection {
            return Some(deadline);
        }
        state.ended =
            Some(other.iter().map(|test| self.ended_test(state, &test.name, skipped(), "")).collect());
        state.phase = SuitePhase::Ended;
        program.notice(format_args!("runs no test"));
        None
    }

    fn select(&self, state: &mut SuiteState, program: &mut DrivenProgram<'_>) -> Option<Nanos> {
        state.test.output.clear();
        state.test.turns = 0;
        if state.selection.lists_others {
            if state.tests.iter().any(|test| test.can_run && test.program.is_none()) {
                state.awaits_selection = false;
                program.send(format_args!("null"));
            }
            state.phase = SuitePhase::ListingOthers(state.now);
            return self.await_others(state, program, state.now);
        }
        state.tests.retain(|test| test.can_run);
        let listed = state.selection.test.as_ref().and_then(|name| find_listed(&state.tests, name));
        let Some(name) =
            state.selection.test.as_ref().filter(|_| listed.is_some() || self.spec.junit.is_some())
        else {
            let tests = state.tests.iter().filter(|_| state.selection.lists);
            state.ended = Some(tests.map(|test| self.ended_test(state, &test.name, skipped(), "")).collect());
            state.phase = SuitePhase::Ended;
            program.notice(format_args!("runs no test"));
            return None;
        };
        program.notice(format_args!("runs {}", if name.is_empty() { "all tests" } else { name }));
        state.program = listed.and_then(|(test, _)| test.program);
        state.test.name = listed.map_or(name.as_str(), |(_, name)| name).to_owned();
        state.phase = SuitePhase::Running(state.now);
        state.test.begin = Some(state.now);
        self.await_verdict(state, program, state.now)
    }

    fn await_verdict(
        &self,
        state: &mut SuiteState,
        program: &mut DrivenProgram<'_>,
        since: Nanos,
    ) -> Option<Nanos> {
        let name = state.selection.test.as_deref().unwrap_or_default();
        if state.awaits_selection && state.now < since {
            return Some(since);
        }
        if std::mem::take(&mut state.awaits_selection) {
            let line = match state.program {
                Some(number) => state.hooks.programs[number].directory.clone(),
                None if self.spec.junit.is_some() => junit::selection(&self.spec.select, name),
                None => serde_json::Value::from(state.test.name.as_str()).to_string(),
            };
            program.send(format_args!("{line}"));
        }
        let deadline = self.deadline(&state.selection, since, state.now);
        let lines = || Vec::from_iter(state.test.output.iter().map(String::as_str));
        let unfinished = |ending, error| RunnerVerdict { ending, error, ..RunnerVerdict::default() };
        let verdict = match (state.test.verdict.take(), state.status, state.program) {
            (Some(verdict), ..) => verdict,
            (_, Some(status), Some(number)) => state.hooks.programs[number].verdict(status, &lines()),
            (_, status, _) if status.is_some() || !program.is_running() => crash(status, &lines()),
            _ if state.now >= deadline => unfinished(
                TestEnding::Hung,
                format!("no verdict after {}", human(self.spec.hang_after.into())),
            ),
            _ if state.test.turns.saturating_sub(state.now.saturating_sub(program.warm_up()) / FREE_TURN)
                >= state.selection.max_turns =>
            {
                unfinished(
                    TestEnding::Busy,
                    format!("no verdict after {} turns of its node", state.test.turns),
                )
            }
            _ => return Some(deadline),
        };
        let output = lines().join("\n");
        let tests = match self.spec.junit.as_ref().filter(|_| state.status.is_some()) {
            Some(path) => self.reported_tests(state, name, path, &output).unwrap_or_else(|why| {
                let error = format!("{why}; {}", verdict.error);
                vec![self.ended_test(state, name, RunnerVerdict { error, ..verdict }, &output)]
            }),
            None if state.selection.lists => {
                // A suite that was cut short has not started all of its methods.
                let is_whole = matches!(verdict.ending, TestEnding::Passed | TestEnding::Failed);
                let subtests = &state.test.subtests;
                let is_split = is_whole && subtests.iter().all(|subtest| is_method(subtest));
                let methods = subtests.iter().filter(|_| is_split).map(|method| format!("{name}/{method}"));
                program.notice(format_args!("has listed the methods of {name}"));
                methods.map(|method| self.ended_test(state, &method, skipped(), "")).collect()
            }
            None => vec![self.ended_test(state, name, verdict, &output)],
        };
        for test in &tests {
            program.notice(format_args!("{}", test.sentence()));
        }
        if state.status.is_some() && state.attempts.count == 0 {
            program.record_runner_exit(since, &|path| self.is_output(path));
        }
        self.repeat_or_end(state, program, tests, since)
    }

    fn repeat_or_end(
        &self,
        state: &mut SuiteState,
        program: &mut DrivenProgram<'_>,
        tests: Vec<EndedTest>,
        since: Nanos,
    ) -> Option<Nanos> {
        let SuiteState { selection, attempts, test, .. } = state;
        let rank = |index: &usize| {
            let TestExecution { test, ending, .. } = &tests[*index].execution;
            (selection.left_out.contains(&test.name), !ending.is_failure(), *ending != TestEnding::Passed)
        };
        let decisive = (0..tests.len()).min_by_key(rank).unwrap_or_default();
        let ending = attempts.add(tests, decisive, test.has_begun || !test.is_in_hook);
        let Some(mut pause) =
            selection.repeats.and_then(|mode| attempts.next_pause(mode, ending, self.spec.hang_after))
        else {
            state.ended = Some(std::mem::take(&mut attempts.first));
            state.phase = SuitePhase::Ended;
            return None;
        };
        if selection.is_drawn {
            pause += (since + std::mem::take(&mut selection.faults_for)).saturating_sub(state.now);
        }
        if selection.repeats == Some(RepeatMode::Once) {
            selection.max_turns = REPEAT_FACTOR * test.turns + SPARE_TURNS;
        }
        // A hook tears down the fixtures and pauses by itself. A program that has exited is started again.
        let is_in_hook = state.status.take().is_none();
        if is_in_hook {
            program.send(format_args!("{pause}e-9"));
        }
        program.notice(format_args!("runs it again after {}", human(pause.into())));
        let begin = state.now + pause;
        attempts.is_tearing_down = is_in_hook;
        *test = RunningTest {
            name: std::mem::take(&mut test.name),
            begin: Some(begin),
            is_in_hook,
            ..RunningTest::default()
        };
        state.awaits_selection = !is_in_hook;
        state.phase = SuitePhase::Running(begin);
        Some(begin)
    }

    /// Returns the selected tests of the JUnit reports, of which there is at least one.
    fn reported_tests(
        &self,
        state: &SuiteState,
        name: &str,
        path: &str,
        output: &str,
    ) -> Result<Vec<EndedTest>, String> {
        let mut cases = Vec::new();
        for report in &state.test.reports {
            cases.extend(junit::cases(report)?);
        }
        let mut tests = Vec::new();
        for case in junit::selected(cases, name) {
            // What a whole suite has printed belongs to no test in particular.
            let output = if name.is_empty() { case.output } else { format!("{output}\n{}", case.output) };
            tests.push(self.ended_test(state, &case.name, case.verdict, output.trim()));
        }
        // A runner may stop at a failure, which then has to be judged. Without one, it has died.
        let missing = state.selection.reported_tests.saturating_sub(tests.len());
        let mut failed = tests.iter().map(|test| &test.execution).filter(|test| test.ending.is_failure());
        let is_killed = state.status.is_some_and(|status| SIGNAL_STATUSES.contains(&status));
        let has_died = missing > 0
            && (is_killed || failed.all(|failed| state.selection.left_out.contains(&failed.test.name)));
        match tests[..] {
            [] if state.test.reports.is_empty() => Err(format!("{path} was not written")),
            [] if name.is_empty() => Err(format!("{path} has no test")),
            [] => Err(format!("{path} lacks the test, so check `select`")),
            _ if has_died => Err(format!("{path} lacks {missing} of its tests")),
            _ => Ok(tests),
        }
    }

    fn ended_test(&self, state: &SuiteState, name: &str, verdict: RunnerVerdict, output: &str) -> EndedTest {
        let error = verdict.error.lines().next().unwrap_or_default();
        let line =
            verdict.line.strip_prefix(&format!("{}/", self.directory.display())).unwrap_or(&verdict.line);
        let stray = state.test.stray.clone().filter(|_| verdict.ending == TestEnding::Hung);
        let execution = TestExecution {
            test: SuiteTest { suite: self.name.to_owned(), name: name.to_owned() },
            node: self.node,
            ending: verdict.ending,
            time: state.test.begin.unwrap_or(state.now)..state.test.end.unwrap_or(state.now),
            turns: state.test.turns,
            error: clipped(error),
            line: line.to_owned(),
            statement: verdict.statement,
            exception: verdict.exception.or(stray).unwrap_or_default(),
            origin: verdict.origin,
            runner: RunnerEnd {
                lacks_report: self.spec.junit.is_some()
                    && state.test.reports.is_empty()
                    && state.status.is_some_and(|status| status != 0 && !SIGNAL_STATUSES.contains(&status)),
                signal: state
                    .status
                    .filter(|status| SIGNAL_STATUSES.contains(status))
                    .map(|status| status - 128),
            },
            output: output.to_owned(),
        };
        EndedTest { statement: execution.statement.clone(), execution }
    }
}

fn skipped() -> RunnerVerdict {
    RunnerVerdict { ending: TestEnding::Skipped, ..RunnerVerdict::default() }
}

/// Returns the listed test that a name of a plan belongs to, and the name by which its runner selects that.
fn find_listed<'a>(tests: &'a [ListedTest], name: &'a str) -> Option<(&'a ListedTest, &'a str)> {
    let suite = name.rsplit_once('/').map(|(suite, _)| suite).filter(|suite| is_go_suite(suite));
    if let Some(test) = tests.iter().find(|test| test.name == name || Some(test.name.as_str()) == suite) {
        return Some((test, name));
    }
    let test = &tests[aliases::resolve(name, tests.iter().map(|test| test.name.as_str()))?];
    Some((test, &test.name))
}
