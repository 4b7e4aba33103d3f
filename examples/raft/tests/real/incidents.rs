//! Restores, reverted machines and empty disks, after which a cluster would otherwise lose acknowledged writes.

mod clients;

use crate::nodes::{RealNodes, free_address};
use crate::{PATIENCE, RAFT, connect, repeat_until};
use raft::Raft;
use raft::StoreRequest::{Get, HandOver, Put};
use raft::StoreResponse::{Done, Value, Written};
use seedfast::prelude::NodeId;
use seedfast::{CallError, Client};
use seedfast_node::launcher::{POLL_INTERVAL, poll, run_to_success};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const ALL: [u8; 3] = [0, 1, 2];
const REVERTED: &str = "node 1 takes no part, because its directory has gone back in time";

/// Three nodes, all of which are ready and have seen each other.
struct Site {
    directory: TempDir,
    nodes: RealNodes,
}

impl Site {
    fn new() -> Self {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let nodes = RealNodes::with_sizes(RAFT, directory.path(), &["1MiB"; 3]);
        let site = Site { directory, nodes };
        site.await_connected();
        site
    }

    /// Returns a site without running nodes, whose directories are restored from the folder `backup` of this one. It has
    /// new addresses except for the nodes in `reused`.
    fn restore(&self, flags: &str, reused: &[u8]) -> Site {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let mut nodes = RealNodes::unformatted(RAFT, directory.path(), 3);
        nodes.addresses.extend(reused.iter().map(|node| (*node, self.nodes.addresses[node].clone())));
        nodes.cluster = nodes.list(&ALL);
        for node in ALL {
            let backup = self.directory.path().join(format!("backup/node-{node}"));
            let mut restore = nodes.command(&format!("restore {flags} --cluster {} --from", nodes.cluster));
            run_to_success(restore.arg(backup)).unwrap();
        }
        Site { directory, nodes }
    }

    fn shell(&self, line: &str) {
        run_to_success(Command::new("sh").args(["-ec", line]).current_dir(&self.directory)).unwrap();
    }

    fn start(&mut self, nodes: &[u8]) {
        nodes.iter().for_each(|node| self.nodes.start(*node));
    }

    fn status(&self) -> String {
        let output =
            self.nodes.command(&format!("status --cluster {}", self.nodes.cluster)).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn await_status(&self, holds: impl Fn(&str) -> bool) {
        assert!(
            poll(PATIENCE, POLL_INTERVAL, || holds(&self.status()).then_some(())).is_some(),
            "{}",
            self.status()
        );
    }

    #[track_caller]
    fn await_connected(&self) {
        self.await_status(|status| {
            status.contains("3 of 3 members are ready") && !status.contains("not connected")
        });
    }

    /// Waits until `witness` has stored that it has seen the present start of `node`.
    fn await_seen(&self, witness: u8, node: u8) {
        let history = |node| {
            std::fs::read_to_string(self.directory.path().join(format!("raft-data/node-{node}/history")))
        };
        let own = history(node).unwrap();
        let start =
            own.split('\0').next().unwrap().lines().rfind(|line| line.starts_with("start: ")).unwrap();
        let has_seen = || history(witness).ok()?.find(start.trim_start_matches("start:"));
        poll(PATIENCE, POLL_INTERVAL, has_seen).expect("a stored mark");
    }

    fn put(&self, key: u64, value: u64) {
        repeat_until(&mut connect(&self.nodes), Put(key, value), Written);
    }

    /// Takes a cold backup, and leaves the nodes stopped.
    fn back_up(&mut self) {
        self.nodes.kill(&ALL);
        self.shell("cp -a raft-data backup");
    }

    #[track_caller]
    fn expect(&self, line: &str, code: i32, part: &str) {
        let output = self.nodes.command(line).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.code() == Some(code) && text.contains(part), "{text}");
    }
}

/// Checks that a read gets no response, until the error has this cause. Returns the client.
#[track_caller]
fn assert_refused(client: Client<Raft>, cause: &str) -> Client<Raft> {
    let mut client = client.with_timeout(Duration::from_secs(1));
    let has_cause = || match client.call(&Get(1)) {
        Ok(response) => panic!("it was served: {response:?}"),
        Err(CallError::NotExecuted(why) | CallError::InDoubt(why)) => why.find(cause),
        Err(other) => panic!("{other}"),
    };
    poll(PATIENCE, POLL_INTERVAL, has_cause).expect(cause);
    client.with_timeout(PATIENCE)
}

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
    site.start(&ALL);
    site.await_connected();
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
    let restored = restore_with_late_node(&site);
    [0, 1]
        .into_iter()
        .for_each(|node| restored.nodes.prints(node, "node 2 is refused, because its backup is newer"));
    restored.await_status(|status| status.contains("not ready: the cluster forms once"));
    assert_eq!(connect(&restored.nodes).call(&Get(1)), Ok(Value(Some(5))));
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
    let restored = restore_with_late_node(&site);
    restored.nodes.prints(0, "node 2 is refused, because its backup is newer");
    restored.await_seen(2, 1);
    restored.await_status(|status| status.contains("votes only after it has met [0]"));
    assert_eq!(connect(&restored.nodes).call(&Get(1)), Ok(Value(Some(5))));
}

#[test]
fn two_founders_with_empty_disks_wait_for_the_third_which_ends_them() {
    let mut site = Site::new();
    site.put(1, 5);
    site.nodes.kill(&ALL);
    site.shell("rm -r raft-data/node-1 raft-data/node-2");
    for node in [1, 2] {
        site.expect(
            &format!("format --id {node} --size 1MiB --cluster {}", site.nodes.cluster),
            0,
            "of cluster",
        );
    }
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
