//! The version of a group, and the settings that travel with it.

use super::members::ask;
use crate::common::elected;
use seedfast_core::client::{Response, Status, Verb};
use seedfast_core::paxos::wire::{Message, Prepare, kind};
use seedfast_core::paxos::{Ballot, Config, Slot};
use seedfast_core::{Duration, Input, NodeId, SessionId};
use seedfast_testkit::cluster::{ADDRESS, TestCluster};

const SECOND: Duration = Duration::from_secs(1);

/// Returns a group of version 1 with new builds, its leader, and a follower.
fn not_upgraded() -> (TestCluster, usize, usize) {
    let (mut cluster, leader) = elected(3, |config| config.least_version = 1);
    cluster.run(SECOND);
    (cluster, leader, (leader + 1) % 3)
}

fn old_build(config: &mut Config) {
    config.newest_version = 1;
}

/// Lets time pass, and returns the version at each node.
fn versions(cluster: &mut TestCluster) -> Vec<u8> {
    cluster.run(SECOND.times(2));
    cluster.nodes.iter().map(|node| node.replica.version()).collect()
}

/// I38.
#[test]
fn the_version_is_raised_only_on_request_and_when_every_voter_supports_it() {
    let (mut cluster, leader, follower) = not_upgraded();
    assert!(ask(&mut cluster, leader, "add 3 there").unwrap_err().contains("version 1"));
    cluster.restart_with(follower, old_build);
    assert_eq!(ask(&mut cluster, leader, "upgrade"), Ok(()), "the last frame was one of the new build");
    assert_eq!(versions(&mut cluster), [1; 3]);
    assert!(ask(&mut cluster, leader, "upgrade force").unwrap_err().contains("older build"));
    cluster.restart_with(follower, |_| ());
    assert_eq!(versions(&mut cluster), [1; 3], "the first request has expired");
    cluster.lost = Some(kind::ACCEPTED);
    assert_eq!(ask(&mut cluster, leader, "upgrade"), Ok(()));
    cluster.settle();
    assert_eq!(cluster.nodes[leader].replica.version(), 1, "it is not decided");
    cluster.lost = None;
    assert_eq!(versions(&mut cluster), [5; 3]);
}

/// I38.
#[test]
fn a_program_with_the_default_configuration_runs_beside_builds_of_version_2_until_the_upgrade() {
    let (mut cluster, leader) = elected(3, |_| ());
    let follower = (leader + 1) % 3;
    cluster.restart_with(follower, |config| config.newest_version = 2);
    assert_eq!(versions(&mut cluster), [2; 3]);
    assert!(ask(&mut cluster, leader, "upgrade").unwrap_err().contains("older build"));
    cluster.restart_with(follower, |_| ());
    assert_eq!(versions(&mut cluster), [2; 3]);
    assert_eq!(ask(&mut cluster, leader, "upgrade"), Ok(()));
    assert_eq!(versions(&mut cluster), [5; 3]);
}

#[test]
fn an_old_build_stops_at_an_upgrade_in_the_log_or_in_a_snapshot() {
    for has_snapshot in [false, true] {
        let (mut cluster, leader, follower) = not_upgraded();
        ask(&mut cluster, leader, "upgrade").unwrap();
        cluster.run(SECOND);
        if has_snapshot {
            ask(&mut cluster, follower, "snapshot").unwrap();
            cluster.run(SECOND);
        }
        cluster.restart_with(follower, old_build);
        cluster.run(SECOND);
        assert!(cluster.nodes[follower].halted.as_ref().is_some_and(|why| why.contains("version 5")));
    }
}

/// I15.
#[test]
fn the_limits_of_the_first_leader_outlast_builds_with_other_defaults() {
    for has_snapshot in [false, true] {
        let mut cluster = TestCluster::new(1, |_| ());
        let open = |cluster: &mut TestCluster| {
            cluster.elect();
            cluster.request(0, Verb::OpenSession, SessionId::NONE, 1, &[]);
            cluster.run(SECOND);
            Response::decode(&cluster.responses.pop().unwrap()).unwrap().session
        };
        let first = open(&mut cluster);
        if has_snapshot {
            ask(&mut cluster, 0, "snapshot").unwrap();
            cluster.run(SECOND);
        }
        cluster.restart_with(0, |config| config.sessions = 1);
        open(&mut cluster);
        cluster.request(0, Verb::Command, first, 1, &1_u64.to_le_bytes());
        cluster.run(SECOND);
        assert_eq!(cluster.statuses(), [Status::Done], "the second session has not evicted the first");
    }
}

#[test]
fn a_build_that_is_older_than_the_group_gets_no_promise() {
    let mut cluster = TestCluster::new(3, |_| ());
    assert_eq!(versions(&mut cluster), [2; 3]);
    let (from, ballot) = (NodeId(1), Ballot::new(9, NodeId(1)));
    for stated in [0, 1, 2] {
        let frame = Message::Prepare(Prepare { ballot, from: Slot(0) }).encode_as(
            &ADDRESS,
            from,
            stated,
            &mut cluster.out,
        );
        cluster.turn(0, Input::Receive { from, kind: kind::PREPARE, group: ADDRESS.group, frame });
        assert_eq!(cluster.status(0).promised == ballot, stated == 2);
    }
}
