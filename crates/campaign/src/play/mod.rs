//! The `play` command: a page on which a person injects the faults.
//!
//! [`http`] serves the [`page`] and passes its commands to a [`game`]. That turns [`moves`] into faults of a schedule,
//! makes the [`run`] of the new plan, and checks the rules of its [`level`] against the [`outages`] in that run. The
//! faults that a seed or a bundle brings are [`scheduled`], and its standing [`conditions`] are among them.

mod conditions;
mod game;
mod http;
pub(crate) mod level;
mod moves;
mod outages;
mod page;
mod run;
mod scheduled;

use crate::base::text::{Console, shell_path};
use crate::base::user_error::UserError;
use crate::base::watchdog::guarded;
use crate::base::{identity, secrets};
use crate::options::commands::DEFAULT_DIRECTORY;
use crate::options::words::FromWords;
use crate::options::{moment, nanoseconds};
use crate::run::trial::Trial;
use crate::run::{execute, triggers};
use crate::shrink::drawn;
use crate::store::{bundle, scenarios, target};
use game::Game;
use level::Level;
use moves::PlayerMove;
use seedfast_sim::{Nanos, PlanKey, Scenario};
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The options of `play`.
#[derive(clap::Args, FromWords)]
pub(crate) struct PlayArgs {
    /// A cluster file, scenario or bundle [default: the levels of the game, or the program's only scenario]
    #[arg(value_name = "SCENARIO | BUNDLE")]
    pub(crate) what: Option<String>,
    /// The seed, after a scenario [default: seed 0 without its scheduled faults]
    pub(crate) seed: Option<String>,
    /// Start at this simulated time
    #[arg(long, value_name = "TIME", value_parser = moment, requires = "what")]
    pub(crate) at: Option<Duration>,
    /// Port on 127.0.0.1 [default: a free one]
    #[arg(long)]
    pub(crate) port: Option<u16>,
    /// Directory for saved games [default: seedfast-failures]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Real time after which a run counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = nanoseconds)]
    pub(crate) watchdog: Duration,
}

/// A command of the page, for one of the levels.
#[derive(Deserialize)]
struct PageRequest {
    level: usize,
    /// The version of the game that the page shows; by default, that of the latest command.
    version: Option<usize>,
    #[serde(flatten)]
    command: PageCommand,
}

/// `now` is the true time that the page shows.
#[derive(Clone, Copy, Deserialize)]
#[serde(tag = "command", rename_all = "kebab-case")]
enum PageCommand {
    View { now: Option<Nanos> },
    Move { now: Nanos, action: PlayerMove },
    TakeBack { now: Nanos, kept: usize },
    Inspect { now: Nanos },
    Save,
    Quit,
}

