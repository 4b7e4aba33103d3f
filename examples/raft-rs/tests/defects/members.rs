//! The defects in changes of the members.

use crate::group::{Group, change};
use raft::eraftpb::ConfChangeType::{AddLearnerNode, RemoveNode};
use raft::eraftpb::{ConfChangeSingle, ConfChangeTransition, ConfChangeV2};
use raft::{Config, StateRole};

#[test]
fn defect_05_a_demoted_leader_serves_a_stale_read() {
    let mut group = Group::led(2, Config::default());
    group[1].propose_conf_change(vec![], change(AddLearnerNode, 1)).unwrap();
    group.settle(1, &[1, 2]);
    // Node 1 is cut off. Node 2, the only voter, is elected and acknowledges a write.
    group.elect(2, &[2]);
    group.propose(2, "a");
    group[1].read_index(b"read".to_vec());
    assert!(group[1].ready().read_states()[0].index < group.last_applied(2).index);
}

#[test]
#[should_panic(expected = "called `Option::unwrap()` on a `None` value")]
fn defect_06_a_removed_leader_panics() {
    let mut group = Group::led(2, Config::default());
    group[1].propose_conf_change(vec![], change(RemoveNode, 1)).unwrap();
    group[1].propose(vec![], b"a".to_vec()).unwrap();
    let appends = group.work(1);
    // The first acknowledgement commits the removal, and the second one "a".
    for acknowledgement in group.deliver(appends) {
        group[1].step(acknowledgement).unwrap();
        group.work(1);
    }
}

#[test]
fn defect_07_a_removed_leader_stalls_the_group() {
    let mut group = Group::led(3, Config::default());
    group[1].propose_conf_change(vec![], change(RemoveNode, 1)).unwrap();
    group.settle(1, &[1, 2, 3]);
    for _ in 0..1_000 {
        for id in 1..=3 {
            group[id].tick();
            group.settle(id, &[1, 2, 3]);
        }
        assert_eq!([1, 2, 3].map(|id| group[id].raft.state == StateRole::Leader), [true, false, false]);
        assert_eq!(group[1].propose(vec![], b"a".to_vec()), Err(raft::Error::ProposalDropped));
    }
}

#[test]
#[should_panic(expected = "config is already joint")]
fn defect_10_a_committed_change_cannot_be_applied() {
    let mut group = Group::led(1, Config::default());
    let empty = ConfChangeV2 { transition: ConfChangeTransition::Explicit, ..Default::default() };
    let mut enter = empty.clone();
    enter.changes.push(ConfChangeSingle { change_type: AddLearnerNode, node_id: 2, ..Default::default() });
    group[1].propose_conf_change(vec![], enter).unwrap();
    group.work(1);
    assert_eq!(group[1].raft.prs().conf().to_conf_state().voters_outgoing, [1]);
    group[1].propose_conf_change(vec![], empty).unwrap();
    group.work(1);
}
