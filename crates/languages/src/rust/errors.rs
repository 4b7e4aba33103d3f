//! Reads the panics of Rust.

use crate::errors::stack::headline_above;
use crate::errors::watch::{ErrorSeverity, ErrorSign};
use crate::errors::{ErrorFormat, ErrorReport, class_and_message};
use crate::frames::source_frame;
use crate::text::{is_indented, path_and_line};
use seedfast_sim::explanation::SourceFrame;
use seedfast_sim::{FailureIdentity, ProgramError};

/// The status with which a program ends after a panic of its main thread.
const PANICKED: i32 = 101;
const PANIC: &str = " panicked at ";
const BACKTRACE: &str = "stack backtrace:";
/// Maximum number of further lines of a message. `assert_eq!` has two.
const MAX_MESSAGE_LINES: usize = 8;
/// The start and a later part of each panic that only the checks of the language raise.
const RUNTIME_PANICS: [(&str, &str); 7] = [
    ("index out of bounds: the len is ", " but the index is "),
    ("range ", " out of range for slice of length "),
    ("slice index starts at ", " but ends at "),
    ("", " is not a char boundary; it is inside "),
    ("attempt to ", " with overflow"),
    ("attempt to divide", " by zero"),
    ("attempt to calculate the remainder", " with a divisor of zero"),
];

pub(super) const FORMAT: ErrorFormat = ErrorFormat {
    read,
    sign,
    confirm,
    trailers: &["note: ", BACKTRACE, "error: test failed"],
    ..ErrorFormat::NONE
};

fn sign(line: &str) -> Option<ErrorSign> {
    let sign = if line.ends_with(':') { ErrorSign::ThreadEnd } else { ErrorSign::Message };
    (line.starts_with("thread '") && line.contains(PANIC)).then(|| sign(ErrorSeverity::Panic(PANICKED)))
}

fn confirm(message: &str, line: &str) -> Option<ErrorSeverity> {
    let line = line.split_once(" panicked at '").map_or(line, |(_, quoted)| quoted);
    let is_of_runtime = message.contains(PANIC)
        && RUNTIME_PANICS.iter().any(|(start, part)| line.starts_with(start) && line.contains(part));
    is_of_runtime.then_some(ErrorSeverity::Panic(PANICKED))
}

/// Reads `3: shop::pay` and the line below it, such as `at ./src/lib.rs:12:5`.
fn frame(call: &str, place: &str) -> Option<SourceFrame> {
    let (without_column, _) = path_and_line(place.trim_start().strip_prefix("at ")?)?;
    Some(source_frame(call.split_once(": ")?.1, path_and_line(without_column)).1)
}

/// Returns the frames below the heading in the line `at`, and the index of the line after them.
fn backtrace(lines: &[&str], at: usize) -> (Vec<SourceFrame>, usize) {
    let end = at + 1 + lines[at + 1..].iter().take_while(|line| is_indented(line)).count();
    (lines[at..end].windows(2).filter_map(|pair| frame(pair[0], pair[1])).collect(), end)
}

fn read(lines: &[&str], at: usize) -> Option<ErrorReport> {
    if !lines[at].eq_ignore_ascii_case(BACKTRACE) {
        return read_panic(lines, at);
    }
    // An error that `main` returns may have a backtrace too. Its kind must not depend on `RUST_BACKTRACE`.
    let headline = headline_above(lines, at);
    let (frames, end) = backtrace(lines, at);
    Some(ErrorReport {
        lines: headline..end,
        headline,
        error: ProgramError { frames, ..class_and_message(lines[headline]) },
        summary: lines[headline].to_owned(),
        identity: Some(Vec::new()),
        ..ErrorReport::default()
    })
}

fn read_panic(lines: &[&str], at: usize) -> Option<ErrorReport> {
    let (_, rest) = lines[at].split_once(PANIC)?;
    let headline = at + usize::from(rest.ends_with(':') && at + 1 < lines.len());
    let (place, message) = match rest.strip_prefix('\'') {
        _ if headline > at => (rest, lines[headline]),
        // This is the format before Rust 1.73.
        Some(quoted) => quoted.rsplit_once("', ").map_or(("", quoted), |(message, place)| (place, message)),
        None => rest.split_once(": ").unwrap_or((rest, "")),
    };
    let mut parts = place.split(':');
    let path = parts.next()?;
    let number = parts.next().and_then(|number| number.parse().ok());
    let mut identity = FailureIdentity::default();
    identity.set_panic(message, path, parts.next().and_then(|column| column.parse().ok()));

    let mut below = (headline + 1..lines.len())
        .take(MAX_MESSAGE_LINES)
        .take_while(|index| !lines[*index].contains(PANIC));
    let heading = below.find(|index| lines[*index] == BACKTRACE);
    let (mut frames, end) = heading.map_or((Vec::new(), headline + 1), |heading| backtrace(lines, heading));
    if !frames.iter().any(|frame| frame.is_own) {
        frames.extend(number.map(|number| source_frame("", Some((path, number))).1));
    }
    Some(ErrorReport {
        lines: at..end,
        headline,
        error: ProgramError {
            class: "panic".to_owned(),
            message: message.to_owned(),
            frames,
            causes: Vec::new(),
        },
        summary: lines[at..=headline].join(" "),
        identity: Some(identity.frames),
        ..ErrorReport::default()
    })
}
