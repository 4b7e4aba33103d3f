//! The plans that would copy the most bytes have traces of a bounded size.

use crate::common::run_plan;
use seedfast_scenarios::library::{EVERYTHING, PARTIAL_FAILURE};
use seedfast_sim::{Plan, Scenario, World};

const MAX_TRACE_BYTES: u64 = 200_000_000;

/// Returns a number that grows with the count and the size of the snapshots that a plan forces.
fn snapshot_load(plan: &Plan) -> u64 {
    let workload = &plan.workload;
    let written = workload[&"commands".into()] * workload[&"padding".into()];
    let interval_kib = workload[&"snapshot-kib".into()]
        .min(workload[&"log-kib".into()] / 2)
        .min(workload[&"journal-kib".into()] / 2);
    let snapshots = ((written >> 10) / interval_kib)
        .max(workload[&"commands".into()] / workload[&"snapshot-slots".into()]);
    snapshots * written.min(workload[&"store-total".into()]) * u64::from(plan.schedule.nodes)
}

#[test]
fn the_plan_with_the_most_snapshot_bytes_has_a_bounded_trace() {
    for scenario in [&EVERYTHING, &PARTIAL_FAILURE] {
        let plans = (0..1_000).map(|seed| (seed, scenario.plan(seed)));
        let (seed, plan) = plans.max_by_key(|(_, plan)| snapshot_load(plan)).expect("there are plans");
        let outcome = run_plan(&mut World::new(), scenario, &plan, seed);
        assert_eq!(outcome.broken, None, "{} {seed}", scenario.name());
        assert!(outcome.trace_bytes < MAX_TRACE_BYTES, "{} {seed}: {}", scenario.name(), outcome.trace_bytes);
    }
}
