//! How full the store of a group is, and the log messages about that.

use seedfast_core::{Duration, Instant};
use seedfast_kv::Store;
use tracing::{info, warn};

/// The free bytes below which a store counts as full. A store that refuses commands is rarely full to the last byte: one
/// has up to 256 KiB, and many tiny keys count about twice their length.
const RESERVE: usize = 512 << 10;
/// Minimum interval between two warnings, because a store whose keys expire may be full and have room in turn.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Whether the store may refuse a command for lack of room.
pub(super) fn is_full(store: &Store) -> bool {
    store.bytes() + RESERVE > store.limits().total
}

/// What was last logged about the room in a store.
#[derive(Clone, Default)]
pub(super) struct CapacityLog {
    is_full: bool,
    warned: Option<Instant>,
}

impl CapacityLog {
    pub(super) fn update(&mut self, store: &Store, group: Option<u32>, now: Instant) {
        let (bytes, limit) = (store.bytes(), store.limits().total);
        match self.change(is_full(store), now) {
            Some(true) => warn!(
                group,
                bytes,
                limit,
                "the store is full, and refuses commands that would exceed its limit: delete keys, or restore a \
                 backup with a larger --size"
            ),
            Some(false) => info!(group, bytes, limit, "the store has room again"),
            None => {}
        }
    }

    /// Returns the state to log, if there is one.
    fn change(&mut self, is_full: bool, now: Instant) -> Option<bool> {
        if is_full == self.is_full || is_full && self.warned.is_some_and(|at| now < at + WARNING_INTERVAL) {
            return None;
        }
        (self.is_full, self.warned) = (is_full, if is_full { Some(now) } else { self.warned });
        Some(is_full)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_that_is_full_again_and_again_is_reported_once_a_minute() {
        let mut log = CapacityLog::default();
        let mut at = |second: u64, is_full| log.change(is_full, Instant::from_nanos(second * 1_000_000_000));
        assert_eq!(
            [at(0, false), at(1, true), at(2, true), at(3, false)],
            [None, Some(true), None, Some(false)]
        );
        assert_eq!([at(4, true), at(5, false), at(60, true), at(61, true)], [None, None, None, Some(true)]);
    }
}
