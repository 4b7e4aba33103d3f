//! Runs a seed with a canary, and decides whether a judge has caught it.

use super::protocol_scene;
use super::scene::ProtocolScene;
use crate::log::DamageFilter;
use crate::simulation::statements::ProtocolPlanner;
use seedfast_boundary::NodeId;
use seedfast_sim::{
    Canary, CanaryCatch, CanaryRun, FailureIdentity, FailureName, Formatted, NoTrace, Outcome, Plan,
    RunRequest, Scenario, Scene, World, run_plan,
};
use seedfast_worker::watchdog::within_watchdog;
use std::cell::Cell;

/// Maximum number of seeds that are run to find out whether anything judges convergence.
const SURVEY_SEEDS: u64 = 8;

/// What a node has put on its device.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum DeviceContents {
    Nothing,
    /// A log writes when it opens, although it has nothing to lose.
    EmptyLog,
    Data,
}

/// What a canary does to one node.
#[derive(Default)]
pub(super) struct NodeSabotage {
    loses_disks: Cell<bool>,
    is_cut_off: Cell<bool>,
    is_applied: Cell<bool>,
}

impl NodeSabotage {
    /// Whether the message that has just arrived is dropped.
    #[inline]
    pub(super) fn drops_message(&self) -> bool {
        if self.is_cut_off.get() {
            self.is_applied.set(true);
        }
        self.is_cut_off.get()
    }
}

impl ProtocolScene {
    /// Returns new devices for a node that restarts with data. Unlike a lost disk of the plan, no judge learns of it.
    pub(super) fn lose_disk(&mut self, node: NodeId) -> Option<Formatted> {
        let slot = self.running.slot(node);
        if !slot.sabotage.loses_disks.get() || slot.contents.get() != DeviceContents::Data {
            return None;
        }
        slot.sabotage.is_applied.set(true);
        slot.contents.set(DeviceContents::Nothing);
        let devices = self.devices(node);
        self.running.slot(node).record.borrow_mut().damage_filter = DamageFilter::new(&devices[0].0);
        Some(devices)
    }

    fn sabotage(&mut self, canary: Canary, seed: u64) {
        let slots = &self.running.slots;
        match canary {
            Canary::LostDisks => slots.iter().for_each(|slot| slot.sabotage.loses_disks.set(true)),
            Canary::EarlierResponse => self.clients.iter_mut().for_each(|clients| clients.repeat_responses()),
            Canary::CutOffNode => slots[(seed % slots.len() as u64) as usize].sabotage.is_cut_off.set(true),
        }
    }

    fn is_sabotaged(&self) -> bool {
        self.running.slots.iter().any(|slot| slot.sabotage.is_applied.get())
            || self.clients.as_ref().is_some_and(|clients| clients.has_repeated_response())
    }
}

fn run(scene: &mut ProtocolScene, plan: &Plan, seed: u64) -> Outcome {
    // Its control runs have no sabotage, so they would excuse a write that the canary has lost.
    scene.slow_settings = None;
    run_plan(&mut World::new(), RunRequest::whole(seed, plan), None, scene, &mut NoTrace).outcome
}

/// Returns the canaries that apply. A protocol without judges has none, and the warning `no-judges` instead.
pub(in crate::simulation) fn applicable(planner: &ProtocolPlanner<'_>) -> Vec<Canary> {
    let copy = planner.clone().into_owned();
    let judges_convergence = within_watchdog(move || judges_convergence(&copy)).unwrap_or_default();
    if !planner.simulation.has_judges() && !judges_convergence {
        return Vec::new();
    }
    let all = [
        (Canary::LostDisks, true),
        (Canary::EarlierResponse, planner.simulation.clients.is_some()),
        (Canary::CutOffNode, judges_convergence),
    ];
    all.into_iter().filter(|(_, applies)| *applies).map(|(canary, _)| canary).collect()
}

/// Only a run shows whether the nodes have digests, or whether a `StateJudge` has the method `converged`.
fn judges_convergence(planner: &ProtocolPlanner<'_>) -> bool {
    let of_seed = |seed| {
        let plan = planner.plan(seed);
        let mut scene = protocol_scene(planner, &plan, seed).ok()?;
        // A known failure may end the run before its final checks.
        let is_whole = run(&mut scene, &plan, seed).broken.is_none() && !scene.running.is_cut_short();
        let has_judge = scene.running.judges.borrow().of_states.iter().any(|judge| judge.has_read_end);
        is_whole.then(|| has_judge || scene.digests.has_compared())
    };
    (0..SURVEY_SEEDS).find_map(of_seed).unwrap_or_default()
}

/// # Errors
/// If the plan of the seed is refused.
pub(in crate::simulation) fn run_with(
    planner: &ProtocolPlanner<'_>,
    canary: Canary,
    seed: u64,
) -> Result<CanaryRun, String> {
    let mut plan = planner.plan(seed);
    plan.schedule.gather_limits();
    // An assertion of the protocol may notice the sabotage first, and would keep it from the judges.
    plan.schedule.halt_on_panic = true;
    let mut scene = protocol_scene(planner, &plan, seed)?;
    scene.sabotage(canary, seed);
    let outcome = run(&mut scene, &plan, seed);
    if !scene.is_sabotaged() {
        return Ok(CanaryRun::NotApplied);
    }
    // Nodes that the sabotage has halted or stalled fail to converge too.
    let stall = scene.outstanding().filter(|_| canary != Canary::CutOffNode);
    let stall = stall.map(|(failure, _)| failure.identity.invariant);
    let failures = outcome.failures.into_iter().map(|failure| failure.identity);
    let mut failures = failures.filter(|failure| stall.as_ref() != Some(&failure.invariant));
    let Some(FailureIdentity { invariant: judge, rule, .. }) =
        failures.find(|failure| can_catch(planner, &failure.invariant))
    else {
        return Ok(CanaryRun::Survived);
    };
    // The seed may have a known failure, or belong to another shard.
    if run(&mut protocol_scene(planner, &plan, seed)?, &plan, seed).broken.is_some() {
        return Ok(CanaryRun::NotApplied);
    }
    Ok(CanaryRun::Caught(CanaryCatch {
        seed,
        judge: judge.to_string(),
        rule: (!rule.is_none()).then(|| rule.to_string()),
    }))
}

/// Whether a failure of this name shows the strength of the setup. A stall, a missed deadline or a panic does not.
fn can_catch(planner: &ProtocolPlanner<'_>, failure: &FailureName) -> bool {
    let of_lines = planner.simulation.processes.judges.names_without_deadline();
    match failure {
        FailureName::User(judge) => {
            planner.simulation.judge_names().chain(of_lines).any(|name| name == judge)
        }
        FailureName::Durability | FailureName::Digests => true,
        _ => false,
    }
}
