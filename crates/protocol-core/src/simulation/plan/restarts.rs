//! The operator's restarts: with a device that `grow` has enlarged, or with another value of a setting.

use super::course::SeedCourse;
use super::devices::{DEVICE_FACTORS, LARGE_DEVICE, simulated_geometry};
use super::phases::RunPhases;
use crate::simulation::statements::ProtocolPlanner;
use seedfast_boundary::PeerSet;
use seedfast_harness::sampler::{Draw, MILLI};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{OperatorStep, Plan, PlanKey, Timed};

/// The share of the further nodes that get the same step, as in a rollout that has not ended.
const FOLLOWING_PERCENT: u64 = 50;
/// The unit of the sizes that `grow` accepts.
pub(in crate::simulation) const BLOCK: usize = 4096;

fn exposed_nodes(planner: &ProtocolPlanner<'_>, plan: &Plan) -> PeerSet {
    planner.exposed_to_crashes(PeerSet::first(plan.schedule.nodes.into()))
}

pub(super) fn draw_growth(plan: &mut Plan, course: &SeedCourse<'_>, draw: &mut Draw) {
    let planner = course.planner;
    let usual = simulated_geometry(planner, plan).capacity;
    if usual >= LARGE_DEVICE {
        return;
    }
    let bytes = usual * draw.one_of(&DEVICE_FACTORS);
    let nodes = exposed_nodes(planner, plan).iter();
    let with_logs = nodes.filter(|node| planner.definition.group_of(*node).formatter.is_none());
    let step = OperatorStep::grow(bytes.next_multiple_of(BLOCK as u64));
    add_rollout(planner, plan, &step, with_logs.collect(), draw);
}

pub(super) fn draw_setting(plan: &mut Plan, course: &SeedCourse<'_>, draw: &mut Draw) {
    let planner = course.planner;
    let changeable = planner.changeable_settings(plan);
    if changeable.is_empty() {
        return;
    }
    let name = draw.one_of(&changeable);
    let (low, high) = planner.definition.settings[name].simulated.clone().into_inner();
    let present = plan.get(&PlanKey::named(name)).unwrap_or(low);
    // The ends of a range differ most from other values.
    let others = [low, high - 1, draw.between(low, high - 1)];
    let other = draw.one_of(&others);
    let value = if other < present { other } else { other + 1 };
    let nodes = exposed_nodes(planner, plan);
    add_rollout(planner, plan, &OperatorStep::set(name, value), nodes, draw);
}

/// Gives the step to one of the nodes and perhaps to others, each at a time of its own.
fn add_rollout(
    planner: &ProtocolPlanner<'_>,
    plan: &mut Plan,
    step: &OperatorStep,
    nodes: PeerSet,
    draw: &mut Draw,
) {
    let RunPhases { window, timeout, .. } = RunPhases::of(&planner.simulation, plan);
    let first = nodes.iter().nth(draw.between(0, nodes.len().saturating_sub(1) as u64) as usize);
    let faults = &mut plan.schedule.faults;
    for node in nodes.iter() {
        let at = draw.between(MILLI, window - 1);
        let delay = Some(draw.between(MILLI, timeout));
        let is_quiet = faults.iter().any(|timed| match timed.fault.effect() {
            Some(StrikeEffect::Quiet { lasts }) => (timed.at..timed.at + lasts).contains(&at),
            _ => false,
        });
        if (draw.percent(FOLLOWING_PERCENT) || Some(node) == first) && !is_quiet {
            let effect = StrikeEffect::Operator(OperatorStep { delay, ..step.clone() });
            faults.push(Timed::new(at, PlannedStrike::new(node.0, effect)));
        }
    }
    faults.shared_sort_by_key(|timed| timed.at);
}
