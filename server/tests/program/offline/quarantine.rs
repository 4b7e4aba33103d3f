//! Replicas whose states are outvoted, disputed or damaged.

use super::meaning::log;
use super::releases::found;
use crate::common::{
    Cluster, Temporary, ask, assert_contains, command, free_ports, get, new_node, until, wait_until,
};
use seedfast_kv::Command;
use seedfast_testkit::fixtures::{self, Fixture};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;

/// Starts replicas whose logs give the key `owner` these values.
fn with_owners(owners: &[&str]) -> Cluster {
    let mut cluster = logged(owners);
    cluster.serve_all();
    cluster
}

/// Writes those logs. Their slots have one timestamp, so values of one length pass for a state machine that diverges.
fn logged(owners: &[&str]) -> Cluster {
    let cluster = Cluster::formatted(owners.len() as u8);
    for (index, owner) in owners.iter().enumerate() {
        log(&cluster, index, &[(Command::set(b"owner", owner.as_bytes()), Some(3))]);
    }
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
const OUTVOTED: u8 = 0x10;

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
        command("backup {} --to {}", &[&cluster.nodes[index].data, &file])
            .ended(0)
            .with("in a dispute")
            .with("restore this backup alone");
        file
    });
    let (new, flags) = (
        cluster.directory.path("new"),
        "--data {} --found again --separate --accept-loss --id 1 --cluster 1=127.0.0.1:1",
    );
    command(&format!("restore {{}} {{}} {flags}"), &[&wrong, &right, &new]).ended(1).with("backup alone");
    command(&format!("restore {{}} {flags}"), &[&right, &new]).ended(0);
    command(&format!("restore {{}} {flags}"), &[&wrong, &cluster.directory.path("other")]).ended(0);
}

/// Backs the first replica up with these flags, and returns the value of `owner` in a cluster that is restored from that.
fn saved_owner(cluster: &Cluster, flags: &str) -> String {
    let mut restored = Cluster::unformatted(1);
    let file = restored.directory.path("backup");
    command(&format!("backup {{}} --to {{}}{flags}"), &[&cluster.nodes[0].data, &file]).ended(0);
    command(
        "restore {} --data {} --found again --separate --accept-loss --id 1 --cluster {}",
        &[&file, &restored.nodes[0].data, &restored.list],
    )
    .ended(0);
    restored.serve(0);
    restored.ask(&["GET", "owner"])
}

fn wait_until_unready(cluster: &Cluster, index: usize, reason: &str) {
    wait_for_probe(cluster, index, "/readyz", "503", reason);
}

fn wait_for_probe(cluster: &Cluster, index: usize, path: &str, code: &str, reason: &str) {
    wait_until(reason, || {
        get(cluster.nodes[index].metrics, path)
            .is_ok_and(|(status, why)| status.contains(code) && why.contains(reason))
    });
}

/// Sends `ADOPT` to the first replica until it is accepted. A busy machine can delay the reply of the source.
fn adopt(cluster: &Cluster, words: &[&str]) {
    wait_until("the adoption", || !operate(cluster, 0, &[&["ADOPT"], words].concat()).starts_with('-'));
}

/// I51, I54.
#[test]
fn an_outvoted_replica_fetches_the_state_of_the_majority_and_still_reports_it() {
    let cluster = with_owners(&["minority", "majority", "majority"]);
    assert_eq!(repaired_owner(&cluster, 0), "majority");
    assert_contains(
        &operate(&cluster, 0, &["JSON"]),
        &["state_differs", "differed from that of the majority"],
    );
    assert!([1, 2].iter().all(|index| !cluster.log(*index).contains("quarantined")));
    assert_eq!(saved_owner(&cluster, " --preserved"), "minority");
    assert_contains(&operate(&cluster, 0, &["JSON"]), &["state_preserved"]);
    fs::remove_file(format!("{}/preserved/1-group1.backup", cluster.nodes[0].data))
        .expect("it was preserved");
    wait_until("the end of the alarm", || !operate(&cluster, 0, &["JSON"]).contains("state_preserved"));
}

