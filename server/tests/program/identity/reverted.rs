//! Data directories that have gone back in time, and accidents that must not look like that.

use super::{assert_writes_survive, copy, formed, readmit, restore, save, set, wait_for_exclusion};
use crate::common::{Cluster, ask, command, contents, signal, wait_until};
use std::fs;

const REVERTED: &str = "has gone back in time";

/// Copies the directory of a replica, and returns the copy.
fn snapshot(cluster: &Cluster, index: usize) -> String {
    let snapshot = cluster.directory.path(&format!("{index}.snapshot"));
    copy(&cluster.nodes[index].data, &snapshot);
    snapshot
}

fn revert(cluster: &Cluster, index: usize, snapshot: &str) {
    cluster.erase(index);
    copy(snapshot, &cluster.nodes[index].data);
}

/// Sets keys in all groups.
fn set_many(cluster: &Cluster, count: usize, value: &str) {
    (0..count).for_each(|number| set(cluster, &format!("key{number}"), value));
}

#[test]
fn a_directory_from_before_a_start_takes_no_part_until_its_loss_is_accepted() {
    let mut cluster = formed(&[]);
    cluster.kill(2);
    let old = snapshot(&cluster, 2);
    cluster.serve(2);
    // The write needs the vote of the third replica, so the first one has seen its start.
    cluster.kill(1);
    set(&cluster, "color", "blue");
    cluster.kill(2);
    revert(&cluster, 2, &old);
    for _ in 0..2 {
        cluster.serve(2);
        wait_for_exclusion(&cluster, 2, REVERTED);
        assert_eq!(cluster.terminate(2), Some(0));
    }
    cluster.wait_for_log(0, REVERTED);
    cluster.serve(1);
    assert_eq!(cluster.anywhere(&["GET", "color"]), "blue");

    let before = contents(cluster.nodes[2].data.as_ref());
    readmit(&cluster, 2, "").ended(2).with("--accept-loss");
    assert!(contents(cluster.nodes[2].data.as_ref()) == before);
    readmit(&cluster, 2, "--accept-loss").ended(0);
    cluster.serve(2);
    cluster.succeed(&["leader", "move", "--to", "3"]);
    assert_eq!(cluster.anywhere(&["GET", "color"]), "blue");
    cluster.restart(2);
    assert_writes_survive(&mut cluster, [0, 1, 2]);
}

/// Reverts the third replica to a moment within its only start. Only the first one has seen more, and all are stopped.
fn reverted_within_a_start(groups: &str) -> Cluster {
    let mut cluster = formed(&["--groups", groups]);
    cluster.kill(1);
    let third = cluster.nodes[2].child.as_ref().expect("it runs");
    signal(third, "STOP");
    let old = snapshot(&cluster, 2);
    signal(third, "CONT");
    set_many(&cluster, 10, "lost");
    cluster.kill(2);
    assert_eq!(cluster.terminate(0), Some(0));
    revert(&cluster, 2, &old);
    cluster
}

#[test]
fn a_snapshot_from_within_a_start_is_detected_however_much_it_restarts_and_writes() {
    for groups in ["1", "3"] {
        let mut cluster = reverted_within_a_start(groups);
        (1..3).for_each(|index| cluster.serve(index));
        for _ in 0..2 {
            set_many(&cluster, 30, "later");
            cluster.restart(2);
        }
        cluster.serve(0);
        cluster.wait_for_readyz(0, "503", "have gone on with another history of node 3");
        assert_eq!(cluster.anywhere(&["GET", "key0"]), "later");
    }
}

#[test]
fn the_backup_of_a_reverted_directory_counts_towards_no_majority() {
    let mut cluster = reverted_within_a_start("1");
    [0, 2].into_iter().for_each(|index| cluster.serve(index));
    wait_for_exclusion(&cluster, 2, REVERTED);
    cluster.kill(0);
    assert_eq!(cluster.terminate(2), Some(0));
    let backups = [0, 1, 2].map(|index| save(&cluster, index));
    let new = Cluster::unformatted(1);
    restore(&new, 0, &backups[1..], "--found again --supersede")
        .ended(2)
        .with("only 1 of 3 replicas, apart from those that were superseded or had gone back in time");
    restore(&new, 0, &backups, "--found again --supersede").ended(0).with("2 of 3 replicas: every write");
}

