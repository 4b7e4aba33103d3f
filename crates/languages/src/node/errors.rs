//! Reads the errors of V8.

use crate::errors::ErrorFormat;
use crate::errors::stack::read_stack;
use crate::errors::watch::{ErrorSeverity, ErrorSign};
use crate::frames::{OwnedFrame, script_frame};
use crate::text::{is_indented, path_and_line};

/// The beginning of the last line after an uncaught exception.
const VERSION: &str = "Node.js v";

pub(super) const FORMAT: ErrorFormat = ErrorFormat {
    read: |lines, at| read_stack(lines, at, frame, &["[cause]: ", "cause: ", "Caused by: ", "original: "]),
    sign,
    confirm: |_, line| line.starts_with(VERSION).then_some(ErrorSeverity::Exception),
    mistakes: "AssertionError RangeError ReferenceError TypeError",
    reporting_classes: "AssertionError TypeError",
    naming_classes: "ReferenceError",
    general_classes: "Error TypeError",
    trailers: &["Emitted 'error' event", VERSION, "npm ", "error Command failed"],
    ..ErrorFormat::NONE
};

fn sign(line: &str) -> Option<ErrorSign> {
    if line.starts_with(VERSION) {
        return Some(ErrorSign::Message(ErrorSeverity::Exception));
    }
    line.starts_with("FATAL ERROR: ").then_some(ErrorSign::Message(ErrorSeverity::Unconfirmed))
}

/// Reads `at pay (app.js:12:5)`, `at app.js:12:5`, or Vitest's `❯ pay app.js:12:5`.
fn frame(line: &str) -> Option<OwnedFrame> {
    let text = is_indented(line).then(|| line.trim_start().trim_end_matches([' ', '{', ',', ')']))?;
    let (call, separator) = match text.split_once(' ')? {
        ("at", call) => (call.trim_start_matches("async "), " ("),
        ("❯", call) => (call, " "),
        _ => return None,
    };
    let (function, place) = call.split_once(separator).unwrap_or(("<anonymous>", call));
    let (without_column, _) = path_and_line(place)?;
    let (path, number) = path_and_line(without_column)?;
    Some(script_frame(function, path, number))
}
