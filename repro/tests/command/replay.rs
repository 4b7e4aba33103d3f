//! Tests replays of seeds and bundles, and the rejection of invalid ones.

use crate::fakes::{Scratch, read, read_text, seedfast};

/// Runs the broken scenario and returns the path of the bundle.
fn bundle(scratch: &Scratch) -> String {
    seedfast(&["run", "broken", "--seeds", "0..10", "--out", scratch.path()]).exits(1);
    scratch.file("broken-3.repro")
}

fn edit(path: &str, from: &str, to: &str) -> String {
    let text = read_text(path);
    assert!(text.contains(from), "{from}: {text}");
    let edited = format!("{path}.edited");
    std::fs::write(&edited, text.replace(from, to)).expect("a writable directory");
    edited
}

#[test]
fn a_seed_and_its_bundle_give_the_same_trace_file_and_its_hash_is_printed() {
    let scratch = Scratch::new("same-bytes");
    let bundle = bundle(&scratch);
    let (by_seed, by_bundle) = (scratch.file("seed.trace"), scratch.file("bundle.trace"));
    let ran = seedfast(&["replay", "broken", "3", "--trace", &by_seed]).exits(1);
    let again = seedfast(&["replay", &bundle, "--trace", &by_bundle]).exits(1);
    assert!(again.err.is_empty(), "no warning for the same build: {}", again.err);
    again.prints("recorded the same trace and the same verdict");
    assert_eq!(read(&by_seed), read(&by_bundle));
    let hash = format!("{:032x}", twox_hash::XxHash3_128::oneshot(&read(&by_seed)));
    assert!(ran.out.contains(&hash), "{hash}: {}", ran.out);
}

#[test]
fn check_compares_a_cold_world_with_a_warm_one() {
    seedfast(&["replay", "pings", "12", "--check"]).exits(0).prints("gave the same bytes");
    let ran = seedfast(&["replay", "own-randomness", "3", "--check"]).exits(3);
    ran.prints("the first event that differs is number");
}

#[test]
fn exports_are_written_completely() {
    let scratch = Scratch::new("exports");
    let (history, events) = (scratch.file("h.jsonl"), scratch.file("e.jsonl"));
    seedfast(&["replay", "pings", "1", "--history", &history, "--events", &events]).exits(0);
    assert!(String::from_utf8_lossy(&read(history)).starts_with("{\"pings\":"));
    assert!(read(events).is_empty());
    assert_eq!(scratch.names(), ["e.jsonl", "h.jsonl"]);
}

#[test]
fn until_ends_the_run_and_writes_a_prefix_of_the_trace() {
    let scratch = Scratch::new("until");
    let (whole, part) = (scratch.file("whole"), scratch.file("part"));
    assert_eq!(seedfast(&["replay", "broken", "3", "--trace", &whole]).code, 1);
    let ran = seedfast(&["replay", "broken", "3", "--until", "10ms", "--trace", &part]);
    assert_eq!(ran.code, 0, "it breaks later: {ran:?}");
    ran.prints("stopped at 0.010s").prints("not judged   the rest of the run");
    seedfast(&["replay", &bundle(&scratch), "--until", "10ms"]).exits(0).notes("recorded a failure at 0.");
    let (whole, part) = (read(whole), read(part));
    let common = whole.iter().zip(&part).take_while(|(a, b)| a == b).count();
    assert!(
        common > part.len() / 2 && part.len() < whole.len(),
        "{common} of {} and {}",
        part.len(),
        whole.len()
    );
}

#[test]
fn verbose_prints_one_line_for_each_event_and_filters() {
    let all = seedfast(&["replay", "pings", "1", "--verbose"]);
    assert_eq!(all.code, 0);
    let lines = |text: &str| text.lines().count();
    let some = seedfast(&["replay", "pings", "1", "--verbose", "--node", "2"]);
    assert!(lines(&some.out) < lines(&all.out) && lines(&some.out) > 20, "{}", some.out);
    let kinds = seedfast(&["replay", "pings", "1", "--verbose", "--kind", "timer"]);
    assert!(lines(&kinds.out) < lines(&all.out) && lines(&kinds.out) > 20, "{}", kinds.out);
}

