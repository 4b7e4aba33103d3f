//! Replicas whose states are outvoted, disputed or damaged.

use super::meaning::log;
use crate::common::{Cluster, Temporary, ask, assert_contains, command, get, until, wait_until};
use seedfast_kv::Command;
use seedfast_testkit::fixtures::Fixture;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;

/// Starts replicas whose logs give the key `owner` these values.
fn with_owners(owners: &[&str]) -> Cluster {
    let mut cluster = Cluster::formatted(owners.len() as u8);
    for (index, owner) in owners.iter().enumerate() {
        log(&cluster, index, &[(Command::set(b"owner", owner.as_bytes()), Some(3))]);
    }
    cluster.serve_all();
    cluster
}

fn operate(cluster: &Cluster, index: usize, words: &[&str]) -> String {
    until("a reply", || ask(cluster.nodes[index].clients, &[&["SEEDFAST"], words].concat()).ok())
}

/// Waits for the repair of a replica, makes it the leader, and returns its value of `owner`.
fn repaired_owner(cluster: &Cluster, index: usize) -> String {
    cluster.wait_for_log(index, "repaired from a peer");
    until("a read", || {
        cluster.succeed(&["leader", "move", "--to", &(index + 1).to_string()]);
        ask(cluster.nodes[index].clients, &["GET", "owner"]).ok().filter(|reply| !reply.starts_with('-'))
    })
}

/// Flags of the stored standing, in its first byte.
const DISPUTED: u8 = 0x08;
const DISCARDED: u8 = 0x20;

/// Waits until both copies of the metadata have a flag.
fn wait_for_flag(data: &str, flag: u8) {
    let journal = File::open(format!("{data}/journal")).expect("it was formatted");
    let (mut second, mut flags) = ([0; 4], [0]);
    journal.read_exact_at(&mut second, 76).expect("it has metadata");
    let at = u64::from(u32::from_le_bytes(second)) + 193;
    wait_until("the stored standing", || {
        journal.read_exact_at(&mut flags, at).is_ok() && flags[0] & flag != 0
    });
}

#[test]
fn backups_from_both_sides_of_a_dispute_are_not_merged() {
    let mut cluster = with_owners(&["wrong", "right"]);
    cluster.nodes.iter().for_each(|node| wait_for_flag(&node.data, DISPUTED));
    let [wrong, right] = [0, 1].map(|index| {
        cluster.kill(index);
        let file = cluster.directory.path(&format!("backup{index}"));
        command("backup {} --to {}", &[&cluster.nodes[index].data, &file]).ended(0).with("in a dispute");
        file
    });
    let (new, flags) =
        (cluster.directory.path("new"), "--data {} --found again --id 1 --cluster 1=127.0.0.1:1");
    command(&format!("restore {{}} {{}} {flags}"), &[&wrong, &right, &new]).ended(1).with("backup alone");
    command(&format!("restore {{}} {flags}"), &[&right, &new]).ended(0);
}

/// I51.
#[test]
fn an_outvoted_replica_fetches_the_state_of_the_majority_and_still_reports_it() {
    let cluster = with_owners(&["minority", "majority", "majority"]);
    assert_eq!(repaired_owner(&cluster, 0), "majority");
    assert_contains(
        &operate(&cluster, 0, &["JSON"]),
        &["state_differs", "differed from that of the majority"],
    );
    assert!([1, 2].iter().all(|index| !cluster.log(*index).contains("quarantined")));
}

