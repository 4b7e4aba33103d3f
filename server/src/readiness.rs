//! Readiness: whether this replica votes, has its state and has caught up, and whether its group can spare a voter.
//!
//! Under load a replica never has everything that is decided, so lag is measured in time: it is the age of the latest
//! report of the leader whose decided prefix is applied. A replica becomes ready with a short lag and stays ready up to
//! a much longer one, so that readiness does not flap.

use seedfast_core::paxos::{Members, QuarantineCause, ReplicaProgress, Slot};
use seedfast_core::{Duration, Instant, NodeId, PeerSet};

/// Maximum lag with which a replica becomes ready: the shortest default election timeout.
const CLOSE: Duration = Duration::from_millis(300);
/// Maximum lag with which a replica stays ready, and maximum time for which its device may keep a write waiting.
pub(crate) const FAR: Duration = Duration::from_secs(2);
/// Maximum time between two reports of a leader that is reachable: the longest default election timeout.
const SILENCE: Duration = Duration::from_millis(600);
/// How long reports are disregarded after a silence. They may have waited in socket buffers while this process was
/// paused or cut off, and would show a replica that is far behind as up to date.
const BACKLOG: Duration = Duration::from_millis(300);

/// The lag of one replica behind its leader.
#[derive(Clone, Copy, Default)]
pub(crate) struct LagMeter {
    /// When the latest report arrived.
    last_report: Option<Instant>,
    /// Reports that arrive before this time are disregarded.
    trusted_from: Instant,
    /// An earlier report that is not applied yet.
    goal: Option<(Instant, Slot)>,
    /// When the latest report that is applied arrived. `None` while the replica has not caught up.
    current_as_of: Option<Instant>,
}

impl LagMeter {
    /// Records the progress of the replica. It must be called after each burst, so that no silence is assumed.
    pub(crate) fn update(&mut self, now: Instant, applied: Option<Slot>, reported: Option<(Instant, Slot)>) {
        let latest = reported.map_or(self.last_report, |(at, _)| Some(at));
        if let Some((before, at)) = self.last_report.zip(latest)
            && at > before + SILENCE
        {
            *self = LagMeter { trusted_from: at + BACKLOG, ..LagMeter::default() };
        }
        self.last_report = latest;
        let is_silent = latest.is_none_or(|at| now > at + SILENCE);
        self.current_as_of.take_if(|at| is_silent || applied.is_none() || now > *at + FAR);
        let reported = reported.filter(|(at, _)| *at >= self.trusted_from);
        let is_applied = |(_, slot): &(Instant, Slot)| applied.is_some_and(|applied| applied >= *slot);
        if let Some((at, _)) = reported.filter(is_applied).or(self.goal.filter(is_applied)) {
            self.goal = None;
            if self.current_as_of.is_some() || now <= at + CLOSE {
                self.current_as_of = Some(at);
            }
        }
        self.goal = self.goal.or(reported.filter(|report| !is_applied(report)));
    }

    /// Checks that the replica had caught up at the last [`update`](Self::update).
    ///
    /// # Errors
    /// A sentence with how far it is behind.
    pub(crate) fn check(&self, progress: &ReplicaProgress) -> Result<(), String> {
        match (self.current_as_of, progress.applied, progress.reported) {
            (Some(_), ..) => Ok(()),
            (None, Some(applied), Some((_, decided))) if applied < decided => Err(format!(
                "the replica is catching up: it has applied {} of {} slots",
                applied.0, decided.0
            )),
            _ => Err("the replica is waiting for the leader to confirm that it has caught up".into()),
        }
    }
}

/// Checks the conditions of readiness that do not depend on a leader: `node` votes and fetches no snapshot.
///
/// # Errors
/// A sentence with the condition that does not hold.
pub(crate) fn check_member(
    node: NodeId,
    members: &Members,
    is_amnesiac: bool,
    progress: &ReplicaProgress,
) -> Result<(), &'static str> {
    if members.retired.contains(node) {
        Err(REMOVED)
    } else if is_amnesiac {
        Err(
            "the replica never votes, because its directory was formatted with --replacement: replace it with \
             `member replace` and an unused id",
        )
    } else if progress.is_fetching {
        Err("the replica is fetching a snapshot from a peer")
    } else if !members.voters.contains(node) {
        Err("the replica is a learner, and does not vote until it has caught up")
    } else if progress.is_bound_by_restart {
        Err("the replica has just started, and elects no leader until the leases of its last run have ended")
    } else {
        Ok(())
    }
}

/// Checks that a majority of the voters would run, respond and have a state after a stop. The `stateless` ones trim no log, so
/// writes would stall when it is full (I55).
///
/// # Errors
/// A sentence that names a voter which does not count.
pub(crate) fn check_peers(
    voters: PeerSet,
    running: PeerSet,
    silent: PeerSet,
    stateless: PeerSet,
) -> Result<(), String> {
    let is_healthy = |voter: &NodeId| running.contains(*voter) && !silent.or(stateless).contains(*voter);
    if voters.iter().filter(is_healthy).count() > voters.majority() {
        return Ok(());
    }
    let Some(voter) = voters.iter().find(|voter| !is_healthy(voter)) else {
        return Err("there are fewer than three voters, so any stop interrupts writes".into());
    };
    let state = if !running.contains(voter) {
        "is not connected"
    } else if stateless.contains(voter) {
        "waits for the state of a peer"
    } else {
        "does not respond"
    };
    Err(format!("replica {} {state}, so stopping another one could stall writes", voter.0))
}

