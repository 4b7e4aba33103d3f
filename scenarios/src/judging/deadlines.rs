//! Deadlines for the time after the last disturbance, which the oracles of liveness and service apply.

use crate::workload::Workload;
use seedfast_core::Duration;
use seedfast_core::paxos::Config;
use seedfast_sim::{Fault, Impairment, Schedule};

/// The deadlines of one run, counted from the last disturbance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadlines {
    /// The maximum time until a leader serves again.
    pub election: Duration,
    /// The time that a state transfer takes for each command in the state.
    pub command: Duration,
    /// The maximum percentage of refusals as overload among the responses.
    pub refused: u64,
}

/// The minimum time allowed for a transfer, because pieces may be lost and devices may stall.
const TRANSFER: Duration = Duration::from_secs(2);
/// What the store and a snapshot add to a command's padding, in bytes.
const OVERHEAD: u64 = 64;

impl Deadlines {
    /// The deadlines for a group of this configuration in the world of `schedule`.
    pub fn of(config: &Config, schedule: &Schedule, workload: &Workload) -> Self {
        let (network, disk) = (&schedule.network, &schedule.disk);
        // A process has one sync in flight, so a write may wait for one of each other group.
        let (latency, write) = (network.latency_max, workload.groups * (disk.write_max + disk.sync_max));
        // A round trip for the pre-vote and one for phase 1; the candidate makes its promise durable, and a voter its
        // own, after the write that is already in flight.
        let phase_one = Duration::from_nanos(4 * latency + 3 * write);
        // The loss of a leader is detected after one timeout, and several elections may have split votes: ten
        // timeouts in all. Where phase 1 takes longer than the shortest timeout, timeouts double until it fits: all
        // of them together, and one more for a split vote, are less than eight times the duration of phase 1.
        let doubled = if phase_one > config.election_min { phase_one.times(8) } else { Duration::ZERO };
        // Pieces are transferred one after the other: each is requested, read, sent and written.
        let piece = 2 * latency + 2 * write;
        let stored = workload.padding + OVERHEAD + workload.expiring_bytes() / workload.commands.max(1);
        let command = piece * stored / u64::from(config.piece_bytes);
        // If a leader's links carry less than the clients send, it has to refuse some too. Refusals are counted from
        // the end of the last impairment, so only a permanent one excuses them.
        let narrowest = schedule.faults.iter().filter_map(|timed| match timed.fault {
            Fault::Impair { how: Impairment::FarAway { throttle, .. }, lasts: None, .. } => {
                Some(throttle / workload.groups)
            }
            _ => None,
        });
        // If each slot holds one command, all requests in flight fit into the window and the open batch, and take no
        // more than a quarter of the memory for the log; otherwise even a healthy leader has to refuse some. Other
        // refusals end when a snapshot has been written. In bytes, the window is always less than a quarter of the
        // journal, and regions take half of that.
        let journal = (workload.journal_kib << 10) / if workload.regions > 0 { 2 } else { 1 };
        let in_flight = u64::from(schedule.clients) * workload.pipeline.max(1);
        let size = workload.padding + OVERHEAD;
        let bytes = in_flight * size;
        let fits = in_flight <= workload.window + workload.batch_commands
            && bytes <= workload.window * size + u64::from(config.batch_bytes)
            && 4 * bytes <= config.log_bytes.min(journal).min(narrowest.min().unwrap_or(u64::MAX))
            // A snapshot takes at least four syncs, and a small journal fills in the meantime.
            && write * 10 <= config.election_max.as_nanos();
        Deadlines {
            election: config.election_max.times(10) + doubled,
            command: Duration::from_nanos(command),
            refused: if fits { 90 } else { 100 },
        }
    }

    /// The maximum time after the last disturbance until every replica has applied a fresh command, if `commands`
    /// went into the state before.
    pub fn converged(&self, commands: u64) -> Duration {
        self.election + self.command.times(commands).max(TRANSFER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sampler::{MILLI, SECOND, Sketch};

    #[test]
    fn slow_devices_and_links_extend_the_deadlines() {
        let deadlines = |change: fn(&mut Sketch)| {
            let mut sketch = Sketch::calm(3, 2, 100, SECOND);
            sketch.workload.padding = 1_000;
            change(&mut sketch);
            let (network, disk) = (sketch.network, sketch.disk);
            let schedule = Schedule { clients: 3, network, disk, ..Schedule::default() };
            Deadlines::of(&crate::paxos_scene::config(3, &sketch.workload), &schedule, &sketch.workload)
        };
        let calm = deadlines(|_| {});
        assert_eq!((calm.election, calm.converged(100)), (Duration::from_secs(6), Duration::from_secs(8)));
        let slow = deadlines(|sketch| sketch.disk.sync_max = 300 * MILLI);
        assert!(slow.election > Duration::from_secs(13) && slow.command > calm.command, "{slow:?}");
        let far = deadlines(|sketch| sketch.network.latency_max = 50 * MILLI);
        assert_eq!((calm.refused, deadlines(|sketch| sketch.workload.window = 1).refused), (90, 90));
        let crowded = deadlines(|sketch| (sketch.workload.window, sketch.workload.batch_commands) = (1, 1));
        assert_eq!(crowded.refused, 100);
        let small = deadlines(|sketch| (sketch.workload.journal_kib, sketch.workload.pipeline) = (64, 4));
        let halved = deadlines(|sketch| {
            let workload = &mut sketch.workload;
            (workload.journal_kib, workload.pipeline, workload.regions) = (64, 4, 1);
        });
        assert_eq!((small.refused, halved.refused), (90, 100));
        assert!(far.election == calm.election && far.converged(1_000) > Duration::from_secs(8), "{far:?}");
    }
}
