//! A replica with another history keeps it until it gets a command, and one whose log agrees needs none (I54).

use seedfast_core::client::{Status, Verb};
use seedfast_core::paxos::wire::{DigestFrame, DigestPurpose};
use seedfast_core::{
    Buffer, ConnectionId, ControlCommand, Duration, Input, NodeId, Output, PeerSet, SessionId,
};
use seedfast_testkit::cluster::{GROUP, TestCluster};

fn write(cluster: &mut TestCluster, count: usize, byte: u8) {
    let leader = cluster.elect();
    for _ in 0..count {
        cluster.request(leader, Verb::Once, SessionId::NONE, 1, &u64::from(byte).to_le_bytes());
        cluster.run(Duration::from_millis(100));
        assert_eq!(cluster.statuses(), [Status::Done]);
    }
}

/// Reverts the disk of replica 1, so that only replica 0 has some writes. Replica 0 stays down.
fn diverged(tail_slots: u64) -> TestCluster {
    let mut cluster = TestCluster::new(3, |config| {
        config.snapshot_slots = 32;
        config.tail_slots = tail_slots;
    });
    write(&mut cluster, 1, 1);
    let image = cluster.nodes[1].device.bytes.clone();
    cluster.crash(2);
    write(&mut cluster, 3, 2);
    (0..2).for_each(|id| cluster.crash(id));
    cluster.nodes[1].device.bytes = image;
    (1..3).for_each(|id| cluster.start(id));
    write(&mut cluster, 6, 3);
    cluster
}

/// Lets the others outvote replica 0.
fn forked() -> TestCluster {
    let mut cluster = diverged(24);
    cluster.start(0);
    cluster.run(Duration::from_secs(5));
    cluster
}

fn repair(cluster: &mut TestCluster) {
    let repair = ControlCommand { connection: ConnectionId(9), bytes: Buffer::copy_from(b"repair") };
    cluster.nodes[0].inbox.push_back(Input::Control(repair));
    cluster.run(Duration::from_secs(5));
    assert_eq!(cluster.statuses(), [Status::Done]);
    assert_eq!(cluster.nodes[0].replica.quarantine(), None);
}

fn assert_late_repair(cluster: &mut TestCluster, id: usize) {
    cluster.run(Duration::from_secs(55));
    assert!(cluster.nodes[id].replica.awaits_repair(), "replica {id}");
    cluster.run(Duration::from_secs(15));
    assert_eq!(cluster.nodes[id].replica.quarantine(), None, "replica {id}");
}

/// Reports to a replica that its peers have another digest, as if its machine had miscounted.
fn outvote(cluster: &mut TestCluster, id: usize) {
    cluster.log = Some(Vec::new());
    cluster.run(Duration::from_secs(5));
    let report = cluster.log.take().unwrap().into_iter().rev().find_map(|(sender, output)| match output {
        Output::Send { frame, .. } if sender == id => {
            DigestFrame::decode(&frame).ok().filter(|frame| frame.purpose == DigestPurpose::Vote)
        }
        _ => None,
    });
    let mut votes = report.expect("it reports its digest");
    votes.digest += 1;
    votes.purpose = DigestPurpose::Majority;
    votes.window = PeerSet::first(3).without(NodeId(id as u8)).0;
    let from = NodeId((id as u8 + 1) % 3);
    votes.sender = from;
    let frame = votes.encode(&mut cluster.out);
    cluster.nodes[id].inbox.push_back(Input::Receive { from, kind: DigestFrame::KIND, group: GROUP, frame });
}

#[test]
fn another_history_outlasts_a_restart_even_if_the_peers_have_trimmed_theirs() {
    for (later_writes, restarts, sees_conflict) in [(0, false, true), (0, true, true), (40, true, false)] {
        let mut cluster = forked();
        write(&mut cluster, later_writes, 3);
        if restarts {
            cluster.restart_with(0, |_| ());
        }
        cluster.run(Duration::from_secs(200));
        let node = &cluster.nodes[0];
        assert!(node.replica.awaits_repair());
        assert_eq!(node.replica.log_conflict().is_some(), sees_conflict);
        repair(&mut cluster);
    }
}

#[test]
fn another_history_within_the_own_snapshot_outlasts_a_restart() {
    let mut cluster = diverged(100);
    // Without comparisons, replica 0 learns the later slots of the others, and takes a snapshot of both histories.
    cluster.lost = Some(DigestFrame::KIND);
    cluster.start(0);
    write(&mut cluster, 40, 3);
    cluster.lost = None;
    cluster.run(Duration::from_secs(5));
    assert!(cluster.nodes[0].replica.log_conflict().is_some());

    cluster.restart_with(0, |_| ());
    cluster.run(Duration::from_secs(200));
    assert_eq!(cluster.nodes[0].replica.log_conflict(), None, "the slots after the snapshot agree");
    assert!(cluster.nodes[0].replica.awaits_repair());
    repair(&mut cluster);
}

#[test]
fn a_settled_conflict_holds_no_later_repair_on_either_side() {
    let mut cluster = forked();
    repair(&mut cluster);
    for id in [0, cluster.elect()] {
        write(&mut cluster, 3, 4);
        outvote(&mut cluster, id);
        assert_late_repair(&mut cluster, id);
        assert!(cluster.nodes[id].replica.log_conflict().is_some(), "the driver can still report it");
    }
}

#[test]
fn a_replica_that_has_always_led_is_repaired_although_its_log_is_trimmed() {
    let mut cluster = TestCluster::new(3, |config| {
        config.snapshot_slots = 32;
        config.tail_slots = 24;
    });
    write(&mut cluster, 40, 1);
    let leader = cluster.elect();
    outvote(&mut cluster, leader);
    assert_late_repair(&mut cluster, leader);
}

#[test]
fn a_leader_that_is_outvoted_at_its_first_comparison_is_repaired() {
    let mut cluster = TestCluster::new(3, |config| config.snapshot_slots = 32);
    write(&mut cluster, 40, 1);
    (0..3).for_each(|id| cluster.restart_with(id, |_| ()));
    cluster.lost = Some(DigestFrame::KIND);
    let leader = cluster.elect();
    outvote(&mut cluster, leader);
    cluster.lost = None;
    assert_late_repair(&mut cluster, leader);
}

#[test]
fn a_former_leader_keeps_unconfirmed_slots_that_its_successor_has_trimmed() {
    let mut cluster = TestCluster::new(3, |config| {
        config.snapshot_slots = 32;
        config.tail_slots = 24;
    });
    write(&mut cluster, 1, 1);
    cluster.run(Duration::from_secs(3));
    cluster.lost = Some(DigestFrame::KIND);
    write(&mut cluster, 3, 2);
    let leader = cluster.elect();
    outvote(&mut cluster, leader);
    cluster.run(Duration::from_secs(5));
    write(&mut cluster, 80, 3);
    cluster.lost = None;
    cluster.run(Duration::from_secs(100));
    assert!(cluster.nodes[leader].replica.awaits_repair());
}
