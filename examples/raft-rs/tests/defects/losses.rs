//! The defects that lose an acknowledged entry.

use crate::group::{Group, change, only, start};
use raft::Config;
use raft::eraftpb::ConfChangeType::RemoveNode;
use raft::eraftpb::MessageType::{MsgAppend, MsgHeartbeat, MsgSnapshot};
use raft::storage::MemStorage;

#[test]
fn defect_01_batch_append_loses_an_entry() {
    let mut group = Group::led(3, Config { batch_append: true, ..Config::default() });
    // "a" is late on its way to node 2. Node 3 acknowledges it, and node 2 rejects the new commit index.
    let late = group.propose(1, "a");
    let acknowledgement = group.deliver(only(&late, 3, MsgAppend));
    let commit = group.deliver(acknowledgement);
    let rejection = group.deliver(only(&commit, 2, MsgAppend));
    group[1].ping();
    let heartbeats = group.work(1);
    let heartbeat_response = group.deliver(only(&heartbeats, 2, MsgHeartbeat));

    // The leader receives both before its next ready, and batches "a" into an append that follows "a".
    for message in heartbeat_response.into_iter().chain(rejection) {
        group[1].step(message).unwrap();
    }
    let batched = only(&group.work(1), 2, MsgAppend).remove(0);
    assert_eq!(batched.index, batched.entries[0].index);
    group.deliver(only(&late, 2, MsgAppend));
    let one_too_many = group.deliver([batched]);
    group.deliver(one_too_many);

    // The leader commits "b" although none of its messages is delivered.
    group.propose(1, "b");
    group.assert_lost_with_node_1("b");
}

#[test]
fn defect_02_a_second_snapshot_request_loses_an_entry() {
    let mut group = Group::led(3, Config::default());
    let sent = ["a", "b", "c"].map(|data| group.propose(1, data)).concat();
    let (to_2, to_3) = (only(&sent, 2, MsgAppend), only(&sent, 3, MsgAppend));
    let round_trip = |group: &mut Group, message: &raft::eraftpb::Message| {
        let responses = group.deliver([message.clone()]);
        group.deliver(responses)
    };
    round_trip(&mut group, &to_3[0]);

    // Node 2 requests a snapshot and installs one up to "a".
    group[2].request_snapshot().unwrap();
    let request = group.work(2);
    let snapshot = only(&group.deliver(request), 2, MsgSnapshot).remove(0);
    round_trip(&mut group, &snapshot);
    // The leader still counts the request as open, and sends another snapshot, up to "b". It is late.
    round_trip(&mut group, &to_3[1]);
    let late = only(&round_trip(&mut group, &to_2[1]), 2, MsgSnapshot).remove(0);
    // Nodes 1 and 2 commit "c".
    round_trip(&mut group, &to_2[2]);

    // Node 2 requests a snapshot again, takes the late one for the response, and discards "c".
    group[2].request_snapshot().unwrap();
    group.work(2);
    group.deliver([late]);
    group.assert_lost_with_node_1("c");
}

#[test]
fn defect_03_a_lost_commit_index_loses_an_entry() {
    let mut group = Group::led(3, Config::default());
    for id in [3, 2] {
        group[1].propose_conf_change(vec![], change(RemoveNode, id)).unwrap();
        group.settle(1, &[1, 2, 3]);
    }
    group.propose(1, "a");

    // Node 2 restarts with all its entries and the last `HardState` that had to be synced.
    let storage = MemStorage::new_with_conf_state((vec![1, 2, 3], vec![]));
    storage.wl().append(&group[2].raft.raft_log.all_entries()).unwrap();
    storage.wl().set_hardstate(group.synced[1].clone());
    group[2] = start(Config::new(2), storage);
    group.assert_lost_with_node_1("a");
}
