//! Reads from the trace of a run all the ways in which it can deviate.
//!
//! A deviation leaves the run before it unchanged, and a schedule is extended only by deviations after its last one.
//! So every deviation of a schedule strikes the event that it was found at, and no schedule is listed in two orders.

use super::options::ExplorationBounds;
use super::volatile::VolatileState;
use crate::model::{self, MessageKind, ModelEvent, OperationKind, RunFact, TurnInput};
use seedfast_boundary::{Instant, ObservationKind};
use seedfast_sim::deviation::{CrashSeverity, Deviation};
use seedfast_sim::scope::DeviationKind;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::trace::Actor;
use seedfast_sim::{BTreeMap, BTreeSet, Nanos, ProgramFault, Timed, offered_crash};

/// A place in a run. It is the same in all runs that are equal up to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RunPosition {
    /// The number of an event. Faults and offers are not counted, because they differ between such runs.
    pub(super) event: u64,
    phase: EventPhase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EventPhase {
    /// Before the first event of an instant, where early timers fire in the order of their nodes.
    EarlyTimer(u8),
    /// The arrival of a message, which may be repeated before its turn crashes.
    Arrival,
    Event,
}

/// How a schedule causes a deviation.
#[derive(Clone, Debug)]
pub(super) enum DeviationCause {
    World(Deviation),
    Offered(Timed),
}

/// One way in which a run can deviate.
#[derive(Clone, Debug)]
pub(super) struct DeviationPoint {
    pub(super) position: RunPosition,
    pub(super) kind: DeviationKind,
    pub(super) cause: DeviationCause,
    /// Whether an earlier point at this position leads to the same run, whatever deviations follow.
    pub(super) is_equivalent: bool,
    at: Nanos,
}

impl DeviationPoint {
    pub(super) fn fault(&self) -> Timed {
        match self.cause.clone() {
            DeviationCause::World(deviation) => Timed::new(self.at, deviation),
            DeviationCause::Offered(crash) => crash,
        }
    }
}

/// Returns the points of a run that lie within the bounds and behind `after`, in their order.
pub(super) fn find(
    trace: &[u8],
    nodes: u8,
    bounds: &ExplorationBounds,
    after: Option<RunPosition>,
) -> Vec<DeviationPoint> {
    let mut finder = PointFinder {
        bounds,
        after,
        nodes: (0..nodes).map(|_| FollowedNode::default()).collect(),
        arrivals: BTreeMap::new(),
        now: 0,
        event: 0,
        first_of_instant: 1,
        turn: None,
        idle_since: None,
        points: Vec::new(),
    };
    for event in
        model::read_records(model::records(trace).take_while(|record| record.at.as_nanos() < bounds.until))
    {
        finder.see(&event);
    }
    finder.end_turn();
    let PointFinder { mut points, idle_since, .. } = finder;
    if let Some(idle_since) = idle_since.filter(|_| bounds.ends_when_idle) {
        points.retain(|point| point.at <= idle_since);
    }
    points.shared_sort_by_key(|point| point.position);
    points
}

#[derive(Default)]
struct FollowedNode {
    /// The timers that are set, with their times on the node's clock.
    timers: BTreeMap<u16, Instant>,
    volatile: VolatileState,
    /// Whether a write has completed since the node's last output.
    has_completed_write: bool,
    last_turn_at: Option<Nanos>,
    /// Number of turns with outputs at that time.
    turns_with_outputs: u32,
}

/// The turn whose outputs are being read.
struct FollowedTurn {
    node: u8,
    /// The state before its first output, and after each one other than an observation.
    gaps: Vec<OutputGap>,
    has_outputs: bool,
    /// Whether it has logged a line that no crash point follows yet.
    has_logged: bool,
}

struct OutputGap {
    event: u64,
    is_crash_point: bool,
    is_all_durable: bool,
}

struct PointFinder<'a> {
    bounds: &'a ExplorationBounds,
    after: Option<RunPosition>,
    nodes: Vec<FollowedNode>,
    /// The number of arrivals at this instant, by their sending and receiving endpoints.
    arrivals: BTreeMap<(u8, u8), u32>,
    now: Nanos,
    event: u64,
    first_of_instant: u64,
    turn: Option<FollowedTurn>,
    /// The time of the last response to a client, unless a request has followed it.
    idle_since: Option<Nanos>,
    points: Vec<DeviationPoint>,
}

