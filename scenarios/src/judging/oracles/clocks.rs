//! I50: in a run with one wrong clock, the group's time stays near the true time. The audit judges the details, but
//! only by what each replica has received.

use super::{By, Verdict, broken};
use crate::sampler::{MILLI, SECOND};
use crate::workload::Workload;
use seedfast_core::WallTime;
use seedfast_core::paxos::control::Control;
use seedfast_sim::{BTreeSet, Fault, Schedule, Target, WALL_EPOCH};

/// The largest drift of a clock that counts as right, in parts per billion.
const MAX_DRIFT: u64 = 500_000_000;

/// The bound of the group's time in one run.
pub(super) struct TimeBound {
    /// What the tolerance between clocks and the delay of their readings may add, in nanoseconds.
    slack: u64,
}

impl TimeBound {
    /// Returns the bound if exactly one clock is wrong, and there is always another voter that reports its own.
    pub(super) fn of(schedule: &Schedule, workload: &Workload) -> Option<Self> {
        let offsets =
            (0..).zip(&schedule.clocks).filter(|(_, clock)| clock.wall_offset.unsigned_abs() > SECOND);
        let mut wrong: BTreeSet<u8> = offsets.map(|(node, _)| node).collect();
        let mut unnamed = 0;
        for timed in &schedule.faults {
            match &timed.fault {
                Fault::Step { target: Target::Node(node), .. } => _ = wrong.insert(*node),
                Fault::Step { target: Target::Focus, .. } => unnamed += 1,
                Fault::Drift { drift, .. } if drift.unsigned_abs() > MAX_DRIFT => return None,
                // A change of the members may leave one voter, and early timers amount to any drift.
                Fault::Control { command, .. } if Control::parse(command.as_bytes()).is_none() => {
                    return None;
                }
                Fault::Deviation { .. } | Fault::Program { .. } => return None,
                _ => {}
            }
        }
        let applies = wrong.len() + unnamed == 1
            && schedule.clocks.iter().all(|clock| clock.drift.unsigned_abs() <= MAX_DRIFT)
            && u64::from(schedule.nodes) > workload.spares + 1
            && workload.version >= 4
            && workload.old_builds_millis == 0;
        applies.then_some(TimeBound { slack: 60 * SECOND + 32 * workload.election_max_millis * MILLI })
    }

    /// Judges the time of a slot that is applied.
    pub(super) fn judge(&self, by: By, time: WallTime) -> Verdict {
        let elapsed = by.at.as_nanos();
        let ahead = u64::try_from(time.0.saturating_sub(WALL_EPOCH)).unwrap_or(0).saturating_sub(elapsed);
        // The right clocks drift and freeze, so they may differ by more than the length of the run so far.
        if ahead > self.slack + 4 * elapsed {
            return broken(
                "I50",
                format!("one wrong clock has moved the group's time {} s ahead", ahead / SECOND),
            );
        }
        Ok(())
    }
}
