//! Reads the results that `cargo test` prints.

use crate::errors::printed::PrintedError;
use crate::suites::failed_tests::placed;
use crate::suites::results::{RunnerResults, TestCounts, labelled_counts};
use crate::text::section;

/// `test pays ... FAILED`, or `pays --- FAILED` with `--quiet`. The thread that has panicked has the same name.
pub(super) fn failed_test(lines: &[&str], at: usize) -> Option<(String, PrintedError)> {
    let name = lines[at]
        .strip_suffix(" ... FAILED")
        .and_then(|line| line.strip_prefix("test "))
        .or(lines[at].strip_suffix(" --- FAILED"))?;
    let find = |start: String| lines.iter().position(|line| line.starts_with(&start));
    let error = match (find(format!("thread '{name}' ")), find(format!("---- {name} stdout"))) {
        (Some(panic), _) => PrintedError::at(lines, panic),
        (None, Some(heading)) => {
            PrintedError::last(section(lines, heading, &["---- ", "failures:"]), usize::MAX, false)
        }
        (None, None) => PrintedError::default(),
    };
    Some((name.to_owned(), placed(error, None)))
}

pub(super) fn summary(_: &mut RunnerResults, line: &str) -> Option<TestCounts> {
    labelled_counts(line.strip_prefix("test result: ")?)
}
