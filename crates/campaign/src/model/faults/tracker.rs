//! Follows the faults of a run through its events: when each takes effect, and when it ends.

use super::delivery::FaultDelivery;
use super::stops::StopCauses;
use super::{
    FaultCourse, FaultWording, InjectedFault, NodeStop, RunPeriods, StopCause, at_request, begun,
    is_directed_cut,
};
use crate::base::duration::approximate;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::trace::{Actor, Event, EventKind, TurnCause};
use seedfast_sim::{
    AwaitedEvent, BTreeMap, DirectedStep, Fault, FaultDescription, KernelNotice, KillCause, Nanos, Schedule,
    Timed, with_reasons,
};

pub(crate) struct FaultTracker<'a> {
    schedule: &'a Schedule,
    wording: &'a FaultWording<'a>,
    planned: BTreeMap<u32, (usize, Fault)>,
    causes: StopCauses,
    periods: RunPeriods,
    /// The faults that wait for an event of a node, by their indices among all faults.
    armed: BTreeMap<(u8, AwaitedEvent), usize>,
    /// The nodes that have not restarted yet, each with the index of its crash.
    down: Vec<(u8, usize)>,
    deliveries: BTreeMap<u8, FaultDelivery>,
    /// The index of the latest turn.
    turn: u64,
}

impl<'a> FaultTracker<'a> {
    /// Begins a run whose triggers will fire the strikes `fired`.
    pub(crate) fn new(
        schedule: &'a Schedule,
        fired: Vec<(u32, Timed)>,
        wording: &'a FaultWording<'a>,
    ) -> Self {
        FaultTracker {
            schedule,
            wording,
            planned: by_number(schedule, fired),
            causes: StopCauses::default(),
            periods: RunPeriods::default(),
            armed: BTreeMap::new(),
            down: Vec::new(),
            deliveries: BTreeMap::new(),
            turn: 0,
        }
    }

    pub(crate) fn add_event(&mut self, event: &Event<'_>) {
        let FaultTracker { schedule, wording, planned, causes, periods, armed, down, deliveries, turn } =
            self;
        let RunPeriods { faults: all, stops, kills } = periods;
        let at = event.at.as_nanos();
        if let Some(mut next) = begun(event, planned, wording) {
            supersede(all, &next);
            if next.course == FaultCourse::Heal {
                armed.clear();
                for fault in all.iter_mut() {
                    if fault.long_outage(schedule).is_some_and(|lasts| at - fault.recorded < lasts) {
                        fault.sentence += &format!("; ended after {}", approximate(at - fault.recorded));
                        fault.end = at;
                    }
                }
            }
            if let Some(awaited) = next.target.zip(FaultDescription::of(&next.what).awaits) {
                armed.insert(awaited, all.len());
            }
            if let Some(node) = next.target {
                deliveries.entry(node).or_default().inject(all.len(), &mut next);
            }
            causes.inject(&next);
            all.push(next);
        }
        let Actor::Node(node) = event.who else { return };
        deliveries.entry(node).or_default().follow(node, &event.what, at, all);
        if let Some(cause) = causes.follow(node, &event.what) {
            stops.push(NodeStop { node, cause, event: event.index, at, until: None });
            // A crash that still waits for its turn ends with the process, and has not caused this stop.
            let is_other = |index: &usize| match cause {
                StopCause::Kill | StopCause::PowerLoss => all[*index].is_wipe(),
                _ => all[*index].stopped_nodes() != [(node, cause)],
            };
            if armed.get(&(node, AwaitedEvent::Down)).is_some_and(is_other) {
                armed.remove(&(node, AwaitedEvent::Down));
            }
        }
        let mut notice = None;
        match event.what {
            EventKind::Turn { .. } => *turn = event.index,
            EventKind::Observe { bytes, .. } => notice = KernelNotice::of_bytes(bytes),
            _ => {}
        }
        if let Some(KernelNotice::RequestFault(ordinal)) = notice {
            all.extend(at_request(ordinal, event, *turn, schedule, wording));
        }
        let awaited = as_awaited(event);
        if let Some(AwaitedEvent::Kill | AwaitedEvent::PowerLossInCall) = awaited {
            kills.push((node, at));
        }
        if let Some(awaited) = awaited
            && let Some(index) = armed.remove(&(node, awaited))
        {
            let fault = &mut all[index];
            if notice.is_some_and(KernelNotice::is_injection) {
                fault.shown_at = *turn;
            }
            if let (Some(KernelNotice::ConnectionReset(sentence)), Fault::Strike(strike)) =
                (notice, &fault.what)
            {
                fault.sentence = with_reasons(sentence.to_owned(), strike, wording.of(node), approximate);
            }
            // Threads are slow for a time that counts from the record.
            fault.end = if awaited == AwaitedEvent::Stall {
                fault.end.max(at)
            } else {
                fault.end.saturating_add(at - fault.at)
            };
            fault.at = at;
            fault.has_effect = true;
            if awaited == AwaitedEvent::Down {
                fault.end = Nanos::MAX;
                down.push((node, index));
            }
        }
        if let EventKind::Turn { reason: TurnCause::Start { .. }, .. } = event.what {
            let own = stops.iter_mut().rev().filter(|stop| stop.node == node);
            own.take_while(|stop| stop.until.is_none()).for_each(|stop| stop.until = Some(at));
            for (_, index) in down.extract_if(.., |(crashed, _)| *crashed == node) {
                let fault = &mut all[index];
                fault.end = at;
                if at > fault.at {
                    fault.sentence += &format!("; the node is back after {}", approximate(at - fault.at));
                }
            }
            for wipe in all.iter_mut().filter(|fault| fault.target == Some(node) && fault.is_wipe()) {
                wipe.end = wipe.end.min(at);
            }
        }
    }

