//! Finds the error with which a program or one of its tests has failed, in what it printed.

use super::functions::{TOP_FRAMES, function_name};
use super::output::{HINTS, is_marked};
use super::runtimes::{exception_class, is_io_error};
use super::symbols::owners::source_frame;
use seedfast_sim::__private::{FailureIdentity, FailureRecord};

/// The beginnings of the lines that runtimes and launchers add to any error.
const TRAILERS: [&str; 11] = [
    "Node.js v",
    "npm ",
    "make:",
    "make[",
    "exit status ",
    "[signal ",
    "note: ",
    "stack backtrace:",
    "error: test failed",
    "error Command failed",
    "Aborted",
];
/// The words of lines such as `fatal error, exiting` or `found 2 problems`, which give no reason.
const CLOSING_WORDS: &str = "a abort aborting application bye check checks code complete done down due error errors exit \
    exited exiting fail failed failure failures fatal found info is log now problem problems process server shut shutdown \
    shutting startup status stopped stopping terminating test tests the to violation violations with";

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

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

fn is_closing(lower: &str) -> bool {
    let mut words = lower.split(|c: char| !c.is_alphabetic()).filter(|word| word.len() > 1);
    words.all(|word| CLOSING_WORDS.split(' ').any(|closing| closing == word))
}

/// Returns the frames and lines of code that Python has printed above a line.
fn traceback_above<'a>(lines: &'a [&'a str], index: usize) -> &'a [&'a str] {
    let length = lines[..index].iter().rev().take_while(|line| is_indented(line)).count();
    let block = &lines[index - length..index];
    if block.iter().any(|line| python_frame(line).is_some()) { block } else { &[] }
}

/// Reads the function and the path of `File "app.py", line 12, in pay`.
fn python_frame(line: &str) -> Option<(&str, &str)> {
    let (path, rest) = line.trim_start().strip_prefix("File \"")?.split_once("\", line ")?;
    Some((rest.split_once(", in ")?.1, path))
}

/// Reads those of `at pay (app.js:12:5)` and `at Shop.pay(Shop.java:12)`, or of Go's path below a function.
fn frame_below<'a>(above: &'a str, line: &'a str) -> Option<(&'a str, &'a str)> {
    let (function, place) = match line.trim_start().strip_prefix("at ") {
        Some(frame) => frame.trim_start_matches("async ").split_once('(')?,
        None => (above.rsplit_once('(')?.0, line.strip_prefix('\t')?),
    };
    let is_of_runtime = place.starts_with("node:") || place.contains("node_modules/") || function == "panic";
    (!is_of_runtime).then_some((function.trim(), place.rsplit_once(':')?.0))
}

fn own_function((function, path): (&str, &str)) -> Option<String> {
    let (_, frame) = source_frame(function, Some((path, 0)));
    function_name(&frame).filter(|_| frame.is_own).map(str::to_owned)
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
            (Some(code), _) if !code.ends_with('(') => format!("AssertionError: {code}"),
            // The fault decides whether a connection is refused, reset or closed.
            (_, Some(class))
                if is_io_error(class)
                    && ["Refused", "Reset", "BrokenPipe"].iter().any(|way| class.contains(way)) =>
            {
                "ConnectionError".to_owned()
            }
            (_, Some(class))
                if is_io_error(class)
                    || (matches!(class, "OSError" | "OperationalError" | "URLError")
                        && is_io_error(message)) =>
            {
                class.to_owned()
            }
            (_, Some(class)) => message[message.find(class).unwrap_or(0)..].to_owned(),
            _ => message.to_owned(),
        };
        PrintedError { message: message.to_owned(), essence, frames: Vec::new() }
    }

    /// Reads the error whose message is at `index`, with the stack above or below it.
    pub fn at(lines: &[&str], index: usize) -> Self {
        if let Some((_, place)) = lines[index].split_once(" panicked at ")
            && let Some(message) = lines.get(index + 1).filter(|_| place.ends_with(':'))
        {
            let mut parts = place.split(':');
            let mut panic = FailureIdentity::default();
            panic.set_panic(
                message,
                parts.next().unwrap_or_default(),
                parts.nth(1).and_then(|column| column.parse().ok()),
            );
            return PrintedError {
                message: (*message).to_owned(),
                essence: panic.error,
                frames: panic.frames,
            };
        }
        let traceback = traceback_above(lines, index);
        let innermost = traceback.iter().rposition(|line| python_frame(line).is_some());
        let mut error =
            PrintedError::new(lines[index], innermost.and_then(|frame| traceback.get(frame + 1).copied()));
        // The fault also decides which request of a program fails.
        if !is_io_error(&error.essence) {
            let above = traceback.iter().rev().filter_map(|line| python_frame(line));
            let below = lines[index..].windows(2).filter_map(|pair| frame_below(pair[0], pair[1]));
            error.frames = above.chain(below).filter_map(own_function).take(TOP_FRAMES).collect();
        }
        error
    }

    /// Returns the last exception that has a traceback of Python.
    pub fn of_traceback(lines: &[&str]) -> Option<Self> {
        let index = (0..lines.len())
            .rfind(|index| !is_indented(lines[*index]) && !traceback_above(lines, *index).is_empty())?;
        Some(PrintedError::at(lines, index))
    }

    /// Returns the line that explains best why a program has failed. The last `recent` lines came without a pause.
    pub fn last(lines: &[&str], recent: usize, is_server: bool) -> Self {
        let rank = |index: &usize| {
            let line = lines[*index];
            let lower = line.to_ascii_lowercase();
            let has_reason = !is_closing(&lower) && !TRAILERS.iter().any(|start| line.starts_with(start));
            let is_message = has_reason && !is_indented(line);
            let is_recent = lines.len() - index <= recent;
            // A server may take long to shut down. A client has survived its earlier errors, and retries after many.
            let may_be_fatal = is_message && (is_server || is_recent);
            let has_stack = may_be_fatal
                && (line.contains(" panicked at ")
                    || line.starts_with("panic: ")
                    || !traceback_above(lines, *index).is_empty());
            let may_be_error =
                may_be_fatal && (is_server || !is_io_error(line) || exception_class(line).is_some());
            let is_hinted = may_be_error
                && is_recent
                && !lower.contains("warn")
                && HINTS.iter().any(|hint| lower.contains(hint));
            (
                has_stack || (may_be_error && is_marked(&lower)),
                is_hinted && !has_stack && !is_marked(&lower),
                is_message,
                has_reason,
            )
        };
        let Some(index) = (0..lines.len()).max_by_key(rank) else { return PrintedError::default() };
        let follows_panic = index > 0 && lines[index - 1].contains(" panicked at ");
        PrintedError::at(lines, index - usize::from(follows_panic))
    }

    /// Makes it the error of a failure.
    pub fn add_to(self, failure: &mut FailureRecord) {
        failure.identity.error = self.essence;
        failure.identity.frames = self.frames;
        failure.values.push(self.message);
    }
}
