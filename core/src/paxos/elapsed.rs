//! The elapsed time of the log, which never runs faster than the monotonic clocks (I57).
//!
//! A leader [stamps](BatchStamp) a batch with the time since it first held the slots before it. Their commands were sent by
//! then, and the intervals of two stamps cannot overlap. What no replica has measured, as during a restart, is not counted.
//! After an election, a batch may be decided behind other values than its leader proposed, and its interval may precede
//! their commands. A stamp therefore names a hash of the prefix of the log, and counts only behind that prefix.
//!
//! Nor is time counted if stamps are over a minute apart, or if a batch has no room for their 24 bytes. While there are
//! deadlines, an idle leader logs the time every second, or twice a minute in the last quarter of its log.

use super::acceptor::Acceptor;
use super::batch::{BatchStamp, prefix_after, step_of};
use super::{Ballot, Slot};
use crate::machine::{ChunkedMachine, TimeStep};
use crate::time::{Duration, Instant, Now, WallTime};

/// The interval at which an idle leader logs the time while a deadline depends on it. A restart loses no more.
const CHECKPOINT: Duration = Duration::from_secs(1);
/// The most that one batch counts, so that a monotonic clock which jumps does not let all keys expire.
const MAX_STEP: Duration = Duration::from_secs(60);

/// Measures the time since the slots below `next`, whose hash is `prefix`.
#[derive(Clone, Copy, Default)]
pub(crate) struct Stopwatch {
    pub(crate) is_running: bool,
    pub(crate) next: Slot,
    pub(crate) prefix: u64,
    pub(crate) since: Instant,
    /// The last wall time in those slots, plus the elapsed time after it. A snapshot states none, so it then counts from 0.
    pub(crate) wall: WallTime,
    /// The last timestamp of that snapshot, until a slot has a wall time.
    pub(crate) snapshot_time: Option<WallTime>,
}

impl Stopwatch {
    fn wall_after(&self, elapsed: Duration) -> WallTime {
        WallTime(self.wall.0.saturating_add_unsigned(elapsed.as_nanos()))
    }
}

impl Acceptor {
    /// Returns the stopwatch after the slots below `end`, which are decided or were proposed under the `own` ballot.
    pub(crate) fn stopwatch_at(&self, end: Slot, own: Option<Ballot>, now: Now) -> Stopwatch {
        self.log.range(self.stopwatch.next, end).fold(self.stopwatch, |watch, cell| {
            let value = &cell.chosen.as_ref().unwrap_or(&cell.vote).bytes;
            let prefix = prefix_after(watch.prefix, value);
            let step = step_of(value, watch.prefix);
            let wall = step.wall.unwrap_or(watch.wall_after(step.elapsed));
            // A value of another leader may have been made at any time until now.
            let is_own = Some(cell.ballot) == own && cell.learned().is_none();
            let held = if is_own { cell.proposed } else { now.monotonic };
            // A value that leaves the hash as it is has no command, and has counted no time.
            let since = if prefix == watch.prefix { watch.since } else { watch.since.max(held) };
            let snapshot_time = watch.snapshot_time.filter(|_| step.wall.is_none());
            Stopwatch { next: end, prefix, since, wall, snapshot_time, ..watch }
        })
    }

    /// Returns the stamp of a batch that follows the slots of `watch`, if the group counts elapsed time.
    pub(crate) fn stamp(&self, watch: Stopwatch, now: Now) -> Option<BatchStamp> {
        let Stopwatch { is_running, prefix, since, .. } = watch;
        let elapsed = if prefix == 0 { Duration::ZERO } else { now.monotonic.since(since).min(MAX_STEP) };
        let elapsed = if self.config.has_leases() { self.config.on_other_clock(elapsed) } else { elapsed };
        is_running.then(|| {
            // Without a wall time, machines continue theirs by the elapsed time, which omits outages. So clocks that
            // disagree still move it ahead to what a majority has reached. They do not set it back, as one could alone.
            let reached = || {
                // A timestamp that no clock has reached stems from wrong clocks.
                let floor = watch.snapshot_time.filter(|time| self.is_reached_by_any(*time, now));
                self.reached_time(now)
                    .filter(|time| *time > watch.wall_after(elapsed) && Some(*time) >= floor)
            };
            BatchStamp { prefix, step: TimeStep::new(elapsed, self.agreed_time(now).or_else(reached)) }
        })
    }

    /// Whether a slot with the present time would change the reply to `query` or, without one, has work to do.
    pub(crate) fn is_outdated(&self, machine: &impl ChunkedMachine, now: Now, query: Option<&[u8]>) -> bool {
        match self.stamp(self.stopwatch, now) {
            Some(stamp) => machine.is_outdated_after(stamp.step, query),
            None => machine.is_outdated(self.time(now), query),
        }
    }

    /// Whether an idle leader has to log the time. If the log `is_scarce`, it only keeps the time from stopping.
    pub(crate) fn needs_checkpoint(&self, machine: &impl ChunkedMachine, now: Now, is_scarce: bool) -> bool {
        let forever = Duration::from_nanos(u64::MAX);
        self.stopwatch.is_running
            && now.monotonic.since(self.stopwatch.since)
                >= if is_scarce { MAX_STEP.over(2) } else { CHECKPOINT }
            && machine.is_outdated_after(TimeStep::new(forever, None), None)
    }
}
