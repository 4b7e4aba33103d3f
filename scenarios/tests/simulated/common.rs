//! Runs scenarios without a trace.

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
