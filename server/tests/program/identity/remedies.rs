//! Forks, late founders and lost directories. Each remedy that a message advises is followed, and the cluster then has to
//! [keep its writes](assert_writes_survive). `examples/raft/tests/real/remedies.rs` lists the remedies.

use super::{assert_writes_survive, copy, formed, readmit, restore, save, set, wait_for_exclusion};
use crate::common::{Cluster, assert_contains, get, wait_until};
use std::fs;

const OUTVOTED: &str = "node 3 takes no part, because the cluster has forked";
const LATE: &str = "as in `serve --absent 2`";

fn kill_all(cluster: &mut Cluster) {
    (0..3).for_each(|index| cluster.kill(index));
}

fn copy_aside(cluster: &Cluster, index: usize, name: &str) {
    copy(&cluster.nodes[index].data, &cluster.directory.path(&format!("{name}-{index}")));
}

fn put_back(cluster: &Cluster, index: usize, name: &str) {
    cluster.erase(index);
    copy(&cluster.directory.path(&format!("{name}-{index}")), &cluster.nodes[index].data);
}

fn wait_for_history(cluster: &Cluster, index: usize, part: &str) {
    let history = format!("{}/history", cluster.nodes[index].data);
    wait_until(part, || fs::read_to_string(&history).is_ok_and(|text| text.contains(part)));
}

fn serve_without(cluster: &mut Cluster, index: usize, absent: &str) {
    cluster.more = vec!["--absent".into(), absent.into()];
    cluster.serve(index);
    cluster.more.clear();
}

/// Replaces a stopped replica by replica 4, at its addresses and in a new directory.
fn replace(cluster: &mut Cluster, index: usize) {
    let former = std::mem::replace(&mut cluster.nodes[index].id, 4).to_string();
    cluster.erase(index);
    let node = &cluster.nodes[index];
    cluster.succeed(&["member", "replace", &former, &node.entry(), "--data", &node.data]);
    cluster.list.clear();
    cluster.serve(index);
}

/// Returns a stopped cluster whose copies `old` lack the last start, in which `color` became `blue`.
fn after_lost_start() -> Cluster {
    let mut cluster = formed(&[]);
    kill_all(&mut cluster);
    (0..3).for_each(|index| copy_aside(&cluster, index, "old"));
    cluster.serve_all();
    cluster.wait_for_peers();
    set(&cluster, "color", "blue");
    for index in 0..3 {
        assert_eq!(cluster.terminate(index), Some(0));
        copy_aside(&cluster, index, "latest");
    }
    cluster
}

/// Returns a cluster whose first two replicas have gone back in time and have served, and refuse the third.
fn with_refused_witness() -> Cluster {
    let mut cluster = after_lost_start();
    for index in 0..2 {
        put_back(&cluster, index, "old");
        cluster.serve(index);
    }
    set(&cluster, "color", "red");
    cluster.serve(2);
    cluster.wait_for_readyz(2, "503", OUTVOTED);
    for (index, line) in [(0, "fork: 3"), (1, "fork: 3"), (2, "fork: 1"), (2, "fork: 2")] {
        wait_for_history(&cluster, index, line);
    }
    cluster
}

#[test]
fn a_majority_that_has_served_refuses_the_witness_also_after_restarts_and_replaces_it() {
    let mut cluster = with_refused_witness();
    kill_all(&mut cluster);
    for index in 0..2 {
        cluster.serve(index);
        cluster.wait_for_log(index, "refuse the nodes [3]");
    }
    let conflicts = |cluster: &Cluster| get(cluster.nodes[0].metrics, "/metrics").expect("it runs").1;
    assert_contains(&conflicts(&cluster), &["\nseedfast_identity_conflicts 1"]);
    cluster.serve(2);
    cluster.wait_for_readyz(2, "503", "replace the replica with `member replace`");
    assert_eq!(cluster.anywhere(&["GET", "color"]), "red");
    cluster.kill(2);
    replace(&mut cluster, 2);
    wait_until("the end of the alarm", || conflicts(&cluster).contains("\nseedfast_identity_conflicts 0"));
    assert_writes_survive(&mut cluster, [0, 1, 2]);
}

