//! Logs with commands of later versions, as earlier releases wrote them, and replicas whose states differ.

use super::unknown::{ONCE, batch, snapshot, written_to};
use crate::common::{Cluster, ask, assert_contains, command, contents_but_history, encoded, wait_until};
use seedfast_core::checksum::xxh3_64;
use seedfast_core::codec::Write;
use seedfast_core::journal::{DeviceOrigin, ExpectedOwner, Identity, RecordKind, survey};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::transport::{Hello, JournalId, Journals};
use seedfast_core::{Geometry, NodeId};
use seedfast_kv::{Command, Store};
use seedfast_server::launcher::http_get;
use seedfast_testkit::device::MemoryDevice;
use seedfast_testkit::journal::JournalHost;
use std::fs;
use std::io::Write as _;
use std::net::TcpStream;

const SET: Command<'_> = Command::set(b"k", b"v");

/// Writes decided slots into a new journal. Each has a command, and perhaps the settings of a version as releases up to
/// 0.1.2 encoded them.
pub(super) fn log(cluster: &Cluster, index: usize, slots: &[(Command<'_>, Option<u8>)]) {
    log_from(0, cluster, index, slots);
}

/// Does the same from the slot `first` on, as another run of an earlier release.
fn log_from(first: u64, cluster: &Cluster, index: usize, slots: &[(Command<'_>, Option<u8>)]) {
    let id = identity(cluster, index).cluster;
    let value = |(command, version): &(Command<'_>, Option<u8>)| {
        let mut settings = Vec::new();
        if let Some(version) = version {
            settings.u128(id.0);
            settings.u8(*version);
            [1_024, 64, 1 << 20].into_iter().for_each(|limit| settings.u32(limit));
            settings.block(&[]);
        }
        batch(ONCE, &encoded(command), &settings)
    };
    log_values(first, cluster, index, &slots.iter().map(value).collect::<Vec<_>>());
}

fn identity(cluster: &Cluster, index: usize) -> Identity {
    let bytes = fs::read(format!("{}/journal", cluster.nodes[index].data)).expect("it was formatted");
    survey::metadata(&bytes, &[], &Geometry::disk(bytes.len() as u64)).expect("a journal").identity
}

/// Writes encoded values from the slot `first` on, as one run of an earlier release.
fn log_values(first: u64, cluster: &Cluster, index: usize, values: &[Vec<u8>]) {
    let path = format!("{}/journal", cluster.nodes[index].data);
    let bytes = fs::read(&path).expect("it was formatted");
    let geometry = Geometry::disk(bytes.len() as u64);
    let Identity { cluster, group, node, .. } = identity(cluster, index);
    let mut host = JournalHost::new(MemoryDevice { bytes, ..MemoryDevice::blank(geometry) });
    let mut journal = host.recover_as(ExpectedOwner { cluster, group, node }).expect("it is new").journal;
    for (slot, value) in (first..).zip(values) {
        journal.append(
            RecordKind::Vote,
            slot,
            0x101,
            0,
            &[&xxh3_64(value).to_le_bytes(), value],
            &mut host.out,
        );
    }
    journal.commit(first + values.len() as u64, false, &mut host.out).expect("there is room");
    host.settle(&mut journal);
    journal.rest(&mut host.out);
    host.settle(&mut journal);
    fs::write(path, &host.bytes).expect("it can be written");
}

/// Checks the keys of a backup of the stopped replica, and of clusters of two sizes that are restored from it.
#[track_caller]
fn is_restored_with(cluster: &Cluster, keys: &str) {
    let backup = cluster.directory.path("backup");
    command("backup {} --to {}", &[&cluster.nodes[0].data, &backup]).ended(0).with(keys);
    for size in ["16MiB", "17MiB"] {
        let restore =
            "restore {} --data {} --size {} --found again --supersede --id 1 --cluster 1=127.0.0.1:1";
        command(restore, &[&backup, &cluster.directory.path(size), size]).ended(0).with(keys);
    }
}

/// I38.
#[test]
fn a_refused_flush_stays_refused_after_the_upgrade_and_in_backups() {
    let mut cluster = Cluster::formatted_with(1, &["--compatible", "2"]);
    log(&cluster, 0, &[(SET, Some(2))]);
    log_from(1, &cluster, 0, &[(Command::Flush, None)]);
    command("verify {}", &[&cluster.nodes[0].data]).ended(0).with("slot 1 has a command of a later version");
    cluster.serve(0);
    cluster.wait_for_log(0, "stays refused");
    cluster.ask(&["SET", "before", "v"]);
    cluster.succeed(&["upgrade"]);
    cluster.ask(&["SET", "after", "v"]);
    cluster.ask(&["SET", "after", "w"]);
    cluster.kill(0);
    is_restored_with(&cluster, " 3 keys");
}

#[test]
fn a_restored_cluster_applies_its_history_under_the_version_of_the_original() {
    for has_snapshot in [false, true] {
        let mut cluster = Cluster::formatted(1);
        log(&cluster, 0, &[(SET, Some(3))]);
        cluster.serve(0);
        cluster.ask(&["SET", "other", "v"]);
        if has_snapshot {
            cluster.ask(&["SEEDFAST", "SNAPSHOT"]);
        }
        cluster.ask(&["FLUSHALL"]);
        cluster.ask(&["DEL", "absent"]);
        cluster.kill(0);
        is_restored_with(&cluster, " 0 keys");
    }
}

#[test]
fn a_command_that_an_earlier_release_may_have_executed_stops_every_tool() {
    let upgraded = Cluster::formatted(1);
    log(&upgraded, 0, &[(SET, Some(2)), (Command::Flush, None), (Command::Count, Some(3))]);
    is_stopped_by_slot_1(&upgraded);
    let restarted = Cluster::formatted_with(1, &["--compatible", "2"]);
    log(&restarted, 0, &[(SET, Some(2)), (Command::Flush, None)]);
    log_from(2, &restarted, 0, &[(SET, None)]);
    is_stopped_by_slot_1(&restarted);
}

/// A follower may have run 0.1.2 when it got the flush, and then have led.
#[test]
fn a_refused_flush_is_ambiguous_once_a_later_leader_has_accepted_a_command() {
    let [flush, set] = [Command::Flush, SET].map(|command| batch(ONCE, &encoded(&command), &[]));
    // The first slot of a leader has a time and no commands.
    let barrier = vec![0; 12];
    let after_a_restart = |values: [&Vec<u8>; 3]| {
        let cluster = Cluster::formatted_with(1, &["--compatible", "2"]);
        log(&cluster, 0, &[(SET, Some(2))]);
        log_values(1, &cluster, 0, &values.map(Vec::clone));
        cluster
    };
    is_stopped_by_slot_1(&after_a_restart([&flush, &barrier, &set]));
    for values in [[&flush, &set, &barrier], [&barrier, &flush, &set]] {
        command("verify {}", &[&after_a_restart(values).nodes[0].data]).ended(0).with("of a later version");
    }
    let never_restarted = Cluster::formatted_with(1, &["--compatible", "2"]);
    log_values(0, &never_restarted, 0, &[set.clone(), flush, barrier, set]);
    command("verify {}", &[&never_restarted.nodes[0].data]).ended(0).with("of a later version");
}

#[test]
fn a_peer_of_a_release_before_0_1_7_is_refused_with_advice() {
    let mut cluster = Cluster::formatted_with(3, &["--compatible", "2"]);
    log(&cluster, 0, &[(SET, Some(2)), (Command::Flush, None)]);
    cluster.serve(0);
    cluster.wait_for_log(0, "stays refused");
    let Identity { cluster: id, node, .. } = identity(&cluster, 0);
    let mut bytes = Vec::new();
    Hello { versions: (3, 2), ..Hello::new(id, NodeId(2), node, 1 << 20) }.encode(&mut bytes);
    let own = JournalId { serial: 7, origin: DeviceOrigin::Founding };
    Journals { own, recorded: None, is_removed: false }.encode(&mut bytes);
    let mut stream = TcpStream::connect(("127.0.0.1", cluster.nodes[0].peers)).expect("it listens");
    stream.write_all(&bytes).expect("it reads");
    cluster.wait_for_log(0, "upgrade all nodes to 0.1.7 first");
    assert_contains(&cluster.info(0), &["peers_connected:0"]);
}

#[track_caller]
fn is_stopped_by_slot_1(cluster: &Cluster) {
    let (data, backup) = (&cluster.nodes[0].data, cluster.directory.path("backup"));
    let before = contents_but_history(data.as_ref());
    for outcome in [
        command("verify {}", &[data]).ended(1),
        command("backup {} --to {}", &[data, &backup]).ended(1),
        command("serve --data {}", &[data]).ended(2),
    ] {
        assert!(
            !outcome.with("slot 1 has a command").with("take a snapshot").all().contains("another replica")
        );
    }
    assert!(contents_but_history(data.as_ref()) == before);
}

#[test]
fn a_restored_history_stops_the_replica_if_its_snapshot_lacks_the_version() {
    let mut store = Vec::new();
    Store::new().snapshot(&mut store);
    let session = [&1_u32.to_le_bytes()[..], &1_u64.to_le_bytes(), &[0; 12]].concat();
    let named = |name: &str| {
        let cluster = Cluster::formatted_with(1, &["--name", name]);
        written_to(
            cluster,
            &snapshot(1, &session, &store),
            &batch(ONCE, &encoded(&Command::Flush), &[]),
            true,
        )
    };
    command("verify {}", &[&named("original").nodes[0].data]).ended(0);
    let restored = named("again-0123456789abcdef");
    command("verify {}", &[&restored.nodes[0].data]).ended(1).with("slot 1 has a command");
    command("serve --data {}", &[&restored.nodes[0].data]).ended(2).with("slot 1 has a command");
}

/// I15.
#[test]
fn different_states_raise_an_alarm_in_the_log_the_metrics_and_the_status() {
    let mut cluster = Cluster::formatted(2);
    log(&cluster, 0, &[(SET, Some(3))]);
    log(&cluster, 1, &[(Command::Count, Some(3))]);
    cluster.serve_all();
    for (index, node) in cluster.nodes.iter().enumerate() {
        let peer = format!("differs from that of replica {}", 2 - index);
        cluster.wait_for_log(index, &peer);
        wait_until("the metric", || {
            http_get(node.metrics, "/metrics")
                .is_ok_and(|(_, page)| page.contains("seedfast_alarm{name=\"state_differs\"} 1"))
        });
        for form in ["JSON", "STATUS"] {
            assert_contains(
                &ask(node.clients, &["SEEDFAST", form]).expect("it runs"),
                &["state_differs", &peer],
            );
        }
    }
}
