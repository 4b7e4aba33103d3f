//! What the host counts of the bursts of its process, and of its devices.

use seedfast_boundary::{Completion, Durability, Duration, Failure, Instant, OperationId, Output, Step};

/// The longest burst is that of the current period of this length and of the one before, so every scrape sees it.
const PERIOD: Duration = Duration::from_secs(60);
/// The time for which a write may be pending while the node stays ready.
const SLOW_WRITE: Duration = Duration::from_secs(2);

/// The figures of one run.
#[derive(Default)]
pub struct BurstFigures {
    /// The longest bursts of the last two periods that had any, each with the end of its period. The later one is first.
    longest: [(Duration, Instant); 2],
    /// The writes and syncs.
    pub device: DeviceFigures,
}

/// The writes and syncs of one run.
#[derive(Default)]
pub struct DeviceFigures {
    /// The pending ones with the times of their submission, oldest first.
    pending: Vec<(OperationId, Instant)>,
    /// The number of submissions that write.
    pub writes: u64,
    /// The number of syncs.
    pub syncs: u64,
    pub(super) failed: u64,
    /// The number of those that failed because the file system was full.
    pub without_space: u64,
    /// The failure of the last one that has completed.
    last_failure: Option<Failure>,
}

impl BurstFigures {
    /// Turns are timed by the burst, which costs one reading of the clock. No output takes effect before its end anyway.
    pub(super) fn count_burst(&mut self, began: Instant, ended: Instant) {
        let [current, previous] = &mut self.longest;
        if ended >= current.1 {
            *previous = std::mem::replace(current, (Duration::ZERO, ended + PERIOD));
        }
        current.0 = current.0.max(ended.since(began));
    }

    pub(super) fn longest_burst(&self, now: Instant) -> Duration {
        let recent = self.longest.iter().filter(|(_, end)| now < *end + PERIOD);
        recent.map(|(longest, _)| *longest).max().unwrap_or(Duration::ZERO)
    }
}

impl DeviceFigures {
    #[inline]
    pub(super) fn count_output(&mut self, now: Instant, output: &Output) {
        let Output::Submit { op, chain, durability, .. } = output else { return };
        let barriers = chain.iter().filter(|step| matches!(step, Step::Barrier | Step::Persist(_)));
        self.syncs += barriers.count() as u64 + u64::from(*durability == Durability::Durable);
        self.writes += u64::from(chain.iter().any(|step| matches!(step, Step::Write { .. })));
        self.pending.push((*op, now));
    }

    pub(super) fn complete(&mut self, op: OperationId, result: &Completion) {
        let Some(index) = self.pending.iter().position(|(pending, _)| *pending == op) else { return };
        self.pending.remove(index);
        self.last_failure = if let Completion::Failed(failure) = result { Some(*failure) } else { None };
        self.failed += u64::from(self.last_failure.is_some());
        self.without_space += u64::from(self.last_failure == Some(Failure::NoSpace));
    }

    /// Checks that writes succeed in time.
    pub fn check(&self, now: Instant) -> Result<(), &'static str> {
        match (self.last_failure, self.pending.first()) {
            (Some(Failure::NoSpace), _) => Err("the file system is full"),
            (Some(_), _) => Err("the last write has failed"),
            (None, Some((_, since))) if now > *since + SLOW_WRITE => {
                Err("a write has been pending for over 2 s")
            }
            (None, _) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::{DeviceId, Incarnation};

    fn at(seconds: u64) -> Instant {
        Instant::default() + Duration::from_secs(seconds)
    }

    #[test]
    fn a_node_is_unready_while_writes_hang_or_fail() {
        let mut figures = BurstFigures::default();
        let op = OperationId { incarnation: Incarnation(1), number: 1 };
        let sync =
            Output::Submit { op, device: DeviceId(0), chain: Vec::new(), durability: Durability::Durable };
        figures.device.count_output(at(0), &sync);
        assert_eq!([1, 3].map(|now| figures.device.check(at(now)).is_ok()), [true, false]);
        figures.device.complete(op, &Completion::Failed(Failure::NoSpace));
        figures.device.count_output(at(4), &sync);
        assert_eq!(figures.device.check(at(4)), Err("the file system is full"));
        figures.device.complete(op, &Completion::Done);
        assert_eq!(figures.device.check(at(9)), Ok(()));
        assert_eq!((figures.device.syncs, figures.device.failed, figures.device.without_space), (2, 1, 1));
    }

    #[test]
    fn a_long_burst_is_reported_for_one_to_two_minutes() {
        let mut figures = BurstFigures::default();
        for (began, ended) in [(0, 0), (54, 59), (60, 61)] {
            figures.count_burst(at(began), at(ended));
        }
        assert_eq!(
            [119, 120, 181].map(|now| figures.longest_burst(at(now))),
            [5, 1, 0].map(Duration::from_secs)
        );
    }
}