/// I51.
#[test]
fn replicas_in_a_dispute_serve_no_client_until_the_third_one_decides() {
    let mut cluster = logged(&["minority", "majority", "majority"]);
    for index in [0, 1] {
        cluster.serve(index);
    }
    for index in [0, 1] {
        wait_until_unready(&cluster, index, "serves no data");
    }
    let requests: [&[&str]; 5] =
        [&["GET", "owner"], &["GETDEL", "owner"], &["SCAN", "0"], &["DBSIZE"], &["WATCH", "owner"]];
    for words in requests {
        wait_until("the leader's refusal", || {
            let replies = [0, 1].map(|index| ask(cluster.nodes[index].clients, words).expect("it replies"));
            assert!(replies.iter().all(|reply| reply.starts_with('-')), "{words:?}: {replies:?}");
            replies.iter().any(|reply| reply.starts_with("-BUSY the replicas have different states"))
        });
    }
    cluster.serve(2);
    assert_eq!(repaired_owner(&cluster, 0), "majority");
}

/// I55.
#[test]
fn an_operator_ends_a_dispute_with_a_source_that_replies() {
    let mut cluster = with_owners(&["wrong", "right"]);
    cluster.wait_for_log(0, "SEEDFAST ADOPT");
    cluster.kill(1);
    for (id, reply) in
        [("x", "wrong arguments"), ("9", "no such voter"), ("1", "name another"), ("2", "does not reply")]
    {
        assert_contains(&operate(&cluster, 0, &["ADOPT", id]), &[reply]);
    }
    cluster.serve(1);
    adopt(&cluster, &["2"]);
    assert_eq!(repaired_owner(&cluster, 0), "right");
    assert_eq!(saved_owner(&cluster, " --preserved 1"), "wrong");
}

#[test]
fn logs_that_differ_wait_for_an_operator_and_their_alarm_outlasts_a_restart() {
    let mut cluster = with_owners(&["the only copy", "other", "other"]);
    wait_until_unready(&cluster, 0, "the logs differ");
    wait_for_probe(&cluster, 1, "/stoppable", "503", "replica 1 waits for the state");
    wait_for_probe(&cluster, 1, "/ready", "200", "ready");
    wait_for_probe(&cluster, 1, "/readyz", "200", "ready");
    wait_for_flag(&cluster.nodes[0].data, OUTVOTED);
    cluster.kill(0);
    wait_for_probe(&cluster, 1, "/stoppable", "503", "replica 1 is not connected");
    assert_eq!(saved_owner(&cluster, " --outvoted"), "the only copy");
    cluster.serve(0);
    wait_until_unready(&cluster, 0, "the logs differ");
    assert_contains(&operate(&cluster, 0, &["SNAPSHOT"]), &["-ERR", "is quarantined"]);
    adopt(&cluster, &["2"]);
    assert_eq!(repaired_owner(&cluster, 0), "other");
    (0..3).for_each(|index| wait_for_probe(&cluster, index, "/stoppable", "200", "stoppable"));
    cluster.kill(0);
    cluster.serve(0);
    wait_until("the alarm", || operate(&cluster, 0, &["JSON"]).contains("logs_differ"));
}

#[test]
fn a_repair_waits_if_it_is_manual_or_cannot_preserve_the_state() {
    for (mode, reason) in [("manual", "--repair manual"), ("automatic", "cannot be preserved")] {
        let mut cluster = logged(&["minority", "majority", "majority"]);
        fs::write(format!("{}/preserved", cluster.nodes[0].data), "no folder").expect("it is writable");
        cluster.more = vec!["--repair".into(), mode.into()];
        cluster.serve_all();
        wait_until_unready(&cluster, 0, reason);
        assert_contains(&operate(&cluster, 0, &["ADOPT", "2"]), &["-ERR", "FORCE"]);
        adopt(&cluster, &["2", "FORCE"]);
        assert_eq!(repaired_owner(&cluster, 0), "majority");
    }
}

