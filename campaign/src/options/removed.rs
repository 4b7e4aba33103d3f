//! Flags of `run` whose feature was removed. They are accepted, so that a script that passes them still runs.

use crate::base::text::Console;
use crate::options::words::FromWords;
use std::path::PathBuf;

/// The flags of guided campaigns.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords, Default)]
pub(crate) struct RemovedFlags {
    #[arg(long, hide = true)]
    guide: bool,
    #[arg(long, value_name = "DIR", hide = true)]
    corpus: Option<PathBuf>,
}

impl RemovedFlags {
    /// Prints a warning on standard error for each flag that was given.
    pub(crate) fn warn(&self, console: &mut Console<'_>) {
        for (flag, is_given) in [("--guide", self.guide), ("--corpus", self.corpus.is_some())] {
            if is_given {
                console.note(&format!(
                    "warning: {flag} has no effect, because guided campaigns were removed: omit it\n"
                ));
            }
        }
    }
}
