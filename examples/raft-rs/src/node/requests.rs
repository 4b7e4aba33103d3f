//! The requests of clients and of the operator.

use super::steps::read_id;
use super::{RaftProcess, node_id, node_set, raft_id};
use crate::RaftDefect;
use raft::ReadState;
use raft::eraftpb::ConfChangeType::{AddLearnerNode, AddNode, RemoveNode};
use raft::eraftpb::{ConfChangeSingle, ConfChangeTransition, ConfChangeV2};
use seedfast::RaftStep;
use seedfast::boundary::BufferMut;
use seedfast::prelude::*;
use serde::{Deserialize, Serialize};
use std::mem::take;

#[derive(Debug, Serialize, Deserialize)]
pub enum RaftRequest {
    Put(u64, u64),
    Get(u64),
    /// All other nodes are removed.
    SetMembers {
        voters: PeerSet,
        learners: PeerSet,
    },
    HandOver(NodeId),
    /// The receiver asks its leader for a snapshot.
    RequestSnapshot,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum RaftResponse {
    Done,
    Value(Option<u64>),
    Refused,
    /// This node cannot serve the request now. It names the leader, if there is one.
    TryAgain(Option<NodeId>),
    LostLeadership,
}

pub(super) struct IndexedRead {
    key: u64,
    reply: ReplyTo,
    /// The index that has to be applied first, once a quorum has confirmed it.
    index: Option<u64>,
}

impl TypedService for RaftProcess {
    type Request = RaftRequest;
    type Response = RaftResponse;

    fn request(&mut self, request: RaftRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        let context = cx.random.next().to_le_bytes().to_vec();
        let try_again = RaftResponse::TryAgain(node_id(self.raw.raft.leader_id));
        let is_proposed = match request {
            RaftRequest::RequestSnapshot => {
                let is_sent =
                    !self.avoids(RaftDefect::RequestSnapshot) && self.raw.request_snapshot().is_ok();
                return cx.respond(reply, &if is_sent { RaftResponse::Done } else { RaftResponse::Refused });
            }
            // A follower would forward a proposal, which the network could duplicate.
            _ if !self.is_leader() => false,
            RaftRequest::Put(key, value) => {
                let data = seedfast::encode(&(key, value), BufferMut::new());
                self.raw.propose(context.clone(), data.to_vec()).is_ok()
            }
            // raft-rs would silently drop these two.
            RaftRequest::Get(_) if !self.raw.raft.commit_to_current_term() => false,
            RaftRequest::SetMembers { .. } if self.raw.raft.has_pending_conf() => false,
            RaftRequest::Get(key) => {
                self.reads.insert(context.clone(), IndexedRead { key, reply, index: None });
                cx.step(|| RaftStep::BeginsRead { id: read_id(&context) });
                self.raw.read_index(context);
                return self.report_changes(cx);
            }
            RaftRequest::SetMembers { voters, learners }
                if voters.is_empty() || !voters.and(learners).is_empty() =>
            {
                return cx.respond(reply, &RaftResponse::Refused);
            }
            RaftRequest::SetMembers { voters, learners } => {
                let change = self.change_to(voters, learners);
                let is_empty = change.changes.is_empty();
                if is_empty && (self.avoids(RaftDefect::EmptyChange) || !self.is_joint()) {
                    return cx.respond(reply, &RaftResponse::Done);
                }
                // In a joint configuration, raft-rs drops any other change than an empty one.
                (is_empty || !self.is_joint())
                    && self.raw.propose_conf_change(context.clone(), change).is_ok()
            }
            RaftRequest::HandOver(node) => {
                self.raw.transfer_leader(raft_id(node));
                return cx.respond(reply, &RaftResponse::Done);
            }
        };
        if is_proposed {
            self.report_changes(cx);
            self.proposals.insert(context, reply);
        } else {
            cx.respond(reply, &try_again);
        }
    }

    fn disposition(response: &RaftResponse) -> Disposition {
        match *response {
            RaftResponse::TryAgain(leader) => Disposition::Redirect(leader),
            RaftResponse::LostLeadership => Disposition::InDoubt,
            _ => Disposition::Completed,
        }
    }

    fn is_idempotent(request: &RaftRequest) -> bool {
        matches!(request, RaftRequest::Get(_))
    }

    fn is_administrative(request: &RaftRequest) -> bool {
        !matches!(request, RaftRequest::Put(..) | RaftRequest::Get(_))
    }
}

impl RaftProcess {
    fn change_to(&self, voters: PeerSet, learners: PeerSet) -> ConfChangeV2 {
        let present = &self.raw.store().applied.configuration.0;
        let present_voters = node_set(&present.voters);
        let present_learners = node_set(&present.learners);
        let mut change = ConfChangeV2::default();
        for (change_type, nodes) in [
            (AddNode, voters.and_not(present_voters)),
            (AddLearnerNode, learners.and_not(present_learners)),
            (RemoveNode, present_voters.or(present_learners).and_not(voters.or(learners))),
        ] {
            for node_id in nodes.iter().map(raft_id) {
                change.changes.push(ConfChangeSingle { change_type, node_id, ..Default::default() });
            }
        }
        if self.config.setting("explicit-joint") == 1 {
            change.transition = ConfChangeTransition::Explicit;
        }
        change
    }

    pub(super) fn serve_reads(&mut self, confirmed: Vec<ReadState>, cx: &mut Context<'_, Self>) {
        for state in confirmed {
            self.reads.entry(state.request_ctx).and_modify(|read| read.index = Some(state.index));
        }
        let applied = &self.raw.store().applied;
        let is_applied = |index| index <= applied.index;
        for (_, read) in self.reads.extract_if(.., |_, read| read.index.is_some_and(is_applied)) {
            cx.respond(read.reply, &RaftResponse::Value(applied.values.get(&read.key).copied()));
        }
    }

    pub(super) fn abandon_requests(&mut self, cx: &mut Context<'_, Self>) {
        let reads = take(&mut self.reads).into_values().map(|read| read.reply);
        for reply in take(&mut self.proposals).into_values().chain(reads) {
            cx.respond(reply, &RaftResponse::LostLeadership);
        }
    }
}