#[test]
fn a_redacted_bundle_contains_no_bytes_of_the_run_and_replays_the_same() {
    let scratch = Scratch::new("redacted");
    let (whole, redacted) = (bundle(&scratch), scratch.file("redacted.repro"));
    seedfast(&["replay", &whole, "--redact", &redacted]).exits(1);
    let (was, is) = (read_text(&whole), read_text(&redacted));
    assert!(was.contains("\nhead = ") && !is.contains("\nhead = "), "{is}");
    let plan = |text: &str| {
        text.split("[plan").nth(1).map(|plan| plan.split("# The events").next().map(str::to_owned))
    };
    assert_eq!(plan(&was), plan(&is));
    let again = seedfast(&["replay", &redacted, "--check"]).exits(1);
    again.prints("recorded the same trace and the same verdict");
    seedfast(&["replay", &whole, "--until", "10ms", "--redact", &redacted]).exits(2);
}

#[test]
fn a_legend_precedes_the_events_and_node_accepts_the_printed_names() {
    let verbose = |more: &[&str]| seedfast(&[&["replay", "pings", "1", "--verbose"], more].concat());
    let all = verbose(&[]);
    assert!(all.out.starts_with("     true time who /inc what"), "{}", all.out);
    assert_eq!(verbose(&["--node", "n2"]).out, verbose(&["--node", "2"]).out);
    // The pause strikes n1, and there are no clients.
    let of_client = verbose(&["--node", "c0"]);
    assert_eq!(of_client.out.lines().filter(|line| line.contains("s n") || line.contains("s -")).count(), 0);
    verbose(&["--node", "n70"]).exits(0).notes("this replay has no events of n70");
    verbose(&["--node", "x1"]).exits(2).notes("`x1` is neither a node nor a client");
    // The column `who` has the same position in every line.
    let begins = all.out.find("who").expect("in the legend");
    for line in all.out.lines().skip(2).take(50) {
        assert!(line.as_bytes()[begins - 1] == b' ' && b"nc-".contains(&line.as_bytes()[begins]), "{line}");
    }
}

#[test]
fn an_edited_bundle_is_run_with_its_edited_plan() {
    let scratch = Scratch::new("edited");
    let calm = edit(&bundle(&scratch), "flawed = 1", "flawed = 0");
    seedfast(&["replay", &calm]).exits(0).notes("edited");
}

#[test]
fn an_edited_scenario_or_seed_is_used_by_the_replay() {
    let scratch = Scratch::new("edited-head");
    let path = bundle(&scratch);
    for (from, to, code) in [
        ("\nseed = 3\n", "\nseed = 4\n", 1),
        ("scenario = \"broken\"", "scenario = \"pings\"", 0),
        ("scenario = \"broken\"", "scenario = \"at-the-end\"", 1),
    ] {
        let edited = edit(&path, from, to);
        for foreign in [edited.clone(), edit(&edited, "compiler = \"", "compiler = \"not ")] {
            let ran = seedfast(&["replay", &foreign]);
            assert_eq!(ran.code, code, "{to}: {ran:?}");
            assert!(ran.err.contains("the bundle was edited"), "{to}: {}", ran.err);
            assert!(!ran.out.contains("recorded another trace"), "{to}: {}", ran.out);
        }
    }
}

#[test]
fn a_run_that_until_ends_has_no_final_verdict() {
    let scratch = Scratch::new("cut");
    let part = scratch.file("part");
    let ran =
        seedfast(&["replay", "at-the-end", "3", "--until", "10ms", "--trace", &part, "--verbose"]).exits(0);
    assert!(ran.out.contains("stopped at 0.010s") && !ran.out.contains("F2"), "{}", ran.out);
    assert!(!read(&part).windows(2).any(|pair| pair == b"F2"), "the trace must not contain it either");
    let whole = seedfast(&["replay", "at-the-end", "3"]);
    let ran = seedfast(&["replay", "at-the-end", "3", "--until", "1h"]);
    assert_eq!((ran.code, ran.out), (1, whole.out), "nothing was cut");
}

