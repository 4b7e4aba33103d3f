//! The faults that a seed or a bundle brings into a game, at the times at which they strike in its run.
//!
//! The time of an entry is not enough: a crash may wait for a write, and a strike for an event or a role. A preemption
//! and a crash point have a place in the code instead of a time.

use super::conditions::{self, Repairs};
use super::outages::OutageKind;
use super::run::PlayedRun;
use crate::base::duration::approximate;
use crate::model::faults::{FaultCourse, FaultWording, InjectedFault, RunPeriods};
use seedfast_sim::strike::{OperatorAction, StrikeEffect};
use seedfast_sim::{
    DirectedStep, Fault, FaultCategory, FaultDescription, Nanos, OperatorVerb, ProgramFault, SwitchTrigger,
    Target,
};
use serde::Serialize;

/// An entry of a schedule that strikes in its run, or a standing condition.
#[derive(Serialize)]
pub(super) struct StruckEntry {
    /// Its index in the schedule. A condition has none.
    #[serde(skip)]
    pub(super) index: Option<usize>,
    pub(super) at: Nanos,
    /// When it ends, if it lasts and can be ended earlier. A fault without an end has that of the run.
    pub(super) until: Option<Nanos>,
    /// The time from which its duration counts.
    #[serde(skip)]
    pub(super) began: Nanos,
    #[serde(skip)]
    pub(super) repairs: Repairs,
    text: String,
}

/// Whether a player can cancel an entry. Heals and starts only repair, and tests and requests are the scenario's workload.
pub(super) fn is_cancellable(fault: &Fault) -> bool {
    let is_kept = match fault.effect() {
        Some(StrikeEffect::Action { action, .. }) => {
            matches!(action, OperatorAction::Start | OperatorAction::Test(_))
        }
        Some(StrikeEffect::Operator(step)) => step.does == OperatorVerb::SwitchOn,
        Some(StrikeEffect::Directed(step)) => matches!(step, DirectedStep::Request { .. }),
        _ => {
            matches!(fault, Fault::Restart { .. })
                || matches!(
                    fault.program(),
                    Some(ProgramFault::OfferCrashPoints | ProgramFault::LastCrashPoint)
                )
        }
    };
    !is_kept && FaultDescription::of(fault).category != FaultCategory::Heal
}

/// Whether an entry disturbs a run. What an operator does belongs to the scenario.
pub(super) fn is_disturbance(fault: &Fault) -> bool {
    is_cancellable(fault)
        && !matches!(fault, Fault::Control { .. })
        && FaultDescription::of(fault).category != FaultCategory::Operator
}

/// Lets a fault last at most this long. One that has no duration stays as it is.
pub(super) fn shorten(fault: &mut Fault, most: Nanos) {
    let limit = |lasts: &mut Option<Nanos>| *lasts = Some(lasts.map_or(most, |lasts| lasts.min(most)));
    match fault {
        Fault::Partition { lasts, .. } | Fault::Impair { lasts, .. } => limit(lasts),
        Fault::Strike(strike) => match &mut strike.effect {
            StrikeEffect::Faults(parts) => parts.iter_mut().for_each(|part| shorten(part, most)),
            StrikeEffect::Lie(rule) => limit(&mut rule.lasts),
            effect => effect.durations_mut().into_iter().for_each(|lasts| *lasts = most.min(*lasts)),
        },
        plain => plain.lasts_mut().into_iter().for_each(|lasts| *lasts = most.min(*lasts)),
    }
}

/// Returns the entries that strike before the game is over, in the order of time.
pub(super) fn struck(run: &PlayedRun, wording: &FaultWording<'_>) -> Vec<StruckEntry> {
    let schedule = &run.plan.schedule;
    let RunPeriods { faults: injected, kills, .. } = RunPeriods::of(schedule, &run.trace, wording);
    let placed = placed_times(run, &injected, kills);
    // The sentence of a fault without a duration would otherwise not show that it was cancelled.
    let with_end = |text: String, at: Nanos, end: Option<Nanos>| match end {
        Some(end) if end < run.end() => format!("{text}; ended after {}", approximate(end - at)),
        _ => text,
    };
    let of_injected = |mut fault: InjectedFault| {
        let planned = &schedule.faults.get(fault.index)?.fault;
        let is_down = |node| run.outages_at(fault.at).any(|outage| outage.kind == OutageKind::Down { node });
        // Such a crash stops nothing, but its restart may end the earlier outage.
        if !fault.has_effect && matches!(fault.what, Fault::Crash { .. }) && fault.target.is_some_and(is_down)
        {
            fault.has_effect = true;
            fault.sentence += " (it is down already)";
        }
        let mut shortened = planned.clone();
        shorten(&mut shortened, 0);
        let lasts = fault.end > fault.at && fault.course != FaultCourse::Crash && shortened != *planned;
        let repairs = Repairs::of_injected(&fault);
        let repaired = repairs.end(fault.at, &injected);
        let until = lasts.then_some(fault.end).max(repaired);
        fault.has_effect.then(|| StruckEntry {
            index: Some(fault.index),
            at: fault.at,
            until: until.map(|until| until.min(run.end())),
            began: fault.recorded,
            repairs,
            text: with_end(fault.sentence, fault.at, repaired),
        })
    };
    let of_condition = |(text, repairs): (String, Repairs)| {
        let repaired = repairs.end(0, &injected);
        let until = repaired.map(|until| until.min(run.end()));
        let sequel = if repairs.is_undone(&injected) { ", but is back when the faults end" } else { "" };
        let text = with_end(text, 0, repaired) + sequel;
        StruckEntry { index: None, at: 0, until, began: 0, repairs, text }
    };
    let mut all: Vec<_> = conditions::of(&run.plan, wording).into_iter().map(of_condition).collect();
    all.extend(injected.iter().cloned().filter_map(of_injected));
    for (index, at) in placed {
        let text = wording.of_planned(&schedule.faults[index].fault);
        let place = all.partition_point(|entry| entry.at <= at);
        all.insert(
            place,
            StruckEntry { index: Some(index), at, until: None, began: at, repairs: Repairs::default(), text },
        );
    }
    all.retain(|entry| entry.at <= run.end());
    all
}

/// Returns the times of the preemptions and crash points that the run reaches, after their indices in the schedule. They
/// have no records of their own, so a crash point gets the next kill of its node that no other fault explains.
fn placed_times(
    run: &PlayedRun,
    injected: &[InjectedFault],
    mut kills: Vec<(u8, Nanos)>,
) -> Vec<(usize, Nanos)> {
    kills.retain(|(node, at)| !injected.iter().any(|fault| (fault.target, fault.at) == (Some(*node), *at)));
    let mut time_of = |fault: &Fault| {
        let Some(Target::Node(node)) = fault.target() else { return None };
        match fault.program()? {
            ProgramFault::CrashAtPoint { .. } => {
                kills.extract_if(.., |(killed, _)| *killed == node).next().map(|(_, at)| at)
            }
            ProgramFault::Preemption { switch, .. } => {
                run.preemptions.get(&SwitchTrigger { node, ..switch.trigger }).copied()
            }
            _ => None,
        }
    };
    let entries = run.plan.schedule.faults.iter().enumerate();
    entries.filter_map(|(index, timed)| Some((index, time_of(&timed.fault)?))).collect()
}
