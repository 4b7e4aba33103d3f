//! Operator commands: each gets one response, and a snapshot is taken on request.

use crate::lab::Lab;
use seedfast_core::SessionId;
use seedfast_core::client::Status;
use seedfast_core::paxos::Slot;

/// Sends an operator's command to node `id` and waits for the response.
fn ask(lab: &mut Lab, id: usize, words: &[u8]) -> Status {
    lab.answers.clear();
    lab.control(id, words);
    lab.until("a response", |lab| !lab.answers.is_empty());
    assert_eq!((lab.answers.len(), lab.answers[0].sequence), (1, 0));
    lab.answers[0].status
}

/// Returns a group that has applied five commands and takes no snapshot by itself, the session, and the leader.
fn without_snapshots() -> (Lab, SessionId, usize) {
    let mut lab = Lab::new(3, |config| config.snapshot_slots = u64::MAX);
    let session = lab.open_session();
    lab.commands(session, 1, 6);
    lab.converge(6);
    let leader = lab.leader().expect("there is a leader");
    (lab, session, leader)
}

fn snapshot(lab: &Lab, id: usize) -> Slot {
    lab.cluster.status(id).snapshot
}

#[test]
fn a_snapshot_is_taken_on_request_and_not_before() {
    let (mut lab, session, leader) = without_snapshots();
    for id in [leader, (leader + 1) % 3] {
        assert_eq!(snapshot(&lab, id), Slot(0), "n{id}");
        assert_eq!(ask(&mut lab, id, b"snapshot"), Status::Done);
        lab.until("a snapshot", |lab| snapshot(lab, id) >= Slot(6));
    }
    assert_eq!(snapshot(&lab, (leader + 2) % 3), Slot(0), "no snapshot was requested from this node");
    // A repeated request is already satisfied: the next command does not lead to another snapshot.
    let taken = snapshot(&lab, leader);
    assert_eq!(ask(&mut lab, leader, b"snapshot"), Status::Done);
    lab.commands(session, 6, 9);
    lab.rounds(50);
    assert_eq!(snapshot(&lab, leader), taken);
}

#[test]
fn unknown_operator_commands_are_rejected_as_malformed() {
    let mut lab = Lab::new(3, |_| {});
    lab.open_session();
    for words in [&b""[..], b"snapshots", b"SNAPSHOT"] {
        assert_eq!(ask(&mut lab, 0, words), Status::Malformed);
    }
}

#[test]
fn a_snapshot_requested_while_another_is_in_progress_is_taken_too() {
    // The progress of the first snapshot depends on the number of rounds in between.
    for (first, second) in (0..12).flat_map(|first| (1..12).map(move |second| (first, second))) {
        let (mut lab, session, leader) = without_snapshots();
        lab.burst(session, 6, 7);
        lab.rounds(first);
        lab.control(leader, b"snapshot");
        lab.rounds(second);
        let asked = lab.cluster.status(leader).applied;
        lab.control(leader, b"snapshot");
        lab.until("the requested snapshot", |lab| snapshot(lab, leader) >= asked);
    }
}
