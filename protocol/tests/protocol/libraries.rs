//! Ordered links, nodes without clients, and the randomness of libraries on real processes.

use crate::processes::Site;
use seedfast_node::launcher::signal;

#[test]
fn ordered_links_carry_more_than_the_queue_and_report_a_restart() {
    let site = Site::new();
    let receiver = site.serve_build("ordered", 1, "--log debug --record recordings");
    let sender = site.serve_build("ordered", 0, "--log debug");
    receiver.prints("has a burst of n0");
    drop(sender);
    let _restarted = site.serve_build("ordered", 0, "");
    receiver.prints("link to n0 down");
    receiver.prints("link to n0 up");

    let other = site.serve_build("unordered", 2, "");
    receiver.prints("node 2 lacks `ordered_links`");
    other.prints("has `ordered_links`");
    assert!(!receiver.output().contains("panicked"), "{}", receiver.output());
    // A kill would lose the last 100 ms of the recording.
    signal(&receiver.process, "TERM").unwrap();
    receiver.ends(0, "");
    let replay = site.start_build("ordered", "replay recordings -v --kind log").ends(0, "SAME");
    assert!(replay.contains("INFO protocol_test_node::streamer: connected peer=n0"), "{replay}");
}

#[test]
fn a_protocol_without_clients_runs_locally_and_takes_no_calls() {
    let site = Site::new();
    let cluster = site.start_build("ordered", &format!("local --port {} --size 1MiB --log debug", site.port));
    cluster.prints("has a burst of n2");
    assert!(!cluster.output().contains("send a request"));
    site.start_build("ordered", "call ()").ends(2, "has no clients");
}

#[test]
fn a_real_node_has_real_randomness_and_time() {
    let site = Site::new();
    let now = || std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos();
    let [one, other] = [(); 2].map(|()| {
        let began = now();
        let _node = site.serve_build("gambler", 0, "");
        let response =
            site.start_build("gambler", "call 0 --json --cluster CLUSTER --id 0 --timeout 60s").ends(0, "");
        let (numbers, time): ([u64; 4], u128) = serde_json::from_str(&response).unwrap();
        assert!((began..now()).contains(&time));
        numbers
    });
    assert!(one.iter().all(|number| !other.contains(number)));
}

#[test]
#[cfg(target_os = "linux")]
fn a_recording_that_differs_names_what_the_node_has_used_of_std() {
    let site = Site::new();
    let mut node = site.serve_build("gambler", 0, "--record recordings");
    site.start_build("gambler", "call 0 --cluster CLUSTER --id 0 --timeout 60s").ends(0, "");
    drop(node.process.stdin.take());
    node.ends(0, "");
    let report = site.start_build("gambler", "replay recordings").ends(3, "DIFFERS");
    for part in ["likely cause the node reads `Instant` or `SystemTime` in turn 1", "`HashSet` in turn 1"] {
        assert!(report.contains(part), "{report}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_bundle_that_differs_in_a_new_process_is_not_called_the_same() {
    let site = Site::new();
    let report =
        site.start_build("lazy-maps", "run --seeds 0..100 --rerun 0 --jobs 1").ends(3, "NOT THE SAME");
    assert!(report.contains("the replay of its bundle in a new process"), "{report}");
}
