//! Passes the leadership on without an election timeout (section 3.10 of Ongaro's dissertation).
//!
//! The former leader cannot see who wins, so the client repeats its request, and the successor responds to that.

use crate::admin::{AdminStage, AdminStep, AdminTask, BUSY, DeclineReason};
use crate::leader::RaftLeader;
use crate::messages::RaftMessage;
use crate::requests::StoreResponse::{Declined, Done};
use crate::state::RaftState;
use crate::{Cx, Raft, RaftRole};
use seedfast::prelude::*;

impl RaftLeader {
    pub(crate) fn hand_over(&self, node: NodeId, task: &AdminTask, state: &RaftState, cx: &Cx) -> AdminStep {
        if node == cx.node {
            AdminStep::Respond(Done)
        } else if !cx.nodes.contains(node) {
            AdminStep::Respond(Declined(DeclineReason::NotAMember(node)))
        } else if !self.is_current(node, task) {
            // Writes continue, since this node may never be ready.
            self.await_node(node, cx)
        } else if task.stage == AdminStage::Waiting {
            AdminStep::Drain
        } else if self.progress[&node].matched.min(state.commit) < state.last().index {
            // The successor needs the whole log to win, and an uncommitted write would stay in doubt.
            BUSY
        } else {
            AdminStep::HandOver(node)
        }
    }

    pub(crate) fn is_handing_over(&self) -> bool {
        self.tasks.iter().any(|task| matches!(task.stage, AdminStage::Draining | AdminStage::HandedOver))
    }
}

impl Raft {
    /// Skips the pre-vote, which would fail because the other nodes have a leader.
    pub(crate) fn on_timeout_now(&mut self, cx: &mut Cx) {
        if self.may_lead(cx) {
            cx.out.sometimes(true, "handed-over");
            self.start_election(cx);
        }
    }

    /// A leader that has committed its own removal names the member with the longest log as its successor.
    pub(crate) fn leave_if_removed(&mut self, cx: &mut Cx) {
        if let RaftRole::Leader(leader) = &self.role
            && !self.may_lead(cx)
            && let Some(successor) = cx.nodes.iter().max_by_key(|node| leader.progress[node].matched)
        {
            cx.send(successor, &RaftMessage::TimeoutNow { term: self.storage.state().term });
            self.step_down(cx);
        }
    }
}
