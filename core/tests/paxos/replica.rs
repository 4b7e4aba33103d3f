//! How a replica handles unfit devices, invalid frames and invalid requests.

use crate::common::{elected, settle_and_advance, tick};
use seedfast_core::client::{Response, Status, Verb};
use seedfast_core::journal::Options;
use seedfast_core::paxos::wire::{Accepted, Address, Heartbeat, Message, Prepare, kind};
use seedfast_core::paxos::{Ballot, Slot, format, founding};
use seedfast_core::{
    Buffer, ClusterId, Completion, ConnectionId, Duration, Failure, Geometry, GroupId, Input, NodeId, Outbox,
    SessionId,
};
use seedfast_testkit::cluster::{ADDRESS, CLUSTER, DEVICE_BYTES, GROUP, TestCluster, start};

fn open_session(cluster: &mut TestCluster, leader: usize) -> SessionId {
    cluster.request(leader, Verb::OpenSession, SessionId::NONE, 1, &[]);
    cluster.settle();
    let bytes = cluster.responses.pop().expect("a response");
    let response = Response::decode(&bytes).expect("a response");
    assert_eq!(response.status, Status::Done);
    response.session
}

/// Runs a turn of node `id` for each input in its inbox, without ending the burst.
fn drain_inbox(cluster: &mut TestCluster, id: usize) {
    while let Some(input) = cluster.nodes[id].inbox.pop_front() {
        cluster.turn(id, input);
    }
}

#[test]
fn every_replica_applies_a_command_and_the_client_gets_one_response() {
    let (mut cluster, leader) = elected(3, |_| {});
    let session = open_session(&mut cluster, leader);
    for number in 1..=10_u64 {
        cluster.request(leader, Verb::Command, session, number, &number.to_le_bytes());
    }
    cluster.settle();
    assert_eq!(cluster.statuses(), [Status::Done; 10]);
    tick(&mut cluster, Duration::from_millis(100));
    assert!(cluster.nodes.iter().all(|node| node.replica.machine().sum == 55));
}

/// I13.
#[test]
fn a_retry_gets_its_response_from_the_session_table() {
    let (mut cluster, leader) = elected(3, |_| {});
    let session = open_session(&mut cluster, leader);
    for _ in 0..3 {
        cluster.request(leader, Verb::Command, session, 1, &7_u64.to_le_bytes());
        cluster.settle();
    }
    assert_eq!(cluster.statuses(), [Status::Done; 3]);
    assert_eq!(cluster.nodes[leader].replica.machine().count, 1);
}

#[test]
fn a_command_outside_a_session_is_executed_each_time_it_is_sent() {
    let (mut cluster, leader) = elected(3, |_| {});
    for session in [SessionId::NONE, SessionId::NONE, SessionId(99)] {
        cluster.request(leader, Verb::Once, session, 1, &7_u64.to_le_bytes());
        cluster.settle();
        let bytes = cluster.responses.pop().expect("a response");
        let response = Response::decode(&bytes).expect("a response");
        assert_eq!((response.status, response.session, response.sequence), (Status::Done, session, 1));
    }
    cluster.request((leader + 1) % 3, Verb::Once, SessionId::NONE, 2, &7_u64.to_le_bytes());
    cluster.settle();
    assert_eq!(cluster.statuses(), [Status::NotLeader]);
    assert_eq!(cluster.nodes[leader].replica.machine().count, 3);
}

#[test]
fn an_unformatted_device_is_refused() {
    let mut cluster = TestCluster::new(3, |_| {});
    cluster.nodes[0].device.bytes.fill(0);
    cluster.settle();
    let why = cluster.nodes[0].halted.clone().expect("it halts");
    assert!(why.contains("the device is empty"), "{why}");
    assert_eq!(cluster.nodes[0].replica.status(), None, "it does not participate (I20)");
}

#[test]
fn a_device_of_another_cluster_group_or_node_is_refused() {
    let foreign = [
        founding(ClusterId(8), GROUP, NodeId(0)),
        founding(CLUSTER, GroupId(9), NodeId(0)),
        founding(CLUSTER, GROUP, NodeId(1)),
    ];
    for identity in foreign {
        let mut cluster = TestCluster::new(3, |_| {});
        let geometry = Geometry::disk(DEVICE_BYTES as u64);
        let contents = format(&identity, &geometry, &Options::of(&geometry)).expect("it fits");
        for (at, bytes) in &contents {
            cluster.nodes[0].device.bytes[*at as usize..*at as usize + bytes.len()].copy_from_slice(bytes);
        }
        let before = cluster.nodes[0].device.bytes.clone();
        cluster.settle();
        let why = cluster.nodes[0].halted.clone().expect("it halts");
        assert!(why.contains("another cluster, group or node"), "{why}");
        assert_eq!(cluster.nodes[0].device.bytes, before, "the device is unchanged");
    }
}

