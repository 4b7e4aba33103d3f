//! Tests how parts of a campaign are saved, resumed and merged.

use crate::fakes::{Scratch, read_text, remove_fields, saved_campaign, seedfast};
use serde_json::Value;

/// A campaign over scenarios that hold, break, and panic.
const CAMPAIGN: [&str; 9] =
    ["run", "pings", "broken", "panics", "--keep-going", "--seeds", "10..160", "--jobs", "2"];

/// Runs the parts with these numbers and saves them to directories with these names.
fn parts(scratch: &Scratch, parts: &[(&str, &str)]) {
    for (shard, directory) in parts {
        let more = ["--shard", shard, "--out", &scratch.file(directory), "--json"];
        seedfast(&[&CAMPAIGN[..], &more].concat()).exits(1);
    }
}

/// Marks the file of a campaign as that of an interrupted one, and returns its new text.
fn interrupt(scratch: &Scratch, name: &str) -> String {
    let text = read_text(scratch.file(name)).replace("\"is_complete\":true", "\"is_complete\":false");
    scratch.put(name, &text);
    text
}

#[test]
fn parts_add_up_to_the_whole_campaign() {
    let scratch = Scratch::new("merge-whole");
    parts(&scratch, &[("1/3", "a"), ("2/3", "b"), ("3/3", "c"), ("1/1", "whole/all")]);
    let merge = |directories: &[&str]| {
        let paths: Vec<String> = directories.iter().map(|name| scratch.file(name)).collect();
        let arguments: Vec<&str> =
            ["merge", "--json"].into_iter().chain(paths.iter().map(String::as_str)).collect();
        seedfast(&arguments).exits(1).json()
    };
    let (mut one, mut other, mut whole) =
        (merge(&["a", "b", "c"]), merge(&["c", "a", "b"]), merge(&["whole"]));
    assert_eq!(one["parts"].as_array().map(Vec::len), Some(3));
    assert_eq!((&one["seeds"], &one["missing"]), (&150.into(), &Value::Array(Vec::new())));
    // A campaign and its parts differ in time, in places, and in that each part runs the first seed of each scenario
    // twice.
    let differing = ["wall_seconds", "work_seconds", "seeds_per_second", "bundle", "parts", "rerun_checked"];
    for found in [&mut one, &mut other, &mut whole] {
        remove_fields(found, &differing);
    }
    assert_eq!(one, other, "the result does not depend on the order of the directories");
    assert_eq!(one, whole);
    assert_eq!(one["probes_not_reached"], serde_json::json!(["a ping without a sender arrived"]));
    assert!(one["signatures"].as_array().is_some_and(|signatures| signatures.len() == 2), "{one}");
}

#[test]
fn signatures_have_their_seed_count_and_the_quickest_failure() {
    let scratch = Scratch::new("merge-signatures");
    parts(&scratch, &[("1/2", "a"), ("2/2", "b")]);
    let found = seedfast(&["merge", "--json", scratch.path()]).json();
    for signature in found["signatures"].as_array().expect("a list") {
        let scenario = signature["scenario"].as_str().expect("a name");
        // The failure of each seed when it is run alone.
        let mut broke = Vec::new();
        for seed in 10..160 {
            let of_seed = format!("{seed}..{}", seed + 1);
            let flags = ["run", "pings", "broken", "panics", "--seeds", &of_seed, "--json", "--rerun", "0"];
            let found = seedfast(&flags).json();
            if let Some(failed) = found["failed"].get(0).filter(|failed| failed["scenario"] == scenario) {
                broke.push((failed["event"].as_u64().expect("a number"), seed));
            }
        }
        assert_eq!(signature["seeds"], broke.len(), "{signature}");
        let soonest = broke.iter().min().expect("some did");
        assert_eq!(
            (&signature["soonest"]["event"], &signature["soonest"]["seed"]),
            (&soonest.0.into(), &soonest.1.into())
        );
        let lowest: Vec<u64> = broke.iter().map(|(_, seed)| *seed).take(3).collect();
        let examples: Vec<u64> = found["failed"]
            .as_array()
            .expect("a list")
            .iter()
            .filter(|failed| failed["scenario"] == scenario)
            .map(|failed| failed["seed"].as_u64().expect("a number"))
            .collect();
        assert_eq!(examples, lowest);
        let bundle = signature["soonest"]["bundle"].as_str().expect("it was saved");
        assert_eq!(seedfast(&["replay", bundle]).code, 1);
    }
    seedfast(&["merge", scratch.path()]).prints("  soonest      seed ");
}

#[test]
fn shards_without_seeds_are_not_reported_as_missing() {
    let scratch = Scratch::new("merge-empty-shards");
    let flags = |shard| ["run", "pings", "--seeds", "0..3", "--shard", shard];
    for shard in ["1/5", "2/5", "3/5", "4/5"] {
        let out = ["--out", &scratch.file(&shard[..1])];
        assert_eq!(seedfast(&[&flags(shard)[..], &out].concat()).code, if shard == "4/5" { 2 } else { 0 });
    }
    seedfast(&["merge", scratch.path()]).exits(0);
}

