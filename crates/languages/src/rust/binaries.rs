//! Lists and selects the tests of a binary that `cargo test` has compiled.

use crate::starts::ProgramStart;
use crate::suites::messages::{HookMessage, RunnerVerdict};
use crate::suites::{ProgramRunner, first_failure, last_place};
use seedfast_sim::TestEnding;

pub(super) struct RustBinary;

impl ProgramRunner for RustBinary {
    fn name(&self) -> &'static str {
        "cargo"
    }

    fn recognise<'a>(&self, start: &'a ProgramStart) -> Option<&'a str> {
        let (target, hash) = start.file_name().rsplit_once('-')?;
        (hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(target)
    }

    fn list_argument(&self, _: &ProgramStart) -> Option<String> {
        Some("--list".to_owned())
    }

    fn listed_test<'a>(&self, line: &'a str) -> Option<&'a str> {
        line.strip_suffix(": test")
    }

    fn select(&self, start: &mut ProgramStart, name: &str) {
        let (_, test) = name.split_once("::").unwrap_or_default();
        // The list has applied the user's filters, and each further one would add tests.
        start.arguments.retain(|word| word == b"--ignored" || word == b"--include-ignored");
        start.arguments.insert(0, start.path.clone());
        start.arguments.extend(["--exact", test, "--test-threads=2"].map(Vec::from));
    }

    fn message(&self, line: &str) -> Option<HookMessage<'static>> {
        if line == "running 1 test" {
            return Some(HookMessage::Begin);
        }
        line.starts_with("test result: ").then_some(HookMessage::End)
    }

    fn success(&self, lines: &[&str]) -> Option<TestEnding> {
        let counts = lines.iter().rev().find_map(|line| line.strip_prefix("test result: ok."))?;
        Some(if counts.starts_with(" 0 passed") { TestEnding::Skipped } else { TestEnding::Passed })
    }

    fn failure(&self, lines: &[&str]) -> Option<RunnerVerdict> {
        let error = first_failure(lines)?;
        let panic =
            lines.iter().rposition(|line| line.starts_with("thread ") && line.contains(" panicked at "));
        Some(RunnerVerdict {
            ending: TestEnding::Failed,
            error,
            line: last_place(panic.map_or(lines, |at| &lines[..=at]), ".rs"),
            ..RunnerVerdict::default()
        })
    }
}
