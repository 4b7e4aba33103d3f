//! Tests that a shrunk case breaks the same invariant, is minimal, and does not depend on the number of jobs.

use crate::fakes::{Scratch, read_text, seedfast, seedfast_over};
use seedfast::bundle::Bundle;
use seedfast_scenarios::toy::TOY_DOUBLE_VOTE;
use seedfast_sim::{NoTrace, Plan, Scenario, World};
use serde_json::Value;
use std::path::Path;

/// Runs the command line over the scenarios of this repository.
fn ours(arguments: &[&str]) -> crate::fakes::Ran {
    seedfast_over(&seedfast_scenarios::all(), arguments)
}

/// Returns the invariant that breaks when `plan` is run.
fn breaks(scenario: &dyn Scenario, seed: u64, plan: &Plan) -> Option<String> {
    let mut scene = scenario.scene(plan, seed).ok()?;
    let outcome = World::new().run(seed, &plan.schedule, &mut *scene, &mut NoTrace);
    outcome.broken.map(|broken| broken.violation.invariant)
}

/// Returns the first `count` seeds in which the toy fails.
fn broken_toys(count: usize) -> Vec<u64> {
    let breaks = |seed: &u64| breaks(&TOY_DOUBLE_VOTE, *seed, &TOY_DOUBLE_VOTE.plan(*seed)).is_some();
    (0..3_000).filter(breaks).take(count).collect()
}

/// Returns a bundle without its comments.
fn without_comments(path: &Path) -> String {
    let text = read_text(path);
    text.lines().filter(|line| !line.starts_with('#')).flat_map(|line| [line, "\n"]).collect()
}

#[test]
fn a_shrunk_bundle_breaks_the_same_invariant_and_needs_every_line() {
    let scratch = Scratch::new("shrink-minimal");
    for seed in broken_toys(12) {
        let out = scratch.file("small.repro");
        let before = TOY_DOUBLE_VOTE.plan(seed);
        let invariant = breaks(&TOY_DOUBLE_VOTE, seed, &before);
        let ran = ours(&["shrink", "toy-double-vote", &seed.to_string(), "--out", &out]).exits(0);
        ran.prints("and nothing simpler breaks");
        let small = Bundle::read(Path::new(&out)).expect("it was just written");
        assert!(!small.is_edited());
        assert_eq!(breaks(&TOY_DOUBLE_VOTE, small.seed, &small.plan), invariant, "seed {seed}");
        let faults = &small.plan.schedule.faults;
        assert!(faults.len() <= before.schedule.faults.len());
        assert!((1..=3).contains(&faults.len()), "seed {seed}: {faults:?}");
        for line in 0..faults.len() {
            let mut plan = small.plan.clone();
            plan.schedule.faults.remove(line);
            let without = breaks(&TOY_DOUBLE_VOTE, small.seed, &plan);
            assert_ne!(without, invariant, "seed {seed} without line {line}");
        }
        // Every fault has its line, in the output and in the bundle.
        let text = read_text(&out);
        assert_eq!(ran.out.lines().filter(|line| line.starts_with("    t=")).count(), faults.len());
        assert_eq!(text.lines().filter(|line| line.starts_with("#     t=")).count(), faults.len());
    }
}

#[test]
fn a_second_shrink_changes_nothing() {
    let scratch = Scratch::new("shrink-twice");
    for seed in broken_toys(8) {
        let (first, second) = (scratch.file("first.repro"), scratch.file("second.repro"));
        assert_eq!(ours(&["shrink", "toy-double-vote", &seed.to_string(), "--out", &first]).code, 0);
        assert_eq!(ours(&["shrink", &first, "--out", &second]).code, 0);
        let (first, second) = (without_comments(first.as_ref()), without_comments(second.as_ref()));
        assert_eq!(first, second, "seed {seed}");
    }
}

#[test]
fn the_number_of_jobs_changes_nothing() {
    let scratch = Scratch::new("shrink-jobs");
    for seed in broken_toys(4) {
        let shrunk = |jobs: &str| {
            let out = scratch.file("small.repro");
            let seed = seed.to_string();
            let ran = ours(&["shrink", "toy-double-vote", &seed, "--jobs", jobs, "--out", &out, "--json"]);
            let mut object = ran.json();
            object["wall_seconds"] = Value::Null;
            (object, without_comments(out.as_ref()))
        };
        let one = shrunk("1");
        assert_eq!(one.0["whole"], true, "{}", one.0);
        for jobs in ["2", "7"] {
            assert_eq!(one, shrunk(jobs), "seed {seed}, {jobs} jobs");
        }
    }
}

#[test]
fn workload_numbers_and_violations_at_the_end_are_shrunk() {
    let scratch = Scratch::new("shrink-fakes");
    for (scenario, invariant) in
        [("broken", "F1"), ("at-the-end", "F2"), ("panics", "panic"), ("halts", "F1")]
    {
        let out = scratch.file("small.repro");
        let object = seedfast(&["shrink", scenario, "3", "--out", &out, "--json"]).exits(0).json();
        assert_eq!(object["invariant"], invariant);
        assert_eq!(object["faults"], serde_json::json!([]), "the pause does not contribute to the failure");
        assert_eq!(object["settings"], serde_json::json!(["workload: flawed 1"]), "{object}");
        let small = Bundle::read(Path::new(&out)).expect("it was just written");
        assert_eq!(small.plan.workload[&"flawed".into()], 1, "the failure needs this setting");
        // They all fail without faults, and only a panic is certainly no stall of the smaller cluster.
        assert_eq!(small.plan.schedule.nodes < 3, scenario == "panics", "{scenario}");
    }
}

