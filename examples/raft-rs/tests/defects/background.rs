//! The defects with writes in the background (`advance_append_async`).

use crate::group::{Group, change, start};
use raft::Config;
use raft::eraftpb::ConfChangeType::RemoveNode;
use raft::eraftpb::{Message, MessageType};
use raft::storage::MemStorage;

#[test]
fn defect_04_a_term_is_led_twice() {
    let mut group = Group::new(1, 1, Config::default());
    group[1].campaign().unwrap();
    for data in [None, Some("a")] {
        if let Some(data) = data {
            group[1].propose(vec![], data.into()).unwrap();
        }
        // The messages may be sent at once, and the write never completes.
        let mut ready = group[1].ready();
        let messages = ready.take_messages();
        group[1].store().wl().append(ready.entries()).unwrap();
        group[1].advance_append_async(ready);
        for response in group.deliver(messages) {
            group[1].step(response).unwrap();
        }
    }

    // The voter loses its power, and with it the term.
    group[1] = start(Config::new(1), MemStorage::new_with_conf_state((vec![1], vec![2])));
    group.elect(1, &[1]);
    group.propose(1, "b");
    group[1].ping();
    group.settle(1, &[1, 2]);
    let (voter, learner) = (group.last_applied(1), group.last_applied(2));
    assert_eq!((voter.index, voter.term), (learner.index, learner.term));
    assert_eq!([voter.data, learner.data], ["b", "a"]);
}

#[test]
#[should_panic(expected = "unexpected error getting unapplied entries")]
fn defect_08_a_slow_write_of_a_snapshot_panics() {
    let mut group = Group::new(3, 0, Config::default());
    let mut message =
        Message { msg_type: MessageType::MsgSnapshot, from: 1, to: 2, term: 2, ..Default::default() };
    let metadata = message.mut_snapshot().mut_metadata();
    (metadata.index, metadata.term) = (5, 1);
    metadata.mut_conf_state().set_voters(vec![1, 2, 3]);
    group[2].step(message).unwrap();
    let ready = group[2].ready();
    group[2].store().wl().apply_snapshot(ready.snapshot().clone()).unwrap();
    group[2].store().wl().set_hardstate(ready.hs().unwrap().clone());
    group[2].advance_append_async(ready);
    (0..40).for_each(|_| _ = group[2].tick());
}

#[test]
#[should_panic(expected = "left: 3\n right: 2")]
fn defect_09_a_slow_write_of_entries_panics() {
    let mut group = Group::led(2, Config::default());
    group[1].propose_conf_change(vec![], change(RemoveNode, 1)).unwrap();
    let removal = group.work(1);
    let late = group.propose(1, "a");
    for response in group.deliver(removal) {
        group[1].step(response).unwrap();
    }
    // Node 2 receives "a" and the commit index of the removal. It is the last voter while it writes "a".
    let commit = group[1].ready().take_messages();
    for message in late.into_iter().chain(commit) {
        group[2].step(message).unwrap();
    }
    let mut ready = group[2].ready();
    group[2].store().wl().append(ready.entries()).unwrap();
    group.apply(2, ready.take_committed_entries());
    group[2].advance_append_async(ready);
    group[2].advance_apply();
    (0..40).for_each(|_| _ = group[2].tick());
}
