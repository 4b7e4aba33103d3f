//! The clocks by which keys expire. Only the log sets them, so a key expires in the same slot on all replicas.
//!
//! A deadline is a number of milliseconds on one of two clocks. The *steady* clock adds up the elapsed time of the slots,
//! and has the relative deadlines. The *wall* clock is the time on which the voters agree, and has the absolute ones.
//! Until the log states elapsed time there is only the first, and it shows the timestamps. A deadline of that time
//! may be of either kind, so it passes when both clocks have reached it.

use crate::expiry::{ExpireIf, Expiry, NEVER};
use seedfast_core::WallTime;
use seedfast_core::machine::TimeStep;

/// The numbers from which deadlines on the wall clock and on the steady clock count.
pub(crate) const WALL: i64 = i64::MIN;
pub(crate) const STEADY: i64 = i64::MIN / 2;
/// The lowest deadline that is a timestamp, and counts from 0. No clock can show it.
pub(crate) const TIMESTAMP: i64 = -(1 << 45);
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
        let time = match expiry {
            Expiry::Never => return NEVER,
            Expiry::Keep => return old,
            Expiry::At(time) => time,
            Expiry::After(duration @ ..=0) => millis(self.steady).saturating_add(duration),
            Expiry::After(duration) => self.start().saturating_add(duration),
        };
        match expiry {
            _ if self.wall.is_none() => time.clamp(TIMESTAMP, NEVER - 1),
            Expiry::At(_) => (WALL + time.max(0)).min(STEADY - 1),
            _ => (STEADY + time.max(0)).min(TIMESTAMP - 1),
        }
    }

    fn wall_millis(self) -> i64 {
        millis(self.wall.unwrap_or(self.steady))
    }

    /// Returns the milliseconds until a deadline.
    pub(crate) fn remaining(self, deadline: i64) -> i64 {
        match deadline {
            NEVER => NEVER,
            WALL..STEADY => deadline - WALL - self.wall_millis(),
            STEADY..TIMESTAMP => deadline - STEADY - self.start(),
            _ => deadline.saturating_sub(self.start().min(self.wall_millis())).min(NEVER - 1),
        }
    }

    #[inline]
    pub(crate) fn has_passed(self, deadline: i64) -> bool {
        match deadline {
            NEVER => false,
            WALL..STEADY => deadline - WALL <= self.wall_millis(),
            STEADY..TIMESTAMP => deadline - STEADY <= millis(self.steady),
            _ => deadline <= millis(self.steady).min(self.wall_millis()),
        }
    }

    /// Whether a key may get a `new` deadline. Two dates are compared as such.
    pub(crate) fn allows(self, condition: ExpireIf, old: i64, new: i64) -> bool {
        match (old, new) {
            (TIMESTAMP.., WALL..STEADY) => condition.holds(old, new - WALL),
            _ => condition.holds(self.remaining(old), self.remaining(new)),
        }
    }
}
