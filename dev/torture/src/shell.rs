//! Runs other programs and collects their output.

use crate::{TortureError, TortureResult};
use std::process::{Command, Output};

/// Runs the command and returns all of its output, whatever its exit code.
pub(crate) fn output(command: &mut Command) -> TortureResult<Output> {
    command.output().map_err(|why| TortureError::Cannot(format!("{command:?} cannot be started: {why}")))
}
