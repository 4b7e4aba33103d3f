//! Runs scenarios under `cargo test`: [`check`] runs one as the `run` command does, and panics with the same report.
//!
//! ```no_run
//! # use seedfast_campaign as seedfast;
//! # fn register() -> seedfast_scenarios::toy::Toy { seedfast_scenarios::toy::TOY }
//! #[test]
//! fn no_acknowledged_write_is_lost() {
//!     seedfast::check(register()).seeds(200).run();
//! }
//! ```
//!
//! `#[seedfast::test(seeds = 200)]` on a function that returns the scenario has the same effect. A test runs the same
//! seeds every time, from 0 on, so that its result changes only with the code. Environment variables can change what is
//! run:
//!
//! | variable | effect |
//! |---|---|
//! | `SEEDFAST_SEED=26` | run this seed alone, twice, and write its events and its picture beside the bundle |
//! | `SEEDFAST_SEED=a.repro` | replay this bundle, edited or not |
//! | `SEEDFAST_SEEDS=20000` | run this number of seeds, or a range of them (`20000..40000`) |
//! | `SEEDFAST='why 26'` | run this command instead: `run`, `explore`, `merge`, `replay`, `shrink`, `show`, `play`, `why`, `fixed` or `keep`, with its flags |
//!
//! All files are written to `seedfast/PACKAGE/TEST/` in cargo's target directory.
//! A test first tries the regressions in `seedfast-regressions/TEST/` of its package, and those that a program has kept for
//! its scenario.
//!
//! By default a test runs 100 seeds on all CPUs, runs 10 % of them twice, and shrinks a failure for 10 s.
//!
//! A command in `SEEDFAST` outranks the other variables, and fails the test unless its exit code is 0. It has all its
//! flags but `--set`. Only `play` needs the feature `cli`.
//!
//! - The scenario's name can be left out. For `fixed` and `keep`, a seed stands for the bundle that the test saved for
//!   it.
//! - The test's arguments are the defaults, and files go to its directory. Relative paths begin where cargo was
//!   started.
//! - The object of `--json` is one line among those of the test runner. Signals are left alone.
//! - A command that a report prints repeats the flags of the `cargo test` that ran, such as `--workspace`, so it
//!   compiles nothing again. Variables such as `RUSTFLAGS` have to be the same too. Without `/proc`, it names the
//!   package instead, and paths begin there.

mod cargo;
mod commands;
pub(crate) mod directed;
mod exploration;

pub use exploration::ExplorationCheck;

use crate::base::files;
use crate::base::hint::ReplayHint;
use crate::base::identity;
use crate::base::panics;
use crate::base::secrets;
use crate::base::seeds::{self, SeedRange, Seeds, Shard};
use crate::base::stack::Nesting;
use crate::base::text::{Console, Paint, shell_path};
use crate::base::user_error::UserError;
use crate::commands::replay;
use crate::engine::campaign::{Campaign, CampaignError, Findings};
use crate::engine::new_process::EntryPoint;
use crate::explain;
use crate::investigation::{ShrinkBudget, investigate};
use crate::options::{ReplayArgs, Show};
use crate::report::conclusion::Conclusion;
use crate::report::warning_class::Strictness;
use crate::report::{self, Saved};
use crate::run::pool::processors;
use crate::show;
use crate::store::bundle::Bundle;
use crate::store::regression;
use crate::store::regression_directories::RegressionDirectories;
use cargo::command;
use seedfast_harness::inert;
use seedfast_sim::Scenario;
use std::fmt;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Default number of seeds of a test.
const SEEDS: u64 = 100;

/// A scenario that will be run as a test.
#[must_use = "nothing runs before `run` is called"]
pub struct Check {
    scenario: &'static dyn Scenario,
    first: u64,
    seeds: u64,
    jobs: Option<usize>,
    rerun_percent: u8,
    watchdog: Duration,
    shrink_for: Duration,
    name: Option<String>,
    expected_panic: Option<&'static str>,
}