#[test]
fn a_panic_at_another_location_is_another_failure() {
    let scratch = Scratch::new("shrink-panic");
    let out = scratch.file("small.repro");
    seedfast(&["shrink", "panics", "3", "--out", &out]).prints("the seventh ping is one too many");
}

#[test]
fn passing_and_irreproducible_seeds_are_not_shrunk() {
    seedfast(&["shrink", "pings", "3"]).exits(2).notes("seed 3 of scenario `pings` breaks nothing here");
    seedfast(&["shrink", "both", "3"]).exits(3).notes("two runs of seed 3 of scenario `both` differed");
    let ran = seedfast(&["shrink", "loops", "3", "--watchdog", "200ms"]).exits(2);
    ran.notes("a run with seed 3 has not ended after 200ms");
    seedfast(&["shrink", "missing.repro"]).exits(2).notes("there is no file or scenario missing.repro");
}

#[test]
fn at_the_time_limit_the_best_case_so_far_is_written() {
    let scratch = Scratch::new("shrink-time");
    let out = scratch.file("small.repro");
    let seed = broken_toys(1)[0];
    let ran = ours(&["shrink", "toy-double-vote", &seed.to_string(), "--for", "1ns", "--out", &out]).exits(0);
    ran.prints("the time limit was reached");
    let small = Bundle::read(Path::new(&out)).expect("it was just written");
    assert_eq!(small.plan, TOY_DOUBLE_VOTE.plan(seed), "no case was tried in this time");
}

#[test]
fn run_shrinks_the_first_failure_of_each_signature() {
    let scratch = Scratch::new("shrink-run");
    let flags = ["run", "broken", "panics", "--seeds", "0..50", "--keep-going", "--out", scratch.path()];
    let ran = seedfast(&flags).exits(1);
    let small: Vec<String> = scratch.names().into_iter().filter(|name| name.contains("-shrunk")).collect();
    assert_eq!(small.len(), 2, "{:?}", scratch.names());
    for name in &small {
        ran.prints(name);
        let path = scratch.file(name);
        assert_eq!(seedfast(&["replay", &path]).code, 1, "{name}");
    }
    let object = seedfast(&[&flags[..], &["--json"]].concat()).json();
    assert_eq!(object["shrunk"].as_array().map(Vec::len), Some(2), "{}", object["shrunk"]);
    let other = Scratch::new("shrink-run-not");
    let ran = seedfast(&["run", "broken", "--seeds", "3..4", "--no-shrink", "--out", other.path()]);
    assert!(other.names().iter().all(|name| !name.contains("-shrunk")), "{:?}", other.names());
    assert!(!ran.out.contains("shrunk"), "{}", ran.out);
}

/// Returns a test without the lines that identify a build.
fn without_build(test: &str) -> Vec<&str> {
    const BUILD: [&str; 11] = [
        "release",
        "program",
        "commit",
        "dirty",
        "sources",
        "lock",
        "compiler",
        "contracts",
        "executable",
        "plan_hash",
        "scenario",
    ];
    let names_build = |line: &&str| !BUILD.iter().any(|key| line.starts_with(&format!("{key} = ")));
    let known = |line: &&str| !line.contains("&seedfast_scenarios::all(),") && !line.contains("SCENARIOS");
    test.lines().filter(names_build).filter(known).collect()
}

#[test]
fn the_printed_test_equals_the_pasted_one_and_fails_with_the_bug() {
    let scratch = Scratch::new("shrink-pasted");
    let ran = ours(&["shrink", "toy-double-vote", "26", "--out", &scratch.file("small.repro"), "--json"]);
    let object = ran.json();
    let test = object["test"].as_str().expect("a test");
    let pasted = include_str!("shrink_pasted.rs");
    let (_, pasted) = pasted.split_once("\n\n").expect("a head and the test");
    assert_eq!(without_build(test), without_build(pasted), "paste the printed test again");

    let (_, rest) = test.split_once("r#\"\n").expect("a raw string");
    let (bundle, _) = rest.split_once("\"#,").expect("its end");
    let replay = |bundle: &str| {
        let run = || seedfast::replay_bundle(&seedfast_scenarios::all(), bundle);
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(run))
            .map_err(|panic| panic.downcast_ref::<String>().cloned().unwrap_or_default())
    };
    let failed = replay(bundle).expect_err("the bug is there");
    assert!(failed.starts_with("T1 broke at 0.004339575s, event "), "{failed}");
    let fixed = bundle.replace("toy-double-vote", "toy");
    assert_eq!(replay(&fixed), Ok(()), "the toy without the bug holds");
    assert_eq!(replay(include_str!("../campaigns/pasted-format-2.repro")), Ok(()), "as a release printed it");
    let wrong = replay(&bundle.replace("toy-double-vote", "missing")).expect_err("there is no such scenario");
    assert!(wrong.contains("there is no scenario `missing`"), "{wrong}");
}

#[test]
fn stored_campaigns_from_format_7_on_are_merged_and_their_bundles_replay() {
    for format in 7..=10 {
        let stored = format!("{}/tests/campaigns/format-{format}", env!("CARGO_MANIFEST_DIR"));
        ours(&["merge", &stored]).exits(1).prints("toy-double-vote");
        ours(&["replay", &format!("{stored}/toy-double-vote-26.repro"), "--check"]).exits(1);
    }
}
