//! Runs scenarios without a trace.

use seedfast_campaign::LegacyPlan;
use seedfast_sim::{NoTrace, Outcome, Plan, Scenario, World};

/// Runs the plan that `scenario` draws for `seed`.
pub(crate) fn run(world: &mut World, scenario: &dyn Scenario, seed: u64) -> Outcome {
    run_plan(world, scenario, &scenario.plan(seed), seed)
}

/// Runs any plan of `scenario`.
pub(crate) fn run_plan(world: &mut World, scenario: &dyn Scenario, plan: &Plan, seed: u64) -> Outcome {
    let mut scene = scenario.scene(plan, seed).expect("the plan is valid");
    world.run(seed, &plan.schedule, &mut *scene, &mut NoTrace)
}

/// Reads a file of `tests/plans`. Those have the form that bundles had up to format 6.
pub(crate) fn saved_plan(json: &str) -> Plan {
    serde_json::from_str::<LegacyPlan>(json).expect("the saved plan is complete").into_plan()
}
