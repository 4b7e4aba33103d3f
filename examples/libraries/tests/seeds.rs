//! Seeds find the defects of `docs/simulating/found.md`, and the other libraries hold.

use std::process::Command;

/// Runs a campaign, and requires a report with each of the `expected` strings.
fn check(program: &str, scenario: &str, seeds: &str, expected: &[&str]) {
    let mut command = Command::new(program);
    command.args(["run", scenario, "--seeds", seeds, "--keep-going", "--no-shrink", "--out", scenario]);
    let output = command.current_dir(env!("CARGO_TARGET_TMPDIR")).output().unwrap();
    let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    // Other codes mean bad usage, or a seed that did not replay.
    assert!(matches!(output.status.code(), Some(0 | 1)), "{report}");
    assert!(expected.iter().all(|part| report.contains(part)), "{expected:?} are not all in:\n{report}");
}

#[test]
fn noraft_breaks() {
    let program = env!("CARGO_BIN_EXE_noraft");
    // The node with the longest log has stored its own removal, and does not campaign.
    let abstains = "n3: Follower, log ends at (75, 29), voters [{NodeId(0), NodeId(1), NodeId(2)}, {}]";
    check(program, "members", "11..12", &["stalled for 10s without any fault", abstains]);
    check(program, "batched", "30..31", &["self.contains(entries.prev_position)"]);
}

#[test]
fn viewstamped_replication_breaks() {
    let expected = ["Out of bounds access", "stalled", "subtract with overflow"];
    check(env!("CARGO_BIN_EXE_viewstamped"), "viewstamped", "0..18", &expected);
}

#[test]
fn two_of_three_crdts_diverge() {
    let program = env!("CARGO_BIN_EXE_documents");
    check(program, "yrs", "770..771", &["equal documents in yrs"]);
    check(program, "crdts-map", "13..14", &["equal documents in crdts-map"]);
    check(program, "crdts-set", "0..10", &["HELD"]);
}

#[test]
fn smoltcp_stalls_and_kcp_holds() {
    let program = env!("CARGO_BIN_EXE_transports");
    check(program, "smoltcp", "5..6", &["everything arrives in smoltcp"]);
    check(program, "kcp", "0..10", &["HELD"]);
}

#[test]
fn plumtree_holds() {
    check(env!("CARGO_BIN_EXE_plumtree"), "plumtree", "0..10", &["HELD"]);
}

#[test]
fn raft_consensus_breaks() {
    let program = env!("CARGO_BIN_EXE_raft-consensus");
    check(program, "raft-consensus", "354..355", &["applies Put(0, 2) at index 1"]);
    check(program, "raft-consensus", "713..714", &["applies Get(33) at index 582"]);
    check(program, "raft-consensus", "723..724", &["stalled", "InconsistentLog"]);
}

#[test]
fn raft_consensus_breaks_two_rules_of_raft() {
    let rules = ["commits by an entry of its term", "has the entries that it names"];
    check(env!("CARGO_BIN_EXE_raft-consensus"), "steps", "0..40", &rules);
}
