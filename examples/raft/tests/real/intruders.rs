//! Seeds of the full stack, in which the nodes screen their peers as real ones do.

use raft::Raft;
use raft::StoreRequest::{Cas, Get, Put};
use raft::simulation::{returned, simulated};
use seedfast::prelude::*;
use seedfast::simulation::__private::{IntruderKind, with_intruders};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const SEEDS: u64 = 12;

/// Checks that all seeds hold, and returns how often an intruder was found refused.
fn refusals(protocol: Protocol<Raft>, kind: IntruderKind) -> u64 {
    let refusals = Arc::new(AtomicU64::new(0));
    let protocol = with_intruders(protocol.full_stack_percent(100), kind, refusals.clone());
    seedfast::check(protocol).seeds(SEEDS).run();
    refusals.load(Ordering::Relaxed)
}

#[test]
fn crashes_and_changes_of_members_cause_no_conflict() {
    refusals(simulated(raft::protocol()), IntruderKind::Absent);
}

#[test]
fn two_late_streams_of_a_killed_process_are_no_conflict() {
    let protocol = simulated(raft::protocol()).full_stack_percent(100);
    let protocol = with_intruders(protocol, IntruderKind::Absent, Arc::default());
    seedfast::check(protocol).first(353_317_154).seeds(1).run();
}

#[test]
fn a_stale_node_that_returns_stops_serving_and_has_no_effect() {
    assert!(refusals(simulated(raft::protocol()), IntruderKind::Stale) > 0);
}

#[test]
fn a_rehearsal_beside_production_has_no_effect() {
    assert!(refusals(simulated(raft::protocol()), IntruderKind::Rehearsal) > 0);
}

#[test]
fn a_reverted_directory_takes_no_part_and_the_latest_one_still_does() {
    assert!(refusals(simulated(raft::protocol()), IntruderKind::Reverted) > 0);
}

#[test]
fn the_former_owner_of_the_addresses_has_no_effect() {
    assert!(refusals(simulated(raft::protocol()), IntruderKind::Stranger) > 0);
}

#[test]
fn a_second_process_with_the_id_of_a_running_one_has_no_effect() {
    let workload = ClientWorkload::cas_registers(Put, Get, Cas, returned);
    assert!(refusals(raft::protocol().clients(3, workload).faults(&[]), IntruderKind::Duplicate) > 0);
}
