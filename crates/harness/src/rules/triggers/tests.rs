//! What triggers inject into a protocol, and what they must not.

use crate::judges::{Judged, LineRule, LineSelector};
use crate::process_cluster::ProcessCluster;
use crate::sampler::generic::FaultFamily;
use crate::sampler::{MILLI, SECOND};
use seedfast_boundary::wal::Wal;
use seedfast_boundary::{
    Buffer, DeviceId, Duration, GroupId, Input, Kind, Now, ObservationKind, Outbox, Output, PeerSet, Process,
    TimerId,
};
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::trace::{Event, EventKind, Memory, TraceReader};
use seedfast_sim::{
    Fault, Loss, Nanos, Plan, RunRequest, Scenario, Target, Timed, TriggerRule, World, fired_strikes,
    list_fired_strikes, run_plan,
};

const SEEDS: u64 = 60;
const HEARTBEAT: Kind = Kind(1);
const RARE: Kind = Kind(2);
const IDLE: TimerId = TimerId(1);

/// Broadcasts its time at each tick, and logs a message that took more than 50 ms. Each tenth tick is rare, and writes.
#[derive(Default)]
struct TimeBeacon {
    tick: Nanos,
    /// If so, it sets that timer at its start, and ticks only once it has read its disk.
    has_idle_timer: bool,
    ticks: u64,
    wal: Option<Wal>,
}

impl Process for TimeBeacon {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let next_tick = Some(now.monotonic + Duration::from_nanos(self.tick));
        let time = now.monotonic.as_nanos();
        match input {
            Input::Start(start) => {
                self.wal = Wal::open(&start, DeviceId(0), out).ok();
                match self.has_idle_timer {
                    true => out.timer(IDLE, Some(now.monotonic + Duration::from_secs(1))),
                    false => out.timer(TimerId(0), next_tick),
                }
            }
            Input::Timer { id: IDLE } => {}
            Input::Timer { id } => {
                self.ticks += 1;
                let kind = if self.ticks.is_multiple_of(10) { RARE } else { HEARTBEAT };
                let frame = Buffer::copy_from(&[time.to_le_bytes(); 2].concat());
                out.push(Output::Send { to: PeerSet::first(3), kind, group: GroupId(0), frame });
                if kind == RARE
                    && let Some(wal) = &mut self.wal
                {
                    out.observe(ObservationKind::LOG, |to| to.extend(b"rare"));
                    wal.append(b"rare");
                    _ = wal.flush(out);
                }
                out.timer(id, next_tick);
            }
            Input::Receive { frame, .. } => {
                if let ([sent, copy], _) = frame.as_chunks()
                    && sent == copy
                {
                    let line = match time.saturating_sub(u64::from_le_bytes(*sent)) / MILLI {
                        ..=50 => return,
                        51..=1_000 => "late",
                        _ => "very late",
                    };
                    out.observe(ObservationKind::LOG, |to| to.extend(line.bytes()));
                }
            }
            Input::Completed { op, result } => {
                if self.has_idle_timer && self.ticks == 0 {
                    out.timer(TimerId(0), next_tick);
                }
                _ = self.wal.as_mut().map(|wal| wal.completed(op, &result, out))
            }
            _ => {}
        }
    }
}

fn with_tick(tick: Nanos) -> ProcessCluster {
    ProcessCluster::new("beacons", 3, move |_| TimeBeacon { tick, ..TimeBeacon::default() })
}

fn beacons() -> ProcessCluster {
    with_tick(40 * MILLI)
}

fn trace_of(cluster: &ProcessCluster, seed: u64, plan: &Plan) -> Vec<u8> {
    let mut trace = Memory::default();
    let mut scene = cluster.scene(plan, seed).unwrap();
    let outcome =
        run_plan(&mut World::new(), RunRequest::whole(seed, plan), None, &mut *scene, &mut trace).outcome;
    assert_eq!(outcome.broken, None, "seed {seed}");
    trace.0
}

fn events(trace: &[u8]) -> impl Iterator<Item = Event<'_>> {
    TraceReader::new(trace).unwrap().map(Result::unwrap)
}

fn plans_with_triggers(cluster: &ProcessCluster) -> Vec<(u64, Plan)> {
    let mut plans: Vec<_> = (0..SEEDS).map(|seed| (seed, cluster.plan(seed))).collect();
    plans.retain(|(_, plan)| plan.schedule.has_triggers());
    assert!(!plans.is_empty());
    plans
}

fn fired_in(cluster: &ProcessCluster, seed: u64, plan: &Plan) -> Vec<Timed> {
    fired_strikes(&mut events(&trace_of(cluster, seed, plan))).into_iter().map(|(_, timed)| timed).collect()
}

