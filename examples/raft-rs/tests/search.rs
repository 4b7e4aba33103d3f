//! The bundle of each defect still shows it, and the application with all workarounds holds.

use example_raft_rs::RaftDefect::{self, *};
use example_raft_rs::{defects, simulation};
use seedfast::prelude::*;
use seedfast_testkit::pins::assert_replay_pinned;
use std::process::Command;

#[seedfast::test(seeds = 30)]
fn the_careful_application_holds() -> impl Scenario {
    simulation::careful()
}

/// Runs the shrunk bundle of a defect. It has its own faults, so it does not depend on what seeds draw.
#[track_caller]
fn assert_found(defect: RaftDefect, symptoms: &[&str]) {
    let scenario = defects::exposing(defect);
    let path = format!("{}/schedules/{}.repro", env!("CARGO_MANIFEST_DIR"), scenario.name());
    let replay =
        Command::new(env!("CARGO_BIN_EXE_example-raft-rs")).args(["replay", &path]).output().unwrap();
    let report = String::from_utf8(replay.stdout).unwrap();
    assert_replay_pinned(&format!("examples/raft-rs/{}", scenario.name()), &report);
    assert!(symptoms.iter().any(|symptom| report.contains(symptom)), "it is another failure: {report}");
}

#[test]
fn defects_01_and_02_lose_acknowledged_entries() {
    assert_found(BatchAppend, &["has acknowledged entry"]);
    assert_found(RequestSnapshot, &["has acknowledged entry"]);
}

#[test]
fn defect_03_returns_to_former_members() {
    // They elect a leader of their own, or have been switched off.
    assert_found(LostCommit, &["one leader", "agreement", "without any fault"]);
}

#[test]
fn defect_04_leads_a_term_twice() {
    assert_found(TermTwice, &["logged \"leads term"]);
}

#[test]
fn defect_05_serves_a_stale_read() {
    assert_found(StaleRead, &["is not linearizable"]);
}

#[test]
fn defects_06_and_07_follow_the_removal_of_a_leader() {
    assert_found(RemovedLeaderPanics, &["on a `None` value (raft.rs"]);
    assert_found(RemovedLeaderStays, &["without any fault"]);
}

#[test]
fn defects_08_and_09_panic_during_slow_writes() {
    assert_found(SlowSnapshot, &["error getting unapplied entries"]);
    assert_found(SlowEntries, &["raft.rs:1214"]);
}

#[test]
fn defect_10_commits_a_change_that_cannot_be_applied() {
    assert_found(EmptyChange, &["config is already joint"]);
}
