//! Seeds find each defect, and the application with all workarounds holds.

use example_raft_rs::RaftDefect::{self, *};
use example_raft_rs::{defects, simulation};
use seedfast::prelude::*;

#[seedfast::test(seeds = 30)]
fn the_careful_application_holds() -> impl Scenario {
    simulation::careful()
}

/// Begins at a seed that has shown the defect. If the simulator has changed, a later one does.
#[track_caller]
fn assert_found(defect: RaftDefect, first: u64, symptoms: &[&str]) {
    let search = || {
        let check = seedfast::check(defects::exposing(defect)).first(first).seeds(2_000);
        check.jobs(1).shrink_for(std::time::Duration::ZERO).run();
    };
    let panic = std::panic::catch_unwind(search).expect_err("no seed has failed");
    let report = panic.downcast_ref::<String>().expect("a check panics with its report");
    assert!(symptoms.iter().any(|symptom| report.contains(symptom)), "it is another failure: {report}");
}

#[test]
fn defects_01_and_02_lose_acknowledged_entries() {
    assert_found(BatchAppend, 24, &["has acknowledged entry"]);
    assert_found(RequestSnapshot, 419, &["has acknowledged entry"]);
}

#[test]
fn defect_03_returns_to_former_members() {
    // They elect a leader of their own, or have been switched off.
    assert_found(LostCommit, 11, &["one leader", "agreement", "without any fault"]);
}

#[test]
fn defect_04_leads_a_term_twice() {
    assert_found(TermTwice, 11, &["logged \"leads term"]);
}

#[test]
fn defect_05_serves_a_stale_read() {
    assert_found(StaleRead, 0, &["is not linearizable"]);
}

#[test]
fn defects_06_and_07_follow_the_removal_of_a_leader() {
    assert_found(RemovedLeaderPanics, 1, &["on a `None` value (raft.rs"]);
    assert_found(RemovedLeaderStays, 5, &["without any fault"]);
}

#[test]
fn defects_08_and_09_panic_during_slow_writes() {
    assert_found(SlowSnapshot, 8, &["error getting unapplied entries"]);
    assert_found(SlowEntries, 8, &["raft.rs:1214"]);
}

#[test]
fn defect_10_commits_a_change_that_cannot_be_applied() {
    assert_found(EmptyChange, 25, &["config is already joint"]);
}