fn all_fired(cluster: &ProcessCluster) -> Vec<Timed> {
    plans_with_triggers(cluster).iter().flat_map(|(seed, plan)| fired_in(cluster, *seed, plan)).collect()
}

/// Returns the plain faults of an entry, or the entry itself if it has none.
fn parts(timed: &Timed) -> Vec<Fault> {
    let parts = timed.fault.strike().map(|strike| strike.effect.parts());
    parts.filter(|parts| !parts.is_empty()).unwrap_or_else(|| vec![timed.fault.clone()])
}

fn is_crash(fault: &Fault) -> bool {
    matches!(fault, Fault::Crash { .. })
}

fn first_rule(plan: &Plan) -> &TriggerRule {
    plan.schedule.faults.iter().find_map(|timed| timed.fault.triggers()).unwrap()
}

#[test]
fn a_rare_message_is_likelier_to_be_struck_than_a_heartbeat() {
    // With a short interval, the chances of both would reach their upper bound.
    let sparse = beacons().faults(&[FaultFamily::Partitions]);
    let mut fired = Vec::new();
    for (seed, mut plan) in plans_with_triggers(&sparse) {
        for rule in plan.schedule.faults.iter_mut().filter_map(|timed| timed.fault.triggers_mut()) {
            *rule = TriggerRule { armed: 1_000_000, ticks: 10, interval: 3_000, ..rule.clone() };
        }
        fired.extend(fired_in(&sparse, seed, &plan));
    }
    let after = |event| fired.iter().filter(|timed| timed.fault.to_string().contains(event)).count();
    let (rare, heartbeats) = (after("sends a message of kind 2"), after("sends a message of kind 1"));
    // Nine heartbeats are sent for each rare message.
    assert!(heartbeats > 0 && rare * 2 > heartbeats, "{rare} and {heartbeats}");
}

#[test]
fn the_list_of_fired_strikes_gives_the_same_run() {
    let cluster = beacons();
    let is_of_processes =
        |event: &Event<'_>| !matches!(event.what, EventKind::Fault { .. } | EventKind::FaultEnded { .. });
    // In seed 63, an event comes in the instant of a strike.
    for (seed, mut plan) in plans_with_triggers(&cluster).into_iter().chain([(63, cluster.plan(63))]) {
        let drawn = trace_of(&cluster, seed, &plan);
        list_fired_strikes(&mut plan.schedule, &mut events(&drawn));
        assert!(!plan.schedule.has_triggers());
        let listed = trace_of(&cluster, seed, &plan);
        for (one, other) in
            events(&drawn).filter(is_of_processes).zip(events(&listed).filter(is_of_processes))
        {
            assert_eq!((one.at, one.who, one.what), (other.at, other.who, other.what), "seed {seed}");
        }
    }
}

#[test]
fn triggers_keep_to_the_families_and_spare_nodes() {
    let fired = all_fired(&beacons().faults(&[FaultFamily::Crashes]).spare("n1", [FaultFamily::Crashes]));
    assert!(!fired.is_empty());
    for fault in fired.iter().flat_map(parts) {
        assert!(
            matches!(fault, Fault::Crash { loss: Loss::Process, target: Target::Node(0 | 2), .. }),
            "{fault}"
        );
    }
}

#[test]
fn an_edit_that_shortens_plain_faults_shortens_those_of_triggers() {
    let cluster = beacons().edit_schedule(|schedule| {
        for lasts in schedule.faults.iter_mut().filter_map(|timed| timed.fault.lasts_mut()) {
            *lasts = MILLI;
        }
    });
    let lasts = |fault: Fault| fault.strike().map_or(fault.lasts(), |strike| strike.lasts());
    assert_eq!(all_fired(&cluster).iter().flat_map(parts).filter_map(lasts).max(), Some(MILLI));
}

#[test]
fn an_edit_that_leaves_one_crash_gets_one() {
    let cluster = beacons().edit_schedule(|schedule| {
        let mut is_first = true;
        schedule
            .faults
            .retain(|timed| !matches!(timed.fault, Fault::Crash { .. }) || std::mem::take(&mut is_first));
    });
    let crashes =
        |(seed, plan)| fired_in(&cluster, seed, &plan).iter().flat_map(parts).filter(is_crash).count();
    assert_eq!(plans_with_triggers(&cluster).into_iter().map(crashes).max(), Some(1));
}

