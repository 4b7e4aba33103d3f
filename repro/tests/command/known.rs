//! Programs with several bugs at once: kinds, known failures, regressions, fresh seeds and `fixed`.

use crate::binary::{ended, seedfast};
use crate::cluster_file::{in_directory, lossy};
use crate::fakes::{Ran, Scratch, read_text, saved_campaign};
use seedfast_testkit::pins::assert_replay_pinned;
use serde_json::{Value, json};

const CLUSTER: &str = r#"faults = []
parameters.fix = 0
numbers.N = [0, 4]
test.suite = { command = "./suite.sh", env.FIX = "{fix}" }
"#;
/// The first test fails if N is 0 or 2, and the second if it is 1 or 2. Lowering N turns the second into the first.
const SUITE: &str = r#"#!/bin/sh
fail() { echo "FAILED test_shop.py::$1"; failed=$((failed + 1)); }
case $N in 0 | 2) fail "test_ping - ConnectionError" ;; esac
case $N$FIX in 10 | 20) fail "test_charge - AssertionError: charged 1$N times" ;; esac
[ -z "$failed" ] || { echo "$failed failed in 1.00s"; exit 1; }
echo "2 passed in 1.00s"
"#;
const RUN: &str = "run c.toml --seeds 0..20 --no-shrink";

fn two_bugs(name: &str) -> Scratch {
    let scratch = Scratch::new(name);
    scratch.put("c.toml", CLUSTER);
    scratch.put("suite.sh", SUITE);
    scratch
}

fn signature<'a>(campaign: &'a Value, part: &str) -> &'a Value {
    let all = campaign["signatures"].as_array().unwrap();
    all.iter().find(|one| text(&one["kind"]).contains(part)).unwrap_or_else(|| panic!("no {part}: {all:?}"))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn labelled<'a>(ran: &'a Ran, label: &str) -> Vec<&'a str> {
    ran.out.lines().filter_map(|line| Some(line.trim_start().strip_prefix(label)?.trim())).collect()
}

#[test]
fn each_kind_has_its_count_and_its_bundle_whatever_the_jobs_and_shards() {
    let scratch = two_bugs("known-kinds");
    let run = |flags: &str| in_directory(&scratch, &format!("{RUN} --keep-going {flags}")).exits(1);
    let whole = run("-j 1 --out one --json --junit j.xml --html p.html").json();
    assert_eq!(labelled(&run("-j 3 --out three"), "new ").len(), 2);
    assert_eq!(saved_campaign(&scratch.file("one")), saved_campaign(&scratch.file("three")));
    assert_eq!(run("--out one --json --resume").json()["signatures"], whole["signatures"]);
    run("--shard 1/2 --out parts/1");
    run("--shard 2/2 --out parts/2");
    let merged = in_directory(&scratch, "merge parts --json").exits(1).json();
    for test in ["test_ping", "test_charge"] {
        let kind = signature(&whole, test);
        assert_eq!(signature(&merged, test)["seeds"], kind["seeds"]);
        for report in ["j.xml", "p.html"].map(|name| read_text(scratch.file(name))) {
            assert!(report.contains(text(&kind["kind"])) && report.contains(text(&kind["bundle"])));
        }
        let replay = in_directory(&scratch, &format!("replay {}", text(&signature(&merged, test)["bundle"])));
        assert!(labelled(&replay, "if known")[0].contains(test), "{}", replay.out);
    }
}

