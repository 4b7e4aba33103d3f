//! I19 in runs without faults: no request is refused as overload, and none takes longer than its messages and writes.
//!
//! In a run without faults clients have fewer requests in flight than the group accepts, so any refusal is wrong. A
//! request to the leader is answered after a few messages and writes, whose maximum durations the schedule gives.
//! Faults hide both defects: a client that is refused or waits for a timer retries, and gets its response.

use super::{Verdict, broken};
use crate::client::attempts::{Attempt, AttemptOutcome};
use seedfast_core::client::Status;
use seedfast_core::paxos::Config;
use seedfast_core::{Duration, Instant, WallTime};
use seedfast_sim::{Fault, Schedule, WALL_EPOCH};

/// The time by which the first leader is elected.
const ELECTED: Duration = Duration::from_millis(1_500);

/// The bounds that a run without faults has to meet.
#[derive(Clone, Copy, Debug)]
pub struct Calm {
    /// The maximum time until a response; none if the schedule has occasional delays of messages or devices.
    longest: Option<Duration>,
    /// Whether every clock shows the true time.
    has_exact_clocks: bool,
    /// Whether followers serve reads.
    has_follower_reads: bool,
}

impl Calm {
    /// The bounds for a run of `schedule` in which clients have at most `at_once` requests in flight; none if the
    /// schedule has faults, or if `at_once` exceeds the window.
    pub fn of(schedule: &Schedule, config: &Config, at_once: u64) -> Option<Self> {
        let is_calm = schedule.faults.iter().all(|timed| timed.fault == Fault::Heal);
        if !is_calm || at_once > config.window.into() {
            return None;
        }
        let (network, disk, turns) = (&schedule.network, &schedule.disk, &schedule.turns);
        let write = disk.write_max + disk.sync_max;
        // The total covers the request, its response, and two slots between them: the one in flight and the one after
        // it. Each slot takes a round trip to the followers, and waits for the current group commit and for its own.
        let way = 2 * network.latency_max + 2 * (2 * network.latency_max + 2 * write + 4 * turns.burst_max);
        let is_even = network.tail == 0 && disk.stall == 0;
        let slack = Duration::from_millis(5);
        let longest = is_even.then_some(Duration::from_nanos(way) + config.gather + slack);
        Some(Calm { longest, has_exact_clocks: schedule.clocks.is_empty(), has_follower_reads: false })
    }

    /// Allows for reads at followers. They wait for the next heartbeat, and may show keys that have just expired.
    pub(crate) fn with_follower_reads(self, config: &Config) -> Self {
        // The leader's clock may be slow.
        let longest = self.longest.map(|longest| longest + config.heartbeat.times(2));
        Calm { longest, has_exact_clocks: false, has_follower_reads: true }
    }

    /// What the leader's wall clock shows at `now`, if that is certain. Long delays can cause a change of the leader,
    /// and the new one checks deadlines only against its own first slot.
    pub fn wall_time(&self, now: Instant) -> Option<WallTime> {
        let is_certain = self.has_exact_clocks && self.longest.is_some() && now >= Instant::ZERO + ELECTED;
        is_certain.then_some(WallTime(WALL_EPOCH + now.as_nanos() as i64))
    }

    /// Judges all attempts of the run.
    ///
    /// # Errors
    /// I19 for the first one that was refused or answered late.
    pub fn judge(&self, attempts: &[Attempt]) -> Verdict {
        for attempt in attempts.iter().filter(|attempt| attempt.asked >= Instant::ZERO + ELECTED) {
            let Attempt { client, node, asked, .. } = attempt;
            let took = attempt.ended.map_or(Duration::ZERO, |ended| ended.since(*asked));
            let what = match (attempt.outcome, self.longest) {
                (AttemptOutcome::Answered(Status::Overloaded), _) => "refused as overload".to_owned(),
                (AttemptOutcome::Answered(_), Some(longest)) if took > longest => {
                    format!("answered after {took:?}, and its messages and writes take {longest:?} at most")
                }
                // The client retries, and its next attempt may be fast. The response of a follower is not recorded if the
                // leader has answered a retry before.
                (AttemptOutcome::Closed, Some(longest)) if took > longest && !self.has_follower_reads => {
                    format!(
                        "not answered within {took:?}, and its messages and writes take {longest:?} at most"
                    )
                }
                _ => continue,
            };
            return broken(
                "I19",
                format!(
                    "a request of client {client} to {node} at {asked:?} was {what}, in a run without faults"
                ),
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::{GroupId, NodeId, PeerSet};
    use seedfast_sim::{Loss, Network, Target, Timed};

    fn calm(schedule: &Schedule, at_once: u64) -> Option<Calm> {
        Calm::of(schedule, &Config::new(GroupId(0), PeerSet::first(3)), at_once)
    }

    #[test]
    fn a_run_without_faults_has_no_refused_or_late_request() {
        let heal = Timed { at: 1, fault: Fault::Heal };
        let network = Network::between(100, 1_000_000);
        let schedule = Schedule { nodes: 3, clients: 2, network, faults: vec![heal], ..Schedule::default() };
        let ended = |asked: u64, took, outcome| {
            let (node, asked) = (NodeId(1), Instant::from_nanos(asked * 1_000_000));
            let ended = Some(asked + Duration::from_millis(took));
            let attempt = Attempt { client: 0, node, asked, operation: None, ended, outcome };
            calm(&schedule, 9).expect("the schedule has no faults").judge(&[attempt]).is_ok()
        };
        let judged = |asked, took, status| ended(asked, took, AttemptOutcome::Answered(status));
        assert!(ended(2_000, 5, AttemptOutcome::Closed) && !ended(2_000, 150, AttemptOutcome::Closed));
        assert!(judged(2_000, 5, Status::Done) && judged(2_000, 5, Status::NotLeader));
        assert!(!judged(2_000, 50, Status::Done) && !judged(2_000, 1, Status::Overloaded));
        assert!(judged(100, 400, Status::Done), "there is no leader at the beginning");

        assert!(calm(&schedule, 33).is_none(), "the window has 32 slots");
        let mut faulty = schedule.clone();
        let fault = Fault::Crash {
            target: Target::Node(0),
            loss: Loss::Power,
            cut: seedfast_sim::Cut::Now,
            restart_after: None,
        };
        faulty.faults.push(Timed { at: 0, fault });
        assert!(calm(&faulty, 9).is_none());
    }
}