#[test]
fn nothing_is_fired_in_a_quiet_stretch_or_after_the_heal() {
    let cluster = beacons()
        .line_rule("up", LineRule::Recovers(LineSelector::text("rare"), std::time::Duration::from_secs(2)));
    for (seed, plan) in plans_with_triggers(&cluster) {
        let calm = |timed: &Timed| match timed.fault.effect() {
            Some(StrikeEffect::Quiet { lasts }) => Some(timed.at..timed.at + lasts),
            _ => (timed.fault == Fault::Heal).then_some(timed.at..Nanos::MAX),
        };
        let stretches: Vec<_> = plan.schedule.faults.iter().filter_map(calm).collect();
        assert!(stretches.len() > 1);
        for timed in fired_in(&cluster, seed, &plan) {
            assert!(!stretches.iter().any(|stretch| stretch.contains(&timed.at)), "seed {seed}: {timed:?}");
        }
    }
}

#[test]
fn latencies_follow_the_timers() {
    let latency = |timed: Timed| match timed.fault {
        Fault::Degrade { network, .. } => Some(network.latency_max),
        _ => None,
    };
    let longest = |tick| all_fired(&with_tick(tick)).into_iter().filter_map(latency).max().unwrap();
    assert_eq!(2 * longest(SECOND * 2 / 5), longest(SECOND * 4 / 5));
}

#[test]
fn an_idle_timer_sets_the_pace_of_few_seeds() {
    let node = || TimeBeacon { tick: 40 * MILLI, has_idle_timer: true, ..TimeBeacon::default() };
    let idle = ProcessCluster::new("beacons", 3, move |_| node());
    let is_slow = |timed: &&Timed| matches!(timed.fault, Fault::Degrade { network, .. } if network.latency_max > 9 * MILLI);
    let (with, without) = (all_fired(&idle), all_fired(&beacons()));
    assert!(with.len() * 10 > without.len() * 7, "{} and {} strikes", with.len(), without.len());
    // At the pace of the idle timer, every seed would have such links.
    assert!(with.iter().filter(is_slow).count() * 4 < plans_with_triggers(&idle).len() * 3);
}

#[test]
fn messages_are_very_late_unless_their_delay_is_bounded() {
    let cluster = beacons().faults(&[FaultFamily::Messages, FaultFamily::Partitions]);
    let has_very_late_message = |(seed, plan): (u64, Plan)| {
        let rule = first_rule(&plan);
        rule.actions == [super::Isolate]
            && events(&trace_of(&cluster, seed, &plan))
                .any(|event| matches!(event.what, EventKind::Observe { bytes: b"very late", .. }))
    };
    assert!(plans_with_triggers(&cluster).into_iter().any(has_very_late_message));

    let bounded = cluster
        .max_message_delay(std::time::Duration::from_millis(50))
        .never("late", |line| line.contains("late"));
    for seed in 0..SEEDS {
        trace_of(&bounded, seed, &bounded.plan(seed));
    }
}

#[test]
fn some_seeds_only_reorder_messages_if_the_scenario_allows_it() {
    let only_reorders = |cluster: &ProcessCluster, seed: u64| match &cluster.plan(seed).schedule.faults[..] {
        [Timed { at, fault: Fault::Degrade { network, lasts, .. } }, heal] => {
            network.tail >= 300_000 && network.loss == 0 && at + lasts + network.tail_max <= heal.at
        }
        _ => false,
    };
    let count = |cluster: ProcessCluster| (0..1_000).filter(|seed| only_reorders(&cluster, *seed)).count();
    assert!((20..40).contains(&count(beacons())));
    assert_eq!(count(beacons().faults(&[FaultFamily::Partitions, FaultFamily::Crashes])), 0);

    let bounded = beacons()
        .max_message_delay(std::time::Duration::from_millis(50))
        .never("late", |line| line.contains("late"));
    for seed in (0..200).filter(|seed| only_reorders(&beacons(), *seed)) {
        trace_of(&bounded, seed, &bounded.plan(seed));
    }
}

#[test]
fn a_node_that_has_returned_crashes_while_its_write_is_stalled() {
    let cluster = with_tick(10 * MILLI);
    let mut follow_ups = 0;
    for (seed, plan) in plans_with_triggers(&cluster) {
        if first_rule(&plan).follow_up.is_none() {
            continue;
        }
        let fired = fired_in(&cluster, seed, &plan);
        for pair in fired.windows(2).filter(|pair| parts(&pair[1]).iter().any(is_crash)) {
            let [stall, crash] = [0, 1].map(|index| pair[index].fault.strike().unwrap());
            let moment = crash.moment.as_ref().unwrap();
            assert!(moment.event.starts_with("begins a write"), "{moment:?}");
            assert_eq!((pair[0].at, stall.node), (pair[1].at, crash.node));
            assert_eq!(stall.effect, StrikeEffect::Stall { lasts: moment.delay + 1, is_isolated: false });
            follow_ups += 1;
        }
    }
    assert!(follow_ups > 0);
}