    pub(crate) fn finish(mut self) -> RunPeriods {
        self.periods.faults.shared_sort_by_key(|fault| (fault.at, fault.event));
        self.periods
    }
}

/// Returns what an event is to the faults that await one.
fn as_awaited(event: &Event<'_>) -> Option<AwaitedEvent> {
    match event.what {
        // A node that is down already can still lose its caches.
        EventKind::Down { .. } | EventKind::Image { .. } => Some(AwaitedEvent::Down),
        EventKind::Turn { reason: TurnCause::Completed { result, .. }, .. } => {
            ["device failed", "unknown"].contains(&result).then_some(AwaitedEvent::DiskError)
        }
        EventKind::Observe { bytes, .. } => match KernelNotice::of_bytes(bytes)? {
            KernelNotice::Killed(KillCause::SIGKILL) => Some(AwaitedEvent::Kill),
            KernelNotice::Killed(KillCause::PowerLoss) => Some(AwaitedEvent::PowerLossInCall),
            KernelNotice::SyncRejected(_) => Some(AwaitedEvent::FailedFileSync),
            KernelNotice::FileDamaged(_) => Some(AwaitedEvent::FileDamage),
            KernelNotice::ConnectionReset(_) => Some(AwaitedEvent::Reset),
            KernelNotice::ThreadsSlowed => Some(AwaitedEvent::Stall),
            _ => None,
        },
        _ => None,
    }
}

/// Ends the faults that `next` heals or replaces.
fn supersede(earlier: &mut [InjectedFault], next: &InjectedFault) {
    let reconnects = next.what.effect() == Some(&StrikeEffect::Directed(DirectedStep::Reconnect));
    // A script may have many thousands of faults, and most end no other.
    if !reconnects && !matches!(next.course, FaultCourse::Partition | FaultCourse::Heal) {
        return;
    }
    for fault in earlier.iter_mut().filter(|fault| fault.end > next.at) {
        if let (FaultCourse::Partition, FaultCourse::Partition | FaultCourse::Heal)
        | (FaultCourse::Other, FaultCourse::Heal) = (fault.course, next.course)
        {
            fault.end = next.at;
        }
        if reconnects && is_directed_cut(&fault.what) {
            fault.end = next.at;
        }
    }
}

/// Returns the faults that a trace can name by their numbers, each after its index in the schedule.
fn by_number(schedule: &Schedule, fired: Vec<(u32, Timed)>) -> BTreeMap<u32, (usize, Fault)> {
    // A trace numbers only the faults that the world gets.
    let unplaced = schedule.faults.iter().cloned().enumerate().filter(|(_, timed)| !timed.fault.is_placed());
    let (indices, faults): (Vec<usize>, _) = unplaced.unzip();
    let of_world = Schedule { faults, ..Schedule::default() };
    let mut planned = BTreeMap::new();
    for (number, index) in (0..).zip(of_world.indices_by_number()) {
        planned.extend(index.map(|index| (number, (indices[index], of_world.faults[index].fault.clone()))));
    }
    for (number, timed) in fired {
        planned.entry(number).or_insert((number as usize, timed.fault));
    }
    planned
}
