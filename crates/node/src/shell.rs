//! Output for an operator's terminal.

use std::fmt::Display;
use std::io::{self, Write};

/// Prints a line. Errors are ignored: a closed or full standard output is no reason to terminate, and does not undo
/// what the command has done.
pub fn print_line(line: impl Display) {
    let _ = writeln!(io::stdout(), "{line}");
}

/// Returns `word` as a shell needs it.
pub fn quoted(word: &str) -> String {
    shlex::Quoter::new().allow_nul(true).quote(word).expect("only NUL can be refused").into_owned()
}
