//! A replica with another history keeps it until it gets a command (I54).

use seedfast_core::client::{Status, Verb};
use seedfast_core::{Buffer, ConnectionId, ControlCommand, Duration, Input, SessionId};
use seedfast_testkit::cluster::TestCluster;

fn write(cluster: &mut TestCluster, count: usize, byte: u8) {
    let leader = cluster.elect();
    for _ in 0..count {
        cluster.request(leader, Verb::Once, SessionId::NONE, 1, &u64::from(byte).to_le_bytes());
        cluster.run(Duration::from_millis(100));
        assert_eq!(cluster.statuses(), [Status::Done]);
    }
}

/// Reverts the disk of replica 1, so that only replica 0 has some writes, and lets the others outvote it.
fn forked() -> TestCluster {
    let mut cluster = TestCluster::new(3, |config| {
        config.snapshot_slots = 32;
        config.tail_slots = 24;
    });
    write(&mut cluster, 1, 1);
    let image = cluster.nodes[1].device.bytes.clone();
    cluster.crash(2);
    write(&mut cluster, 3, 2);
    (0..2).for_each(|id| cluster.crash(id));
    cluster.nodes[1].device.bytes = image;
    (1..3).for_each(|id| cluster.start(id));
    write(&mut cluster, 6, 3);
    cluster.start(0);
    cluster.run(Duration::from_secs(5));
    cluster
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
        let node = &mut cluster.nodes[0];
        assert!(node.replica.awaits_repair());
        assert_eq!(node.replica.log_conflict().is_some(), sees_conflict);
        let repair = ControlCommand { connection: ConnectionId(9), bytes: Buffer::copy_from(b"repair") };
        node.inbox.push_back(Input::Control(repair));
        cluster.run(Duration::from_secs(5));
        assert_eq!(cluster.nodes[0].replica.quarantine(), None);
    }
}
