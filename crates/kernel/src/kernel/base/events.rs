//! The events by which an open object shows its readiness.

use libc::*;

pub(crate) const READABLE: u32 = EPOLLIN as u32;
pub(crate) const WRITABLE: u32 = EPOLLOUT as u32;
pub(crate) const FAILED: u32 = EPOLLERR as u32;
pub(crate) const HUNG_UP: u32 = EPOLLHUP as u32;
pub(crate) const READ_ENDED: u32 = EPOLLRDHUP as u32;

/// Returns `events` if `condition` holds, and otherwise none.
#[inline]
pub(crate) fn when(condition: bool, events: u32) -> u32 {
    if condition { events } else { 0 }
}
