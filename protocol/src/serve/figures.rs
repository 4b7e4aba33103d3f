//! What the host of a real node counts of its turns, its device and its checkpoint.

use seedfast_boundary::{
    Completion, Durability, Duration, Failure, Input, Instant, OperationId, Output, Step,
};
use seedfast_node::size;
use seedfast_typed::MetricSet;

/// The longest burst is that of the current period of this length and of the one before, so every scrape sees it.
const PERIOD: Duration = Duration::from_secs(60);
/// The time for which a write may be pending while the node stays ready, as for `seedfast-kv`.
const SLOW_WRITE: Duration = Duration::from_secs(2);
/// The share of its limit from which the size of a checkpoint is a warning, in percent.
const LARGE_CHECKPOINT: u64 = 50;

#[derive(Default)]
pub(super) struct TurnFigures {
    pub(super) incarnation: u32,
    started: Instant,
    requests: u64,
    responses: u64,
    pub(super) undecodable: u64,
    /// The description of the last undecodable message.
    pub(super) last_undecodable: String,
    /// The longest bursts of the last two periods that had any, each with the end of its period. The later one is first.
    longest: [(Duration, Instant); 2],
    pub(super) device: DeviceFigures,
    /// It is known once a `TypedLog` has reported it.
    pub(super) checkpoint: Option<CheckpointSize>,
    pub(super) is_log_full: bool,
}

#[derive(Default)]
pub(super) struct DeviceFigures {
    size: u64,
    /// The pending writes and syncs with the times of their submission, oldest first.
    pending: Vec<(OperationId, Instant)>,
    writes: u64,
    syncs: u64,
    failed: u64,
    pub(super) without_space: u64,
    /// The failure of the last one that has completed.
    last_failure: Option<Failure>,
}

#[derive(Clone, Copy)]
pub(super) struct CheckpointSize {
    pub(super) bytes: u64,
    pub(super) limit: u64,
}

impl TurnFigures {
    pub(super) fn count_input(&mut self, now: Instant, input: &Input) {
        match input {
            Input::Start(start) => {
                (self.incarnation, self.started) = (start.incarnation.0, now);
                self.device.size = start.devices[0].capacity;
            }
            Input::Request { .. } => self.requests += 1,
            Input::Completed { op, result } => self.device.complete(*op, result),
            _ => {}
        }
    }

    pub(super) fn count_output(&mut self, now: Instant, output: &Output) {
        match output {
            Output::Respond { .. } => self.responses += 1,
            Output::Submit { op, chain, durability, .. } => {
                let barriers = chain.iter().filter(|step| matches!(step, Step::Barrier | Step::Persist(_)));
                self.device.syncs += barriers.count() as u64 + u64::from(*durability == Durability::Durable);
                self.device.writes += u64::from(chain.iter().any(|step| matches!(step, Step::Write { .. })));
                self.device.pending.push((*op, now));
            }
            _ => {}
        }
    }

    /// Turns are timed by the burst, which costs one reading of the clock. No output takes effect before its end anyway.
    pub(super) fn count_burst(&mut self, began: Instant, ended: Instant) {
        let [current, previous] = &mut self.longest;
        if ended >= current.1 {
            *previous = std::mem::replace(current, (Duration::ZERO, ended + PERIOD));
        }
        current.0 = current.0.max(ended.since(began));
    }

    fn longest_burst(&self, now: Instant) -> Duration {
        let recent = self.longest.iter().filter(|(_, end)| now < *end + PERIOD);
        recent.map(|(longest, _)| *longest).max().unwrap_or(Duration::ZERO)
    }