/// Serves the page until the player quits, and returns the exit code: 0, whatever happened in the game.
pub(crate) fn play(
    scenarios: &[&'static dyn Scenario],
    levels: Vec<Level>,
    options: &PlayArgs,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    let levels = select(scenarios, levels, options, console)?;
    let mut games = levels.into_iter().map(|level| begin(level, options)).collect::<Result<Vec<_>, _>>()?;
    let server = http::PageServer::start(options.port.unwrap_or(0))?;
    console
        .print(&format!("Open this address in a browser. Ctrl-C ends the game.\n\n  {}\n\n", server.url()))?;
    for call in &server.calls {
        let request = serde_json::from_slice(&call.body)
            .map_err(|error| UserError::new(format!("the command is not valid: {error}")));
        let quits = matches!(request, Ok(PageRequest { command: PageCommand::Quit, .. }));
        let response = request.and_then(|request| {
            answer(
                &request,
                &mut games,
                options.out.as_deref().unwrap_or(Path::new(DEFAULT_DIRECTORY)),
                console,
            )
        });
        let mut response = response.unwrap_or_else(|problem| json!({ "refused": problem.to_string() }));
        secrets::mask_json(&mut response);
        call.answer(&response.to_string());
        if quits {
            break;
        }
    }
    Ok(0)
}

/// Returns the levels that the arguments select.
fn select(
    scenarios: &[&'static dyn Scenario],
    mut levels: Vec<Level>,
    options: &PlayArgs,
    console: &mut Console<'_>,
) -> Result<Vec<Level>, UserError> {
    // A program could not replay the saved game of a scenario that it lacks.
    let identify = |scenario: &dyn Scenario| (scenario.name(), scenario.about());
    levels.retain(|level| scenarios.iter().any(|scenario| identify(*scenario) == identify(level.scenario)));
    let what = match (&options.what, scenarios) {
        (Some(what), _) => what.as_str(),
        (None, _) if !levels.is_empty() => return Ok(levels),
        (None, [only]) => only.name(),
        (None, _) => {
            let list = identity::subcommand("scenarios");
            return Err(UserError::new(format!("which scenario? write: play SCENARIO; `{list}` lists them")));
        }
    };
    let is_path = Path::new(what).is_file() || what.contains(['/', '.']);
    let named = scenarios::find(scenarios, what);
    if options.seed.is_some()
        || (named.is_err() && is_path && crate::store::scenario_files::stem(what).is_none())
    {
        let case = target::find(scenarios, what, options.seed.as_deref(), "play")?;
        if let Some(bundle) = &case.bundle {
            target::warn(case.scenario, bundle, console);
        }
        let scenario = case.scenario;
        let origin = Some(case.origin().to_string());
        let case = Trial { seed: case.seed, plan: case.plan };
        // A player can only cancel a fault that has an entry of its own.
        let list = move || {
            let case = triggers::listed(scenario, &case)?.unwrap_or(case);
            let mut case = drawn::listed(scenario, &case)?.unwrap_or(case);
            // A run that has drawn no preemption must not draw one after a move.
            case.plan.workload.entry(PlanKey::PreemptPercent).and_modify(|percent| *percent = 0);
            Ok::<_, UserError>(case)
        };
        let case = guarded(options.watchdog, list)?
            .ok_or_else(|| UserError::new("the run did not end in time; raise --watchdog"))??;
        return Ok(vec![Level { origin, ..Level::new(scenario, case.seed, case.plan) }]);
    }
    let scenario = named?;
    let mut plan = execute::plan(scenario, 0)?;
    plan.schedule.remove_triggers();
    plan.remove(&PlanKey::RareBranches);
    conditions::remove(&mut plan);
    plan.schedule.faults.retain(|timed| !scheduled::is_disturbance(&timed.fault));
    Ok(vec![Level::new(scenario, 0, plan)])
}

/// Begins the game of a level, at the time of `--at`.
fn begin(level: Level, options: &PlayArgs) -> Result<Game, UserError> {
    let mut game = Game::new(level, options.watchdog)?;
    if let Some(at) = options.at {
        let end = Duration::from_nanos(game.run.end());
        if at > end {
            return Err(UserError::new(format!(
                "--at {at:?}: this run ends at {end:?}; name an earlier time"
            )));
        }
        game.level.start = at.as_nanos() as Nanos;
    }
    Ok(game)
}

fn answer(
    request: &PageRequest,
    games: &mut [Game],
    out: &Path,
    console: &mut Console<'_>,
) -> Result<Value, UserError> {
    let titles: Vec<_> = games.iter().map(|game| game.level.title).collect();
    let game = games.get_mut(request.level).ok_or_else(|| UserError::new("there is no such level"))?;
    if let Some(version) = request.version {
        game.restore(version)?;
    }
    let now = match request.command {
        PageCommand::View { now } => now,
        PageCommand::Move { now, action } => game.play(now, action).map(|()| None)?,
        PageCommand::TakeBack { now, kept } => game.take_back(kept).map(|()| Some(now))?,
        PageCommand::Inspect { now } => return Ok(json!({ "states": game.states(now)? })),
        PageCommand::Save => return save(game, out, console),
        PageCommand::Quit => return Ok(json!({})),
    };
    let mut view = game.view(now);
    view["levels"] = json!(titles);
    Ok(view)
}

/// Saves a game, and reports the commands for its bundle on the console and to the page.
fn save(game: &Game, out: &Path, console: &mut Console<'_>) -> Result<Value, UserError> {
    let (path, outcome) = (game.save(out)?, &game.run.output.outcome);
    let file = shell_path(&path) + &crate::base::parameters::secret_flags();
    let mut lines = vec![
        ("saved", path.display().to_string()),
        ("trace", bundle::hash(outcome.trace_hash)),
        ("replay it", identity::subcommand(&format!("replay {file}"))),
        ("draw it", identity::subcommand(&format!("show {file}"))),
    ];
    if outcome.broken.is_some() {
        lines.push(("make a test", identity::subcommand(&format!("shrink {file} --test"))));
    }
    let text: String = lines.iter().map(|(label, text)| format!("  {label:<12} {text}\n")).collect();
    console.print(&(text + "\n"))?;
    Ok(json!({ "lines": lines }))
}
