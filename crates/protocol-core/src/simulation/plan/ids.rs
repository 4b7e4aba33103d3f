//! Gives the spares high and sparse ids, and lets some of them succeed the founders.
//!
//! Only a protocol can create the state of a cluster that has outlived its founders. So the operator replaces them one by
//! one, before the faults begin. The faults and the steps that were drawn for a founder then apply to its successor.

use super::course::SeedCourse;
use super::phases::RunPhases;
use super::restrictions::SeedFreedom;
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_harness::sampler::{Draw, MILLI};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{OperatorStep, OperatorVerb, Plan, PlanKey, Timed};

/// The share of these seeds whose founders are replaced.
const REPLACED_PERCENT: u64 = 50;
/// The time for the first election, and for the replacement of each founder, in timeouts.
const FIRST_TIMEOUTS: u64 = 3;
const TIMEOUTS_PER_FOUNDER: u64 = 2;

/// Draws distinct ids in ascending order. The last is the highest that the world has, in half of the seeds.
fn draw_sparse(mut free: Vec<u8>, count: usize, draw: &mut Draw) -> Option<Vec<u8>> {
    let mut ids: PeerSet = free.pop_if(|_| draw.percent(50)).map(NodeId).into_iter().collect();
    while ids.len() < count {
        let place = draw.between(0, free.len().checked_sub(1)? as u64);
        ids = ids.with(NodeId(free.swap_remove(place as usize)));
    }
    Some(ids.iter().map(|id| id.0).collect())
}

pub(super) fn draw(plan: &mut Plan, course: &SeedCourse<'_>, draw: &mut Draw) {
    let (nodes, clients) = (plan.schedule.nodes, plan.schedule.clients);
    let founders = plan.get(&PlanKey::Founders).map_or(nodes, |count| count as u8);
    if nodes == founders {
        return;
    }
    // A node has to be Byzantine from its start, and the successor of a founder would become so later.
    let has_liar =
        plan.schedule.faults.iter().any(|timed| timed.fault.effect() == Some(&StrikeEffect::Byzantine));
    let is_replaced = draw.percent(REPLACED_PERCENT) && !has_liar;
    let replaced = if is_replaced { course.planner.node_groups(founders)[0].len() } else { 0 };
    let free = (founders..(MAX_NODES as u8).saturating_sub(clients)).collect();
    let Some(later) = draw_sparse(free, replaced + usize::from(nodes - founders), draw) else { return };
    let (successors, spares) = later.split_at(replaced);
    let kept: Vec<u8> = (replaced as u8..founders).collect();
    plan.spread_ids(&[successors, &kept, spares].concat());
    later.iter().for_each(|id| plan.set(PlanKey::Spare(*id), 0));
    if replaced > 0 {
        replace_founders(plan, course, founders, successors);
    }
}

fn replace_founders(plan: &mut Plan, course: &SeedCourse<'_>, founders: u8, successors: &[u8]) {
    // A spare that ran beside the founders would learn of their successors from them.
    plan.set(PlanKey::LateSpares, 1);
    let (planner, spec) = (course.planner, &course.planner.simulation);
    // Otherwise the time of the heal has to stay, and the replacements take place during the faults.
    if course.restrictions.allows(SeedFreedom::MovedHeal) && spec.device_size.is_none() {
        let RunPhases { window, timeout, .. } = RunPhases::of(spec, plan);
        let delay = timeout * (FIRST_TIMEOUTS + TIMEOUTS_PER_FOUNDER * successors.len() as u64);
        plan.schedule.faults.iter_mut().for_each(|timed| timed.at += delay);
        plan.schedule.end += delay;
        plan.set(PlanKey::WorkloadMillis, (window + delay) / MILLI);
    }

    let exposed = planner.exposed_to_crashes(PeerSet::first(founders.into()));
    let may_add_first = planner.member_counts(founders).contains(&(successors.len() + 1));
    let mut members = PeerSet::first(successors.len());
    let mut steps = Vec::new();
    for (founder, successor) in (0..).map(NodeId).zip(successors.iter().copied().map(NodeId)) {
        let staying = members.without(founder).iter().next().unwrap_or(founder);
        members = members.without(founder).with(successor);
        let add = (staying, OperatorVerb::Add, PeerSet::one(successor));
        let remove = (staying, OperatorVerb::Remove, PeerSet::one(founder));
        if planner.operator_takes_sets() {
            steps.push((staying, OperatorVerb::SetMembers, members));
        } else {
            steps.extend(if may_add_first { [add, remove] } else { [remove, add] });
        }
        if exposed.contains(founder) {
            steps.push((founder, OperatorVerb::SwitchOff, PeerSet::one(founder)));
        }
    }
    let entries = steps.into_iter().map(|(server, verb, nodes)| {
        let step = OperatorStep { waits: true, ..OperatorStep::new(verb, nodes) };
        Timed::new(MILLI, PlannedStrike::new(server.0, StrikeEffect::Operator(step)))
    });
    let faults = &mut plan.schedule.faults;
    let first = faults.partition_point(|timed| timed.at < MILLI);
    faults.splice(first..first, entries);
}
