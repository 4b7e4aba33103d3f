//! Keeps the few further runs with which an executor checks a failure from counting against the watchdog of its seed.

use crate::run::executor::{is_overdue, postpone_deadline};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

/// When such a run last began or ended.
static LATEST: Mutex<Option<Instant>> = Mutex::new(None);

/// Calls `run`, and gives the time back. Returns `None` if it was cut short.
pub fn extra_run<T>(run: impl FnOnce() -> T) -> Option<T> {
    let mark = || *LATEST.lock().unwrap_or_else(PoisonError::into_inner).insert(Instant::now());
    let began = mark();
    let output = run();
    let result = (!is_overdue()).then_some(output);
    postpone_deadline(mark() - began);
    result
}

/// Returns the time from which a seed that `began` then is watched.
pub(crate) fn watched_since(began: Instant) -> Instant {
    LATEST.lock().unwrap_or_else(PoisonError::into_inner).map_or(began, |latest| latest.max(began))
}
