//! Recognises the runs that test one component of Paxos alone, and names the program in `dev/components/` that replays them.

use seedfast_campaign::bundle::Bundle;
use seedfast_campaign::files;
use seedfast_campaign::identity::BuildIdentity;
use seedfast_campaign::options::ReplayArgs;
use seedfast_campaign::text::{shell_path, shell_word};
use seedfast_campaign::user_error::UserError;
use std::path::Path;

/// The scenarios that only that program has.
const SCENARIOS: [&str; 4] = ["journal", "replica", "store", "transport"];

/// The beginning of a case that its command `explore journal` has saved.
const JOURNAL_CASE: &str = "seedfast explore journal, format ";

/// Fails with the command for that program, if the options name such a run.
pub(crate) fn refuse_replay(options: &ReplayArgs) -> Result<(), UserError> {
    let what = options.what.as_str();
    let path = Path::new(what);
    let operands = match &options.seed {
        Some(seed) if is_component(what) => format!("{what} {}", shell_word(seed)),
        // The command runs in another directory.
        None if is_file_of_component(path) => shell_path(&std::path::absolute(path).unwrap_or(path.into())),
        _ => return Ok(()),
    };
    Err(UserError::new(format!(
        "{what} tests a component of Paxos alone, which this program does not; in a checkout of Seedfast, write: \
         cargo components replay {operands}"
    )))
}

/// A user's program has this command line too, and may have a scenario `store` of its own.
fn is_component(scenario: &str) -> bool {
    SCENARIOS.contains(&scenario) && BuildIdentity::current().is_ours()
}

/// The replay itself reports a file that cannot be read.
fn is_file_of_component(path: &Path) -> bool {
    // A pipe can be read only once.
    if !path.is_file() {
        return false;
    }
    let Ok(text) = files::read_text(path) else { return false };
    if text.starts_with(JOURNAL_CASE) {
        return true;
    }
    // Searching first spares most bundles a second parse.
    SCENARIOS.iter().any(|name| text.contains(&format!("scenario = \"{name}\"")))
        && Bundle::from_text(&text, "the bundle").is_ok_and(|bundle| {
            is_component(&bundle.scenario) && bundle.build.program.starts_with("seedfast")
        })
}
