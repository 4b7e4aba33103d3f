//! Adds or removes one node at a time (chapter 4 of Ongaro's dissertation), so that old and new majorities overlap.
//!
//! A node votes and takes entries whether or not it counts itself or the sender as a member, because its log may be outdated.

use crate::admin::{AdminStep, AdminTask, DeclineReason};
use crate::leader::{FollowerProgress, RaftLeader};
use crate::requests::StoreResponse::{Declined, Done};
use crate::state::RaftState;
use crate::{Cx, Raft};
use seedfast::prelude::*;

/// The time after the last request about it for which a node gets entries although it is no member.
const GRACE: Duration = Duration::from_secs(10);

impl Raft {
    /// Returns the nodes whose votes count. A change counts as soon as it is in the log; `cx.nodes` follows when it is committed.
    pub(crate) fn members(&self, cx: &Cx) -> PeerSet {
        self.storage.state().proposed_members().unwrap_or(cx.nodes)
    }

    /// Until its removal is committed, a node may have the only log that can win an election (section 4.2.2).
    pub(crate) fn may_lead(&self, cx: &Cx) -> bool {
        self.members(cx).or(cx.nodes).contains(cx.node)
    }

    /// Whether this leader may begin a change. Until it has committed an entry of its own, an uncommitted change of a former
    /// leader may still win, and the two could differ in two nodes.
    pub(crate) fn are_members_settled(&self, cx: &Cx) -> bool {
        let state = self.storage.state();
        state.last_committed().term == state.term && state.proposed_members().is_none() && self.may_lead(cx)
    }
}

impl RaftLeader {
    /// Lets a joining node catch up, and a leaving one learn that it has been removed.
    pub(crate) fn keep_informed(&mut self, node: NodeId, is_joining: bool, last_index: u64, cx: &Cx) {
        if is_joining {
            self.progress.entry(node).or_insert_with(|| FollowerProgress::after(last_index));
        }
        if let Some(follower) = self.progress.get_mut(&node) {
            follower.kept_until = cx.now.monotonic + GRACE;
        }
    }

    pub(crate) fn drop_other_nodes(&mut self, members: PeerSet, cx: &Cx) {
        let kept = members.or(cx.nodes).with(cx.node);
        self.progress.retain(|node, follower| kept.contains(*node) || cx.now.monotonic < follower.kept_until);
    }

    pub(crate) fn add_node(&self, node: NodeId, task: &AdminTask, state: &RaftState, cx: &Cx) -> AdminStep {
        if cx.nodes.contains(node) {
            AdminStep::Respond(Done)
        } else if self.progress.get(&node).is_some_and(|follower| follower.lacks_room(state)) {
            // The node may have grown since its last report.
            AdminStep::Wait(Declined(DeclineReason::DeviceTooSmall(node)))
        } else if self.is_current(node, task) {
            self.change_members(cx.nodes.with(node), task, cx)
        } else {
            // An empty node would raise the majority without helping to reach it (section 4.2.1).
            self.await_node(node, cx)
        }
    }

    /// If too few members respond, the leader's own links may be the cause. It then leaves the decision to a successor.
    pub(crate) fn remove_self(&self, task: &AdminTask, state: &RaftState, cx: &Cx) -> AdminStep {
        let others = cx.nodes.without(cx.node);
        let successor = others.iter().find(|node| self.is_current(*node, task));
        match (self.change_members(others, task, cx), successor) {
            (AdminStep::Wait(_), Some(node)) if task.is_late(cx) => self.hand_over(node, task, state, cx),
            (step, _) => step,
        }
    }

    pub(crate) fn change_members(&self, members: PeerSet, task: &AdminTask, cx: &Cx) -> AdminStep {
        if members == cx.nodes {
            AdminStep::Respond(Done)
        } else if members.is_empty() {
            AdminStep::Respond(Declined(DeclineReason::LastMember))
        } else if members.iter().filter(|node| self.is_current(*node, task)).count() < members.majority() {
            AdminStep::Wait(Declined(DeclineReason::WouldLoseQuorum))
        } else {
            AdminStep::Propose(members)
        }
    }
}
