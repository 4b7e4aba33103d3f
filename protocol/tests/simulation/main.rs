//! Protocols in the simulated world.
#![cfg(feature = "transactions")]

mod ages;
mod assumptions;
mod branches;
mod byzantine;
mod canaries;
mod caught;
mod commands;
mod commits;
mod committee;
mod costs;
mod digests;
mod directed;
mod edits;
mod every_judge;
mod gossip;
mod guild;
mod handshakes;
mod inputs;
mod judges;
mod lease;
mod libraries;
mod links;
mod lost_data;
mod monitoring;
mod names;
mod operator;
mod phases;
mod primary;
mod production;
mod ready_steps;
mod regressions;
mod seeded;
mod situations;
mod slow_settings;
mod stalls;
mod steps;
mod stored;
mod storms;
mod timelines;
#[cfg(feature = "tokio-node")]
mod tokio_log;
#[cfg(feature = "tokio-node")]
mod tokio_node;
#[cfg(feature = "tokio-node")]
mod tokio_streams;
mod traces;
mod triggers;
mod workloads;

use seedfast_protocol::prelude::*;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{Outcome, PlanKey, Violation, World};

fn run(scenario: &dyn Scenario, seed: u64) -> Outcome {
    let plan = scenario.plan(seed);
    World::new().run(seed, &plan.schedule, &mut *scenario.scene(&plan, seed).unwrap(), &mut NoTrace)
}

/// Returns the seeds whose plans have a setting of the engine.
fn seeds_with(scenario: &dyn Scenario, key: PlanKey) -> impl Iterator<Item = u64> {
    (0..2_000).filter(move |seed| scenario.plan(*seed).has(&key))
}

fn violations(scenario: &dyn Scenario, seeds: u64) -> impl Iterator<Item = Violation> {
    (0..seeds).filter_map(|seed| Some(run(scenario, seed).broken?.violation))
}

#[track_caller]
fn violation_of(scenario: &dyn Scenario, invariant: &str) -> String {
    let found = violations(scenario, 200).find(|violation| violation.invariant == invariant);
    found.unwrap_or_else(|| panic!("no seed violates `{invariant}`")).what
}

/// Returns the kinds of the warnings that the first seeds have together. They have to hold.
#[track_caller]
fn warnings(scenario: &dyn Scenario, seeds: u64) -> Vec<String> {
    let mut evidence = Evidence::default();
    for seed in 0..seeds {
        let outcome = run(scenario, seed);
        assert_eq!(outcome.broken, None, "seed {seed}");
        evidence.merge(&outcome.evidence);
    }
    assert!(evidence.warnings().all(|warning| warning.kind.is_built_in()), "{evidence:?}");
    evidence.warnings().map(|warning| warning.kind.to_string()).collect()
}
