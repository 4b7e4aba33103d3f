//! Runs one plan in a world that may have run others before.

use crate::base::hint::ReplayHint;
use crate::base::panics::quietly;
use crate::base::parameters;
use crate::base::stack::{Nesting, naming_overflow};
use crate::base::user_error::UserError;
use seedfast_sim::draw::Branch;
use seedfast_sim::trace::{NoTrace, TraceSink};
use seedfast_sim::{
    DescribedWrite, Outcome, Plan, PlanKey, RunOutput, RunRequest, Scenario, Scene, World, run_plan,
    with_described_writes,
};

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
    Ok(run(world, scenario, RunRequest::whole(seed, plan), sink)?.outcome)
}

/// Runs a plan as far as it is requested: in `world`, unless the scenario has an executor of its own.
///
/// # Errors
/// As [`execute`].
pub fn run(
    world: &mut World,
    scenario: &dyn Scenario,
    request: RunRequest<'_>,
    sink: &mut dyn TraceSink,
) -> Result<RunOutput, UserError> {
    match scenario.executor() {
        Some(executor) => {
            executor.execute(request, sink).map_err(|why| refused(scenario, request.seed, &why))
        }
        None => run_scene(world, scenario, request, None, sink),
    }
}

fn run_scene(
    world: &mut World,
    scenario: &dyn Scenario,
    request: RunRequest<'_>,
    branch: Option<Branch>,
    sink: &mut dyn TraceSink,
) -> Result<RunOutput, UserError> {
    on_stack_of(scenario, request.seed, request.plan, || {
        let mut scene = scene(scenario, request.seed, request.plan)?;
        let output = run_plan(world, request, branch, &mut *scene, sink);
        match scene.report().and_then(|report| report.refusal()) {
            Some(why) => Err(refused(scenario, request.seed, &why)),
            None => Ok(output),
        }
    })
}

/// Runs `work` with the limit of nesting and the stack of a plan.
pub(crate) fn on_stack_of<T>(scenario: &dyn Scenario, seed: u64, plan: &Plan, work: impl FnOnce() -> T) -> T {
    let nesting = Nesting::deep_if(scenario.has_deep_values() || plan.has(&PlanKey::DeepValues));
    naming_seed(scenario, seed, || nesting.enter(work))
}

/// The plan may be a shrunk or a stored one, which the seed alone would not draw.
fn naming_seed<T>(scenario: &dyn Scenario, seed: u64, work: impl FnOnce() -> T) -> T {
    let run = || format!("a run of `{}` with seed {seed}", parameters::split(scenario.name()).0);
    naming_overflow(&|| (run(), "the same command".to_owned()), work)
}

/// Runs a plan for a reader, and also returns the writes that its processes have described.
pub(crate) fn run_described(
    world: &mut World,
    scenario: &dyn Scenario,
    request: RunRequest<'_>,
    sink: &mut dyn TraceSink,
) -> Result<(RunOutput, Vec<DescribedWrite>), UserError> {
    let (output, writes) = with_described_writes(world, |world| run(world, scenario, request, sink));
    Ok((output?, writes))
}

/// Runs a plan whose draws change at a branch.
pub(crate) fn branch(
    world: &mut World,
    scenario: &dyn Scenario,
    seed: u64,
    plan: &Plan,
    branch: Branch,
) -> Result<Outcome, UserError> {
    let request = RunRequest::whole(seed, plan);
    let output = match scenario.executor() {
        Some(executor) => {
            executor.execute_branch(request, branch).map_err(|why| refused(scenario, seed, &why))?
        }
        None => run_scene(world, scenario, request, Some(branch), &mut NoTrace)?,
    };
    Ok(output.outcome)
}

/// Returns the plan that the scenario draws for `seed`.
///
/// # Errors
/// If the scenario panics.
pub(crate) fn plan(scenario: &dyn Scenario, seed: u64) -> Result<Plan, UserError> {
    // A protocol runs once before it draws its first plan.
    let drawn = naming_seed(scenario, seed, || quietly(|| scenario.plan(seed)));
    let mut plan = drawn.map_err(|panic| panicked(scenario, seed, "drew its plan", &panic))?;
    // A schedule that comes straight from a `FaultMix` lists its limits.
    plan.schedule.gather_limits();
    Ok(plan)
}

/// Creates the scene of one run: its processes, its clients and its judge.
///
/// # Errors
/// If the scenario refuses the plan, or panics.
pub(crate) fn scene(scenario: &dyn Scenario, seed: u64, plan: &Plan) -> Result<Box<dyn Scene>, UserError> {
    match quietly(|| scenario.scene(plan, seed)) {
        Ok(Ok(scene)) => Ok(scene),
        Ok(Err(why)) => Err(refused(scenario, seed, &why)),
        Err(panic) => Err(panicked(scenario, seed, "created its scene", &panic)),
    }
}

/// Calls `create`, which creates a scene for an executor, and turns its panic into the reason for a refusal.
pub fn refusing_on_panic<T>(create: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    quietly(create).unwrap_or_else(|panic| Err(format!("it panicked when it created its scene: {panic}")))
}

fn refused(scenario: &dyn Scenario, seed: u64, why: &str) -> UserError {
    UserError::new(format!("scenario `{}` cannot run the plan of seed {seed}: {why}", scenario.name()))
}

fn panicked(scenario: &dyn Scenario, seed: u64, doing: &str, panic: &str) -> UserError {
    let name = scenario.name();
    UserError::new(format!("scenario `{name}` panicked when it {doing} for seed {seed}: {panic}"))
        .advising(format!("`{}` reproduces it", ReplayHint::Seed.command(name, seed)))
}