impl fmt::Debug for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Check")
            .field("scenario", &self.scenario.name())
            .field("first", &self.first)
            .field("seeds", &self.seeds)
            .finish_non_exhaustive()
    }
}

/// Creates a test of `scenario`. By default it runs 100 seeds from 0 on, on all processors, and a tenth of them twice.
pub fn check(scenario: impl Scenario + 'static) -> Check {
    Check {
        // A worker that the watchdog gave up may use the scenario until the process ends.
        scenario: Box::leak(Box::new(scenario)),
        first: 0,
        seeds: SEEDS,
        jobs: None,
        rerun_percent: 10,
        watchdog: Duration::from_secs(60),
        shrink_for: Duration::from_secs(10),
        name: None,
        expected_panic: None,
    }
}

/// The seeds or the bundle that the environment variables select.
#[derive(Debug, PartialEq, Eq)]
enum EnvironmentSelection {
    Nothing,
    Seed(u64),
    Bundle(PathBuf),
    Seeds(Seeds),
}

impl EnvironmentSelection {
    fn read(variable: impl Fn(&str) -> Option<String>) -> Result<EnvironmentSelection, UserError> {
        if let Some(text) = variable("SEEDFAST_SEED") {
            let is_path = text.contains(['/', '\\']) || text.ends_with(".repro");
            return if is_path {
                Ok(EnvironmentSelection::Bundle(text.into()))
            } else {
                seeds::seed(&text)
                    .map(EnvironmentSelection::Seed)
                    .map_err(|why| UserError::new(format!("SEEDFAST_SEED: {why}")))
            };
        }
        let Some(text) = variable("SEEDFAST_SEEDS") else { return Ok(EnvironmentSelection::Nothing) };
        text.parse()
            .map(EnvironmentSelection::Seeds)
            .map_err(|why| UserError::new(format!("SEEDFAST_SEEDS: {why}")))
    }
}

impl Check {
    /// Sets the number of seeds, at least 1.
    pub fn seeds(mut self, seeds: u64) -> Self {
        self.seeds = seeds;
        self
    }

    /// Sets the first seed; 0 by default.
    pub fn first(mut self, first: u64) -> Self {
        self.first = first;
        self
    }

    /// Sets the number of seeds that run at the same time; by default one for each processor. It does not change the
    /// result.
    pub fn jobs(mut self, jobs: usize) -> Self {
        self.jobs = Some(jobs);
        self
    }

    /// Sets the percentage of seeds that are run twice and compared byte for byte. Unless it is 0, the first seed is
    /// too.
    pub fn rerun(mut self, percent: u8) -> Self {
        self.rerun_percent = percent;
        self
    }

    /// Sets the maximum duration of one seed on the wall clock before it counts as looping forever.
    pub fn watchdog(mut self, watchdog: Duration) -> Self {
        self.watchdog = watchdog;
        self
    }

    /// Sets the time on the wall clock for which a failure is shrunk; 10 s by default. Zero turns shrinking off.
    pub fn shrink_for(mut self, time: Duration) -> Self {
        self.shrink_for = time;
        self
    }

    /// Sets the test's path, beginning with the crate, for the command that replays a seed. Without it, the thread's
    /// name is used, which is right if tests run in parallel.
    pub fn named(mut self, path: &str) -> Self {
        self.name = Some(path.split_once("::").map_or(path, |(_, test)| test).to_owned());
        self
    }

    /// Passes on the text of `#[should_panic]`, so that such a test does not fail for being skipped.
    #[doc(hidden)]
    pub fn expected_panic(mut self, text: &'static str) -> Self {
        self.expected_panic = Some(text);
        self
    }

