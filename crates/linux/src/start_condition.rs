//! The setting for when a program starts. It follows the Compose specification.

/// What all instances of a server have to reach before a program that depends on it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StartCondition {
    /// They have started.
    Started,
    /// They have been ready, which Compose calls healthy.
    Ready,
    /// They are one-shot programs, and have succeeded.
    Completed,
}
