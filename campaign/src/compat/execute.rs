//! Runs one plan in a world that may have run others before.

use crate::base::user_error::UserError;
use crate::run::execute as typed;
use seedfast_sim::__private::{PlanRun, RunPlan};
use seedfast_sim::{Outcome, Plan, RunOutput, RunRequest, Scenario, Scene, TraceSink, World};

#[doc(hidden)]
pub use typed::refusing_on_panic;

/// Runs `plan`, drawn for `seed` or read from a bundle, and writes the trace to `sink`.
///
/// # Errors
/// If the scenario refuses the plan, or panics when it creates its scene.
pub fn execute(
    world: &mut World,
    scenario: &dyn Scenario,
    seed: u64,
    plan: &Plan,
    sink: &mut dyn TraceSink,
) -> Result<Outcome, UserError> {
    typed::execute(world, scenario, seed, &RunPlan::of_released(plan), sink)
}

#[doc(hidden)]
pub fn run(
    world: &mut World,
    scenario: &dyn Scenario,
    request: RunRequest<'_>,
    sink: &mut dyn TraceSink,
) -> Result<RunOutput, UserError> {
    PlanRun::of_released(request, |run| typed::run(world, scenario, run, sink))
}

#[doc(hidden)]
pub fn plan(scenario: &dyn Scenario, seed: u64) -> Result<Plan, UserError> {
    Ok(typed::plan(scenario, seed)?.released())
}

#[doc(hidden)]
pub fn scene(scenario: &dyn Scenario, seed: u64, plan: &Plan) -> Result<Box<dyn Scene>, UserError> {
    typed::scene(scenario, seed, &RunPlan::of_released(plan))
}