#[test]
fn a_forked_cluster_is_restored_from_either_side_and_never_from_both() {
    let mut cluster = with_refused_witness();
    (0..3).for_each(|index| assert_eq!(cluster.terminate(index), Some(0)));
    let backups = [0, 1, 2].map(|index| save(&cluster, index));
    for (backups, flags, color) in [(&backups[..], "", "red"), (&backups[2..], "--accept-loss", "blue")] {
        let mut restored = Cluster::unformatted(3);
        for index in 0..3 {
            restore(&restored, index, backups, &format!("--found {color} --supersede {flags}")).ended(0);
        }
        restored.serve_all();
        assert_eq!(restored.anywhere(&["GET", "color"]), color);
        assert_writes_survive(&mut restored, [0, 1, 2]);
    }
}

#[test]
fn a_restore_refuses_the_backup_of_a_witness_that_has_never_returned() {
    let mut cluster = after_lost_start();
    for index in 0..2 {
        put_back(&cluster, index, "old");
        cluster.serve(index);
    }
    set(&cluster, "color", "red");
    (0..2).for_each(|index| assert_eq!(cluster.terminate(index), Some(0)));
    let backups = [0, 1, 2].map(|index| save(&cluster, index));
    let mut restored = Cluster::unformatted(3);
    let flags = "--found again --supersede";
    restore(&restored, 0, &backups, flags).ended(1).with("replicas 1 and 3 have different histories");
    (0..3).for_each(|index| _ = restore(&restored, index, &backups[..2], flags).ended(0));
    restored.serve_all();
    assert_eq!(restored.anywhere(&["GET", "color"]), "red");
    assert_writes_survive(&mut restored, [0, 1, 2]);
}

/// Returns a stopped cluster whose first two replicas have been excluded, after they had a leader but no client.
fn with_excluded_majority() -> Cluster {
    let mut cluster = after_lost_start();
    for index in 0..2 {
        put_back(&cluster, index, "old");
        cluster.serve(index);
    }
    (0..2).for_each(|index| cluster.wait_for_readyz(index, "200", "ready"));
    cluster.serve(2);
    (0..2).for_each(|index| wait_for_exclusion(&cluster, index, "has gone back in time"));
    (0..3).for_each(|index| assert_eq!(cluster.terminate(index), Some(0)));
    cluster
}

#[test]
fn until_a_request_the_witness_wins_and_the_latest_directories_are_put_back() {
    let mut cluster = with_excluded_majority();
    (0..2).for_each(|index| put_back(&cluster, index, "latest"));
    cluster.serve_all();
    assert_eq!(cluster.anywhere(&["GET", "color"]), "blue");
    assert_writes_survive(&mut cluster, [2, 0, 1]);
}

#[test]
fn a_witness_stays_out_of_a_readmitted_majority_and_is_replaced() {
    let mut cluster = with_excluded_majority();
    for index in 0..2 {
        readmit(&cluster, index, "--accept-loss").ended(0).with("with the majority in which it has run");
        cluster.serve(index);
    }
    (0..2).for_each(|index| cluster.wait_for_readyz(index, "200", "ready"));
    cluster.serve(2);
    cluster.wait_for_readyz(2, "503", OUTVOTED);
    cluster.kill(2);
    replace(&mut cluster, 2);
    assert_writes_survive(&mut cluster, [0, 1, 2]);
}

#[test]
fn readmitted_replicas_join_their_witness_one_at_a_time_and_lose_nothing() {
    let mut cluster = after_lost_start();
    cluster.serve(2);
    // They never run together, so they decide nothing.
    for index in 0..2 {
        put_back(&cluster, index, "old");
        cluster.serve(index);
        wait_for_exclusion(&cluster, index, "has gone back in time");
        assert_eq!(cluster.terminate(index), Some(0));
        readmit(&cluster, index, "--accept-loss").ended(0).with("takes part again");
    }
    cluster.serve(0);
    cluster.wait_for_readyz(0, "200", "ready");
    cluster.serve(1);
    cluster.wait_for_readyz(1, "503", "once the nodes [1, 3] have completed a request");
    assert_eq!(cluster.anywhere(&["GET", "color"]), "blue");
    assert_writes_survive(&mut cluster, [2, 0, 1]);
}