    /// Returns whether the scenario cannot run on this platform, and reports that.
    fn skips(&self) -> bool {
        let Some(reason) = self.scenario.executor().and_then(|executor| executor.unsupported_platform())
        else {
            return false;
        };
        let name = self.name().unwrap_or_else(|| self.scenario.name().to_owned());
        // The test runner discards the `eprintln!` of a test that passes, but not this.
        let _ = std::io::stderr().write_all(format!("\nSKIPPED  {name}: no seed ran; {reason}\n").as_bytes());
        if let Some(text) = self.expected_panic {
            panic!("the test was skipped; a run would have to panic with: {text}");
        }
        true
    }

    /// Runs the test. If the scenario needs another platform, it only prints `SKIPPED` and the reason.
    ///
    /// # Panics
    /// If an invariant broke or two runs of a seed differed, with a report (the invariant, the faults, the story,
    /// the command that replays it); if a warning or an item to review makes the result doubtful; if the scenario refused the plan of a seed, after the other seeds have run;
    /// or if the environment is invalid, with one sentence.
    #[track_caller]
    pub fn run(self) {
        if self.skips() {
            return;
        }
        let Some(_entry) = self.enter() else { return };
        if let Some(line) = requested_command() {
            return Nesting::Ordinary.enter(|| self.run_command(&line));
        }
        let result = Nesting::Ordinary.enter(|| {
            EnvironmentSelection::read(|name| std::env::var(name).ok()).and_then(|asked| match asked {
                EnvironmentSelection::Bundle(path) => self.replay(&path),
                EnvironmentSelection::Seed(seed) => self.one(seed),
                EnvironmentSelection::Nothing => self.campaign(self.first, self.seeds),
                EnvironmentSelection::Seeds(Seeds::Count(seeds)) => self.campaign(self.first, seeds),
                EnvironmentSelection::Seeds(Seeds::Range(first, end)) => self.campaign(first, end - first),
            })
        });
        match result {
            Ok(TestReport { broken: false, text }) => print!("{}", inert::text(&text)),
            Ok(TestReport { broken: true, text }) => panic!("\n\n{}", inert::text(&text)),
            Err(problem) => panic!("{}", inert::text(&problem.to_string())),
        }
    }

    /// Lets a new process find this check, if it runs on the thread that the test runner has named after the test.
    fn enter(&self) -> Option<EntryPoint> {
        let name = self.name().filter(|name| std::thread::current().name() == Some(name.as_str()));
        let arguments = name.map(|name| vec![name.into(), "--exact".into(), "--include-ignored".into()]);
        EntryPoint::enter(&[self.scenario], arguments)
    }

