//! Reads the panics of Rust.

use crate::errors::watch::{ErrorSeverity, ErrorSign};
use crate::errors::{ErrorFormat, ErrorReport};
use crate::frames::source_frame;
use crate::text::{is_indented, path_and_line};
use seedfast_sim::__private::{FailureIdentity, ProgramError};
use seedfast_sim::explanation::SourceFrame;

/// The status with which a program ends after a panic of its main thread.
const PANICKED: i32 = 101;
const PANIC: &str = " panicked at ";
const BACKTRACE: &str = "stack backtrace:";
/// Maximum number of further lines of a message. `assert_eq!` has two.
const MAX_MESSAGE_LINES: usize = 8;

pub(super) const FORMAT: ErrorFormat =
    ErrorFormat { read, sign, trailers: &["note: ", BACKTRACE, "error: test failed"], ..ErrorFormat::NONE };

fn sign(line: &str) -> Option<ErrorSign> {
    let sign = if line.ends_with(':') { ErrorSign::ThreadEnd } else { ErrorSign::Message };
    (line.starts_with("thread '") && line.contains(PANIC)).then(|| sign(ErrorSeverity::Panic(PANICKED)))
}

/// Reads `3: shop::pay` and the line below it, such as `at ./src/lib.rs:12:5`.
fn frame(call: &str, place: &str) -> Option<SourceFrame> {
    let (without_column, _) = path_and_line(place.trim_start().strip_prefix("at ")?)?;
    Some(source_frame(call.split_once(": ")?.1, path_and_line(without_column)).1)
}

fn read(lines: &[&str], at: usize) -> Option<ErrorReport> {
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

    let mut end = headline + 1;
    let mut frames = Vec::new();
    let mut below = lines[end..].iter().take(MAX_MESSAGE_LINES).take_while(|line| !line.contains(PANIC));
    if let Some(distance) = below.position(|line| *line == BACKTRACE) {
        let start = end + distance + 1;
        end = start + lines[start..].iter().take_while(|line| is_indented(line)).count();
        frames.extend(lines[start..end].windows(2).filter_map(|pair| frame(pair[0], pair[1])));
    }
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
