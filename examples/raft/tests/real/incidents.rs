//! Restores, reverted machines and empty disks, after which a cluster would otherwise lose acknowledged writes.

mod clients;

use crate::nodes::free_address;
use crate::site::{ALL, REVERTED, Site, assert_refused};
use crate::{PATIENCE, connect, repeat_until};
use raft::StoreRequest::{Get, HandOver, Put};
use raft::StoreResponse::{Done, Value, Written};
use seedfast::prelude::NodeId;
use seedfast_node::launcher::{POLL_INTERVAL, poll, run_to_success};

#[test]
fn a_rehearsal_at_a_former_address_gets_neither_the_nodes_nor_the_clients() {
    let mut site = Site::new();
    site.back_up();
    site.start(&ALL);
    let mut client = connect(&site.nodes);
    repeat_until(&mut client, Put(1, 5), Written);
    site.nodes.kill(&[2]);
    let mut rehearsal = site.restore("--found drill --separate", &[2]);
    rehearsal.start(&ALL);
    assert_eq!(connect(&rehearsal.nodes).call(&Get(1)), Ok(Value(None)));
    site.nodes.prints(0, "another installation");

    site.nodes.kill(&[0, 1]);
    let mut client = assert_refused(client, "another installation");
    site.start(&[0, 1]);
    assert_eq!(client.call(&Get(1)), Ok(Value(Some(5))));
    drop(rehearsal);
    site.start(&[2]);
    site.assert_writes_survive(ALL);
}

#[test]
fn stale_nodes_serve_no_more_until_they_are_readmitted() {
    let mut site = Site::new();
    site.put(1, 5);
    site.back_up();
    let mut restored = site.restore("--found fire --supersede", &[0]);
    restored.start(&ALL);
    restored.put(1, 6);
    for node in [1, 2] {
        site.start(&[node]);
        site.nodes.prints(node, "serves no more, because its cluster has been restored as `fire`");
        site.shell(&format!(
            "until grep -qa 'excluded: superseded' raft-data/node-{node}/history; do sleep 0.01; done"
        ));
    }
    assert_eq!(connect(&site.nodes).call(&Get(1)), Ok(Value(Some(6))));
    site.expect("readmit --data raft-data/node-1", 2, "stop its node first");

    restored.nodes.kill(&ALL);
    site.nodes.kill(&[1, 2]);
    site.start(&[1, 2]);
    assert_refused(connect(&site.nodes), "has been restored as `fire`");
    site.nodes.kill(&[1, 2]);
    site.shell("cmp backup/node-1/journal raft-data/node-1/journal");
    for node in [1, 2] {
        site.expect(&format!("readmit --data raft-data/node-{node}"), 0, "serves again");
    }
    site.start(&[1, 2]);
    assert_eq!(connect(&site.nodes).call(&Get(1)), Ok(Value(Some(5))));
    site.start(&[0]);
    site.assert_writes_survive(ALL);
}

#[test]
fn a_client_follows_neither_of_two_rivals_and_a_restore_can_name_both() {
    let mut site = Site::new();
    let mut running = connect(&site.nodes);
    repeat_until(&mut running, Put(1, 5), Written);
    site.back_up();
    let mut first = site.restore("--found first --supersede", &[1]);
    let mut second = site.restore("--found second --supersede", &[2]);
    for (rival, value) in [(&mut first, 6), (&mut second, 7)] {
        rival.start(&ALL);
        rival.put(1, value);
    }
    let mut running = assert_refused(running, "neither replaces the other");
    assert_refused(connect(&site.nodes), "neither replaces the other");
    site.await_status(|status| status.contains("two generations of the cluster are running"));

    let mut third = site.restore("--found third --supersede --also-supersede first,second", &[0]);
    third.start(&ALL);
    third.await_connected();
    assert_eq!(running.call(&Get(1)), Ok(Value(Some(5))));
    third.assert_writes_survive(ALL);
}