#[test]
fn a_failed_campaign_replaces_the_results_of_the_previous_one() {
    let scratch = Scratch::new("merge-before");
    assert_eq!(seedfast(&["run", "pings", "--seeds", "0..40", "--out", scratch.path()]).code, 0);
    assert_eq!(seedfast(&["merge", scratch.path()]).code, 0);
    assert_eq!(seedfast(&["run", "refuses", "--seeds", "0..40", "--out", scratch.path()]).code, 2);
    seedfast(&["merge", scratch.path()]).exits(2).prints("REFUSED  40 of 40 seeds");
}

#[test]
fn missing_and_interrupted_parts_are_named_and_fail_the_merge() {
    let scratch = Scratch::new("merge-missing");
    for shard in ["1/4", "3/4", "4/4"] {
        let directory = scratch.file(&shard.replace('/', "-"));
        let flags = ["run", "pings", "--seeds", "0..40", "--shard", shard, "--out", &directory];
        assert_eq!(seedfast(&flags).code, 0);
    }
    let ran = seedfast(&["merge", scratch.path()]).exits(2);
    ran.prints("MISSING  shard 2/4\nINCOMPLETE  30 seeds");
    ran.notes("parts of the campaign are missing");
    let found = seedfast(&["merge", "--json", scratch.path()]).json();
    assert_eq!((&found["exit_code"], &found["missing"][0]), (&2.into(), &"shard 2/4".into()));
    assert_eq!(seedfast(&["merge", scratch.path(), "--partial"]).code, 0);

    interrupt(&scratch, "3-4/campaign.json");
    let ran = seedfast(&["merge", scratch.path()]).exits(2);
    ran.prints("MISSING  shard 3/4 in").prints("after 10 seeds of 10 seeds");
}

#[test]
fn incompatible_parts_are_rejected_with_one_sentence() {
    let scratch = Scratch::new("merge-refused");
    parts(&scratch, &[("1/3", "a"), ("2/3", "b")]);
    let run = |directory: &str, arguments: &[&str]| {
        seedfast(&[&["run", "--out", &scratch.file(directory)], arguments].concat());
    };
    run("again", &["pings", "broken", "panics", "--seeds", "20..40", "--keep-going"]);
    run("others", &["pings", "more-pings", "--seeds", "1000..1040"]);
    run("disjoint", &["more-pings", "--seeds", "0..40"]);
    let copy = scratch.file("foreign");
    std::fs::create_dir(&copy).expect("a writable directory");
    let text = read_text(scratch.file("b/campaign.json"));
    let with = |from: &str, to: &str| {
        assert!(text.contains(from), "{from}: {text}");
        scratch.put("foreign/campaign.json", text.replace(from, to));
        seedfast(&["merge", &scratch.file("a"), &copy])
    };
    let (a, b) = (scratch.file("a"), scratch.file("b"));
    let cases = [
        (seedfast(&["merge", &a, &a]), "both ran seed 12"),
        (seedfast(&["merge", &a, &b, &scratch.file("again")]), "both ran seed 21"),
        (seedfast(&["merge", &a, &scratch.file("others")]), "ran `pings` among different scenarios"),
        (with("\"compiler\":\"", "\"compiler\":\"not "), "of different builds (compiler"),
        (with("format 10", "format 11"), "this build reads `seedfast campaign, format 1`"),
        (with("\"first\":10", "\"first\":-10"), "cannot be read"),
        (with("\"first\":10", "\"first\":1000"), "contents are inconsistent"),
        (with("{", "["), "is not the file of a campaign"),
        (seedfast(&["merge", &scratch.file("nowhere")]), "there is no campaign.json in"),
        (seedfast(&["merge"]), "DIR"),
    ];
    for (ran, expected) in cases {
        ran.exits(2).notes(expected);
    }
    let ran = seedfast(&["merge", &a, &scratch.file("disjoint"), "--partial"]);
    assert_eq!(ran.code, 1, "campaigns of different scenarios are added up: {ran:?}");
}

#[test]
fn a_mismatch_in_any_part_gives_exit_code_3_and_a_stuck_seed_exit_code_1() {
    let scratch = Scratch::new("merge-worse");
    for shard in ["1/2", "2/2"] {
        let flags = ["run", "own-randomness", "--seeds", "0..40", "--shard", shard, "--rerun", "100"];
        let out = scratch.file(&format!("random/{}", &shard[..1]));
        assert_eq!(seedfast(&[&flags[..], &["--out", &out]].concat()).code, 3);
    }
    seedfast(&["merge", &scratch.file("random")]).exits(3).prints("the first event that differs is number");
    let stuck = scratch.file("stuck");
    let flags = ["run", "loops", "--seeds", "3..10", "--watchdog", "300ms", "--out", &stuck];
    assert_eq!(seedfast(&flags).code, 1);
    let ran = seedfast(&["merge", &stuck]).exits(1);
    ran.prints("STUCK  loops, seed 3");
    ran.prints("MISSING  shard 1/1 in").prints("does not end");
}

