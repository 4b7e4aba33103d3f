//! Each test runs a real replica, alters the outputs of one turn, and expects the audit to object.

use super::*;
use seedfast_core::client::{Request, Status, Verb};
use seedfast_core::journal::{Options, format};
use seedfast_core::paxos::wire::{Accepted, Heartbeat};
use seedfast_core::paxos::{Ballot, Slot, founding};
use seedfast_core::{ClusterId, Completion, ConnectionId, Geometry, Incarnation, SessionId, Start, WallTime};
use seedfast_kv::Store;

const NOW: Now = Now { monotonic: Instant::ZERO, wall: WallTime(0) };
const ADDRESS: Address = Address { cluster: ClusterId(1), group: GroupId(0), epoch: 0 };
const LEADER: NodeId = NodeId(1);

/// Returns a replica that has read its empty journal.
fn follower() -> Audited<Store> {
    let (node, Address { cluster, group, .. }, geometry) = (NodeId(0), ADDRESS, Geometry::disk(48 << 10));
    let options = Options { copy: 512, area: 4096, segment: 8192, segments: 4 };
    let mut device = vec![0; geometry.capacity as usize];
    for (at, bytes) in format(&founding(cluster, group, node), &geometry, &options).expect("it fits") {
        device[at as usize..][..bytes.len()].copy_from_slice(&bytes);
    }
    let mut audited =
        Audited::new(Config { batch_bytes: 1024, ..Config::new(group, PeerSet::first(3)) }, Store::new());
    let start = Start {
        incarnation: Incarnation(1),
        entropy: [1; 32],
        cluster,
        node,
        devices: vec![geometry],
        queue_depth: 8,
        frame_limit: 1 << 20,
    };
    let mut inputs = vec![Input::Start(start)];
    while let Some(input) = inputs.pop() {
        let mut out = Outbox::new(true);
        audited.turn(NOW, input, &mut out);
        inputs.extend(out.outputs().iter().filter_map(|output| match *output {
            Output::Submit { op, .. } => Some(Input::Completed { op, result: Completion::Done }),
            Output::Read { op, range, .. } => {
                let bytes = Buffer::copy_from(&device[range.at as usize..][..range.length as usize]);
                Some(Input::Completed { op, result: Completion::Data(bytes) })
            }
            _ => None,
        }));
    }
    audited
}

/// Returns the invariant that a follower violates if its outputs for a heartbeat are altered.
fn after_heartbeat(alter: impl FnOnce(&mut Outbox)) -> Option<String> {
    let (mut audited, mut out) = (follower(), Outbox::new(true));
    let heartbeat =
        Message::Heartbeat(Heartbeat { ballot: Ballot::new(1, LEADER), round: 1, commit: Slot(5) });
    let frame = heartbeat.encode(&ADDRESS, LEADER, &mut out);
    let input = Input::Receive { from: LEADER, kind: heartbeat.kind(), group: ADDRESS.group, frame };
    audited.replica.turn(NOW, input.clone(), &mut out);
    alter(&mut out);
    audited.judge(NOW, &input, out.outputs()).err().map(|violation| violation.invariant)
}

/// I42, I44.
#[test]
fn a_missing_reply_or_timer_is_caught() {
    let without = |is_lost: fn(&Output) -> bool| {
        after_heartbeat(|out| out.outputs_mut().retain(|output| !is_lost(output)))
    };
    assert_eq!(without(|_| false), None);
    assert_eq!(without(|output| matches!(output, Output::Send { .. })).as_deref(), Some("I42"));
    assert_eq!(without(|output| matches!(output, Output::Timer { .. })).as_deref(), Some("I44"));
}

/// I7, I43.
#[test]
fn an_unfounded_or_malformed_message_is_caught() {
    let accepted = Message::Accepted(Accepted { ballot: Ballot::new(1, LEADER), first: Slot(0), count: 1 });
    let sent_as = |kind| {
        after_heartbeat(|out| {
            let frame = accepted.encode(&ADDRESS, NodeId(0), out);
            out.send(PeerSet::one(LEADER), kind, ADDRESS.group, frame);
        })
    };
    assert_eq!(sent_as(kind::ACCEPTED).as_deref(), Some("I7"));
    assert_eq!(sent_as(kind::PROMISE).as_deref(), Some("I43"));
}

/// I45.
#[test]
fn a_refusal_is_caught_only_within_the_room() {
    let (mut audited, connection, session) = (follower(), ConnectionId(1), SessionId::NONE);
    let (mut request, mut response) = (Vec::new(), Vec::new());
    Request { verb: Verb::Once, acknowledged_below: 0, payload: &[] }.encode(&mut request);
    Response { status: Status::Overloaded, leader: None, session, sequence: 1, payload: &[] }
        .encode(&mut response);
    let input =
        Input::Request { group: ADDRESS.group, connection, session, sequence: 1, bytes: request.into() };
    audited.room.reported.set(Some(Room { requests: 1, ..Room::ANY }));
    let admitted = [(); 2].map(|()| audited.room.admits(&audited.replica, &audited.config, &input));
    assert_eq!(admitted, [true, false]);
    let outputs = [Output::Respond { connection, bytes: response.into() }];
    assert_eq!(room::judge_admitted(&audited.replica, &input, &outputs).unwrap_err().invariant, "I45");
}
