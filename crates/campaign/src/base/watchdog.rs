//! The watchdog as commands use it: an interrupt ends the wait, and a thread that cannot be started is a user's error.

use crate::base::interrupt;
use crate::base::user_error::UserError;
use seedfast_worker::watchdog::watch;
use std::time::Duration;

pub(crate) use seedfast_worker::watchdog::{
    DIAGNOSIS_SLOWDOWN, SUSPENDED, TICK, WaitClock, is_overdue, stretched,
};

/// Runs `work` on a thread of its own, so that a turn that loops forever does not block the program. Returns `None` if
/// it takes longer than `patience`, or if a campaign is interrupted.
pub fn guarded<T: Send + 'static>(
    patience: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<Option<T>, UserError> {
    attended(patience, &mut || interrupt::received().is_none(), work)
}

/// Runs `work` as [`guarded`] does, and calls `tick` on this thread meanwhile, which returns whether to keep waiting.
pub(crate) fn attended<T: Send + 'static>(
    patience: Duration,
    tick: &mut dyn FnMut() -> bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<Option<T>, UserError> {
    watch(patience, tick, work).map_err(|error| UserError::new(format!("no thread can be started: {error}")))
}
