//! Runs a command of `seedfast` on the scenario of a test: `SEEDFAST='why 26' cargo test NAME`.
//!
//! The flags are those of the command line. The test supplies the scenario, the defaults, and the directory for files.

use super::{Check, cargo, directory, subdirectory};
use crate::base::seeds::{self, Seeds};
use crate::base::text::{Console, shell_word};
use crate::base::user_error::UserError;
use crate::base::{duration, files, identity, panics};
use crate::commands::{self, explore};
use crate::commands::{fixed, replay};
use crate::explore::options::ExploreArgs;
use crate::options::commands::{CampaignOptions, FixedArgs, Merge, RunArgs, Shrink, WhyArgs};
use crate::options::words::{CommandWords, FromWords};
use crate::options::{ReplayArgs, Show};
use crate::run::pool::MOST_JOBS;
use crate::show;
use crate::store::bundle;
use crate::why;
use seedfast_harness::inert;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The directory, below that of a test, that has one directory for each shard.
const SHARDS: &str = "shards";

/// The run that a command is about, as the command line names it.
struct NamedRun {
    what: String,
    seed: Option<String>,
    /// The path of its files, without their endings.
    stem: PathBuf,
}

impl NamedRun {
    fn file(&self, ending: &str) -> PathBuf {
        let mut path = self.stem.clone();
        path.as_mut_os_string().push(ending);
        path
    }
}

impl Check {
    /// Runs a command instead of the test's seeds, and fails the test unless its exit code is 0.
    #[track_caller]
    pub(super) fn run_command(&self, line: &str) {
        // Unlike `print!`, these streams are not captured, so the output of a command that succeeds is visible.
        let (mut out, mut err) = (io::stdout(), io::stderr());
        let colour = out.is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        let mut console = Console { out: &mut out, err: &mut err, colour, live: false };
        panics::prepare();
        identity::set_test_command(cargo::command(&self.name()));
        let problem =
            match console.print("\n").and_then(|()| panics::escaping(|| self.dispatch(line, &mut console))) {
                Ok(0) => return,
                Ok(code) => format!("exit code {code}; the report is above"),
                Err(problem) => problem.to_string(),
            };
        panic!("{}", inert::text(&format!("SEEDFAST={}: {problem}", shell_word(line))));
    }

    fn dispatch(&self, line: &str, console: &mut Console<'_>) -> Result<u8, UserError> {
        let (mut words, scenarios) = (CommandWords::split(line, cargo::as_typed)?, &[self.scenario]);
        match words.operand().unwrap_or_default().as_str() {
            "run" => {
                commands::run::run(scenarios, &self.run_options(words)?, Some(&self.regressions()), console)
            }
            "explore" => {
                explore::explore(scenarios, &self.explore_options(words)?, console).map(|(code, _)| code)
            }
            "merge" => commands::merge::merge(scenarios, &self.merge_options(words)?, console),
            "replay" => replay::replay(scenarios, &self.replay_options(words)?, console),
            "shrink" => commands::shrink::shrink(scenarios, &self.shrink_options(words)?, console),
            "show" => show::show(scenarios, &self.show_options(words)?, console),
            "play" => self.play(words, console),
            "why" => why::why(scenarios, &self.why_options(words)?, console),
            "fixed" => fixed::fixed(scenarios, &self.fixed_options(words)?, console),
            "keep" => commands::keep::keep(
                scenarios,
                &[self.named_bundle(words)?],
                Some(&self.regressions()),
                console,
            ),
            _ => Err(UserError::new(
                "begin with one of the commands run, explore, merge, replay, shrink, show, play, why, fixed and keep",
            )),
        }
    }

    /// Reads the flags of a command, with the test's own settings as their defaults.
    fn flags<T: FromWords>(&self, words: &mut CommandWords) -> Result<T, UserError> {
        let watchdog = self.watchdog.clamp(Duration::from_nanos(1), Duration::from_nanos(u64::MAX));
        words.defaults = vec![
            ("--watchdog", duration::exact(watchdog)),
            ("--rerun", self.rerun_percent.min(100).to_string()),
        ];
        words
            .defaults
            .extend(self.jobs.map(|jobs| ("--jobs", (jobs as u64).clamp(1, MOST_JOBS).to_string())));
        T::from_words(words)
    }

    /// Returns this test's own part of a directory that all tests of one `cargo test` receive.
    fn own_directory(&self, shared: Option<PathBuf>) -> PathBuf {
        shared.map_or_else(|| directory(&self.name()), |shared| shared.join(subdirectory(&self.name())))
    }

    /// Reads the operands `SEED` or `BUNDLE`. The scenario's name may precede them, as on the command line.
    fn named_run(&self, words: CommandWords) -> Result<NamedRun, UserError> {
        self.run_of(&words.finish()?)
    }

    fn run_of(&self, operands: &[String]) -> Result<NamedRun, UserError> {
        let (name, directory) = (self.scenario.name(), self.own_directory(None));
        let operand = match operands {
            [operand] => operand,
            [scenario, operand] if scenario == name => operand,
            _ => return Err(UserError::new("name one seed or one bundle after the command")),
        };
        files::prepare_directory(&directory)?;
        let path = cargo::as_typed(Path::new(operand));
        match seeds::seed(operand) {
            Ok(seed) => {
                let stem = directory.join(bundle::file_stem(name, seed));
                Ok(NamedRun { what: name.to_owned(), seed: Some(operand.clone()), stem })
            }
            Err(_) if path.is_file() => {
                let stem = directory.join(path.file_stem().unwrap_or_default());
                Ok(NamedRun { what: path.display().to_string(), seed: None, stem })
            }
            Err(_) => Err(UserError::new(format!(
                "`{operand}` is not a seed, and there is no bundle {}",
                path.display()
            ))),
        }
    }

