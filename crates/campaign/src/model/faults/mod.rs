//! The periods of a run: which faults really struck, and when; and when each node was down, and why.
//!
//! A plan is not enough. A run may end before a fault, and a crash that waits for a write may wait forever.

mod delivery;
pub(crate) mod sentences;
mod stops;
mod tracker;

pub use sentences::FaultWording;
pub(crate) use stops::{NodeStop, StopCause};
pub(super) use tracker::FaultTracker;

use super::records;
use crate::base::duration::approximate;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::trace::{Event, EventKind};
use seedfast_sim::{
    AT_DEADLINE, AwaitedEvent, BTreeMap, DirectedStep, Fault, FaultCategory, FaultDescription, FaultEnding,
    Nanos, ProgramFault, RequestFault, Schedule, Target, fired_strikes, is_overdue_record,
};

/// The faults and the stops of a run.
#[derive(Default)]
pub(crate) struct RunPeriods {
    /// The faults, in the order in which they took effect.
    pub(crate) faults: Vec<InjectedFault>,
    pub(crate) stops: Vec<NodeStop>,
    /// The node and the time of each kill of a program that its kernel reports.
    pub(crate) kills: Vec<(u8, Nanos)>,
}

impl RunPeriods {
    pub(crate) fn of(schedule: &Schedule, trace: &[u8], wording: &FaultWording<'_>) -> Self {
        let mut tracker = FaultTracker::new(schedule, fired_strikes(&mut records(trace)), wording);
        records(trace).for_each(|record| tracker.add_event(&record));
        tracker.finish()
    }
}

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
    pub(crate) shown_at: u64,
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
