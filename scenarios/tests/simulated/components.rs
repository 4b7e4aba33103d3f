//! The scenarios of single components and of the full stack.
//!
//! As unit tests, these would have the scenes and their replicas compiled a second time.

use seedfast_scenarios::component::{JOURNAL, REPLICA, STORE};
use seedfast_scenarios::full_stack::{CONNECTIONS, FULL_STACK, shipped};
use seedfast_scenarios::probes::OF_SPACE;
use seedfast_scenarios::transport::TRANSPORT;
use seedfast_sim::{NoTrace, Outcome, Scenario, World};

fn run(scenario: &dyn Scenario, seed: u64) -> Outcome {
    crate::common::run(&mut World::new(), scenario, seed)
}

#[test]
fn components_pass_and_are_deterministic() {
    for component in [&JOURNAL, &REPLICA, &STORE] {
        for seed in 0..20 {
            let outcome = run(component, seed);
            assert_eq!(outcome.broken, None, "{} {seed}", component.name());
            assert!(!outcome.effects.is_empty());
            assert_eq!(run(component, seed).trace_hash, outcome.trace_hash, "{} {seed}", component.name());
        }
    }
}

#[test]
fn a_replica_alone_reaches_every_probe_of_space() {
    let outcomes = [0, 1, 2].map(|seed| run(&REPLICA, seed));
    for name in OF_SPACE {
        assert!(outcomes.iter().any(|outcome| outcome.probes.contains_key(name)), "{name}");
    }
}

/// If the forged version is one that the store knows, this seed's forgery is the valid beginning of a snapshot.
#[test]
fn the_forged_version_of_a_snapshot_is_unknown() {
    assert_eq!(run(&STORE, 734_783_367).broken, None);
}

#[test]
fn a_plan_without_an_optional_number_is_accepted() {
    let mut plan = STORE.plan(1);
    assert!(plan.workload.remove(&"all-keys-percent".into()).is_some());
    assert!(STORE.scene(&plan, 1).is_ok());
}

#[test]
fn a_plan_with_other_numbers_is_refused() {
    let mut plan = STORE.plan(1);
    plan.workload.insert("colour".into(), 3);
    assert!(STORE.scene(&plan, 1).is_err_and(|why| why.contains("colour")));
    assert!(JOURNAL.scene(&STORE.plan(1), 1).is_err_and(|why| why.contains("lacks")));
}

#[test]
fn every_frame_arrives_whole_once_and_in_time() {
    for seed in 0..12 {
        let outcome = run(&TRANSPORT, seed);
        assert_eq!(outcome.broken, None, "seed {seed}");
        assert!(outcome.effects["transport.received"] > 100, "seed {seed}");
        assert_eq!(run(&TRANSPORT, seed).trace_hash, outcome.trace_hash, "seed {seed}");
    }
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
