//! Reads from the output of test runners which tests have failed, and with which errors.

use crate::LANGUAGES;
use crate::errors::printed::PrintedError;
use seedfast_sim::sorting::SharedSort;
use std::collections::BTreeSet;

/// Maximum number of distinct failures of a run.
const MOST_FAILURES: usize = 500;

pub struct FailedTest {
    /// Its name in its runner, without parameters. A check of a script has none.
    pub name: String,
    pub error: PrintedError,
    /// The index of the line that names it.
    pub line: usize,
}

/// Returns the name and the error of a test, if the line with this index begins the report of its failure.
pub(crate) type ReportReader = fn(&[&str], usize) -> Option<(String, PrintedError)>;

/// Returns the failed tests in the order of the output, which has no empty lines.
pub fn failed_tests(lines: &[&str]) -> Vec<FailedTest> {
    let mut tests = Vec::<FailedTest>::new();
    let mut seen = BTreeSet::new();
    let readers = LANGUAGES.iter().flat_map(|language| language.tests.reports).copied();
    for read in readers.chain([script as ReportReader]) {
        let of_others = tests.len();
        for line in 0..lines.len() {
            let Some((name, error)) = read(lines, line) else { continue };
            // What looks like the check of a script may be the output of a runner's test.
            let is_known = tests[..of_others].iter().any(|test| test.name == name || name.is_empty());
            let words =
                String::from_iter(error.essence.split(' ').filter(|word| word.parse::<i64>().is_err()));
            if !is_known
                && tests.len() < MOST_FAILURES
                && seen.insert((name.clone(), words, error.frames.clone()))
            {
                tests.push(FailedTest { name, error, line });
            }
        }
    }
    tests.shared_sort_by_key(|test| test.line);
    // A script goes on after a finding, and may then end with an exception.
    if let Some(last) = tests.last().filter(|test| test.name.is_empty()) {
        let error = PrintedError::last(&lines[last.line + 1..], usize::MAX, false);
        let line =
            lines.iter().rposition(|line| line.trim() == error.message).filter(|_| error.is_exception());
        tests.extend(line.map(|line| FailedTest { name: String::new(), error, line }));
    }
    tests
}

/// Replaces the place of an error. Tests in two files may have one name.
pub(crate) fn placed(error: PrintedError, place: Option<&str>) -> PrintedError {
    PrintedError { frames: Vec::from_iter(place.map(str::to_owned)), ..error }
}

/// `FAIL: an order is missing`, by which a script or a judge reports each of several findings.
fn script(lines: &[&str], at: usize) -> Option<(String, PrintedError)> {
    Some((String::new(), PrintedError::new(lines[at].strip_prefix("FAIL: ")?, None)))
}
