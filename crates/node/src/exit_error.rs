//! Errors that end the program: one sentence, and an exit code for scripts.

use seedfast_boundary::one_line;
use seedfast_runtime::runtime::Error;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::process::ExitCode;

/// The reason why the program terminates, and its exit code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{sentence}")]
pub struct ExitError {
    code: u8,
    sentence: String,
    /// Whether the cause may pass without an operator.
    is_transient: bool,
}

impl ExitError {
    fn new(code: u8, sentence: impl Into<String>) -> Self {
        ExitError { code, sentence: sentence.into(), is_transient: false }
    }

    /// Ends a node whose shutdown was requested before it had started. That is no failure.
    pub(crate) fn stopped() -> Self {
        ExitError::new(0, "the node has stopped on request")
    }

    /// Creates an error with code 1: the journal or backup to be inspected, saved or restored is damaged, the
    /// leader did not move, or a request was not executed.
    pub fn wrong(sentence: impl Into<String>) -> Self {
        ExitError::new(1, sentence)
    }

    /// Creates an error with code 2: the arguments are invalid, or this machine or this data directory does not allow
    /// the command. Nothing was changed.
    pub fn usage(sentence: impl Into<String>) -> Self {
        ExitError::new(2, sentence)
    }

    /// Creates an error like [`usage`](Self::usage), whose cause may pass, such as a full disk or a port in use.
    pub fn transient(sentence: impl Into<String>) -> Self {
        ExitError { is_transient: true, ..ExitError::usage(sentence) }
    }

    /// Creates the error for a failed system call. It is [transient](Self::transient) unless a path or a permission is wrong.
    pub fn of_io(cause: &io::Error, sentence: impl Into<String>) -> Self {
        let is_permanent = matches!(
            cause.kind(),
            ErrorKind::NotFound
                | ErrorKind::AlreadyExists
                | ErrorKind::NotADirectory
                | ErrorKind::IsADirectory
                | ErrorKind::InvalidFilename
                | ErrorKind::InvalidInput
                | ErrorKind::InvalidData
                | ErrorKind::PermissionDenied
                | ErrorKind::ReadOnlyFilesystem
                | ErrorKind::Unsupported
        );
        ExitError { is_transient: !is_permanent, ..ExitError::usage(sentence) }
    }

    /// Creates the error for a file that cannot be read.
    pub fn unreadable(path: &Path, cause: &io::Error) -> Self {
        ExitError::of_io(cause, format!("{} cannot be read: {cause}", path.display()))
    }

    /// Creates the error for a failed operation of the runtime, by the rule of [`of_io`](Self::of_io).
    pub fn of_runtime(cause: Error) -> Self {
        let is_permanent = matches!(
            cause,
            Error::NotFound(_) | Error::Denied(_) | Error::Invalid(_) | Error::Unsupported(_)
        );
        ExitError { is_transient: !is_permanent, ..ExitError::usage(cause.to_string()) }
    }

    /// Returns the error as `serve` reports it. A supervisor restarts no node after code 2, so a transient one gets code 3.
    #[must_use]
    pub fn for_serve(self) -> Self {
        if self.is_transient { ExitError::halted(self.sentence) } else { self }
    }

    /// Creates an error with code 3: a running replica cannot continue. Its reason is escaped to one line.
    pub fn halted(sentence: impl Into<String>) -> Self {
        ExitError::new(3, one_line(&sentence.into()))
    }

    /// Creates an error with code 4: a request may have been executed, or may be executed later.
    pub fn in_doubt(sentence: impl Into<String>) -> Self {
        ExitError::new(4, sentence)
    }

    /// Creates an error with code 5: a request needs an administrator's password, and was not executed.
    pub fn forbidden(sentence: impl Into<String>) -> Self {
        ExitError::new(5, sentence)
    }

    pub(crate) fn is_transient(&self) -> bool {
        self.is_transient
    }

    pub(crate) fn is_stop(&self) -> bool {
        self.code == 0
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