#[test]
fn a_failed_sync_halts_the_replica() {
    let (mut cluster, leader) = elected(3, |_| {});
    cluster.nodes[leader].completions.push_back(Completion::Failed(Failure::Device));
    cluster.request(leader, Verb::OpenSession, SessionId::NONE, 1, &[]);
    cluster.settle();
    let why = cluster.nodes[leader].halted.clone().expect("it halts");
    assert!(why.contains("a sync failed"), "{why}");
    cluster.request(leader, Verb::OpenSession, SessionId::NONE, 2, &[]);
    cluster.settle();
    assert!(cluster.statuses().len() <= 1, "no response is sent after the halt");
}

#[test]
fn a_completion_of_an_earlier_incarnation_is_ignored() {
    let (mut cluster, leader) = elected(3, |_| {});
    cluster.hang(Some(leader));
    cluster.request(leader, Verb::OpenSession, SessionId::NONE, 1, &[]);
    cluster.settle();
    cluster.hang(None);
    let Some(Input::Completed { op, .. }) = cluster.nodes[leader].inbox.pop_back() else {
        panic!("no write is in flight")
    };
    let failure_of = |op| Input::Completed { op, result: Completion::Failed(Failure::Device) };

    let stale = seedfast_core::OperationId { incarnation: start(leader, 0).incarnation, ..op };
    cluster.turn(leader, failure_of(stale));
    assert_eq!(cluster.nodes[leader].halted, None);
    cluster.turn(leader, failure_of(op));
    assert!(cluster.nodes[leader].halted.is_some(), "only the incarnation has made the difference");
}

/// I17.
#[test]
fn foreign_and_damaged_frames_change_nothing() {
    let (mut cluster, leader) = elected(3, |_| {});
    let ids = |offset: usize| NodeId(((leader + offset) % 3) as u8);
    let (peer, other) = (ids(1), ids(2));
    let before = cluster.nodes[leader].replica.status();
    let valid = ADDRESS;
    let message = Message::Prepare(Prepare { ballot: Ballot::new(99, peer), from: Slot(0) });
    let mut out = Outbox::new(false);
    let foreign = [
        Address { cluster: ClusterId(8), ..valid },
        Address { group: GroupId(2), ..valid },
        Address { epoch: 1, ..valid },
    ];
    let mut frames: Vec<(NodeId, seedfast_core::Kind, Buffer)> = foreign
        .iter()
        .map(|address| (peer, kind::PREPARE, message.encode(address, peer, &mut out)))
        .collect();
    let frame = message.encode(&valid, peer, &mut out);
    frames.push((other, kind::PREPARE, frame.clone()));
    frames.push((peer, kind::ACCEPT, frame.clone()));
    frames.push((NodeId(7), kind::PREPARE, message.encode(&valid, NodeId(7), &mut out)));
    for cut in 0..frame.len() {
        frames.push((peer, kind::PREPARE, frame.slice(0, cut)));
    }
    for bit in 0..frame.len() * 8 {
        let mut damaged = frame.to_vec();
        damaged[bit / 8] ^= 1 << (bit % 8);
        frames.push((peer, kind::PREPARE, Buffer::from(damaged)));
    }
    for (from, kind, frame) in frames {
        cluster.turn(leader, Input::Receive { from, kind, group: GROUP, frame });
        assert_eq!(cluster.nodes[leader].replica.status(), before);
    }
    cluster.turn(leader, Input::Receive { from: peer, kind: kind::PREPARE, group: GROUP, frame });
    assert_ne!(cluster.nodes[leader].replica.status(), before, "the valid frame changes the state");
}

#[test]
fn invalid_requests_are_rejected_with_a_status() {
    let (mut cluster, leader) = elected(3, |_| {});
    let follower = (leader + 1) % 3;
    let session = open_session(&mut cluster, leader);
    let request = |group, bytes: &[u8]| Input::Request {
        group,
        connection: ConnectionId(1),
        session,
        sequence: 1,
        bytes: Buffer::copy_from(bytes),
    };
    cluster.turn(leader, request(GROUP, b"nonsense"));
    assert_eq!(cluster.statuses(), [Status::Malformed]);
    cluster.turn(leader, request(GroupId(5), b"nonsense"));
    assert_eq!(cluster.statuses(), [Status::Malformed]);
    cluster.request(follower, Verb::Command, session, 1, &[0; 8]);
    cluster.request(follower, Verb::Query, session, 1, &[]);
    cluster.settle();
    assert_eq!(cluster.statuses(), [Status::NotLeader; 2]);
    cluster.request(leader, Verb::Command, SessionId(77), 1, &[0; 8]);
    cluster.settle();
    assert_eq!(cluster.statuses(), [Status::SessionUnknown]);
    let config = seedfast_core::paxos::Config::new(GROUP, seedfast_core::PeerSet::first(3));
    cluster.request(leader, Verb::Command, session, 1, &vec![0; config.batch_bytes as usize]);
    cluster.settle();
    assert_eq!(cluster.statuses(), [Status::Malformed], "it exceeds the size limit of a batch");
}

