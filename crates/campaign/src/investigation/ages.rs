//! What makes the cluster of a plan an aged one, in words: its ids, its devices and its uptimes.

use seedfast_boundary::PeerSet;
use seedfast_harness::assumptions::ClusterAssumption;
use seedfast_sim::{Nanos, Plan, PlanKey};

const DAY: Nanos = 24 * 3600 * 1_000_000_000;

/// Returns one clause for each of its ages.
pub(super) fn describe(plan: &Plan) -> Vec<String> {
    let mut clauses = Vec::new();
    let vacant = plan.vacant_ids();
    if !vacant.is_empty() {
        let founders = PeerSet::first(plan.get(&PlanKey::Founders).unwrap_or_default() as usize);
        let spares = PeerSet::first(plan.schedule.nodes.into()).and_not(founders.or(vacant));
        let names: Vec<String> = spares.iter().map(|spare| spare.to_string()).collect();
        clauses.push(format!("ids are sparse (spares: {})", names.join(", ")));
    }
    for (key, factor) in &plan.workload {
        if let (PlanKey::DeviceFactor(node), 2..) = (key, factor) {
            clauses.push(format!("the device of n{node} is {factor} times as large"));
        }
    }
    for (node, clock) in plan.schedule.clocks.iter().enumerate() {
        let tenths = clock.monotonic_offset / (DAY / 10);
        if tenths >= 10 {
            clauses.push(format!("n{node} has been up for {}.{} days", tenths / 10, tenths % 10));
        }
    }
    clauses
}

/// Returns for each of its ages the statement that rules it out. A shrunk plan has only the ages that its failure needs.
pub(super) fn advice(plan: &Plan) -> Vec<String> {
    // Only the seeds of a `Protocol` draw ages, and only their plans have a timeout.
    if !plan.has(&PlanKey::TimeoutMillis) {
        return Vec::new();
    }
    let violated = ClusterAssumption::ALL.iter().filter(|assumption| assumption.is_violated_by(plan));
    let row = |assumption: &ClusterAssumption| {
        let age = assumption.age();
        format!(
            "aged        if no real cluster has {age}, declare `assumes(ClusterAssumption::{assumption:?})`"
        )
    };
    violated.map(row).collect()
}
