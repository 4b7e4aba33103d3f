//! Finds the error with which a program or one of its tests has failed, in what it printed.

use super::outages::outage;
use super::words::{HINTS, exception_class, is_io_error, is_marked};
use super::{ErrorReport, read_at, read_errors};
use crate::LANGUAGES;
use crate::frames::{TOP_FRAMES, function_name};
use crate::text::is_indented;
use seedfast_sim::FailureRecord;

/// The words of lines such as `fatal error, exiting` or `found 2 problems`, which give no reason.
const CLOSING_WORDS: &str = "a abort aborting application bye check checks code complete done down due error errors exit \
    exited exiting fail failed failure failures fatal found info is log now problem problems process server shut shutdown \
    shutting startup status stopped stopping terminating test tests the to violation violations with \
    cleaning cleanup closing finished giving up";
/// The words with which a program says that it goes on after an error.
const HARMLESS: [&str; 6] = ["warn", "continuing", "ignoring", "skipping", "retrying", "falling back"];
/// Parts of the lines that C and C++ print before they abort, in lower case.
const ABORTS: [&str; 5] = ["assert", "(): ", "terminate", "corrupt", "invariant"];

/// An error in the output of a program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PrintedError {
    /// Its message, with the values of the run.
    pub message: String,
    /// The part of it that is the same whenever this error occurs, apart from numbers and ids.
    pub essence: String,
    /// The user's innermost functions, or the place of a panic of Rust.
    pub frames: Vec<String>,
}

fn is_closing(lower: &str) -> bool {
    let mut words = lower.split(|c: char| !c.is_alphabetic()).filter(|word| word.len() > 1);
    words.all(|word| CLOSING_WORDS.split(' ').any(|closing| closing == word))
}

/// Returns the error whose message is in a line, if its stack is above that.
fn stack_above(lines: &[&str], index: usize) -> Option<ErrorReport> {
    let length = lines[..index].iter().rev().take_while(|line| is_indented(line)).count();
    let report = read_errors(&lines[index - length..=index]).pop()?;
    (report.headline == length && report.lines.start < length).then_some(report)
}

/// Returns the panic whose place is in a line. Its message may be in the next one.
fn panic_at(lines: &[&str], index: usize) -> Option<ErrorReport> {
    read_at(&lines[index..], 0)
        .filter(|report| report.identity.as_ref().is_some_and(|place| !place.is_empty()))
}

fn has_reason(line: &str) -> bool {
    let mut trailers = LANGUAGES.iter().flat_map(|language| language.errors.trailers);
    !is_closing(&line.to_ascii_lowercase()) && !trailers.any(|start| line.starts_with(start))
}

fn is_message(line: &str) -> bool {
    !is_indented(line) && has_reason(line)
}

/// Whether a client has handled the error in a line, given that another message follows.
fn is_handled(lines: &[&str], index: usize) -> bool {
    let traceback = stack_above(lines, index);
    let is_caught = traceback.as_ref().is_some_and(|report| report.is_caught);
    // `main` may also catch a mistake, only to print it and a summary.
    (is_caught && is_io_error(lines[index]) && !lines[index].starts_with("Assertion"))
        || (outage(lines[index]).is_some()
            && (traceback.is_some() || exception_class(lines[index]).is_some()))
}

/// How well a line explains the end of a program, in ascending order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ErrorRank {
    Noise,
    Detail,
    Message,
    OldMark,
    Hint,
    Mark,
}

fn is_fatal(lines: &[&str], index: usize) -> bool {
    let lower = lines[index].to_ascii_lowercase();
    panic_at(lines, index).is_some()
        || (is_marked(&lower) && (lower.contains("fatal") || lower.contains("panic")))
        || exception_class(lines[index]).is_some()
        || stack_above(lines, index).is_some()
}

fn rank(lines: &[&str], index: usize, is_recent: bool, is_server: bool) -> ErrorRank {
    let line = lines[index];
    if !is_message(line) {
        return if has_reason(line) { ErrorRank::Detail } else { ErrorRank::Noise };
    }
    let lower = line.to_ascii_lowercase();
    // A server may take long to shut down. A client has survived its earlier errors, and retries after many.
    if !is_server && !is_recent {
        ErrorRank::Message
    } else if is_fatal(lines, index) {
        ErrorRank::Mark
    } else if HARMLESS.iter().any(|word| lower.contains(word)) || (!is_server && is_io_error(line)) {
        ErrorRank::Message
    } else if is_marked(&lower) {
        if is_recent { ErrorRank::Mark } else { ErrorRank::OldMark }
    } else if is_recent && HINTS.iter().any(|hint| lower.contains(hint)) {
        ErrorRank::Hint
    } else {
        ErrorRank::Message
    }
}

