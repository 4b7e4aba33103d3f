//! What a new user does first, done by tasks: following the [`readme`] and the [`tutorial`], and installing the programs
//! ([`install`]). `cargo xtask bench --only first-build` measures how long the README's commands take.

pub(crate) mod commands;
pub(crate) mod install;
mod local;
pub(crate) mod markdown;
pub(crate) mod raft;
pub(crate) mod readme;
mod replicas;
pub(crate) mod service;
mod transcript;
pub(crate) mod tutorial;

use crate::{TaskError, TaskResult, failed, shell};
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;
use twox_hash::XxHash3_64;

/// Creates an empty directory outside the checkout, where cargo finds neither its workspace nor its configuration.
///
/// The path is the same in every run from this checkout, because cargo builds a package again when its path changes.
pub(crate) fn empty_directory(purpose: &str) -> TaskResult<TempDir> {
    let checkout = XxHash3_64::oneshot(shell::root().as_os_str().as_encoded_bytes());
    let name = format!("seedfast-{purpose}-{checkout:016x}");
    let path = std::env::temp_dir().join(&name);
    // An interrupted run leaves it behind. If it cannot be removed, it cannot be created either.
    let _ = std::fs::remove_dir_all(&path);
    let created = tempfile::Builder::new().prefix(&name).rand_bytes(0).tempdir();
    created.map_err(|error| TaskError::Cannot(format!("{} cannot be created: {error}", path.display())))
}

/// Creates the command that a shell in `directory` would run for `line`: variables, a program and its arguments, all
/// without quotes.
pub(crate) fn typed(line: &str, directory: &Path) -> Command {
    let mut words = line.split_whitespace().peekable();
    let variables: Vec<_> = std::iter::from_fn(|| words.next_if(|word| word.contains('='))).collect();
    let mut command = match words.next().unwrap_or_default() {
        "cargo" => shell::cargo(),
        program => shell::command(program),
    };
    command.envs(variables.iter().filter_map(|word| word.split_once('='))).args(words).current_dir(directory);
    command
}

/// How a run of the simulator ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExpectedVerdict {
    /// The first word of the verdict's line.
    word: &'static str,
    exit_code: i32,
}

impl ExpectedVerdict {
    /// The command found no violation.
    pub(crate) const HELD: Self = ExpectedVerdict { word: "HELD", exit_code: 0 };
    /// The command found a violation.
    pub(crate) const BROKEN: Self = ExpectedVerdict { word: "BROKEN", exit_code: 1 };
    /// A test under `cargo test` found a violation.
    const FAILED_TEST: Self = ExpectedVerdict { word: "BROKEN", exit_code: 101 };
    /// A test under `cargo test` cannot run on its platform.
    const SKIPPED: Self = ExpectedVerdict { word: "SKIPPED", exit_code: 0 };

    /// Runs the command, requires this verdict, and returns all that the command printed.
    pub(crate) fn of(self, command: &mut Command) -> TaskResult<String> {
        eprintln!("$ {}", shell::line(command));
        let output = shell::output(command.env("NO_COLOR", "1"))?;
        let printed = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
        match printed.lines().rfind(|line| line.starts_with(self.word)) {
            Some(line) if output.status.code() == Some(self.exit_code) => eprintln!("{line}"),
            _ => {
                let (line, ExpectedVerdict { word, exit_code }) = (shell::line(command), self);
                return failed(format!(
                    "`{line}` should print {word} and exit with {exit_code}, but ended with {}:\n{printed}",
                    output.status
                ));
            }
        }
        Ok(printed)
    }
}

/// Returns the rest of the first line of a report that begins with `label`, such as `replay it`.
pub(crate) fn labelled<'a>(report: &'a str, label: &str) -> TaskResult<&'a str> {
    let found = report.lines().find_map(|line| line.trim().strip_prefix(label));
    found.map_or_else(
        || failed(format!("no line begins with `{label}` in:\n{report}")),
        |rest| Ok(rest.trim()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_before_the_program_go_into_its_environment() {
        let command = typed("SEED=7 git log --format=%h", Path::new("."));
        assert_eq!(shell::line(&command), "git log --format=%h");
        assert_eq!(command.get_envs().collect::<Vec<_>>(), [("SEED".as_ref(), Some("7".as_ref()))]);
    }

    #[test]
    fn a_verdict_needs_its_word_and_its_exit_code() {
        let has =
            |verdict: ExpectedVerdict, script| verdict.of(shell::command("sh").args(["-c", script])).is_ok();
        assert!(has(ExpectedVerdict::HELD, "echo HELD"));
        assert!(has(ExpectedVerdict::BROKEN, "echo BROKEN; exit 1"));
        assert!(!has(ExpectedVerdict::BROKEN, "echo BROKEN"));
        assert!(!has(ExpectedVerdict::FAILED_TEST, "echo it does not compile; exit 101"));
    }
}
