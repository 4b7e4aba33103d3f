//! The scenarios of single components pass, are deterministic, and keep the verdicts of their stored plans.

use seedfast_campaign::LegacyPlan;
use seedfast_campaign::bundle::Bundle;
use seedfast_components::component::{JOURNAL, REPLICA, STORE};
use seedfast_components::transport::TRANSPORT;
use seedfast_scenarios::probes::OF_SPACE;
use seedfast_sim::{NoTrace, Outcome, Plan, Scenario, World};
use seedfast_testkit::fixtures::releases;
use seedfast_testkit::pins::{Pin, assert_pinned};
use std::collections::BTreeMap;

const COMPONENTS: [&dyn Scenario; 4] = [&JOURNAL, &STORE, &TRANSPORT, &REPLICA];

fn run(scenario: &dyn Scenario, seed: u64) -> Outcome {
    run_plan(scenario, &scenario.plan(seed), seed)
}

fn run_plan(scenario: &dyn Scenario, plan: &Plan, seed: u64) -> Outcome {
    let mut scene = scenario.scene(plan, seed).expect("the plan is valid");
    World::new().run(seed, &plan.schedule, &mut *scene, &mut NoTrace)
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

/// The plan is saved, because samplers change. It has the form that bundles had up to format 6.
#[test]
fn a_plan_that_found_a_bug_passes() {
    let saved: LegacyPlan =
        serde_json::from_str(include_str!("transport-56986460064104.json")).expect("a plan");
    assert_eq!(run_plan(&TRANSPORT, &saved.into_plan(), 56_986_460_064_104).broken, None);
}

#[test]
fn drawn_plans_survive_an_edit_and_their_text() {
    for (seed, scenario) in (0..16).zip(COMPONENTS.into_iter().cycle()) {
        let mut plan = scenario.plan(seed);
        plan.schedule.gather_limits();
        let mut edited = plan.schedule.clone();
        edited.edit(|_| ());
        assert_eq!(edited, plan.schedule, "seed {seed}");
        let bundle = Bundle::new(scenario.name(), seed, plan, None).expect("the plan is valid");
        let text = bundle.to_text().expect("it can be written");
        assert_eq!(Bundle::from_text(&text, "it").expect("it can be read"), bundle, "{text}");
    }
}

#[test]
fn the_mix_has_every_built_in_scenario_and_every_component() {
    let names =
        |scenarios: &[&dyn Scenario]| Vec::from_iter(scenarios.iter().map(|scenario| scenario.name()));
    let (own, built_in): (Vec<_>, Vec<_>) =
        names(&seedfast_components::all()).into_iter().partition(|name| names(&COMPONENTS).contains(name));
    assert_eq!(own, names(&COMPONENTS));
    assert_eq!(built_in, names(&seedfast_scenarios::all()));
}

/// The tests of `seedfast` run the other bundles of each release.
#[test]
fn stored_bundles_keep_their_verdicts() {
    let built_in = seedfast_scenarios::all();
    let mut runs = BTreeMap::new();
    let mut pins = Vec::new();
    for release in releases() {
        let archive = String::from_utf8(release.read("bundles")).expect("bundles are text");
        for text in archive.split_terminator('\0') {
            let bundle = Bundle::from_text(text, "the stored bundle").expect("a bundle");
            if built_in.iter().any(|scenario| scenario.name() == bundle.scenario) {
                continue;
            }
            let name = format!("{}/bundles/{}", release.name(), bundle.scenario);
            assert!(!bundle.is_edited(), "{name} counts as edited");
            // Many releases have stored the same plan.
            let key = (bundle.scenario, bundle.seed, format!("{:?}", bundle.plan));
            pins.push((name, runs.entry(key).or_insert_with(|| pin_of(text)).clone()));
        }
    }
    assert!(pins.len() >= 34, "{pins:?}");
    assert_pinned(pins.iter().map(|(name, pin)| (name.as_str(), pin)));
}

fn pin_of(bundle: &str) -> Pin {
    let outcome =
        seedfast_campaign::judge_bundle(&seedfast_components::all(), bundle).expect("the plan can be run");
    Pin { invariant: outcome.broken.map(|broken| broken.violation.invariant.to_string()) }
}
