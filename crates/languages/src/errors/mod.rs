//! Reads the errors that programs print: their classes, their frames and their causes.

pub(crate) mod outages;
pub(crate) mod printed;
pub(crate) mod stack;
pub(crate) mod watch;
pub(crate) mod words;

use crate::LANGUAGES;
use seedfast_sim::{LoggedError, ProgramError};
use std::ops::Range;
use watch::{ErrorSeverity, ErrorSign};

/// How a language prints errors. Spaces separate the names of classes.
pub(crate) struct ErrorFormat {
    /// Reads the error whose stack begins in the line `at`. The lines before that belong to no other error.
    pub(crate) read: fn(lines: &[&str], at: usize) -> Option<ErrorReport>,
    /// Reads the text of one failure, if a test runner has a format of its own for it.
    pub(crate) read_failure: fn(&[&str]) -> Option<ProgramError>,
    /// Classifies a line that is not indented, when it is printed.
    pub(crate) sign: fn(&str) -> Option<ErrorSign>,
    /// Returns the severity of an unconfirmed message, if a later line shows that the runtime has printed it.
    pub(crate) confirm: fn(message: &str, line: &str) -> Option<ErrorSeverity>,
    /// The classes that stand for a mistake in the program even if a framework has caught them.
    pub(crate) mistakes: &'static str,
    /// Those of them with which programs also report a failed call.
    pub(crate) reporting_classes: &'static str,
    /// The classes whose messages quote names in the program, which may be `connection` or `timeout`.
    pub(crate) naming_classes: &'static str,
    /// The classes that add nothing to the message of a failed connection.
    pub(crate) general_classes: &'static str,
    /// The beginnings of the lines that its runtime and its launchers add to any error.
    pub(crate) trailers: &'static [&'static str],
}

impl ErrorFormat {
    pub(crate) const NONE: Self = ErrorFormat {
        read: |_, _| None,
        read_failure: |_| None,
        sign: |_| None,
        confirm: |_, _| None,
        mistakes: "",
        reporting_classes: "",
        naming_classes: "",
        general_classes: "",
        trailers: &[],
    };
}

/// An error with a stack in the output of a program.
#[derive(Debug, Default)]
pub struct ErrorReport {
    /// The indices of its lines, and that of the one with its message.
    pub lines: Range<usize>,
    pub headline: usize,
    pub error: ProgramError,
    /// The source code of the innermost frame, if that was printed.
    pub statement: Option<String>,
    /// The error in one line.
    pub(crate) summary: String,
    /// Whether the stack shows that the program has caught it.
    pub(crate) is_caught: bool,
    /// What stands for its frames in the kind of a failure, if not the user's innermost functions.
    pub(crate) identity: Option<Vec<String>>,
}

impl ErrorReport {
    /// Returns its row in a timeline.
    pub fn into_row(self) -> LoggedError {
        let place = self.error.own_frame().and_then(|frame| frame.place.rsplit('/').next());
        let place = place.filter(|place| !self.summary.contains(place)).map(str::to_owned);
        LoggedError { lines: self.lines.len(), text: self.summary, place }
    }
}

fn read_at(lines: &[&str], at: usize) -> Option<ErrorReport> {
    LANGUAGES.iter().find_map(|language| (language.errors.read)(lines, at))
}

/// Returns the errors with a stack in the lines of one thread, in their order.
pub fn read_errors(lines: &[&str]) -> Vec<ErrorReport> {
    let mut reports = Vec::new();
    let mut start = 0;
    while let Some(mut report) = (0..lines.len() - start).find_map(|at| read_at(&lines[start..], at)) {
        report.headline += start;
        report.lines = start + report.lines.start..start + report.lines.end;
        start = report.lines.end;
        reports.push(report);
    }
    reports
}

/// Returns the last error with a stack in the output of a test, or in the text of its failure in a report.
pub fn last_error(lines: &[&str]) -> Option<ProgramError> {
    let of_runner = LANGUAGES.iter().find_map(|language| (language.errors.read_failure)(lines));
    of_runner.or_else(|| Some(read_errors(lines).pop()?.error))
}

/// Reads a line such as `a.Class: message` or `Class [CODE]: message`, which is known to be that of an error.
pub(crate) fn class_and_message(line: &str) -> ProgramError {
    let line = line.trim();
    let (head, message) = line.split_once(": ").unwrap_or((line.trim_end_matches(':'), ""));
    let class = crate::text::before(head, " [");
    let is_name = class.chars().all(|letter| letter.is_alphanumeric() || r"_.$:<>\".contains(letter));
    let (class, message) = if is_name { (class, message) } else { ("", line) };
    ProgramError { class: class.to_owned(), message: message.to_owned(), ..ProgramError::default() }
}
