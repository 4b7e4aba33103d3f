//! Reads under leases and at followers.

use super::members::ask;
use crate::common::{elected, propose};
use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::wire::{Heartbeat, LeaseGrant, Message, Prepare, ReadIndex, kind};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{ConnectionId, ControlCommand, Duration, Input, NodeId, Output, SessionId};
use seedfast_testkit::cluster::{ADDRESS, TestCluster};

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Returns a cluster whose leader holds a lease, the leader, and a follower.
fn leased(count: usize) -> (TestCluster, usize, usize) {
    let (mut cluster, leader) = elected(count, |config| config.clock_drift = 100_000);
    cluster.log = Some(Vec::new());
    cluster.run(millis(220));
    assert!(has_lease(&cluster, leader));
    (cluster, leader, (leader + 1) % count)
}

fn has_lease(cluster: &TestCluster, id: usize) -> bool {
    cluster.nodes[id].replica.has_lease(cluster.now())
}

fn last_grant(cluster: &TestCluster, of: usize) -> LeaseGrant {
    let grant = |(_, output): &(usize, Output)| {
        let Output::Send { frame, .. } = output else { return None };
        let Ok(Message::LeaseGrant(grant)) =
            Message::decode(&ADDRESS, NodeId(of as u8), kind::LEASE_GRANT, frame)
        else {
            return None;
        };
        Some(grant)
    };
    cluster.log.iter().flatten().rev().find_map(grant).expect("it has granted a lease")
}

fn read(cluster: &mut TestCluster, at: usize, staleness: Duration) {
    let request =
        Request { verb: Verb::QueryAnywhere, acknowledged_below: staleness.as_nanos(), payload: &[] };
    cluster.send(at, SessionId::NONE, 1, request);
    cluster.settle();
}

#[test]
fn reads_under_a_lease_and_at_a_follower_cost_no_message() {
    let (mut cluster, leader, follower) = leased(3);
    let sent = cluster.sent;
    cluster.request(leader, Verb::Query, SessionId::NONE, 1, &[]);
    read(&mut cluster, follower, millis(100));
    assert_eq!((cluster.statuses(), cluster.sent), (vec![Status::Done; 2], sent));
}

/// I36.
#[test]
fn a_voter_promises_nothing_until_well_after_the_lease_has_ended_even_if_it_restarts() {
    for drift_after_restart in [None, Some(100_000), Some(0)] {
        let (mut cluster, leader, follower) = leased(3);
        cluster.nodes[leader].cut = true;
        if let Some(drift) = drift_after_restart {
            cluster.restart_with(follower, |config| config.clock_drift = drift);
        }
        let ballot = Ballot::new(9, NodeId((leader as u8 + 2) % 3));
        let mut without_lease = 0;
        while cluster.status(leader).leads.is_some()
            && cluster.nodes[follower].replica.status().is_none_or(|status| status.promised < ballot)
        {
            cluster.deliver(follower, ballot.node(), &Message::Prepare(Prepare { ballot, from: Slot(0) }));
            let before = cluster.now;
            cluster.run(millis(1));
            without_lease += (cluster.now - before) * u64::from(!has_lease(&cluster, leader));
        }
        assert_eq!(cluster.status(follower).promised, ballot);
        assert!(without_lease >= millis(30).as_nanos(), "{without_lease} ns are no margin for the drift");
    }
}

/// A node whose journal holds no promise does not wait after its start, so it must not have granted anything.
#[test]
fn a_voter_grants_no_lease_before_its_first_promise_is_durable() {
    let mut cluster = TestCluster::new(3, |config| config.clock_drift = 100_000);
    (0..3).for_each(|id| cluster.start(id));
    cluster.settle();
    cluster.log = Some(Vec::new());
    let grants = |cluster: &mut TestCluster, round| {
        let heartbeat = Heartbeat { ballot: Ballot::new(1, NodeId(0)), round, commit: Slot(0) };
        cluster.deliver(1, NodeId(0), &Message::Heartbeat(heartbeat));
        let is_grant = |(_, output): &&(usize, Output)| matches!(output, Output::Send { kind, .. } if *kind == kind::LEASE_GRANT);
        cluster.log.iter().flatten().filter(is_grant).count()
    };
    cluster.hang(Some(1));
    assert_eq!((grants(&mut cluster, 1), grants(&mut cluster, 2)), (0, 0));
    cluster.hang(None);
    cluster.settle();
    assert_eq!(grants(&mut cluster, 3), 1);
}

