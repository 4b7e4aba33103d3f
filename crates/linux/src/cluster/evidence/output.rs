//! The last lines of a program, and the part of them that explains its failure.

use seedfast_languages::suites::failed_tests::failed_tests;
use seedfast_languages::suites::results::begins_failure;
use seedfast_languages::{PrintedError, is_assertion};
use seedfast_sim::FailureRecord;

/// The number of bytes that are kept at least: of a test, and of another program.
const TEST_BYTES: usize = 256 << 10;
const OTHER_BYTES: usize = 4 << 10;
/// The number of bytes of a line that are kept.
const LONGEST_LINE: usize = 300;
/// The number of lines that are shown before the first failed test, from it on, and at the end.
const LINES_BEFORE: usize = 6;
const LINES_AFTER: usize = 14;
const LAST_LINES: usize = 12;

/// Maximum time between two lines of one report, in nanoseconds.
const LONGEST_GAP: u64 = 10_000_000;

/// The end of what a program has printed since its last start.
#[derive(Default)]
pub(super) struct OutputTail {
    text: String,
    /// The number of lines since the last pause.
    recent: usize,
    /// True time of the last line, in nanoseconds.
    last_at: u64,
}

/// Whether a line may show the values of a failed assertion.
fn has_values(line: &str) -> bool {
    let lower = line.to_ascii_lowercase();
    line.starts_with("E ")
        || ["assert", "expect", "error", "want", "left", "right", "_test.go"]
            .iter()
            .any(|sign| lower.contains(sign))
}

impl OutputTail {
    pub(super) fn push(&mut self, at: u64, line: &str, is_test: bool) {
        if line.is_empty() {
            return;
        }
        let kept = if is_test { TEST_BYTES } else { OTHER_BYTES };
        if self.text.len() > 2 * kept {
            let cut = self.text[..self.text.floor_char_boundary(kept)].rfind('\n');
            self.text.drain(..cut.map_or(0, |end| end + 1));
        }
        self.text.push_str(&line[..line.floor_char_boundary(LONGEST_LINE)]);
        self.text.push('\n');
        self.recent = if at - self.last_at <= LONGEST_GAP { self.recent + 1 } else { 1 };
        self.last_at = at;
    }

    pub(super) fn clear(&mut self) {
        self.text.clear();
    }

    pub(super) fn last_line(&self) -> Option<&str> {
        self.text.lines().next_back()
    }

    /// The last line that is not indented, as the frames are that Java and Node print after an error's message.
    pub(super) fn last_message(&self) -> Option<&str> {
        self.text.lines().rfind(|line| !line.starts_with([' ', '\t'])).or(self.last_line())
    }

    /// Returns the last line in which a runtime reports a failed assertion.
    pub(super) fn failed_assertion(&self) -> Option<&str> {
        self.text.lines().rfind(|line| is_assertion(line)).map(str::trim)
    }

    /// Returns the error with which the output ends.
    pub(super) fn last_error(&self, is_server: bool) -> PrintedError {
        PrintedError::last(&Vec::from_iter(self.text.lines()), self.recent, is_server)
    }

    /// Returns the error that the last line with this beginning of a message reports.
    pub(super) fn error_of(&self, message: &str) -> Option<PrintedError> {
        let lines = Vec::from_iter(self.text.lines());
        let index =
            lines.iter().rposition(|line| !line.trim().is_empty() && message.starts_with(line.trim()))?;
        Some(PrintedError::at(&lines, index))
    }

    /// Returns a copy of the failure of a suite for each test that its runner reports as failed.
    pub(super) fn failed_tests(&self, suite: &FailureRecord) -> Vec<FailureRecord> {
        let mut failures = Vec::new();
        let lines = Vec::from_iter(self.text.lines());
        for test in failed_tests(&lines) {
            let mut failure = suite.clone();
            test.error.add_to(&mut failure);
            failure.identity.test = test.name;
            Self::quote_lines(&lines, &mut failure, (!failures.is_empty()).then_some(test.line));
            failures.push(failure);
        }
        failures
    }

    /// Returns the reason that the program has given for its abort at the time `at`.
    pub(super) fn abort_reason(&self, at: u64) -> Option<PrintedError> {
        let recent = if at.saturating_sub(self.last_at) <= LONGEST_GAP { self.recent } else { 0 };
        // A logger may print a stack below its message.
        let is_stack = |line: &str| line.trim_start().starts_with(['@', '#']) || line.contains("stack trace");
        PrintedError::of_abort(self.text.lines().rev().take(recent).find(|line| !is_stack(line))?)
    }

    pub(super) fn quote(&self, failure: &mut FailureRecord) {
        Self::quote_lines(&Vec::from_iter(self.text.lines()), failure, None);
    }

    /// Adds the last lines to a failure, and those around the line `focus` or else around the first failed test.
    fn quote_lines(lines: &[&str], failure: &mut FailureRecord, focus: Option<usize>) {
        if lines.is_empty() {
            failure.what += ", and printed nothing";
            return;
        }
        let message = failure.values.first().filter(|message| !failure.what.contains(*message));
        failure.headline = Some(
            message.map_or_else(|| failure.what.clone(), |message| format!("{}: {message}", failure.what)),
        );
        let last = lines.len().saturating_sub(LAST_LINES);
        let first = focus.or_else(|| lines.iter().position(|line| begins_failure(line))).unwrap_or(last);
        // The lines before a later test are those of another.
        let around = focus.unwrap_or(first.saturating_sub(LINES_BEFORE))..first + LINES_AFTER;
        let is_shown = |index: usize| around.contains(&index) || index >= last;
        failure.what += "; its output:";
        for (index, line) in lines.iter().enumerate().filter(|(index, _)| is_shown(*index)) {
            if index > 0 && !is_shown(index - 1) {
                failure.what += "\n    | ..";
            }
            failure.what += "\n    | ";
            failure.what += line;
            failure.output.push((*line).to_owned());
            if around.contains(&index) && has_values(line) {
                failure.values.push((*line).to_owned());
            }
        }
    }
}
