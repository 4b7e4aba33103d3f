//! The command line. A binary with its own scenarios needs to call only [`main`]:
//!
//! ```no_run
//! # use seedfast_sim::Scenario;
//! # static MINE: [&dyn Scenario; 0] = [];
//! fn main() -> std::process::ExitCode {
//!     seedfast_campaign::cli::main(&MINE)
//! }
//! ```
//!
//! Exit codes: 0 all held; 1 an invariant was violated; 2 usage or environment, or a scenario that refused its own plan
//! or panicked before a run; 3 two runs of one seed differed; 130 and 143 interrupted by SIGINT and SIGTERM. `show` gives
//! no verdict: 0 once the picture is written.
//!
//! A process or a scene must not call [`std::process::exit`] (or abort): it would end the whole program with an exit
//! code of its own and without a verdict, which nothing here can prevent. A process that cannot continue halts with
//! `Outbox::halt`, or panics. A CI job can detect such an exit, because the last line of the output, or the object of
//! `--json`, is missing then.

mod annotate;
mod ci;
mod json;
mod junit;
mod merge;
#[doc(hidden)]
pub mod progress;
mod removed;
mod run;
mod shrink;
mod state;
mod summary;

pub use crate::text::Console;
#[doc(hidden)]
pub use run::{DEFAULT_DIRECTORY, DEFAULT_DURATION};

use crate::identity::BuildIdentity;
use crate::options::{ReplayArgs, Show, nanoseconds};
use crate::seeds::{Seeds, Shard};
use crate::user_error::UserError;
use crate::{panics, replay, scenarios, show};
use clap::{Args, Parser, Subcommand};
use seedfast_sim::Scenario;
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// Runs replicated services under seeded schedules of faults, checks every run, and replays any of them byte for byte.
#[derive(Parser)]
#[command(name = "seedfast", version, disable_help_subcommand = true)]
#[command(after_help = "Exit codes: 0 all held; 1 an invariant was violated; 2 usage or environment, or a \
                        scenario that refused its own plan or panicked outside a run; 3 two runs of one seed differed; \
                        130 and 143 interrupted by SIGINT and SIGTERM. `show` gives no verdict: 0 once the picture is written.")]
struct CommandLine<E: Extension> {
    #[command(subcommand)]
    command: CliCommand<E>,
}

#[derive(Subcommand)]
enum CliCommand<E: Extension> {
    /// Run many seeds: by default all scenarios without a planted bug, for 20 seconds
    Run(RunArgs),
    /// Merge the results of the parts of a campaign (`run --shard I/N --out DIR`)
    Merge(Merge),
    /// Replay one seed, or the bundle of a failed one, in detail
    Replay(ReplayArgs),
    /// Find the simplest run that breaks the same invariant as a failed seed or bundle
    Shrink(Shrink),
    /// Draw one run, or the bundle of a failed one, as a picture in one HTML file
    Show(Show),
    #[command(flatten)]
    More(E),
    /// List the scenarios
    Scenarios {
        /// Print one JSON object
        #[arg(long)]
        json: bool,
    },
}

