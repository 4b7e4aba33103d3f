//! Prints the hashes of traces that `cargo xtask golden raft` compares: the first seed of each kind, and of each way to run one.

use raft::StoreRequest::{Cas, Get, Put};
use raft::simulation::{returned, simulated};
use seedfast::prelude::*;
use seedfast::simulation::__private::{OperatorVerb, PlanKey, SEED_KINDS, run_plan};
use seedfast::simulation::world::strike::StrikeEffect;
use seedfast::simulation::world::trace::NoTrace;
use seedfast::simulation::world::{Plan, RunRequest, World};

/// The rarest kind has about one seed in 600.
const MAX_SEEDS: u64 = 20_000;
const WITH_PARKING: u64 = 2;
const WITH_REAL_CLIENT: u64 = 3;
const SETTINGS: [PlanKey; 5] = [
    PlanKey::DeployedSettings,
    PlanKey::Founders,
    PlanKey::EndsSteady,
    PlanKey::EndsIdle,
    PlanKey::AwaitsFailover,
];

fn main() {
    let declared = simulated(raft::protocol());
    // Some kinds are only for a protocol that may rely on its timing.
    let undeclared = || {
        raft::protocol()
            .clients(3, ClientWorkload::cas_registers(Put, Get, Cas, returned))
            .named("undeclared", "")
    };

    let kinds = SEED_KINDS.iter().map(|kind| PlanKey::of_seed_kind(kind.name));
    let of_lies = PlanKey::of_seed_kind("only lies");
    for key in kinds.filter(|key| *key != of_lies).chain(SETTINGS) {
        print_first(&key.to_string(), &[&declared, &undeclared()], |plan| plan.has(&key));
    }
    // Raft tolerates no lie, so this node only withholds messages, and no client waits for it.
    let withholding =
        raft::protocol().byzantine(NodeLimit::AtMost(1), |truth, _| truth).named("withholding", "");
    print_first(&of_lies.to_string(), &[&withholding], |plan| plan.has(&of_lies));
    print_first("aged cluster", &[&declared], |plan| {
        plan.has(&PlanKey::LateSpares) && plan.vacant_ids().len() > 8 && has_step(plan, OperatorVerb::Grow)
    });
    print_first("changed setting", &[&declared], |plan| has_step(plan, OperatorVerb::Set));
    print_first("simple client", &[&declared], |plan| plan.get(&PlanKey::FullStack) == Some(WITH_PARKING));
    print_first("real client", &[&declared], |plan| {
        plan.get(&PlanKey::FullStack) >= Some(WITH_REAL_CLIENT) && plan.has(&PlanKey::Founders)
    });
}

fn has_step(plan: &Plan, verb: OperatorVerb) -> bool {
    let mut effects = plan.schedule.faults.iter().filter_map(|timed| timed.fault.effect());
    effects.any(|effect| matches!(effect, StrikeEffect::Operator(step) if step.does == verb))
}

/// Prints the hash of the first seed whose plan is wanted.
fn print_first(label: &str, protocols: &[&dyn Scenario], is_wanted: impl Fn(&Plan) -> bool) {
    let (protocol, seed, plan) = (0..MAX_SEEDS)
        .flat_map(|seed| protocols.iter().map(move |protocol| (protocol, seed, protocol.plan(seed))))
        .find(|(.., plan)| is_wanted(plan))
        .unwrap_or_else(|| panic!("no seed has `{label}`: add a protocol that meets its conditions"));
    let mut scene = protocol.scene(&plan, seed).expect("a drawn plan is valid");
    let run = run_plan(&mut World::new(), RunRequest::whole(seed, &plan), None, &mut *scene, &mut NoTrace);
    assert_eq!(run.outcome.broken, None, "seed {seed} of `{}`", protocol.name());
    println!("{} {seed} {label}: {:032x}", protocol.name(), run.outcome.trace_hash);
}