    pub(super) fn report(&self, now: Instant, metrics: &mut MetricSet) {
        let device = &self.device;
        for (name, help, value) in [
            ("seedfast_requests_total", "Requests that were passed to the protocol.", self.requests),
            ("seedfast_responses_total", "Responses of the protocol.", self.responses),
            ("seedfast_messages_undecodable_total", "Intact messages that did not decode.", self.undecodable),
            ("seedfast_writes_total", "Submissions that write to the device.", device.writes),
            ("seedfast_syncs_total", "Syncs that were requested of the device.", device.syncs),
            ("seedfast_writes_failed_total", "Writes and syncs that failed.", device.failed),
        ] {
            metrics.counter(name, help, value);
        }
        let uptime = std::time::Duration::from(now.since(self.started)).as_secs();
        let longest = std::time::Duration::from(self.longest_burst(now)).as_secs_f64();
        metrics.gauge("seedfast_uptime_seconds", "Seconds since the start of this node.", uptime);
        metrics.gauge("seedfast_incarnation", "Number of starts on this data directory.", self.incarnation);
        metrics.gauge("seedfast_longest_turn_seconds", "The longest recent burst of turns.", longest);
        metrics.gauge("seedfast_device_bytes", "Size of the device.", device.size);
        metrics.gauge("seedfast_device_full", "Whether records or checkpoints do not fit.", self.is_full());
        if let Some(CheckpointSize { bytes, limit }) = self.checkpoint {
            metrics.gauge("seedfast_checkpoint_bytes", "Size of the last checkpoint.", bytes);
            metrics.gauge("seedfast_checkpoint_bytes_limit", "Size up to which a checkpoint fits.", limit);
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_log_full || self.checkpoint.is_some_and(|size| size.bytes > size.limit)
    }

    pub(super) fn full_warning(&self) -> Option<String> {
        let consequence =
            if self.is_log_full { "the log refuses records" } else { "no checkpoint can free the log" };
        self.is_full().then(|| {
            format!("the device is full, so {consequence}: stop one node at a time, and enlarge its device with `grow`")
        })
    }

    /// Returns the share of its limit that the checkpoint takes, in percent.
    pub(super) fn checkpoint_percent(&self) -> u64 {
        self.checkpoint.map_or(0, |size| size.bytes.saturating_mul(100) / size.limit.max(1))
    }

    pub(super) fn checkpoint_warning(&self) -> Option<String> {
        let percent = self.checkpoint_percent();
        let CheckpointSize { bytes, limit } = self.checkpoint.filter(|_| percent >= LARGE_CHECKPOINT)?;
        // There the checkpoint takes at most a quarter of its limit.
        let larger = size::print(self.device.size.saturating_mul(4 * percent.div_ceil(100)));
        Some(format!(
            "the checkpoint takes {percent} % of its limit ({bytes} of {limit} bytes): stop one node at a time, and \
             enlarge its device with `grow --size {larger}`"
        ))
    }
}

impl DeviceFigures {
    fn complete(&mut self, op: OperationId, result: &Completion) {
        let Some(index) = self.pending.iter().position(|(pending, _)| *pending == op) else { return };
        self.pending.remove(index);
        self.last_failure = if let Completion::Failed(failure) = result { Some(*failure) } else { None };
        self.failed += u64::from(self.last_failure.is_some());
        self.without_space += u64::from(self.last_failure == Some(Failure::NoSpace));
    }

    /// Checks that writes succeed in time.
    pub(super) fn check(&self, now: Instant) -> Result<(), &'static str> {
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
        let mut figures = TurnFigures::default();
        let op = OperationId { incarnation: Incarnation(1), number: 1 };
        let sync =
            Output::Submit { op, device: DeviceId(0), chain: Vec::new(), durability: Durability::Durable };
        figures.count_output(at(0), &sync);
        assert_eq!([1, 3].map(|now| figures.device.check(at(now)).is_ok()), [true, false]);
        figures.device.complete(op, &Completion::Failed(Failure::NoSpace));
        figures.count_output(at(4), &sync);
        assert_eq!(figures.device.check(at(4)), Err("the file system is full"));
        figures.device.complete(op, &Completion::Done);
        assert_eq!(figures.device.check(at(9)), Ok(()));
        assert_eq!((figures.device.syncs, figures.device.failed, figures.device.without_space), (2, 1, 1));
    }

    #[test]
    fn a_long_burst_is_reported_for_one_to_two_minutes() {
        let mut figures = TurnFigures::default();
        for (began, ended) in [(0, 0), (54, 59), (60, 61)] {
            figures.count_burst(at(began), at(ended));
        }
        assert_eq!(
            [119, 120, 181].map(|now| figures.longest_burst(at(now))),
            [5, 1, 0].map(Duration::from_secs)
        );
    }
}
