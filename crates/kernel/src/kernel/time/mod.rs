//! Clocks and sleeps.

mod countdown;
mod pace;
pub(super) mod timers;

pub(super) use countdown::Countdown;
pub(super) use pace::ReadingPace;

use super::CallStop::{Errno, Refused, Wait};
use super::base::arguments::{Address, CallArgument, Dependent, Vocabulary, choices, flags};
use super::calls::calls;
use super::{CallResult, SystemCall};
use crate::kernel::base::MICRO;
use crate::kernel::{Awaited, Caller};
use crate::platform::{is_in_page, is_wall};
use libc::*;

const SECOND: u64 = 1_000_000_000;
/// The units of the second field of a `timespec` and of a `timeval`, in nanoseconds.
const NANO: u64 = 1;
/// The processor time that a program uses between two readings of it. A loop that waits for it therefore ends.
const PROCESSOR_STEP: u64 = 10 * MICRO;
/// The world does not report a step of the wall clock, so a wait for one of its readings checks at this interval.
const STEP_CHECK: u64 = SECOND / 20;

/// An executable's sleeps last at least this long, as with a coarse timer. A runtime's monitor would wake up every 20 µs.
const SHORTEST_SLEEP: u64 = 1_000 * MICRO;

choices! {
    enum ClockId {
        modelled: [
            CLOCK_REALTIME, CLOCK_MONOTONIC, CLOCK_PROCESS_CPUTIME_ID, CLOCK_THREAD_CPUTIME_ID, CLOCK_MONOTONIC_RAW,
            CLOCK_REALTIME_COARSE, CLOCK_MONOTONIC_COARSE, CLOCK_BOOTTIME, CLOCK_TAI,
        ],
        refused: [CLOCK_REALTIME_ALARM, CLOCK_BOOTTIME_ALARM],
        otherwise: EINVAL,
    }
}

/// A [`ClockId`], or a negative number that stands for the processor time of a process or a thread.
enum AnyClock {}

impl CallArgument for AnyClock {
    type Value = i32;
    const VOCABULARY: Option<&Vocabulary> = ClockId::VOCABULARY;

    fn decode(word: usize) -> CallResult<i32> {
        // If both lowest bits are set, it is the clock of a device.
        let is_processor = (word as i32) < 0 && word & 3 != 3;
        if is_processor {
            // The third bit selects a thread. glibc creates its timers with such a number.
            Ok(if word & 4 == 0 { CLOCK_PROCESS_CPUTIME_ID } else { CLOCK_THREAD_CPUTIME_ID })
        } else {
            ClockId::decode(word).map(|clock| clock as i32)
        }
    }
}

flags! {
    struct DeadlineFlags { modelled: [TIMER_ABSTIME], otherwise: IGNORED }
}

calls! { |kernel, thread|
    /// Computation takes no simulated time. The clocks of CPU time advance by 10 µs with each reading, and while a
    /// thread polls or spins. The threads of a process share one.
    SYS_clock_gettime(clock: AnyClock, to: Address) => {
        if let Some(nanos) = kernel.caller.process.threads.get(thread).image.pace.pause() {
            kernel.caller.compute_for(nanos)?;
        }
        let reading = if is_in_page(clock) { kernel.caller.clock().read(clock) } else { kernel.caller.processor_time() };
        kernel.caller.put_duration(to, reading, NANO)
    };
    /// The coarse clocks are as exact as the others.
    SYS_clock_getres(_: AnyClock, to: Address) => if to == 0 { Ok(0) } else { kernel.caller.put_duration(to, 1, NANO) };
    SYS_gettimeofday(to: Address, zone: Address) => kernel.caller.time_of_day(to, zone);
    SYS_time(to: Address) => {
        let (seconds, _) = kernel.caller.clock().read_parts(CLOCK_REALTIME);
        if to == 0 { Ok(seconds) } else { kernel.caller.put_value(to, seconds).map(|()| seconds) }
    };
    /// Programs have no privileges.
    SYS_clock_settime(clock: Dependent) => Err(Errno(if clock as i32 == CLOCK_REALTIME { EPERM } else { EINVAL }));
    /// Programs have no privileges.
    SYS_settimeofday() => Err(Errno(EPERM));
    /// An executable sleeps for at least a millisecond.
    SYS_nanosleep(time: Address) => kernel.caller.sleep(CLOCK_MONOTONIC, DeadlineFlags::default(), time);
    /// A wait for CPU time is refused.
    SYS_clock_nanosleep(clock: AnyClock, flags: DeadlineFlags, time: Address) => kernel.caller.sleep(clock, flags, time);
}

fn is_processor_clock(clock: i32) -> bool {
    matches!(clock, CLOCK_PROCESS_CPUTIME_ID | CLOCK_THREAD_CPUTIME_ID)
}

