//! Draws the rollout of a seed, and adds its upgrades to the usual faults.

use super::course::SeedCourse;
use crate::simulation::statements::old_build::Rollback;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_harness::sampler::{Draw, MILLI};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, Impairment, Nanos, Plan, PlanKey, Schedule, Target, Timed};

#[derive(Clone, Copy, PartialEq)]
enum RolloutKind {
    /// Some founders are never upgraded, so the final checks apply to a mixture.
    Stalled,
    Rolling,
    RolledBack,
    FullStop,
}

/// The rollouts with their names and weights. A stalled one finds most bugs, and a full stop hardly any of its own.
const ROLLOUTS: [(RolloutKind, &str, usize); 4] = [
    (RolloutKind::Stalled, "stalled", 8),
    (RolloutKind::Rolling, "rolling", 5),
    (RolloutKind::RolledBack, "rolled-back", 5),
    (RolloutKind::FullStop, "full-stop", 2),
];
/// The times for which a node is down, in hundredths of the protocol's timeout. The shortest leaves a leader its term.
const DOWNTIMES: [u64; 4] = [1, 10, 50, 200];
/// The share of the stalled rollouts in which a node stays down, so that a quorum needs both builds.
const LOST_MACHINE_PERCENT: u64 = 50;

fn shuffled(nodes: PeerSet, draw: &mut Draw) -> Vec<NodeId> {
    let mut order: Vec<NodeId> = nodes.iter().collect();
    for last in (1..order.len()).rev() {
        order.swap(last, draw.between(0, last as u64) as usize);
    }
    order
}

/// Returns the nodes that a plan upgrades, and then those that it rolls back, each in their order.
fn draw_steps(kind: RolloutKind, order: Vec<NodeId>, most: usize, draw: &mut Draw) -> [Vec<NodeId>; 2] {
    if matches!(kind, RolloutKind::Rolling | RolloutKind::FullStop) {
        return [order, Vec::new()];
    }
    let upgraded = order[..draw.between(1, most as u64) as usize].to_vec();
    let returning =
        if kind == RolloutKind::RolledBack { upgraded.iter().copied().collect() } else { PeerSet::EMPTY };
    [upgraded, shuffled(returning, draw)]
}

/// Inserts a step by its time. One within a quiet stretch waits for its end.
fn insert(schedule: &mut Schedule, mut at: Nanos, step: Fault) {
    for timed in &schedule.faults {
        if let Some(StrikeEffect::Quiet { lasts }) = timed.fault.effect()
            && (timed.at..=timed.at + lasts).contains(&at)
        {
            at = timed.at + lasts + 1;
        }
    }
    if schedule.heal_time().is_none_or(|heal| at < heal) {
        let place = schedule.faults.iter().position(|timed| timed.at > at).unwrap_or(schedule.faults.len());
        schedule.faults.insert(place, Timed::new(at, step));
    }
}

pub(super) fn draw(plan: &mut Plan, course: &SeedCourse<'_>, draw: &mut Draw) {
    let planner = course.planner;
    let Some(old) = &planner.simulation.old else { return };
    let all = PeerSet::first(plan.schedule.nodes.into());
    let founders = plan.get(&PlanKey::Founders).map_or(all, |founders| PeerSet::first(founders as usize));
    let choosing = planner.nodes_with_drawn_builds(all, founders);
    let new_at_start = PeerSet(draw.between(0, u64::MAX)).and(choosing);
    if !new_at_start.is_empty() {
        plan.set(PlanKey::NewAtStart, new_at_start.0);
    }

    let restarted = planner.exposed_to_crashes(all).and_not(new_at_start);
    let candidates = restarted.and(founders).len();
    let most_stalled = candidates.min(founders.len() - 1);
    let most_rolled_back = match old.rollback {
        Rollback::Never => 0,
        // Removing the last old member would complete the upgrade, unknown to the nodes that have gone back.
        Rollback::UntilAllUpgraded if plan.has(&PlanKey::Founders) && planner.operator_changes_members() => 0,
        Rollback::UntilAllUpgraded => most_stalled,
        Rollback::UntilLine(_) | Rollback::Always => candidates,
    };
    let is_possible = |kind| match kind {
        RolloutKind::Stalled => most_stalled > 0,
        RolloutKind::Rolling => true,
        RolloutKind::RolledBack => most_rolled_back > 0,
        RolloutKind::FullStop => planner.simulation.assumptions.max_down.is_none(),
    };
    let possible = ROLLOUTS.into_iter().filter(|(kind, ..)| is_possible(*kind));
    let weighted: Vec<_> = possible.flat_map(|(kind, name, weight)| vec![(kind, name); weight]).collect();
    let (kind, name) = draw.one_of(&weighted);
    plan.set(PlanKey::Rollout(name.to_owned()), 0);

    let (nodes, most) = match kind {
        RolloutKind::Stalled => (restarted.and(founders), most_stalled),
        RolloutKind::RolledBack => (restarted.and(founders), most_rolled_back),
        RolloutKind::Rolling | RolloutKind::FullStop => (restarted, restarted.len()),
    };
    let [upgraded, returning] = draw_steps(kind, shuffled(nodes, draw), most, draw);
    let timeout = plan.get(&PlanKey::TimeoutMillis).unwrap_or_default().max(100) * MILLI;
    let schedule = &mut plan.schedule;
    let end = schedule.heal_time().unwrap_or(schedule.end);
    // Most rollouts are early, and most rollbacks late, so that the new build meets most of the faults.
    let middle = end / draw.one_of(if kind == RolloutKind::RolledBack { &[2, 3, 5] } else { &[1, 2, 4] });
    let stop = draw.between(middle / 10, middle);
    for (nodes, times, is_rollback) in
        [(upgraded, middle / 10..middle, false), (returning, end - middle..end, true)]
    {
        let interval = (times.end - times.start) / nodes.len().max(1) as u64;
        for (node, number) in nodes.into_iter().zip(0..) {
            let own_time = times.start + number * interval + draw.between(0, interval);
            let at = if kind == RolloutKind::FullStop { stop } else { own_time };
            let lasts = timeout / 100 * draw.one_of(&DOWNTIMES);
            insert(
                schedule,
                at,
                PlannedStrike::new(node.0, StrikeEffect::Upgrade { lasts, is_rollback }).into(),
            );
        }
    }

    let survives_loss = planner.simulation.assumptions.down_limit().is_some();
    let has_impairment = schedule.has_fault(&|fault| matches!(fault, Fault::Impair { lasts: None, .. }));
    if kind == RolloutKind::Stalled && survives_loss && !has_impairment && draw.percent(LOST_MACHINE_PERCENT)
    {
        let target = Target::Node(shuffled(nodes, draw)[0].0);
        let loss = Fault::Impair { target, how: Impairment::Down, lasts: None };
        insert(schedule, draw.between(end / 2, end), loss);
    }
}
