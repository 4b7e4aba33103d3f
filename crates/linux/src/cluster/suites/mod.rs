//! Suites: the tests that a project already has, one in each run (`docs/simulating/existing-tests.md`).
//!
//! ```text
//! boot: the command starts, and its runner lists the tests | checkpoint | the plan selects a test ─► verdict
//! ```
//!
//! The boot has to fit in `--watchdog`. The image of a suite, if it has one, must contain `/bin/sh`. A test that fails
//! alone and without faults is a finding of `explore` and a warning of `run`, and gets no faults. A test that polls far
//! more often than usual is stopped before `hang_after`, and counts as undecided.

mod aliases;
mod baselines;
pub(super) mod compiled;
mod driver;
mod junit;
mod repeats;
mod verdicts;
#[cfg(feature = "cluster-file")]
mod xml;

pub(crate) use baselines::{DrawnTests, SuiteBaselines};
pub(crate) use driver::SuiteDriver;

use crate::SuiteRunner;
use crate::cluster::plan::nanos;
use crate::cluster::{Cluster, ProgramSpec, strings};
use crate::kernel::{NodeSetup, ReadySign};
use crate::platform::{Launch, ProgramMain};
use driver::{SuiteSelection, SuiteState};
use seedfast_harness::sampler::SECOND;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_languages::suites::compiled::TestCompiler;
use seedfast_languages::suites::{HOOKS_DIRECTORY, SHELL, hook_files};
use seedfast_sim::{Fault, Nanos, Plan, PlanKey, SuiteTest};
use std::rc::Rc;
use std::time::Duration;

/// The name for any runner that writes JUnit XML.
pub(super) const JUNIT: &str = "junit";
/// The numbers that shrinking has to keep.
pub(super) const PINNED_NUMBERS: [PlanKey; 4] =
    [PlanKey::TestTurns, PlanKey::TestRepeats, PlanKey::HealDelay, PlanKey::DrawnTests];
/// The families that are no default with a suite. Tests rightly assume that their data stays and that clocks agree.
const OPT_IN_FAMILIES: [FaultFamily; 4] =
    [FaultFamily::Crashes, FaultFamily::PowerLosses, FaultFamily::Clocks, FaultFamily::DiskErrors];

#[derive(Clone)]
pub(crate) struct SuiteSpec {
    runner: Option<&'static str>,
    /// The path or the pattern of its reports.
    junit: Option<String>,
    select: Vec<String>,
    hang_after: Nanos,
    /// Why its tests could not be compiled.
    error: Option<String>,
}

impl Default for SuiteSpec {
    fn default() -> Self {
        SuiteSpec { runner: None, junit: None, select: Vec::new(), hang_after: 600 * SECOND, error: None }
    }
}

pub(super) fn heal_delay(plan: &Plan) -> Nanos {
    plan.get(&PlanKey::HealDelay).unwrap_or(0)
}

fn left_out_by(plan: &Plan) -> impl Iterator<Item = SuiteTest> {
    plan.workload
        .keys()
        .filter_map(|key| if let PlanKey::LeftOut(test) = key { Some(test.clone()) } else { None })
}

/// Returns the index of the script in the words of a command such as `sh -c SCRIPT`.
fn script_index(words: &[String]) -> Option<usize> {
    let [shell, flags, _] = words else { return None };
    (shell.ends_with("sh") && flags.starts_with('-') && flags.ends_with('c')).then_some(2)
}

impl Cluster {
    /// Adds the existing tests of a project, with the command that runs them, such as `["pytest", "tests"]`.
    ///
    /// Each seed runs one test that passes without faults, and fits its faults into that test's time. The test may fail
    /// with the error of a connection; any other failure is a violation. A suite implies [`boot_once`](Self::boot_once).
    /// End with [`warm_up_until_ready`](Self::warm_up_until_ready), so that the runner starts only once.
    ///
    /// # Panics
    /// If the command is empty.
    #[track_caller]
    pub fn suite(self, name: &'static str, command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let (main, arguments) = crate::cluster::spec::executables::split_command(strings(command));
        self.add(name, 1, crate::kernel::ProgramRole::Client, main).args(arguments).make_suite()
    }

    /// Makes the client that was added last a suite.
    pub(super) fn make_suite(mut self) -> Self {
        let program = self.last();
        program.ready = Some(ReadySign::Driver);
        let name = program.name;
        self.suites.entry(name).or_default();
        if !self.has_stated_families {
            self.faults.families.retain(|family| !OPT_IN_FAMILIES.contains(family));
        }
        let install = |cluster: Self, (path, text)| cluster.file(format!("{HOOKS_DIRECTORY}/{path}"), text);
        hook_files().fold(self, install).once().boot_once()
    }

    #[track_caller]
    fn last_suite(&mut self) -> &mut SuiteSpec {
        let name = self.last().name;
        self.suites.get_mut(name).expect("add a suite before its settings")
    }

    /// Names the runner of the suite that was added last. By default it is recognised when it starts.
    ///
    /// # Panics
    /// If the program that was added last is not a suite, as do the other settings of suites.
    #[track_caller]
    pub fn suite_runner(self, runner: SuiteRunner) -> Self {
        self.runner_named(runner.name())
    }

    #[track_caller]
    pub(super) fn runner_named(mut self, runner: &'static str) -> Self {
        self.last_suite().runner = Some(runner);
        self.changed()
    }

    /// Reads the verdicts of the suite that was added last from the JUnit XML that it writes to this path, which may
    /// contain `*`. It needs the feature `images`.
    #[track_caller]
    pub fn junit_report(mut self, path: impl Into<String>) -> Self {
        self.last_suite().junit = Some(path.into());
        self.changed()
    }

