//! A memory-mapped journal: without persistent memory it is made durable with `msync`, and the log reports that.

use crate::common::Cluster;

#[test]
fn a_mapped_journal_reports_how_it_is_written_and_survives_a_killed_process() {
    let mut cluster = Cluster::formatted_with(1, &["--nvm"]);
    cluster.serve(0);
    assert_eq!(cluster.ask(&["SET", "key", "value"]), "OK");
    let log = cluster.wait_for_log(0, "the journal is written by stores");
    let mapped = log.contains("msync") == log.contains("does not lie on persistent memory");
    assert!(mapped, "`msync` must be reported if and only if there is no persistent memory: {log}");
    cluster.restart(0);
    assert_eq!(cluster.ask(&["GET", "key"]), "value");
}