/// I37.
#[test]
fn a_follower_waits_for_a_recent_state_and_redirects_when_it_gets_none() {
    let (mut cluster, _, follower) = leased(3);
    read(&mut cluster, follower, Duration::ZERO);
    assert_eq!(cluster.statuses(), []);
    cluster.run(millis(60));
    assert_eq!(cluster.statuses(), [Status::Done]);
    cluster.lost = Some(kind::READ_INDEX);
    cluster.run(millis(500));
    read(&mut cluster, follower, millis(200));
    read(&mut cluster, follower, millis(2_000));
    let frame = cluster.responses.pop().expect("the second read does not wait behind the first");
    let stated =
        Response::decode(&frame).unwrap().payload.first_chunk().copied().map(u64::from_le_bytes).unwrap();
    assert!((550..700).contains(&(stated / 1_000_000)), "{stated} ns");
    cluster.run(millis(400));
    assert_eq!(cluster.statuses(), [Status::NotLeader]);
}

#[test]
fn a_read_index_for_a_grant_of_an_earlier_incarnation_is_ignored() {
    let (mut cluster, _, follower) = leased(3);
    let LeaseGrant { ballot, clock, .. } = last_grant(&cluster, follower);
    cluster.now += 1;
    cluster.crash(follower);
    cluster.start(follower);
    cluster.settle();
    cluster.deliver(
        follower,
        ballot.node(),
        &Message::ReadIndex(ReadIndex { ballot, commit: Slot(0), clock }),
    );
    read(&mut cluster, follower, millis(60_000));
    assert_eq!(cluster.statuses(), [Status::NotLeader]);
}

#[test]
fn a_clock_that_is_too_fast_suspends_leases_and_reads_continue() {
    let (mut cluster, leader, follower) = leased(3);
    let grant = last_grant(&cluster, follower);
    let fast = LeaseGrant { clock: grant.clock.wrapping_add(millis(1_000).as_nanos()), ..grant };
    cluster.deliver(leader, NodeId(follower as u8), &Message::LeaseGrant(fast));
    cluster.request(leader, Verb::Query, SessionId::NONE, 1, &[]);
    cluster.run(millis(1_000));
    assert!(!has_lease(&cluster, leader) && cluster.statuses() == [Status::Done]);
    cluster.run(millis(61_000));
    assert!(has_lease(&cluster, leader));
}

#[test]
fn a_transfer_does_not_wait_for_the_end_of_the_lease() {
    let (mut cluster, leader, next) = leased(5);
    let bytes = Control::Transfer(Some(NodeId(next as u8))).encode();
    cluster.turn(leader, Input::Control(ControlCommand { connection: ConnectionId(1), bytes }));
    cluster.settle();
    assert!(cluster.status(next).leads.is_some());
}

#[test]
fn a_leader_without_leases_hands_over_to_followers_that_grant_them() {
    let (mut cluster, leader) = elected(3, |_| ());
    for follower in [(leader + 1) % 3, (leader + 2) % 3] {
        cluster.restart_with(follower, |config| config.clock_drift = 100_000);
        cluster.run(millis(1_000));
    }
    super::members::ask(&mut cluster, leader, "transfer").expect("it still leads");
    cluster.run(millis(10));
    assert!(cluster.status(leader).leader.is_some_and(|new| usize::from(new.0) != leader));
}

/// I37. A replica applies no slot after an upgrade that its build does not support, and halts at the end of that turn.
#[test]
fn a_follower_serves_no_read_while_decided_slots_remain_unapplied() {
    let (mut cluster, leader) = elected(3, |config| {
        config.clock_drift = 100_000;
        config.least_version = 1;
    });
    let follower = (leader + 1) % 3;
    cluster.run(millis(1_000));

    // The follower confirms the upgrade, and then misses it and a write.
    cluster.lost = Some(kind::ACCEPT);
    ask(&mut cluster, leader, "upgrade").unwrap();
    cluster.run(millis(100));
    cluster.nodes[follower].cut = true;
    cluster.lost = Some(kind::LEARN);
    cluster.run(millis(500));
    propose(&mut cluster, leader, SessionId::NONE, 1, &1_u64.to_le_bytes());
    cluster.run(millis(100));
    assert_eq!(cluster.statuses(), [Status::Done]);

    // Its read index covers both slots, which it learns in one turn.
    cluster.restart_with(follower, |config| config.newest_version = 1);
    cluster.nodes[follower].cut = false;
    cluster.run(millis(200));
    read(&mut cluster, follower, millis(200));
    cluster.lost = None;
    cluster.run(millis(200));
    assert!(cluster.nodes[follower].halted.is_some());
    assert_eq!(cluster.statuses(), []);
}
