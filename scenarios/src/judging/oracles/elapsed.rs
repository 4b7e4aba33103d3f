//! I57: no relative deadline passes early, in true time and whatever the wall clocks do.
//!
//! Any command could have set a deadline of any length. So the slots after a command must never add up to more time than
//! has truly passed since its client first sent it. Only drift beyond the configured bound is excused. I57 assumes
//! that monotonic clocks do not jump, so it covers a command only until the next early timer. The model of the store
//! checks that keys expire by this sum (I14).

use super::{By, Verdict, broken};
use crate::workload::Workload;
use seedfast_core::machine::TimeStep;
use seedfast_core::paxos::Slot;
use seedfast_core::{Duration, Instant, WallTime};
use seedfast_sim::deviation::Deviation;
use seedfast_sim::{Fault, Schedule};

/// What the rounding of simulated clocks can add.
const ROUNDING: Duration = Duration::from_micros(1);

/// The elapsed time of the log, beside true time.
#[derive(Default)]
pub(super) struct ElapsedTime {
    /// The drift of the fastest clock in parts per billion, if it exceeds the configured bound.
    drift: u64,
    /// The times at which an exploration fires a timer early, for which a monotonic clock jumps ahead.
    jumps: Vec<Instant>,
    /// The command whose deadlines are closest to passing early: when it was sent, and the time of the slots since.
    tightest: Option<(Instant, Duration)>,
    /// Whether all clocks show the true time, and the leader does not change.
    pub(super) is_exact: bool,
    last_wall: Option<WallTime>,
}

impl ElapsedTime {
    pub(super) fn of(schedule: &Schedule, workload: &Workload) -> Self {
        let changed = schedule.faults.iter().filter_map(|timed| match timed.fault {
            Fault::Drift { drift, .. } => Some(drift),
            _ => None,
        });
        let drift = schedule.clocks.iter().map(|clock| clock.drift).chain(changed).fold(0, i64::max);
        let is_compensated =
            workload.unleased_percent == 0 && drift.cast_unsigned() <= workload.clock_drift * 1_000;
        let is_jump = |fault: &Fault| matches!(fault.deviation(), Some(Deviation::Timer { .. }));
        let jumps = schedule.faults.iter().filter(|timed| is_jump(&timed.fault));
        ElapsedTime {
            jumps: jumps.map(|timed| Instant::from_nanos(timed.at)).collect(),
            drift: if is_compensated { 0 } else { drift.cast_unsigned() },
            ..ElapsedTime::default()
        }
    }

    fn on_fastest_clock(&self, time: Duration) -> Duration {
        time + Duration::from_nanos(
            (u128::from(time.as_nanos()) * u128::from(self.drift) / 1_000_000_000) as u64,
        )
    }

    /// Records that the last slot has a command that was first `sent` then.
    pub(super) fn executed(&mut self, sent: Instant) {
        if self.tightest.is_none_or(|(earlier, counted)| self.on_fastest_clock(sent.since(earlier)) > counted)
        {
            self.tightest = Some((sent, Duration::ZERO));
        }
    }

    /// Judges the time of a slot when the first replica applies it.
    pub(super) fn judge(&mut self, by: By, slot: Slot, step: TimeStep) -> Verdict {
        self.tightest.take_if(|(sent, _)| self.jumps.iter().any(|jump| (*sent..=by.at).contains(jump)));
        if let Some((sent, counted)) = self.tightest {
            let (counted, passed) = (counted + step.elapsed, by.at.since(sent));
            self.tightest = Some((sent, counted));
            if counted > self.on_fastest_clock(passed) + ROUNDING {
                return broken(
                    "I57",
                    format!("slot {slot} would end a lock of {counted:?} after {passed:?}"),
                );
            }
        }
        let last_wall = std::mem::replace(&mut self.last_wall, step.wall);
        match last_wall.zip(step.wall).map(|(last, wall)| Duration::from_nanos(wall.0.abs_diff(last.0))) {
            Some(passed) if self.is_exact && step.elapsed < passed => broken(
                "I57",
                format!("slot {slot} counts only {:?} of {passed:?}, without a fault", step.elapsed),
            ),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::{Incarnation, NodeId};

    /// Judges a slot at 30 ms that counts `millis` since a command of 20 ms.
    fn holds(jump_at: u64, millis: u64) -> bool {
        let at = |millis: u64| Instant::from_nanos(millis * 1_000_000);
        let mut elapsed = ElapsedTime { jumps: vec![at(jump_at)], ..ElapsedTime::default() };
        elapsed.executed(at(20));
        let by = By { at: at(30), node: NodeId(0), incarnation: Incarnation(1) };
        elapsed.judge(by, Slot(1), TimeStep::new(Duration::from_millis(millis), None)).is_ok()
    }

    #[test]
    fn a_jump_excuses_only_the_deadlines_that_span_it() {
        assert_eq!([19, 20, 30, 31].map(|jump_at| holds(jump_at, 11)), [false, true, true, false]);
        assert!(holds(19, 10));
    }
}
