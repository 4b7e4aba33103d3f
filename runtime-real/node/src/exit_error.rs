//! Errors that end the program: one sentence, and an exit code for scripts.

use seedfast_boundary::one_line;
use std::process::ExitCode;

/// The reason why the program terminates, and its exit code.
#[derive(Debug, thiserror::Error)]
#[error("{sentence}")]
pub struct ExitError {
    code: u8,
    sentence: String,
}

impl ExitError {
    /// Creates an error with code 1: the journal or backup to be inspected, saved or restored is damaged, the
    /// leader did not move, or a request was not executed.
    pub fn wrong(sentence: impl Into<String>) -> Self {
        ExitError { code: 1, sentence: sentence.into() }
    }

    /// Creates an error with code 2: the arguments are invalid, or this machine or this data directory does not allow
    /// the command. Nothing was changed.
    pub fn usage(sentence: impl Into<String>) -> Self {
        ExitError { code: 2, sentence: sentence.into() }
    }

    /// Creates an error with code 3: a running replica cannot continue. Its reason is escaped to one line.
    pub fn halted(sentence: impl Into<String>) -> Self {
        ExitError { code: 3, sentence: one_line(&sentence.into()) }
    }

    /// Creates an error with code 4: a request may have been executed, or may be executed later.
    pub fn in_doubt(sentence: impl Into<String>) -> Self {
        ExitError { code: 4, sentence: sentence.into() }
    }

    /// Creates an error with code 5: a request needs an administrator's password, and was not executed.
    pub fn forbidden(sentence: impl Into<String>) -> Self {
        ExitError { code: 5, sentence: sentence.into() }
    }

    /// Whether a running node could not continue.
    pub fn is_halt(&self) -> bool {
        self.code == 3
    }

    /// Returns the exit code.
    pub fn code(&self) -> ExitCode {
        ExitCode::from(self.code)
    }
}
