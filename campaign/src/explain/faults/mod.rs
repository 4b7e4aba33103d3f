//! Reads from a trace which faults really struck, and when.
//!
//! A plan is not enough. A run may end before a fault, and a crash that waits for a write may wait forever.

mod lasting;
mod sentences;

pub(crate) use lasting::wrong_clocks;
pub(crate) use sentences::EndpointNames;

use crate::base::duration::approximate;
use crate::run::events;
use seedfast_sim::deviation::Deviation;
use seedfast_sim::sorting::CollectTree;
use seedfast_sim::strike::{FileFault, PlannedStrike, StrikeEffect};
use seedfast_sim::trace::{Actor, Event, EventKind, TurnCause};
use seedfast_sim::{Fault, Loss, Nanos, Schedule, Timed};
use std::collections::BTreeMap;

/// The command by which an exploration of programs marks the end of its window. It does nothing by itself.
const LAST_CRASH_POINT: &str = "last crash point";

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

/// A fault that struck.
#[derive(Clone)]
pub(crate) struct StruckFault {
    /// The index of its record in the trace.
    pub(crate) event: u64,
    pub(crate) at: Nanos,
    /// When it ended, which may be after the run. It equals `at` for a fault without a duration.
    pub(crate) end: Nanos,
    pub(crate) course: FaultCourse,
    pub(crate) sentence: String,
    /// The node whose wall clock it steps, and by how many nanoseconds.
    step: Option<(u8, i64)>,
}

/// The event of a node with which an armed fault strikes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AwaitedEvent {
    Down,
    DiskError,
    FailedFileSync,
    FileDamage,
    Kill,
    PowerLossInCall,
}

impl AwaitedEvent {
    fn by(fault: &Fault) -> Option<Self> {
        match fault {
            Fault::Crash { .. } | Fault::LoseDevices { .. } => Some(Self::Down),
            Fault::FailSync { .. } | Fault::FailWrite { .. } => Some(Self::DiskError),
            _ if matches!(Deviation::of(fault), Some(Deviation::Crash { .. })) => Some(Self::Down),
            Fault::Control { command, .. } => Some(match sentences::aimed_loss(command)? {
                Loss::Process => Self::Kill,
                Loss::Power => Self::PowerLossInCall,
            }),
            _ => None,
        }
    }

    fn of(event: &Event<'_>) -> Option<Self> {
        match event.what {
            // A node that is down already can still lose its caches.
            EventKind::Down { .. } | EventKind::Image { .. } => Some(Self::Down),
            EventKind::Turn { reason: TurnCause::Completed { result, .. }, .. } => {
                ["device failed", "unknown"].contains(&result).then_some(Self::DiskError)
            }
            EventKind::Observe { bytes: b"[seedfast] killed by SIGKILL", .. } => Some(Self::Kill),
            EventKind::Observe { bytes: b"[seedfast] killed by a power loss", .. } => {
                Some(Self::PowerLossInCall)
            }
            EventKind::Observe { bytes, .. } => {
                let what = bytes.strip_prefix(b"[seedfast] the disk ")?;
                Some(if what.starts_with(b"rejected") { Self::FailedFileSync } else { Self::FileDamage })
            }
            _ => None,
        }
    }
}

fn begun(fault: &Fault, event: &Event<'_>, sentence: String) -> StruckFault {
    let (course, usual) = match fault {
        Fault::Heal => (FaultCourse::Heal, 0),
        Fault::Partition { .. } => (FaultCourse::Partition, Nanos::MAX),
        Fault::Impair { .. } => (FaultCourse::Impairment, Nanos::MAX),
        _ => (FaultCourse::Other, 0),
    };
    let step = match (fault, &event.what) {
        (Fault::Step { by, .. }, EventKind::Fault { target, .. }) => target.map(|node| (node, *by)),
        _ => None,
    };
    StruckFault { step, ..lasting(event, fault.lasts().unwrap_or(usual), course, sentence) }
}

fn begun_strike(
    strike: &PlannedStrike,
    event: &Event<'_>,
    names: &EndpointNames,
) -> (StruckFault, Option<AwaitedEvent>) {
    let sentence = names.of_strike(strike);
    let course = match &strike.effect {
        StrikeEffect::Faults(faults) if faults.len() == 1 => {
            return (begun(&faults[0], event, sentence), AwaitedEvent::by(&faults[0]));
        }
        StrikeEffect::Quiet { .. } => FaultCourse::Heal,
        // It strikes only a program that runs.
        StrikeEffect::Kill { lasts } => {
            return (lasting(event, *lasts, FaultCourse::Crash, sentence), Some(AwaitedEvent::Kill));
        }
        StrikeEffect::File { fault, .. } => {
            let awaited = match fault {
                FileFault::FailedSync(_) => AwaitedEvent::FailedFileSync,
                _ => AwaitedEvent::FileDamage,
            };
            return (lasting(event, 0, FaultCourse::Other, sentence), Some(awaited));
        }
        _ => FaultCourse::Other,
    };
    (lasting(event, strike.lasts().unwrap_or_default(), course, sentence), None)
}

