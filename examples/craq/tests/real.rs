//! The program `craq`: three members and three managers as real processes on loopback.

#[expect(dead_code, reason = "the tests of Raft use the rest")]
#[path = "../../raft/tests/real/nodes.rs"]
mod nodes;

use nodes::RealNodes;

fn call(nodes: &RealNodes, words: &str) -> String {
    let line = format!("call --timeout 60s --cluster {} {words}", nodes.cluster);
    let output = nodes.command(&line).output().unwrap();
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned()
}

/// A write may end in doubt on a busy machine. With one client, repeating it is harmless.
fn put(nodes: &RealNodes, value: &str) {
    assert!((0..5).any(|_| call(nodes, &format!(r#"Write("colour","{value}")"#)) == "Written"));
}

#[track_caller]
fn assert_everywhere(nodes: &RealNodes, value: &str) {
    for member in 0..3 {
        assert_eq!(
            call(nodes, &format!(r#"--id {member} Read("colour")"#)),
            format!("Value(Some({value:?}))")
        );
    }
}

#[test]
fn writes_survive_killed_nodes() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut nodes = RealNodes::new(env!("CARGO_BIN_EXE_craq"), directory.path(), 6);
    put(&nodes, "red");
    assert_everywhere(&nodes, "red");

    // The chain continues without its head and one manager, and the former head catches up.
    nodes.kill(&[0, 3]);
    put(&nodes, "green");
    assert!(call(&nodes, "Status").contains("Offline"));
    nodes.start(0);
    assert_everywhere(&nodes, "green");

    nodes.kill(&[0, 1, 2, 4, 5]);
    (0..6).for_each(|node| nodes.start(node));
    assert_everywhere(&nodes, "green");
}

#[test]
fn the_cluster_that_release_0_1_5_has_stored_has_its_keys_and_takes_writes() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let nodes = RealNodes::stored(env!("CARGO_BIN_EXE_craq"), directory.path(), "0.1.5", "craq");
    assert_everywhere(&nodes, "red");
    assert_eq!(call(&nodes, r#"Read("shape")"#), r#"Value(Some("round"))"#);
    put(&nodes, "green");
    assert_everywhere(&nodes, "green");
}