#[test]
fn shrink_why_and_fixed_stay_on_their_kind_and_save_the_other() {
    let scratch = two_bugs("known-stay");
    let json = |line: &str, code| in_directory(&scratch, &format!("{line} -j 1 --json")).exits(code).json();
    let campaign = json(&format!("{RUN} --keep-going"), 1);
    let charge = signature(&campaign, "test_charge");
    let shrunk = json(&format!("shrink {}", text(&charge["bundle"])), 0);
    assert_eq!(shrunk["kind"], charge["kind"]);
    let fixed = json(&format!("fixed {} --set fix=1 --variations 3", text(&charge["bundle"])), 1);
    assert_eq!(fixed["verdict"], "broken");

    scratch.put("c.toml", CLUSTER.replace("[0, 4]", "[2, 2]"));
    json("run c.toml --seeds 0..1 --no-shrink --out both", 1);
    let why = json("why both/c-0-kind2.repro --runs 100", 0);
    for result in [shrunk, fixed, why] {
        let other = &result["other_kinds"][0];
        assert_eq!(other["kind"], signature(&campaign, "test_ping")["kind"], "{result}");
        in_directory(&scratch, &format!("replay {}", text(&other["bundle"]))).exits(1).prints("test_ping");
    }

    scratch.put("c.toml", format!("{CLUSTER}known.later = 'test_ping'"));
    let fixed = json(&format!("fixed {} --set fix=1 --variations 3", text(&charge["bundle"])), 0);
    assert!(fixed["fresh"]["known"] != 0 && fixed["fresh"]["held"] == fixed["seeds_needed"], "{fixed}");
}

#[test]
fn another_test_of_a_unittest_suite_does_not_make_a_fix_not_fixed() {
    let scratch = Scratch::new("known-unittest");
    let suite = |durable, once| {
        let tests = format!(
            " def test_durable(s): s.assertEqual({durable}, 1)\n def test_once(s): s.assertEqual({once}, 1)"
        );
        scratch
            .put("t.py", format!("import unittest\nclass T(unittest.TestCase):\n{tests}\nunittest.main()"));
    };
    scratch.put("c.toml", "faults = []\ntest.suite = { command = '/usr/bin/python3 t.py', files = 't.py' }");
    suite(0, 1);
    in_directory(&scratch, "run c.toml --seeds 0..1 -j 1 --no-shrink --json --out o").exits(1);
    suite(1, 2);
    let fixed = in_directory(&scratch, "fixed o/c-0.repro -j 1 --variations 0 --rate 99/99").exits(1);
    fixed.prints("BROKEN  the failure did not recur").prints("test_once");
}

#[test]
fn pasted_lines_make_failures_known_and_change_no_trace() {
    let scratch = two_bugs("known-paste");
    let run = |flags: &str| in_directory(&scratch, &format!("{RUN} {flags}"));
    let cluster = CLUSTER.replace("env.FIX", "files = '*.toml', env.FIX");
    scratch.put("c.toml", &cluster);
    let before = run("--keep-going --json").exits(1).json();
    let lines = labelled(&run("--keep-going"), "if known").join("\n");
    let known = format!("{cluster}\n[known]\n{lines}\ngone = ['{{fix}}']");
    scratch.put("c.toml", &known);
    let doubtful = run("--json").exits(1).json();
    assert_eq!(
        (&doubtful["new_failures"], &doubtful["warnings"][0]["kind"]),
        (&json!(0), &json!("mostly-known"))
    );
    scratch.put("c.toml", format!("{}\n{known}", text(&doubtful["warnings"][0]["allow_line"])));
    let after = run("--json --out all --junit j.xml").exits(0).json();
    for field in ["seeds", "failures", "trace_hash_sum"] {
        assert_eq!(after[field], before[field], "{field}");
    }
    assert!(!read_text(scratch.file("j.xml")).contains("<failure"));
    let merged = in_directory(&scratch, "merge all").exits(0);
    merged.prints("HELD  20 seeds, no new failure");
    assert_eq!(labelled(&merged, "known ").len(), 2);
    assert_eq!(labelled(&merged, "not seen"), ["0 seeds  {fix}  (gone)"]);

    scratch.put("c.toml", CLUSTER.replace("[0, 4]", "[2, 2]") + "known.later = 'test_ping'");
    let mixed = run("--json").exits(1).json();
    assert_eq!([&mixed["seeds"], &mixed["new_failures"], &mixed["known"][0]["seeds"]], [1, 1, 1]);
}