#[test]
fn a_directory_from_before_a_start_takes_no_part_however_often_it_restarts() {
    let mut site = Site::new();
    site.nodes.kill(&[1]);
    site.shell("cp -a raft-data/node-1 snapshot");
    site.start(&[1]);
    site.await_connected();
    site.await_seen(2, 1);
    site.nodes.kill(&[2]);
    site.put(1, 5);
    site.nodes.kill(&[0, 1]);
    site.shell("mv raft-data/node-1 latest; mv snapshot raft-data/node-1");
    for _ in 0..3 {
        site.shell(": > 1.log");
        site.start(&[1]);
        site.nodes.prints(1, "listening");
        site.nodes.kill(&[1]);
    }

    site.start(&[1, 2]);
    [1, 2].into_iter().for_each(|node| site.nodes.prints(node, REVERTED));
    site.await_status(|status| status.contains(&format!("not ready: {REVERTED}")));
    assert_refused(connect(&site.nodes), "gone back in time");
    site.nodes.kill(&[1]);
    site.shell("rm -r raft-data/node-1; mv latest raft-data/node-1");
    site.start(&[1]);
    assert_eq!(connect(&site.nodes).call(&Get(1)), Ok(Value(Some(5))));
    site.start(&[0]);
    site.assert_writes_survive([0, 2, 1]);
}

#[test]
fn a_snapshot_within_one_start_takes_no_part_also_after_grow_until_the_loss_is_accepted() {
    let mut site = Site::new();
    repeat_until(&mut connect(&site.nodes), HandOver(NodeId(1)), Done);
    site.nodes.signal(1, "STOP");
    site.shell("cp -a raft-data/node-1 snapshot");
    site.nodes.signal(1, "CONT");
    // Without node 2, each write needs node 1.
    site.nodes.kill(&[2]);
    (1..=20).for_each(|value| site.put(1, value));
    site.nodes.kill(&[1]);
    site.shell("rm -r raft-data/node-1; mv snapshot raft-data/node-1");
    site.expect("grow --id 1 --size 2MiB", 0, "has a device of 2");
    site.start(&[1]);
    site.nodes.prints(0, REVERTED);
    site.shell("until grep -qa 'excluded: reverted' raft-data/node-1/history; do sleep 0.01; done");

    site.nodes.kill(&[0, 1]);
    site.expect(
        "restore --from raft-data/node-1 --found x --supersede --data new",
        2,
        "has gone back in time",
    );
    site.expect("readmit --data raft-data/node-1", 2, "add --accept-loss");
    site.expect("readmit --data raft-data/node-1 --accept-loss", 0, "takes part again");
    site.start(&[0, 2]);
    site.assert_value(1, Some(20));
    site.start(&[1]);
    site.await_connected();
    site.assert_writes_survive([0, 2, 1]);
}

#[test]
fn kills_growth_a_move_and_a_cold_backup_raise_no_alarm() {
    let mut site = Site::new();
    for (value, node) in (1..).zip(ALL) {
        site.put(1, value);
        site.nodes.kill(&[node]);
        site.expect(&format!("grow --id {node} --size 2MiB"), 0, "has a device of 2");
        site.start(&[node]);
        site.await_connected();
    }
    site.back_up();
    site.shell("rm -r raft-data; mv backup raft-data");
    site.nodes.addresses.insert(2, free_address());
    site.nodes.cluster = site.nodes.list(&ALL);
    site.start(&ALL);
    site.await_connected();
    assert_eq!(connect(&site.nodes).call(&Get(1)), Ok(Value(Some(3))));
}

#[test]
fn backups_of_different_times_never_form() {
    let mut site = Site::new();
    site.shell("mkdir backup");
    for node in ALL {
        site.nodes.kill(&[node]);
        site.shell(&format!("cp -a raft-data/node-{node} backup"));
        site.start(&[node]);
        site.await_connected();
        site.await_seen((node + 1) % 3, node);
    }
    let mut restored = site.restore("--found mixed --supersede", &[]);
    restored.start(&ALL);
    restored.nodes.prints(0, "node 0 takes no part, because its backup is older");
    assert_refused(connect(&restored.nodes), "its backup is older");

    site.shell("rm -r backup");
    site.back_up();
    let mut again = site.restore("--found again --supersede", &[]);
    again.start(&ALL);
    again.assert_writes_survive(ALL);
}

/// Restores nodes 0 and 1 from the backup and writes to them, then starts node 2 from its newer directory.
fn restore_with_late_node(site: &Site) -> Site {
    let mut restored = site.restore("--found fire --supersede", &[]);
    restored.shell("rm -r raft-data");
    for (node, backup, flags) in [(0, "backup", " --absent 2"), (1, "backup", ""), (2, "raft-data", "")] {
        let line =
            format!("restore --found fire --supersede{flags} --cluster {} --from", restored.nodes.cluster);
        let backup = site.directory.path().join(format!("{backup}/node-{node}"));
        run_to_success(restored.nodes.command(&line).arg(backup)).unwrap();
    }
    restored.start(&[0, 1]);
    restored.put(1, 5);
    restored.start(&[2]);
    restored
}

