//! Frames that no correct peer sends, although they are well-formed and their checksum is valid. They must not change
//! a replica's state, halt it, or prevent a later election.

use crate::common::{elected, leads, sent, settle_and_advance, tick};
use seedfast_core::client::{Response, Status, Verb};
use seedfast_core::paxos::wire::{
    Accept, Accepted, CatchUp, Entry, Heartbeat, HeartbeatReply, Learn, Message, PreVote, PreVoteReply,
    Prepare, Reject, SnapshotName, SnapshotOffer, kind,
};
use seedfast_core::paxos::{Ballot, Slot, ValueId};
use seedfast_core::{Buffer, Duration, NodeId, SessionId};
use seedfast_testkit::cluster::TestCluster;

/// Messages that a faulty `peer` may send to `to`, which leads under `ballot` or follows its leader.
fn frames(peer: NodeId, to: NodeId, ballot: Ballot) -> Vec<(&'static str, Message)> {
    let last = Slot(u64::MAX - 1);
    let highest = |node: NodeId| Ballot::new((1 << 56) - 1, node);
    let far = Ballot::new(ballot.round() + (1 << 41), peer);
    let next = Ballot::new(ballot.round() + 1, peer);
    let entry = |slot, value: &[u8]| Entry {
        slot,
        ballot: Ballot::ZERO,
        id: ValueId(7),
        value: Buffer::copy_from(value),
    };
    let no_op = [0; 12];
    let mut cut_short = no_op;
    cut_short[8] = 1;
    let accept = |ballot, slot, value: &[u8]| {
        Message::Accept(Accept { ballot, commit: Slot(0), entries: vec![entry(slot, value)] })
    };
    let learn = |slot, value: &[u8]| {
        Message::Learn(Learn { decided: Slot(1 << 40), entries: vec![entry(slot, value)] })
    };
    let prepare = |ballot| Message::Prepare(Prepare { ballot, from: Slot(0) });
    let heartbeat = |ballot| Message::Heartbeat(Heartbeat { ballot, round: 1, commit: Slot(0) });
    let reject = |promised| Message::Reject(Reject { promised });
    let round = u64::MAX;
    vec![
        ("a pre-vote of a distant slot", Message::PreVote(PreVote { ballot: next, decided: last })),
        ("a prepare with the highest ballot", prepare(highest(peer))),
        ("a prepare far ahead", prepare(far)),
        ("a prepare with another node's ballot", prepare(highest(to))),
        ("a heartbeat with another node's ballot", heartbeat(highest(to))),
        ("a heartbeat far ahead", heartbeat(far)),
        ("a rejection with the highest ballot", reject(highest(peer))),
        ("a rejection with the ballot of a node that is no member", reject(Ballot::new(9, NodeId(40)))),
        (
            "a pre-vote reply with the highest promise",
            Message::PreVoteReply(PreVoteReply {
                ballot,
                granted: false,
                promised: highest(peer),
                decided: Slot(0),
            }),
        ),
        (
            "an accepted of distant slots",
            Message::Accepted(Accepted { ballot, first: last, count: u32::MAX }),
        ),
        ("a heartbeat reply for a future round", Message::HeartbeatReply(HeartbeatReply { ballot, round })),
        ("an accept without a value", accept(next, Slot(9), &[])),
        ("an accept of half a batch", accept(next, Slot(9), &cut_short)),
        ("an accept of a distant slot", accept(next, last, &no_op)),
        ("a decided value at a distant slot", learn(Slot(1 << 40), &no_op)),
        ("a decided value at the last slot", learn(last, &no_op)),
        ("a decided value that is not a batch", learn(Slot(9), &cut_short)),
        (
            "a catch-up request from the last slot",
            Message::CatchUp(CatchUp { from: last, stateless: false, messages: 1 }),
        ),
        (
            "a snapshot of the last slot",
            Message::Snapshot(SnapshotOffer {
                name: SnapshotName { slot: last, bytes: 1, checksum: 1 },
                digest: 1,
                decided: last,
            }),
        ),
    ]
}