#[test]
fn a_wrong_entry_is_refused_with_its_line() {
    let scratch = two_bugs("known-wrong");
    for (entry, sentence) in [
        ("known = 'a'", "needs a table"),
        ("known.a = ' '", "empty pattern"),
        ("known.a = ['b', '^']", "empty pattern"),
        ("known.a = []", "a part of a kind"),
        ("known.a = true", "a part of a kind"),
        ("known.'' = 'a'", "no reason"),
        ("known.settle = '1s'", "move it above"),
    ] {
        scratch.put("c.toml", format!("{CLUSTER}{entry}"));
        in_directory(&scratch, RUN).exits(2).notes("c.toml, line 5: ").notes(sentence);
    }
}

#[test]
fn a_kept_failure_is_tried_first_against_the_current_code() {
    let scratch = lossy("known-regression");
    let run = |line: &str| in_directory(&scratch, line);
    let found = run(&format!("{RUN} --json")).exits(1).json();
    let kept = run(&format!("keep {}", text(&found["failed"][0]["bundle"]))).exits(0);
    let file = labelled(&kept, "commit it")[0];
    let [contents, cluster, store] = [file, "c.toml", "store.sh"].map(|name| read_text(scratch.file(name)));
    assert!(!contents.contains("echo") && !contents.contains(scratch.path()), "{contents}");

    scratch.put(file, format!("\u{feff}{}", contents.replace('\n', "\r\n")));
    scratch.put("seedfast-regressions/c/README.md", "ours");
    scratch.put("c.toml", format!("warm_up = '3s'\nnumbers.N = [1, 2]\n{cluster}"));
    run(&format!("{RUN} --junit j.xml"))
        .exits(1)
        .prints("0 seeds")
        .prints("BROKEN  1 of 1 regression: created once");
    assert!(read_text(scratch.file("j.xml")).contains(file));
    let tried =
        |flags: &str| run(&format!("{RUN} --json {flags}")).json()["regressions"].as_array().unwrap().len();
    assert_eq!(["--shard 1/2 --out p/1", "--shard 2/2 --out p/2", "--no-regressions"].map(tried), [1, 0, 0]);
    let merged = run("merge p --json").exits(1).json();
    run(&format!("replay {}", text(&merged["regressions"][0]["bundle"]))).exits(1);

    let one = "run c.toml --seeds 0..1";
    scratch
        .put("c.toml", format!("known.later = 'created once'\nallow_warnings = 'mostly-known'\n{cluster}"));
    run(one).exits(0).prints("regressions  1 known");
    scratch.put("store.sh", store.replace(">id;", ">id; sync;"));
    run(one).exits(0).prints("regressions  1 held");
    scratch.put("c.toml", cluster.replace("server.store", "server.db"));
    run(one).exits(1).prints("stale-regression");
    for (damaged, sentence) in [
        (contents.split("[failure]").next().unwrap(), "not a valid regression"),
        ("<<<<<<< HEAD", "line 1"),
        (&contents.replace("format 4", "format 5"), "use the build that wrote it"),
    ] {
        scratch.put(file, damaged);
        run(one).exits(2).notes(file).notes(sentence);
    }
}

#[test]
fn a_stored_regression_of_format_4_still_fails() {
    let out = Scratch::new("known-format-4");
    let mut run = seedfast(&["run", "toy-double-vote", "--seeds", "1", "--no-shrink", "--out", out.path()]);
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaigns/format-10");
    ended(run.current_dir(stored).output()).exits(1).prints("1 of 1 regression: T1");
}

