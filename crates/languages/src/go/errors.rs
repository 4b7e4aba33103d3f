//! Reads the panics and the fatal errors of Go.

use crate::errors::stack::headline_above;
use crate::errors::watch::{ErrorSeverity, ErrorSign};
use crate::errors::words::exception_class;
use crate::errors::{ErrorFormat, ErrorReport, class_and_message};
use crate::frames::{OwnedFrame, source_frame};
use crate::text::{before, path_and_line};

/// The status with which Go ends after a panic or a fatal error.
const PANICKED: i32 = 2;
/// The beginnings of the panics that only the runtime raises.
const RUNTIME_PANICS: [&str; 5] = [
    "runtime error:",
    "assignment to entry in nil map",
    "interface conversion:",
    "send on closed channel",
    "close of closed channel",
];
/// What precedes the colon in the first line of an error.
const CLASSES: [&str; 7] = ["panic", "fatal error", "SIGSEGV", "SIGABRT", "SIGBUS", "SIGILL", "SIGFPE"];

pub(super) const FORMAT: ErrorFormat =
    ErrorFormat { read, sign, confirm, trailers: &["exit status ", "[signal "], ..ErrorFormat::NONE };

fn sign(line: &str) -> Option<ErrorSign> {
    match line.split_once(": ")? {
        ("panic", message) if RUNTIME_PANICS.iter().any(|start| message.starts_with(start)) => {
            Some(ErrorSign::Unhandled(ErrorSeverity::Fatal))
        }
        (class, _) if CLASSES.contains(&class) => Some(ErrorSign::Message(ErrorSeverity::Unconfirmed)),
        ("WARNING", "DATA RACE") => Some(ErrorSign::Mistake),
        _ if !line.contains("http: panic serving") => None,
        _ if RUNTIME_PANICS.iter().any(|start| line.contains(start)) => Some(ErrorSign::Mistake),
        _ => Some(ErrorSign::Recovered),
    }
}

fn confirm(message: &str, line: &str) -> Option<ErrorSeverity> {
    let severity =
        if message.starts_with("panic: ") { ErrorSeverity::Panic(PANICKED) } else { ErrorSeverity::Fatal };
    (line.starts_with("goroutine ") && exception_class(message).is_none()).then_some(severity)
}

/// Reads `main.pay(0x1)` and the line below it, such as `/shop/main.go:12 +0x1d`.
pub(super) fn frame(call: &str, place: &str) -> Option<OwnedFrame> {
    let (function, _) = call.strip_suffix(')').filter(|call| !call.starts_with('\t'))?.rsplit_once('(')?;
    Some(source_frame(function, Some(path_and_line(place.strip_prefix('\t')?)?)))
}

fn read(lines: &[&str], at: usize) -> Option<ErrorReport> {
    lines[at].strip_prefix("goroutine ")?.strip_suffix("]:")?;
    let signal = (at.saturating_sub(2)..at).find(|index| lines[*index].starts_with("[signal "));
    let headline = headline_above(lines, signal.unwrap_or(at));
    let mut error = class_and_message(before(lines[headline], " [recovered"));
    let mut end = at + 1;
    let mut is_relevant = true;
    // All goroutines are parts of a deadlock or another fatal error.
    let is_fatal = error.class != "panic";
    loop {
        match lines[end..] {
            [call, place, ..] if place.starts_with('\t') => {
                error.frames.extend(frame(call, place).filter(|_| is_relevant).map(|(_, frame)| frame));
                end += 2;
            }
            // The first goroutine may be the runtime's own.
            ["", next, ..] | [next, ..] if next.starts_with("goroutine ") && next.ends_with("]:") => {
                is_relevant = is_fatal || error.own_frame().is_none();
                end += 1;
            }
            _ => break,
        }
    }
    let summary = lines[headline].to_owned();
    Some(ErrorReport { lines: headline..end, headline, error, summary, ..ErrorReport::default() })
}
