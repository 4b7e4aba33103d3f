//! The clocks by which keys expire. Only the log sets them, so a key expires in the same slot on all replicas.
//!
//! A deadline is a number of milliseconds on one of two clocks. The *steady* clock adds up the elapsed time of the slots,
//! and has the relative deadlines. The *wall* clock is the time on which the voters agree, and has the absolute ones.
//! Until the log states elapsed time there is only the first, and it shows the timestamps. It continues from there, so
//! that the keys of an earlier version keep their time to live.

use crate::expiry::{Expiry, NEVER};
use seedfast_core::WallTime;
use seedfast_core::machine::TimeStep;

/// Deadlines below this number, which no clock can show, are on the wall clock and count from `i64::MIN`.
pub(crate) const FIRST_STEADY: i64 = -(1 << 45);
const NANOS_PER_MILLI: i64 = 1_000_000;

/// Returns a time in the unit of deadlines.
#[inline]
pub(crate) fn millis(time: WallTime) -> i64 {
    time.0.div_euclid(NANOS_PER_MILLI)
}

/// The time of a slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoreClocks {
    pub(crate) steady: WallTime,
    pub(crate) wall: Option<WallTime>,
    /// The agreed time, if `wall` cannot follow it yet. It concerns only the commands of this slot, so it is not stored.
    pub(crate) set_back_to: Option<WallTime>,
}

impl StoreClocks {
    /// Returns the clocks of a slot that states no elapsed time.
    pub(crate) fn at(timestamp: WallTime) -> Self {
        StoreClocks { steady: timestamp, wall: None, set_back_to: None }
    }

    /// Returns the clocks after a step. While the voters agree on no time, both advance alike.
    pub(crate) fn after(self, step: TimeStep) -> Self {
        let later = |time: WallTime| WallTime(time.0.saturating_add_unsigned(step.elapsed.as_nanos()));
        let wall = step.wall.unwrap_or(later(self.wall.unwrap_or(self.steady)));
        StoreClocks { steady: later(self.steady), wall: Some(wall), set_back_to: None }
    }

    /// The millisecond from which a relative deadline counts. Rounding down would let it pass early.
    fn start(self) -> i64 {
        millis(self.steady) + i64::from(self.wall.is_some() && self.steady.0 % NANOS_PER_MILLI != 0)
    }

    /// Returns the deadline of a key whose deadline was `old`.
    #[inline]
    pub(crate) fn deadline(self, expiry: Expiry, old: i64) -> i64 {
        let expiry = match (expiry, self.set_back_to) {
            // On a wall clock that is still ahead, the deadline would pass early.
            (Expiry::At(time), Some(agreed)) => Expiry::After(time.saturating_sub(millis(agreed))),
            _ => expiry,
        };
        let steady = match expiry {
            Expiry::Never => return NEVER,
            Expiry::Keep => return old,
            Expiry::At(time) if self.wall.is_some() => return (i64::MIN + time.max(0)).min(FIRST_STEADY - 1),
            Expiry::At(time) => time,
            Expiry::After(duration @ ..=0) => millis(self.steady).saturating_add(duration),
            Expiry::After(duration) => self.start().saturating_add(duration),
        };
        steady.clamp(FIRST_STEADY, NEVER - 1)
    }

    /// Returns the milliseconds until a deadline, by which those of both clocks can be compared.
    pub(crate) fn remaining(self, deadline: i64) -> i64 {
        let remaining = match self.wall {
            _ if deadline == NEVER => return NEVER,
            Some(wall) if deadline < FIRST_STEADY => (deadline - i64::MIN).saturating_sub(millis(wall)),
            _ => deadline.saturating_sub(self.start()),
        };
        remaining.min(NEVER - 1)
    }

    #[inline]
    pub(crate) fn has_passed(self, deadline: i64) -> bool {
        match deadline {
            NEVER => false,
            ..FIRST_STEADY => self.remaining(deadline) <= 0,
            _ => deadline <= millis(self.steady),
        }
    }
}