/// Checks that sleeps and timers can use a clock.
fn check_waitable(clock: i32) -> CallResult<()> {
    match clock {
        CLOCK_PROCESS_CPUTIME_ID | CLOCK_THREAD_CPUTIME_ID => Err(Refused("a wait for processor time")),
        CLOCK_MONOTONIC_RAW | CLOCK_MONOTONIC_COARSE | CLOCK_REALTIME_COARSE => Err(Errno(EOPNOTSUPP)),
        _ => Ok(()),
    }
}

impl Caller {
    /// The reading of the wall clock, in nanoseconds since 1970.
    pub(super) fn wall_clock(&mut self) -> i64 {
        self.clock().reading(CLOCK_REALTIME) as i64
    }

    /// Returns the time that is left until a clock has this reading.
    pub(super) fn until(&mut self, clock: i32, due: u64) -> u64 {
        due.saturating_sub(self.clock().reading(clock))
    }

    /// Reads a `timespec` or a `timeval` as nanoseconds.
    pub(super) fn get_duration(&mut self, address: usize, unit: u64) -> CallResult<u64> {
        let [seconds, fraction] = self.get::<[u64; 2]>(address)?;
        if seconds > i64::MAX as u64 || fraction >= SECOND / unit {
            return Err(Errno(EINVAL));
        }
        Ok(seconds.saturating_mul(SECOND).saturating_add(fraction * unit))
    }

    /// Reads a `timespec` as nanoseconds, or `None` for a null pointer.
    pub(super) fn get_time(&mut self, address: usize) -> CallResult<Option<u64>> {
        (address != 0).then(|| self.get_duration(address, NANO)).transpose()
    }

    /// Writes nanoseconds as a `timespec` or a `timeval`.
    pub(super) fn put_duration(&mut self, address: usize, nanos: u64, unit: u64) -> CallResult {
        self.put_value(address, [nanos / SECOND, nanos % SECOND / unit]).map(|()| 0)
    }

    /// Counts the time for which a thread that never waits is held. On Linux it would be running.
    pub(super) fn use_processor(&mut self, nanos: u64) {
        self.process.attributes.processor_time += nanos;
    }

    /// Reads the program's processor time, in nanoseconds.
    pub(super) fn processor_time(&mut self) -> u64 {
        self.process.attributes.processor_time += PROCESSOR_STEP;
        self.process.attributes.processor_time
    }

    /// Returns when a clock has this reading, even if it steps meanwhile.
    pub(super) fn wait_until(&mut self, awaited: Awaited, clock: i32, due: u64) -> CallResult<()> {
        let left = self.until(clock, due);
        let deadline = self.now().saturating_add(left);
        self.call.deadline = Some(deadline);
        if is_wall(clock) {
            self.last_wall_deadline = self.last_wall_deadline.max(deadline);
        }
        if left == 0 { Ok(()) } else { Err(Wait(awaited)) }
    }

    /// Returns when the node has to look for a step of the wall clock, which wakes the calls that wait for it.
    #[inline]
    pub(super) fn step_check(&self) -> Option<u64> {
        let due = self.turn_began + STEP_CHECK;
        (self.may_clock_step && due < self.last_wall_deadline).then_some(due)
    }

    /// Returns when the kernel needs a turn for a deadline on the monotonic clock.
    fn next_check(&self, deadline: u64, follows_wall_clock: bool) -> u64 {
        let may_step = follows_wall_clock && self.may_clock_step;
        if may_step { deadline.min(self.turn_began + STEP_CHECK) } else { deadline }
    }

    /// Writes what is left of its timeout for a call that a signal interrupts, if it reports that.
    pub(super) fn put_time_left(&mut self, call: &SystemCall) -> CallResult {
        let (address, unit) = match (call.number, call.arguments) {
            (libc::SYS_nanosleep, [_, to, ..]) | (libc::SYS_ppoll, [_, _, to, ..]) => (to, NANO),
            (libc::SYS_clock_nanosleep, [_, flags, _, to, ..]) if flags as i32 == 0 => (to, NANO),
            (libc::SYS_pselect6, [.., to, _]) => (to, NANO),
            (libc::SYS_select, [.., to, _]) => (to, MICRO),
            _ => return Ok(0),
        };
        let left = self.call.deadline.unwrap_or(0).saturating_sub(self.now());
        if address == 0 { Ok(0) } else { self.put_duration(address, left, unit) }
    }

    fn time_of_day(&mut self, to: usize, zone: usize) -> CallResult {
        if zone != 0 {
            self.put(zone, &[0; 8])?;
        }
        let reading = self.clock().read(CLOCK_REALTIME);
        if to == 0 { Ok(0) } else { self.put_duration(to, reading, MICRO) }
    }

    fn sleep(&mut self, clock: i32, flags: DeadlineFlags, time: usize) -> CallResult {
        check_waitable(clock)?;
        let time = self.get_duration(time, NANO)?;
        if flags.has(TIMER_ABSTIME) {
            self.wait_until(Awaited::Time, clock, time)?
        } else {
            self.wait_at_most(
                Awaited::Time,
                Some(if self.process.space.has_own_runtime() && time > 0 {
                    time.max(SHORTEST_SLEEP)
                } else {
                    time
                }),
            )?
        }
        Ok(0)
    }
}
