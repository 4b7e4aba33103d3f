//! A recording that this build does not reproduce: the likely causes, and the rest of one that another build made. Its
//! inputs are read and checked all the same. Of its outputs there are only hashes.

use crate::files;
use crate::session::RecordingReplay;
use seedfast_campaign::text::{count, shell_path};
use seedfast_campaign::user_error::UserError;
use seedfast_runtime::recording::{RecordingEntry, ReplayedTurn, Unreadable};
use std::path::Path;

impl RecordingReplay<'_> {
    /// Returns the lines on why the last turn of a protocol's node differs, and how to see the recorded outputs.
    pub(crate) fn explain_difference(&self, path: &Path) -> String {
        format!(
            "  likely cause {}\n  compare      `replay {} --until {}` of the code that recorded it prints the recorded outputs\n{}\n",
            (self.likely_causes)().join("\n  or           "),
            shell_path(path),
            self.replay.so_far().0,
            seedfast_campaign::mismatch_advice()
        )
    }

    /// Reads the recording to its end, and with `--verbose` prints the inputs that were not replayed. Returns the lines
    /// that describe it and name the commit that reproduces it.
    pub(crate) fn read_rest(&self, path: &Path, commit: &str) -> Result<String, UserError> {
        let (replayed, mut turns) = (self.replay.so_far().0, 0);
        // A replay that panicked has read ahead.
        let mut reading =
            files::open(path).map_err(|why| UserError::new(format!("{}: {why}", path.display())))?;
        let state = loop {
            let (now, input) = match reading.record() {
                Ok(Some(RecordingEntry::Turn { now, input })) => (now, input),
                Ok(Some(_)) => continue,
                Ok(None) | Err(Unreadable::Torn { .. }) => break ", all intact".to_owned(),
                Err(why) => break format!("; then {why}"),
            };
            let is_listed =
                self.selection.is_verbose && turns >= replayed && !self.has_reached(turns, now.monotonic);
            turns += 1;
            self.reporter.turn(turns);
            if let Some(formatter) = self.formatter.as_ref().filter(|_| is_listed) {
                let turn = ReplayedTurn { number: turns, now, input, outputs: Vec::new() };
                self.reporter.add(&formatter.format_turn(
                    &turn,
                    &self.replay.process().process,
                    &[],
                    &self.selection.words,
                ))?;
            }
        };
        Ok(format!(
            "  the file     has {}{state}\n  replay it    with {commit}: this build processes them differently\n\n",
            count(turns, "turn"),
        ))
    }
}