#[test]
fn a_panic_before_the_until_time_gives_the_same_verdict() {
    let whole = seedfast(&["replay", "panics", "3"]);
    let ran = seedfast(&["replay", "panics", "3", "--until", "150ms"]).exits(1);
    ran.prints("the seventh ping is one too many");
    assert_eq!(ran.out, whole.out);
}

#[test]
fn faults_pass_the_filter_of_the_nodes_that_they_struck() {
    let of = |node: &str| {
        let ran = seedfast(&["replay", "pings", "1", "--verbose", "--node", node]);
        ["fault 0 ", "fault 0 ended"].map(|word| ran.out.lines().filter(|line| line.contains(word)).count())
    };
    let all = seedfast(&["replay", "pings", "1", "--verbose"]);
    all.prints("pause n1");
    assert!(of("1")[0] > 0, "{}", all.out);
    assert_eq!(of("1"), ["fault 0 ", "fault 0 ended"].map(|word| all.out.matches(word).count()));
    assert_eq!(of("2"), [0, 0]);
    let scratch = Scratch::new("node-less");
    let calm = edit(&bundle(&scratch), "scenario = \"broken\"", "scenario = \"pings\"");
    let cut = edit(
        &calm,
        "kind = \"pause\", target = { node = 1 }, lasts = \"20ms\", sampled = false",
        "kind = \"partition\", groups = [[0], [1, 2]], lasts = 1000",
    );
    seedfast(&["replay", &cut, "--verbose", "--node", "2"]).prints("partition [[0], [1, 2]]");
}

#[test]
fn a_bundle_of_another_build_lists_the_differences_and_is_no_mismatch() {
    let scratch = Scratch::new("another-build");
    let path = bundle(&scratch);
    let foreign =
        edit(&edit(&path, "compiler = \"", "compiler = \"not "), "trace_hash = \"", "trace_hash = \"f0");
    let ran = seedfast(&["replay", &foreign]).exits(1);
    ran.notes("another build").notes("compiler not rustc");
    ran.prints("this build is reproducible").prints("to check a fix, use `fixed`");
}

#[test]
fn the_first_event_that_differs_from_the_bundle_is_printed_in_both_versions() {
    let scratch = Scratch::new("recorded");
    seedfast(&["run", "another-build", "--seeds", "3..4", "--out", scratch.path()]).exits(1);
    let path = scratch.file("another-build-3.repro");
    let (before, after) = (scratch.file("before"), scratch.file("after"));
    assert_eq!(seedfast(&["replay", &path, "--check", "--trace", &before]).code, 1);
    crate::fakes::BUILD.store(7, std::sync::atomic::Ordering::Relaxed);
    let foreign = edit(&path, "compiler = \"", "compiler = \"not ");
    let theirs = seedfast(&["replay", &foreign, "--trace", &after]);
    let checked = seedfast(&["replay", &foreign, "--check"]);
    let ours = seedfast(&["replay", &path]);
    let mut stored = seedfast::bundle::Bundle::read(foreign.as_ref()).expect("a bundle");
    // Bundles of format 1 have no events.
    stored.events = None;
    std::fs::write(&foreign, stored.to_text().expect("it fits")).expect("a writable directory");
    let old = seedfast(&["replay", &foreign]);
    crate::fakes::BUILD.store(0, std::sync::atomic::Ordering::Relaxed);

    let (before, after) = (read(before), read(after));
    let at = before.iter().zip(&after).position(|(a, b)| a != b).expect("they differ");
    let reader = seedfast_sim::trace::TraceReader::new(&before).expect("a trace");
    let number = reader.event_at(at as u64).expect("an event").index;
    for ran in [&theirs, &checked, &ours] {
        ran.prints(&format!("the first event that differs is number {number} "));
        ran.prints("    bundle  ").prints("    here    ");
        ran.prints("8 bytes 0400000000000000").prints("8 bytes 0b00000000000000");
    }
    theirs.prints("this build is reproducible");
    assert_eq!((theirs.code, checked.code, ours.code), (1, 3, 3));
    old.prints("is unknown: the bundle contains no events");
    assert_eq!(old.code, 1, "{old:?}");
}

