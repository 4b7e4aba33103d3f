//! Reads the exceptions of Ruby, as the interpreter, RSpec and Minitest print them.

use crate::errors::stack::read_stack;
use crate::errors::watch::{ErrorSeverity, ErrorSign};
use crate::errors::{ErrorFormat, ErrorReport, class_and_message};
use crate::frames::{OwnedFrame, script_frame};
use crate::text::{before, path_and_line};
use seedfast_sim::ProgramError;

/// Maximum number of further lines of a message, in which Ruby highlights the source and suggests names.
const MAX_MESSAGE_LINES: usize = 6;

pub(super) const FORMAT: ErrorFormat = ErrorFormat { read, sign, ..ErrorFormat::NONE };

fn sign(line: &str) -> Option<ErrorSign> {
    (line.ends_with("Error)") && line.contains(":in "))
        .then_some(ErrorSign::Message(ErrorSeverity::Exception))
}

/// Reads `from app.rb:12:in 'pay'`. Before Ruby 3.4, the first quote is a backtick.
fn frame(line: &str) -> Option<OwnedFrame> {
    let (place, function) =
        line.trim_start().trim_start_matches("from ").trim_start_matches("# ").split_once(":in ")?;
    let (path, number) = path_and_line(place)?;
    Some(script_frame(before(function.strip_prefix(['`', '\''])?, "'"), path, number))
}

/// Reads `app.rb:12:in 'pay': message (Class)` and the callers below it. Returns the index of the next line too.
fn uncaught(lines: &[&str], at: usize) -> Option<(ProgramError, usize)> {
    let (message, class) = lines.get(at)?.strip_suffix(')')?.split_once("': ")?.1.rsplit_once(" (")?;
    let mut frames = vec![frame(lines[at])?.1];
    let next = (at + 1..lines.len()).take(MAX_MESSAGE_LINES).find(|index| frame(lines[*index]).is_some());
    let start = next.filter(|index| lines[*index].starts_with('\t')).unwrap_or(at + 1);
    let callers = lines[start..].iter().take_while(|line| line.starts_with('\t'));
    frames.extend(callers.clone().filter_map(|line| Some(frame(line)?.1)));
    let error =
        ProgramError { class: class.to_owned(), message: message.to_owned(), frames, causes: Vec::new() };
    Some((error, start + callers.count()))
}

fn read(lines: &[&str], at: usize) -> Option<ErrorReport> {
    // The message of an uncaught exception has its function already.
    let identity = Some(Vec::new());
    let Some((mut error, mut end)) = uncaught(lines, at) else {
        let mut report = read_stack(lines, at, frame, &[])?;
        // Many classes have no name like `Error`, and RSpec prints the message below the class.
        let is_class =
            |class: &str| class.starts_with(char::is_uppercase) && !["Error", "Failure"].contains(&class);
        let mut above =
            (at.saturating_sub(MAX_MESSAGE_LINES)..at).filter(|index| lines[*index].contains(':'));
        if let Some(index) = above.rfind(|index| is_class(&class_and_message(lines[*index]).class)) {
            let length = if lines[index].ends_with(':') && index + 1 < at { 2 } else { 1 };
            report.summary =
                lines[index..][..length].iter().map(|line| line.trim()).collect::<Vec<_>>().join(" ");
            report.error = ProgramError { frames: report.error.frames, ..class_and_message(&report.summary) };
            report.headline = index;
            report.lines.start = index;
        }
        return Some(ErrorReport { identity, ..report });
    };
    while let Some((cause, next)) = uncaught(lines, end).filter(|_| lines[end] != lines[at]) {
        error.causes.push(cause);
        end = next;
    }
    let summary = lines[at].to_owned();
    Some(ErrorReport { lines: at..end, headline: at, error, summary, identity, ..ErrorReport::default() })
}
