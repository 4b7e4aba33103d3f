//! The commands in the README, and how each of them is checked.

use super::ExpectedVerdict;
use super::markdown::samples;
use crate::{TaskResult, failed};

/// The README's command that runs the main job.
pub(crate) const MAIN_JOB: &str = "cargo sim run";
/// The README's command that runs the tests.
pub(crate) const TESTS: &str = "cargo test --workspace";
/// The alias that writes a crate.
pub(super) const NEW_CRATE: &str = "cargo new-protocol";

/// A span of code is a command if one of these is followed by an argument.
const PROGRAMS: [&str; 6] = ["cargo", "git", "redis-cli", "rustup", "seedfast", "seedfast-kv"];

/// The way in which a command of the README is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommandCheck {
    /// It runs in the checkout, and must reach this verdict.
    Campaign(ExpectedVerdict),
    /// It runs in the checkout, and must write a crate that cargo accepts.
    NewCrate,
    /// This task runs it.
    CoveredBy(&'static str),
}

/// The check of a command that installs a program.
pub(super) const INSTALLATION: CommandCheck = CommandCheck::CoveredBy("cargo xtask install");

/// Returns each command of the README once, in order, with its check. A command without a check is an error.
pub(super) fn of(readme: &str) -> TaskResult<Vec<(String, CommandCheck)>> {
    let mut commands = Vec::new();
    for line in lines(readme) {
        let Some(check) = check(&line) else {
            return failed(format!(
                "README.md shows `{line}`, which has no check: add one to dev/xtask/src/newcomer/commands.rs"
            ));
        };
        if commands.iter().all(|(known, _)| *known != line) {
            commands.push((line, check));
        }
    }
    match [MAIN_JOB, TESTS].iter().find(|needed| commands.iter().all(|(line, _)| line != *needed)) {
        Some(missing) => failed(format!("README.md must show `{missing}`")),
        None => Ok(commands),
    }
}

/// Returns the commands of a page, without prompts and comments.
pub(super) fn lines(page: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for sample in samples(page) {
        let has_commands = match sample.language {
            Some(language) => ["", "sh", "bash", "shell", "console"].contains(&language),
            None => sample.text.split_once(' ').is_some_and(|(program, _)| PROGRAMS.contains(&program)),
        };
        let is_output = |line: &str| sample.language == Some("console") && !line.starts_with("$ ");
        for line in sample.text.lines().filter(|line| has_commands && !is_output(line)) {
            let words = line.trim_start_matches("$ ").split_whitespace();
            lines.push(words.take_while(|word| !word.starts_with('#')).collect::<Vec<_>>().join(" "));
        }
    }
    lines.retain(|line| !line.is_empty());
    lines
}

fn check(line: &str) -> Option<CommandCheck> {
    // Installations are run without a shell.
    let needs_shell = line.contains(['"', '\'', '\\', '$', '&', '|', ';', '<', '>']);
    Some(match line {
        MAIN_JOB => CommandCheck::Campaign(ExpectedVerdict::HELD),
        "cargo sim run toy-double-vote" => CommandCheck::Campaign(ExpectedVerdict::BROKEN),
        TESTS | "cargo xtask book" => CommandCheck::CoveredBy("cargo xtask ci"),
        "seedfast init" | "seedfast explore cluster.toml" => CommandCheck::CoveredBy("cargo xtask tutorial"),
        "cargo new-protocol NAME --in .." => CommandCheck::NewCrate,
        // A test finds these lines in that tutorial.
        _ if line.starts_with("cargo run -q -- ") => CommandCheck::CoveredBy("cargo xtask raft-tutorial"),
        _ if line.starts_with("cargo install ") && !needs_shell => INSTALLATION,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_found_in_blocks_and_in_sentences() {
        let page = "```\n$ cargo a   # why\n\nmake\n```\nRun `cargo\nb`, not `cargo` or `let x`.\n```text\ncargo c\n```\n";
        assert_eq!(lines(page), ["cargo a", "make", "cargo b"]);
        assert_eq!(lines("```console\n$ make\ndone\n```"), ["make"]);
    }

    #[test]
    fn a_command_without_a_check_and_a_missing_command_are_errors() {
        let page = format!("`{MAIN_JOB}`, `{TESTS}` and again `{TESTS}`");
        assert_eq!(of(&page).unwrap().len(), 2);
        let error = |page: &str| of(page).unwrap_err().to_string();
        assert!(
            error(&format!("{page} `cargo run -- walk`")).contains("`cargo run -- walk`, which has no check")
        );
        assert!(error(&format!("{page} `cargo install a && make`")).contains("has no check"));
        assert!(error(&format!("`{MAIN_JOB}`")).contains(TESTS));
    }

    #[test]
    fn every_command_in_the_readme_has_a_check() {
        of(&super::super::readme::text().unwrap()).unwrap();
    }
}