#[test]
fn implausible_frames_change_no_state_and_elections_still_succeed() {
    let (mut cluster, leader) = elected(3, |_| {});
    let ballot = cluster.status(leader).leads.expect("the node leads");
    for to in 0..3 {
        let peer = NodeId((to as u8 + 1) % 3);
        for (what, message) in frames(peer, NodeId(to as u8), ballot) {
            let before = cluster.nodes[to].replica.status();
            cluster.deliver(to, peer, &message);
            assert_eq!(cluster.nodes[to].replica.status(), before, "{what}");
            assert_eq!(cluster.nodes[to].halted, None, "{what}");
        }
    }
    cluster.settle();
    cluster.down = Some(leader);
    let until = cluster.now + Duration::from_secs(3).as_nanos();
    let successor = |cluster: &TestCluster| (0..3).find(|id| *id != leader && leads(cluster, *id));
    while successor(&cluster).is_none() {
        assert!(cluster.now < until, "no leader was elected");
        tick(&mut cluster, Duration::from_millis(10));
    }
    let next = successor(&cluster).expect("the node leads");
    cluster.request(next, Verb::Once, SessionId(3), 1, &7_u64.to_le_bytes());
    cluster.settle();
    let response = cluster.responses.pop().expect("a response");
    assert_eq!(Response::decode(&response).expect("a valid response").status, Status::Done);
}

#[test]
fn two_forged_prepares_do_not_separate_a_healthy_majority() {
    let mut cluster = TestCluster::new(3, |_| {});
    cluster.elect();
    let round = cluster.nodes[2].replica.status().map_or(1, |status| status.promised.round());
    for step in [1, 2] {
        let ballot = Ballot::new(round + step * (1 << 40), NodeId(1));
        let message = Message::Prepare(Prepare { ballot, from: Slot(0) });
        cluster.deliver(2, NodeId(1), &message);
    }
    cluster.down = Some(1);
    let until = cluster.now + Duration::from_secs(10).as_nanos();
    let promised =
        |cluster: &TestCluster, id: usize| cluster.nodes[id].replica.status().map(|status| status.promised);
    while !(leads(&cluster, 0) || leads(&cluster, 2)) || promised(&cluster, 0) != promised(&cluster, 2) {
        assert!(cluster.now < until, "no leader was elected that both replicas follow");
        tick(&mut cluster, Duration::from_millis(10));
    }
}

#[test]
fn forged_snapshot_offers_prevent_snapshots_only_for_a_while() {
    let (mut cluster, leader) = elected(3, |config| config.snapshot_slots = 4);
    let (victim, peer) = ((leader + 1) % 3, NodeId((leader as u8 + 2) % 3));
    let name = SnapshotName { slot: Slot(1 << 40), bytes: 1 << 10, checksum: 1 };
    let message = Message::Snapshot(SnapshotOffer { name, digest: 1, decided: Slot(0) });
    cluster.deliver(victim, peer, &message);
    assert_eq!(sent(&cluster, kind::FETCH), 1, "the replica starts to fetch the snapshot");
    // Commands are decided all the time, and each replica takes a snapshot at every fourth slot if it can.
    let until = cluster.now + Duration::from_secs(90).as_nanos();
    let snapshot =
        |cluster: &TestCluster, id: usize| cluster.nodes[id].replica.status().map(|status| status.snapshot);
    for sequence in 1.. {
        cluster.request(leader, Verb::Once, SessionId(3), sequence, &[0; 8]);
        // The offer is repeated every half second.
        cluster.deliver(victim, peer, &message);
        for _ in 0..10 {
            settle_and_advance(&mut cluster, Duration::from_millis(50));
        }
        if snapshot(&cluster, victim) > Some(Slot(0)) {
            break;
        }
        assert!(cluster.now < until, "the replica still waits for a snapshot that does not exist");
    }
}
