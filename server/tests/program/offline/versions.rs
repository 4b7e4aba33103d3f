//! The stored directories in `server/tests/directories/`. Two have logs of the same requests at a full store. A build of
//! version 3 wrote one, with a clock that was a hundred years ahead. The other has version 4.

use super::releases::{found, unpack};
use crate::common::{Cluster, command, free_ports, new_node, wait_until};
use seedfast_testkit::fixtures::Fixture;

fn stored(name: &str) -> Cluster {
    unpack(&Fixture::at(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/directories")).part(name))
}

/// I38, I49.
#[test]
fn a_transfer_at_a_full_store_keeps_the_meaning_of_its_version() {
    for (name, values) in [("version-3", "70\n(nil)\nmine\na"), ("version-4", "100\n(nil)\n(nil)\nd")] {
        let mut cluster = stored(name);
        cluster.serve_all();
        assert_eq!(cluster.ask(&["MGET", "alice", "account-of-bob", "lock", "compared"]), values);
    }
}

#[test]
fn a_restore_sets_back_a_time_that_has_run_ahead_only_on_request() {
    let old = stored("version-3");
    let backups = [old.directory.path("saved")];
    command("backup {} --to {}", &[&old.nodes[0].data, &backups[0]]).ended(0);
    // To `restore`, this is the same as a right time on a machine whose clock is behind.
    found(&backups, "").wait_for_log(0, "time_ahead");

    let new = found(&backups, "--rewind-time");
    assert_eq!(new.ask(&["GET", "alice"]), "70");
    let left: u64 = new.ask(&["TTL", "session"]).parse().expect("the key exists");
    assert!((80_000..=86_400).contains(&left), "{left}");
    assert_eq!(new.ask(&["PEXPIRE", "session", "1"]), "1");
    wait_until("the expiry", || new.ask(&["GET", "session"]) == "(nil)");
    assert!(!new.ask(&["SEEDFAST", "JSON"]).contains("time_ahead"));
}

/// Each directory has a snapshot with a deadline of each kind, and a third key in the stamped batches after it.
#[test]
fn a_stored_relative_deadline_keeps_its_time_and_an_absolute_one_its_date() {
    const YEAR_2100: u64 = 4_102_444_800;
    for name in ["version-5", "version-5-legacy"] {
        let mut cluster = stored(name);
        let backups = [cluster.directory.path("saved")];
        command("backup {} --to {}", &[&cluster.nodes[0].data, &backups[0]]).ended(0);
        cluster.serve_all();
        for cluster in [cluster, found(&backups, "")] {
            let left = |key| cluster.ask(&["TTL", key]).parse::<u64>().expect("the key exists");
            assert!(["relative", "logged"].iter().all(|key| (80_000..86_400).contains(&left(key))));
            let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
            assert!((now + left("absolute")).abs_diff(YEAR_2100) < 3_600);
        }
    }
}

/// These replicas have version 2 of the standing. The third had larger sectors, and so a smaller area.
#[test]
fn the_stored_area_of_an_absent_member_is_kept() {
    const EPOCH_FIELD: std::ops::Range<usize> = 192..196;
    let mut cluster = stored("small-area");
    let (_absent, address) = new_node(2, &free_ports(4), &cluster.directory);
    cluster.more.extend(["--peer".into(), address]);
    cluster.serve_all();
    assert_eq!(cluster.ask(&["SET", "a", "new", "GET"]), "kept");
    for node in &cluster.nodes {
        let journal = std::fs::read(format!("{}/journal", node.data)).unwrap();
        assert_eq!(journal[EPOCH_FIELD], 0xbfa2_c200_u32.to_le_bytes());
    }
}
