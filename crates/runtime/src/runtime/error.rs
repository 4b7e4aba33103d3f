//! Errors of a runtime's operations.

use alloc::string::String;
use core::fmt;

/// Why an operation of a [`Runtime`](super::Runtime) failed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// No listener is at the address.
    Refused(String),
    /// The address did not respond in time, or there is no route to it.
    Unreachable(String),
    /// The other end, or the network, broke the stream.
    Broken,
    /// The address, or the device, is in use.
    InUse(String),
    /// The named resource does not exist.
    NotFound(String),
    /// This user has no permission to use it.
    Denied(String),
    /// An argument is invalid.
    Invalid(String),
    /// This machine does not support the operation; the text states what to do.
    Unsupported(String),
    /// The machine is out of a resource.
    Exhausted(String),
    /// Any other error, in the words of the operating system.
    Other(String),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Refused(what) => write!(f, "{what}: connection refused"),
            Error::Unreachable(what) => write!(f, "{what}: no answer"),
            Error::Broken => write!(f, "the stream broke"),
            Error::InUse(what) => write!(f, "{what} is already in use"),
            Error::NotFound(what) => write!(f, "{what} does not exist"),
            Error::Denied(what) => write!(f, "{what} may not be used: permission denied"),
            Error::Invalid(what) | Error::Unsupported(what) | Error::Exhausted(what) | Error::Other(what) => {
                f.write_str(what)
            }
        }
    }
}

impl core::error::Error for Error {}
