//! Errors that the user can correct: wrong usage, an unreadable file, a full disk.

use seedfast_sim::ServerContacts;
use std::fmt;

/// What a boot that has failed shows beside its message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailedStart {
    /// The program that has failed, if any has run.
    pub program: String,
    /// What the programs have tried to reach.
    pub contacts: ServerContacts,
}

impl FailedStart {
    /// Attaches this to the error of the boot.
    pub fn attach_to(self, error: UserError) -> UserError {
        UserError { start: Some(Box::new(self)), ..error }
    }
}

/// An error as one sentence that names the subject, the cause and the next step. The process exits with code 2 after
/// printing it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserError {
    cause: String,
    /// A next step that applies to the command line only, and not under `cargo test`.
    advice: Option<String>,
    /// The trace of the run that showed the error, for `replay`; otherwise empty.
    pub(crate) trace: Vec<u8>,
    pub(crate) start: Option<Box<FailedStart>>,
}

impl UserError {
    /// Creates an error with this text.
    pub fn new(sentence: impl Into<String>) -> Self {
        UserError {
            cause: crate::base::text::abbreviated(&sentence.into()),
            advice: None,
            trace: Vec::new(),
            start: None,
        }
    }

    /// Attaches the trace of the run that showed the error.
    #[doc(hidden)]
    pub fn with_trace(self, trace: Vec<u8>) -> Self {
        UserError { trace, ..self }
    }

    /// Appends a next step for users of the command line.
    pub(crate) fn advising(self, advice: String) -> Self {
        UserError { advice: Some(advice), ..self }
    }

    /// Returns the sentence without that step.
    pub(crate) fn without_advice(self) -> String {
        self.cause
    }
}

impl fmt::Display for UserError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)?;
        self.advice.iter().try_for_each(|advice| write!(f, "; {advice}"))
    }
}

impl std::error::Error for UserError {}
