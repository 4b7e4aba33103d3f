//! A decided value stays decided over later votes and restarts, and a leader that was replaced without noticing never
//! sends its clients the results of another leader's decisions.

use crate::common::{batch, deliver, elected, propose, restart, started};
use seedfast_core::client::{Status, Verb};
use seedfast_core::paxos::wire::{Accept, Entry, Learn, Message, PreVote, PreVoteReply, Promise};
use seedfast_core::paxos::{Ballot, Slot, ValueId};
use seedfast_core::{Input, NodeId, SessionId};
use seedfast_testkit::cluster::{ADDRESS, TestCluster};

fn entry(slot: Slot, ballot: Ballot, payload: u64) -> Entry {
    Entry { slot, ballot, id: ValueId(payload), value: batch(&payload.to_le_bytes()) }
}

/// I3.
#[test]
fn a_decided_value_survives_a_vote_for_another_value_and_a_restart() {
    let mut cluster = started(5);
    let (old, late) = (Ballot::new(1, NodeId(0)), Ballot::new(2, NodeId(2)));
    let accept = |ballot, payload| {
        let entries = vec![entry(Slot(0), ballot, payload)];
        Message::Accept(Accept { ballot, commit: Slot(0), entries })
    };
    deliver(&mut cluster, 1, 0, &accept(old, 7));
    let entries = vec![entry(Slot(0), Ballot::ZERO, 7)];
    deliver(&mut cluster, 1, 4, &Message::Learn(Learn { decided: Slot(1), entries }));
    assert_eq!(cluster.nodes[1].replica.machine().sum, 7);
    deliver(&mut cluster, 1, 2, &accept(late, 9));
    restart(&mut cluster, 1);
    assert_eq!(cluster.nodes[1].replica.machine().sum, 7, "9 was never decided");
}

/// I14.
#[test]
fn a_leader_never_sends_its_client_the_result_of_another_leaders_decision() {
    let (mut cluster, leader) = elected(3, |_| {});
    let slot = cluster.status(leader).decided;
    propose(&mut cluster, leader, SessionId(5), 1, &7_u64.to_le_bytes());
    (0..3).filter(|id| *id != leader).for_each(|id| cluster.nodes[id].inbox.clear());
    let learn = Message::Learn(Learn { decided: slot.next(), entries: vec![entry(slot, Ballot::ZERO, 9)] });
    deliver(&mut cluster, leader, (leader as u8 + 1) % 3, &learn);
    assert_eq!(cluster.statuses(), [Status::InDoubt], "7 was proposed and may still be decided");
    assert_eq!(cluster.status(leader).leads, None);
}

#[test]
fn a_pre_vote_is_refused_to_a_node_that_needs_slots_which_the_voter_has_discarded() {
    let (mut cluster, leader) = elected(3, |config| (config.snapshot_slots, config.tail_slots) = (8, 0));
    for number in 1..=40 {
        cluster.request(leader, Verb::Once, SessionId(5), number, &[1; 8]);
        cluster.settle();
    }
    let voter = (leader + 1) % 3;
    let status = cluster.status(voter);
    let first = status.first;
    assert!(first > Slot(8), "the log begins at {first}");
    // Long enough for every replica to consider the leader failed.
    cluster.now += 10_000_000_000;
    let mut granted = |decided| {
        cluster.nodes.iter_mut().for_each(|node| node.inbox.clear());
        let ballot = Ballot::new(9, NodeId((voter as u8 + 1) % 3));
        let from = ballot.node();
        let message = Message::PreVote(PreVote { ballot, decided });
        deliver(&mut cluster, voter, from.0, &message);
        let reply = cluster.nodes[usize::from(from.0)].inbox.pop_front().expect("a reply");
        let Input::Receive { from, kind, frame, .. } = reply else { panic!("{reply:?}") };
        match Message::decode(&ADDRESS, from, kind, &frame) {
            Ok(Message::PreVoteReply(PreVoteReply { granted, .. })) => granted,
            other => panic!("{other:?}"),
        }
    };
    assert!(granted(first));
    // Its campaign could not use this voter's promise, and would keep this voter from campaigning.
    assert!(!granted(Slot(first.0 - 1)));
}

#[test]
fn a_candidate_ignores_a_promise_that_begins_after_the_requested_slot() {
    let mut cluster = started(3);
    cluster.now += 1_000_000_000;
    cluster.fire_timers();
    let messages = cluster.nodes[0].inbox.drain(..).filter_map(|input| match input {
        Input::Receive { from: NodeId(1), kind, frame, .. } => {
            Message::decode(&ADDRESS, NodeId(1), kind, &frame).ok()
        }
        _ => None,
    });
    let ballot = messages.into_iter().find_map(|message| match message {
        Message::PreVote(PreVote { ballot, .. }) => Some(ballot),
        _ => None,
    });
    let ballot = ballot.expect("node 1 starts a pre-vote");
    cluster.nodes.iter_mut().for_each(|node| node.inbox.clear());
    let (promised, decided) = (Ballot::ZERO, Slot(0));
    let granted = Message::PreVoteReply(PreVoteReply { ballot, granted: true, promised, decided });
    deliver(&mut cluster, 1, 0, &granted);
    // The voter discarded slots 0 to 4 after it had granted the pre-vote.
    let promise = |from| Message::Promise(Promise { ballot, from, to: Slot::END, votes: Vec::new() });
    let leads = |cluster: &TestCluster| cluster.nodes[1].replica.status().and_then(|status| status.leads);
    deliver(&mut cluster, 1, 0, &promise(Slot(5)));
    assert_eq!(leads(&cluster), None);
    deliver(&mut cluster, 1, 0, &promise(Slot(0)));
    assert_eq!(leads(&cluster), Some(ballot));
}

#[test]
fn a_candidate_that_learns_of_later_decisions_does_not_lead() {
    let mut cluster = started(5);
    let (ballot, promised, decided) = (Ballot::new(1, NodeId(1)), Ballot::ZERO, Slot(0));
    cluster.now += 1_000_000_000;
    cluster.fire_timers();
    for voter in [2, 3] {
        let granted = Message::PreVoteReply(PreVoteReply { ballot, granted: true, promised, decided });
        deliver(&mut cluster, 1, voter, &granted);
    }
    // Another leader was elected by the other voters, and has decided slot 1. The promises to this candidate are older.
    let entries = vec![entry(Slot(1), Ballot::ZERO, 9)];
    deliver(&mut cluster, 1, 4, &Message::Learn(Learn { decided: Slot(2), entries }));
    for voter in [2, 3] {
        let promise = Message::Promise(Promise { ballot, from: Slot(0), to: Slot::END, votes: Vec::new() });
        deliver(&mut cluster, 1, voter, &promise);
    }
    let status = cluster.status(1);
    assert_eq!((status.promised, status.leads), (ballot, None), "it would propose another value in slot 1");
}
