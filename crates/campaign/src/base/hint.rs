//! The command that reproduces a run.

use crate::base::identity;
use crate::base::parameters::{scenario_words, secret_flags};
use crate::base::text::{shell_path, shell_word};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// How the reader of a report can reproduce a seed.
#[derive(Clone, Copy)]
pub(crate) enum ReplayHint<'a> {
    /// With the seed, which this program replays.
    Seed,
    /// With this bundle, which this program replays.
    File(&'a str),
    /// With a test, which replays the seed when it is run with this command.
    Test(&'a str),
    /// With the bundle of a schedule, by its number in an exploration.
    Schedules(&'a BTreeMap<u64, PathBuf>),
}

impl ReplayHint<'_> {
    /// Returns what the number of a run stands for.
    pub(crate) fn noun(self) -> &'static str {
        if matches!(self, ReplayHint::Schedules(_)) { "schedule" } else { "seed" }
    }

    /// Returns the command.
    pub(crate) fn command(self, scenario: &str, seed: u64) -> String {
        self.with_flags(scenario, seed, "")
    }

    /// Returns the command for two runs that differed. A test runs such a seed twice anyway.
    pub(crate) fn check(self, scenario: &str, seed: u64) -> String {
        self.with_flags(scenario, seed, " --check")
    }

    /// Returns the command that replays another bundle.
    pub(crate) fn replay_of(self, bundle: &Path) -> String {
        match self {
            ReplayHint::Test(command) => format!("SEEDFAST_SEED={} {command}", shell_path(bundle)),
            _ => identity::subcommand(&format!("replay {}", bundle_words(bundle))),
        }
    }

    /// Returns a command about the saved bundle of a seed. A test finds that by itself.
    pub(crate) fn on_bundle(self, verb: &str, seed: u64, bundle: &Path) -> String {
        match self {
            ReplayHint::Test(command) => format!("SEEDFAST='{verb} {seed}' {command}"),
            _ => self.on_file(verb, bundle),
        }
    }

    /// Returns a command about any bundle.
    pub(crate) fn on_file(self, verb: &str, bundle: &Path) -> String {
        let words = format!("{verb} {}", bundle_words(bundle));
        match self {
            ReplayHint::Test(command) => format!("SEEDFAST={} {command}", shell_word(&words)),
            _ => identity::subcommand(&words),
        }
    }

    /// Returns the command with further flags, which begin with a blank.
    pub(crate) fn with_flags(self, scenario: &str, seed: u64, flags: &str) -> String {
        let run = match self {
            ReplayHint::Test(command) => return format!("SEEDFAST_SEED={seed} {command}"),
            ReplayHint::Seed => format!("{} {seed}", scenario_words(scenario)),
            ReplayHint::Schedules(bundles) => match bundles.get(&seed) {
                Some(path) => bundle_words(path),
                None => return "the same exploration".to_owned(),
            },
            ReplayHint::File(file) => bundle_words(Path::new(file)),
        };
        identity::subcommand(&format!("replay {run}{flags}"))
    }
}

/// The command that replays any seed of a scenario. It is prepared once, because that takes system calls.
pub(crate) struct SeedCommand {
    before: String,
    after: String,
}

impl SeedCommand {
    pub(crate) fn of(scenario: &str) -> Self {
        let command = crate::base::secrets::mask(&ReplayHint::Seed.command(scenario, u64::MAX));
        let (before, after) = command.rsplit_once(&u64::MAX.to_string()).unwrap_or((&command, ""));
        SeedCommand { before: before.to_owned(), after: after.to_owned() }
    }

    pub(crate) fn with_seed(&self, seed: u64) -> String {
        format!("{}{seed}{}", self.before, self.after)
    }
}

fn bundle_words(bundle: &Path) -> String {
    shell_path(bundle) + &secret_flags()
}
