//! `why` and `fixed` on programs, from the command line and from a test.

use super::*;
use serde_json::Value;
use std::io::Read;

/// Draws a byte every 100 ms, and only reports at its end whether one was below `bound`.
fn lottery(bound: u16) -> Cluster {
    let main = move || {
        let mut is_damaged = false;
        for _ in 0..10 {
            sleep(100);
            let mut byte = [0];
            std::fs::File::open("/dev/urandom").unwrap().read_exact(&mut byte).unwrap();
            if u16::from(byte[0]) < bound && !std::mem::replace(&mut is_damaged, true) {
                println!("the cause");
            }
        }
        sleep(1_000);
        println!("damaged: {is_damaged}");
    };
    calm().clients("player", 1, main).never("no damage", |line| line.contains("damaged: true"))
}

fn leaked(bound: u16) -> &'static Cluster {
    Box::leak(Box::new(lottery(bound)))
}

fn json_in(text: &str) -> Value {
    serde_json::from_str(text.lines().find(|line| line.starts_with('{')).expect(text)).expect(text)
}

#[test]
#[ignore = "it fails, and is run by the tests below"]
fn unlucky() {
    seedfast::check(lottery(4)).named("programs::why::unlucky").seeds(60).jobs(1).run();
}

/// Runs a command on the test above, and returns whether that passed, and its output.
fn from_test(line: &str) -> (bool, String) {
    let mut test = std::process::Command::new(std::env::current_exe().unwrap());
    let output = test.args(["--ignored", "--exact", "why::unlucky"]).env("SEEDFAST", line).output().unwrap();
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn the_deciding_draw_of_a_kernel_is_found_from_a_test() {
    let cluster = lottery(4);
    let seed = (0..).find(|seed| run(&cluster, *seed).broken.is_some()).unwrap();
    let (has_passed, text) = from_test(&format!("why {seed} --runs=300 --json"));
    let answer = json_in(&text);
    let window = &answer["windows"][0];
    assert!(
        has_passed && answer["runs"].as_u64() <= Some(300) && answer["likely_from_start"] == false,
        "{text}"
    );
    assert!(window["from"] == window["to"] && window["events"].to_string().contains("the cause"), "{text}");
}

#[test]
fn a_failure_of_every_run_has_no_window() {
    let picture = tempfile::NamedTempFile::new().unwrap();
    let arguments = ["why", "cluster", "0", "--runs", "100", "--out", picture.path().to_str().unwrap()];
    let (code, text) = command_line(leaked(256), &arguments);
    assert!(code == 0 && text.starts_with("LIKELY") && !text.contains("rises"), "{text}");
    let (code, text) = command_line(leaked(0), &arguments);
    assert!(code == 2 && text.contains("nothing to explain"), "{text}");
}

#[test]
fn a_fix_is_confirmed_and_a_partial_one_is_not() {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path().to_str().unwrap();
    let (before, partial) = (leaked(16), leaked(8));
    let is_hidden = |seed: &u64| run(before, *seed).broken.is_some() && run(partial, *seed).broken.is_none();
    let seed = (0..).find(is_hidden).unwrap();
    let bundle = format!("{out}/cluster-{seed}.repro");
    let find = |seeds| {
        command_line(
            before,
            &["run", "--no-shrink", "--seeds", &format!("{seed}..{}", seed + seeds), "--out", out],
        )
    };
    let fixed = |cluster, variations, code, verdict| {
        let found = command_line(
            cluster,
            &["fixed", &bundle, "--confidence", "98", "--variations", variations, "--out", out],
        );
        assert!(found.0 == code && found.1.contains(verdict), "{found:?}");
    };
    find(10);
    // The replay of the seed alone must keep the recorded rate.
    find(1);
    fixed(before, "50", 1, "NOT FIXED  the bundle still fails");
    fixed(partial, "50", 1, "but a variation of it does");
    fixed(partial, "0", 1, "but a fresh seed does");
    fixed(leaked(0), "5", 0, "FIXED  49 fresh seeds held");
    fixed(
        Box::leak(Box::new(lottery(0).at_end("another", |_| false))),
        "0",
        1,
        "BROKEN  the failure did not recur",
    );
}

#[test]
fn shards_of_a_test_are_merged() {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path().join("the parts").display().to_string();
    for shard in 1..=2 {
        from_test(&format!("run --shard {shard}/2 --keep-going --no-shrink --out '{out}'"));
    }
    let (has_passed, text) = from_test(&format!("merge '{out}'"));
    assert!(
        !has_passed && text.contains("of 60 seeds: no damage") && text.contains("SEEDFAST='replay cluster "),
        "{text}"
    );
}

#[test]
fn a_test_has_every_flag_of_the_command_line() {
    for command in ["run", "merge", "replay", "shrink", "show", "why", "fixed"] {
        let (_, help) = command_line(leaked(0), &[command, "--help"]);
        let (_, refusal) = from_test(&format!("{command} --help"));
        let lines = help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"));
        for flag in lines.filter_map(|line| line.split([' ', '[']).find(|word| word.starts_with("--"))) {
            // Only cluster files have parameters.
            assert!(refusal.contains(flag) || flag == "--set", "{command} {flag}: {refusal}");
        }
    }
}

#[test]
fn a_wrong_command_of_a_test_is_refused() {
    for (line, sentence) in [
        ("explain 3", "begin with one of the commands"),
        ("why", "name one seed or one bundle"),
        ("why 3 --runs 5", "--runs 5: write a number from 100"),
        ("show 3 --out", "--out needs a value"),
        ("shrink 'a.repro", "a quote is not closed"),
        ("replay absent.repro", "there is no bundle"),
        ("fixed 3 --rate 3/2", "is not a rate"),
        ("fixed 3 --confidence 100", "write a percentage"),
    ] {
        let (has_passed, text) = from_test(line);
        assert!(!has_passed && text.contains(sentence), "{line}: {text}");
    }
}
