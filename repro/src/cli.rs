//! The command line. A binary with its own scenarios needs to call only [`main`]:
//!
//! ```no_run
//! # use seedfast_sim::Scenario;
//! # static MINE: [&dyn Scenario; 0] = [];
//! fn main() -> std::process::ExitCode {
//!     seedfast::cli::main(&MINE)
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

use crate::duration;
use crate::events::Lane;
use crate::explore::{ExploreTarget, MediaChoice, NvmModel};
use crate::identity::BuildIdentity;
use crate::seeds::{Seeds, Shard};
use crate::text::Console;
use crate::user_error::UserError;
use crate::{explore, panics, recording, replay, run, scenarios, show, shrink};
use clap::{Args, Parser, Subcommand};
use seedfast_sim::Scenario;
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Duration;

/// Runs replicated services under seeded schedules of faults, checks every run, and replays any of them byte for byte.
#[derive(Parser)]
#[command(name = "seedfast", version, disable_help_subcommand = true)]
#[command(after_help = "Exit codes: 0 all held; 1 an invariant was violated; 2 usage or environment, or a \
                        scenario that refused its own plan or panicked outside a run; 3 two runs of one seed differed; \
                        130 and 143 interrupted by SIGINT and SIGTERM. `show` gives no verdict: 0 once the picture is written.")]
struct CommandLine {
    #[command(subcommand)]
    command: CliCommand,
}

#[derive(Subcommand)]
enum CliCommand {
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
    /// Recover every image that a crash may leave of a journal, and check the result
    Explore(Explore),
    /// List the scenarios
    Scenarios {
        /// Print one JSON object
        #[arg(long)]
        json: bool,
    },
}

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
    pub(crate) removed: crate::compat::flags::RemovedFlags,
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

/// The options of `explore`.
#[derive(Args)]
pub(crate) struct Explore {
    /// The subject of the exploration
    #[arg(value_enum)]
    pub(crate) subject: ExploreTarget,
    /// The media of the explored journals
    #[arg(long, value_enum, default_value = "both")]
    pub(crate) media: MediaChoice,
    /// The model of the contents of NVM after a crash [default: relaxed8]
    #[arg(long, value_enum)]
    pub(crate) model: Option<NvmModel>,
    /// Number of seeds after the named sequences, from a base that is derived from the build; or a range of seeds only
    #[arg(long, value_name = "N | A..B")]
    pub(crate) seeds: Option<Seeds>,
    /// Start no sequence after this number of new images
    #[arg(long, value_name = "N")]
    pub(crate) images: Option<u64>,
    /// Start no sequence after this time (10m) [default: 20s, without --seeds and --images]
    #[arg(long = "for", value_name = "TIME", value_parser = nanoseconds)]
    pub(crate) limit: Option<Duration>,
    /// Number of sequences that are explored in parallel [default: one for each processor]
    #[arg(long, short, value_parser = clap::value_parser!(u16).range(1..=4096))]
    pub(crate) jobs: Option<u16>,
    /// Maximum number of nested crashes, each during the recovery from the one before it
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(0..=4))]
    pub(crate) depth: u32,
    /// Print one JSON object instead of a summary
    #[arg(long)]
    pub(crate) json: bool,
    /// Directory for the case of a violation [default: seedfast-failures]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
}

/// The options of `replay`.
#[derive(Args)]
pub(crate) struct ReplayArgs {
    /// A scenario, followed by a seed; the bundle of a failed seed; or a recording of a replica, or a directory of
    /// recordings
    #[arg(value_name = "SCENARIO | BUNDLE | RECORDING")]
    pub(crate) what: String,
    /// The seed, after a scenario
    pub(crate) seed: Option<String>,
    /// Write the trace's canonical bytes; `xxh128sum` of the file is the trace's hash
    #[arg(long, value_name = "FILE")]
    pub(crate) trace: Option<PathBuf>,
    /// Write the clients' history, one JSON object a line, in Jepsen's shape
    #[arg(long, value_name = "FILE")]
    pub(crate) history: Option<PathBuf>,
    /// Write the protocol's trace, one JSON object a line
    #[arg(long, value_name = "FILE")]
    pub(crate) events: Option<PathBuf>,
    /// Stop at this simulated time (1.5s); in a recording, at this time since its beginning by the replica's clock, or
    /// after this turn (1500), which is printed
    #[arg(long, value_name = "TIME | TURN")]
    pub(crate) until: Option<Until>,
    /// Print every event
    #[arg(long, short)]
    pub(crate) verbose: bool,
    /// With --verbose, only events of these nodes (1,2) and clients (c0), and faults that struck them or no single node
    #[arg(long, value_name = "N | cN", value_delimiter = ',', requires = "verbose")]
    pub(crate) node: Vec<Lane>,
    /// With --verbose, only events whose line contains one of these words (receive,crash)
    #[arg(long, value_name = "WORD", value_delimiter = ',', requires = "verbose")]
    pub(crate) kind: Vec<String>,
    /// Run it twice, in a new world and in one that has run other seeds, and print the first event that differs
    #[arg(long)]
    pub(crate) check: bool,
    /// Write a copy of the bundle or recording without the data of clients; it replays the same. For a directory of
    /// recordings, this is the directory for the copies
    #[arg(long, value_name = "FILE | DIR")]
    pub(crate) redact: Option<PathBuf>,
    /// Maximum wall-clock time before the run counts as looping forever; for a recording, the maximum of one turn
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = nanoseconds)]
    pub(crate) watchdog: Duration,
}