#[test]
fn the_size_limit_of_commands_applies_to_reads() {
    let (mut cluster, leader) = elected(3, |config| config.batch_bytes = 1024);
    let mut status = |verb, size: usize| {
        cluster.request(leader, verb, SessionId::NONE, 1, &vec![0; size]);
        // A read needs the next heartbeat.
        while cluster.responses.is_empty() {
            settle_and_advance(&mut cluster, Duration::from_millis(10));
        }
        cluster.statuses()
    };
    let is_too_large = |size: &usize| status(Verb::Once, *size) == [Status::Malformed];
    let limit = (900..=1024).find(is_too_large).expect("a command must fit into a batch");
    assert_eq!(status(Verb::Query, limit - 1), [Status::Done]);
    assert_eq!(status(Verb::Query, limit), [Status::Malformed]);
}

/// I18.
#[test]
fn a_leader_without_responses_refuses_commands_when_it_is_full() {
    // Two slots and an open batch of four: of one command each if nothing waits, else the second slot fills up too.
    for (eager, taken) in [(4096, 1 + 1 + 4), (1, 1 + 4 + 4)] {
        let (mut cluster, leader) = elected(3, |config| {
            config.window = 2;
            config.batch_commands = 4;
            config.eager = eager;
        });
        let session = open_session(&mut cluster, leader);
        // Bursts of the leader alone: its accepts are never answered.
        for number in 1..=40 {
            cluster.request(leader, Verb::Command, session, number, &[0; 8]);
            drain_inbox(&mut cluster, leader);
            cluster.turn(leader, Input::EndOfBurst);
        }
        assert_eq!(cluster.statuses(), vec![Status::Overloaded; 40 - taken], "eager {eager}");
    }
}

#[test]
fn a_log_that_is_nearly_full_is_truncated_in_time() {
    let (mut cluster, leader) = elected(3, |config| {
        config.log_bytes = 800;
        config.batch_bytes = 400;
    });
    let session = open_session(&mut cluster, leader);
    for number in 1..=100 {
        cluster.request(leader, Verb::Command, session, number, &[0; 8]);
        cluster.settle();
        tick(&mut cluster, Duration::from_millis(50));
    }
    assert_eq!(cluster.statuses(), [Status::Done; 100]);
}

/// Delivers `message` to `to` as a frame of `from`.
fn deliver(cluster: &mut TestCluster, to: usize, from: u8, message: &Message) {
    let frame = message.encode(&ADDRESS, NodeId(from), &mut Outbox::new(false));
    cluster.turn(to, Input::Receive { from: NodeId(from), kind: message.kind(), group: GROUP, frame });
}

#[test]
fn an_accepted_of_an_earlier_ballot_is_ignored() {
    let (mut cluster, leader) = elected(3, |_| {});
    let current = cluster.status(leader);
    let ballot = current.leads.expect("it leads");
    cluster.request(leader, Verb::OpenSession, SessionId::NONE, 1, &[]);
    let request = cluster.nodes[leader].inbox.pop_front().expect("the request");
    cluster.turn(leader, request);
    cluster.turn(leader, Input::EndOfBurst);
    let own = cluster.nodes[leader].inbox.pop_front().expect("its own write");
    cluster.turn(leader, own);
    let (peer, first) = ((leader as u8 + 1) % 3, current.decided);
    let accepted = |ballot| Message::Accepted(Accepted { ballot, first, count: 1 });
    let earlier = Ballot::new(ballot.round() - 1, ballot.node());
    deliver(&mut cluster, leader, peer, &accepted(earlier));
    assert_eq!(cluster.status(leader).decided, first);
    deliver(&mut cluster, leader, peer, &accepted(ballot));
    assert_eq!(cluster.status(leader).decided, first.next());
}

#[test]
fn a_heartbeat_of_a_lower_ballot_of_the_same_round_is_rejected() {
    let (mut cluster, leader) = elected(3, |_| {});
    let follower = (leader + 1) % 3;
    let deliver = |cluster: &mut TestCluster, from: u8, message: &Message| {
        deliver(cluster, follower, from, message);
        cluster.turn(follower, Input::EndOfBurst);
        drain_inbox(cluster, follower);
    };
    let others: Vec<u8> = (0..3).filter(|node| usize::from(*node) != follower).collect();
    let (low, high) = (Ballot::new(500, NodeId(others[0])), Ballot::new(500, NodeId(others[1])));
    deliver(&mut cluster, others[1], &Message::Prepare(Prepare { ballot: high, from: Slot(0) }));
    cluster.nodes.iter_mut().for_each(|node| node.inbox.clear());
    let beat = |ballot| Message::Heartbeat(Heartbeat { ballot, round: 1, commit: Slot(0) });
    deliver(&mut cluster, others[0], &beat(low));
    let answer = cluster.nodes[usize::from(others[0])].inbox.pop_front();
    assert!(matches!(answer, Some(Input::Receive { kind: kind::REJECT, .. })), "{answer:?}");
    deliver(&mut cluster, others[1], &beat(high));
    let answer = cluster.nodes[usize::from(others[1])].inbox.pop_front();
    assert!(matches!(answer, Some(Input::Receive { kind: kind::HEARTBEAT_REPLY, .. })), "{answer:?}");
}
