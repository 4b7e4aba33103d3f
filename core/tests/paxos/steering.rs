//! Planned changes of the leader: transfers, drained nodes and priorities.

use crate::common::{elected, sent};
use seedfast_core::client::{Response, Status, Verb};
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::wire::kind;
use seedfast_core::{ConnectionId, ControlCommand, Duration, Input, NodeId, Output, Process, SessionId};
use seedfast_testkit::cluster::{GROUP, TestCluster};

/// Returns a cluster, its leader, and a follower.
fn with_follower(count: usize) -> (TestCluster, usize, usize) {
    let (cluster, leader) = elected(count, |_| {});
    (cluster, leader, (leader + 1) % count)
}

fn command(cluster: &mut TestCluster, to: usize, command: Control) -> Status {
    cluster.turn(to, Input::Control(ControlCommand { connection: ConnectionId(1), bytes: command.encode() }));
    let response = cluster.responses.pop().expect("a command gets its response at once");
    Response::decode(&response).expect("a valid response").status
}

fn transfer(cluster: &mut TestCluster, from: usize, to: usize) -> Status {
    command(cluster, from, Control::Transfer(Some(NodeId(to as u8))))
}

/// I34.
#[test]
fn a_transfer_needs_no_timer_and_fails_no_request() {
    let (mut cluster, leader, next) = with_follower(3);
    assert_eq!(transfer(&mut cluster, leader, next), Status::Done);
    let mut sent = 0;
    // As a driver does, the test passes requests on while the replica has room for them.
    while cluster.status(leader).leader != Some(NodeId(next as u8)) {
        if cluster.nodes[leader].replica.room(GROUP).requests > 0 {
            cluster.request(leader, Verb::Once, SessionId(1), sent, &[1; 8]);
            cluster.request(leader, Verb::Query, SessionId(1), sent + 1, &[]);
            sent += 2;
        }
        assert!(!cluster.idle() && sent < 100, "the transfer does not end");
        cluster.round();
        for id in 0..3 {
            let has_room = cluster.nodes[id].replica.room(GROUP).requests > 0;
            assert!(!has_room || cluster.status(id).leader.is_some(), "n{id} could not redirect a request");
        }
    }
    assert_eq!(cluster.statuses(), vec![Status::Done; sent as usize]);
    assert!(cluster.nodes[leader].replica.room(GROUP).requests > 0, "waiting requests are redirected now");
}

#[test]
fn impossible_transfers_are_refused() {
    let (mut cluster, leader, next) = with_follower(3);
    assert_eq!(transfer(&mut cluster, next, leader), Status::NotLeader);
    assert_eq!(transfer(&mut cluster, leader, 7), Status::Malformed);
    assert_eq!(transfer(&mut cluster, leader, leader), Status::Done);
    assert_eq!(transfer(&mut cluster, leader, next), Status::Done);
    assert_eq!(transfer(&mut cluster, leader, next), Status::Overloaded);
    assert_eq!(command(&mut with_follower(1).0, 0, Control::Transfer(None)), Status::Malformed);
    for text in ["transfer 64", "transfer x", "transfer 1 2", "priority", "priority 256", "drain 1"] {
        assert_eq!(Control::parse(text.as_bytes()), None, "{text}");
    }
}

#[test]
fn a_node_that_reaches_no_quorum_does_not_take_over() {
    let (mut cluster, leader, next) = with_follower(5);
    let ballot = cluster.status(leader).leads;
    (0..5).for_each(|id| cluster.nodes[id].cut = id != leader && id != next);
    transfer(&mut cluster, leader, next);
    cluster.run(Duration::from_millis(200));
    assert_eq!((cluster.status(leader).leads, sent(&cluster, kind::VOLUNTEER)), (ballot, 0));
}

#[test]
fn a_leader_serves_again_if_its_successor_does_not_take_over() {
    let (mut cluster, leader, next) = with_follower(3);
    let ballot = cluster.status(leader).promised;
    (cluster.lost, cluster.log) = (Some(kind::TAKE_OVER), Some(Vec::new()));
    transfer(&mut cluster, leader, next);
    cluster.run(Duration::from_millis(500));
    assert_eq!(cluster.nodes[leader].replica.room(GROUP).requests, 0);
    cluster.run(Duration::from_millis(200));
    // The lost messages arrive after all.
    for (_, output) in cluster.log.take().into_iter().flatten() {
        if let Output::Send { kind: kind @ kind::TAKE_OVER, group, frame, .. } = output {
            cluster.turn(next, Input::Receive { from: ballot.node(), kind, group, frame });
        }
    }
    cluster.request(leader, Verb::Once, SessionId(1), 1, &[1; 8]);
    cluster.settle();
    assert_eq!((cluster.statuses(), cluster.status(leader).leads), (vec![Status::Done], Some(ballot)));
}

#[test]
fn a_drained_node_leads_only_if_no_other_one_can() {
    let (mut cluster, leader, next) = with_follower(3);
    let last = (next + 1) % 3;
    command(&mut cluster, next, Control::Drain);
    command(&mut cluster, leader, Control::Drain);
    assert_eq!(cluster.elect(), last);
    cluster.crash(last);
    let crashed = cluster.now;
    cluster.elect();
    assert!(
        cluster.now - crashed > Duration::from_secs(2).as_nanos(),
        "it left the election to others first"
    );
    cluster.start(last);
    cluster.run(Duration::from_secs(1));
    assert_eq!(cluster.elect(), last);
}

#[test]
fn the_highest_priority_leads_and_an_equal_one_does_not_compete() {
    let (mut cluster, leader, next) = with_follower(3);
    command(&mut cluster, next, Control::Priority(2));
    cluster.run(Duration::from_secs(1));
    let ballot = cluster.status(next).leads.expect("it has taken over");
    command(&mut cluster, leader, Control::Priority(2));
    cluster.run(Duration::from_secs(20));
    assert_eq!(cluster.status(next).leads, Some(ballot));
}

#[test]
fn a_preferred_node_that_keeps_losing_its_leadership_claims_it_less_and_less_often() {
    let (mut cluster, leader, preferred) = with_follower(3);
    command(&mut cluster, preferred, Control::Priority(1));
    let mut takeovers = 0;
    for _ in 0..100 {
        cluster.run(Duration::from_secs(1));
        takeovers += u32::from(transfer(&mut cluster, preferred, leader) == Status::Done);
    }
    assert_eq!(takeovers, 5, "after 0, 5, 15, 35 and 73 seconds");
}
