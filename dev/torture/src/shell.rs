//! Runs other programs and collects their output.

use crate::{TortureError, TortureResult, failed};
use std::process::{Command, Output};

/// Runs the command and returns all of its output, whatever its exit code.
pub(crate) fn output(command: &mut Command) -> TortureResult<Output> {
    command.output().map_err(|why| TortureError::Cannot(format!("{command:?} cannot be started: {why}")))
}

/// Runs the command. Returns its standard output if it succeeds, otherwise its errors as the reason.
pub(crate) fn text(command: &mut Command) -> TortureResult<String> {
    let output = output(command)?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        return failed(format!("{command:?} ended with {}\n{}", output.status, errors.trim_end()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
