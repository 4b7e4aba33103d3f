//! `serve --election-timeout`.

use crate::common::{Cluster, command, wait_until};
use std::time::{Duration, Instant};

#[test]
fn a_timeout_that_does_not_fit_the_lease_is_refused() {
    for (flags, sentence) in [
        ("299ms", "at least 300ms"),
        ("1000years", "at most 10s"),
        ("500", "with its unit"),
        ("1s --clock-drift 500", "lengthen the leases"),
    ] {
        command(&format!("serve --data absent --election-timeout {flags}"), &[]).ended(2).with(sentence);
    }
}

#[test]
fn followers_wait_for_the_timeout_before_they_replace_a_leader() {
    let mut cluster = Cluster::formatted(3);
    cluster.more = vec!["--election-timeout".into(), "3s".into()];
    cluster.serve_all();
    let leader = cluster.leader();
    let began = Instant::now();
    assert_eq!(cluster.anywhere(&["SET", "key", "1"]), "+OK");
    cluster.kill(leader);
    assert_eq!(cluster.anywhere(&["GET", "key"]), "1");
    assert!(began.elapsed() >= Duration::from_secs(3));
}

#[test]
fn commands_wait_for_an_election_and_for_the_end_of_a_transfer() {
    let mut cluster = Cluster::formatted(3);
    cluster.more = vec!["--election-timeout".into(), "4s".into()];
    cluster.serve_all();
    let server = format!("127.0.0.1:{}", cluster.nodes[0].clients);
    wait_until("the start", || command("status --server {}", &[&server]).code == 0);
    command("upgrade --server {}", &[&server]).ended(0);

    let follower = (cluster.leader() + 1) % 3;
    cluster.kill(follower);
    let id = (follower + 1).to_string();
    cluster.tool(&["leader", "move", "--to", &id]).ended(1).with("did not take over");
    cluster.tool(&["member", "remove", &id]).ended(0);
}