#[test]
fn a_run_from_the_volume_of_an_abandoned_history_stops_none_of_the_others() {
    let mut cluster = after_lost_start();
    (0..3).for_each(|index| put_back(&cluster, index, "old"));
    cluster.serve_all();
    cluster.wait_for_peers();
    assert_eq!(cluster.terminate(2), Some(0));
    copy_aside(&cluster, 2, "right");
    put_back(&cluster, 2, "latest");
    cluster.serve(2);
    cluster.wait_for_readyz(2, "503", "put the right one back");
    set(&cluster, "color", "red");
    cluster.kill(2);
    put_back(&cluster, 2, "right");
    cluster.serve(2);
    assert_writes_survive(&mut cluster, [0, 1, 2]);
}

#[test]
fn a_replica_that_has_gone_back_in_time_or_was_formatted_again_is_replaced() {
    let mut cluster = after_lost_start();
    cluster.erase(2);
    cluster.format(2, "16MiB", &[]);
    cluster.serve_all();
    assert_eq!(cluster.exit_code(2), Some(2));
    assert_contains(&cluster.log(2), &["restore the original directory"]);
    put_back(&cluster, 2, "latest");
    cluster.serve(2);
    assert_writes_survive(&mut cluster, [0, 1, 2]);

    cluster.serve(1);
    cluster.kill(2);
    put_back(&cluster, 2, "old");
    cluster.serve(2);
    wait_for_exclusion(&cluster, 2, "replace the replica with `member replace` in a new directory");
    cluster.kill(2);
    replace(&mut cluster, 2);
    assert_writes_survive(&mut cluster, [0, 1, 2]);
}

/// Returns a cluster that has formed without its third replica. That has come while the second is down, and waits.
fn with_late_founder() -> Cluster {
    let mut cluster = Cluster::formatted(3);
    (0..2).for_each(|index| cluster.serve(index));
    cluster.wait_for_readyz(0, "503", "as in `serve --absent 3`");
    for index in 0..2 {
        cluster.kill(index);
        serve_without(&mut cluster, index, "3");
    }
    set(&cluster, "color", "blue");
    cluster.kill(1);
    cluster.serve(2);
    cluster.wait_for_readyz(2, "503", LATE);
    cluster
}

#[test]
fn a_late_founder_votes_once_it_has_met_all_that_were_present() {
    let mut cluster = with_late_founder();
    cluster.restart(2);
    cluster.wait_for_readyz(2, "503", LATE);
    cluster.serve(1);
    assert_writes_survive(&mut cluster, [1, 0, 2]);
}

#[test]
fn a_lost_founder_is_named_to_a_late_one() {
    let mut cluster = with_late_founder();
    cluster.kill(2);
    serve_without(&mut cluster, 2, "2");
    assert_eq!(cluster.anywhere(&["GET", "color"]), "blue");
    replace(&mut cluster, 1);
    assert_writes_survive(&mut cluster, [1, 0, 2]);
}

#[test]
fn founders_that_have_not_formed_are_all_formatted_again_or_replace_the_one_that_was() {
    for formats_all in [true, false] {
        let mut cluster = Cluster::formatted(3);
        [0, 2].into_iter().for_each(|index| cluster.serve(index));
        wait_for_history(&cluster, 0, " 3=");
        cluster.kill(2);
        cluster.erase(2);
        cluster.format(2, "16MiB", &[]);
        cluster.serve(2);
        assert_eq!(cluster.exit_code(2), Some(2));
        assert_contains(
            &cluster.log(2),
            &["create all of their directories again", "with `serve --absent 3`"],
        );
        [0, 2].into_iter().for_each(|index| cluster.kill(index));
        if formats_all {
            (0..3).for_each(|index| cluster.erase(index));
            cluster.format_all("16MiB", &[]).expect("they can be formatted");
            cluster.serve_all();
        } else {
            (0..2).for_each(|index| serve_without(&mut cluster, index, "3"));
            replace(&mut cluster, 2);
        }
        assert_writes_survive(&mut cluster, [0, 1, 2]);
    }
}
