//! Reads from the output of test runners how many tests have run. Most of them succeed if that is none.

use crate::LANGUAGES;

/// The numbers of passed and of failed tests.
pub(crate) type TestCounts = (u64, u64);

/// The results that the runners of a program have printed.
#[derive(Default)]
pub struct RunnerResults {
    pub passed: u64,
    /// The last line with results.
    pub summary: Option<String>,
    /// The first line that reports a failed test.
    pub failure: Option<String>,
    /// Whether tests have passed whose number was not printed.
    pub(crate) has_uncounted: bool,
    /// Whether the next line of success only repeats what was counted.
    pub(crate) is_counted: bool,
    /// The number of tests that a runner has announced, which includes the skipped ones.
    pub(crate) announced: Option<u64>,
}

fn leading_number(text: &str) -> Option<u64> {
    text.trim_start().split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

pub(crate) fn number_after(line: &str, marker: &str) -> Option<u64> {
    leading_number(line.split_once(marker)?.1)
}

pub(crate) fn number_before(line: &str, marker: &str) -> Option<u64> {
    line.split_once(marker)?.0.rsplit(' ').next()?.parse().ok()
}

/// Whether a line begins the report of a failed test.
pub fn begins_failure(line: &str) -> bool {
    ["--- FAIL", "not ok ", "✖ ", "● ", "E   ", "FAIL: ", "ERROR: test", "---- "]
        .iter()
        .any(|mark| line.trim_start().starts_with(mark))
}

impl RunnerResults {
    pub fn line(&mut self, line: &str) {
        let line = line.trim_matches([' ', '=']);
        let Some((passed, failed)) =
            LANGUAGES.iter().find_map(|language| (language.tests.summary)(self, line))
        else {
            return;
        };
        self.passed = self.passed.saturating_add(passed);
        self.summary = Some(line.to_owned());
        if failed > 0 {
            self.failure.get_or_insert_with(|| line.to_owned());
        }
    }

    /// Whether a runner has reported, and no test has passed or failed.
    pub fn ran_nothing(&self) -> bool {
        self.summary.is_some() && self.passed == 0 && !self.has_uncounted && self.failure.is_none()
    }
}

/// Reads counts such as `2 passed, 1 failed`.
pub(crate) fn labelled_counts(line: &str) -> Option<TestCounts> {
    let sum = |labels: &[&str]| {
        labels.iter().filter_map(|label| number_before(line, label)).reduce(u64::saturating_add)
    };
    let passed = sum(&[" passed", " xfailed", " xpassed"]);
    let failed = sum(&[" failed", " error"]);
    passed.or(failed).or(sum(&[" skipped", " todo", " total"]))?;
    Some((passed.unwrap_or(0), failed.unwrap_or(0)))
}
