//! Campaigns: verdicts, exit codes, JSON, and results that do not depend on the number of jobs.

use crate::fakes::{Scratch, remove_fields, saved_campaign, seedfast};
use seedfast::cli;
use seedfast::cli::Console;
use serde_json::Value;

fn json(arguments: &[&str]) -> (u8, Value) {
    let ran = seedfast(arguments);
    (ran.code, ran.json())
}

#[test]
fn a_campaign_without_failures_gives_exit_code_0() {
    let ran = seedfast(&["run", "pings", "--seeds", "0..40", "--jobs", "2"]).exits(0);
    ran.prints("HELD  40 seeds, no invariant broken");
    ran.prints("  not reached  a ping without a sender arrived: A received ping was never sent.\n");
    let ran = seedfast(&["run", "pings", "--seeds", "0..40", "--verbose"]).exits(0);
    ran.prints("a second ping arrived");
    ran.prints("  1 probe not reached\n  a ping without a sender arrived  A received ping was never sent.\n");
}

#[test]
fn a_failure_gives_exit_code_1_and_prints_the_replay_command_and_the_bundle() {
    let scratch = Scratch::new("breaks");
    let ran =
        seedfast(&["run", "broken", "--seeds", "100..200", "--jobs", "2", "--out", scratch.path()]).exits(1);
    let names =
        [".campaign.lock", "broken-103-shrunk.repro", "broken-103.repro", "campaign.json", "reports.json"];
    assert_eq!(scratch.names(), names, "the lowest seed that fails, and nothing half-written");
    ran.prints("F1  the tenth ping arrived").prints("replay broken 103").prints("what led to it");
    ran.prints("broken-103.repro").prints("broken-103-shrunk.repro");
    ran.prints("BROKEN  1 of 4 seeds: F1 in broken");
}

#[test]
fn keep_going_finds_and_groups_all_failures() {
    let scratch = Scratch::new("keep-going");
    let flags =
        ["run", "broken", "panics", "--seeds", "0..50", "--keep-going", "--json", "--out", scratch.path()];
    let (code, found) = json(&flags);
    assert_eq!((code, &found["seeds"], &found["failures"]), (1, &50.into(), &10.into()));
    let signatures: Vec<_> =
        found["signatures"].as_array().expect("a list").iter().map(|s| s["invariant"].as_str()).collect();
    assert_eq!(signatures, [Some("F1"), Some("panic")]);
}

#[test]
fn json_has_every_promised_field() {
    let (code, found) = json(&["run", "pings", "--seeds", "0..20", "--json", "--rerun", "50"]);
    assert_eq!(code, 0);
    for field in [
        "scenario",
        "seeds",
        "failures",
        "events",
        "sim_seconds",
        "wall_seconds",
        "seeds_per_second",
        "rerun_checked",
        "rerun_mismatches",
        "faults",
        "probes",
        "efficacy",
        "scenarios",
    ] {
        assert!(!found[field].is_null(), "{field}: {found}");
    }
    assert_eq!(found["scenario"], "pings");
    assert_eq!(found["seeds"], 20);
    assert_eq!(found["rerun_mismatches"], 0);
    assert!(found["rerun_checked"].as_u64().is_some_and(|checked| checked > 3), "{found}");
    assert_eq!(found["probes_not_reached"], serde_json::json!(["a ping without a sender arrived"]));
    assert_eq!(found["probes"]["a second ping arrived"].as_u64().map(|times| times > 0), Some(true));
}

#[test]
fn the_number_of_jobs_changes_nothing() {
    let timeless = |jobs: &str, more: &[&str]| {
        let scratch = Scratch::new(&format!("jobs-{jobs}-{}", more.len()));
        let flags =
            ["run", "pings", "more-pings", "broken", "--json", "--jobs", jobs, "--out", scratch.path()];
        let (code, mut found) = json(&[&flags, more].concat());
        let mut kept = saved_campaign(scratch.path());
        let names = scratch.names().into_iter().filter(|name| name.ends_with(".repro"));
        let bundles: Vec<_> = names.map(|name| crate::fakes::read(scratch.0.join(name))).collect();
        // These may differ between two runs of the same campaign.
        let differing = ["wall_seconds", "seeds_per_second", "jobs", "bundle"];
        remove_fields(&mut found, &differing);
        remove_fields(&mut kept, &differing);
        (code, found, kept, bundles)
    };
    for more in [
        &["--seeds", "0..300", "--keep-going"][..],
        &["--seeds", "0..300"],
        &["--seeds", "7..90", "--shard", "2/3"],
    ] {
        let one = timeless("1", more);
        assert_eq!(one.0, 1);
        assert_eq!(one, timeless("8", more), "{more:?}");
    }
}

#[test]
fn own_randomness_gives_exit_code_3_and_the_first_event_that_differs() {
    for jobs in ["1", "4"] {
        let ran = seedfast(&["run", "own-randomness", "--seeds", "0..60", "--jobs", jobs, "--rerun", "100"])
            .exits(3);
        ran.prints("two runs of one seed differed").prints("the first event that differs is number");
        ran.prints("first   ").prints("second  ");
    }
}

