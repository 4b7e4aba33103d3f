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
//! or panicked before a run; 3 two runs of one seed differed; 130 and 143 interrupted by SIGINT and SIGTERM. `show`
//! gives no verdict: 0 once the picture is written. `docs/simulating/ci.md` has those of each result and command.
//!
//! A process or a scene must not call [`std::process::exit`] (or abort): it would end the whole program with an exit
//! code of its own and without a verdict, which nothing here can prevent. A process that cannot continue halts with
//! `Outbox::halt`, or panics. A CI job can detect such an exit, because the last line of the output, or the object of
//! `--json`, is missing then.
//!
//! The time of `--watchdog` stretches up to tenfold on a loaded machine.

#[doc(hidden)]
pub use crate::base::identity::banner;
#[doc(hidden)]
pub use crate::base::progress;
pub use crate::base::text::Console;
#[doc(hidden)]
pub use crate::options::commands::{DEFAULT_DIRECTORY, DEFAULT_DURATION};
#[doc(hidden)]
pub use crate::play::level::{Level, LevelGoal};

use crate::base::parameters::WithParameters;
use crate::base::user_error::UserError;
use crate::base::{panics, ticker};
use crate::commands::{explore, merge, run, shrink};
use crate::commands::{fixed, keep, replay};
use crate::engine::new_process::EntryPoint;
use crate::explore::options::ExploreArgs;
use crate::options::commands::{FixedArgs, KeepArgs, Merge, RunArgs, Shrink, WhyArgs};
use crate::options::{ReplayArgs, Show};
use crate::play::{PlayArgs, play};
use crate::show;
use crate::store::scenarios;
use crate::why;
use clap::{Command, CommandFactory, FromArgMatches, Parser, Subcommand};
use seedfast_sim::Scenario;
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::path::Path;
use std::process::ExitCode;

const UNITS_AND_EXIT_CODES: &str = "\
A TIME has the unit ns, us, ms, s, m, h or d, as in 1.5s or 1m30s.
NO_COLOR=1 turns colours off.

Exit codes:
  0 all held, or the command gives no verdict
  1 an invariant was violated, or a warning or an item to review makes the result doubtful
  2 wrong usage, a problem of the machine, or a scenario that refused its plan
  3 two runs of one seed differed
  130 and 143 interrupted by SIGINT and SIGTERM";

const EXAMPLES: &[&str] = &[
    "run cluster.toml --seeds 200",
    "replay cluster.toml 7 --verbose --kind log",
    "run cluster.toml --for 10m --keep-going --html report.html",
    "replay seedfast-failures/cluster-7.repro --at 1.5s",
    "explore cluster.toml --for 5m",
    "explore cluster.toml -k 2 --deviations crash,power",
    "merge shard-1 shard-2 --junit results.xml",
    "shrink seedfast-failures/cluster-7.repro --script",
    "show cluster.toml 7",
    "play cluster.toml",
    "why cluster.toml 7",
    "fixed seedfast-failures/cluster-7-shrunk.repro",
    "keep seedfast-failures/cluster-7-shrunk.repro",
    "check history.edn --model serializable",
    "scenarios --json",
];

/// Deterministic simulation testing: runs a cluster under seeded faults, and replays any failure byte for byte.
#[derive(Parser)]
#[command(name = "seedfast", version)]
#[command(after_help = UNITS_AND_EXIT_CODES)]
struct CommandLine<E: Extension> {
    #[command(subcommand)]
    command: AnyCommand<E>,
}

#[derive(Subcommand)]
enum AnyCommand<E: Extension> {
    #[command(flatten)]
    Common(Box<CliCommand>),
    #[command(flatten)]
    More(E),
}

