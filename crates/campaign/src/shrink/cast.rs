//! Generates plans with fewer nodes and fewer clients.

use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{Fault, Plan, Schedule};

/// The largest cluster for which the removal of every pair of nodes is tried.
const PAIRS: u8 = 9;

/// Returns the number of nodes, which is below that of the schedule if some ids are vacant.
pub(super) fn node_count(plan: &Plan) -> u8 {
    plan.schedule.nodes - plan.vacant_ids().len() as u8
}

/// Returns the plan for every smaller cluster that is worth a try: without any two nodes (which makes the majority
/// smaller), and without any one.
pub(crate) fn without_nodes(plan: &Plan) -> Vec<Plan> {
    let nodes = plan.schedule.nodes;
    let mut found = without_vacant_ids(plan);
    if (4..=PAIRS).contains(&nodes) {
        for first in 0..nodes {
            // The node with the higher number is removed first, so that the second number still means the same node.
            for second in 0..first {
                found.push(without_node(&without_node(plan, first), second));
            }
        }
    }
    if nodes > 1 {
        found.extend((0..nodes).rev().map(|node| without_node(plan, node)));
    }
    found
}

/// Returns the plans without all vacant ids, and without the highest half of them, a quarter, and so on.
fn without_vacant_ids(plan: &Plan) -> Vec<Plan> {
    let vacant: Vec<u8> = plan.vacant_ids().iter().map(|id| id.0).collect();
    let counts = std::iter::successors(Some(vacant.len()), |count| Some(count / 2));
    let without =
        |count| vacant.iter().rev().take(count).fold(plan.clone(), |plan, id| without_node(&plan, *id));
    counts.take_while(|count| *count > 1).map(without).collect()
}

/// Returns the plan without one node. The node's faults are removed, and the nodes after it are renumbered.
fn without_node(plan: &Plan, gone: u8) -> Plan {
    let mut plan = plan.clone();
    plan.remove_numbers_of(gone);
    let schedule = &mut plan.schedule;
    schedule.nodes -= 1;
    if usize::from(gone) < schedule.clocks.len() {
        schedule.clocks.remove(usize::from(gone));
    }
    let up = |endpoint: &mut u8| *endpoint -= u8::from(*endpoint > gone);
    schedule.faults.retain_mut(|timed| keep(&mut timed.fault, &|endpoint| endpoint == gone, &up));
    plan
}

/// Removes endpoints from a fault and renumbers the others. Returns whether anything of the fault is left.
fn keep(fault: &mut Fault, is_gone: &dyn Fn(u8) -> bool, rename: &dyn Fn(&mut u8)) -> bool {
    if let Some(rule) = fault.triggers_mut() {
        rule.limits.retain(|limit| keep(&mut limit.clone(), is_gone, rename));
    }
    if let Fault::Partition { groups, .. } = fault {
        for group in groups.iter_mut() {
            group.retain(|member| !is_gone(*member));
        }
        groups.retain(|group| !group.is_empty());
    }
    let mut names_gone = false;
    fault.each_endpoint(|endpoint| names_gone |= is_gone(*endpoint));
    fault.each_endpoint(|endpoint| rename(endpoint));
    !names_gone
}

/// Returns the plans with fewer clients, the fewest first.
pub(crate) fn without_clients(plan: &Plan) -> Vec<Plan> {
    let Schedule { nodes, clients, .. } = plan.schedule;
    let mut counts = vec![0, 1, 2, clients / 2, clients.saturating_sub(1)];
    counts.retain(|fewer| *fewer < clients);
    counts.shared_sort();
    counts.dedup();
    let smaller = |fewer| {
        let mut plan = plan.clone();
        plan.schedule.clients = fewer;
        let is_gone = |endpoint| endpoint >= nodes + fewer;
        plan.schedule.faults.retain_mut(|timed| keep(&mut timed.fault, &is_gone, &|_| ()));
        plan
    };
    counts.into_iter().map(smaller).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_sim::{Clock, Impairment, Target, Timed};

    fn plan(faults: Vec<Fault>) -> Plan {
        let clocks = (0..5).map(|drift| Clock { drift, ..Clock::default() }).collect();
        let faults = faults.into_iter().map(|fault| Timed::new(1, fault)).collect();
        let schedule = Schedule { nodes: 5, clients: 2, end: 9, clocks, faults, ..Schedule::default() };
        Plan::new(schedule, Default::default())
    }

    fn cut_off(node: u8, from: u8) -> Fault {
        Fault::Impair { target: Target::Node(node), how: Impairment::CutOffFrom(from), lasts: None }
    }

    #[test]
    fn removing_a_node_removes_only_its_own_faults() {
        let plan = plan(vec![
            Fault::Restart { node: 1 },
            Fault::Restart { node: 2 },
            Fault::Sever { from: 1, to: 4, lasts: 1 },
            Fault::Sever { from: 0, to: 6, lasts: 1 },
            Fault::Partition { groups: vec![vec![1], vec![0, 2, 5]], lasts: None },
            Fault::Freeze { target: Target::Focus, lasts: 1 },
            cut_off(0, 1),
            cut_off(0, 3),
        ]);
        let smaller = without_node(&plan, 1).schedule;
        let faults: Vec<Fault> = smaller.faults.into_iter().map(|timed| timed.fault).collect();
        assert_eq!(
            faults,
            [
                Fault::Restart { node: 1 },
                Fault::Sever { from: 0, to: 5, lasts: 1 },
                Fault::Partition { groups: vec![vec![0, 1, 4]], lasts: None },
                Fault::Freeze { target: Target::Focus, lasts: 1 },
                cut_off(0, 2),
            ]
        );
        let drifts: Vec<i64> = smaller.clocks.iter().map(|clock| clock.drift).collect();
        assert_eq!(drifts, [0, 2, 3, 4]);
        let all = without_nodes(&plan);
        assert_eq!(all.len(), 10 + 5);
        assert!(all[..10].iter().all(|plan| plan.schedule.nodes == 3 && plan.schedule.check().is_ok()));
    }

    #[test]
    fn clients_are_removed_from_the_end_with_their_faults() {
        let plan =
            plan(vec![Fault::Sever { from: 0, to: 6, lasts: 1 }, Fault::Sever { from: 0, to: 5, lasts: 1 }]);
        let found = without_clients(&plan);
        let shapes: Vec<(u8, usize)> =
            found.iter().map(|plan| (plan.schedule.clients, plan.schedule.faults.len())).collect();
        assert_eq!(shapes, [(0, 0), (1, 1)]);
    }
}
