//! Clocks and sleeps.

use super::CallStop::{Errno, Wait};
use super::arguments::{Address, choices, flags};
use super::calls::calls;
use super::{CallResult, Kernel};
use crate::sys_thread::ClockPage;
use libc::*;

choices! {
    enum SleepClock { modelled: [CLOCK_REALTIME, CLOCK_MONOTONIC, CLOCK_BOOTTIME, CLOCK_TAI] }
}

flags! {
    struct SleepFlags { modelled: [TIMER_ABSTIME] }
}

calls! { |kernel, _|
    SYS_nanosleep(time: Address) => kernel.sleep(SleepClock::CLOCK_MONOTONIC, SleepFlags::default(), time);
    SYS_clock_nanosleep(clock: SleepClock, flags: SleepFlags, time: Address) => kernel.sleep(clock, flags, time);
}

const SECOND: i64 = 1_000_000_000;

/// Reads a clock as seconds and nanoseconds. No two readings are equal, as on a real machine.
#[inline(always)]
pub(crate) fn read_clock(page: &mut ClockPage, clock: i32) -> (i64, i64) {
    page.monotonic += 1;
    let nanos =
        if is_wall(clock) { (page.monotonic as i64 + page.wall_offset) as u64 } else { page.monotonic };
    ((nanos / SECOND as u64) as i64, (nanos % SECOND as u64) as i64)
}

#[inline(always)]
fn is_wall(clock: i32) -> bool {
    matches!(clock, CLOCK_REALTIME | CLOCK_REALTIME_COARSE | CLOCK_TAI)
}

impl Kernel {
    /// Returns the time that is left until a clock has this reading.
    pub(super) fn until(&mut self, clock: i32, reading: u64) -> u64 {
        let page = *self.space.clock();
        reading.saturating_sub(page.monotonic.saturating_add_signed(if is_wall(clock) {
            page.wall_offset
        } else {
            0
        }))
    }

    /// The reading of the wall clock, in nanoseconds since 1970.
    pub(super) fn wall_clock(&mut self) -> i64 {
        let page = self.space.clock();
        page.monotonic as i64 + page.wall_offset
    }

    /// Returns when a clock has this reading, even if it steps meanwhile.
    pub(super) fn wait_until(&mut self, clock: i32, reading: u64) -> CallResult<()> {
        let left = self.until(clock, reading);
        self.call.deadline = Some(self.now().saturating_add(left));
        if left == 0 { Ok(()) } else { Err(Wait) }
    }

    fn sleep(&mut self, clock: SleepClock, flags: SleepFlags, time: usize) -> CallResult {
        let time = self.get_time(time)?.ok_or(Errno(EFAULT))?;
        if flags.has(TIMER_ABSTIME) {
            self.wait_until(clock as i32, time)
        } else {
            self.wait_at_most(Some(time))
        }
        .map(|()| 0)
    }
}