/// Returns why a quarantined replica is not ready. `obstacle` is what prevents an automatic repair.
pub(crate) fn quarantined(cause: QuarantineCause, obstacle: Option<&str>) -> String {
    let awaited =
        obstacle.map_or("a peer that has one".into(), |why| format!("SEEDFAST ADOPT, because {why}"));
    format!("the replica is quarantined and has no state, because {cause}: it waits for {awaited}")
}

/// Why a removed replica is not ready.
pub(crate) const REMOVED: &str = "the replica was removed from the cluster";
/// Why a replica is not ready during recovery.
pub(crate) const RECOVERING: &str = "the replica is reading its journal";

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::Range;

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(millis)
    }

    /// Runs a burst every 10 ms of `time` with a leader that decides a slot each millisecond, on a replica that is
    /// `behind` by some slots. Returns whether the replica was ready after each.
    fn run(lag: &mut LagMeter, time: Range<u64>, behind: impl Fn(u64) -> u64) -> Vec<bool> {
        let mut burst = |now: u64| {
            let decided = 10_000 + now;
            lag.update(at(now), Some(Slot(decided - behind(now))), Some((at(now), Slot(decided))));
            lag.current_as_of.is_some()
        };
        time.step_by(10).map(&mut burst).collect()
    }

    #[test]
    fn a_stop_has_to_leave_a_majority_that_runs_and_has_a_state() {
        let check = |voters, running, stateless| {
            check_peers(
                PeerSet::first(voters),
                PeerSet::first(running),
                PeerSet::EMPTY,
                PeerSet::first(stateless),
            )
        };
        let with_silent = |voters, silent| {
            check_peers(
                PeerSet::first(voters),
                PeerSet::first(voters),
                PeerSet::first(silent),
                PeerSet::EMPTY,
            )
        };
        assert_eq!(with_silent(5, 1), Ok(()));
        assert_eq!([check(3, 3, 0), check(5, 4, 0), check(5, 5, 1)], [Ok(()), Ok(()), Ok(())]);
        for (result, reason) in [
            (check(3, 2, 0), "replica 2 is not connected"),
            (check(3, 4, 1), "replica 0 waits"),
            (check(5, 4, 1), "replica 0 waits"),
            (with_silent(3, 1), "replica 0 does not respond"),
            (with_silent(5, 2), "replica 0 does not respond"),
            (check(2, 2, 0), "fewer than three"),
        ] {
            assert!(result.is_err_and(|why| why.contains(reason)), "{reason}");
        }
    }

    #[test]
    fn a_replica_is_ready_with_the_first_report_that_it_has_applied() {
        let mut lag = LagMeter::default();
        lag.update(at(5_000), Some(Slot(7)), None);
        assert_eq!(lag.current_as_of, None, "no leader has reported anything since the start");
        assert_eq!(run(&mut lag, 5_010..5_020, |_| 0), [true]);
    }

    #[test]
    fn a_replica_that_never_has_everything_becomes_ready_and_does_not_flap() {
        let mut lag = LagMeter::default();
        assert_eq!(run(&mut lag, 0..200, |_| 100).last(), Some(&true));
        // It falls back by up to 900 ms, and catches up again.
        assert!(!run(&mut lag, 200..60_000, |now| 1 + now % 900).contains(&false));
    }

    #[test]
    fn a_replica_that_lags_far_is_not_ready_until_it_is_close() {
        let mut lag = LagMeter::default();
        assert!(!run(&mut lag, 0..10_000, |_| 1_000).contains(&true), "it is not close yet");
        assert_eq!(run(&mut lag, 10_000..10_010, |_| 0), [true]);
        // It applies nothing more.
        assert!(!run(&mut lag, 10_010..12_010, |now| now - 10_000).contains(&false));
        assert!(!run(&mut lag, 12_010..15_000, |now| now - 10_000).contains(&true));
        assert!(!run(&mut lag, 15_000..20_000, |_| 1_000).contains(&true), "it is not close again");
    }

    #[test]
    fn reports_that_waited_during_a_pause_do_not_make_a_replica_ready() {
        let mut lag = LagMeter::default();
        run(&mut lag, 0..100, |_| 0);
        lag.update(at(1_000), Some(Slot(10_090)), Some((at(90), Slot(10_090))));
        assert_eq!(lag.current_as_of, None, "the leader is silent");
        assert!(!run(&mut lag, 1_000..1_100, |_| 0).contains(&true), "the backlog is applied at once");
        assert!(!run(&mut lag, 1_100..3_000, |_| 900).contains(&true));
        assert_eq!(run(&mut lag, 3_000..3_010, |_| 0), [true]);
    }

    #[test]
    fn a_replica_that_loses_its_state_has_to_catch_up_anew() {
        let mut lag = LagMeter::default();
        run(&mut lag, 0..100, |_| 0);
        lag.update(at(100), None, Some((at(100), Slot(10_100))));
        assert!(!run(&mut lag, 110..5_000, |_| 1_000).contains(&true));
    }
}
