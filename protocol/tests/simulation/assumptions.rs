//! Seeds use all the freedom that a protocol's assumptions give, and no more.

use crate::commands::command;
use crate::gossip::{Gossip, Quirk, gossip, unjudged_gossip};
use crate::{run, seeds_with, violation_of, violations};
use seedfast_protocol::prelude::*;
use seedfast_sim::{Fault, Impairment, NoTrace, PlanKey, Target, Timed, World};
use std::collections::BTreeSet;

fn correct() -> Protocol<Gossip> {
    gossip(Quirk::None, 100)
}

fn report(protocol: Protocol<Gossip>, flags: &str, code: u8) -> String {
    let folder = tempfile::tempdir().unwrap();
    command(protocol, &format!("run --jobs 1 {flags} --out"), folder.path().to_str().unwrap(), code)
}

fn impairments(protocol: &Protocol<Gossip>) -> Vec<(Target, Impairment)> {
    let faults = (0..1_000).flat_map(|seed| protocol.plan(seed).schedule.faults);
    let impairments = faults.filter_map(|timed| match timed.fault {
        Fault::Impair { target, how, .. } => Some((target, how)),
        _ => None,
    });
    impairments.collect()
}

#[test]
fn without_assumptions_nothing_more_is_demanded_and_the_report_says_so() {
    assert_eq!(impairments(&correct()), []);
    assert_eq!(seeds_with(&correct(), PlanKey::EndsSteady).next(), None);
    let text = report(correct(), "--strict --seeds 0..5", 0);
    assert!(
        text.contains("not tested   lasting faults, early timers, other sizes; if true, declare `tolerates`"),
        "{text}"
    );
    let declared = correct().sizes([3]).tolerates(NodeLimit::Minority, &[]).safe_with_any_timing();
    assert!(report(declared, "--strict --seeds 0..5", 0).contains("not tested   upgrades, which need"));
}

#[test]
fn only_the_declared_sizes_run() {
    let sized = correct().sizes([1, 4]);
    let drawn: BTreeSet<u8> = (0..50).map(|seed| sized.plan(seed).schedule.nodes).collect();
    assert_eq!(drawn, [1, 4].into());
    assert!(sized.scene(&correct().plan(0), 0).err().unwrap().contains("add that number to `sizes`"));
}

#[test]
fn impossible_sizes_are_errors_of_usage() {
    assert!(report(correct().sizes([3, 63]), "--seeds 0..1", 2).contains("more than 64 endpoints"));
    let mixed = correct().nodes(1, |_| Gossip::default()).sizes([5]);
    assert!(report(mixed, "--seeds 0..1", 2).contains("several types of node"));
}

#[test]
fn lasting_faults_have_the_declared_kinds_and_leave_out_spared_nodes() {
    let all = impairments(&correct().tolerates(NodeLimit::Minority, LastingFault::ALL));
    assert!(all.iter().any(|(_, how)| matches!(how, Impairment::CutOffFrom(_))));
    assert!(all.contains(&(Target::Focus, Impairment::CannotReceive)));
    let deaf = correct().tolerates(NodeLimit::Minority, &[LastingFault::CannotReceive]);
    let drawn = impairments(&deaf.spare("n0", [FaultFamily::Partitions]));
    assert!(drawn.len() > 50);
    assert!(
        drawn
            .iter()
            .all(|(target, how)| matches!(target, Target::Node(1..)) && *how == Impairment::CannotReceive)
    );
}

#[test]
fn no_lasting_fault_is_aimed_if_some_node_has_to_stay_healthy() {
    let managed = correct().nodes(1, |_| Gossip::default());
    let drawn = impairments(&managed.tolerates(NodeLimit::Minority, LastingFault::ALL));
    assert!(drawn.len() > 50 && drawn.iter().all(|(target, _)| *target != Target::Focus));
}

#[test]
fn no_lasting_fault_is_aimed_if_the_model_allows_local_writes() {
    let aims = |workload| {
        let protocol = Protocol::new("gossip", 3, |_| Gossip::default()).clients(2, workload);
        let drawn = impairments(&protocol.tolerates(NodeLimit::Minority, LastingFault::ALL));
        assert!(drawn.len() > 50);
        drawn.iter().any(|(target, _)| *target == Target::Focus)
    };
    assert!(aims(ClientWorkload::unique_ids(|| 0, |_| Returned::Failed)));
    assert!(!aims(ClientWorkload::set(|element| element, || 0, |_| Returned::Failed)));
}

struct NoneImpaired;

impl StateJudge for NoneImpaired {
    fn converged(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
        match (0..3).map(NodeId).find(|node| cluster.is_impaired(*node)) {
            Some(node) => Err(format!("{node} is impaired")),
            None => Ok(()),
        }
    }
}

#[test]
fn impaired_nodes_need_not_converge() {
    let tolerant = correct().sizes(1..=5).tolerates(NodeLimit::Minority, LastingFault::ALL);
    for seed in seeds_with(&tolerant, PlanKey::EndsSteady).take(40) {
        assert_eq!(run(&tolerant, seed).broken, None, "seed {seed}");
    }
}

#[test]
fn no_plan_impairs_more_nodes_than_declared() {
    let edited = correct().faults(&[]).judge("whole", || NoneImpaired).edit_schedule(|schedule, _| {
        let down = |node| Fault::Impair { target: Target::Node(node), how: Impairment::Down, lasts: None };
        schedule.faults.extend([1, 2].map(|node| Timed { at: 5, fault: down(node) }));
    });
    let what = violation_of(&edited.clone().tolerates(NodeLimit::Minority, LastingFault::ALL), "whole");
    assert_eq!(what, "after 10s with only n1 impaired (n1 is down) and no requests, n1 is impaired");
    assert!(
        violation_of(&edited.clone().tolerates(NodeLimit::AtMost(2), LastingFault::ALL), "whole")
            .contains("n1 and n2")
    );
    assert_eq!(violations(&edited.tolerates(NodeLimit::Minority, &[LastingFault::SlowDisk]), 3).next(), None);
}

