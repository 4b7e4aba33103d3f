//! The most common format of an error: its message, one line for each frame, and then its causes.

use super::words::{exception_class, is_marked};
use super::{ErrorReport, class_and_message};
use crate::frames::OwnedFrame;
use crate::text::is_indented;

/// Maximum number of lines of a message, and of that of an assertion, which may print a whole diff.
const MAX_MESSAGE_LINES: usize = 4;
const MAX_DIFF_LINES: usize = 40;

/// Whether a line is empty, or only the heading of a stack.
fn is_filler(line: &str) -> bool {
    let heading = line.trim().to_ascii_lowercase();
    heading.is_empty()
        || (heading.starts_with("stack") && heading.contains("trace") && heading.ends_with(':'))
}

/// Returns the index of the first line of the message above the stack that begins in the line `at`.
pub(crate) fn headline_above(lines: &[&str], at: usize) -> usize {
    let above = |count| (0..at).rev().filter(|index| !is_filler(lines[*index])).take(count);
    let class = |index: usize| class_and_message(lines[index]).class;
    let has_class = |index: &usize| {
        let is_qualified =
            class(*index).rsplit_once('.').is_some_and(|(_, name)| name.starts_with(char::is_uppercase));
        is_qualified
            || exception_class(lines[*index].trim_start()).is_some()
            || ["error", "panic"].contains(&lines[*index].split(':').next().unwrap_or_default())
    };
    // The later lines of a message may have any words, so those count last.
    above(MAX_MESSAGE_LINES)
        .find(has_class)
        .or_else(|| above(MAX_DIFF_LINES).find(has_class).filter(|index| class(*index).contains("Assertion")))
        .or_else(|| above(MAX_MESSAGE_LINES).find(|index| is_marked(&lines[*index].to_ascii_lowercase())))
        .or_else(|| above(1).next())
        .unwrap_or(at)
}

/// Reads the error whose first frame is in the line `at`. A cause begins with one of the `cause_marks`.
pub(crate) fn read_stack(
    lines: &[&str],
    at: usize,
    frame: fn(&str) -> Option<OwnedFrame>,
    cause_marks: &[&str],
) -> Option<ErrorReport> {
    frame(lines[at])?;
    let headline = headline_above(lines, at);
    let mut error = class_and_message(lines[headline]);
    // The properties of an error may follow in braces, and be errors themselves.
    let mut is_in_braces = false;
    let mut end = at;
    while let Some(line) = lines.get(end) {
        let text = line.trim_start();
        if let Some((_, frame)) = frame(line) {
            error.causes.last_mut().map_or(&mut error.frames, |cause| &mut cause.frames).push(frame);
            is_in_braces |= line.ends_with(" {");
        } else if let Some(cause) = cause_marks.iter().find_map(|mark| text.strip_prefix(mark)) {
            error.causes.push(class_and_message(cause));
        } else if exception_class(text).is_some() {
            if !is_in_braces || !is_indented(line) {
                break;
            }
            error.causes.push(class_and_message(text));
        } else if !is_indented(line) && *line != "}" {
            let continues_cause = error.causes.last().is_some_and(|cause| cause.frames.is_empty())
                && lines[end..].iter().take(MAX_MESSAGE_LINES).any(|line| frame(line).is_some());
            if !continues_cause {
                break;
            }
        }
        end += 1;
    }
    let summary = lines[headline].to_owned();
    Some(ErrorReport { lines: headline..end, headline, error, summary, ..ErrorReport::default() })
}