    /// Sets the further arguments with which a suite that has a [report](Self::junit_report) runs only one test.
    /// `{test}` and `{class}` stand for its name and its class, and `{method}` for its name without parameters.
    /// Without them, each run has the whole suite.
    #[track_caller]
    pub fn select_test_with(mut self, arguments: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.last_suite().select = strings(arguments);
        self.changed()
    }

    /// Sets the time from the heal after which a test of the suite that was added last has hung; 10 minutes by default.
    #[track_caller]
    pub fn hang_after(mut self, time: Duration) -> Self {
        self.last_suite().hang_after = nanos(time);
        self.changed()
    }

    pub(super) fn check_suites(&self) -> Result<(), String> {
        for program in &self.programs {
            let Some(SuiteSpec { runner, junit, select, hang_after, error }) = self.suites.get(program.name)
            else {
                continue;
            };
            let mistake = match (runner, junit) {
                _ if let Some(error) = error => error,
                (Some(JUNIT), None) => "needs `junit`, the path of the XML that its runner writes",
                (Some(runner), Some(_)) if *runner != JUNIT => {
                    "has both a `runner` and `junit`: remove one of them"
                }
                (_, None) if !select.is_empty() => {
                    "has `select`, which is only for a suite with `junit`: remove it"
                }
                _ if !select.is_empty()
                    && !select.iter().any(|word| {
                        ["{test}", "{class}", "{method}"].iter().any(|part| word.contains(part))
                    }) =>
                {
                    "needs {test}, {class} or {method} in `select`, as in \"--filter {test}\""
                }
                _ if *hang_after == 0 => "needs a `hang_after` above 0",
                _ if self.executables.locate(program, SHELL).is_none() => "needs an image with /bin/sh",
                _ => continue,
            };
            return Err(format!("the suite `{}` {mistake}", program.name));
        }
        Ok(())
    }

    /// Whether a number of a plan concerns a suite of this cluster.
    pub(super) fn is_suite_number(&self, key: &PlanKey) -> bool {
        match key {
            PlanKey::Test(test) | PlanKey::LeftOut(test) => self.suites.contains_key(&*test.suite),
            PlanKey::ListsTests | PlanKey::ListsOtherRunners | PlanKey::ReportedTests(_) => true,
            _ => PINNED_NUMBERS.contains(key),
        }
    }

    fn suite_selection(&self, suite: &str, plan: &Plan) -> Result<SuiteSelection, String> {
        let own = |test: SuiteTest| (test.suite == suite).then_some(test.name);
        let mut selected = Vec::from_iter(SuiteTest::selected_by(plan).into_iter().filter_map(own));
        if selected.len() > 1 {
            return Err(format!("a run has only one test of the suite `{suite}`: remove the other numbers"));
        }
        let heal = plan.schedule.faults.iter().find(|timed| timed.fault == Fault::Heal);
        Ok(SuiteSelection {
            lists: plan.has(&PlanKey::ListsTests),
            test: selected.pop(),
            lists_others: plan.has(&PlanKey::ListsOtherRunners),
            is_drawn: plan.has(&PlanKey::DrawnTests),
            repeats: repeats::mode_of(plan),
            reported_tests: plan
                .get(&PlanKey::ReportedTests(suite.to_owned()))
                .map_or(0, |tests| tests as usize),
            left_out: left_out_by(plan).filter_map(own).collect(),
            max_turns: plan.get(&PlanKey::TestTurns).filter(|turns| *turns > 0).unwrap_or(u64::MAX),
            heal_delay: heal_delay(plan),
            faults_for: heal.map_or(0, |heal| heal.at.saturating_sub(nanos(self.times.warm_up))),
        })
    }

    /// Returns the driver of each suite, and puts the command of its node under the shell that reports to that.
    pub(super) fn suite_drivers(
        &self,
        plan: &Plan,
        nodes: &mut [NodeSetup],
    ) -> Result<Vec<Rc<SuiteDriver>>, String> {
        let mut drivers = Vec::new();
        for ((program @ ProgramSpec { name, .. }, _), setup) in self.nodes().zip(nodes) {
            let (Some(spec), Some(launch)) = (self.suites.get(name), &setup.launch) else { continue };
            let mut words = launch.arguments.clone();
            let mut state = SuiteState::default();
            state.selection = self.suite_selection(name, plan)?;
            state.hooks.stated = spec.runner;
            let is_compiled = spec.runner.and_then(TestCompiler::named).is_some();
            let is_script = program.own_file(words[0].as_ref()).is_some_and(|file| file.starts_with(b"#!"));
            let is_tool = is_script || crate::cluster::spec::environments::is_of_system(words[0].as_ref());
            state.hooks.binary = (is_compiled && !is_tool).then(|| words[0].clone());
            if let Some(script) = script_index(&words).filter(|_| !spec.select.is_empty()) {
                words[script] = format!("{} \"$@\"", words[script].trim_end());
                words.push("sh".to_owned());
            }
            let report = spec.junit.iter().map(|path| format!("SEEDFAST_JUNIT={path}"));
            setup.launch = Some(Rc::new(Launch {
                main: ProgramMain::Executable(SHELL.to_owned()),
                arguments: [SHELL.to_owned(), format!("{HOOKS_DIRECTORY}/suite.sh")]
                    .into_iter()
                    .chain(words)
                    .collect(),
                environment: launch.environment.iter().cloned().chain(report).collect(),
            }));
            setup.is_driven = true;
            drivers.push(Rc::new(SuiteDriver {
                node: setup.node,
                name,
                spec: spec.clone(),
                directory: program.directory().to_owned(),
                state: state.into(),
            }));
        }
        Ok(drivers)
    }
}