#[test]
fn a_late_node_with_a_newer_backup_stays_out_of_a_restore_that_serves() {
    let mut site = Site::new();
    site.back_up();
    site.start(&ALL);
    site.await_connected();
    site.await_seen(2, 0);
    site.await_seen(2, 1);
    site.nodes.kill(&ALL);
    let mut restored = restore_with_late_node(&site);
    [0, 1]
        .into_iter()
        .for_each(|node| restored.nodes.prints(node, "node 2 is refused, because its backup is newer"));
    restored.await_status(|status| status.contains("not ready: the cluster forms once"));
    assert_eq!(connect(&restored.nodes).call(&Get(1)), Ok(Value(Some(5))));

    restored.nodes.kill(&[2]);
    restored.shell("rm -r raft-data/node-2");
    let restore = format!("restore --found fire --supersede --cluster {} --from", restored.nodes.cluster);
    run_to_success(restored.nodes.command(&restore).arg(site.directory.path().join("backup/node-2")))
        .unwrap();
    restored.start(&[2]);
    restored.assert_writes_survive(ALL);
}

/// Node 1 has nothing against the backup of node 2, because it had ended before the first backup.
#[test]
fn a_late_node_with_a_newer_backup_does_not_form_through_the_one_peer_that_accepts_it() {
    let mut site = Site::new();
    site.back_up();
    site.start(&[0, 2]);
    site.put(3, 4);
    site.await_seen(2, 0);
    site.nodes.kill(&[0, 2]);
    let mut restored = restore_with_late_node(&site);
    restored.nodes.prints(0, "node 2 is refused, because its backup is newer");
    restored.await_seen(2, 1);
    restored.await_status(|status| status.contains("votes only after it has met [0]"));
    assert_eq!(connect(&restored.nodes).call(&Get(1)), Ok(Value(Some(5))));
    restored.nodes.kill(&[2]);
    restored.replace(2);
    restored.assert_writes_survive([0, 1, 3]);
}

#[test]
fn two_founders_with_empty_disks_wait_for_the_third_which_ends_them() {
    let mut site = Site::new();
    site.put(1, 5);
    site.nodes.kill(&ALL);
    site.format(&[1, 2], "");
    site.start(&[1, 2]);
    assert_refused(connect(&site.nodes), "forms once all of its founders have met");
    site.start(&[0]);
    let is_ended =
        || [1, 2].into_iter().find(|node| site.nodes.output(*node).contains("this node was formatted again"));
    poll(PATIENCE, POLL_INTERVAL, is_ended).expect("an objection");
}

#[test]
fn a_restore_refuses_what_is_unclear_and_prints_the_age() {
    let mut site = Site::new();
    site.back_up();
    let one = format!(
        "restore --from-one backup/node-0 --id 0 --cluster 0={} --data new --found x",
        free_address()
    );
    site.expect(&one, 2, "add --supersede to replace the cluster that was backed up");
    site.expect(&format!("{one} --separate --supersede"), 2, "cannot be used with");
    site.expect(&format!("{one} --supersede"), 2, "add --accept-loss");
    site.expect(&format!("{one} --supersede --accept-loss --also-supersede x"), 2, "give --found a new name");
    site.expect(
        "restore --from backup/node-0 --data new --found x --supersede --absent 1,2",
        2,
        "add --accept-loss",
    );
    site.shell("cp -a raft-data/node-1 backup/node-1");
    site.expect(
        "restore --from backup/node-1 --data new --found x --supersede",
        2,
        "move backup/node-1/node-1 out",
    );
    assert!(!site.directory.path().join("new").exists());
    // The time is stored in the backup, because a copy may not keep that of its files.
    site.shell("touch -t 200101010000 backup/node-0/*");
    site.expect(&format!("{one} --supersede --accept-loss"), 0, "s ago)");
    let output = site.nodes.command(&format!("{one} --supersede --accept-loss")).output().unwrap();
    assert!(!String::from_utf8_lossy(&output.stdout).contains("2001-"));
}
