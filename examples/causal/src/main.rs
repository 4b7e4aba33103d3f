//! A causally consistent store with version vectors and hybrid clocks (`examples/causal/README.md`).

mod clocks;
mod replica;

use clocks::VersionVector;
use replica::CausalOperation::{self, Get, Put};
use replica::{CausalReplica, CausalRequest, CausalResponse};
use seedfast::prelude::*;

fn store() -> Protocol<CausalReplica> {
    Protocol::new("causal", 3, CausalReplica::new)
        .setting("bug", 0, 0..=0)
        .sizes(2..=5)
        .tolerates(NodeLimit::Minority, LastingFault::ALL)
        .safe_with_any_timing()
        .converges("stores are equal", |nodes: &[&CausalReplica]| {
            nodes.iter().all(|node| node.registers == nodes[0].registers)
        })
}

fn returned(response: &CausalResponse) -> Returned {
    match response {
        CausalResponse::Done(value, _) => Returned::Value(*value),
        CausalResponse::TryAnother => Returned::Failed,
    }
}

/// Clients that stay with one node.
fn with_sticky_clients() -> Protocol<CausalReplica> {
    let put = |key, value| CausalRequest(Put(key, value), VersionVector::default());
    let get = |key| CausalRequest(Get(key), VersionVector::default());
    let workload = ClientWorkload::registers(put, get, returned);
    store().clients(4, workload.consistency(ConsistencyModel::CausalConvergence))
}

/// Clients that move between the nodes, and send what they have seen.
fn with_tokens() -> Protocol<CausalReplica> {
    let attach = |token: &VersionVector, operation: CausalOperation| CausalRequest(operation, token.clone());
    let update = |token: &mut VersionVector, response: &CausalResponse| {
        if let CausalResponse::Done(_, seen) = response {
            token.clone_from(seen);
        }
    };
    let workload = ClientWorkload::registers(Put, Get, returned)
        .consistency(ConsistencyModel::CausalConvergence)
        .with_tokens(attach, update);
    store().clients(4, workload).named("tokens", "the same store, with clients that carry a token")
}

fn main() -> ExitCode {
    with_sticky_clients().also(with_tokens()).main()
}

#[seedfast::test(seeds = 60)]
fn sticky_clients_see_a_causal_store() -> impl Scenario {
    with_sticky_clients().strict()
}

#[seedfast::test(seeds = 60)]
fn clients_with_tokens_do_too() -> impl Scenario {
    with_tokens().strict()
}

#[test]
fn seeds_find_each_planted_bug() {
    use seedfast::simulation::world::{NoTrace, World};

    for bug in ["1", "2", "3"] {
        let planted = with_tokens().with_parameters("planted", &[("bug", bug)].into()).unwrap().unwrap();
        let is_found = (0..1_000).any(|seed| {
            let plan = planted.plan(seed);
            let mut scene = planted.scene(&plan, seed).unwrap();
            let outcome = World::new().run(seed, &plan.schedule, &mut *scene, &mut NoTrace);
            outcome.broken.is_some_and(|broken| broken.violation.invariant == "causal-convergence")
        });
        assert!(is_found, "bug {bug}");
    }
}
