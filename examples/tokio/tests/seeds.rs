//! The seeds and the bundles of the README still give their results.

use seedfast_testkit::pins::assert_replay_pinned;
use std::process::Command;

/// Runs a program, and requires its exit code and a report with the `expected` string. Returns the report.
fn check(program: &str, arguments: &[&str], code: i32, expected: &str) -> String {
    let output =
        Command::new(program).args(arguments).current_dir(env!("CARGO_TARGET_TMPDIR")).output().unwrap();
    let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{report}");
    assert!(report.contains(expected), "{expected:?} is not in:\n{report}");
    report
}

#[test]
fn seeds_find_the_bug_of_chitchat() {
    check(
        env!("CARGO_BIN_EXE_chitchat"),
        &["run", "--seeds", "0..200", "--no-shrink"],
        1,
        "monotonic_property",
    );
}

#[test]
fn async_raft_breaks() {
    for (name, expected) in [
        ("heartbeat", "applies Put(0, 6) at index 6"),
        ("skipped-entry", "key 1 is not linearizable"),
        ("first-election", "n2: NonVoter"),
    ] {
        let bundle = format!("{}/schedules/{name}.repro", env!("CARGO_MANIFEST_DIR"));
        // Its loops have `select!`, so the second run also checks Tokio's seed.
        let report = check(env!("CARGO_BIN_EXE_async-raft"), &["replay", &bundle, "--check"], 1, expected);
        assert_replay_pinned(&format!("examples/tokio/{name}"), &report);
    }
}

#[test]
fn utp_holds() {
    check(env!("CARGO_BIN_EXE_utp"), &["run", "--seeds", "0..20", "--rerun", "100"], 0, "HELD");
}

#[test]
fn yamux_keeps_bytes_intact_but_hides_a_lost_connection() {
    check(env!("CARGO_BIN_EXE_yamux"), &["run", "echoes", "--seeds", "0..20"], 0, "HELD");
    check(env!("CARGO_BIN_EXE_yamux"), &["run", "ends", "--seeds", "0..50", "--no-shrink"], 1, "truncated");
}
