//! Reads from a trace which faults really struck, and when.
//!
//! A plan is not enough. A run may end before a fault, and a crash that waits for a write may wait forever.

mod delivery;
mod lasting;
mod ranking;
mod sentences;
mod settings;
mod stops;
mod tracker;

pub(crate) use lasting::{clock_corrections, wrong_clocks};
pub use ranking::FailureClue;
pub(crate) use ranking::{is_same_kind, most_relevant};
pub use sentences::FaultWording;
pub(crate) use sentences::{of_disk, of_network, share};
pub(crate) use settings::{is_fault_setting, of_setting};
pub(crate) use stops::StopCause;
pub(crate) use tracker::FaultTracker;

use crate::base::duration::approximate;
use crate::run::events;
use seedfast_sim::explanation::{ActionKind, Explanation};
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::trace::{Event, EventKind};
use seedfast_sim::{
    AT_DEADLINE, AwaitedEvent, BTreeMap, DirectedStep, Fault, FaultCategory, FaultDescription, FaultEnding,
    Nanos, ProgramFault, RequestFault, Scenario, Schedule, Target, Timed, fired_strikes, is_overdue_record,
};
use std::collections::HashMap;

/// How a fault acts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultCourse {
    /// A node is down from then on.
    Crash,
    /// It ends all others.
    Heal,
    /// It lasts until its end, or until the next partition.
    Partition,
    /// It outlasts the heal.
    Impairment,
    Other,
}

/// A fault that a run has injected.
#[derive(Clone)]
pub(crate) struct InjectedFault {
    /// Its index in the schedule, or beyond it if a trigger has fired it.
    pub(crate) index: usize,
    /// Its number in the trace. A fault at a request has none.
    pub(crate) number: Option<u32>,
    /// The index of its record in the trace.
    pub(crate) event: u64,
    /// What it does. For a strike that consists of one fault, it is that fault.
    pub(crate) what: Fault,
    /// The node, unless it has no single one.
    pub(crate) target: Option<u8>,
    /// The time of its record.
    pub(crate) recorded: Nanos,
    /// The index of the event at which a story shows it: its record, or the turn in which a kernel injected it.
    shown_at: u64,
    /// When it took effect, which may be after its record.
    pub(crate) at: Nanos,
    /// When it ended, which may be after the run. It equals `at` for a fault without a duration.
    pub(crate) end: Nanos,
    /// Whether it took effect, and does not still wait for a write or the like.
    pub(crate) has_effect: bool,
    pub(crate) course: FaultCourse,
    pub(crate) sentence: String,
}

impl InjectedFault {
    /// Returns its planned length, if it is a long outage.
    pub(crate) fn long_outage(&self, schedule: &Schedule) -> Option<Nanos> {
        schedule.faults.get(self.index)?.fault.strike().filter(|strike| strike.delays_heal)?.lasts()
    }

    /// Whether it gives its node an empty disk.
    pub(crate) fn is_wipe(&self) -> bool {
        matches!(self.what, Fault::LoseDevices { .. })
            || matches!(self.what.effect(), Some(StrikeEffect::Wipe { .. }))
    }

    /// Returns the faults that it consists of, each with the node that it strikes.
    pub(crate) fn parts(&self) -> Vec<(u8, Fault)> {
        let parts = self.what.effect().map_or_else(|| vec![self.what.clone()], StrikeEffect::parts);
        let with_node = |part: Fault| match part.target() {
            Some(Target::Node(node)) => (node, part),
            _ => (self.target.unwrap_or_default(), part),
        };
        parts.into_iter().map(with_node).collect()
    }

    /// Describes its record, which has the time `recorded`.
    pub(crate) fn label(&self, recorded: Nanos) -> String {
        match self.at.saturating_sub(recorded) {
            _ if !self.has_effect => format!("armed without effect: {}", self.sentence),
            0 => self.sentence.clone(),
            delay => format!("in {}: {}", approximate(delay), self.sentence),
        }
    }
}

fn course_of(fault: &Fault) -> FaultCourse {
    let FaultDescription { awaits, category, ending, .. } = FaultDescription::of(fault);
    if let Some(AwaitedEvent::Down | AwaitedEvent::Kill | AwaitedEvent::PowerLossInCall) = awaits {
        return FaultCourse::Crash;
    }
    match category {
        FaultCategory::Heal => FaultCourse::Heal,
        FaultCategory::Disturbance | FaultCategory::Byzantine | FaultCategory::Operator => match ending {
            FaultEnding::Heal => FaultCourse::Other,
            FaultEnding::NextPartition => FaultCourse::Partition,
            FaultEnding::Never => FaultCourse::Impairment,
        },
    }
}

/// Returns the fault that an event injects, if any. `planned` has the world's faults with their indices in the schedule.
fn begun(
    event: &Event<'_>,
    planned: &BTreeMap<u32, (usize, Fault)>,
    wording: &FaultWording<'_>,
) -> Option<InjectedFault> {
    let EventKind::Fault { number, target, text, .. } = event.what else { return None };
    let (index, mut what) = planned.get(&number)?.clone();
    if let (Fault::Strike(strike), Some(node)) = (&what, target) {
        what = Fault::Strike(strike.clone().aimed_at(node));
    }
    let is_overdue = is_overdue_record(text);
    if is_overdue && let Fault::Strike(strike) = &mut what {
        strike.moment = None;
    }
    let sentence = wording.sentence(&what, target) + if is_overdue { AT_DEADLINE } else { "" };
    if let Fault::Strike(strike) = &what
        && let [only] = &strike.effect.parts()[..]
    {
        what = only.clone();
    }
    let course = course_of(&what);
    let lasts = match &what {
        // It only marks the end of an exploration's window.
        Fault::Program { fault: ProgramFault::LastCrashPoint, .. } => return None,
        Fault::Strike(strike) => strike.lasts(),
        fault => fault.lasts(),
    };
    let is_endless =
        matches!(course, FaultCourse::Partition | FaultCourse::Impairment) || is_directed_cut(&what);
    let at = event.at.as_nanos();
    let end = at.saturating_add(lasts.unwrap_or(if is_endless { Nanos::MAX } else { 0 }));
    let has_effect = FaultDescription::of(&what).awaits.is_none();
    Some(InjectedFault {
        index,
        number: Some(number),
        event: event.index,
        recorded: at,
        shown_at: event.index,
        what,
        target,
        at,
        end,
        has_effect,
        course,
        sentence,
    })
}

