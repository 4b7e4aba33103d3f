//! Which replicas belong together: a second process of one replica, a second installation with the id of the first, and
//! in the modules the forming of a cluster, restores, directories that have gone back in time, and the remedies.

mod forming;
mod remedies;
mod restores;
mod reverted;

use crate::common::{Cluster, Outcome, ask, assert_contains, command, free_ports, get, new_node, until};
use std::process::Command;

fn copy(from: &str, to: &str) {
    assert!(Command::new("cp").args(["-a", from, to]).status().expect("`cp` runs").success());
}

/// Starts three replicas, and waits until all of them have formed their cluster.
fn formed(flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::formatted_with(3, flags);
    cluster.serve_all();
    cluster.wait_until_ready();
    cluster
}

fn set(cluster: &Cluster, key: &str, value: &str) {
    assert_eq!(cluster.anywhere(&["SET", key, value]), "+OK");
}

/// Checks that writes survive the failure of one of three running replicas. Only the last of them has the writes
/// afterwards, so that should be the one which a remedy has changed.
#[track_caller]
fn assert_writes_survive(cluster: &mut Cluster, [absent, failing, remedied]: [usize; 3]) {
    let keys = || (0..10).map(|number| format!("later{number}"));
    (0..3).for_each(|index| cluster.wait_for_readyz(index, "200", "ready"));
    cluster.kill(absent);
    keys().for_each(|key| set(cluster, &key, &key));
    cluster.kill(failing);
    cluster.serve(absent);
    keys().for_each(|key| assert_eq!(cluster.anywhere(&["GET", &key]), key, "{remedied} has lost a write"));
}

/// Backs up a stopped replica, and returns the file.
fn save(cluster: &Cluster, index: usize) -> String {
    let file = cluster.directory.path(&format!("{index}.backup"));
    until("the backup", || {
        Some(command("backup {} --to {}", &[&cluster.nodes[index].data, &file]))
            .filter(|outcome| !outcome.error.contains("in use"))
    })
    .ended(0);
    file
}

/// Runs `restore` for one replica of `cluster`.
fn restore(cluster: &Cluster, index: usize, backups: &[String], flags: &str) -> Outcome {
    let node = &cluster.nodes[index];
    let files = "{} ".repeat(backups.len());
    let words = format!("restore {files} --data {{}} --id {} --cluster {} {flags}", node.id, cluster.list);
    command(&words, &backups.iter().chain([&node.data]).map(String::as_str).collect::<Vec<_>>())
}

fn readmit(cluster: &Cluster, index: usize, flags: &str) -> Outcome {
    command(&format!("readmit --data {{}} {flags}"), &[&cluster.nodes[index].data])
}

/// Waits until a replica is excluded for this cause, and checks that it presents neither a role nor data.
#[track_caller]
fn wait_for_exclusion(cluster: &Cluster, index: usize, cause: &str) {
    let node = &cluster.nodes[index];
    assert_contains(&cluster.wait_for_log(index, "readmit"), &[cause]);
    cluster.wait_for_readyz(index, "503", cause);
    command("status --server {}", &[&format!("127.0.0.1:{}", node.clients)]).ended(1).with(cause);
    let reply = |words: &[&str]| ask(node.clients, words).expect("it runs");
    for words in [&["GET", "color"][..], &["SET", "color", "stale"], &["SCAN", "0"], &["WAIT", "0", "0"]] {
        assert!(reply(words).starts_with('-'), "{words:?}: {}", reply(words));
    }
    assert!(reply(&["DBSIZE"]).starts_with(['-', '0']));
    assert_contains(&reply(&["SEEDFAST", "SNAPSHOT"]), &["-ERR", cause]);
    assert_contains(&reply(&["SEEDFAST", "STATUS"]), &["role: no leader known", cause]);
    assert_eq!(reply(&["CLUSTER", "SLOTS"]), "");
    let reports = cluster.info(index) + &get(node.metrics, "/metrics").expect("it runs").1;
    assert_contains(&reports, &["role:slave", "\nseedfast_leads 0", "\nseedfast_ready 0"]);
    for stale in ["paxos_leads:", "db0:", "\nseedfast_leads_group", "\nseedfast_keys"] {
        assert!(!reports.contains(stale), "{stale} in {reports}");
    }
}

#[test]
fn the_peers_keep_a_replica_that_has_moved_when_its_former_machine_starts_again() {
    let mut cluster = Cluster::start(3);
    cluster.wait_until_ready();
    cluster.kill(2);
    let (mut moved, entry) = new_node(3, &free_ports(4), &cluster.directory);
    moved.data = cluster.directory.path("moved");
    copy(&cluster.nodes[2].data, &moved.data);
    cluster.nodes.push(moved);
    cluster.more = vec!["--peer".into(), entry.clone()];
    cluster.serve(3);
    cluster.more.clear();
    let (address, _) = entry.split_once('/').unwrap();
    until("the move", || cluster.succeed(&["member", "list"]).find(address));
    cluster.kill(1);
    assert_eq!(cluster.ask(&["SET", "color", "blue"]), "OK");

    cluster.serve(2);
    cluster.wait_for_log(0, "moved) is kept, and process");
    assert_eq!(cluster.ask(&["SET", "color", "red"]), "OK");
}

#[test]
fn an_installation_that_has_formed_is_not_ended_by_a_replica_of_another() {
    let mut cluster = Cluster::start(3);
    cluster.wait_until_ready();
    (0..3).for_each(|index| cluster.kill(index));
    for index in 0..2 {
        cluster.erase(index);
        cluster.format(index, "16MiB", &["--absent", "3"]);
        cluster.serve(index);
    }
    assert_eq!(cluster.ask(&["SET", "color", "blue"]), "OK");
    cluster.wait_until_ready();

    cluster.serve(2);
    for index in 0..2 {
        cluster.wait_for_log(index, "belongs to another installation");
    }
    assert_eq!(cluster.ask(&["GET", "color"]), "blue");
}
