//! The result of an attempt of a call.

use super::arguments::Vocabulary;
use super::state::Awaited;
use crate::platform::{BadAddress, PlatformError};

/// Why a call returns no value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallStop {
    /// It failed with this error number.
    Errno(i32),
    /// It has to be attempted again after this event, at its deadline, or when a signal arrives.
    Wait(Awaited),
    /// It asks for something that is not simulated, which the text names.
    Refused(&'static str),
    /// It passes this value, or these bits, which the vocabulary does not model.
    Unmodelled(&'static Vocabulary, u32),
    /// The thread or its process has ended, or the call has set the state of the thread itself.
    Ended,
}

impl From<BadAddress> for CallStop {
    #[inline]
    fn from(_: BadAddress) -> Self {
        CallStop::Errno(libc::EFAULT)
    }
}

impl From<PlatformError> for CallStop {
    fn from(error: PlatformError) -> Self {
        match error {
            PlatformError::Errno(number) => CallStop::Errno(number),
            PlatformError::Unsupported(what) => CallStop::Refused(what),
        }
    }
}

pub(crate) type CallResult<T = i64> = Result<T, CallStop>;
