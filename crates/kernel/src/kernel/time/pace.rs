//! Lets time pass for a thread of an executable that measures its own computation.
//!
//! A reading of the clock takes a nanosecond, and computation takes no time. A loop that enlarges its work until that
//! takes some microseconds would therefore never end. Instructions cannot be counted, so the sign of such a loop is a
//! *streak*: readings with no call between them. In a long streak, the thread pauses before each reading.
//!
//! Other code has streaks too, and pauses cost turns, so a thread has an allowance of them. Beyond that it
//! pauses rarely, which still ends a wait of some microseconds, as in a garbage collector.

use crate::kernel::{CallPhase, CallResult, Caller};

/// The nanoseconds by which pauses may put a node's clock ahead of the world's, as readings of the cycle counter do.
const LONGEST_LEAD: u64 = 100_000;
/// The number of readings with which a streak begins, and that do not pause.
const FREE_READINGS: i32 = 4;
/// The shortest pause, in nanoseconds. A runtime that calibrates its spinning measures for at most this long, so that its first batch suffices.
const SHORTEST_PAUSE: u64 = 4_000;
/// This many pauses of a streak double at every second one, up to a millisecond. Work that doubles has become too long by
/// then, so a longer streak is something else, and gets the shortest again.
const GROWING_PAUSES: u32 = 18;
/// The allowance of a new thread, and the nanoseconds in which it regains one pause.
const ALLOWANCE: u64 = 64;
const RENEWAL: u64 = 500_000_000;
/// It also regains one with this many other calls, because a long start takes almost no simulated time.
const RENEWING_CALLS: u64 = 256;
/// Beyond its allowance, the readings between two pauses, and the nanoseconds of each. The number is even, so that pauses
/// fall on the starts and the ends of measurements in turn.
const SPARSE_READINGS: i32 = 12;
const SPARSE_PAUSE: u64 = 20_000;
/// A streak with this many pauses only waits for the clock, which the holds for polling make cheaper.
const LONGEST_STREAK: u32 = 512;

/// The streaks of one thread.
#[derive(Default)]
pub(in crate::kernel) struct ReadingPace {
    /// The number of pauses in the current streak.
    pauses: u32,
    /// The nanoseconds that its current reading takes, if it pauses.
    pause: Option<u64>,
    /// When its allowance is whole again.
    renewed_at: u64,
}

impl ReadingPace {
    #[inline]
    fn has_allowance(&self, now: u64) -> bool {
        self.renewed_at.saturating_sub(now) < ALLOWANCE * RENEWAL
    }

    /// Returns how often the thread may read the clock without a call when it is resumed.
    #[inline]
    pub(in crate::kernel) fn free_readings(&self, now: u64) -> i32 {
        match self.pauses {
            LONGEST_STREAK.. => i32::MAX,
            _ if !self.has_allowance(now) => SPARSE_READINGS,
            0 => FREE_READINGS,
            _ => 0,
        }
    }

    /// Notes the call at which the thread has stopped, and how many of those readings were left.
    #[inline]
    pub(in crate::kernel) fn note_stop(&mut self, call: i64, free_readings: i32, now: u64) {
        self.pause = (free_readings < 0).then(|| self.next_pause(now));
        if call != libc::SYS_clock_gettime {
            self.pauses = 0;
            self.renewed_at = self.renewed_at.saturating_sub(RENEWAL / RENEWING_CALLS);
        }
    }

    fn next_pause(&mut self, now: u64) -> u64 {
        let earlier = self.pauses;
        self.pauses += 1;
        if !self.has_allowance(now) {
            return SPARSE_PAUSE;
        }
        self.renewed_at = self.renewed_at.max(now) + RENEWAL;
        if earlier < GROWING_PAUSES { SHORTEST_PAUSE << (earlier / 2) } else { SHORTEST_PAUSE }
    }

    pub(super) fn pause(&self) -> Option<u64> {
        self.pause
    }
}

impl Caller {
    /// Carries out a pause. A short one only advances the clock, because some servers have several in each request.
    pub(super) fn compute_for(&mut self, nanos: u64) -> CallResult<()> {
        if self.call.phase == CallPhase::New && self.now() + nanos <= self.world_time + LONGEST_LEAD {
            self.clock().monotonic += nanos;
        } else {
            self.take_time(nanos)?;
        }
        self.use_processor(nanos);
        Ok(())
    }
}
