//! An error of a user's program as data, whatever its language.

use crate::explanation::{ProgramAction, SourceFrame};
use serde::{Deserialize, Serialize};

/// An exception or a panic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProgramError {
    /// Its type as the runtime prints it, such as `java.io.IOException` or `panic`; empty if that is unknown.
    pub class: String,
    /// The first line of its message, without the class. It may contain values of the run.
    pub message: String,
    /// Its stack, the innermost frame first.
    pub frames: Vec<SourceFrame>,
    /// The errors that led to it, the nearest first. They have no causes of their own.
    pub causes: Vec<ProgramError>,
}

impl ProgramError {
    /// Returns its frames, and then those of its causes.
    pub fn all_frames(&self) -> impl Iterator<Item = &SourceFrame> {
        self.frames.iter().chain(self.causes.iter().flat_map(|cause| &cause.frames))
    }

    /// Returns the first of those that is in the user's code.
    pub fn own_frame(&self) -> Option<&SourceFrame> {
        self.all_frames().find(|frame| frame.is_own)
    }
}

/// An error that a thread has printed with its stack, as one row of a timeline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedError {
    /// The number of the thread's lines that it replaces.
    pub lines: usize,
    /// Its class and its message.
    pub text: String,
    /// The innermost frame of the user, such as `app.py:12`, unless the text has it.
    pub place: Option<String>,
}

impl LoggedError {
    /// Returns the error that begins with a printed line.
    pub fn of(line: &ProgramAction) -> Option<&Self> {
        line.error.as_deref()
    }

    /// Marks a printed line as its first.
    pub fn attach_to(self, line: &mut ProgramAction) {
        line.error = Some(Box::new(self));
    }
}
