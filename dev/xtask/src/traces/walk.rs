//! Lets a model checker walk a list of events, and reads from its output how far it came.

use super::export::{self, ExportedEvent};
use crate::{TaskResult, cannot, shell, spec};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The first event that the specification does not allow.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RejectedStep {
    /// Its number, from 1.
    pub(super) line: usize,
    pub(super) rule: String,
}

enum ModelChecker {
    TlaChecker { program: PathBuf },
    Tlc { jar: PathBuf },
}

/// A model checker, and the directory in which it finds the specification and the generated modules.
pub(super) struct TraceWalker {
    checker: ModelChecker,
    pub(super) directory: PathBuf,
}

impl TraceWalker {
    /// Prepares the directory for TLC if its jar is given, otherwise for `tla-checker`.
    pub(super) fn new(tlc: Option<PathBuf>) -> TaskResult<Self> {
        let checker = match tlc {
            Some(jar) => ModelChecker::Tlc { jar },
            None => ModelChecker::TlaChecker { program: spec::checker()? },
        };
        let directory = shell::target().join("xtask/traces");
        for file in ["Trace.tla", "Trace.cfg"] {
            shell::copy(&shell::root().join("dev/spec").join(file), &directory.join(file))?;
        }
        Ok(TraceWalker { checker, directory })
    }

    /// Writes the module `name` and checks it. Returns `None` if every event is accepted.
    pub(super) fn walk(
        &self,
        name: &str,
        remark: &str,
        events: &[ExportedEvent],
    ) -> TaskResult<Option<RejectedStep>> {
        let file = format!("{name}.tla");
        shell::write(&self.directory.join(&file), export::module(name, remark, events))?;
        let scratch =
            tempfile::tempdir().or_else(|error| cannot(format!("no temporary directory: {error}")))?;
        let mut command = self.command(events.len(), scratch.path());
        let output = shell::output(command.arg(&file).current_dir(&self.directory))?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        // Each accepted event is one state. An error of the checker is neither an acceptance nor a rejection.
        match (self.states(&text).filter(|_| output.status.success()), rejection(&text)) {
            (Some(states), None) if states == events.len() => Ok(None),
            (Some(states), Some(step)) if states + 1 == step.line => Ok(Some(step)),
            _ => {
                let log = self.directory.join(format!("{name}.log"));
                shell::write(&log, text)?;
                cannot(format!(
                    "the checker reached no verdict on {file}, as when an event lacks a field: read {}",
                    shell::name(&log)
                ))
            }
        }
    }

    /// Returns the command without the module. It allows deadlocks, for which a checker would print every state.
    fn command(&self, events: usize, scratch: &Path) -> Command {
        match &self.checker {
            ModelChecker::TlaChecker { program } => {
                let (mut command, bound) = (shell::command(program), (events + 1).to_string());
                command.args(["--config", "Trace.cfg", "--allow-deadlock", "--json"]);
                command.args(["--max-depth", &bound, "--max-states", &bound]);
                command
            }
            ModelChecker::Tlc { jar } => {
                let mut command = shell::command("java");
                // TLC unpacks its standard modules into the temporary directory, which two of them cannot share.
                command.arg(format!("-Djava.io.tmpdir={}", scratch.display()));
                command.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xss64m", "-cp"]).arg(jar);
                command.args(["tlc2.TLC", "-config", "Trace.cfg", "-deadlock", "-metadir"]).arg(scratch);
                command
            }
        }
    }

    /// Returns the number of distinct states of a search that ended without an error.
    fn states(&self, output: &str) -> Option<usize> {
        let (success, label) = match self.checker {
            ModelChecker::TlaChecker { .. } => (r#""status": "ok""#, r#""states_explored": "#),
            ModelChecker::Tlc { .. } => ("No error has been found", " states generated, "),
        };
        let (_, count) = output.split_once(success)?.1.rsplit_once(label)?;
        count.split([' ', ',']).next()?.parse().ok()
    }
}

/// Finds the tuple that `Rule` prints. TLC breaks a long one into lines.
fn rejection(output: &str) -> Option<RejectedStep> {
    let (line, rest) = output.split_once("\"rejected\",")?.1.split_once(',')?;
    Some(RejectedStep { line: line.trim().parse().ok()?, rule: rest.split('"').nth(1)?.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejection_is_read_from_either_checker() {
        for output in
            ["[Print] <<\"rejected\", 17, \"I4: a, b\">>", "<< \"rejected\",\n   17,\n   \"I4: a, b\" >>"]
        {
            assert_eq!(rejection(output), Some(RejectedStep { line: 17, rule: "I4: a, b".into() }));
        }
        assert_eq!(rejection("Error: no such field"), None);
    }
}
