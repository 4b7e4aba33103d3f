//! Lists and selects the tests of a binary that `go test` has compiled.

use crate::starts::ProgramStart;
use crate::suites::messages::{HookMessage, RunnerVerdict};
use crate::suites::{ProgramRunner, first_failure, last_place};
use seedfast_sim::TestEnding;

pub(super) struct GoBinary;

/// Returns the pattern by which the user has selected tests, and that for their subtests.
fn patterns(start: &ProgramStart) -> (&str, &str) {
    let words = start.arguments.iter().filter_map(|word| str::from_utf8(word).ok());
    let attached = words.clone().filter_map(|word| word.strip_prefix("-test.run=")).next_back();
    let pattern = attached.or(words.skip_while(|word| *word != "-test.run").nth(1)).unwrap_or_default();
    pattern.split_at(pattern.find('/').unwrap_or(pattern.len()))
}

impl ProgramRunner for GoBinary {
    fn name(&self) -> &'static str {
        "go"
    }

    fn recognise<'a>(&self, start: &'a ProgramStart) -> Option<&'a str> {
        start.file_name().strip_suffix(".test")
    }

    fn list_argument(&self, start: &ProgramStart) -> Option<String> {
        Some(format!("-test.list=({})", patterns(start).0))
    }

    fn listed_test<'a>(&self, line: &'a str) -> Option<&'a str> {
        let is_test = ["Test", "Example", "Fuzz"].iter().any(|kind| line.starts_with(kind));
        (is_test && !line.contains(' ')).then_some(line)
    }

    fn select(&self, start: &mut ProgramStart, name: &str) {
        let (_, test) = name.split_once("::").unwrap_or_default();
        let (_, subtests) = patterns(start);
        let pattern = match test.split_once('/') {
            Some((suite, method)) => {
                let deeper = subtests.match_indices('/').nth(1).map_or("", |(at, _)| &subtests[at..]);
                format!("-test.run=^{suite}$/^{method}${deeper}")
            }
            None => format!("-test.run=^{test}${subtests}"),
        };
        start.arguments.extend([&pattern, "-test.v=true", "-test.count=1", "-test.timeout=0"].map(Vec::from));
    }

    fn message(&self, line: &str) -> Option<HookMessage<'static>> {
        if line.starts_with("=== RUN ") && !line.contains('/') {
            return Some(HookMessage::Begin);
        }
        (line.starts_with("--- PASS: ") || line.starts_with("--- FAIL: ")).then_some(HookMessage::End)
    }

    fn success(&self, lines: &[&str]) -> Option<TestEnding> {
        let has = |start: &str| lines.iter().any(|line| line.starts_with(start));
        // The line of a pass may be far above those of its subtests, and no longer kept.
        let is_skipped = has("--- SKIP: ") || has("testing: warning: no tests");
        has("PASS").then_some(if is_skipped { TestEnding::Skipped } else { TestEnding::Passed })
    }

    fn failure(&self, lines: &[&str]) -> Option<RunnerVerdict> {
        let error = testify_error(lines).or_else(|| first_failure(lines))?;
        let panic = lines.iter().position(|line| line.starts_with("panic: "));
        // Testify marks its failures. Without it, they look like the lines of `t.Log`.
        let marked = lines.iter().position(|line| line.trim_start().starts_with("Error Trace:"));
        // A test that continues after a failure may pass `nil` to correct code.
        let first_panic =
            panic.filter(|_| marked.is_none()).and_then(|at| crate::errors::last_error(&lines[at..]));
        let ending = match first_panic.as_ref().and_then(|panic| panic.own_frame()) {
            Some(frame) if !frame.place.contains("_test.go") => TestEnding::Crashed,
            _ => TestEnding::Failed,
        };
        let line = last_place(marked.map_or(lines, |at| &lines[..=at]), "_test.go");
        Some(RunnerVerdict { ending, error, line, ..RunnerVerdict::default() })
    }
}

/// Returns the first failure of testify, whose substance is in the lines below `Error:`.
fn testify_error(lines: &[&str]) -> Option<String> {
    let report = lines.iter().map(|line| line.trim()).skip_while(|line| !line.starts_with("Error Trace:"));
    let error = report
        .skip_while(|line| !line.starts_with("Error:"))
        .take_while(|line| !line.starts_with("Test:") && *line != "Diff:");
    let words = Vec::from_iter(error.flat_map(str::split_whitespace).skip(1));
    (!words.is_empty()).then(|| words.join(" "))
}

/// Returns the option without which a binary of tests prints `PASS` even if all were skipped, unless the user has chosen.
pub fn verbose_option(program: &str, arguments: &[String]) -> Option<&'static str> {
    let has_chosen = arguments.iter().any(|word| word.trim_start_matches('-').starts_with("test.v"));
    (program.ends_with(".test") && !has_chosen).then_some("-test.v")
}

/// Whether a test has the conventional name of one that runs a suite of testify.
pub fn is_go_suite(name: &str) -> bool {
    name.split_once("::").is_some_and(|(package, test)| {
        !package.ends_with(".py") && test.starts_with("Test") && test.contains("Suite")
    })
}

/// Returns the subtest of Go that begins with this line, unless it is part of another subtest.
pub fn started_subtest(line: &str) -> Option<&str> {
    let (_, subtest) = line.strip_prefix("=== RUN ")?.split_once('/')?;
    (!subtest.contains('/')).then_some(subtest)
}

/// Whether a subtest has the name of a method of such a suite.
pub fn is_method(subtest: &str) -> bool {
    subtest.starts_with("Test") && subtest.chars().all(|c| c.is_alphanumeric() || c == '_')
}