    /// Returns the directory of this test's regressions.
    fn regressions(&self) -> PathBuf {
        let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default());
        package.join(regression::DIRECTORY).join(subdirectory(&self.name()).file_name().unwrap_or_default())
    }

    fn campaign(&self, first: u64, seeds: u64) -> Result<TestReport, UserError> {
        self.campaign_after(
            &[RegressionDirectories::of_test(self.scenario, &self.regressions())],
            first,
            seeds,
            Strictness::Campaign,
        )
    }

    fn campaign_after(
        &self,
        regressions: &[RegressionDirectories],
        first: u64,
        seeds: u64,
        strictness: Strictness,
    ) -> Result<TestReport, UserError> {
        if seeds == 0 {
            return Err(UserError::new("0 seeds test nothing; run at least one"));
        }
        panics::prepare();
        let campaign = Campaign {
            scenarios: vec![self.scenario],
            span: SeedRange { first, end: first.saturating_add(seeds), shard: Shard::WHOLE },
            jobs: self.jobs.unwrap_or_else(processors),
            limit: None,
            rerun_percent: self.rerun_percent,
            keep_going: false,
            watchdog: self.watchdog,
        };
        let name = self.name();
        let again = ReplayHint::Test(&command(&name));
        let directory = directory(&name);
        // A test reads no unrelated directory, so it skips no file.
        let regressions = campaign.try_regressions(regressions, &directory, &mut drop)?;
        let state = crate::base::identity::with_test_command(command(&name), || {
            campaign.proceed_after(&regressions, campaign.start(), &mut |_| {}, &mut |_| {
                ControlFlow::Continue(())
            })
        });
        let mut conclusion = Conclusion::of(
            &campaign,
            state.map_err(|stopped| match stopped {
                CampaignError::UserError(problem) => problem,
                CampaignError::Panicked { at, message } => {
                    UserError::new(report::harness_panic(at, &message, again))
                }
            })?,
        );
        conclusion.add_regressions(regressions);
        conclusion.strictness = strictness;
        let (saved, unsaved) = save(&conclusion.findings, &directory);
        conclusion.saved = saved;
        conclusion.test_command = Some(command(&name));
        let budget = ShrinkBudget { each: self.shrink_for, overtime_factor: 0 };
        // The progress is of no use in a report that is printed afterwards.
        (conclusion.investigations, _) = captured(|console| {
            Ok(investigate(&campaign, &conclusion.findings, Default::default(), budget, &directory, console))
        })?;

        let mut text = explain::inputs::check(self.scenario, &directory).unwrap_or_default();
        let broken = conclusion.exit_code() != 0;
        if conclusion.has_held() {
            text += &report::text(&conclusion, false, Paint(false));
        } else {
            text += &report::problems(&conclusion);
            text.extend(unsaved.map(|problem| format!("  no bundle    {problem}\n\n")));
            text += &conclusion.verdict(Paint(false));
        }
        if !broken && !conclusion.warnings().is_empty() {
            self.show_warnings(&secrets::mask(&conclusion.verdict(Paint(false))));
        }
        Ok(TestReport { broken, text: secrets::mask(&text) })
    }

    /// Prints a verdict with warnings where the test runner does not discard it, although the test passes.
    fn show_warnings(&self, verdict: &str) {
        let name = self.name().unwrap_or_else(|| self.scenario.name().to_owned());
        let _ = std::io::stderr()
            .write_all(inert::text(&format!("\nWARNING  {name}: {}\n", verdict.trim_end())).as_bytes());
    }

    /// Runs one seed and writes its events and its picture to files.
    fn one(&self, seed: u64) -> Result<TestReport, UserError> {
        let name = self.scenario.name();
        self.with_files(
            self.campaign_after(&[], seed, 1, Strictness::Part)?,
            name,
            Some(seed),
            &crate::store::bundle::file_stem(name, seed),
        )
    }

    /// Writes the events and the picture of a seed or a bundle, and adds their paths to its report.
    fn with_files(
        &self,
        mut report: TestReport,
        what: &str,
        seed: Option<u64>,
        stem: &str,
    ) -> Result<TestReport, UserError> {
        let beside = |ending: &str| directory(&self.name()).join(format!("{stem}.{ending}"));
        let (events, picture) = (beside("txt"), beside("html"));
        let (what, seed, watchdog) = (what.to_owned(), seed.map(|seed| seed.to_string()), self.watchdog);
        let options = ReplayArgs { what, seed, verbose: true, watchdog, ..ReplayArgs::default() };
        let lines = match captured(|console| replay::replay(&[self.scenario], &options, console)) {
            Ok((_, lines)) => lines,
            // A refused seed has no events, and the report has the reason.
            Err(_) if report.broken => return Ok(report),
            Err(problem) => return Err(problem),
        };
        std::fs::create_dir_all(directory(&self.name())).map_err(|error| {
            UserError::new(format!("cannot create {}: {error}", directory(&self.name()).display()))
        })?;
        files::write(&events, lines.as_bytes())?;
        let out = Some(picture.clone());
        let options = Show { what: options.what, seed: options.seed, out, watchdog, ..Show::default() };
        captured(|console| show::show(&[self.scenario], &options, console))?;
        report.text.push_str(&format!(
            "its events   {}\nits picture  {}\n",
            events.display(),
            picture.display()
        ));
        Ok(report)
    }

    fn replay(&self, bundle: &Path) -> Result<TestReport, UserError> {
        identity::set_test_command(command(&self.name()));
        let file = bundle.to_string_lossy();
        let options = ReplayArgs { what: file.to_string(), watchdog: self.watchdog, ..ReplayArgs::default() };
        let (code, text) = captured(|console| replay::replay(&[self.scenario], &options, console))?;
        // The executable of a test has no command `replay`.
        let (hint, test) = (
            ReplayHint::File(&file),
            format!("SEEDFAST_SEED={} {}", shell_path(bundle), command(&self.name())),
        );
        let text = text.replace(&hint.check("", 0), &test).replace(&hint.command("", 0), &test);
        let is_stuck = text.lines().any(|line| line.starts_with("STUCK"));
        let (report, stem) = (TestReport { broken: code != 0, text }, bundle.file_stem().unwrap_or_default());
        if is_stuck { Ok(report) } else { self.with_files(report, &file, None, &stem.to_string_lossy()) }
    }

    fn name(&self) -> Option<String> {
        // On the main thread, tests run one after another, and its name is always `main`.
        let thread = || std::thread::current().name().filter(|name| *name != "main").map(str::to_owned);
        self.name.clone().or_else(thread)
    }
}

