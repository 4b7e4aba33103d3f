//! Recognises the errors in what a program printed, and reduces a traceback to its message and the user's frame.

use seedfast_sim::LoggedError;
use seedfast_sim::explanation::ProgramAction;

const ERROR_WORDS: &str = "error exception fatal panic panicked critical failed refused timeout timed unexpectedly cannot \
    corrupt corrupted econnreset econnrefused epipe etimedout";

/// One line, or a whole traceback.
pub(super) struct PrintedEntry {
    /// The index of its first line.
    pub(super) line: usize,
    pub(super) text: String,
    /// The innermost frame of the user: `app.py:12`.
    pub(super) place: Option<String>,
    pub(super) is_error: bool,
}

fn is_error(line: &str) -> bool {
    let line = &line[..line.floor_char_boundary(400)];
    let lower = line.to_ascii_lowercase();
    let is_denied = [
        "0 failed",
        "no error",
        "error=nil",
        "error=<nil>",
        "error\":null",
        "timeout=",
        "timeout\":",
        "[history]",
    ]
    .iter()
    .any(|part| lower.contains(part));
    let mut words = lower.split(|c: char| !c.is_alphanumeric() && !"_-/".contains(c));
    !is_denied
        && words.any(|word| {
            word.ends_with("error")
                || word.ends_with("exception")
                || (word.len() > 4 && ERROR_WORDS.split(' ').any(|known| known == word))
        })
}

/// Groups the lines of one thread.
pub(super) fn entries(lines: &[&ProgramAction]) -> Vec<PrintedEntry> {
    let mut entries = Vec::<PrintedEntry>::new();
    let mut line = 0;
    while let Some(action) = lines.get(line) {
        if let Some(LoggedError { lines, text, place }) = LoggedError::of(action).cloned() {
            entries.push(PrintedEntry { line, text, place, is_error: true });
            line += lines;
            continue;
        }
        let text = &action.text;
        let is_indented = text.starts_with([' ', '\t']);
        let is_detail = is_indented && entries.last().is_some_and(|last| last.is_error);
        if text.contains(char::is_alphanumeric) && !is_detail {
            entries.push(PrintedEntry {
                line,
                text: text.clone(),
                place: None,
                is_error: !is_indented && is_error(text),
            });
        }
        line += 1;
    }
    entries
}