    /// Gives a campaign the directory of this test, or of its shard.
    fn place(&self, campaign: &mut CampaignOptions) {
        let mut out = self.own_directory(campaign.out.take());
        out.extend(campaign.shard.map(|shard| format!("{SHARDS}/{}-of-{}", shard.index + 1, shard.count)));
        campaign.out = Some(out);
    }

    /// Returns the scenario's name, which is the only operand that may remain.
    fn own_scenario(&self, words: CommandWords, advice: &str) -> Result<String, UserError> {
        match words.finish()?.iter().find(|name| *name != self.scenario.name()) {
            Some(word) => Err(UserError::new(format!("`{word}` is not a flag; {advice}"))),
            None => Ok(self.scenario.name().to_owned()),
        }
    }

    fn run_options(&self, mut words: CommandWords) -> Result<RunArgs, UserError> {
        let mut options: RunArgs = self.flags(&mut words)?;
        self.place(&mut options.campaign);
        let needs_end = options.campaign.limit.is_none() && !options.until_flat;
        let seeds = match options.seeds.or(needs_end.then_some(Seeds::Count(self.seeds))) {
            Some(Seeds::Count(count)) if !options.fresh => {
                Some(Seeds::Range(self.first, self.first.saturating_add(count)))
            }
            other => other,
        };
        let scenarios = vec![self.own_scenario(words, "--seeds selects the seeds")?];
        Ok(RunArgs { scenarios, seeds, ..options })
    }

    pub(super) fn explore_options(&self, mut words: CommandWords) -> Result<ExploreArgs, UserError> {
        let mut options: ExploreArgs = self.flags(&mut words)?;
        self.place(&mut options.campaign);
        options.scenario = self.own_scenario(words, "--bound sets the number of deviations")?;
        Ok(options)
    }

    fn merge_options(&self, mut words: CommandWords) -> Result<Merge, UserError> {
        let options: Merge = self.flags(&mut words)?;
        let mut shared: Vec<_> =
            words.finish()?.iter().map(|path| Some(cargo::as_typed(Path::new(path)))).collect();
        shared.extend(shared.is_empty().then_some(None));
        let directories = shared.into_iter().map(|shared| self.own_directory(shared).join(SHARDS)).collect();
        Ok(Merge { directories, ..options })
    }

    fn replay_options(&self, mut words: CommandWords) -> Result<ReplayArgs, UserError> {
        let options: ReplayArgs = self.flags(&mut words)?;
        if !(options.verbose || options.gdb || options.node.is_empty() && options.kind.is_empty()) {
            return Err(UserError::new(
                "--node and --kind select among the events of --verbose; add that flag",
            ));
        }
        let NamedRun { what, seed, .. } = self.named_run(words)?;
        Ok(ReplayArgs { what, seed, ..options })
    }

    fn shrink_options(&self, mut words: CommandWords) -> Result<Shrink, UserError> {
        let options: Shrink = self.flags(&mut words)?;
        let run = self.named_run(words)?;
        let out = options.out.or(Some(run.file("-shrunk.repro")));
        Ok(Shrink { what: run.what, seed: run.seed, out, ..options })
    }

    fn show_options(&self, mut words: CommandWords) -> Result<Show, UserError> {
        let options: Show = self.flags(&mut words)?;
        let run = self.named_run(words)?;
        let out = options.out.or(Some(run.file(".html")));
        Ok(Show { what: run.what, seed: run.seed, out, ..options })
    }

    #[cfg(feature = "commands")]
    fn play(&self, mut words: CommandWords, console: &mut Console<'_>) -> Result<u8, UserError> {
        let options: crate::play::PlayArgs = self.flags(&mut words)?;
        let out = Some(self.own_directory(options.out));
        let operands = words.finish()?;
        let (what, seed) = if operands.is_empty() || operands == [self.scenario.name()] {
            (None, None)
        } else {
            self.run_of(&operands).map(|run| (Some(run.what), run.seed))?
        };
        let options = crate::play::PlayArgs { what, seed, out, ..options };
        crate::play::play(&[self.scenario], Vec::new(), &options, console)
    }

    #[cfg(not(feature = "commands"))]
    fn play(&self, _: CommandWords, _: &mut Console<'_>) -> Result<u8, UserError> {
        Err(UserError::new(
            "`play` needs the feature `cli`; add it to the dependency on Seedfast in Cargo.toml",
        ))
    }

    fn why_options(&self, mut words: CommandWords) -> Result<WhyArgs, UserError> {
        let options: WhyArgs = self.flags(&mut words)?;
        let run = self.named_run(words)?;
        let out = options.out.or(Some(run.file("-why.html")));
        Ok(WhyArgs { what: run.what, seed: run.seed, out, ..options })
    }

    /// Reads a bundle's path. A seed stands for the bundle that the test saved when that seed failed.
    fn named_bundle(&self, words: CommandWords) -> Result<PathBuf, UserError> {
        Ok(match self.named_run(words)? {
            NamedRun { what, seed: None, .. } => what.into(),
            run => run.file(".repro"),
        })
    }

    fn fixed_options(&self, mut words: CommandWords) -> Result<FixedArgs, UserError> {
        let options: FixedArgs = self.flags(&mut words)?;
        let bundle = self.named_bundle(words)?;
        Ok(FixedArgs { bundle, out: Some(self.own_directory(options.out)), ..options })
    }
}