#[test]
fn a_campaign_is_resumed_only_in_its_own_directory() {
    let scratch = Scratch::new("resume-own");
    let out = scratch.file("d");
    let run = |arguments: &[&str]| seedfast(&[&["run", "--out", &out, "--resume"], arguments].concat());
    let ran = run(&["pings", "--seeds", "0..40"]).exits(0);
    assert!(!ran.err.contains("continuing after"), "{}", ran.err);
    let before = saved_campaign(&out);
    let ran = run(&["pings", "--seeds", "0..40"]).exits(0);
    ran.notes("continuing after 40 seeds that were run before");
    ran.prints("HELD  40 seeds");
    for (arguments, expected) in [
        (&["pings", "--seeds", "0..41"][..], "seeds 0..40 there, 0..41 here"),
        (&["more-pings", "--seeds", "0..40"], "scenarios pings there, more-pings here"),
        (&["pings", "--seeds", "0..40", "--shard", "1/2"], "shard 1/1 there, 1/2 here"),
        (&["pings", "--seeds", "0..40", "--rerun", "0"], "--rerun 10 there, 0 here"),
        (&["pings", "--seeds", "0..40", "--keep-going"], "--keep-going no there, yes here"),
    ] {
        run(arguments).exits(2).notes("contains another campaign").notes(expected);
    }
    assert_eq!(saved_campaign(&out)["sums"], before["sums"], "the saved results are unchanged");
    let ran = seedfast(&["run", "pings", "--seeds", "0..40", "--resume"]);
    assert_eq!(ran.code, 2, "--resume requires --out: {ran:?}");
}

#[test]
fn results_from_before_an_interruption_are_kept_without_another_run() {
    let scratch = Scratch::new("resume-sums");
    let run = |out: &str, seeds: &str| {
        let flags = ["run", "pings", "broken", "--keep-going", "--resume", "--seeds", seeds, "--out"];
        seedfast(&[&flags[..], &[&scratch.file(out)]].concat())
    };
    assert_eq!(run("pieces", "5..45").code, 1);
    assert_eq!(run("whole", "5..85").code, 1);
    let kept = |out: &str| saved_campaign(&scratch.file(out));
    // The file as it was when a campaign over twice as many seeds was killed; with a mark that no seed can produce.
    const MARK: u64 = 1 << 40;
    let mut interrupted = kept("pieces");
    interrupted["end"] = 85.into();
    interrupted["is_complete"] = false.into();
    interrupted["wall_nanos"] = 0.into();
    let delivered = &mut interrupted["sums"]["tallies"][0]["delivered"];
    *delivered = (delivered.as_u64().expect("a number") + MARK).into();
    scratch.put("pieces/campaign.json", interrupted.to_string());
    run("pieces", "5..85").exits(1).notes("continuing after 40 seeds");
    let mut expected = kept("whole");
    let delivered = &mut expected["sums"]["tallies"][0]["delivered"];
    *delivered = (delivered.as_u64().expect("a number") + MARK).into();
    assert_eq!(kept("pieces"), expected);
}

#[test]
fn without_resume_a_new_campaign_preserves_an_interrupted_one() {
    let scratch = Scratch::new("resume-not");
    let run = |arguments: &[&str]| seedfast(&[&["run", "--out", scratch.path()], arguments].concat());
    assert_eq!(run(&["pings", "--seeds", "0..40"]).code, 0);
    let ran = run(&["more-pings", "--seeds", "0..20"]);
    assert!(ran.code == 0 && ran.err.is_empty(), "a finished one is replaced: {ran:?}");
    let interrupted = interrupt(&scratch, "campaign.json");
    run(&["pings", "--seeds", "0..40"]).exits(0).notes("interrupted after 20 seeds");
    assert_eq!(read_text(scratch.file("campaign.interrupted.json")), interrupted);
}

#[test]
fn two_processes_do_not_save_to_one_directory() {
    let scratch = Scratch::new("resume-twice");
    let lock = std::fs::File::create(scratch.file(".campaign.lock")).expect("a writable directory");
    lock.lock().expect("no other process holds the lock");
    let run = |more: &[&str]| {
        seedfast(&[&["run", "broken", "--seeds", "3..4", "--out", scratch.path()], more].concat())
    };
    run(&["--resume"]).exits(2).notes("another process is running a campaign in");
    run(&[]).exits(1).notes("this one saves only its bundles");
    assert_eq!(scratch.names(), [".campaign.lock", "broken-3-shrunk.repro", "broken-3.repro"]);
}
