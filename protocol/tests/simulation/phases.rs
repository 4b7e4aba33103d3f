//! The times of a run follow the timers of its protocol, and its faults combine.

use crate::gossip::{Gossip, Quirk, gossip};
use crate::{run, seeds_with, violations};
use seedfast_harness::rules::FaultRule;
use seedfast_harness::sampler::{MILLI, SECOND};
use seedfast_protocol::prelude::*;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::trace::{Memory, TraceReader};
use seedfast_sim::{Fault, Plan, PlanKey, Schedule, World, fired_strikes};

fn schedules(protocol: &Protocol<Gossip>) -> impl Iterator<Item = Schedule> {
    (0..500).map(|seed| protocol.plan(seed).schedule)
}

pub(crate) fn has_usual_length(plan: &Plan) -> bool {
    !plan.workload.keys().any(|key| matches!(key, PlanKey::RunLength(_)))
}

/// Returns the share of the seeds of the usual length whose faults end at this second.
fn percent_healed_at(protocol: &Protocol<Gossip>, second: u64) -> usize {
    let plans = (0..).map(|seed| protocol.plan(seed)).filter(has_usual_length).take(500);
    plans.filter(|plan| plan.schedule.heal_time() == Some(second * SECOND)).count() / 5
}

#[test]
fn phases_stretch_to_long_timers_unless_the_user_has_set_them() {
    assert!(percent_healed_at(&gossip(Quirk::None, 100), 3) > 95);
    assert!(percent_healed_at(&gossip(Quirk::None, 4_000), 30) > 95);
    assert!(percent_healed_at(&gossip(Quirk::CountsTicks, 100), 15) > 95);
    assert_eq!(percent_healed_at(&gossip(Quirk::None, 4_000).faults_for(Duration::from_secs(3)), 3), 100);
}

#[test]
fn a_recovery_may_wait_for_a_long_timer() {
    let slow = gossip(Quirk::None, 15_000)
        .converges("ticks", |nodes: &[&Gossip]| nodes.iter().all(|node| node.ticks > 3));
    assert_eq!(violations(&slow, 10).next(), None);
}

#[test]
fn an_idle_timer_sets_the_pace_of_few_seeds() {
    let protocol = gossip(Quirk::IdleTimer, 100);
    let faults = schedules(&protocol).flat_map(|schedule| schedule.faults);
    let timeouts: Vec<u64> = faults.filter_map(|timed| timed.fault.triggers()?.timeout).collect();
    let long = timeouts.iter().filter(|timeout| **timeout == SECOND).count();
    assert!(long > 0 && long < timeouts.len() / 4, "{long} of {}", timeouts.len());
}

#[test]
fn a_few_seeds_are_long_and_have_more_operations() {
    let protocol = gossip(Quirk::None, 100);
    let long: Vec<u64> = seeds_with(&protocol, PlanKey::OperationsFactor).collect();
    assert!((2..20).contains(&long.len()), "{long:?}");
    let mut outcome = run(&protocol, long[0]);
    assert_eq!(outcome.broken, None);
    assert!(outcome.evidence.of("unchecked requests").counts()["ok"] > 1_000);
    let pinned: Vec<PlanKey> = protocol.pinned().into_iter().map(PlanKey::named).collect();
    let times = [
        PlanKey::WorkloadMillis,
        PlanKey::OperationsFactor,
        PlanKey::TimeoutMillis,
        PlanKey::LongestTimerMillis,
    ];
    assert!(times.iter().all(|key| pinned.contains(key)));
}

#[test]
fn triggers_last_to_the_end_of_a_long_run() {
    let protocol = gossip(Quirk::None, 100).faults_for(Duration::from_secs(100));
    let mut runs = (0..100).map(|seed| {
        let (plan, mut trace) = (protocol.plan(seed), Memory::default());
        World::new().run(seed, &plan.schedule, &mut *protocol.scene(&plan, seed).unwrap(), &mut trace);
        fired_strikes(&mut TraceReader::new(&trace.0).unwrap().map(Result::unwrap))
    });
    let fired = runs.find(|fired| fired.len() > 200).expect("a seed has frequent faults");
    assert!(fired.last().unwrap().1.at > 95 * SECOND);
}

#[test]
fn seeds_with_triggers_get_further_faults_of_the_chosen_families() {
    let kinds: [fn(&Schedule) -> bool; 4] = [
        |schedule| schedule.network.duplication >= 100_000,
        |schedule| schedule.has_fault(&|fault| matches!(fault, Fault::Step { .. })),
        |schedule| {
            schedule.has_fault(&|fault| matches!(fault, Fault::Crash { restart_after: Some(MILLI), .. }))
        },
        |schedule| {
            schedule
                .faults
                .iter()
                .any(|timed| matches!(timed.fault.effect(), Some(StrikeEffect::Split { .. })))
        },
    ];
    let all = gossip(Quirk::None, 100);
    let pauses = all.clone().faults(&[FaultFamily::Pauses]);
    for has_kind in kinds {
        assert!(schedules(&all).any(|schedule| schedule.has_triggers() && has_kind(&schedule)));
        assert!(!schedules(&pauses).any(|schedule| has_kind(&schedule)));
    }
}

#[test]
fn phases_stay_within_the_bounds_of_the_user() {
    let slow = || gossip(Quirk::None, 4_000);
    for (recovery, heal) in [(5, 3), (20, 10), (600, 30)] {
        assert_eq!(percent_healed_at(&slow().recovers_within(Duration::from_secs(recovery)), heal), 100);
    }
    let bounded = slow().recovers_within(Duration::from_secs(20));
    assert!(schedules(&bounded).all(|schedule| schedule.heal_time() <= Some(10 * SECOND)));
    assert_eq!(percent_healed_at(&slow().device_size(2 << 20), 3), 100);
    let timed = FaultRule::of_family(FaultFamily::Crashes).at(std::time::Duration::from_millis(500));
    assert_eq!(percent_healed_at(&slow().rule("timed", timed), 3), 100);
    assert!(schedules(&slow()).all(|schedule| schedule.heal_time() <= Some(48 * SECOND)));
}

#[test]
fn a_backoff_gets_a_racing_clock_and_time_to_recover() {
    let protocol = gossip(Quirk::BacksOff, 100).safe_with_any_timing();
    let seed = seeds_with(&protocol, PlanKey::GraceMillis).next().expect("a seed has early timers");
    assert!(protocol.plan(seed).schedule.faults.iter().all(|timed| timed.fault.deviation().is_none()));
    assert_eq!(run(&protocol, seed).broken, None);
}

#[test]
fn duplicates_are_frequent_in_some_seeds_even_without_assumptions() {
    let protocol = gossip(Quirk::None, 100).faults(&[FaultFamily::Messages]);
    assert!(schedules(&protocol).any(|schedule| schedule.network.duplication == 300_000));
}