impl PrintedError {
    /// Creates an error from its message and, if that is known, the statement that has raised it.
    pub fn new(message: &str, statement: Option<&str>) -> Self {
        let message = message.trim();
        let class = exception_class(message)
            .filter(|class| !matches!(*class, "Error" | "Exception" | "RuntimeError"));
        let is_assertion = message.starts_with("Assertion") || message.starts_with("assert ");
        // A message that is generated shows only values, so it neither names the assertion nor stays the same.
        let is_generated = |code: &&str| {
            let text = message.trim_start_matches("AssertionError").trim_start_matches(": ");
            (is_assertion
                && (text.is_empty() || text.starts_with("assert ") || code.starts_with("self.assert")))
                || code.starts_with("expect(")
        };
        let essence = match (statement.map(str::trim).filter(is_generated), class) {
            (Some(code), _) if !code.ends_with('(') => match message.rsplit_once(" : ") {
                // `unittest` appends the user's message so.
                Some((_, remark)) => format!("AssertionError: {remark}"),
                None => format!("AssertionError: {code}"),
            },
            (_, class) => {
                let start = class.and_then(|class| message.find(class)).unwrap_or(0);
                outage(message).unwrap_or(&message[start..]).to_owned()
            }
        };
        PrintedError { message: message.to_owned(), essence, frames: Vec::new() }
    }

    /// Reads the error whose message is at `index`, with the stack above or below it.
    pub fn at(lines: &[&str], index: usize) -> Self {
        if let Some(panic) = panic_at(lines, index).filter(|panic| panic.headline > 0) {
            let message = panic.error.message;
            if outage(&message).is_some() {
                return PrintedError::new(&message, None);
            }
            return PrintedError {
                essence: message.clone(),
                message,
                frames: panic.identity.unwrap_or_default(),
            };
        }
        let above = stack_above(lines, index).unwrap_or_default();
        let mut error = PrintedError::new(lines[index], above.statement.as_deref());
        // The fault also decides which request of a program fails.
        if !error.is_outage() {
            let mut below = read_errors(&lines[index..]);
            below.retain(|report| report.headline == report.lines.start && report.identity.is_none());
            let frames = [&above].into_iter().chain(&below).flat_map(|report| report.error.all_frames());
            let functions = frames.filter(|frame| frame.is_own).filter_map(function_name);
            error.frames = functions.take(TOP_FRAMES).map(str::to_owned).collect();
        }
        error
    }

    /// Returns the last exception whose stack is above its message.
    pub(crate) fn of_traceback(lines: &[&str]) -> Option<Self> {
        let index = (0..lines.len())
            .rfind(|index| !is_indented(lines[*index]) && stack_above(lines, *index).is_some())?;
        Some(PrintedError::at(lines, index))
    }

    /// Returns the line that explains best why a program has failed. The last `recent` lines came without a pause.
    pub fn last(lines: &[&str], recent: usize, is_server: bool) -> Self {
        let last = lines.iter().rposition(|line| is_message(line)).unwrap_or(0);
        let handled =
            (0..last).rfind(|index| !is_server && !is_indented(lines[*index]) && is_handled(lines, *index));
        let best = (handled.map_or(0, |index| index + 1)..lines.len())
            .max_by_key(|index| rank(lines, *index, lines.len() - index <= recent, is_server));
        let Some(index) = best else { return PrintedError::default() };
        let index = index - usize::from(index > 0 && panic_at(lines, index - 1).is_some());
        let mut error = PrintedError::at(lines, index);
        // The server may print this error at every start, so the reason may as well be in its last line.
        if is_server && index < last && !is_fatal(lines, index) {
            error.essence = format!("{}; {}", error.essence, lines[last]);
        }
        error
    }

    /// Reads the line that a program has printed right before it aborted, unless that is ordinary output.
    pub fn of_abort(line: &str) -> Option<Self> {
        let lower = line.to_ascii_lowercase();
        let is_error = is_marked(&lower) || ABORTS.iter().chain(&HINTS).any(|part| lower.contains(part));
        // glibc begins with the path and the whole signature of the function.
        is_error.then(|| PrintedError::new(&line[line.find("Assertion `").unwrap_or(0)..], None))
    }

    /// Whether it only says that a peer was out of reach.
    fn is_outage(&self) -> bool {
        outage(&self.message).is_some()
    }

    /// Whether it is an exception, or has a stack.
    pub fn is_exception(&self) -> bool {
        exception_class(&self.message).is_some() || !self.frames.is_empty()
    }

    /// Makes it the error of a failure.
    pub fn add_to(self, failure: &mut FailureRecord) {
        failure.identity.error = self.essence;
        failure.identity.frames = self.frames;
        failure.values.push(self.message);
    }
}