/// Further subcommands, and files that are no bundles. The crate `seedfast` adds those of the replicated core.
#[doc(hidden)]
pub trait Extension: Subcommand {
    /// Runs this subcommand and returns the exit code.
    fn run(self, console: &mut Console<'_>) -> Result<u8, UserError>;

    /// Replays a file of this extension and returns the exit code; `None` if the options name no such file.
    fn replay(_options: &ReplayArgs, _console: &mut Console<'_>) -> Result<Option<u8>, UserError> {
        Ok(None)
    }

    /// Refuses to shrink a file of this extension.
    fn check_shrinkable(_path: &Path) -> Result<(), UserError> {
        Ok(())
    }

    /// Returns the name that a probe had in an earlier release. JSON output has both.
    fn former_probe_name(_probe: &str) -> Option<String> {
        None
    }
}

#[derive(Subcommand)]
enum NoExtension {}

impl Extension for NoExtension {
    fn run(self, _: &mut Console<'_>) -> Result<u8, UserError> {
        match self {}
    }
}

/// [`Extension::former_probe_name`].
type FormerName = fn(&str) -> Option<String>;

/// The default of `run --rerun`.
pub(crate) const RERUN_PERCENT: u8 = 10;
/// The default of `run --watchdog`.
pub(crate) const WATCHDOG: Duration = Duration::from_secs(60);

/// The options of `run`.
#[derive(Args)]
pub(crate) struct RunArgs {
    /// The scenarios among which the seeds are distributed
    #[arg(value_name = "SCENARIO")]
    pub(crate) scenarios: Vec<String>,
    /// Number of seeds, from a base that is derived from the build (20000), or a range without its end (100..200)
    #[arg(long, value_name = "N | A..B")]
    pub(crate) seeds: Option<Seeds>,
    /// Number of seeds that run in parallel [default: one for each processor]
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=4096))]
    pub(crate) jobs: Option<u16>,
    /// Start no seed after this time (10m); can be combined with --seeds
    #[arg(long = "for", value_name = "TIME", value_parser = nanoseconds)]
    pub(crate) limit: Option<Duration>,
    /// Run only the I-th of N parts of the seeds, counted from 1; `auto` reads both from Slurm, Kubernetes or CI,
    /// `auto/N` only I
    #[arg(long, value_name = "I/N | auto")]
    pub(crate) shard: Option<Shard>,
    /// Print one JSON object instead of a summary
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) ci: CiOptions,
    /// Directory for the bundles of failing seeds [default: seedfast-failures]; if given, the results of the campaign
    /// are saved there too, for --resume and `merge`
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Continue the interrupted campaign in --out, or start it; reject the directory of another campaign
    #[arg(long, requires = "out")]
    pub(crate) resume: bool,
    /// Continue after a failure instead of stopping at the lowest seed that failed
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Do not shrink the first failure of each kind afterwards (30 s each at most, 90 s in all)
    #[arg(long)]
    pub(crate) no_shrink: bool,
    #[command(flatten)]
    pub(crate) removed: removed::RemovedFlags,
    /// Percentage of seeds that are run twice and compared byte for byte; unless 0, the first of each scenario is too
    #[arg(long, value_name = "PERCENT", default_value_t = RERUN_PERCENT, value_parser = clap::value_parser!(u8).range(0..=100))]
    pub(crate) rerun: u8,
    /// Maximum wall-clock time of one seed before it counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = nanoseconds)]
    pub(crate) watchdog: Duration,
}

/// Options for additional output in the formats of CI systems.
#[derive(Args)]
pub(crate) struct CiOptions {
    /// Write the results as JUnit XML, for CI
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Also print the failures as annotations of GitHub Actions; always done in a step of GitHub Actions
    #[arg(long)]
    pub(crate) annotate: bool,
}

/// The options of `merge`.
#[derive(Args)]
pub(crate) struct Merge {
    /// The --out directories of the parts, or a directory that contains them
    #[arg(value_name = "DIR", required = true)]
    pub(crate) directories: Vec<PathBuf>,
    /// Print one JSON object instead of a summary
    #[arg(long)]
    pub(crate) json: bool,
    /// Exit with 0 if no invariant broke, even if parts are missing or were interrupted
    #[arg(long)]
    pub(crate) partial: bool,
    #[command(flatten)]
    pub(crate) ci: CiOptions,
}

/// The options of `shrink`.
#[derive(Args)]
pub(crate) struct Shrink {
    /// A scenario, followed by a seed; or the bundle of a failed seed
    #[arg(value_name = "SCENARIO | BUNDLE")]
    pub(crate) what: String,
    /// The seed, after a scenario
    pub(crate) seed: Option<String>,
    /// File for the shrunk bundle [default: seedfast-failures/SCENARIO-SEED-shrunk.repro]
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Also print the shrunk case as a test to paste
    #[arg(long)]
    pub(crate) test: bool,
    /// Stop after this time and write the simplest case so far
    #[arg(long = "for", value_name = "TIME", default_value = "2m", value_parser = nanoseconds)]
    pub(crate) limit: Duration,
    /// Number of cases that are tried in parallel; this does not change the result [default: one for each processor]
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=4096))]
    pub(crate) jobs: Option<u16>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Maximum wall-clock time of one run before it counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = nanoseconds)]
    pub(crate) watchdog: Duration,
}