fn lasting(event: &Event<'_>, lasts: Nanos, course: FaultCourse, sentence: String) -> StruckFault {
    let at = event.at.as_nanos();
    StruckFault { event: event.index, at, end: at.saturating_add(lasts), course, sentence, step: None }
}

/// Ends the faults that `next` heals or replaces.
fn supersede(earlier: &mut [StruckFault], next: &StruckFault) {
    for fault in earlier.iter_mut().filter(|fault| fault.end > next.at) {
        if let (FaultCourse::Partition, FaultCourse::Partition | FaultCourse::Heal)
        | (FaultCourse::Other, FaultCourse::Heal) = (fault.course, next.course)
        {
            fault.end = next.at;
        }
    }
}

/// Returns the faults that struck in a run, in their order.
pub(crate) fn struck(schedule: &Schedule, trace: &[u8], names: &EndpointNames) -> Vec<StruckFault> {
    // An executor may take faults out of the plan, so the numbers in the trace are not always those of the plan.
    let planned = schedule.faults.iter().map(|timed| (timed.fault.to_string(), &timed.fault)).collect_map();
    let strikes = Vec::from_iter(schedule.faults.iter().filter_map(|timed| PlannedStrike::of(&timed.fault)));
    let mut all: Vec<StruckFault> = Vec::new();
    let mut armed = BTreeMap::new();
    let mut down = Vec::new();
    for event in events::read(trace) {
        let at = event.at.as_nanos();
        if let EventKind::Fault { target, text, .. } = event.what
            && !text.contains(LAST_CRASH_POINT)
        {
            let node = target.unwrap_or_default();
            let mut aimed = strikes.iter().map(|strike| strike.clone().aimed_at(node));
            let strike = aimed.find(|strike| strike.sentence(&[], &Fault::to_string) == text);
            let (next, awaited) = match (strike, planned.get(text)) {
                (Some(strike), _) => begun_strike(&strike, &event, names),
                (None, Some(fault)) => {
                    (begun(fault, &event, names.sentence(fault, node)), AwaitedEvent::by(fault))
                }
                (None, None) => (lasting(&event, 0, FaultCourse::Other, text.to_owned()), None),
            };
            supersede(&mut all, &next);
            if next.course == FaultCourse::Heal {
                armed.clear();
            }
            match awaited {
                Some(awaited) => _ = armed.insert((node, awaited), next),
                None => all.push(next),
            }
        }
        let Actor::Node(node) = event.who else { continue };
        if let Some(awaited) = AwaitedEvent::of(&event)
            && let Some(fault) = armed.remove(&(node, awaited))
        {
            let course = match awaited {
                AwaitedEvent::DiskError | AwaitedEvent::FailedFileSync | AwaitedEvent::FileDamage => {
                    FaultCourse::Other
                }
                _ => FaultCourse::Crash,
            };
            let end = if awaited == AwaitedEvent::Down {
                Nanos::MAX
            } else {
                at.saturating_add(fault.end - fault.at)
            };
            down.extend((awaited == AwaitedEvent::Down).then_some((node, all.len())));
            all.push(StruckFault { at, end, course, ..fault });
        }
        if let EventKind::Turn { reason: TurnCause::Start { .. }, .. } = event.what {
            for (_, index) in down.extract_if(.., |(crashed, _)| *crashed == node) {
                let fault = &mut all[index];
                fault.end = at;
                if at > fault.at {
                    fault.sentence += &format!("; the node is back after {}", approximate(at - fault.at));
                }
            }
        }
    }
    all
}

/// Returns the faults that a plan places in the code and not in time, such as thread switches. No trace records them.
pub(crate) fn placed(schedule: &Schedule) -> impl Iterator<Item = &str> {
    schedule.faults.iter().filter_map(placed_description)
}

/// Returns the description of a fault, if it is one of these.
pub(crate) fn placed_description(timed: &Timed) -> Option<&str> {
    let Timed { at: 0, fault: Fault::Control { command, .. } } = timed else { return None };
    command.split_once(" # ").map(|(_, description)| description)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::rerun::Subject;
    use seedfast_scenarios::toy::TOY;
    use seedfast_sim::{Cut, Scenario, Target, World};

    #[test]
    fn a_crash_that_never_finds_its_write_has_not_struck() {
        let fault = Fault::Crash {
            target: Target::Node(1),
            loss: Loss::Power,
            cut: Cut::AfterWrite,
            restart_after: Some(2_000_000),
        };
        let mut plan = TOY.plan(1);
        // A node writes only its vote, early in the run.
        plan.schedule.faults = [1, 200_000_000].map(|at| Timed { at, fault: fault.clone() }).into();
        let (_, trace) = Subject { scenario: &TOY, seed: 1, plan: &plan }.record(&mut World::new()).unwrap();
        let found = struck(&plan.schedule, &trace, &EndpointNames::new(Vec::new(), &plan.schedule));
        let [only] = &found[..] else { panic!("{} faults", found.len()) };
        assert_eq!(only.sentence, "n1 loses power with a write in flight; the node is back after 2 ms");
        assert!(only.at > 1 && only.end == only.at + 2_000_000);
    }
}
