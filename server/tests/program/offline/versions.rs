//! Two logs of the same requests at a full store (`server/tests/directories/`). A build of version 3 wrote one, with a
//! clock that was a hundred years ahead. The other has version 4.

use super::releases::{found, unpack};
use crate::common::{Cluster, command, wait_until};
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
