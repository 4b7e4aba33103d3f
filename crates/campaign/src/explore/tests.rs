//! Checks the enumeration against counts by hand, against the traces of its runs, and against itself without skipping.

use super::NumberedSchedules;
use super::options::ExplorationBounds;
use super::space::ScheduleSpace;
use crate::run::rerun::Subject;
use seedfast_boundary::{
    Buffer, DeviceId, Durability, Duration, GroupId, Incarnation, Input, Kind, NodeId, Now, OperationId,
    Outbox, PeerSet, Process, Range, Start, Step, TimerId,
};
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_scenarios::library::STEADY;
use seedfast_sim::scope::DeviationKind;
use seedfast_sim::trace::{Event, EventKind};
use seedfast_sim::{Disk, Network, NoTrace, RunRequest, Scenario, World};
use std::collections::BTreeSet;
use twox_hash::XxHash3_128;

const MILLI: u64 = 1_000_000;

/// Node 0 sends two messages at once. Node 1 writes each of them, syncs only the first, and reads its disk when it starts.
#[derive(Default)]
struct TwoWrites(Incarnation);

impl Process for TwoWrites {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        match input {
            Input::Start(start) if start.node.0 == 0 => {
                for byte in (1..=2).filter(|_| start.incarnation.0 == 1) {
                    out.send(PeerSet::one(NodeId(1)), Kind(0), GroupId(0), Buffer::copy_from(&[byte; 1024]));
                }
            }
            Input::Start(Start { incarnation, .. }) => {
                self.0 = incarnation;
                out.read(OperationId { incarnation, number: 0 }, DeviceId(0), Range { at: 0, length: 4096 });
                (0..2).for_each(|id| out.timer(TimerId(id), Some(now.monotonic + Duration::from_secs(1))));
            }
            Input::Receive { frame, .. } => {
                let durability = if frame[0] == 1 { Durability::Durable } else { Durability::Visible };
                let op = OperationId { incarnation: self.0, number: frame[0].into() };
                let write = Step::Write { at: u64::from(frame[0]) * 1024, buffer: frame };
                out.submit(op, DeviceId(0), vec![write], durability);
            }
            Input::Completed { op, .. } if op.number > 0 => {
                out.observe(seedfast_boundary::ObservationKind::LOG, |line| line.extend(b"written"))
            }
            _ => {}
        }
    }
}

fn two_writes() -> &'static dyn Scenario {
    Box::leak(Box::new(ProcessCluster::new("two-writes", 2, |_| TwoWrites::default())))
}

/// Numbers all schedules, and returns the parent of each but the first. Latencies are equal, so that events coincide.
fn enumerate(
    scenario: &'static dyn Scenario,
    latency: u64,
    edit: impl Fn(&mut ExplorationBounds),
) -> (ScheduleSpace, Vec<u64>) {
    let mut scope = scenario.exploration_scope(1);
    scope.plan.schedule.network = Network::between(latency, latency);
    scope.plan.schedule.disk = if latency == 0 { Disk::default() } else { Disk::nvme() };
    let mut bounds = ExplorationBounds {
        bound: 1,
        seed: 1,
        deviations: DeviationKind::ALL.iter().copied().collect(),
        // The replicas are explored after their first election, to keep the tests short.
        from: if scope.ends_when_idle { 100 * MILLI } else { 0 },
        until: scope.window.end,
        ends_when_idle: scope.ends_when_idle,
        delay: 5 * MILLI,
        downtime: Some(5 * MILLI),
        skips_equivalent: true,
        tests: Vec::new(),
    };
    edit(&mut bounds);
    let (space, mut world) = (ScheduleSpace::new(scenario, scope, bounds), World::new());
    let (mut parents, mut level) = (Vec::new(), 0..1);
    for _ in 0..space.bounds.bound {
        for number in level.clone() {
            let children = space.expand(&mut world, number).expect("it runs").children.len();
            space.number_children(&[children as u64]);
            parents.extend(std::iter::repeat_n(number, children));
        }
        level = level.end..parents.len() as u64 + 1;
    }
    (space, parents)
}

fn trace(space: &ScheduleSpace, number: u64) -> Vec<u8> {
    let mut world = World::new();
    let trial = space.trial(&mut world, number).expect("it has a number");
    Subject { scenario: space.scenario, seed: trial.seed, plan: &trial.plan }
        .record(&mut world)
        .expect("it runs")
        .1
}

/// Returns all events but the faults, without their numbers and without the kinds of crashes.
fn behaviour(trace: &[u8]) -> impl Iterator<Item = Event<'_>> {
    crate::model::records(trace).filter(|event| !matches!(event.what, EventKind::Fault { .. })).map(
        |mut event| {
            if let EventKind::Down { power, .. } = &mut event.what {
                *power = false;
            }
            Event { index: 0, offset: 0, ..event }
        },
    )
}

