//! The server's own layouts reserve enough space (I46), and journals that an earlier release has filled still serve.

use seedfast_core::client::{Status, Verb};
use seedfast_core::journal::Layout;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::wire::kind;
use seedfast_core::{Duration, Geometry, PeerSet, SessionId};
use seedfast_kv::{Store, shipped};
use seedfast_testkit::cluster::{GROUP, TestCluster};
use seedfast_testkit::fixtures::Fixture;
use seedfast_testkit::sum::Sum;

const DBSIZE: [u8; 1] = [13];
const FLUSHALL: [u8; 1] = [22];

pub(crate) fn cluster<M: ChunkedMachine + Default>(size: u64) -> TestCluster<M> {
    let geometry = Geometry::disk(size);
    TestCluster::on(3, geometry, &shipped::layout(&geometry), |config| {
        *config = shipped::config(size, GROUP, PeerSet::first(3));
        config.least_version = 3;
    })
}

/// Returns a cluster on the journals that the core of 0.1.2 has left in the case `name`.
fn released<M: ChunkedMachine + Default>(name: &str) -> TestCluster<M> {
    let fixture = Fixture::at(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/journals"));
    let mut cluster = cluster(shipped::SMALLEST);
    for (id, node) in cluster.nodes.iter_mut().enumerate() {
        node.device.bytes = fixture.read(&format!("{name}-{id}"));
    }
    cluster
}

fn executes<M: ChunkedMachine + Default>(cluster: &mut TestCluster<M>, verb: Verb, payload: &[u8]) -> bool {
    let leader = cluster.elect();
    cluster.responses.clear();
    cluster.request(leader, verb, SessionId::NONE, 1, payload);
    cluster.run(Duration::from_millis(20));
    cluster.statuses() == [Status::Done]
}

#[test]
fn every_layout_of_the_server_meets_the_inequality() {
    for size in (16..=1_100).map(|mebibytes| mebibytes << 20) {
        let large_sectors = Geometry { alignment: 16 << 10, ..Geometry::disk(size) };
        for geometry in [Geometry::disk(size), Geometry::nvm(size), large_sectors] {
            let layout = Layout::new(&geometry, &shipped::layout(&geometry)).unwrap();
            assert!(
                shipped::config(size, GROUP, PeerSet::first(3)).least_ring_bytes(&layout) <= layout.lap()
            );
        }
    }
}

#[test]
fn two_followers_with_a_gap_below_their_votes_serve_without_their_leader() {
    let value = vec![1; 262_000];
    for mebibytes in [16, 32, 64, 128] {
        let cluster = &mut cluster::<Sum>(mebibytes << 20);
        let leader = cluster.elect();
        let followers = [(leader + 1) % 3, (leader + 2) % 3];
        cluster.lost = Some(kind::CATCH_UP);
        let written = (0..).take_while(|number| {
            cluster.down = followers.get(*number).copied();
            executes(cluster, Verb::Once, &value)
        });
        let written = written.count() as u64;
        cluster.crash(leader);
        cluster.lost = None;
        cluster.down = None;
        followers.iter().for_each(|id| cluster.restart_with(*id, |_| ()));
        cluster.run(Duration::from_secs(3));
        assert!(executes(cluster, Verb::Once, &value), "{mebibytes} MiB");
        let leader = cluster.elect();
        assert!(cluster.nodes[leader].replica.machine().count > written);
    }
}

/// In 0.1.2 the schedule of the test above fills the logs of both followers. Node 1 was the leader.
#[test]
fn followers_whose_votes_filled_the_log_of_a_release_vote_again() {
    for absent in [0, 2] {
        let cluster = &mut released::<Sum>("gaps");
        cluster.crash(absent);
        cluster.run(Duration::from_secs(5));
        assert!((0..20).all(|_| executes(cluster, Verb::Once, &vec![1; 262_000])));
        assert!(cluster.nodes[1].replica.machine().count >= 13 + 20);
    }
}

/// A store without a limit outgrew its area, its commands filled the log, and elections used up the reserve.
#[test]
fn a_cluster_that_a_release_left_without_a_leader_serves_reads_and_recovers_by_a_flush() {
    let cluster = &mut released::<Store>("outgrown");
    assert!(executes(cluster, Verb::Query, &DBSIZE));
    assert!(executes(cluster, Verb::Once, &FLUSHALL));
    cluster.run(Duration::from_secs(10));
    assert!((0..3).all(|id| cluster.status(id).log_used <= 1 << 20));
}