#[test]
fn the_node_that_sends_most_is_in_focus_and_counts_towards_the_limit() {
    for loud in [1, 2] {
        let protocol = gossip(Quirk::Loud(loud), 10).faults(&[]).judge("whole", || NoneImpaired);
        let edited = protocol.edit_schedule(|schedule, _| {
            let deaf = |target| Fault::Impair { target, how: Impairment::CannotReceive, lasts: None };
            let faults = [Target::Focus, Target::Node(0)].map(deaf);
            schedule.faults.extend(faults.map(|fault| Timed { at: 2_900_000_000, fault }));
        });
        let what = violation_of(&edited.tolerates(NodeLimit::Minority, LastingFault::ALL), "whole");
        assert!(what.contains(&format!("with only n{loud} impaired (n{loud} cannot receive)")), "{what}");
    }
}

#[test]
fn recurring_outages_fail_once_steady_service_is_declared() {
    let flapping = gossip(Quirk::Flapping, 100).faults(&[]);
    assert_eq!(violations(&flapping, 20).next(), None);
    let what = violation_of(&flapping.tolerates(NodeLimit::Minority, &[]), "steady service");
    assert!(what.contains("interrupted again and again"), "{what}");
}

#[test]
fn an_idle_ending_shows_a_node_that_only_a_write_repairs() {
    let lazy = gossip(Quirk::Lazy, 100);
    let seed = seeds_with(&lazy, PlanKey::EndsIdle).find(|seed| run(&lazy, *seed).broken.is_some()).unwrap();
    let text = command(lazy.clone(), "replay gossip", &seed.to_string(), 1);
    assert!(text.contains("declare `needs_requests_to_converge`"), "{text}");

    let stated = lazy.clone().needs_requests_to_converge();
    assert_eq!(violations(&stated, 50).next(), None);
    let plan = lazy.plan(seed);
    let mut scene = stated.scene(&plan, seed).unwrap();
    assert_eq!(World::new().run(seed, &plan.schedule, &mut *scene, &mut NoTrace).broken, None);
    assert!(report(stated, "--seeds 0..5", 0).contains("an idle ending, as declared"));
}

#[test]
fn no_ending_is_idle_without_converges_or_with_a_judge_that_may_wait_for_a_request() {
    let own_judge = unjudged_gossip(Quirk::None, 100).judge("whole", || NoneImpaired);
    let stated = correct().tolerates(NodeLimit::Minority, &[]).needs_requests_to_converge();
    let waiting = correct().eventually("any", |_| true).within(Duration::from_secs(1));
    for protocol in [own_judge, stated, waiting] {
        assert_eq!(seeds_with(&protocol, PlanKey::EndsIdle).next(), None);
    }
}

/// Requires two nodes that have recovered, once there were three.
#[derive(Default)]
struct TwoRecovered(bool);

impl StateJudge for TwoRecovered {
    fn after_turn(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
        let count = cluster.nodes::<Gossip>().filter(|(_, node)| node.ticks > 0).count();
        self.0 |= count == 3;
        if self.0 && count < 2 { Err(format!("only {count} have recovered")) } else { Ok(()) }
    }
}

#[test]
fn max_down_counts_the_nodes_that_recover() {
    let limited = |is_recovering: fn(&Gossip) -> bool| {
        correct().judge("two", TwoRecovered::default).max_down(NodeLimit::AtMost(1), is_recovering)
    };
    violation_of(&limited(|_| false), "two");
    let text = report(limited(|node| node.ticks == 0), "--strict --seeds 0..100", 0);
    assert!(text.contains("faults injected"), "{text}");
    assert!(report(limited(|_| true), "--seeds 0..20", 0).contains("withheld every crash"));
}

/// Requires that no node has counted more ticks than the true time allows.
struct TimelyTicks(u64);

impl StateJudge for TimelyTicks {
    fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
        let least = Duration::from_millis(event.value::<u64>() * self.0 * 9 / 10);
        if event.at.as_nanos() < least.as_nanos() { Err("a tick is early".to_owned()) } else { Ok(()) }
    }
}

#[test]
fn timers_fire_early_only_if_permitted_and_the_report_shows_them() {
    let timed = correct().judge("timely", || TimelyTicks(100));
    assert_eq!(violations(&timed, 50).next(), None);
    let text = report(timed.safe_with_any_timing(), "--seeds 0..100", 1);
    assert!(text.contains("timer 0 of n") && text.contains("fires early"), "{text}");
    let counting = gossip(Quirk::CountsTicks, 10).judge("timely", || TimelyTicks(10));
    violation_of(&counting.safe_with_any_timing(), "timely");
}

#[test]
fn an_absolute_limit_holds_only_for_the_stated_sizes() {
    let single = correct().sizes([1]).plan(0);
    let limited = correct().tolerates(NodeLimit::AtMost(1), &[]);
    assert!(limited.scene(&single, 0).err().unwrap().contains("`AtMost` is stated for 3"));
    assert!(limited.sizes([1, 3]).scene(&single, 0).is_ok());
}

#[test]
fn tolerated_faults_add_up() {
    let first = correct().tolerates(NodeLimit::Minority, &[LastingFault::Down]);
    let drawn = impairments(&first.tolerates(NodeLimit::Minority, &[LastingFault::CannotSend]));
    for kind in [Impairment::Down, Impairment::CannotSend] {
        assert!(drawn.iter().any(|(_, how)| *how == kind));
    }
}
