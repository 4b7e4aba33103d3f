//! What all kinds of timers have in common.

use super::{is_processor_clock, is_wall};
use crate::kernel::{CallResult, Caller};

/// A timer that expires once or periodically.
#[derive(Clone, Copy, Default)]
pub(in crate::kernel) struct Countdown {
    pub(super) clock: i32,
    /// The first expiry that was not consumed, on the monotonic clock or on that of processor time.
    pub(super) due: Option<u64>,
    pub(super) period: u64,
    /// Whether it was set to a reading of the wall clock, so that a step moves it.
    pub(super) follows_wall_clock: bool,
    /// Whether a step cancels it, and whether one has.
    pub(super) cancels_on_step: bool,
    pub(super) is_cancelled: bool,
}

impl Countdown {
    pub(in crate::kernel) fn has_expired(&self, now: u64) -> bool {
        self.is_cancelled || self.due.is_some_and(|due| due <= now)
    }

    /// Returns the number of expiries since the last call.
    pub(super) fn consume(&mut self, now: u64) -> u64 {
        let Some(first) = self.due.filter(|due| *due <= now) else { return 0 };
        let count = (now - first).checked_div(self.period).map(|missed| missed + 1);
        self.due = count.map(|count| first.saturating_add(count.saturating_mul(self.period)));
        count.unwrap_or(1)
    }

    /// Returns the time until the next expiry, or 0 if there is none.
    pub(super) fn left(mut self, now: u64) -> u64 {
        self.consume(now);
        self.due.map_or(0, |due| due - now)
    }

    /// Returns when the kernel needs a turn for it.
    pub(in crate::kernel) fn deadline(&self, caller: &Caller) -> Option<u64> {
        // A process that keeps using the processor is held, and has its turns for that.
        if is_processor_clock(self.clock) {
            return None;
        }
        // A timer stays expired until it is read. Waiting calls have seen it if it was so when the turn began.
        let due = self.due.filter(|due| *due > caller.turn_began)?;
        Some(caller.next_check(due, self.follows_wall_clock))
    }

    pub(super) fn follow_step(&mut self, step: i64) {
        if self.follows_wall_clock {
            self.due = self.due.map(|due| due.saturating_sub_signed(step));
            self.is_cancelled |= self.cancels_on_step;
        }
    }
}

impl Caller {
    /// Reads the time against which the timers of a clock run.
    fn timer_reading(&mut self, clock: i32) -> u64 {
        if is_processor_clock(clock) { self.processor_time() } else { self.now() }
    }

    /// Reads an `itimerspec` or an `itimerval`.
    pub(super) fn get_countdown(
        &mut self,
        address: usize,
        unit: u64,
        clock: i32,
        is_absolute: bool,
    ) -> CallResult<Countdown> {
        let (period, time) = (self.get_duration(address, unit)?, self.get_duration(address + 16, unit)?);
        let (page, follows_wall_clock) = (*self.clock(), is_absolute && is_wall(clock));
        let due = match is_absolute {
            true if follows_wall_clock => time.saturating_sub_signed(page.wall_offset),
            true => time,
            false => self.timer_reading(clock).saturating_add(time),
        };
        Ok(Countdown {
            clock,
            due: (time != 0).then_some(due),
            period,
            follows_wall_clock,
            ..Countdown::default()
        })
    }

    /// Writes an `itimerspec` or an `itimerval`.
    pub(super) fn put_countdown(&mut self, address: usize, unit: u64, countdown: Countdown) -> CallResult {
        // Some time has passed since the timer was set, as on a real machine.
        let left = countdown.left(self.timer_reading(countdown.clock));
        self.put_duration(address, countdown.period, unit)?;
        self.put_duration(
            address + 16,
            if left > unit { left - 1 } else { left.next_multiple_of(unit) },
            unit,
        )
    }
}