#[test]
fn a_panicking_process_fails_its_seed() {
    let scratch = Scratch::new("panics");
    let ran =
        seedfast(&["run", "panics", "--seeds", "0..10", "--jobs", "1", "--out", scratch.path()]).exits(1);
    ran.prints("the seventh ping is one too many");
    ran.prints("panics, seed 3");
}

#[test]
fn a_turn_that_never_ends_is_named_by_the_watchdog() {
    let ran = seedfast(&["run", "loops", "--seeds", "0..10", "--jobs", "2", "--watchdog", "2s"]).exits(1);
    ran.prints("STUCK  loops, seed 3");
    ran.prints("\nBROKEN  seed 3 of loops does not end");
    let ran = seedfast(&["run", "loops", "--seeds", "3..5", "--jobs", "1", "--watchdog", "300ms"]);
    assert!(ran.out.ends_with("BROKEN  seed 3 of loops does not end\n"), "{}", ran.out);
    let (code, found) = json(&["run", "loops", "--seeds", "3..4", "--json", "--watchdog", "300ms"]);
    assert_eq!((code, &found["failures"], &found["stuck"]["seed"]), (1, &1.into(), &3.into()));
}

#[test]
fn a_scenario_that_panics_outside_a_run_prints_one_sentence_and_gives_exit_code_2() {
    for (name, expected) in [
        ("plan-panics", "this scenario cannot draw a plan"),
        ("scene-panics", "this scenario cannot create a scene"),
    ] {
        for arguments in [
            &["run", name, "--seeds", "4..5", "--jobs", "1"][..],
            &["replay", name, "4"],
            &["replay", name, "4", "--until", "1ms"],
        ] {
            let ran = seedfast(arguments).exits(2);
            ran.notes(&format!("scenario `{name}` panicked"));
            ran.notes(expected).notes("fakes.rs:");
            ran.notes(&format!("replay {name} 4`"));
            assert_eq!(ran.err.lines().count(), 1, "{}", ran.err);
        }
    }
}

#[test]
fn a_panic_of_the_harness_is_reported_with_its_seed_and_propagated() {
    let scratch = Scratch::new("harness-panics");
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let ended = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        let mut console = Console { out: &mut out, err: &mut err, colour: false, live: false };
        let flags = ["seedfast", "run", "description-panics", "--seeds", "0..5", "--out", scratch.path()];
        cli::run_with(&crate::fakes::all(), flags, &mut console)
    }));
    assert!(ended.is_err());
    let text = String::from_utf8(err).expect("output is text");
    assert!(text.contains("the harness panicked (this process cannot describe a frame)"), "{text}");
    assert!(text.contains("replay description-panics 3\n"), "{text}");
}

#[test]
fn a_failure_that_does_not_repeat_is_not_reported_as_replayable() {
    let scratch = Scratch::new("both");
    let flags = ["run", "both", "--seeds", "3..4", "--jobs", "1", "--out", scratch.path()];
    let ran = seedfast(&flags).exits(3);
    let (above, below) = ran.out.split_once("BROKEN  both, seed 3").expect("it broke too");
    assert!(above.contains("NOT THE SAME  both, seed 3"), "{}", ran.out);
    assert!(below.contains("it does not replay: see above"), "{}", ran.out);
    assert!(below.contains("unreliable   the bundle"), "{}", ran.out);
    assert!(!ran.out.contains("replayed from its bundle"), "{}", ran.out);
    let (_, found) = json(&[&flags[..], &["--json"]].concat());
    assert_eq!(found["failed"][0]["repeats"], false, "{found}");
    let ran = seedfast(&["run", "broken", "--seeds", "3..4", "--out", scratch.path()]);
    ran.prints("run again and replayed from its bundle: the same");
    assert!(!ran.out.contains("unreliable"), "{}", ran.out);
}

#[test]
fn mismatches_are_reported_once_for_each_scenario() {
    let ran =
        seedfast(&["run", "own-randomness", "--seeds", "0..100", "--keep-going", "--rerun", "100"]).exits(3);
    assert_eq!(ran.out.matches("the first event that differs").count(), 1, "{}", ran.out);
    ran.prints("NOT THE SAME  own-randomness, seed 3");
    ran.prints("two runs of seeds 8, 13 and 17 more differed too");
}

#[test]
fn the_first_seed_of_each_scenario_is_always_run_twice() {
    let seed = (0..).map(|block| block * 5 + 3).find(|seed| !seedfast_campaign::seeds::is_sampled(*seed, 10));
    let seeds = seed.map(|seed| format!("{seed}..{}", seed + 1)).expect("nine in ten are not sampled");
    let run = |more: &[&str]| seedfast(&[&["run", "own-randomness", "--seeds", &seeds], more].concat());
    for jobs in ["1", "3"] {
        assert_eq!(run(&["--jobs", jobs]).code, 3);
    }
    assert_eq!(run(&["--rerun", "0"]).code, 0, "no seed is run twice with --rerun 0");
}