/// Runs the whole program: parses the arguments of the process, runs the command, and returns the exit code.
///
/// It takes over SIGTERM and SIGINT by blocking them, which threads and child processes inherit. [`run_with`] does not.
pub fn main(scenarios: &[&'static dyn Scenario]) -> ExitCode {
    main_extended::<NoExtension>(scenarios)
}

#[doc(hidden)]
pub fn main_extended<E: Extension>(scenarios: &[&'static dyn Scenario]) -> ExitCode {
    crate::interrupt::listen();
    let (mut out, mut err) = (io::stdout(), io::stderr());
    let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let mut console = Console {
        colour: out.is_terminal() && !plain,
        live: err.is_terminal(),
        out: &mut out,
        err: &mut err,
    };
    ExitCode::from(run_extended::<E>(scenarios, std::env::args_os().collect(), &mut console))
}

/// Runs the whole program as [`main`] does, for scenarios that are built at run time.
pub fn main_with(scenarios: impl IntoIterator<Item = impl Scenario + 'static>) -> ExitCode {
    main(&leak(scenarios))
}

/// A worker that the watchdog gave up may use a scenario until the process ends.
#[doc(hidden)]
pub fn leak(scenarios: impl IntoIterator<Item = impl Scenario + 'static>) -> Vec<&'static dyn Scenario> {
    scenarios.into_iter().map(|scenario| &*Box::leak(Box::new(scenario)) as &dyn Scenario).collect()
}

/// Runs the program with the given arguments (the program's name first) and output. Returns the exit code.
pub fn run_with(
    scenarios: &[&'static dyn Scenario],
    arguments: impl IntoIterator<Item = impl Into<OsString> + Clone>,
    console: &mut Console<'_>,
) -> u8 {
    run_extended::<NoExtension>(scenarios, arguments.into_iter().map(Into::into).collect(), console)
}

#[doc(hidden)]
pub fn run_extended<E: Extension>(
    scenarios: &[&'static dyn Scenario],
    arguments: Vec<OsString>,
    console: &mut Console<'_>,
) -> u8 {
    let parsed = match CommandLine::<E>::try_parse_from(arguments) {
        Ok(parsed) => parsed,
        Err(error) => {
            let text = error.render().to_string();
            if error.use_stderr() {
                console.note(&text);
                return 2;
            }
            return console.print(&text).map_or(2, |()| 0);
        }
    };
    panics::prepare();
    if let Err(problem) = scenarios::distinct(scenarios) {
        console.note(&format!("error: {problem}\n"));
        return 2;
    }
    let result = panics::escaping(|| match parsed.command {
        CliCommand::Merge(options) => merge::merge(scenarios, &options, E::former_probe_name, console),
        CliCommand::Run(options) => run::run(scenarios, &options, E::former_probe_name, console),
        CliCommand::Replay(options) => match E::replay(&options, console)? {
            Some(code) => Ok(code),
            None => replay::replay(scenarios, &options, console),
        },
        CliCommand::More(command) => command.run(console),
        CliCommand::Shrink(options) => {
            E::check_shrinkable(Path::new(&options.what))?;
            shrink::shrink(scenarios, &options, console)
        }
        CliCommand::Show(options) => show::show(scenarios, &options, console),
        CliCommand::Scenarios { json } => scenarios::list(scenarios, json, console),
    });
    result.unwrap_or_else(|problem| {
        console.note(&format!("error: {problem}\n"));
        2
    })
}

/// Returns one line that identifies this build.
#[doc(hidden)]
pub fn banner() -> String {
    let identity = BuildIdentity::current();
    let contracts = if identity.contracts { "on" } else { "off" };
    let (version, commit) = (env!("CARGO_PKG_VERSION"), identity.short_commit());
    if identity.is_ours() {
        return format!("seedfast {version}, commit {commit}, contracts {contracts}");
    }
    // The commit is that of Seedfast, and does not identify the user's scenarios.
    let executable = identity.executable.as_deref().unwrap_or("unknown");
    format!(
        "{} (executable {executable}) with seedfast {version}, seedfast commit {commit}, contracts {contracts}",
        identity.program
    )
}
