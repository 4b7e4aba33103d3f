//! The lines of one start of a program. The reason for a failure is often among the first, and a dump of threads last.

use seedfast_languages::{HINTS, is_marked};
use std::collections::VecDeque;

/// Maximum numbers of lines that are kept: of those that report errors, and at the end.
const ERROR_LINES: usize = 100;
const LAST_LINES: usize = 5;
/// Maximum number of bytes that are kept of a line.
const LONGEST_LINE: usize = 300;

#[derive(Default)]
pub struct StartOutput {
    /// The first line that is marked as an error.
    first_marked: Option<String>,
    /// The first line that may report an error, and the latest ones.
    errors: Vec<String>,
    pub last_lines: VecDeque<String>,
}

impl StartOutput {
    pub(super) fn push(&mut self, line: &str) {
        if line.trim().is_empty() {
            return;
        }
        let line = &line[..line.floor_char_boundary(LONGEST_LINE)];
        let lower = line.to_ascii_lowercase();
        let is_marked = is_marked(&lower);
        if is_marked {
            self.first_marked.get_or_insert_with(|| line.to_owned());
        }
        if is_marked || HINTS.iter().any(|hint| lower.contains(hint)) {
            if self.errors.len() == ERROR_LINES {
                self.errors.remove(1);
            }
            self.errors.push(line.to_owned());
        }
        if self.last_lines.len() == LAST_LINES {
            self.last_lines.pop_front();
        }
        self.last_lines.push_back(line.to_owned());
    }

    pub fn first_error(&self) -> Option<&String> {
        let is_warning = |line: &String| line.to_ascii_lowercase().contains("warn");
        self.first_marked.as_ref().or_else(|| self.errors.iter().find(|line| !is_warning(line)))
    }

    /// Whether an error message has this path or host name, and not only as a part of a longer one.
    pub fn names_in_error(&self, name: &str) -> bool {
        let continues = |letter: char| letter.is_alphanumeric() || "_-/".contains(letter);
        self.errors.iter().any(|line| {
            line.match_indices(name).any(|(at, _)| {
                !line[..at].ends_with(continues) && !line[at + name.len()..].starts_with(continues)
            })
        })
    }
}
