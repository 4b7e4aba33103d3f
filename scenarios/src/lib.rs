//! Scenarios and their judges: clusters, workloads, fault mixes and oracles.
#![forbid(unsafe_code)]

mod builds;
pub mod client;
mod compat;
pub mod component;
pub mod deadlines;
pub mod efficacy;
pub mod explore;
pub mod full_stack;
pub mod groups;
pub mod history;
#[doc(hidden)]
pub mod inert;
pub mod judges;
pub mod library;
pub mod linearizable;
pub mod numbering;
pub mod old_device;
pub mod oracles;
pub mod paxos_scene;
pub mod probes;
pub mod process_cluster;
pub mod recorded;
pub mod replicated;
pub mod rested;
pub mod sampler;
pub mod story;
pub mod strange;
pub mod stray;
pub mod toy;
pub mod transport;
pub mod unobserved;
pub mod words;
pub mod workload;

use seedfast_sim::Scenario;

pub use crate::compat::names::root::*;

/// Returns every scenario, the default mix first and those with a planted bug last.
pub fn all() -> Vec<&'static dyn Scenario> {
    let mut all = library::ALL.to_vec();
    all.extend([&full_stack::FULL_STACK as &dyn Scenario, &component::JOURNAL, &component::STORE]);
    all.extend([&full_stack::CONNECTIONS as &dyn Scenario, &transport::TRANSPORT, &groups::GROUPS]);
    all.extend([&toy::TOY as &dyn Scenario, &toy::TOY_DOUBLE_VOTE]);
    all
}

/// Runs the plan that `scenario` draws for `seed` in a new world.
#[cfg(test)]
fn run(scenario: &dyn Scenario, seed: u64) -> seedfast_sim::Outcome {
    let plan = scenario.plan(seed);
    let mut scene = scenario.scene(&plan, seed).expect("the plan is valid");
    seedfast_sim::World::new().run(seed, &plan.schedule, &mut *scene, &mut seedfast_sim::NoTrace)
}
