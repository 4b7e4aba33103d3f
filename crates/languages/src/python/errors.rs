//! Reads the tracebacks of Python, and those that pytest formats itself.

use crate::errors::watch::{ErrorSeverity, ErrorSign};
use crate::errors::{ErrorFormat, ErrorReport, class_and_message};
use crate::frames::{OwnedFrame, script_frame};
use crate::text::{before, is_indented};
use seedfast_sim::ProgramError;

const HEADING: &str = "Traceback (most recent call last):";
/// Maximum number of lines from the message of an exception to the traceback of the one that it has caused.
const MAX_CHAIN_GAP: usize = 20;

pub(super) const FORMAT: ErrorFormat = ErrorFormat {
    read,
    read_failure,
    sign,
    mistakes: "AssertionError AttributeError IndexError KeyError NameError RecursionError RuntimeError TypeError \
        UnboundLocalError ValueError ZeroDivisionError",
    reporting_classes: "AssertionError RuntimeError",
    naming_classes: "AttributeError KeyError NameError UnboundLocalError",
    general_classes: "Exception OSError IOError URLError TimeoutError ConnectionError ConnectionRefusedError \
        ConnectionResetError ConnectionAbortedError BrokenPipeError",
    trailers: &["(Background on this error", "[SQL: ", "[parameters: "],
    ..ErrorFormat::NONE
};

/// Whether a line separates an exception from the one that it has caused.
pub(super) fn is_chain_link(line: &str) -> bool {
    line.starts_with("During handling of the above") || line.starts_with("The above exception was")
}

fn sign(line: &str) -> Option<ErrorSign> {
    if line.starts_with("Fatal Python error:") {
        Some(ErrorSign::Unhandled(ErrorSeverity::FatalUnlessDiskFailed))
    } else if line.starts_with("Exception in thread ") && line.ends_with(':') {
        Some(ErrorSign::ThreadEnd(ErrorSeverity::Exception))
    } else if line.starts_with(HEADING) {
        Some(ErrorSign::Stack)
    } else {
        is_chain_link(line).then_some(ErrorSign::Handled)
    }
}

/// Removes the margin of the members of a group of exceptions.
fn without_margin(line: &str) -> &str {
    line.trim_start().strip_prefix("| ").unwrap_or(line)
}

/// Reads `File "app.py", line 12, in pay`. A dump of threads lacks the second comma, and a syntax error the function.
pub(crate) fn frame(line: &str) -> Option<OwnedFrame> {
    let (path, rest) = line.trim_start().strip_prefix("File \"")?.rsplit_once("\", line ")?;
    let (number, function) = rest.split_once(" in ").unwrap_or((rest, ""));
    // Python has no line for the jump at the end of some loops.
    let number = number.trim_end_matches(',').parse().unwrap_or(0);
    Some(script_frame(function, path.trim_start_matches("file://"), number))
}

/// Reads one exception of a chain. The heading is missing if the beginning of the output was discarded.
fn traceback(lines: &[&str], at: usize) -> Option<ErrorReport> {
    let line = |index: usize| without_margin(lines[index]);
    let is_frame = frame(line(at)).is_some() && lines[at].contains(", in ");
    if !is_frame && !lines[at].ends_with(HEADING) {
        return None;
    }
    let headline =
        (at + 1..lines.len()).find(|index| !is_indented(line(*index)) && !line(*index).is_empty())?;
    let mut error = class_and_message(line(headline));
    error.frames = (at..headline).rev().filter_map(|index| Some(frame(line(index))?.1)).collect();
    let code =
        (at + 1..=headline).rfind(|index| frame(line(index - 1)).is_some()).filter(|index| *index < headline);
    // The traceback of an uncaught exception begins where its thread does.
    let is_caught = !error
        .frames
        .iter()
        .any(|frame| frame.function == "<module>" || frame.function.starts_with("_bootstrap"));
    Some(ErrorReport {
        lines: at..headline + 1,
        headline,
        error,
        statement: code.map(|index| line(index).trim().to_owned()),
        summary: line(headline).to_owned(),
        is_caught,
        identity: None,
    })
}

fn caused_by(mut error: ProgramError, mut cause: ProgramError) -> ProgramError {
    error.causes = std::mem::take(&mut cause.causes);
    error.causes.insert(0, cause);
    error
}

/// Returns the exception that was caused by the one which ends before the line `end`.
fn next_in_chain(lines: &[&str], end: usize) -> Option<ErrorReport> {
    let heading = (end..lines.len()).take(MAX_CHAIN_GAP).find(|index| lines[*index].ends_with(HEADING))?;
    lines[end..heading].iter().find(|line| is_chain_link(without_margin(line)))?;
    traceback(lines, heading)
}

fn read(lines: &[&str], at: usize) -> Option<ErrorReport> {
    let mut report = traceback(lines, at)?;
    while let Some(next) = next_in_chain(lines, report.lines.end) {
        report = ErrorReport { error: caused_by(next.error, report.error), ..next };
    }
    // A framework announces the traceback in a line of its own.
    let is_announced = lines[..at]
        .last()
        .is_some_and(|line| line.contains("Exception in ") || line.starts_with("Exception occurred"));
    report.lines.start = at - usize::from(is_announced);
    Some(report)
}

/// Reads one exception of pytest, which prints `app.py:12: in pay`, or the source of a function and then `app.py:12:`.
fn pytest_exception(lines: &[&str]) -> Option<ProgramError> {
    let mut error = class_and_message(lines.iter().find_map(|line| line.strip_prefix("E   "))?);
    if error.message.starts_with("assert ") && error.class.is_empty() {
        error.class = "AssertionError".to_owned();
    }
    let mut defined = None;
    for line in lines {
        let definition = line.trim_start().trim_start_matches("async ").strip_prefix("def ");
        defined = defined.or(definition.map(|rest| before(rest, "(")));
        if let [path, number, rest] = line.splitn(3, ':').collect::<Vec<_>>()[..]
            && path.ends_with(".py")
            && !path.contains(' ')
            && let Ok(number) = number.parse()
        {
            let function = rest.strip_prefix(" in ").or(defined.take()).unwrap_or_default();
            error.frames.insert(0, script_frame(function, path, number).1);
        }
    }
    (!error.frames.is_empty()).then_some(error)
}

fn read_failure(lines: &[&str]) -> Option<ProgramError> {
    lines
        .split(|line| is_chain_link(line))
        .filter_map(pytest_exception)
        .reduce(|cause, error| caused_by(error, cause))
}
