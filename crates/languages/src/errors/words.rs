//! What the words of a line suggest, in any language. Many programs print no more than a line before they exit.

use crate::words_of_all;

/// Parts of the messages for the errors that faults cause, in lower case and without spaces.
const IO_ERRORS: &str = "connect refused econn resetby brokenpipe epipe timeout timedout deadline elapsed unreachable \
    noroute unavailable wouldblock unexpectedeof :eof hangup socketclosed input/output nospace enospc storagefull \
    incompletemessage incompleteread startingup shuttingdown interrupt fetchfailed emptyreply eofexception \
    closedchannel serverclosed contextcanceled nosuchhost alreadyinuse i/oerror diskisfull";
/// The ends of the words that mark a line as an error, as in `ValueError`.
const MARKS: [&str; 8] = ["error", "exception", "fatal", "panic", "emerg", "sigsegv", "sigabrt", "sigbus"];
/// Phrases that occur in errors, but also in warnings.
pub const HINTS: [&str; 14] = [
    "already",
    "bad ",
    "can't",
    "cannot",
    "could not",
    "denied",
    "exists",
    "fail",
    "invalid",
    "no such",
    "not ",
    "refused",
    "unable",
    "unknown",
];

/// Whether a line in lower case is marked as an error. A field such as `error=none` is no mark.
pub fn is_marked(line: &str) -> bool {
    let mut pieces =
        line.split_inclusive(|letter: char| !letter.is_alphanumeric() && !"_-/".contains(letter));
    !line.starts_with([' ', '\t'])
        && !line.contains("warn")
        && pieces.any(|piece| {
            let word = piece.trim_end_matches([':', ' ', ']', '"', ',', '\t']);
            MARKS.iter().any(|mark| word.ends_with(mark))
                && !word.contains(['_', '-', '/'])
                && !line.contains(&format!("\"{word}\":"))
        })
}

/// Whether a message names an error of the network or of a disk. It only selects the line that labels a failure.
pub(super) fn is_io_error(message: &str) -> bool {
    let plain = message.to_ascii_lowercase().replace(' ', "");
    IO_ERRORS.split(' ').any(|part| plain.contains(part))
        && !words_of_all(|language| language.errors.naming_classes).any(|class| message.contains(class))
}

/// Whether a runtime reports a failed assertion in a line.
pub fn is_assertion(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    ["assertionerror", "assertionfailederror", "assertion failed", "assertion `left"]
        .iter()
        .any(|mark| line.contains(mark))
}

/// Returns the class with which a line such as `java.io.IOException: closed` begins, without its package.
pub(crate) fn exception_class(line: &str) -> Option<&str> {
    let class = line.split([':', ' ']).next()?.rsplit('.').next()?;
    (class.ends_with("Error") || class.ends_with("Exception")).then_some(class)
}