#[test]
fn another_trace_with_the_same_build_gives_exit_code_3() {
    let scratch = Scratch::new("same-build");
    let changed = edit(&bundle(&scratch), "trace_hash = \"", "trace_hash = \"f0");
    seedfast(&["replay", &changed]).exits(3);
}

#[test]
fn a_turn_that_never_ends_does_not_hang_the_replay() {
    seedfast(&["replay", "loops", "3", "--watchdog", "300ms"]).exits(1).prints("STUCK  loops, seed 3");
}

#[test]
fn an_invalid_replay_prints_one_sentence_and_gives_exit_code_2() {
    let scratch = Scratch::new("refused");
    let path = bundle(&scratch);
    let strange = edit(&path, "scenario = \"broken\"", "scenario = \"brokne\"");
    let html = scratch.put("page.html", "<html></html>");
    let binary = scratch.put("binary", [0xff, 0, 0xfe]);
    let future = scratch.put("future.repro", read_text(&path).replace("format = ", "format = 1"));
    let senseless = scratch.put("senseless.repro", read_text(&path).replace("nodes = 3", "nodes = 99"));
    let under_a_file = format!("{path}/trace");
    let cases: &[(&[&str], &str)] = &[
        (&["replay", "pings"], "which seed of `pings`?"),
        (&["replay", "nowhere.repro"], "there is no file or scenario nowhere.repro"),
        (&["replay", "recordngs"], "check the path, and write: replay BUNDLE"),
        (&["replay", "5"], "write: replay SCENARIO 5"),
        (&["replay", "pigns", "3"], "did you mean `pings`?"),
        (&["replay", "pings", "three"], "is not a seed"),
        (&["replay", &strange], "did you mean `broken`?"),
        (&["replay", &html], "is not a valid bundle"),
        (&["replay", &binary], "is not text"),
        (&["replay", &future], "this build reads formats 1 to 10"),
        (&["replay", &senseless], "plan cannot be run"),
        (&["replay", scratch.path()], "is a directory"),
        (&["replay", "pings", "1", "--trace", &under_a_file], "cannot write"),
        (&["replay", "pings", "1", "--trace", &scratch.file("absent/trace")], "create its directory"),
        (&["replay", "pings", "1", "--until", "soon"], "is not a duration"),
        (&["replay", "refuses", "1"], "it refuses every plan"),
        (&["replay", "pings", "1", "--node", "2"], "--verbose"),
    ];
    for (arguments, expected) in cases {
        let ran = seedfast(arguments);
        assert_eq!(ran.code, 2, "{arguments:?}: {ran:?}");
        assert!(ran.err.contains(expected), "{arguments:?}: {}", ran.err);
        assert!(ran.err.lines().filter(|line| !line.is_empty()).count() <= 6, "{}", ran.err);
    }
}

#[test]
fn a_bundle_is_kept_when_another_failure_takes_its_name() {
    let scratch = Scratch::new("replaced");
    let paths = [bundle(&scratch), scratch.file("broken-3-shrunk.repro")];
    let run_again = || {
        std::fs::remove_file(scratch.file("campaign.json")).unwrap();
        bundle(&scratch);
        let files = std::fs::read_dir(scratch.file("replaced")).into_iter().flatten();
        files.map(|file| read_text(file.unwrap().path())).collect::<Vec<_>>()
    };
    assert!(run_again().is_empty(), "the same failure needs no copy");
    for (from, to) in [
        ("flawed = 1", "flawed = 2"),
        ("invariant = \"", "invariant = \"other "),
        ("format = ", "format = 99"),
    ] {
        let former = paths.each_ref().map(|path| {
            std::fs::rename(edit(path, from, to), path).unwrap();
            read_text(path)
        });
        let kept = run_again();
        assert!(former.iter().all(|text| kept.contains(text)), "{to}");
        assert!(paths.iter().all(|path| !read_text(path).contains(to)), "{to}");
    }
}