#[test]
fn the_hint_depends_on_the_origin_of_the_difference() {
    let ran = seedfast(&["run", "own-judge", "--seeds", "3..4"]).exits(3);
    ran.prints("that event is the verdict, so it is the scene that differs");
    assert!(!ran.out.contains("entropy of `Start`"), "{}", ran.out);
    let ran = seedfast(&["run", "own-randomness", "--seeds", "3..4"]).exits(3);
    for expected in ["something in the process", "thread_rng", "HashMap", "Instant::now", "an address"] {
        ran.prints(expected);
    }
}

#[test]
fn the_reason_of_a_halt_is_printed_once() {
    let scratch = Scratch::new("halts");
    for arguments in
        [&["run", "halts", "--seeds", "3..4", "--out", scratch.path()][..], &["replay", "halts", "3"]]
    {
        let ran = seedfast(arguments).exits(1);
        assert_eq!(ran.out.matches("  halted       n1: the device is gone").count(), 1, "{}", ran.out);
    }
}

#[test]
fn two_scenarios_with_one_name_are_rejected() {
    let two = [0, 1, 0].map(|index| crate::fakes::all()[index]);
    for arguments in
        [&["run", "more-pings", "--seeds", "0..2"][..], &["scenarios"], &["replay", "pings", "1"]]
    {
        let ran = crate::fakes::seedfast_over(&two, arguments).exits(2);
        ran.notes("two scenarios of this program are called `pings`");
    }
}

#[test]
fn a_user_program_prints_its_executable_and_the_seedfast_commit() {
    // This test is such a program.
    let ran = seedfast(&["run", "pings", "--seeds", "1"]).exits(0);
    ran.prints("(the base of this executable)");
    ran.prints("seedfast commit ").prints("(executable ");
}

#[test]
fn wrong_usage_prints_one_sentence_and_gives_exit_code_2() {
    let scratch = Scratch::new("usage");
    scratch.put("a-file", "x");
    let under_a_file = scratch.file("a-file/deeper");
    let cases: &[(&[&str], &str)] = &[
        (&["run", "pigns"], "there is no scenario `pigns`; did you mean `pings`?"),
        (&["run", "pings", "5"], "run --seeds 5"),
        (&["run", "qqq"], "there is no scenario `qqq`"),
        (&["run", "--seeds", "9..3"], "is empty"),
        (&["run", "--seeds", "many"], "is not a set of seeds"),
        (&["run", "--seeds", "0"], "test nothing"),
        (&["run", "--shard", "5/4"], "does not exist"),
        (&["run", "--shard", "0/4"], "shards count from 1"),
        (&["run", "pings", "--seeds", "10..12", "--shard", "1/9"], "has none of the 2 seeds"),
        (&["run", "--for", "fast"], "is not a duration"),
        (&["run", "--jobs", "0"], "write a number from 1 to 4096"),
        (&["run", "--rerun", "101"], "write a number from 0 to 100"),
        (&["run", "--sedes", "4"], "--sedes"),
        (&["run", "refuses", "--seeds", "1"], "it refuses every plan"),
        (&["run", "pings", "--seeds", "5", "--out", &under_a_file], "bundles cannot be written into"),
        (&["frobnicate"], "frobnicate"),
    ];
    for (arguments, expected) in cases {
        let ran = seedfast(arguments);
        assert_eq!(ran.code, 2, "{arguments:?}: {ran:?}");
        assert!(ran.err.contains(expected), "{arguments:?}: {}", ran.err);
    }
}

#[test]
fn a_time_limit_ends_a_campaign_without_seeds_to_end_it() {
    let runs_a_seed = |limit| {
        let (code, found) = json(&["run", "pings", "--for", limit, "--json", "--jobs", "2"]);
        assert_eq!(code, 0, "{found}");
        found["seeds"].as_u64() > Some(0)
    };
    // A busy machine may complete no seed within a short limit.
    assert!(["300ms", "3s", "30s"].into_iter().any(runs_a_seed));
}

#[test]
fn shards_add_up_to_the_whole() {
    let events = |more: &[&str]| {
        let flags = ["run", "pings", "more-pings", "--seeds", "5..65", "--json"];
        json(&[&flags, more].concat()).1["events"].as_u64().expect("a number")
    };
    let parts: u64 = ["1/3", "2/3", "3/3"].iter().map(|shard| events(&["--shard", shard])).sum();
    assert_eq!(parts, events(&[]));
}

#[test]
fn scenarios_are_listed_with_their_planted_bugs() {
    let ran = seedfast(&["scenarios"]);
    assert_eq!(ran.code, 0);
    ran.prints("pings").prints("planted bug: a flaw");
    let (_, list) = json(&["scenarios", "--json"]);
    assert_eq!(list["scenarios"][0]["name"], "pings");
    assert!(list["scenarios"][0]["planted"].is_null() && list["scenarios"][2]["planted"].is_string());
}

#[test]
fn one_seed_is_not_mistaken_for_a_count() {
    seedfast(&["run", "pings", "--seed", "3"]).exits(2).notes("write --seeds 3..4");
}