// It is not generic, so that its large parser is compiled once, and not in each binary.
#[derive(Subcommand)]
enum CliCommand {
    /// Search for bugs under random faults, one run for each seed; by default for 20 seconds
    Run(WithParameters<RunArgs>),
    /// Inject one fault at each request of your tests; without a suite, try every schedule with up to K faults
    Explore(WithParameters<ExploreArgs>),
    /// Merge the shards of a campaign into one report (`run --shard I/N --out DIR`)
    Merge(WithParameters<Merge>),
    /// Repeat a seed, a failure's bundle or a recording, byte for byte
    Replay(WithParameters<ReplayArgs>),
    /// Reduce a failure to a minimal reproduction
    Shrink(WithParameters<Shrink>),
    /// Draw a run as a space-time diagram in one HTML file, or export its requests as traces
    Show(WithParameters<Show>),
    /// Inject faults by hand, in a browser: as a game, into a scenario, or into the run of a bundle
    Play(WithParameters<PlayArgs>),
    /// Find the moment and the events that made a failure likely
    Why(WithParameters<WhyArgs>),
    /// Check that a failure is fixed: run its bundle, variations of it, and fresh seeds
    Fixed(WithParameters<FixedArgs>),
    /// Keep failures as regression tests to commit, which `run` tries before its seeds
    Keep(WithParameters<KeepArgs>),
    /// Check a history of client operations, from Seedfast or from Jepsen, against a model
    #[cfg(feature = "jepsen")]
    Check(crate::commands::check::CheckArgs),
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
    /// The end of the help of `explore`.
    const EXPLORE_HELP: &str = "";
    /// The examples for the help of these subcommands, without the program's name.
    const EXAMPLES: &[&str] = &[];

    /// Rewrites a command line that begins like a common command, but means one of this extension.
    fn redirect(_arguments: &mut [OsString]) {}

