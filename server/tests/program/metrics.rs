//! A replica exports the metrics that every node has.

use crate::common::{Cluster, get, until, wait_until};
use std::collections::BTreeSet;

fn page(cluster: &Cluster, index: usize) -> String {
    until("the metrics", || get(cluster.nodes[index].metrics, "/metrics").ok()).1
}

#[track_caller]
fn wait_for_sample(cluster: &Cluster, index: usize, sample: &str) {
    wait_until(sample, || page(cluster, index).contains(&format!("\nseedfast_{sample}\n")));
}

#[test]
fn a_crash_shows_in_the_metrics_of_the_replica_and_of_its_peers() {
    let mut cluster = Cluster::start(3);
    cluster.wait_until_ready();
    for incarnation in 1..=2 {
        wait_for_sample(&cluster, 2, &format!("incarnation {incarnation}"));
        wait_for_sample(&cluster, 0, "member_connected{peer=\"3\"} 1");
        cluster.kill(2);
        wait_for_sample(&cluster, 0, "member_connected{peer=\"3\"} 0");
        cluster.serve(2);
    }
    for sample in ["incarnation 3", "ready 1", "members 3", "peers_connected 2", "recording 0"] {
        wait_for_sample(&cluster, 2, sample);
    }
    let page = page(&cluster, 2);
    assert!(!page.contains("\nseedfast_longest_turn_seconds 0\n"), "{page}");
    // Prometheus refuses a page that declares a metric twice.
    let mut names = BTreeSet::new();
    for declaration in page.lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
        assert!(names.insert(declaration.split(' ').next()), "{declaration}");
    }
}

#[test]
fn the_end_of_a_recording_shows_in_the_metrics() {
    let mut cluster = Cluster::formatted(1);
    let recordings = cluster.directory.path("recordings");
    cluster.more = vec!["--record".into(), recordings, "--record-limit=1MiB".into()];
    cluster.serve(0);
    wait_for_sample(&cluster, 0, "recording 1");
    let value = "v".repeat(200_000);
    (0..10).for_each(|_| assert_eq!(cluster.ask(&["SET", "key", &value]), "OK"));
    wait_for_sample(&cluster, 0, "recording_ended 1");
}
