//! Displays the text of a process so that it cannot forge a line of a log or a report.

use alloc::string::String;

/// Whether a terminal or a reader of logs may take this character for the end of a line, or for a command.
pub fn breaks_line(letter: char) -> bool {
    (letter.is_control() && letter != '\t') || matches!(letter, '\u{2028}' | '\u{2029}')
}

/// Returns `text` with those characters escaped as in Rust.
pub fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for letter in text.chars() {
        if breaks_line(letter) {
            line.extend(letter.escape_default());
        } else {
            line.push(letter);
        }
    }
    line
}