/// Returns the command in the variable `SEEDFAST`.
fn requested_command() -> Option<String> {
    // Scripts also use this name for the path of the program, which is no command.
    std::env::var("SEEDFAST").ok().filter(|line| !line.is_empty() && !Path::new(line).is_file())
}

/// Runs a command, and returns its exit code and its output.
fn captured<T>(
    command: impl FnOnce(&mut Console<'_>) -> Result<T, UserError>,
) -> Result<(T, String), UserError> {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut console = Console { out: &mut out, err: &mut err, colour: false, live: false };
    panics::prepare();
    let code = panics::escaping(|| Nesting::Ordinary.enter(|| command(&mut console)))
        .map_err(|problem| UserError::new(format!("error: {problem}")))?;
    Ok((code, String::from_utf8_lossy(&[err, out].concat()).into_owned()))
}

/// The result of a test.
struct TestReport {
    broken: bool,
    text: String,
}

/// Returns the directory for a test's bundles.
fn directory(name: &Option<String>) -> PathBuf {
    // Cargo marks the target directory with this file. An executable elsewhere has been moved out of it.
    let target = std::env::current_exe().ok().and_then(|executable| {
        executable.ancestors().find(|above| above.join("CACHEDIR.TAG").is_file()).map(Path::to_path_buf)
    });
    target.unwrap_or_else(std::env::temp_dir).join("seedfast").join(subdirectory(name))
}

/// Returns the relative path that separates a test's files from those of others.
fn subdirectory(name: &Option<String>) -> PathBuf {
    let package = std::env::var("CARGO_PKG_NAME").unwrap_or_else(|_| "tests".to_owned());
    let name = name.as_deref().unwrap_or("a-test").replace("::", ".");
    Path::new(&package).join(name)
}

/// Writes the bundles. The test reports its result in any case, so an error here is only added to the report.
fn save(findings: &Findings, directory: &Path) -> (Saved, Option<UserError>) {
    let (mut saved, mut unsaved) = (Saved::new(), None);
    let mut write = |bundle: &Bundle| -> Result<(), UserError> {
        let path = directory.join(bundle.file_name());
        std::fs::create_dir_all(directory)
            .map_err(|error| UserError::new(format!("cannot create {}: {error}", directory.display())))?;
        bundle.write(&path)?;
        saved.insert(bundle.key(), path);
        Ok(())
    };
    for failure in findings.signatures.values().flat_map(|signature| &signature.examples) {
        if let Err(problem) = write(&failure.bundle) {
            unsaved.get_or_insert(problem);
        }
    }
    (saved, unsaved)
}

#[cfg(test)]
mod tests;