    /// Runs this subcommand and returns the exit code.
    fn run(self, console: &mut Console<'_>) -> Result<u8, UserError>;

    /// Replays a file of this extension and returns the exit code; `None` if the options name no such file.
    fn replay(_options: &ReplayArgs, _console: &mut Console<'_>) -> Result<Option<u8>, UserError> {
        Ok(None)
    }

    /// Exports the traces of this extension's files and returns the exit code; `None` if the options name no such file.
    fn export_traces(_options: &Show, _console: &mut Console<'_>) -> Result<Option<u8>, UserError> {
        Ok(None)
    }

    /// Refuses to shrink a file of this extension.
    fn check_shrinkable(_path: &Path) -> Result<(), UserError> {
        Ok(())
    }

    /// Returns the levels that `play` offers without arguments.
    fn levels() -> Vec<Level> {
        Vec::new()
    }
}

#[derive(Subcommand)]
enum NoExtension {}

impl Extension for NoExtension {
    fn run(self, _: &mut Console<'_>) -> Result<u8, UserError> {
        match self {}
    }
}

/// Runs the whole program: parses the arguments of the process, runs the command, and returns the exit code.
///
/// It takes over SIGTERM and SIGINT by blocking them, which threads and child processes inherit. [`run_with`] does not.
pub fn main(scenarios: &[&'static dyn Scenario]) -> ExitCode {
    main_extended::<NoExtension>(scenarios)
}

#[doc(hidden)]
pub fn main_extended<E: Extension>(scenarios: &[&'static dyn Scenario]) -> ExitCode {
    on_terminal(scenarios, &|console| run_extended::<E>(scenarios, std::env::args_os().collect(), console))
}

/// Runs `run` as the whole program, with the standard streams and the signals of the process.
fn on_terminal(scenarios: &[&'static dyn Scenario], run: &dyn Fn(&mut Console<'_>) -> u8) -> ExitCode {
    let Some(_entry) = EntryPoint::enter(scenarios, Some(std::env::args_os().skip(1).collect())) else {
        return ExitCode::from(2);
    };
    crate::base::interrupt::listen();
    let (mut out, mut err) = (io::stdout(), io::stderr());
    let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let mut console = Console {
        colour: out.is_terminal() && !plain,
        live: err.is_terminal(),
        out: &mut out,
        err: &mut err,
    };
    ticker::start(console.live);
    let code = run(&mut console);
    ticker::finish(None);
    ExitCode::from(code)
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
    run_adapted::<E>(scenarios, &|program| program, &[EXAMPLES, E::EXAMPLES].concat(), arguments, console)
}

/// What only the other crates of Seedfast need. It may change in any release.
#[doc(hidden)]
pub mod __private {
    use super::{Command, ExitCode, NoExtension, Scenario, on_terminal, run_adapted};

    /// Runs the whole program as [`main`](super::main) does, with the help that `adapt` and `examples` give it. The caller
    /// runs the subcommands that it adds itself.
    pub fn main_adapted(
        scenarios: &[&'static dyn Scenario],
        adapt: &dyn Fn(Command) -> Command,
        examples: &[&str],
    ) -> ExitCode {
        on_terminal(scenarios, &|console| {
            run_adapted::<NoExtension>(scenarios, adapt, examples, std::env::args_os().collect(), console)
        })
    }
}

fn run_adapted<E: Extension>(
    scenarios: &[&'static dyn Scenario],
    adapt: &dyn Fn(Command) -> Command,
    examples: &[&str],
    mut arguments: Vec<OsString>,
    console: &mut Console<'_>,
) -> u8 {
    if console.live {
        ticker::start(true);
    }
    E::redirect(&mut arguments);
    let program = CommandLine::<E>::command().mut_subcommands(|command| match command.get_name() {
        "explore" => command.after_help(E::EXPLORE_HELP),
        _ => command,
    });
    let matches = seedfast_help::parse(adapt(program), examples, arguments);
    let parsed = match matches.and_then(|matches| Ok(CommandLine::<E>::from_arg_matches(&matches)?)) {
        Ok(parsed) => parsed,
        Err(usage) if usage.is_error => {
            console.note(&usage.text);
            // clap suggests `--seeds` for `--seed`, although that would read the same number as a count.
            if usage.text.contains("'--seed'") && usage.text.contains("'--seeds'") {
                console.note("note: --seeds 3 runs three seeds; for seed 3 alone, write --seeds 3..4\n");
            }
            return 2;
        }
        // `print` would escape what looks like a command of a CI system, and so damage a script.
        Err(usage) => return console.print_verbatim(&usage.text).map_or(2, |()| 0),
    };
    panics::prepare();
    if let Err(problem) = scenarios::distinct(scenarios) {
        console.note(&format!("error: {problem}\n"));
        return 2;
    }
    let result = panics::escaping(|| match parsed.command {
        AnyCommand::Common(command) => run_common::<E>(scenarios, *command, console),
        AnyCommand::More(command) => command.run(console),
    });
    result.unwrap_or_else(|problem| {
        console.note(&format!("error: {problem}\n"));
        2
    })
}

fn run_common<E: Extension>(
    scenarios: &[&'static dyn Scenario],
    command: CliCommand,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    match command {
        CliCommand::Merge(command) => command.run(|options| merge::merge(scenarios, options, console)),
        CliCommand::Run(command) => command.run(|options| run::run(scenarios, options, None, console)),
        CliCommand::Explore(command) => {
            command.run(|options| explore::explore(scenarios, options, console).map(|(code, _)| code))
        }
        CliCommand::Replay(command) => command.run(|options| match E::replay(options, console)? {
            Some(code) => Ok(code),
            None => replay::replay(scenarios, options, console),
        }),
        CliCommand::Shrink(command) => command.run(|options| {
            if options.seed.is_none() {
                E::check_shrinkable(Path::new(&options.what))?;
            }
            shrink::shrink(scenarios, options, console)
        }),
        CliCommand::Show(command) => command.run(|options| match E::export_traces(options, console)? {
            Some(code) => Ok(code),
            None => show::show(scenarios, options, console),
        }),
        CliCommand::Play(command) => command.run(|options| play(scenarios, E::levels(), options, console)),
        CliCommand::Why(command) => command.run(|options| why::why(scenarios, options, console)),
        CliCommand::Fixed(command) => command.run(|options| fixed::fixed(scenarios, options, console)),
        CliCommand::Keep(command) => {
            command.run(|options| keep::keep(scenarios, &options.bundles, None, console))
        }
        #[cfg(feature = "jepsen")]
        CliCommand::Check(options) => crate::commands::check::check(&options, console),
        CliCommand::Scenarios { json } => scenarios::list(scenarios, json, console),
    }
}
