//! The clocks that threads read without a call.

use libc::{
    CLOCK_BOOTTIME, CLOCK_MONOTONIC, CLOCK_MONOTONIC_COARSE, CLOCK_MONOTONIC_RAW, CLOCK_REALTIME,
    CLOCK_REALTIME_COARSE, CLOCK_TAI,
};

const SECOND: u64 = 1_000_000_000;

/// Whether threads can read a clock without a call.
#[inline(always)]
pub(crate) fn is_in_page(clock: i32) -> bool {
    matches!(clock, CLOCK_MONOTONIC | CLOCK_MONOTONIC_RAW | CLOCK_MONOTONIC_COARSE | CLOCK_BOOTTIME)
        || is_wall(clock)
}

#[inline(always)]
pub(crate) fn is_wall(clock: i32) -> bool {
    matches!(clock, CLOCK_REALTIME | CLOCK_REALTIME_COARSE | CLOCK_TAI)
}

/// The clocks of a node, which its threads read without a system call.
#[derive(Clone, Copy, Default)]
pub(crate) struct ClockPage {
    pub(crate) monotonic: u64,
    /// The wall clock minus the monotonic one.
    pub(crate) wall_offset: i64,
    /// Number of calls and readings that are left until time has to pass.
    pub(crate) budget: i32,
    /// Number of readings that the running thread of an executable has left until they become calls.
    pub(crate) free_readings: i32,
    /// The state of the generator of the times between readings of the cycle counter.
    pub(crate) jitter: u64,
}

impl ClockPage {
    /// Returns the value of a clock without advancing it.
    #[inline(always)]
    pub(crate) fn reading(&self, clock: i32) -> u64 {
        if is_wall(clock) { self.monotonic.saturating_add_signed(self.wall_offset) } else { self.monotonic }
    }

    /// Reads a clock. No two readings are equal, as on a real machine.
    #[inline(always)]
    pub(crate) fn read(&mut self, clock: i32) -> u64 {
        self.monotonic += 1;
        self.reading(clock)
    }

    /// Reads a clock as seconds and nanoseconds.
    #[inline(always)]
    pub(crate) fn read_parts(&mut self, clock: i32) -> (i64, i64) {
        let nanos = self.read(clock);
        ((nanos / SECOND) as i64, (nanos % SECOND) as i64)
    }
}
