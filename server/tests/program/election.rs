//! `serve --election-timeout`.

use crate::common::{Cluster, command};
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
