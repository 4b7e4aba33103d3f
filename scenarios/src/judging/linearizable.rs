//! The checkers of [`seedfast_harness::linearizable`], for a [`History`] with commands.

pub use seedfast_harness::linearizable::*;

use crate::history::{History, Key};
use seedfast_harness::linearizable as checkers;
use seedfast_sim::Violation;

/// See [`checkers::judge`].
pub fn judge(history: &History, sampled: impl Fn(Key) -> bool) -> Result<(), Violation> {
    checkers::judge(&history.operations, sampled)
}

/// See [`checkers::appends`].
pub mod appends {
    pub use seedfast_harness::linearizable::appends::*;

    /// Checks all append lists of the history.
    pub fn judge(history: &super::History) -> Result<(), NotLinearizable> {
        super::checkers::appends::judge(&history.operations)
    }
}

/// See [`checkers::models`].
pub mod models {
    pub use seedfast_harness::linearizable::models::*;

    use super::general::TimedCall;
    use super::{History, Key, checkers};

    /// Returns the calls on the list `key`.
    pub fn list_calls(history: &History, key: Key) -> Vec<TimedCall<ListCall>> {
        checkers::models::list_calls(&history.operations, key)
    }

    /// Returns the calls on the register `key`.
    pub fn register_calls(history: &History, key: Key) -> Vec<TimedCall<RegisterCall>> {
        checkers::models::register_calls(&history.operations, key)
    }
}