/// The point at which a replay stops.
#[derive(Clone, Copy)]
pub(crate) enum Until {
    /// At this simulated time or, in a recording, at this time since its beginning.
    Time(Duration),
    /// After this turn of a recording.
    Turn(u64),
}

impl FromStr for Until {
    type Err = UserError;

    fn from_str(text: &str) -> Result<Self, UserError> {
        match text.parse() {
            Ok(turn) => Ok(Until::Turn(turn)),
            Err(_) => nanoseconds(text).map(Until::Time),
        }
    }
}

impl ReplayArgs {
    /// Returns the simulated time at which a run stops.
    ///
    /// # Errors
    /// If a turn was given, because a run has many processes.
    pub(crate) fn until_time(&self) -> Result<Option<Duration>, UserError> {
        match self.until {
            None => Ok(None),
            Some(Until::Time(time)) => Ok(Some(time)),
            Some(Until::Turn(turn)) => Err(UserError::new(format!(
                "--until {turn}: turns are counted in recordings of one replica; name a simulated time, such as 1.5s"
            ))),
        }
    }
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

/// The options of `show`.
#[derive(Args)]
pub(crate) struct Show {
    /// A scenario, followed by a seed; or the bundle of a failed seed
    #[arg(value_name = "SCENARIO | BUNDLE")]
    pub(crate) what: String,
    /// The seed, after a scenario
    pub(crate) seed: Option<String>,
    /// File for the picture [default: SCENARIO-SEED.html]
    #[arg(long, value_name = "FILE.html")]
    pub(crate) out: Option<PathBuf>,
    /// Maximum wall-clock time before the run counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = nanoseconds)]
    pub(crate) watchdog: Duration,
}

fn nanoseconds(text: &str) -> Result<Duration, UserError> {
    duration::parse(text).map(Duration::from_nanos)
}

/// Runs the whole program: parses the arguments of the process, runs the command, and returns the exit code.
///
/// It takes over SIGTERM and SIGINT by blocking them, which threads and child processes inherit. [`run_with`] does not.
pub fn main(scenarios: &[&'static dyn Scenario]) -> ExitCode {
    crate::interrupt::listen();
    let (mut out, mut err) = (io::stdout(), io::stderr());
    let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let mut console = Console {
        colour: out.is_terminal() && !plain,
        live: err.is_terminal(),
        out: &mut out,
        err: &mut err,
    };
    ExitCode::from(run_with(scenarios, std::env::args_os(), &mut console))
}

/// Runs the whole program as [`main`] does, for scenarios that are built at run time.
pub fn main_with(scenarios: impl IntoIterator<Item = impl Scenario + 'static>) -> ExitCode {
    // A worker that the watchdog gave up may use a scenario until the process ends.
    let leaked = scenarios.into_iter().map(|scenario| &*Box::leak(Box::new(scenario)) as &dyn Scenario);
    main(&leaked.collect::<Vec<_>>())
}

/// Runs the program with the given arguments (the program's name first) and output. Returns the exit code.
pub fn run_with(
    scenarios: &[&'static dyn Scenario],
    arguments: impl IntoIterator<Item = impl Into<OsString> + Clone>,
    console: &mut Console<'_>,
) -> u8 {
    let parsed = match CommandLine::try_parse_from(arguments) {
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
        CliCommand::Merge(options) => crate::merge::merge(scenarios, &options, console),
        CliCommand::Run(options) => run::run(scenarios, &options, console),
        CliCommand::Replay(options) => replay(scenarios, &options, console),
        CliCommand::Explore(options) => explore::explore(&options, console),
        CliCommand::Shrink(options) => shrink::shrink(scenarios, &options, console),
        CliCommand::Show(options) => show::show(scenarios, &options, console),
        CliCommand::Scenarios { json } => scenarios::list(scenarios, json, console),
    });
    result.unwrap_or_else(|problem| {
        console.note(&format!("error: {problem}\n"));
        2
    })
}

/// Replays a seed, a bundle, a recording or a case of the explorer.
fn replay(
    scenarios: &[&'static dyn Scenario],
    options: &ReplayArgs,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    // With a seed, `what` is the name of a scenario, even if a file of that name exists.
    let recordings = if options.seed.is_none() { recording::find(Path::new(&options.what))? } else { None };
    if let Some(paths) = recordings {
        return recording::replay(&paths, options, console);
    }
    match explore::case_in(Path::new(&options.what))? {
        Some(case) => explore::replay(&case, console),
        None => replay::replay(scenarios, options, console),
    }
}

/// Returns one line that identifies this build.
pub(crate) fn banner() -> String {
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
