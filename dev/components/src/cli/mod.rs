//! Adds `explore journal`, and the replay of its cases, to the command line of campaigns.

#[expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a campaign uses threads and real time"
)]
mod explore;

use clap::Subcommand;
use seedfast_campaign::cli::{Console, Extension};
use seedfast_campaign::options::ReplayArgs;
use seedfast_campaign::user_error::UserError;
use std::ffi::OsString;
use std::path::Path;

/// The subcommand that `explore journal` stands for. Its flags are not those of `explore SCENARIO`.
const EXPLORE_JOURNAL: &str = "explore-journal";

#[derive(Subcommand)]
pub(crate) enum JournalCommand {
    /// Test the journal's recovery from every state that a crash can leave on its device
    #[command(name = EXPLORE_JOURNAL, hide = true, override_usage = "seedfast-components explore journal [OPTIONS]")]
    Explore(explore::Explore),
}

impl Extension for JournalCommand {
    const EXPLORE_HELP: &str = "`explore journal` has flags of its own; see `help explore journal`.";
    const EXAMPLES: &[&str] = &["explore journal --media disk --for 1m"];

    fn run(self, console: &mut Console<'_>) -> Result<u8, UserError> {
        let JournalCommand::Explore(options) = self;
        explore::explore(&options, console)
    }

    fn redirect(arguments: &mut [OsString]) {
        let names_journal =
            |pair: &[OsString]| pair[1] == "journal" && pair[0] != "--out" && pair[0] != "--junit";
        if arguments.get(1).is_some_and(|command| command == "explore")
            && arguments.windows(2).any(names_journal)
        {
            arguments[1] = EXPLORE_JOURNAL.into();
        }
    }

    fn replay(options: &ReplayArgs, console: &mut Console<'_>) -> Result<Option<u8>, UserError> {
        // With a seed, `what` is the name of a scenario, even if a file of that name exists.
        if options.seed.is_some() {
            return Ok(None);
        }
        let Some(case) = explore::case_in(Path::new(&options.what))? else { return Ok(None) };
        if options.json {
            return Err(UserError::new(
                "the replay of a journal's case has no JSON report; leave out --json",
            ));
        }
        explore::replay(&case, console).map(Some)
    }

    fn check_shrinkable(path: &Path) -> Result<(), UserError> {
        match explore::case_in(path)? {
            None => Ok(()),
            Some(_) => Err(UserError::new(format!(
                "{} is a case of `explore`, which shrinks its own cases; `replay` shows it",
                path.display()
            ))),
        }
    }
}
