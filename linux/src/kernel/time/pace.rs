//! Lets time pass for a thread of an executable that measures its own computation.
//!
//! A reading of the clock takes a nanosecond, and computation takes no time. A loop that enlarges its work until that
//! takes some microseconds would therefore never end. Instructions cannot be counted, so the sign of such a loop is a
//! *streak*: readings with no call between them. In a long streak, the thread pauses before each reading.
//!
//! Other code has streaks too, and each pause costs a turn, so a thread has an allowance of them.

/// The number of readings with which a streak begins, and that do not pause.
const FREE_READINGS: i32 = 4;
/// The shortest pause, in nanoseconds. .NET measures for at most this long, so that its first batch suffices.
const SHORTEST_PAUSE: u64 = 4_000;
/// This many pauses of a streak double at every second one, up to a millisecond. Work that doubles has become too long by
/// then, so a longer streak is something else, and gets the shortest again.
const GROWING_PAUSES: u32 = 18;
/// Maximum number of pauses in one streak, so that a wait for the clock leaves some for later.
const LONGEST_STREAK: u32 = 64;
/// The allowance of a new thread, and the nanoseconds in which it regains one pause.
const ALLOWANCE: u64 = 1_024;
const RENEWAL: u64 = 100_000_000;

/// The streaks of one thread.
#[derive(Default)]
pub(in crate::kernel) struct ReadingPace {
    /// The number of the pause at which the thread has stopped, from 1 in each streak, or 0 at any other call.
    pause: u32,
    /// When its allowance is whole again.
    renewed_at: u64,
}

impl ReadingPace {
    /// Returns how often the thread may read the clock without a call when it is resumed.
    #[inline]
    pub(in crate::kernel) fn free_readings(&self, now: u64) -> i32 {
        match self.pause {
            _ if self.renewed_at.saturating_sub(now) >= ALLOWANCE * RENEWAL => i32::MAX,
            0 => FREE_READINGS,
            LONGEST_STREAK.. => i32::MAX,
            _ => 0,
        }
    }

    /// Notes how many of those were left when the thread stopped.
    #[inline]
    pub(in crate::kernel) fn note_stop(&mut self, free_readings: i32, now: u64) {
        if free_readings < 0 {
            self.pause += 1;
            self.renewed_at = self.renewed_at.max(now) + RENEWAL;
        } else {
            self.pause = 0;
        }
    }

    /// Returns the nanoseconds that the thread's current reading takes, if it pauses.
    pub(super) fn pause(&self) -> Option<u64> {
        let earlier = self.pause.checked_sub(1)?;
        Some(if earlier < GROWING_PAUSES { SHORTEST_PAUSE << (earlier / 2) } else { SHORTEST_PAUSE })
    }
}