#[test]
fn the_counts_are_those_that_follow_from_the_definition() {
    let schedules = |bound, kinds: &[DeviationKind]| {
        let edit = |bounds: &mut ExplorationBounds| {
            (bounds.bound, bounds.deviations) = (bound, kinds.iter().copied().collect())
        };
        enumerate(two_writes(), MILLI, edit).1.len() + 1
    };
    // The subsets of two messages.
    assert_eq!([1, 2, 3].map(|bound| schedules(bound, &[DeviationKind::Loss])), [3, 4, 4]);
    // The pairs of numbers of delays whose sum is within the bound.
    assert_eq!([1, 2, 3].map(|bound| schedules(bound, &[DeviationKind::Delay])), [3, 6, 10]);
    // Two sends, two writes, and two completions with their lines.
    assert_eq!(schedules(1, &[DeviationKind::Crash]), 1 + 6);
    // Both messages arrive at one instant, and both timers are due at one time.
    assert_eq!(schedules(1, &[DeviationKind::Timer]), 1 + 1);
}

#[test]
fn every_deviation_strikes_the_event_that_it_was_found_at() {
    for (scenario, latency, bound) in [(two_writes(), 0, 3), (two_writes(), MILLI, 3), (&STEADY, MILLI, 1)] {
        let (space, parents) = enumerate(scenario, latency, |bounds| bounds.bound = bound);
        for (number, parent) in (1..).zip(parents) {
            let point = space
                .deviations(&mut World::new(), number)
                .expect("it has a number")
                .pop()
                .expect("it deviates");
            let (before, after) = (trace(&space, parent), trace(&space, number));
            let earlier = point.position.event as usize - 1;
            assert!(behaviour(&before).take(earlier).eq(behaviour(&after).take(earlier)), "{point:?}");
            let mut later = behaviour(&after).skip(earlier).map(|event| event.what);
            let has_struck = match point.kind {
                DeviationKind::Loss | DeviationKind::Delay => {
                    matches!(later.next(), Some(EventKind::Stopped { .. }))
                }
                DeviationKind::Timer => matches!(
                    later.next(),
                    Some(EventKind::Turn { reason: seedfast_sim::trace::TurnCause::Timer { .. }, .. })
                ),
                _ => matches!(
                    later.skip(1).find(|what| !matches!(what, EventKind::Observe { .. })),
                    Some(EventKind::Down { .. })
                ),
            };
            assert!(has_struck, "schedule {number} of {}: {point:?}", scenario.name());
        }
    }
}

#[test]
fn skipping_loses_no_behaviour() {
    for (scenario, latency, bound) in [(two_writes(), 0, 3), (two_writes(), MILLI, 3), (&STEADY, MILLI, 1)] {
        let [(reduced, kept), (unreduced, all)] = [true, false].map(|skips| {
            let (space, parents) = enumerate(scenario, latency, |bounds| {
                (bounds.bound, bounds.skips_equivalent) = (bound, skips)
            });
            (
                parents.len(),
                BTreeSet::from_iter((0..=parents.len() as u64).map(|number| digest(&trace(&space, number)))),
            )
        });
        assert!(reduced < unreduced, "{reduced} of {unreduced}");
        assert!(kept == all, "{} of {} behaviours of {}", kept.len(), all.len(), scenario.name());
    }
}

/// Hashes the bytes of the events of [`behaviour`].
fn digest(trace: &[u8]) -> u128 {
    let (events, mut hasher) = (Vec::from_iter(crate::model::records(trace)), XxHash3_128::new());
    let ends = events.iter().skip(1).map(|next| next.offset as usize).chain([trace.len()]);
    for (event, end) in events.iter().zip(ends) {
        match event.what {
            EventKind::Fault { .. } => {}
            EventKind::Down { dropped, .. } => {
                hasher.write(format!("{:?}", (event.at, event.who, dropped)).as_bytes())
            }
            _ => hasher.write(&trace[event.offset as usize..end]),
        }
    }
    hasher.finish_128()
}

#[test]
fn the_small_scope_of_the_replica_has_two_commands_and_a_read() {
    let (seed, scope) = (super::options::SEED, STEADY.exploration_scope(super::options::SEED));
    let until = Some(seedfast_boundary::Instant::from_nanos(scope.window.end));
    let request = RunRequest { history: true, until, ..RunRequest::whole(seed, &scope.plan) };
    let history =
        crate::execute::run(&mut World::new(), &STEADY, request, &mut NoTrace).expect("it runs").history;
    let lines =
        history.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("it is JSON"));
    let done: Vec<_> = lines.filter(|line| line["type"] == "ok").map(|line| line["f"].clone()).collect();
    assert_eq!(done, ["append", "read", "append"], "{history}");
}
