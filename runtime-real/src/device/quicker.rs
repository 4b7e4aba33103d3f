//! Measures which of two methods currently makes a single write durable in less time.
//!
//! A disk with a volatile cache and without forced unit access needs a flush after the write, and a thread that
//! requests it. For a write that is synchronous by itself (`RWF_DSYNC`) that is a thread of the kernel's work queues,
//! bound to the processor on which the write completed. No method is faster on an idle machine, and none is slower
//! where that processor is busy with other work, possibly for a whole time slice. A sync linked to the write is
//! executed by a thread of the ring, which costs two more context switches but can run on any free processor. Both
//! methods are therefore measured: the faster one is used, and the other one is tried occasionally, the more rarely
//! the longer it stays slower.
//!
//! Source: `fs/iomap/direct-io.c` and `io_uring/io-wq.c` of Linux.

use seedfast_boundary::time::Duration;

/// The method that makes a single write durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    /// The write itself is synchronous.
    Through,
    /// A sync is linked to the write.
    Linked,
}

/// Number of writes in a trial.
const TRIAL: u32 = 4;
/// Number of writes between two trials: initially, and at most.
const SOON: u32 = 32;
const SELDOM: u32 = 4096;

/// Measurements of both methods.
pub(super) struct SyncStrategy {
    /// Average duration of writes with the preferred method, in nanoseconds, and that average at the last comparison;
    /// 0 if unknown.
    takes: u64,
    compared: u64,
    preferred: Method,
    /// Number of writes with the preferred method until the next trial, and the length of the current interval
    /// between trials.
    left: u32,
    gap: u32,
    /// Number of writes of a trial that are still to be started, and of those whose result is still outstanding.
    to_try: u32,
    outstanding: u32,
    /// Number of writes of the trial that were made durable, and their total duration.
    tried: u32,
    time: u64,
}

impl Default for SyncStrategy {
    fn default() -> Self {
        SyncStrategy {
            takes: 0,
            compared: 0,
            preferred: Method::Through,
            left: SOON,
            gap: SOON,
            to_try: 0,
            outstanding: 0,
            tried: 0,
            time: 0,
        }
    }
}

impl Method {
    fn other(self) -> Method {
        match self {
            Method::Through => Method::Linked,
            Method::Linked => Method::Through,
        }
    }
}

impl SyncStrategy {
    /// Chooses the method for the next write.
    pub(super) fn next(&mut self) -> Method {
        if self.to_try > 0 {
            self.to_try -= 1;
            return self.preferred.other();
        }
        // The next trial begins only after the last one is complete.
        if self.outstanding == 0 {
            self.left -= 1;
            if self.left == 0 {
                (self.to_try, self.outstanding) = (TRIAL, TRIAL);
                (self.tried, self.time) = (0, 0);
            }
        }
        self.preferred
    }

    /// Records the duration of a write that was made durable with this method.
    pub(super) fn took(&mut self, method: Method, time: Duration) {
        let nanos = time.as_nanos();
        if method == self.preferred {
            self.takes = if self.takes == 0 { nanos } else { self.takes - self.takes / 32 + nanos / 32 };
            // The duration has changed, and waiting for a distant trial would take too long.
            if self.outstanding == 0 && self.compared > 0 && self.takes > self.compared * 2 {
                (self.left, self.gap) = (self.left.min(1), SOON);
            }
        } else {
            self.tried += 1;
            self.time += nanos;
            self.trial_write_ended();
        }
    }

    /// Records a write with this method that failed, or was cut short before it was durable.
    pub(super) fn lost(&mut self, method: Method) {
        if method != self.preferred {
            self.trial_write_ended();
        }
    }

    /// Records the end of a write with the other method: one of this trial, or a late one with the previously
    /// preferred method.
    fn trial_write_ended(&mut self) {
        if self.outstanding == 0 {
            return;
        }
        self.outstanding -= 1;
        if self.outstanding > 0 {
            return;
        }
        let trial = self.time.checked_div(self.tried.into());
        match trial {
            // A small difference does not justify a change.
            Some(trial) if self.takes == 0 || trial < self.takes / 8 * 7 => {
                (self.preferred, self.takes, self.gap) = (self.preferred.other(), trial, SOON);
            }
            _ => self.gap = (self.gap * 2).min(SELDOM),
        }
        (self.left, self.compared) = (self.gap, self.takes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs `writes` writes one by one, with durations in microseconds per method. Returns how many used
    /// [`Method::Through`].
    fn play(quicker: &mut SyncStrategy, writes: u32, through: u64, linked: u64) -> u32 {
        let mut count = 0;
        for _ in 0..writes {
            let method = quicker.next();
            count += u32::from(method == Method::Through);
            let takes = if method == Method::Through { through } else { linked };
            quicker.took(method, Duration::from_micros(takes));
        }
        count
    }

    #[test]
    fn the_faster_method_is_used_and_the_other_is_tried_ever_more_rarely() {
        let mut quicker = SyncStrategy::default();
        assert_eq!(play(&mut quicker, 32 + 4 + 64 + 4, 80, 150), 32 + 64);
        assert!(play(&mut quicker, 100_000, 80, 150) > 99_800);
    }

    #[test]
    fn the_method_changes_soon_after_the_durations() {
        let mut quicker = SyncStrategy::default();
        play(&mut quicker, 10_000, 80, 150);
        // Other threads use the processor.
        play(&mut quicker, 10, 4000, 150);
        assert_eq!(play(&mut quicker, 20, 4000, 150), 0);
        // The next trial shows that they are gone.
        play(&mut quicker, 10_000, 4000, 150);
        play(&mut quicker, SELDOM + TRIAL, 80, 150);
        assert_eq!(play(&mut quicker, 20, 80, 150), 20);
    }

    #[test]
    fn a_small_difference_does_not_change_the_method() {
        let mut quicker = SyncStrategy::default();
        assert!(play(&mut quicker, 10_000, 100, 95) > 9_900);
    }

    #[test]
    fn trials_whose_results_arrive_late_are_counted_once() {
        let mut quicker = SyncStrategy::default();
        let methods: Vec<Method> = (0..200).map(|_| quicker.next()).collect();
        let tried = methods.iter().filter(|method| **method == Method::Linked).count();
        assert_eq!(tried as u32, TRIAL, "one trial at a time");
        for method in methods {
            quicker.took(method, Duration::from_micros(if method == Method::Through { 150 } else { 80 }));
        }
        assert_eq!(quicker.next(), Method::Linked);
    }

    #[test]
    fn a_failed_trial_ends_without_a_result() {
        let mut quicker = SyncStrategy::default();
        let mut count = 0;
        for _ in 0..10_000 {
            match quicker.next() {
                Method::Through => quicker.took(Method::Through, Duration::from_micros(100)),
                Method::Linked => {
                    count += 1;
                    quicker.lost(Method::Linked);
                }
            }
        }
        assert!((2 * TRIAL..20 * TRIAL).contains(&count), "{count} were tried");
    }
}
