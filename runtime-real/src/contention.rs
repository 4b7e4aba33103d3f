//! CPU contention: whether a thread that busy-waits has its processor to itself.
//!
//! Between two checks the thread yields the processor, in case another thread needs it. If none does, the yield
//! returns at once. If it returns late, another thread was running, possibly for a whole time slice, and anything
//! that completed meanwhile had to wait as well; a sleeping thread would have been woken during that slice. Under
//! contention the thread therefore sleeps, and only occasionally checks whether the processor is free again, because
//! each check may cost a time slice. Other threads that busy-wait and only now and then process a turn do not count
//! as contention, because all of them yield.

use seedfast_boundary::time::{Duration, Instant};

/// Maximum duration of a yield without contention. Another thread's turn is shorter; a time slice is some
/// milliseconds.
const ALONE: Duration = Duration::from_micros(500);
/// How long the thread sleeps instead of busy-waiting before it checks again: initially, and at most.
const SHORT: Duration = Duration::from_millis(20);
const LONG: Duration = Duration::from_millis(320);

/// What is known about other threads on the processor.
pub(crate) struct CpuContention {
    /// Time until which the thread sleeps instead of busy-waiting.
    until: Option<Instant>,
    /// Duration of the next such period.
    rest: Duration,
}

impl Default for CpuContention {
    fn default() -> Self {
        CpuContention { until: None, rest: SHORT }
    }
}

impl CpuContention {
    /// Whether to try busy-waiting at `now`.
    pub(crate) fn alone(&self, now: Instant) -> bool {
        self.until.is_none_or(|until| now >= until)
    }

    /// Records a yield that began at `before` and returned at `now`. Returns whether there was no contention.
    pub(crate) fn back(&mut self, before: Instant, now: Instant) -> bool {
        if now.since(before) < ALONE {
            return true;
        }
        self.until = Some(now + self.rest);
        self.rest = (self.rest + self.rest).min(LONG);
        false
    }

    /// Records that a busy-wait ended with work and without contention.
    pub(crate) fn undisturbed(&mut self) {
        self.rest = SHORT;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(micros: u64) -> Instant {
        Instant::from_nanos(micros * 1000)
    }

    #[test]
    fn after_a_late_yield_the_thread_sleeps_each_time_twice_as_long() {
        let mut contention = CpuContention::default();
        assert!(contention.alone(at(0)));
        assert!(contention.back(at(0), at(499)));
        assert!(contention.alone(at(499)));
        let mut now = 1000;
        for rest in [20_000, 40_000, 80_000, 160_000, 320_000, 320_000] {
            assert!(!contention.back(at(now), at(now + 500)));
            assert!(!contention.alone(at(now + 500 + rest - 1)));
            assert!(contention.alone(at(now + 500 + rest)));
            now += 500 + rest;
        }
        contention.undisturbed();
        assert!(!contention.back(at(now), at(now + 3000)));
        assert!(contention.alone(at(now + 3000 + 20_000)));
    }
}
