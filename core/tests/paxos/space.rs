//! A replica can always promise, and vote in its first open slot, whatever it has voted for before (I46).

use crate::common::{batch, deliver, restart, sent};
use crate::members::ask;
use seedfast_core::client::{Status, Verb};
use seedfast_core::journal::Options;
use seedfast_core::paxos::wire::{Accept, Entry, Message, Prepare, kind};
use seedfast_core::paxos::{Ballot, Slot, ValueId};
use seedfast_core::random::Random;
use seedfast_core::{Duration, Geometry, NodeId, Output, SessionId};
use seedfast_testkit::cluster::{ADDRESS, TestCluster};
use std::collections::BTreeMap;

/// The length of the largest command.
const LARGE: usize = 3_000;

/// Returns a cluster with small journals, whose node 1 loses unsynced writes in a crash.
fn cluster(segment: u64, segments: u32, area: u64) -> TestCluster {
    let format = Options { copy: 512, area, segment, segments };
    let geometry = Geometry::disk(segment * u64::from(segments) + (12 << 10));
    let mut cluster = TestCluster::on(3, geometry, &format, |config| config.batch_bytes = LARGE as u32 + 41);
    cluster.settle();
    cluster.nodes[1].device.durable = Some(cluster.nodes[1].device.bytes.clone());
    cluster
}

/// Sends node 1 a proposal, and returns whether it votes.
fn votes(cluster: &mut TestCluster, ballot: Ballot, commit: u64, slot: u64, bytes: usize) -> bool {
    let before = sent(cluster, kind::ACCEPTED);
    let entry = Entry { slot: Slot(slot), ballot, id: ValueId(bytes as u64), value: batch(&vec![0; bytes]) };
    deliver(cluster, 1, 0, &Message::Accept(Accept { ballot, commit: Slot(commit), entries: vec![entry] }));
    sent(cluster, kind::ACCEPTED) > before
}

/// Returns the votes that node 1 reports in its promise of `ballot`.
fn promise(cluster: &mut TestCluster, ballot: Ballot, from: u64) -> Vec<Entry> {
    // A restart binds a replica for the time of a lease.
    cluster.now += Duration::from_secs(1).as_nanos();
    cluster.log = Some(Vec::new());
    deliver(cluster, 1, 0, &Message::Prepare(Prepare { ballot, from: Slot(from) }));
    let promise = cluster.log.take().into_iter().flatten().find_map(|(_, output)| match output {
        Output::Send { kind, frame, .. } => Message::decode(&ADDRESS, NodeId(1), kind, &frame).ok(),
        _ => None,
    });
    let Some(Message::Promise(promise)) = promise else { panic!("{ballot} got {promise:?}") };
    promise.votes
}

/// I46.
#[test]
fn the_first_open_slot_has_room_and_no_vote_is_lost_after_any_votes_elections_and_crashes() {
    // The first two are the smallest rings of their segments that meet the inequality.
    for (segment, segments) in [(4 << 10, 9), (32 << 10, 2), (6 << 10, 16), (16 << 10, 4)] {
        let cluster = &mut cluster(segment, segments, 4096);
        let mut random = Random::new(&[segments as u8; 32]);
        let mut acknowledged = BTreeMap::new();
        for round in 1..400 {
            let (ballot, first) = (Ballot::new(round, NodeId(0)), cluster.status(1).decided.0);
            let reported = promise(cluster, ballot, first);
            for (slot, (ballot, bytes)) in acknowledged.range(first..) {
                let vote = reported.iter().find(|vote| vote.slot.0 == *slot).expect("the vote is kept");
                assert!(vote.ballot > *ballot || (vote.ballot, vote.value.len()) == (*ballot, bytes + 41));
            }
            let bytes = LARGE - round as usize % 2;
            assert!(votes(cluster, ballot, 0, first, bytes), "round {round} in {segments} segments");
            acknowledged.insert(first, (ballot, bytes));
            let commit = first + u64::from(random.below(8) == 0);
            cluster.nodes[1].crash_after = Some(random.below(60));
            let stride = 1 + random.below(3) as usize;
            for slot in (first + 1..first + 12).step_by(stride) {
                let bytes = [8, 8, 700, 1_900, LARGE][random.below(5) as usize];
                if votes(cluster, ballot, commit, slot, bytes) {
                    acknowledged.insert(slot, (ballot, bytes));
                }
            }
            restart(cluster, 1);
            assert_eq!(cluster.status(1).promised, ballot);
        }
        assert!(cluster.status(1).decided > Slot(10));
    }
}

#[test]
fn elections_take_no_space_and_reads_go_on_when_no_snapshot_can_free_the_log() {
    let cluster = &mut cluster(16 << 10, 4, 0);
    let ask = |cluster: &mut TestCluster, verb| {
        let leader = cluster.elect();
        cluster.request(leader, verb, SessionId::NONE, 1, &[0; 8]);
        cluster.run(Duration::from_millis(100));
        cluster.statuses()
    };
    let written = (0..1_000).take_while(|_| ask(cluster, Verb::Once) == [Status::Done]).count();
    assert!((50..1_000).contains(&written));
    let used = |cluster: &TestCluster| [0, 1, 2].map(|id| cluster.status(id).log_used);
    let before = used(cluster);
    for _ in 0..200 {
        let promised = cluster.status(1).promised;
        (0..3).for_each(|id| restart(cluster, id));
        assert_eq!(cluster.status(1).promised, promised);
        assert_eq!(ask(cluster, Verb::Query), [Status::Done]);
    }
    assert_eq!(used(cluster), before);
}

/// Returns how many commands are executed in `millis` if each message takes a millisecond and the window stays full.
fn executed_under_load(cluster: &mut TestCluster, leader: usize, millis: u64) -> usize {
    for sequence in 0..millis {
        (0..8).for_each(|_| cluster.request(leader, Verb::Once, SessionId::NONE, sequence, &[0; LARGE]));
        cluster.now += Duration::from_millis(1).as_nanos();
        cluster.fire_timers();
        cluster.round();
    }
    cluster.statuses().into_iter().filter(|status| *status == Status::Done).count()
}

/// The followers would refuse proposals beyond their own windows, until the slots before them are decided.
#[test]
fn a_leader_with_a_larger_journal_keeps_to_the_window_of_its_followers() {
    let (mut small, cluster) = (cluster(16 << 10, 4, 4 << 10), &mut cluster(256 << 10, 4, 4 << 10));
    let leader = cluster.elect();
    for follower in (0..3).filter(|id| *id != leader) {
        std::mem::swap(&mut cluster.nodes[follower], &mut small.nodes[follower]);
    }
    let done = executed_under_load(cluster, leader, 3_000);
    assert!(done > 1_000, "{done} commands in three seconds");
}

#[test]
fn a_removed_member_no_longer_limits_the_window() {
    let (mut small, cluster) = (cluster(16 << 10, 4, 4 << 10), &mut cluster(256 << 10, 4, 4 << 10));
    let leader = cluster.elect();
    let follower = (leader + 1) % 3;
    std::mem::swap(&mut cluster.nodes[follower], &mut small.nodes[follower]);
    cluster.run(Duration::from_secs(3));
    let before = executed_under_load(cluster, leader, 200);
    cluster.run(Duration::from_secs(1));
    assert_eq!(ask(cluster, leader, &format!("remove {follower}")), Ok(()));
    cluster.run(Duration::from_secs(1));
    cluster.responses.clear();
    let after = executed_under_load(cluster, leader, 200);
    assert!(before > 0 && after > 2 * before, "{before} commands before, and {after} after");
}