/// Returns the fault at a request that a kernel reports by its index among those of the schedule, in an event of a turn.
fn at_request(
    ordinal: usize,
    event: &Event<'_>,
    turn: u64,
    schedule: &Schedule,
    wording: &FaultWording<'_>,
) -> Option<InjectedFault> {
    let mut deviations =
        schedule.faults.iter().enumerate().filter_map(|(index, timed)| match timed.fault.program()? {
            ProgramFault::Request(deviation) => Some((index, deviation)),
            _ => None,
        });
    let (index, deviation) = deviations.nth(ordinal)?;
    let at = event.at.as_nanos();
    let (target, lasts, course) = match deviation.fault {
        RequestFault::CallerKilled => (deviation.place.caller, 0, FaultCourse::Crash),
        RequestFault::ServerKilled => (deviation.place.server, 0, FaultCourse::Crash),
        RequestFault::HeldReply(hold) => (deviation.place.server, hold, FaultCourse::Impairment),
        _ => (deviation.place.server, 0, FaultCourse::Other),
    };
    let what = schedule.faults[index].fault.clone();
    Some(InjectedFault {
        index,
        number: None,
        event: event.index,
        sentence: wording.sentence(&what, Some(target)),
        what,
        target: Some(target),
        recorded: at,
        shown_at: turn,
        at,
        end: at.saturating_add(lasts),
        has_effect: true,
        course,
    })
}

fn is_directed_cut(fault: &Fault) -> bool {
    matches!(fault.effect(), Some(StrikeEffect::Directed(DirectedStep::Cut { .. })))
}

/// Returns the faults of a run, in the order in which they took effect.
pub(crate) fn injected(schedule: &Schedule, trace: &[u8], wording: &FaultWording<'_>) -> Vec<InjectedFault> {
    injected_with_stops(schedule, trace, wording).0
}

/// Also returns the cause of each stop of a node, after the index of its event.
pub(crate) fn injected_with_stops(
    schedule: &Schedule,
    trace: &[u8],
    wording: &FaultWording<'_>,
) -> (Vec<InjectedFault>, Vec<(u64, StopCause)>) {
    let mut tracker = FaultTracker::new(schedule, fired_strikes(&mut events::read(trace)), wording);
    events::read(trace).for_each(|event| tracker.add_event(&event));
    tracker.finish()
}

/// Returns the labels of the faults of programs, by the indices of their events. The author of a protocol needs the
/// trace's own text, with its devices and turns.
pub(crate) fn labels(scenario: &dyn Scenario, schedule: &Schedule, trace: &[u8]) -> HashMap<u64, String> {
    if scenario.executor().is_none() {
        return HashMap::new();
    }
    let all = injected(schedule, trace, &FaultWording::new(scenario, schedule));
    all.iter().map(|fault| (fault.event, fault.label(fault.recorded))).collect()
}

/// Whether a plan places a fault in the code and not in time, as it does a thread switch. No trace records those.
pub(crate) fn is_placed(scenario: &dyn Scenario, timed: &Timed) -> bool {
    scenario.executor().is_some() && timed.fault.is_placed()
}

/// Gives the actions of those `faults` that took effect their wording, and hides all others by an empty text.
pub(crate) fn reword(explanation: &mut Explanation, faults: &[InjectedFault]) {
    for action in explanation.actions.iter_mut().filter(|action| action.kind == ActionKind::Fault) {
        let fault = faults.iter().find(|fault| fault.shown_at == action.event && fault.has_effect);
        action.text = fault.map(|fault| fault.label(action.at)).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::rerun::Subject;
    use seedfast_scenarios::toy::TOY;
    use seedfast_sim::{Cut, Target, World};

    #[test]
    fn a_command_of_a_protocol_is_never_placed() {
        assert!(!is_placed(&TOY, &ProgramFault::OfferCrashPoints.timed(0, 0)));
    }

    #[test]
    fn a_crash_that_never_finds_its_write_has_not_struck() {
        let fault = Fault::Crash {
            target: Target::Node(1),
            loss: seedfast_sim::Loss::Power,
            cut: Cut::AfterWrite,
            restart_after: Some(2_000_000),
        };
        let mut plan = TOY.plan(1);
        // A node writes only its vote, early in the run.
        plan.schedule.faults = [1, 200_000_000].map(|at| Timed::new(at, fault.clone())).into();
        let (_, trace) = Subject { scenario: &TOY, seed: 1, plan: &plan }.record(&mut World::new()).unwrap();
        let found = injected(&plan.schedule, &trace, &FaultWording::new(&TOY, &plan.schedule));
        let [only, idle] = &found[..] else { panic!("{} faults", found.len()) };
        assert_eq!(only.sentence, "n1 loses power with a write in flight; the node is back after 2 ms");
        assert_eq!(idle.label(idle.at), "armed without effect: n1 loses power with a write in flight");
        assert!(only.at > 1 && only.end == only.at + 2_000_000);
    }
}
