//! The requests of clients. The response to a write or a read is the index at which it took effect.

use super::RaftNode;
use crate::clients::RaftRequest;
use raft::ReadState;
use raft::eraftpb::{
    ConfChange, ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, Entry,
};
use seedfast_boundary::random::Random;
use seedfast_boundary::{Input, Outbox};
use seedfast_typed::ReplyTo;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct RaftRequests {
    /// The writes and reads that raft-rs is working on, by their context.
    open: BTreeMap<Vec<u8>, ReplyTo>,
    /// The reads that wait until an index is applied.
    confirmed: Vec<(u64, ReplyTo)>,
}

impl RaftRequests {
    pub(super) fn respond_to_write(&mut self, entry: &Entry, out: &mut Outbox) {
        if let Some(reply_to) = self.open.remove(&entry.context[..]) {
            reply_to.respond(&entry.index, out);
        }
    }

    pub(super) fn confirm_reads(&mut self, states: Vec<ReadState>) {
        // A read state is returned twice if its message was duplicated.
        let first = |state: ReadState| Some((state.index, self.open.remove(&state.request_ctx)?));
        self.confirmed.extend(states.into_iter().filter_map(first));
    }

    pub(super) fn respond_to_reads(&mut self, applied: u64, out: &mut Outbox) {
        for (_, reply_to) in self.confirmed.extract_if(.., |(index, _)| *index <= applied) {
            reply_to.respond(&applied, out);
        }
    }
}

impl RaftNode {
    /// Passes a request to raft-rs. One that it refuses gets no response, so the client times out.
    pub(super) fn request(&mut self, input: &Input) {
        let Some((request, reply_to)) = ReplyTo::request(input) else { return };
        match request {
            RaftRequest::Write(id) => {
                let context = id.to_le_bytes().to_vec();
                self.requests.open.insert(context.clone(), reply_to);
                _ = self.raft.propose(context.clone(), context);
            }
            RaftRequest::Read(_) if self.must_not_read() => {}
            RaftRequest::Read(id) => {
                self.requests.open.insert(id.to_le_bytes().to_vec(), reply_to);
                self.raft.read_index(id.to_le_bytes().to_vec());
            }
            RaftRequest::Change(seed) => {
                let change = self.draw_change(&mut Random::from_seed(seed));
                _ = match (change.changes.as_slice(), change.transition) {
                    // Half of the simple changes use the older message.
                    ([single], ConfChangeTransition::Auto) if seed % 2 == 0 => {
                        let (node_id, change_type) = (single.node_id, single.change_type);
                        self.raft.propose_conf_change(
                            vec![],
                            ConfChange { node_id, change_type, ..Default::default() },
                        )
                    }
                    _ => self.raft.propose_conf_change(vec![], change),
                };
            }
            RaftRequest::LeaveJoint => _ = self.raft.propose_conf_change(vec![], ConfChangeV2::default()),
            RaftRequest::Transfer(id) => self.raft.transfer_leader(id),
            RaftRequest::RequestSnapshot => _ = self.raft.request_snapshot(),
        }
    }

    /// Draws a change of up to three members that leaves at least one voter.
    fn draw_change(&self, random: &mut Random) -> ConfChangeV2 {
        use ConfChangeTransition::{Auto, Explicit, Implicit};
        use ConfChangeType::{AddLearnerNode, AddNode, RemoveNode};
        let members = self.raft.raft.prs().conf().to_conf_state();
        let mut voters = members.voters.len();
        let mut change = ConfChangeV2::default();
        for _ in 0..if random.below(2) == 0 { 1 } else { 1 + random.below(3) } {
            let node_id = 1 + random.below(self.options.nodes);
            let change_type =
                [AddNode, AddNode, RemoveNode, RemoveNode, AddLearnerNode][random.below(5) as usize];
            let (is_voter, is_learner) =
                (members.voters.contains(&node_id), members.learners.contains(&node_id));
            let is_sensible = match change_type {
                AddNode => !is_voter,
                _ if is_voter => voters > 1,
                RemoveNode => is_learner,
                AddLearnerNode => !is_learner,
            };
            if is_sensible && change.changes.iter().all(|single| single.node_id != node_id) {
                voters = voters + usize::from(change_type == AddNode) - usize::from(is_voter);
                change.changes.push(ConfChangeSingle { node_id, change_type, ..Default::default() });
            }
        }
        if !change.changes.is_empty() || self.options.empty_changes {
            change.transition = [Implicit, Explicit, Auto, Auto][random.below(4) as usize];
        }
        change
    }
}