#[test]
fn readmit_refuses_what_is_not_an_excluded_directory() {
    let mut cluster = Cluster::formatted(1);
    let data = cluster.nodes[0].data.clone();
    let before = contents(data.as_ref());
    readmit(&cluster, 0, "--accept-loss").ended(2).with("is not excluded");
    assert!(contents(data.as_ref()) == before);
    command("readmit", &[]).ended(2).with("--data");
    command("readmit --data {}", &[&cluster.directory.path("nowhere")]).ended(2).with("nowhere");
    cluster.serve(0);
    cluster.leader();
    readmit(&cluster, 0, "").ended(2).with("stop its node first");
    assert_eq!(cluster.terminate(0), Some(0));
    fs::write(format!("{data}/history"), vec![b'x'; 256 << 10]).expect("it can be written");
    readmit(&cluster, 0, "").ended(2).with("history is damaged");
    command("serve --data {}", &[&data]).ended(2).with("history is damaged");
    command("backup {} --to {}", &[&data, &cluster.directory.path("backup")])
        .ended(0)
        .with("lacks the generation");
}

#[test]
fn crashes_and_a_cold_backup_of_all_replicas_raise_no_alarm() {
    let mut cluster = formed(&["--groups", "2"]);
    for index in 0..3 {
        set_many(&cluster, 5, "saved");
        cluster.restart(index);
    }
    cluster.wait_until_ready();
    (0..3).for_each(|index| cluster.kill(index));
    let snapshots = [0, 1, 2].map(|index| snapshot(&cluster, index));
    cluster.serve_all();
    set_many(&cluster, 5, "later");
    cluster.wait_until_ready();
    (0..3).for_each(|index| cluster.kill(index));
    (0..3).for_each(|index| revert(&cluster, index, &snapshots[index]));
    cluster.serve_all();
    cluster.wait_for_peers();
    cluster.wait_until_ready();
    assert_eq!(cluster.anywhere(&["GET", "key4"]), "saved");
}

#[test]
fn a_repaired_journal_raises_no_alarm() {
    const VALUE: &[u8] = b"a value to find";
    let mut cluster = formed(&[]);
    // The write needs the vote of the third replica.
    cluster.kill(1);
    set(&cluster, "color", str::from_utf8(VALUE).expect("it is text"));
    cluster.serve(1);
    let journal = format!("{}/journal", cluster.nodes[2].data);
    for damaged in ["log", "first metadata", "second metadata", "mark", "snapshot"] {
        cluster.wait_for_peers();
        cluster.wait_until_ready();
        if damaged == "snapshot" {
            ask(cluster.nodes[2].clients, &["SEEDFAST", "SNAPSHOT"]).expect("it runs");
        }
        assert_eq!(cluster.terminate(2), Some(0));
        let intact = fs::read(&journal).expect("it is there");
        let copy = u32::from_le_bytes(intact[76..80].try_into().expect("four bytes")) as usize;
        let at = match damaged {
            "first metadata" => 100,
            "second metadata" => copy + 100,
            "mark" => 2 * copy + 41,
            // The snapshots precede the log.
            _ => intact.windows(VALUE.len()).position(|window| window == VALUE).expect("it is stored"),
        };
        let mut bytes = intact.clone();
        bytes[at] ^= 1;
        fs::write(&journal, bytes).expect("it can be written");
        command("verify {}", &[&cluster.nodes[2].data]).ended(1);
        cluster.serve(2);
        // Only the operator can repair a log.
        if damaged == "log" {
            assert_eq!(cluster.exit_code(2), Some(2));
            fs::write(&journal, intact).expect("it can be written");
            cluster.serve(2);
        }
    }
    cluster.wait_until_ready();
    cluster.restart(2);
    cluster.succeed(&["leader", "move", "--to", "3"]);
    assert_eq!(cluster.anywhere(&["GET", "color"]).as_bytes(), VALUE);
}

#[test]
fn replacements_raise_no_alarm_nor_does_the_original_that_returns_after_them() {
    let mut cluster = formed(&[]);
    cluster.kill(2);
    let backup = [save(&cluster, 2)];
    cluster.serve(2);
    set(&cluster, "color", "blue");
    cluster.wait_until_ready();
    cluster.kill(2);
    let original = snapshot(&cluster, 2);
    for is_from_backup in [true, false] {
        cluster.erase(2);
        if is_from_backup {
            restore(&cluster, 2, &backup, "--replace").ended(0);
        } else {
            cluster.format(2, "16MiB", &["--replacement"]);
        }
        cluster.serve(2);
        cluster.wait_for_readyz(2, "503", "never votes");
        wait_until("the state", || cluster.info(2).contains("db0:keys=1"));
        let history = format!("{}/history", cluster.nodes[2].data);
        wait_until("its forming", || std::fs::read_to_string(&history).unwrap().contains("formed: true"));
        cluster.kill(2);
    }
    revert(&cluster, 2, &original);
    cluster.serve(2);
    cluster.wait_until_ready();
}
