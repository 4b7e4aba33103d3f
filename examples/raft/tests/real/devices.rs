//! Full devices, `grow`, the data of release 0.1.5, and the requests that the leader declines.

use crate::nodes::RealNodes;
use crate::{RAFT, WRITERS, connect, repeat_until};
use raft::DeclineReason::{LastMember, NotAMember, Unreachable, WouldLoseQuorum};
use raft::StoreRequest::{AddNode, Get, HandOver, Put, RemoveNode, Snapshot};
use raft::StoreResponse::{Declined, Done, Full, Value, Written};
use seedfast::prelude::NodeId;
use seedfast_node::launcher::run_to_success;
use std::process::Command;

/// Numbers from here on have the longest encoding.
const LARGE: u64 = 1 << 63;

/// Writes new keys until they are refused, and returns the accepted ones.
fn fill(nodes: &RealNodes) -> Vec<u64> {
    let write = |first| {
        let mut client = connect(nodes);
        let is_accepted =
            |key: &u64| (0..5).find_map(|_| client.call(&Put(*key, LARGE)).ok()) == Some(Written);
        (LARGE + first..).step_by(WRITERS as usize).take_while(is_accepted).collect::<Vec<_>>()
    };
    std::thread::scope(|scope| {
        let writers: Vec<_> = (0..WRITERS).map(|first| scope.spawn(move || write(first))).collect();
        writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect()
    })
}

#[test]
fn the_smallest_device_limits_the_keys_of_all_nodes_until_it_grows() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut nodes = RealNodes::with_sizes(RAFT, directory.path(), &["4MiB", "2MiB", "1MiB --nvm"]);
    let mut client = connect(&nodes);
    repeat_until(&mut client, HandOver(NodeId(2)), Done);
    repeat_until(&mut client, HandOver(NodeId(0)), Done);
    let keys = fill(&nodes);
    assert!((9000..10_000).contains(&keys.len()), "{}", keys.len());

    nodes.kill(&[0, 1, 2]);
    (0..3).for_each(|node| nodes.start(node));
    for node in 0..3 {
        repeat_until(&mut client, HandOver(NodeId(node)), Done);
        assert_eq!(client.call(&Snapshot), Ok(Done));
        repeat_until(&mut client, Put(1, 1), Full);
        repeat_until(&mut client, Put(keys[0], 1), Written);
        assert_eq!(client.call(&Get(keys[keys.len() - 1])), Ok(Value(Some(LARGE))));
    }

    let refusal = nodes.command("grow --id 2 --size 2MiB").output().unwrap();
    assert!(String::from_utf8_lossy(&refusal.stderr).contains("stop the node first"), "{refusal:?}");
    nodes.kill(&[2]);
    repeat_until(&mut client, RemoveNode(NodeId(1)), Declined(WouldLoseQuorum));
    repeat_until(&mut client, Put(1, 1), Full);
    run_to_success(&mut nodes.command("grow --id 2 --size 2MiB")).unwrap();
    nodes.start(2);
    repeat_until(&mut client, Put(1, 1), Written);
    repeat_until(&mut client, HandOver(NodeId(2)), Done);
    assert_eq!(client.call(&Get(keys[0])), Ok(Value(Some(1))));
    nodes.kill(&[0, 1, 2]);
}

/// Release 0.1.5 acknowledged 13,052 keys on this node of 1 MiB, and then halted at a checkpoint.
#[test]
fn grow_rescues_a_node_that_halted_under_0_1_5() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    run_to_success(
        Command::new("tar").args(["-xzf", "tests/fixtures/halted-0.1.5.tar.gz", "-C"]).arg(directory.path()),
    )
    .unwrap();
    let mut nodes = RealNodes::unformatted(RAFT, directory.path(), 1);

    // A limit on the size of files stands for a full file system.
    let limited = "trap '' XFSZ; ulimit -f 3000; exec \"$0\" grow --id 0 --size 4MiB";
    let refusal = Command::new("sh").args(["-c", limited, RAFT]).current_dir(&directory).output().unwrap();
    assert!(String::from_utf8_lossy(&refusal.stderr).contains("not enough room"), "{refusal:?}");
    assert_eq!(std::fs::read_dir(directory.path().join("raft-data/node-0")).unwrap().count(), 3);

    // The second time, the checkpoint has parts.
    for size in ["2MiB", "4MiB"] {
        run_to_success(&mut nodes.command(&format!("grow --id 0 --size {size}"))).unwrap();
        nodes.start(0);
        let mut client = connect(&nodes);
        for key in (0..12_500).step_by(50).chain(12_500..13_052) {
            assert_eq!(client.call(&Get(LARGE + key)), Ok(Value(Some(LARGE))));
        }
        repeat_until(&mut client, Put(1, 1), Written);
        assert_eq!(client.call(&Snapshot), Ok(Done));
        nodes.kill(&[0]);
    }
}

#[test]
fn a_senseless_request_is_declined_and_a_fulfilled_one_is_done() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let nodes = RealNodes::with_sizes(RAFT, directory.path(), &["1MiB"]);
    let (mut client, member, other) = (connect(&nodes), NodeId(0), NodeId(9));
    for (request, response) in [
        (AddNode(member), Done),
        (HandOver(member), Done),
        (RemoveNode(other), Done),
        (RemoveNode(member), Declined(LastMember)),
        (HandOver(other), Declined(NotAMember(other))),
        (AddNode(other), Declined(Unreachable(other))),
    ] {
        assert_eq!(client.call(&request), Ok(response), "{request:?}");
    }
}
