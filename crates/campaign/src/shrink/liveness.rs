//! Keeps shrinking from replacing a liveness failure with one that the simpler case has anyway.
//!
//! A correct protocol also stalls with too few nodes, without clients, or without the time to recover, and its judge
//! reports that as the same kind of failure. So some changes are forbidden, and others need a *control run*: the simpler
//! case without its faults, which has to hold.

use super::case::{CALM_NETWORK, Trial, calm_disk};
use super::cast::node_count;
use super::lab::TrialRunner;
use crate::base::user_error::UserError;
use crate::run::execute;
use seedfast_sim::{
    FailureClass, FailureRecord, Fault, Nanos, NoTrace, Plan, RunRequest, Scenario, Schedule, Target, Timed,
    World,
};

/// The changes after which a failure still means the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LivenessGuard {
    /// Something has happened that must not, which is a bug in a cluster of any size.
    Off,
    /// It was reported during the run, perhaps at a deadline. Other sizes and settings need a control run.
    DuringRun,
    /// Something may have failed to happen. The nodes and the time to recover stay, and each change needs a control run.
    Stall,
    /// A stall whose own control run fails, so that those prove nothing. The clients, the settings and the end stay too.
    StallWithoutFaults,
}

impl LivenessGuard {
    /// Chooses the guard for the failure of a case.
    pub(super) fn of(
        scenario: &dyn Scenario,
        case: &Trial,
        failure: &FailureRecord,
        lab: &mut TrialRunner,
    ) -> Result<Self, UserError> {
        let is_event = failure.class == FailureClass::Event;
        let is_witnessed = !failure.operations.is_empty() || (is_event && failure.node.is_some());
        // A cluster of programs refuses the sizes that it does not declare, and has its own deadlines.
        if is_witnessed || scenario.executor().is_some() {
            return Ok(Self::Off);
        }
        let request = RunRequest::whole(case.seed, &case.plan);
        if failure.class != FailureClass::Deadline
            && !execute::run(&mut World::new(), scenario, request, &mut NoTrace)?.is_judged_at_end
        {
            return Ok(Self::DuringRun);
        }
        Ok(if holds(without_faults(case), lab)? { Self::Stall } else { Self::StallWithoutFaults })
    }

    /// Whether `simpler` is worth a run.
    pub(super) fn permits(self, present: &Plan, simpler: &Plan) -> bool {
        let (before, after) = (&present.schedule, &simpler.schedule);
        let can_recover = || node_count(simpler) == node_count(present) && keeps_recovery(before, after);
        match self {
            Self::Off | Self::DuringRun => true,
            Self::Stall => can_recover(),
            Self::StallWithoutFaults => {
                can_recover()
                    && after.clients == before.clients
                    && after.end >= before.end
                    && simpler.workload == present.workload
            }
        }
    }

    /// Whether `simpler`, which has failed, passes its control run or needs none.
    pub(super) fn confirms(
        self,
        present: &Trial,
        simpler: &Trial,
        lab: &mut TrialRunner,
    ) -> Result<bool, UserError> {
        match self {
            Self::Stall => holds(without_faults(simpler), lab),
            Self::DuringRun if size(&present.plan) != size(&simpler.plan) => holds(calm(simpler), lab),
            Self::DuringRun if present.plan.workload != simpler.plan.workload => {
                Ok(holds(calm(simpler), lab)? || fails(calm(present), lab)?)
            }
            _ => Ok(true),
        }
    }
}

pub(super) fn size(plan: &Plan) -> (u8, u8) {
    (node_count(plan), plan.schedule.clients)
}

fn fails(control: Trial, lab: &mut TrialRunner) -> Result<bool, UserError> {
    Ok(lab.first(&mut std::iter::once(control), &mut |_| ())?.is_some())
}

/// A control run for which no time is left neither fails nor holds.
fn holds(control: Trial, lab: &mut TrialRunner) -> Result<bool, UserError> {
    Ok(!fails(control, lab)? && !lab.is_late)
}

/// Returns a control run that tests only the size and the settings. Lost messages alone expose many bugs.
fn calm(case: &Trial) -> Trial {
    let mut control = without_faults(case);
    control.plan.schedule.network = CALM_NETWORK;
    control.plan.schedule.disk = calm_disk();
    control
}

/// The heal stays, because judges measure from it. So does a permanent impairment, which a smaller cluster may not tolerate.
fn without_faults(case: &Trial) -> Trial {
    let mut control = case.clone();
    let faults = &mut control.plan.schedule.faults;
    faults.retain(|timed| matches!(timed.fault, Fault::Heal | Fault::Impair { lasts: None, .. }));
    control
}

/// Whether `after` leaves as much time after its faults as `before`.
fn keeps_recovery(before: &Schedule, after: &Schedule) -> bool {
    let since_heal = |schedule: &Schedule| {
        let heal = schedule.faults.iter().find(|timed| timed.fault == Fault::Heal)?;
        schedule.end.checked_sub(heal.at)
    };
    if since_heal(before).is_some() {
        return since_heal(after) >= since_heal(before);
    }
    let (permanent_before, quiet_before) = recovery_without_heal(before);
    let (permanent_after, quiet_after) = recovery_without_heal(after);
    permanent_after <= permanent_before && quiet_after >= quiet_before
}

/// Returns the number of faults that outlast the run, and the time after the last of the others.
fn recovery_without_heal(schedule: &Schedule) -> (usize, Nanos) {
    let ends =
        schedule.faults.iter().filter_map(|timed| end_of(timed, schedule)).filter(|end| *end < schedule.end);
    (schedule.faults.len() - ends.clone().count(), schedule.end - ends.max().unwrap_or(0))
}

fn end_of(timed: &Timed, schedule: &Schedule) -> Option<Nanos> {
    let fault = &timed.fault;
    if !fault.is_plain() {
        return Some(timed.at);
    }
    let lasts = match *fault {
        Fault::Crash { target, restart_after, .. } | Fault::LoseDevices { target, restart_after } => {
            restart_after.or_else(|| {
                schedule.faults.iter().find_map(|later| match later.fault {
                    Fault::Restart { node } if target == Target::Node(node) => later.at.checked_sub(timed.at),
                    _ => None,
                })
            })?
        }
        Fault::Partition { lasts, .. } | Fault::Impair { lasts, .. } | Fault::Unreadable { lasts, .. } => {
            lasts?
        }
        _ => fault.lasts().unwrap_or(0),
    };
    timed.at.checked_add(lasts)
}