impl PointFinder<'_> {
    fn see(&mut self, event: &ModelEvent<'_>) {
        if matches!(event.fact, RunFact::Fault { .. }) || self.take_offer(event).is_some() {
            return;
        }
        self.event += 1;
        if event.at != self.now {
            self.end_turn();
            self.arrivals.clear();
            (self.now, self.first_of_instant) = (event.at, self.event);
        }
        if let Some(((from, to), skip)) = self.count_arrival(event) {
            for (kind, delay) in
                [(DeviationKind::Loss, None), (DeviationKind::Delay, Some(self.bounds.delay))]
            {
                let cause = DeviationCause::World(Deviation::Message { from, to, skip, delay });
                self.add(self.event, EventPhase::Arrival, kind, cause, false);
            }
            // The connection of a client repeats nothing.
            if usize::from(from.max(to)) < self.nodes.len() {
                let cause =
                    DeviationCause::World(Deviation::Duplicate { from, to, skip, delay: self.bounds.delay });
                self.add(self.event, EventPhase::Arrival, DeviationKind::Duplicate, cause, false);
            }
        }
        match (event.who, &event.fact) {
            (Actor::Node(node), fact) => self.see_node(node, fact),
            (_, RunFact::Send { kind: MessageKind::Request { .. }, .. }) => self.idle_since = None,
            (_, RunFact::Turn { input: TurnInput::Message(_), .. }) => self.idle_since = Some(self.now),
            _ => {}
        }
    }

    /// If the event delivers a message, returns its link and the number of arrivals there before it at this instant. The
    /// world counts in the same way when a deviation waits for its message.
    fn count_arrival(&mut self, event: &ModelEvent<'_>) -> Option<((u8, u8), u32)> {
        let (from, to) = match (&event.fact, event.fact.arriving_message()) {
            (RunFact::Turn { input: TurnInput::Command(Some(ends)), .. }, _) => {
                (ends.client, Actor::Node(ends.node))
            }
            (_, Some(message)) if !matches!(message.kind, MessageKind::Close { .. }) => {
                (message.from, message.to)
            }
            _ => return None,
        };
        let endpoint = |actor| match actor {
            Actor::Node(node) => Some(node),
            Actor::Client(client) => Some(self.nodes.len() as u8 + client),
            Actor::World => None,
        };
        let link = (endpoint(from)?, endpoint(to)?);
        let arrivals = self.arrivals.entry(link).or_default();
        *arrivals += 1;
        matches!(event.fact, RunFact::Turn { .. }).then_some((link, *arrivals - 1))
    }

    /// Adds the crash that a program offers with this event, if it is an offer.
    fn take_offer(&mut self, event: &ModelEvent<'_>) -> Option<()> {
        let (Actor::Node(node), &RunFact::Observe { kind, bytes }) = (event.who, &event.fact) else {
            return None;
        };
        if kind != ObservationKind::PROBE || self.bounds.downtime.is_some() {
            return None;
        }
        let crash = offered_crash(bytes)?;
        let ProgramFault::CrashAtPoint { severity, .. } = crash else { return None };
        let cause = DeviationCause::Offered(crash.timed(0, node));
        self.add(self.event, EventPhase::Event, severity.into(), cause, false);
        Some(())
    }

    fn see_node(&mut self, number: u8, fact: &RunFact<'_>) {
        if let RunFact::Turn { input, clocks: Some(local) } = fact {
            self.begin_turn(number, local.monotonic, input);
        }
        let node = &mut self.nodes[usize::from(number)];
        node.volatile.see(fact);
        match *fact {
            RunFact::SetTimer { id, due: Some(due) } => _ = node.timers.insert(id, due),
            RunFact::SetTimer { id, due: None } | RunFact::Turn { input: TurnInput::Timer(id), .. } => {
                node.timers.remove(&id);
            }
            RunFact::Stop { .. } => (node.timers, node.has_completed_write) = (BTreeMap::new(), false),
            _ => {}
        }
        let Some(turn) = &mut self.turn else { return };
        let is_crash_point = match fact {
            RunFact::Turn { .. } => node.has_completed_write,
            RunFact::Send { .. } => true,
            // A read, a timer and an address end with the process, and leave nothing behind.
            RunFact::Submit(operation) => operation.kind != OperationKind::Read,
            RunFact::SetTimer { .. } | RunFact::SetAddress => false,
            RunFact::Observe { kind, .. } => {
                turn.has_outputs = true;
                turn.has_logged |= *kind == ObservationKind::LOG;
                return;
            }
            RunFact::Halt => {
                (turn.has_outputs, turn.has_logged) = (true, false);
                return;
            }
            _ => return,
        };
        turn.has_outputs |= !turn.gaps.is_empty();
        turn.has_logged &= !is_crash_point;
        turn.gaps.push(OutputGap {
            event: self.event,
            is_crash_point,
            is_all_durable: node.volatile.is_empty(),
        });
    }

    fn begin_turn(&mut self, number: u8, clock: Instant, input: &TurnInput) {
        self.end_turn();
        self.turn =
            Some(FollowedTurn { node: number, gaps: Vec::new(), has_outputs: false, has_logged: false });
        let node = &mut self.nodes[usize::from(number)];
        if let TurnInput::Completion { operation: Some(done), .. } = input {
            node.has_completed_write |= node.volatile.is_writing(&done.id);
        }
        if node.last_turn_at.replace(self.now) != Some(self.now) {
            node.turns_with_outputs = 0;
            if matches!(input, TurnInput::Message(delivery) if !matches!(delivery.kind, MessageKind::Close { .. }))
            {
                self.add_early_timers(number, clock);
            }
        }
    }

    fn add_early_timers(&mut self, node: u8, clock: Instant) {
        let mut times = BTreeSet::new();
        for (id, due) in
            self.nodes[usize::from(node)].timers.clone().into_iter().filter(|(_, due)| *due > clock)
        {
            // Timers that are due at the same time fire together.
            let (cause, is_equivalent) =
                (DeviationCause::World(Deviation::Timer { node, id }), !times.insert(due));
            self.add(
                self.first_of_instant,
                EventPhase::EarlyTimer(node),
                DeviationKind::Timer,
                cause,
                is_equivalent,
            );
        }
    }

    /// Adds the crashes of the last turn.
    fn end_turn(&mut self) {
        let Some(turn) = self.turn.take().filter(|turn| turn.has_outputs) else { return };
        let Some(downtime) = self.bounds.downtime else { return };
        let node = &mut self.nodes[usize::from(turn.node)];
        let skip = node.turns_with_outputs;
        (node.turns_with_outputs, node.has_completed_write) = (skip + 1, false);
        let kinds = &self.bounds.deviations;
        let severities =
            CrashSeverity::ALL.iter().copied().filter(|severity| kinds.contains(&(*severity).into()));
        for (outputs, gap) in turn.gaps.iter().enumerate() {
            // A judge may take a line for an acknowledgement.
            let follows_line = turn.has_logged && outputs + 1 == turn.gaps.len();
            if !gap.is_crash_point && !follows_line {
                continue;
            }
            for (index, severity) in severities.clone().enumerate() {
                let crash =
                    Deviation::Crash { node: turn.node, skip, outputs: outputs as u32, severity, downtime };
                let is_equivalent = index > 0 && gap.is_all_durable;
                self.add(
                    gap.event,
                    EventPhase::Event,
                    severity.into(),
                    DeviationCause::World(crash),
                    is_equivalent,
                );
            }
        }
    }

    fn add(
        &mut self,
        event: u64,
        phase: EventPhase,
        kind: DeviationKind,
        cause: DeviationCause,
        is_equivalent: bool,
    ) {
        let position = RunPosition { event, phase };
        if Some(position) > self.after
            && self.now >= self.bounds.from
            && self.bounds.deviations.contains(&kind)
        {
            self.points.push(DeviationPoint { position, kind, cause, is_equivalent, at: self.now });
        }
    }
}
