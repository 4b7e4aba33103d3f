//! One directory founds the cluster again, with other members.

use crate::nodes::{RealNodes, free_address};
use crate::{RAFT, connect, repeat_until};
use raft::StoreRequest::{AddNode, Get, Put, RemoveNode};
use raft::StoreResponse::{Done, Value, Written};
use seedfast::prelude::NodeId;
use seedfast_node::launcher::run_to_success;
use std::fs;

#[test]
fn a_lone_survivor_founds_a_cluster_with_its_writes_and_with_all_ids_free() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let data = directory.path().join("raft-data");
    let mut nodes = RealNodes::with_sizes(RAFT, directory.path(), &["1MiB"]);
    let mut client = connect(&nodes);
    nodes.join(3, free_address());
    repeat_until(&mut client, AddNode(NodeId(3)), Done);
    repeat_until(&mut client, RemoveNode(NodeId(0)), Done);
    repeat_until(&mut client, Put(1, 5), Written);
    nodes.kill(&[0, 3]);

    // The second round restores a restored cluster, from a node that has joined it.
    for (name, key) in [("first", 1), ("second", 2)] {
        fs::rename(&data, directory.path().join(name)).unwrap();
        nodes.addresses.insert(1, free_address());
        nodes.cluster = nodes.list(&[0, 1]);
        for node in [0, 1] {
            let restore = format!(
                "restore --from-one {name}/node-3 --found {name} --supersede --accept-loss --id {node} --cluster {}",
                nodes.cluster
            );
            run_to_success(&mut nodes.command(&restore)).unwrap();
            nodes.start(node);
        }
        assert_eq!(client.call(&Get(key)), Ok(Value(Some(5))));
        // A restart must not apply the refounding again, and the spare must not see the former members.
        nodes.join(3, free_address());
        repeat_until(&mut client, AddNode(NodeId(3)), Done);
        nodes.kill(&[0, 1]);
        [0, 1].into_iter().for_each(|node| nodes.start(node));
        repeat_until(&mut client, RemoveNode(NodeId(1)), Done);
        repeat_until(&mut client, Put(key + 1, 5), Written);
        nodes.kill(&[0, 1, 3]);
    }
    nodes.replay();
}
