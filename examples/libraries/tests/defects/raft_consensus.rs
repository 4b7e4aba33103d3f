//! raft-consensus with three nodes. Messages arrive in order or not at all.

use raft_consensus::handler::CollectHandler;
use raft_consensus::message::{ClientRequest, ConsensusTimeout, PeerMessage};
use raft_consensus::persistent_log::MemLog;
use raft_consensus::state::ConsensusState;
use raft_consensus::state_machine::ChannelStateMachine;
use raft_consensus::{ClientId, Consensus, ServerId};
use std::sync::mpsc::Receiver;

struct ConsensusGroup {
    nodes: Vec<Consensus<MemLog, ChannelStateMachine>>,
    applied: Vec<Receiver<Vec<u8>>>,
}

fn id(node: usize) -> ServerId {
    ServerId(node as u64)
}

impl ConsensusGroup {
    fn new() -> Self {
        let start = |node| {
            let peers = (0..3).filter(|peer| *peer != node).map(id).collect();
            let (machine, applied) = ChannelStateMachine::new();
            (Consensus::new(id(node), peers, MemLog::new(), machine).unwrap(), applied)
        };
        let (nodes, applied) = (0..3).map(start).unzip();
        ConsensusGroup { nodes, applied }
    }

    fn leads(&self, node: usize) -> bool {
        self.nodes[node].get_state() == ConsensusState::Leader
    }

    /// Fires the timer of a node, and returns its messages for one peer.
    fn fire_timer(&mut self, node: usize, peer: usize) -> Vec<PeerMessage> {
        let timeout =
            if self.leads(node) { ConsensusTimeout::Heartbeat(id(peer)) } else { ConsensusTimeout::Election };
        let mut output = CollectHandler::new();
        self.nodes[node].apply_timeout(&mut output, timeout).unwrap();
        output.peer_messages.remove(&id(peer)).unwrap()
    }

    /// Delivers these messages, and all that follow between the two nodes.
    fn deliver(&mut self, from: usize, to: usize, messages: Vec<PeerMessage>) {
        let mut output = CollectHandler::new();
        for message in messages {
            self.nodes[to].apply_peer_message(&mut output, id(from), message).unwrap();
        }
        if let Some(responses) = output.peer_messages.remove(&id(from)) {
            self.deliver(to, from, responses);
        }
    }

    /// Fires the timer of a node that reaches only one peer, and returns whether it then leads.
    fn tick(&mut self, node: usize, peer: usize) -> bool {
        let messages = self.fire_timer(node, peer);
        self.deliver(node, peer, messages);
        self.leads(node)
    }

    fn elect(&mut self, node: usize, voter: usize) {
        assert!((0..3).any(|_| self.tick(node, voter)));
    }

    /// Proposes a command, whose messages are lost.
    fn propose(&mut self, node: usize, command: &str) {
        let proposal = ClientRequest::Proposal(command.into());
        self.nodes[node].apply_client_message(&mut CollectHandler::new(), ClientId::new(), proposal).unwrap();
    }

    fn applied(&self, node: usize) -> String {
        self.applied[node].try_iter().flatten().map(char::from).collect()
    }
}

#[test]
fn defect_41_an_entry_of_an_earlier_term_is_committed_and_overwritten() {
    let mut group = ConsensusGroup::new();
    group.elect(0, 1);
    group.propose(0, "a");
    group.elect(2, 1);
    group.propose(2, "b");

    group.elect(0, 1);
    group.elect(2, 1);
    assert_eq!([group.applied(0), group.applied(2)], ["a", "b"]);
}

#[test]
fn defect_42_the_response_to_a_heartbeat_commits_an_entry_that_only_the_leader_has() {
    let mut group = ConsensusGroup::new();
    group.elect(0, 1);
    group.propose(0, "a");
    group.elect(1, 2);
    let heartbeat = group.fire_timer(1, 0);
    group.propose(1, "b");
    group.deliver(1, 0, heartbeat);

    group.elect(0, 2);
    group.propose(0, "c");
    assert!(group.tick(0, 2));
    assert_eq!([group.applied(0), group.applied(1)], ["ac", "b"]);
}

#[test]
fn defect_43_a_longer_log_and_a_newer_one_never_vote_for_each_other() {
    let mut group = ConsensusGroup::new();
    group.elect(0, 1);
    group.propose(0, "a");
    group.propose(0, "b");
    group.elect(2, 1);
    group.propose(2, "c");

    // Node 1 stays down, and node 0 learns of the new term.
    assert!(!group.tick(0, 2));
    for _ in 0..100 {
        assert!(!group.tick(0, 2) && !group.tick(2, 0));
    }
}
