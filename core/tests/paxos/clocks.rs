//! The time of a leader whose clock is wrong.

use crate::common::elected;
use seedfast_core::client::{Request, Response, Status, TIME_UNKNOWN, Verb};
use seedfast_core::paxos::__private::agreed_time;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::ClockFrame;
use seedfast_core::{
    ConnectionId, Duration, Input, NodeId, Now, Outbox, Output, PeerSet, Process, SessionId, WallTime,
};
use seedfast_testkit::cluster::{GROUP, TestCluster};

const YEAR: Duration = Duration::from_secs(365 * 86_400);
const AHEAD: i64 = YEAR.as_nanos() as i64;

fn stepped(cluster: &TestCluster, by: i64) -> Now {
    Now { wall: WallTime(cluster.now().wall.0 + by), ..cluster.now() }
}

/// I50.
#[test]
fn a_leader_whose_clock_jumps_keeps_the_time_of_the_others() {
    for voters in 2..=5 {
        let (mut cluster, leader) = elected(voters, |_| ());
        for by in [AHEAD, -AHEAD, 1_100_000_000] {
            cluster.nodes[leader].wall_offset = by;
            let at_once = cluster.nodes[leader].replica.time(stepped(&cluster, by));
            assert!([WallTime(0), cluster.now().wall].contains(&at_once));
            cluster.run(Duration::from_millis(100));
            let (replica, now) = (&cluster.nodes[leader].replica, stepped(&cluster, by));
            assert_eq!(replica.time(now), cluster.now().wall);
            let suspects = if voters == 2 { PeerSet::first(2) } else { PeerSet::one(NodeId(leader as u8)) };
            assert_eq!(replica.clocks(now).unwrap().outliers, suspects);
        }
        let (replica, near) = (&cluster.nodes[leader].replica, stepped(&cluster, 900_000_000));
        assert_eq!((replica.time(near), replica.clocks(near).unwrap().outliers), (near.wall, PeerSet::EMPTY));
    }
}

#[test]
fn a_jump_of_both_clocks_moves_no_time() {
    let (cluster, leader) = elected(3, |config| config.least_version = 4);
    let now = Now { monotonic: cluster.now().monotonic + YEAR, ..stepped(&cluster, AHEAD) };
    assert_eq!(cluster.nodes[leader].replica.time(now), WallTime(0));
}

#[test]
fn without_readings_a_leader_trusts_its_clock_only_alone_or_before_version_4() {
    for (voters, version, is_trusted) in [(1, 4, true), (3, 3, true), (3, 4, false)] {
        let mut cluster = TestCluster::new(voters, |config| config.least_version = version);
        cluster.lost = Some(ClockFrame::KIND);
        let leader = cluster.elect();
        assert_eq!(cluster.nodes[leader].replica.last_timestamp() > WallTime(1_000), is_trusted);
    }
}

#[test]
fn the_first_batch_of_a_majority_that_was_off_for_a_year_has_the_new_time() {
    let (mut cluster, _) = elected(3, |config| config.least_version = 4);
    (0..3).for_each(|id| cluster.crash(id));
    cluster.now += YEAR.as_nanos();
    (0..2).for_each(|id| cluster.start(id));
    let leader = cluster.elect();
    let replica = &cluster.nodes[leader].replica;
    assert!(replica.last_timestamp() > WallTime(AHEAD));
    let clocks = replica.clocks(cluster.now()).unwrap();
    assert_eq!((clocks.outliers, clocks.time_ahead), (PeerSet::EMPTY, None));
}

#[test]
fn of_two_clocks_one_that_is_set_back_does_not_date_commands_after_an_idle_time() {
    let (mut cluster, leader) = elected(3, |config| config.least_version = 4);
    cluster.crash((leader + 1) % 3);
    cluster.run(Duration::from_secs(60));
    assert_eq!(cluster.nodes[leader].replica.time(stepped(&cluster, -30_000_000_000)), cluster.now().wall);
}

