//! The bundles that seeds gave still show the defects of `docs/simulating/found.md`, and the other libraries hold.

use seedfast_testkit::pins::assert_replay_pinned;
use std::process::Command;

/// Runs a program, and requires its exit code and a report with each of the `expected` strings. Returns the report.
fn check(program: &str, arguments: &[&str], code: i32, expected: &[&str]) -> String {
    let output =
        Command::new(program).args(arguments).current_dir(env!("CARGO_TARGET_TMPDIR")).output().unwrap();
    let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{report}");
    assert!(expected.iter().all(|part| report.contains(part)), "{expected:?} are not all in:\n{report}");
    report
}

/// Replays the shrunk bundle of a defect. It has its own faults, so it does not depend on what seeds draw.
fn assert_breaks(program: &str, defect: u32, expected: &[&str]) {
    let bundle = format!("{}/schedules/{defect}.repro", env!("CARGO_MANIFEST_DIR"));
    let report = check(program, &["replay", &bundle], 1, expected);
    assert_replay_pinned(&format!("examples/libraries/{defect}"), &report);
}

fn assert_holds(program: &str, scenario: &str) {
    check(program, &["run", scenario, "--seeds", "0..10", "--out", scenario], 0, &["HELD"]);
}

#[test]
fn noraft_breaks() {
    let program = env!("CARGO_BIN_EXE_noraft");
    // The node with the longest log has stored its own removal, and does not campaign.
    let abstains = "n3: Follower, log ends at (14, 12), voters [{n0, n2}, {}]";
    assert_breaks(program, 33, &["stalled for 10s without any fault", abstains]);
    assert_breaks(program, 34, &["self.contains(entries.prev_position)"]);
}

#[test]
fn viewstamped_replication_breaks() {
    let program = env!("CARGO_BIN_EXE_viewstamped");
    assert_breaks(program, 35, &["out of bounds access"]);
    assert_breaks(program, 36, &["stalled"]);
    assert_breaks(program, 37, &["subtract with overflow"]);
}

#[test]
fn two_of_three_crdts_diverge() {
    let program = env!("CARGO_BIN_EXE_documents");
    assert_breaks(program, 38, &["BROKEN  yrs", "equal documents"]);
    assert_breaks(program, 39, &["BROKEN  crdts-map", "equal documents"]);
    assert_holds(program, "crdts-set");
}

#[test]
fn smoltcp_stalls_and_kcp_holds() {
    let program = env!("CARGO_BIN_EXE_transports");
    assert_breaks(program, 40, &["everything arrives"]);
    assert_holds(program, "kcp");
}

#[test]
fn plumtree_holds() {
    assert_holds(env!("CARGO_BIN_EXE_plumtree"), "plumtree");
}

#[test]
fn raft_consensus_breaks() {
    let program = env!("CARGO_BIN_EXE_raft-consensus");
    assert_breaks(program, 41, &["applies Put(0, 2) at index 1"]);
    assert_breaks(program, 42, &["applies Get(16) at index 343"]);
    assert_breaks(program, 43, &["stalled", "InconsistentLog"]);
}

#[test]
fn raft_consensus_breaks_two_rules_of_raft() {
    let rules = ["commits by an entry of its term", "has the entries that it names"];
    let arguments = ["run", "steps", "--seeds", "0..40", "--keep-going", "--no-shrink", "--out", "steps"];
    check(env!("CARGO_BIN_EXE_raft-consensus"), &arguments, 1, &rules);
}

#[test]
fn raft_io_breaks() {
    let program = env!("CARGO_BIN_EXE_raft-io");
    assert_breaks(program, 44, &["n0: Leader", "n3: Leader", "but it was decided as"]);
    assert_breaks(program, 45, &["stalled for 10s with only n2 impaired", "`hand over` for n2"]);
}

#[test]
fn three_libraries_of_channels_break() {
    let program = env!("CARGO_BIN_EXE_channels");
    assert_breaks(program, 47, &["BROKEN  sctp-ordered", "AssociationClosed"]);
    assert_breaks(program, 48, &["BROKEN  renet-unordered", "MaxMemoryReached"]);
    assert_breaks(program, 49, &["BROKEN  laminar-ordered", "bytes arrive that were not sent"]);
    assert_breaks(program, 50, &["BROKEN  laminar-ordered", "is early"]);
}
