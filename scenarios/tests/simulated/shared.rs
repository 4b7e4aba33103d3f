//! One seed in seven of `everything` draws from the table of the kinds of seeds, and those faults take effect.

use seedfast_core::paxos::timer::Timer;
use seedfast_scenarios::library::EVERYTHING;
use seedfast_scenarios::oracles::leases::ExclusiveLeases;
use seedfast_sim::trace::{Actor, Event, EventKind, Memory, TraceReader, TurnCause};
use seedfast_sim::{Fault, Plan, Scenario, World, fired_strikes, list_fired_strikes};
use std::collections::{BTreeMap, BTreeSet};

fn shared_plans() -> impl Iterator<Item = (u64, Plan)> {
    (2..2_100).step_by(7).map(|seed| (seed, EVERYTHING.plan(seed)))
}

/// Runs the first seeds of a kind, and returns their traces.
pub(crate) fn traces(scenario: &dyn Scenario, kind: &str) -> Vec<Vec<u8>> {
    let seeds = (2..).step_by(7).filter(|seed| scenario.plan(*seed).seed_kind().as_deref() == Some(kind));
    seeds.take(2).map(|seed| trace(scenario, &scenario.plan(seed), seed)).collect()
}

fn trace(scenario: &dyn Scenario, plan: &Plan, seed: u64) -> Vec<u8> {
    let mut scene = scenario.scene(plan, seed).expect("the plan is valid");
    let mut trace = Memory::default();
    let outcome = World::new().run(seed, &plan.schedule, &mut *scene, &mut trace);
    assert_eq!(outcome.broken, None, "{} {seed}", scenario.name());
    trace.0
}

fn events(trace: &[u8]) -> impl Iterator<Item = Event<'_>> {
    TraceReader::new(trace).expect("it is a trace").map(|event| event.expect("it is complete"))
}

/// Counts the faults that followed an event.
pub(crate) fn triggered_faults(trace: &[u8]) -> usize {
    let fired = fired_strikes(&mut events(trace));
    fired.iter().filter_map(|(_, timed)| timed.fault.strike()).filter(|strike| strike.is_triggered()).count()
}

/// Counts the election timers that fired before half of their time had truly passed.
pub(crate) fn early_elections(trace: &[u8]) -> usize {
    let election = Timer::Election.id().0;
    let mut halfway = BTreeMap::new();
    let mut clock = 0;
    let mut early = 0;
    for event in events(trace) {
        let Actor::Node(node) = event.who else { continue };
        let now = event.at.as_nanos();
        match event.what {
            EventKind::Turn { local, reason } => {
                clock = local.monotonic.as_nanos();
                let is_election = matches!(reason, TurnCause::Timer { id } if id == election);
                early += usize::from(is_election && now < halfway[&node]);
            }
            EventKind::SetTimer { id, due: Some(due) } if id == election => {
                halfway.insert(node, now + due.as_nanos().saturating_sub(clock) / 2);
            }
            _ => {}
        }
    }
    early
}

#[test]
fn one_seed_in_seven_names_its_kind() {
    let named: Vec<u64> = (0..20).filter(|seed| EVERYTHING.plan(*seed).seed_kind().is_some()).collect();
    assert_eq!(named, [2, 9, 16]);
    let kinds: BTreeSet<String> = shared_plans().filter_map(|(_, plan)| plan.seed_kind()).collect();
    let all = seedfast_harness::SEED_KINDS.iter().map(|kind| kind.name);
    let missing: Vec<_> = all.filter(|name| !kinds.contains(*name)).collect();
    assert_eq!(missing, ["leaks", "only lies", "rival changes"]);
}

#[test]
fn triggers_fire_and_timers_fire_early() {
    for trace in traces(&EVERYTHING, "triggered cuts") {
        assert!(triggered_faults(&trace) >= 3, "{}", triggered_faults(&trace));
        assert_eq!(early_elections(&trace), 0);
    }
    for trace in traces(&EVERYTHING, "early timers") {
        assert!(early_elections(&trace) >= 10, "{}", early_elections(&trace));
    }
}

#[test]
fn clocks_keep_within_the_bound_of_leases() {
    let mut leased = 0;
    for (seed, plan) in shared_plans() {
        let bound = 1_000 * plan.workload[&"clock-drift".into()];
        if bound == 0 {
            continue;
        }
        leased += 1;
        let schedule = &plan.schedule;
        assert!(schedule.clocks.iter().all(|clock| clock.drift.unsigned_abs() < bound), "seed {seed}");
        for timed in &schedule.faults {
            let is_beyond = match timed.fault {
                Fault::Drift { drift, .. } => drift.unsigned_abs() >= bound,
                Fault::Freeze { .. } | Fault::Deviation { .. } => true,
                _ => false,
            };
            assert!(!is_beyond, "seed {seed}: {timed:?}");
        }
    }
    assert!(leased > 50, "{leased}");
}

/// This seed draws slow syncs, which the table replaces. Its clients still waited 6.7 s for a lost request (I27).
#[test]
fn clients_retry_within_the_deadlines_of_the_disks_that_a_run_has() {
    let seed = 137_486_045_134_370;
    let plan = EVERYTHING.plan(seed);
    assert_eq!(plan.workload[&"attempt-millis".into()], 300);
    trace(&EVERYTHING, &plan, seed);
}

/// A turn after such a pause is observed long after the time that its clock shows, so I36 does not apply.
#[test]
fn the_judge_of_leases_sees_a_stale_clock_in_a_listed_strike() {
    let is_stale = |fault: &Fault| matches!(fault, Fault::Pause { sampled: true, .. });
    let mut triggered =
        shared_plans().filter(|(_, plan)| plan.schedule.has_triggers() && plan.schedule.has_fault(&is_stale));
    let listed = triggered.find_map(|(seed, mut plan)| {
        let trace = trace(&EVERYTHING, &plan, seed);
        list_fired_strikes(&mut plan.schedule, &mut events(&trace));
        let is_plain = plan.schedule.faults.iter().map(|timed| &timed.fault).any(is_stale);
        (plan.schedule.has_fault(&is_stale) && !is_plain).then_some(plan)
    });
    let listed = listed.expect("a trigger pauses a node");
    assert!(ExclusiveLeases::of(&listed.schedule).is_none());
}