#[test]
fn a_leader_refuses_commands_until_it_has_read_a_clock() {
    let (mut cluster, _) = elected(3, |config| config.least_version = 4);
    for (lost, status) in [(Some(ClockFrame::KIND), Status::Overloaded), (None, Status::Done)] {
        cluster.lost = lost;
        cluster.run(Duration::from_secs(10));
        let leader = cluster.elect();
        cluster.request(leader, Verb::Once, SessionId::NONE, 1, &[1; 8]);
        cluster.run(Duration::from_millis(10));
        assert_eq!(cluster.statuses(), [status]);
    }
}

#[test]
fn a_command_gets_the_time_of_its_arrival_and_none_from_before_a_suspension() {
    let (mut cluster, leader) = elected(3, |config| config.least_version = 4);
    cluster.run(Duration::from_secs(10));
    for (now, is_refused) in [(cluster.now(), false), (stepped(&cluster, AHEAD), true)] {
        let (mut bytes, mut out) = (Vec::new(), Outbox::new(true));
        Request { verb: Verb::Once, acknowledged_below: 0, payload: &[1; 8] }.encode(&mut bytes);
        let (connection, session) = (ConnectionId(1), SessionId::NONE);
        let input = Input::Request { group: GROUP, connection, session, sequence: 1, bytes: bytes.into() };
        cluster.nodes[leader].replica.turn(now, input, &mut out);
        let is_refusal = |output: &Output| match output {
            Output::Respond { bytes, .. } => Response::decode(bytes).unwrap().payload == TIME_UNKNOWN,
            _ => false,
        };
        assert_eq!(out.outputs().iter().any(is_refusal), is_refused);
        assert!(cluster.nodes[leader].replica.last_timestamp().0.abs_diff(cluster.now().wall.0) <= 1);
    }
}

/// Lets `asker` read the clock of `peer`, whose reply takes `delay`. That of node 1 is half a minute behind.
fn read_clock(cluster: &mut TestCluster, asker: usize, peer: usize, delay: Duration) {
    let mut input = Some(Input::Timer { id: Timer::Election.id() });
    for node in [asker, peer, asker] {
        let (now, mut out) =
            (stepped(cluster, if node == 1 { -30_000_000_000 } else { 0 }), Outbox::new(false));
        cluster.nodes[node].replica.turn(now, input.expect("a frame was sent"), &mut out);
        input = out.outputs_mut().drain(..).find_map(|output| match output {
            Output::Send { kind: kind @ ClockFrame::KIND, frame, group, .. } => {
                Some(Input::Receive { from: NodeId(node as u8), kind, group, frame })
            }
            _ => None,
        });
        cluster.now += if node == peer { delay.as_nanos() } else { 0 };
    }
}

#[test]
fn the_last_agreement_outlasts_an_isolation_and_the_restart_of_one_of_two_replicas() {
    let (mut cluster, _) = elected(3, |config| config.least_version = 4);
    cluster.run(Duration::from_secs(3));
    cluster.nodes.iter_mut().for_each(|node| node.cut = true);
    cluster.restart_with(0, |_| ());
    cluster.run(Duration::from_secs(60));
    read_clock(&mut cluster, 1, 0, Duration::ZERO);
    read_clock(&mut cluster, 0, 1, Duration::ZERO);
    assert_eq!(cluster.nodes[0].replica.time(cluster.now()), cluster.now().wall);
}

#[test]
fn a_delayed_reply_confirms_no_clock() {
    for (delay, error, is_agreed) in [(0, 0, true), (4, -4_500_000_000, false)] {
        let (mut cluster, _) = elected(3, |config| config.least_version = 4);
        cluster.nodes.iter_mut().for_each(|node| node.cut = true);
        cluster.run(Duration::from_secs(10));
        read_clock(&mut cluster, 0, 2, Duration::from_secs(delay));
        assert_eq!(agreed_time(&cluster.nodes[0].replica, stepped(&cluster, error)).is_some(), is_agreed);
    }
}