#[test]
fn a_restore_can_end_before_the_commands_that_overwrote_a_write() {
    let cluster = Cluster::formatted(1);
    log(&cluster, 0, &[(Command::set(b"owner", b"lost"), Some(3)), (Command::Flush, None)]);
    let (file, new) = (cluster.directory.path("backup"), cluster.directory.path("new"));
    command("backup {} --to {}", &[&cluster.nodes[0].data, &file]).ended(0).with(" 0 keys");
    for (rest, code, sentence) in [
        (" --until 3", 2, "from 0 to 2"),
        (" --until 1 --group 2", 2, "no such group"),
        (",2=127.0.0.1:2 --until 1", 2, "one replica"),
        (" --until 1", 0, " 1 keys"),
    ] {
        let restore =
            format!("restore {{}} --data {{}} --found again --separate --id 1 --cluster 1=127.0.0.1:1{rest}");
        command(&restore, &[&file, &new]).ended(code).with(sentence);
    }
}

#[test]
fn a_marker_without_its_backup_gets_one_of_all_groups() {
    let mut cluster = Cluster::formatted_with(1, &["--groups", "2"]);
    cluster.serve(0);
    cluster.ask(&["SET", "owner", "kept"]);
    cluster.kill(0);
    let folder = format!("{}/preserved", cluster.nodes[0].data);
    fs::create_dir(&folder).expect("it is writable");
    for name in ["logs-differ-group2", "unfinished"] {
        fs::write(format!("{folder}/{name}"), "").expect("it is writable");
    }
    cluster.serve(0);
    cluster.wait_for_log(0, "1-group2.backup");
    assert_eq!(saved_owner(&cluster, " --preserved"), "kept");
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
fn stored_quarantines_and_snapshots_of_damaged_memory_are_named_and_only_an_intact_state_is_backed_up() {
    for (name, cause, code) in
        [("outvoted", "differed from that of the majority", 0), ("flipped", "snapshot was damaged", 1)]
    {
        let directory = Temporary::new();
        let data = directory.path(name);
        Fixture::at(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/directories"))
            .part(name)
            .unpack(data.as_ref());
        command("verify {}", &[&data]).ended(1).with(cause);
        command("backup {} --to {}", &[&data, &directory.path("backup")]).ended(1).with(cause);
        command("backup {} --to {} --outvoted", &[&data, &directory.path("backup")]).ended(code).with(cause);
    }
}

/// Replica 0 of the stored cluster is outvoted.
#[test]
fn a_quarantine_of_release_0_1_4_lasts_while_the_majority_serves_and_is_then_repaired() {
    let mut cluster = Cluster::unformatted(0);
    fixtures::extract("0.1.4/quarantined.tar.gz", &cluster.directory.0);
    for id in 0..3 {
        let (node, entry) = new_node(id, &free_ports(4), &cluster.directory);
        fs::rename(cluster.directory.path(&format!("r{id}")), &node.data).expect("the archive has it");
        cluster.nodes.push(node);
        cluster.more.extend(["--peer".into(), entry]);
    }
    command("verify {} --json", &[&cluster.nodes[0].data]).ended(1).with(r#""ready": false"#);
    let backups = [(0, 1), (1, 0), (2, 0)].map(|(index, code)| {
        let file = cluster.directory.path(&format!("{index}.backup"));
        command("backup {} --to {}", &[&cluster.nodes[index].data, &file]).ended(code);
        file
    });
    let keys = found(&backups[1..], "").ask(&["DBSIZE"]);

    // A file in place of this folder prevents the repair.
    let preserved = format!("{}/preserved", cluster.nodes[0].data);
    fs::write(&preserved, "").expect("it is writable");
    cluster.serve_all();
    wait_until_unready(&cluster, 0, "cannot be preserved");
    wait_for_probe(&cluster, 0, "/livez", "200", "");
    (1..3).for_each(|index| cluster.wait_for_readyz(index, "200", "ready"));
    assert_eq!(cluster.ask(&["DBSIZE"]), keys);

    fs::remove_file(&preserved).expect("it was written");
    cluster.restart(0);
    cluster.wait_for_log(0, "repaired from a peer");
    cluster.wait_until_ready();
}
