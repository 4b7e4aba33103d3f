//! The scenarios of the full stack.
//!
//! As unit tests, these would have the scenes and their replicas compiled a second time.

use seedfast_scenarios::full_stack::{CONNECTIONS, FULL_STACK, shipped};
use seedfast_sim::{NoTrace, Outcome, Scenario, World};

fn run(scenario: &dyn Scenario, seed: u64) -> Outcome {
    crate::common::run(&mut World::new(), scenario, seed)
}

#[test]
fn some_clients_use_resp_and_the_probe_never_does() {
    let clients = |seed| {
        let plan = FULL_STACK.plan(seed);
        (plan.workload[&"resp".into()], u64::from(plan.schedule.clients))
    };
    assert!((0..500).map(clients).all(|(resp, clients)| resp < clients));
    let all = (0..500).map(clients).filter(|(resp, clients)| resp + 1 == *clients).count();
    let none = (0..500).map(clients).filter(|(resp, _)| *resp == 0).count();
    assert!(all > 20 && none > 20 && all + none < 400, "{all} {none}");
}

#[test]
fn a_full_store_accepts_deletions() {
    let fills = |seed: &u64| CONNECTIONS.plan(*seed).workload[&"smallest".into()] == 1;
    let seed = (0..1_000).find(fills).expect("some plans fill the store");
    assert_eq!(run(&CONNECTIONS, seed).broken, None, "seed {seed}");
}

#[test]
fn operations_of_the_client_library_are_recorded_for_the_oracles() {
    let carried_out = (0..16).map(|seed| {
        let plan = FULL_STACK.plan(seed);
        let mut scene = FULL_STACK.scene(&plan, seed).expect("the plan is valid");
        World::new().run(seed, &plan.schedule, &mut *scene, &mut NoTrace);
        let history = scene.history();
        let is_shipped = |line: &str| {
            let process = line.split("\"process\":").nth(1).and_then(|rest| rest.split(',').next());
            process.and_then(|process| process.parse().ok()).is_some_and(shipped::is_shipped_client)
        };
        history.lines().filter(|line| is_shipped(line) && line.contains("\"type\":\"ok\"")).count()
    });
    // It has few connections, and none where all clients but the probe use RESP.
    assert!(carried_out.sum::<usize>() > 10);
}

#[test]
fn the_full_stack_passes_under_faults_and_is_deterministic() {
    for seed in 0..4 {
        let outcome = run(&FULL_STACK, seed);
        assert_eq!(outcome.broken, None, "seed {seed}");
        assert!(outcome.effects["client.ok"] > 20, "seed {seed}: {:?}", outcome.effects);
        assert_eq!(run(&FULL_STACK, seed).trace_hash, outcome.trace_hash, "seed {seed}");
    }
}