#[test]
fn stored_regressions_and_known_failures_are_still_read() {
    let stored = |line: &[&str]| {
        ended(
            seedfast(line)
                .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaigns/known"))
                .output(),
        )
    };
    let out = Scratch::new("known-stored");
    stored(&["run", "toy-double-vote", "--seeds", "1", "--out", out.path()])
        .exits(1)
        .prints("1 of 1 regression: T1");
    let bundle = out.names().into_iter().find(|name| name.contains("-regression-")).expect("it has a bundle");
    let replay = stored(&["replay", &out.file(&bundle)]);
    assert_replay_pinned("campaigns/known/t1-ceac30.regression", &replay.out);
    let merged = stored(&["merge", "."]).exits(1);
    merged.prints("regressions  1 known").prints("no new failure (1 known)").prints("mostly-known");
}

#[test]
fn a_stored_regression_of_format_3_fails_until_its_program_is_fixed() {
    let stored = read_text(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaigns/lossy-format-3.regression"));
    assert!(stored.contains("seedfast regression, format 3"), "{stored}");
    let scratch = lossy("known-format-3");
    std::fs::create_dir_all(scratch.file("seedfast-regressions/c")).unwrap();
    scratch.put("seedfast-regressions/c/stored.regression", stored);
    let run = || in_directory(&scratch, "run c.toml --seeds 0..1 --no-shrink");
    run().exits(1).prints("BROKEN  1 of 1 regression: created once");
    scratch.put("store.sh", read_text(scratch.file("store.sh")).replace(">id;", ">id; sync;"));
    run().exits(0).prints("regressions  1 held");
}

#[test]
fn fresh_seeds_differ_each_time_but_not_between_shards_or_after_a_resume() {
    let scratch = Scratch::new("known-fresh");
    let run = |flags: &str, id: &str| {
        let mut command = seedfast(&["run", "toy", "--fresh", "--seeds"]);
        ended(
            command
                .args(flags.split(' '))
                .current_dir(scratch.path())
                .env_clear()
                .env("SEEDFAST_RUN_ID", id)
                .output(),
        )
    };
    let base = |flags: &str, id| run(&format!("2 --json {flags}"), id).exits(0).json()["first_seed"].clone();
    let first = base("--out o", "");
    assert!(base("-j 1", "") != first || base("-j 1", "") != first);
    run("2 --out o --resume", "")
        .exits(1)
        .prints(&format!("seeds from {first} (the saved base)"))
        .prints("no new seed ran");
    assert_eq!(base("--shard 1/2", "monday"), base("--shard 2/2", "monday"));
    assert_ne!(base("--shard 1/2", "monday"), base("--shard 1/2", "tuesday"));
    run("2 --shard 1/2", "").exits(2).notes("SEEDFAST_RUN_ID");
    run("3..9", "").exits(2).notes("write --seeds 6");
}

#[test]
fn shifted_variations_decide_on_a_fix_and_find_a_bug_that_has_only_moved() {
    let scratch = Scratch::new("known-shifted");
    let run = |line: &str| in_directory(&scratch, line);
    // A crash within a fifth of the time of the faults leaves the lock behind.
    let store = |delay, check| {
        let work = format!("sleep {delay}; : >lock; sleep 0.4; rm lock; exec sleep 99");
        scratch.put("store.sh", format!("#!/bin/sh\necho up\n[ -e lock ] && {check}\n{work}"));
    };
    let judge = "judges.starts.never = 'locked'";
    scratch.put(
        "c.toml",
        format!("faults = 'crashes'\nfaults_for = '2s'\nserver.store.command = './store.sh'\n{judge}"),
    );
    store("0.2", "echo locked");
    // Seed 5 is dense, so that its variations reach the whole time of the faults.
    let seed =
        run("run c.toml --seeds 5..20 --no-shrink --jobs 1 --json").exits(1).json()["failed"][0]["seed"]
            .clone();
    // One seed has no rate, so only variations can decide.
    run(&format!("run c.toml --seeds {seed}..{} --no-shrink --out o", seed.as_u64().unwrap() + 1)).exits(1);
    let fixed = |jobs: u8| run(&format!("fixed o/c-{seed}.repro -j {jobs} --variations 1 --json"));

    store("1.4", "echo locked");
    let moved = fixed(1).exits(1);
    assert_eq!(moved.notes("with the files and parameters of its bundle").json()["shifted"]["same"], 1);
    store("0.2", "rm lock");
    run(&format!("shrink o/c-{seed}.repro --out o/c-{seed}-shrunk.repro")).exits(0);
    // The jobs divide the time for the further seeds that the verdict does not need.
    let mended = fixed(8).exits(0);
    assert!(!mended.err.contains("measuring"), "{}", mended.err);
    assert_eq!(mended.json()["ruled_out"], json!({ "rate": false, "variation_rate": true }));
}

const ONE_TEST: &str = "faults = []\ntest.t.command = './t.sh'\njudges.charge.never = 'twice'\n";
const KNOWN_PING: &str = "numbers.N = [0, 3]\njudges.ping.never = 'refused'\nknown.later = '^ping'\n";

fn script(scratch: &Scratch, lines: &str) {
    scratch.put("t.sh", format!("#!/bin/sh\necho up\n{lines}\necho done"));
}

/// Returns a directory in which a campaign has failed, and its first bundle.
fn failed(name: &str, cluster: &str, lines: &str, flags: &str) -> (Scratch, String) {
    let scratch = Scratch::new(name);
    scratch.put("c.toml", cluster);
    script(&scratch, lines);
    let found = in_directory(&scratch, &format!("{RUN} --json {flags}")).exits(1).json();
    (scratch, text(&found["failed"][0]["bundle"]).to_owned())
}

#[test]
fn a_known_failure_hides_neither_a_bug_from_fixed_nor_the_work_of_a_judge() {
    let cluster = format!("{ONE_TEST}{KNOWN_PING}");
    let (scratch, bundle) = failed("known-hidden", &cluster, "[ $N = 1 ] && echo twice", "--keep-going");
    let fixed = format!("fixed {bundle} -j 1 --variations 2 --confidence 90");
    script(&scratch, "[ $N = 1 ] && { echo refused; sleep 1; echo twice; }");
    in_directory(&scratch, &fixed).exits(2).prints("ends in the known failure `ping");
    script(&scratch, "[ $N = 2 ] && { echo id 1; echo refused; }");
    in_directory(&scratch, &fixed).exits(0).prints("this leaves out");
    scratch.put("c.toml", cluster + "judges.ids.unique = 'id '");
    let ran = in_directory(&scratch, RUN).exits(0);
    assert!(!ran.out.contains("matched no line"), "{}", ran.out);
}

#[test]
fn a_fix_for_one_case_is_refuted_by_another_bundle() {
    let cluster = format!("{ONE_TEST}numbers.N = [0, 999]");
    let (scratch, bundle) = failed("known-partial", &cluster, "echo twice", "-j 1");
    in_directory(&scratch, &format!("shrink {bundle} -j 1 --out seedfast-failures/small.repro")).exits(0);
    script(&scratch, "[ $N = 0 ] && echo twice");
    in_directory(&scratch, &format!("fixed {bundle} -j 1")).exits(1).prints("another bundle of it does");
}

#[test]
fn actions_that_shrinking_has_removed_return_after_a_fix() {
    let cluster = "faults = []\nfaults_for = '2s'\njudges.charge.never = 'twice'\njudges.backed.at_end = 'saved'\n\
                   server.s = { command = './t.sh', actions.backup = 'echo saved' }";
    let (scratch, bundle) = failed("known-actions", cluster, "sleep 1; echo twice; exec sleep 999", "-j 1");
    let run = |line: &str| in_directory(&scratch, line).exits(0);
    run(&format!("shrink {bundle} -j 1 --out small.repro"));
    run("keep small.repro");
    script(&scratch, "exec sleep 999");
    run("run c.toml --seeds 0..1").prints("regressions  1 held");
    let fixed = run("fixed small.repro -j 1 --variations 1 --confidence 90 --json").json();
    assert_eq!(fixed["ruled_out"]["variation_rate"], true);
}

#[test]
fn a_regression_follows_its_cluster_and_holds_only_with_its_parameters() {
    let cluster = format!("{ONE_TEST}parameters.mode = 'a'\ntest.t.env.MODE = '{{mode}}'\n");
    let former = format!("{cluster}numbers.N = [5, 9]");
    let (scratch, bundle) = failed("known-set", &former, "[ $MODE = b ] && echo twice", "--set mode=b");
    let run = |line: &str| in_directory(&scratch, line);
    run(&format!("keep {bundle}")).exits(0).prints("--set mode=");
    run("run c.toml --seeds 0..1").exits(0).prints("1 skipped (needs its --set mode=..)");
    scratch.put("c.toml", format!("server.a.command = 'sleep 999'\n{cluster}numbers.N = [1, 2]"));
    let found = run("run c.toml --seeds 0..1 --set mode=b --json").exits(1).json();
    assert_eq!([&found["failures"], &found["new_failures"]], [0, 1]);
    scratch.put("c.toml", cluster.replace("test.t", "test.u"));
    let warning = &run("run c.toml --seeds 0..1 --set mode=c --json").exits(1).json()["warnings"][0];
    assert_eq!(warning["kind"], "stale-regression");
    scratch
        .put("c.toml", format!("{}\n{}", text(&warning["allow_line"]), cluster.replace("test.t", "test.u")));
    run("run c.toml --seeds 0..1 --set mode=c").exits(0).prints("1 stale");
}

#[test]
fn a_regression_that_exhausts_the_machine_or_does_not_end_is_not_stale() {
    let (scratch, bundle) = failed("known-exhausted", ONE_TEST, "echo twice", "-j 1");
    let run = |line: &str| in_directory(&scratch, line);
    run(&format!("keep {bundle}")).exits(0);
    // The watchdog and the samples of memory need real time. A loop that counts is never skipped, so it provides that.
    scratch.put("c.toml", format!("max_resident_memory = '40MiB'\nspin_limit = '1h'\n{ONE_TEST}"));
    script(&scratch, "while :; do n=$((n + 1)); done");
    let stuck = run(&format!("{RUN} -j 1 --watchdog 2s --json")).exits(1).json();
    assert_eq!(stuck["regressions"][0]["kind"], "does not end");
    if !std::path::Path::new("/usr/bin/python3").exists() {
        seedfast_testkit::skip::leave_out("/usr/bin/python3 is not installed");
        return;
    }
    script(&scratch, "exec /usr/bin/python3 -c 'kept = b\"x\" * 80_000_000\nfor _ in range(10**15): pass'");
    run(&format!("{RUN} -j 1")).exits(2).notes(".regression: ").notes("out of resources");
    run(&format!("fixed {bundle} -j 1")).exits(2).notes("error: ").notes("out of resources");
}

#[test]
fn a_regression_of_another_scenario_is_skipped() {
    let scratch = Scratch::new("known-foreign");
    let run = |line: &str| in_directory(&scratch, line);
    run("run toy-double-vote --seeds 26..27 --no-shrink --json --out o").exits(1);
    run("keep o/toy-double-vote-26.repro").exits(0);
    let [from, to] =
        ["toy-double-vote", "toy"].map(|name| scratch.file(&format!("seedfast-regressions/{name}")));
    std::fs::rename(from, to).unwrap();
    run("run toy --seeds 1").exits(0).prints("1 skipped (of the scenario toy-double-vote)");
}

#[test]
fn a_program_tries_what_a_test_has_kept_for_its_scenario() {
    let scratch = Scratch::new("known-shared");
    let run = |line: &str| in_directory(&scratch, line);
    let keep = || run("keep o/toy-double-vote-26.repro").exits(0);
    run("run toy-double-vote --seeds 26..27 --no-shrink --json --out o").exits(1);
    keep();
    let [from, to] =
        ["toy-double-vote", "a_test"].map(|name| scratch.file(&format!("seedfast-regressions/{name}")));
    std::fs::rename(from, to).unwrap();
    run("run toy-double-vote --seeds 0..1").exits(1).prints("1 of 1 regression");
    assert!(!run("run toy --seeds 1").exits(0).out.contains("regression"));
    keep();
    run("run toy-double-vote --seeds 0..1").exits(1).prints("1 of 1 regression");
    scratch.put("seedfast-regressions/a_test/merged.regression", "<<<<<<< ours");
    run("run toy --seeds 0..1")
        .exits(0)
        .notes("warning: skipped seedfast-regressions/a_test/merged.regression");
    std::fs::remove_dir_all(scratch.file("seedfast-regressions/toy-double-vote")).unwrap();
    run("run toy-double-vote --seeds 0..1").exits(1).prints("1 of 1 regression").notes("merged.regression");
}

#[test]
fn a_bundle_among_the_regressions_is_refused_only_by_the_owner_of_its_directory() {
    let scratch = Scratch::new("known-shared-bundle");
    let run = |line: &str| in_directory(&scratch, line);
    run("run toy-double-vote --seeds 26..27 --no-shrink --json --out seedfast-regressions/toy").exits(1);
    run("run toy-double-vote --seeds 0..1").exits(0);
    run("run toy --seeds 0..1").exits(2).notes("a bundle is no regression");
}

#[test]
fn a_shared_regression_that_does_not_fit_is_stale_only_for_its_owner() {
    let scratch = Scratch::new("known-shared-stale");
    let run = |line: &str| in_directory(&scratch, line);
    run("run toy-double-vote --seeds 26..27 --no-shrink --json --out o").exits(1);
    run("keep o/toy-double-vote-26.repro").exits(0);
    let [own, shared] =
        ["toy-double-vote", "a_test"].map(|name| scratch.file(&format!("seedfast-regressions/{name}")));
    let file = std::fs::read_dir(&own).unwrap().next().unwrap().unwrap().path();
    std::fs::write(&file, read_text(&file).replace("nodes = []", "nodes = ['gone']")).unwrap();
    run("run toy-double-vote --seeds 0..1").exits(1).prints("1 stale");
    std::fs::rename(own, shared).unwrap();
    run("run toy-double-vote --seeds 0..1").exits(0).prints("1 skipped");
}

#[test]
fn stored_kinds_that_are_now_one_are_added_up() {
    let (scratch, _) = failed(
        "known-collision",
        &format!("{ONE_TEST}numbers.N = [0, 1]\njudges.other.never = 'thrice'"),
        "[ $N = 1 ] && echo twice || echo thrice",
        "--keep-going --out o",
    );
    scratch.put(
        "o/campaign.json",
        read_text(scratch.file("o/campaign.json"))
            .replace("\"other\"", "\"charge\"")
            .replace("thrice", "twice"),
    );
    assert_eq!(in_directory(&scratch, "merge o --json").exits(1).json()["signatures"][0]["seeds"], 20);
}

#[test]
fn another_kind_of_a_seed_does_not_inherit_its_rate() {
    let (scratch, bundle) = failed("known-rate", ONE_TEST, "echo twice", "--keep-going");
    script(&scratch, "exit 1");
    in_directory(&scratch, "run c.toml --seeds 0..1 --no-shrink --json").exits(1);
    assert!(!read_text(scratch.file(&bundle)).contains("failed = 20"));
}

#[test]
fn a_damaged_regression_of_another_scenario_is_ignored() {
    let scratch = Scratch::new("known-unrelated");
    for (scenario, code) in [("unrelated", 0), ("toy", 2)] {
        let directory = format!("seedfast-regressions/{scenario}");
        std::fs::create_dir_all(scratch.file(&directory)).unwrap();
        scratch.put(&format!("{directory}/one.regression"), "damaged");
        in_directory(&scratch, "run toy --seeds 0..1 --jobs 1").exits(code);
    }
}