#[test]
fn an_operator_ends_a_dispute_and_the_quarantine_outlasts_a_restart() {
    let mut cluster = with_owners(&["wrong", "right"]);
    cluster.wait_for_log(0, "SEEDFAST ADOPT");
    cluster.kill(1);
    for (id, reply) in
        [("x", "wrong arguments"), ("9", "no such voter"), ("1", "name another"), ("2", "is quarantined")]
    {
        assert_contains(&operate(&cluster, 0, &["ADOPT", id]), &[reply]);
    }
    let data = cluster.nodes[0].data.clone();
    wait_for_flag(&data, DISCARDED);
    cluster.kill(0);
    command("backup {} --to {}", &[&data, &cluster.directory.path("backup")]).ended(1).with("is quarantined");
    cluster.serve(0);
    wait_until("the reason", || {
        get(cluster.nodes[0].metrics, "/readyz")
            .is_ok_and(|(status, why)| status.contains("503") && why.contains("is quarantined"))
    });
    assert_contains(&operate(&cluster, 0, &["SNAPSHOT"]), &["-ERR", "is quarantined"]);
    cluster.serve(1);
    assert_eq!(repaired_owner(&cluster, 0), "right");
}

/// The value whose first digit is damaged.
const BALANCE: &str = "1000 units in the account";

/// Writes [`BALANCE`], flips a bit of it in the memory of the leader, and returns that replica.
fn damage_leader(cluster: &Cluster) -> usize {
    // Only the store has both parts in one place.
    let (front, back) = BALANCE.split_at(10);
    wait_until("the value", || {
        cluster.ask(&["SET", "owner", front]);
        cluster.ask(&["APPEND", "owner", back]) == BALANCE.len().to_string()
    });
    let leader = cluster.leader();
    let process = format!("/proc/{}", cluster.nodes[leader].child.as_ref().expect("it runs").id());
    let memory =
        File::options().read(true).write(true).open(format!("{process}/mem")).expect("it is a child");
    let maps = fs::read_to_string(format!("{process}/maps")).expect("it runs");
    for (low, high) in maps.lines().filter_map(|line| line.split_once(" rw-p")?.0.split_once('-')) {
        let [low, high] = [low, high].map(|address| u64::from_str_radix(address, 16).expect("an address"));
        let mut bytes = vec![0; (high - low).min(128 << 20) as usize];
        let length = memory.read_at(&mut bytes, low).unwrap_or(0);
        for at in (0..length).step_by(8).filter(|at| bytes[*at..].starts_with(BALANCE.as_bytes())) {
            memory.write_all_at(b"9", low + at as u64).expect("it is writable");
        }
    }
    leader
}

/// I52.
#[test]
fn a_snapshot_finds_damaged_memory_which_is_repaired_from_a_peer() {
    let cluster = Cluster::start(3);
    let damaged = damage_leader(&cluster);
    operate(&cluster, damaged, &["SNAPSHOT"]);
    assert_eq!(repaired_owner(&cluster, damaged), BALANCE);
    assert_contains(&operate(&cluster, damaged, &["JSON"]), &["state_damaged", "damaged in memory"]);
}

#[test]
fn a_single_replica_stops_at_damaged_memory_and_its_restart_repairs_it() {
    let mut cluster = Cluster::start(1);
    damage_leader(&cluster);
    // It may stop before it replies.
    let _ = ask(cluster.nodes[0].clients, &["SEEDFAST", "SNAPSHOT"]);
    assert_eq!(cluster.exit_code(0), Some(3));
    cluster.wait_for_log(0, "damaged in memory");
    cluster.serve(0);
    assert_eq!(cluster.ask(&["GET", "owner"]), BALANCE);
}

/// `outvoted` has version 1 of the standing. `flipped` is from a build that did not check its snapshots.
#[test]
fn stored_quarantines_and_snapshots_of_damaged_memory_are_named_and_not_backed_up() {
    for (name, cause) in
        [("outvoted", "differed from that of the majority"), ("flipped", "snapshot was damaged")]
    {
        let directory = Temporary::new();
        let data = directory.path(name);
        Fixture::at(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/directories"))
            .part(name)
            .unpack(data.as_ref());
        command("verify {}", &[&data]).ended(1).with(cause);
        command("backup {} --to {}", &[&data, &directory.path("backup")]).ended(1).with(cause);
    }
}
