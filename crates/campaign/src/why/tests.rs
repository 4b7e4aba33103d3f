//! Branches and the search, on a protocol and on curves whose steps are known.

use super::curve::FailureCurve;
use crate::run::trial::Trial;
use crate::run::variation;
use seedfast_boundary::{Input, Now, Outbox, Process};
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_scenarios::toy::TOY_DOUBLE_VOTE;
use seedfast_sim::draw::KeyedDraws;
use seedfast_sim::trace::Memory;
use seedfast_sim::{RunRequest, Scenario, World, run_plan};

#[test]
fn a_branch_has_the_same_events_until_its_time_and_others_after_it() {
    let events = |(case, branch): (Trial, _)| {
        let (mut scene, mut trace) =
            (TOY_DOUBLE_VOTE.scene(&case.plan, case.seed).unwrap(), Memory::default());
        run_plan(
            &mut World::new(),
            RunRequest::whole(case.seed, &case.plan),
            branch,
            &mut *scene,
            &mut trace,
        );
        crate::model::records(&trace.0)
            .map(|event| (event.at.as_nanos(), format!("{event:?}")))
            .collect::<Vec<_>>()
    };
    let case = Trial { seed: 26, plan: TOY_DOUBLE_VOTE.plan(26) };
    let original = events((case.clone(), None));
    for (after, _) in original[..original.len() / 2].iter().step_by(5) {
        let kept = original.partition_point(|(at, _)| at <= after);
        let (varied, branch) = variation::branch(&TOY_DOUBLE_VOTE, &case, Some(*after), *after);
        // The draws alone must change the run too.
        for branched in [events((varied, branch)), events((case.clone(), branch))] {
            assert_eq!(branched[..kept], original[..kept]);
            assert_ne!(branched, original);
        }
    }
}

#[test]
fn every_branch_keeps_the_rule_of_the_triggers() {
    struct UnstartedNode;
    impl Process for UnstartedNode {
        fn turn(&mut self, _: Now, _: Input, _: &mut Outbox) {}
    }
    let cluster = ProcessCluster::new("unstarted", 3, |_| UnstartedNode);
    let mut cases = (0..1_000).map(|seed| Trial { seed, plan: cluster.plan(seed) });
    let case = cases.find(|case| case.plan.schedule.has_triggers()).unwrap();
    for after in [None, Some(0)] {
        assert_eq!(variation::branch(&cluster, &case, after, 1).0.plan, case.plan);
    }
}

/// Refines a survey of 1,000 positions with known percentages, and returns the steepest window.
fn steepest(seed: u64, percent: impl Fn(usize) -> u64) -> Option<(usize, usize)> {
    let (mut curve, mut runs) = (FailureCurve::default(), 0);
    let mut next = (0..=1_000).step_by(50).collect::<Vec<_>>().repeat(2);
    while !next.is_empty() && runs < 1_000 {
        for position in next.repeat(8) {
            runs += 1;
            curve
                .0
                .entry(position)
                .or_default()
                .add(KeyedDraws::of(seed, runs).below(0, 100) < percent(position));
        }
        next = curve.refinements();
    }
    curve.rises().first().map(|rise| (rise.from, rise.to))
}

#[test]
fn a_step_is_found_after_a_decline_and_none_in_noise() {
    let percent = |position| match position {
        0..=200 => 60,
        201..=617 => 3,
        618..=900 => 60,
        _ => 100,
    };
    let found = (0..20).filter(|seed| steepest(*seed, percent) == Some((617, 618))).count();
    let invented = (0..20).filter(|seed| steepest(*seed, |_| 40).is_some()).count();
    assert!(found >= 18 && invented <= 1, "{found} found, {invented} invented");
}

#[test]
fn only_a_plan_that_was_cut_gets_more_time() {
    let scenario = seedfast_scenarios::all()[0];
    let whole = Trial { seed: 1, plan: scenario.plan(1) };
    assert!(variation::uncut(scenario, &whole).is_none());
    let mut cut = whole.clone();
    cut.plan.schedule.faults.clear();
    cut.plan.schedule.end = 1;
    let longer = variation::uncut(scenario, &cut).unwrap().plan.schedule;
    assert_eq!((longer.end, longer.faults.len()), (whole.plan.schedule.end, 1));
}
