//! A run in steps, between which a job can take checkpoints. The steps do not show in the trace.

use super::{RunOutput, RunRequest, World};
use crate::draw::Branch;
use crate::plan::Plan;
use crate::scene::Scene;
use crate::schedule::Nanos;
use crate::trace::TraceSink;

/// Prepares a world for a plan, so that the caller can [step](World::step) through its run.
pub fn begin_run(world: &mut World, seed: u64, plan: &Plan, scene: &mut dyn Scene) {
    world.reset(seed, &plan.schedule, scene);
}

/// Gives a booted world the seed, the faults and the end of a plan.
pub fn begin_booted(world: &mut World, request: RunRequest<'_>, scene: &mut dyn Scene) {
    if let Err(panic) = crate::panics::catch(|| world.adopt(request.seed, &request.plan.schedule, scene)) {
        world.cx.panicked(*panic);
    }
}

/// Processes the events before a time, and returns whether the run continues.
pub fn run_before(world: &mut World, time: Nanos, scene: &mut dyn Scene, trace: &mut dyn TraceSink) -> bool {
    let ran = crate::panics::catch(|| {
        while !world.has_ended() && world.cx.timeline.first().is_some_and(|next| next.at() < time) {
            world.step(scene, trace);
        }
    });
    if let Err(panic) = ran {
        world.cx.panicked(*panic);
    }
    !world.has_ended()
}

/// Completes a run that has [begun](begin_booted).
pub fn run_rest(
    world: &mut World,
    request: RunRequest<'_>,
    branch: Option<Branch>,
    scene: &mut dyn Scene,
    trace: &mut dyn TraceSink,
) -> RunOutput {
    let RunRequest { seed, plan, until, .. } = request;
    let output = world.run_at_most(|_, _, _, _| {}, branch, until, seed, &plan.schedule, scene, trace);
    RunOutput { history: if request.history { scene.history() } else { String::new() }, ..output }
}
