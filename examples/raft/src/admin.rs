//! The requests of an administrator. Each names a goal, so it can be repeated, and waits until that goal can be reached safely.

use crate::leader::RaftLeader;
use crate::messages::{RaftCommand, RaftMessage};
use crate::requests::StoreResponse;
use crate::{Cx, Raft, RaftRole};
use seedfast::prelude::*;
use serde::{Deserialize, Serialize};

/// The time for which a request waits for an obstacle to go.
const PATIENCE: Duration = Duration::from_millis(1000);
/// The last part of that time, in which a leader may pass a request on to a successor.
const HANDOVER_TIME: Duration = Duration::from_millis(500);
const MAX_TASKS: usize = 64;

/// Why the leader has declined a request of an administrator. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeclineReason {
    /// This node does not respond to the leader.
    Unreachable(NodeId),
    /// Only a member can lead.
    NotAMember(NodeId),
    /// A cluster needs one member.
    LastMember,
    /// Too few of the future members are up to date and respond, so the cluster would stop.
    WouldLoseQuorum,
    /// The keys do not fit on the device of this node. `grow` enlarges it.
    DeviceTooSmall(NodeId),
    /// This node runs a release that has fixed members.
    NeedsUpgrade(NodeId),
}

#[derive(Clone, Copy)]
pub(crate) enum AdminGoal {
    Member(NodeId),
    NoMember(NodeId),
    Leader(NodeId),
}

pub(crate) struct AdminTask {
    goal: AdminGoal,
    pub(crate) reply: ReplyTo,
    /// The id of the first message after its arrival, and the end of the log at that time.
    first_id: u64,
    last_index: u64,
    deadline: Instant,
    pub(crate) stage: AdminStage,
}

impl AdminTask {
    /// Whether only the time for a handover is left.
    pub(crate) fn is_late(&self, cx: &Cx) -> bool {
        cx.now.monotonic + HANDOVER_TIME > self.deadline
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum AdminStage {
    Waiting,
    /// The change of members has this index.
    Proposed(u64),
    /// The leader takes no writes, so that its successor gets the whole log.
    Draining,
    HandedOver,
}

/// What to do next for a task.
pub(crate) enum AdminStep {
    Respond(StoreResponse),
    /// This becomes the response if the deadline passes.
    Wait(StoreResponse),
    Propose(PeerSet),
    Drain,
    HandOver(NodeId),
}

/// The client sends the request again.
pub(crate) const BUSY: AdminStep = AdminStep::Wait(StoreResponse::Refused(None));

impl RaftLeader {
    /// Whether a node has responded since the task arrived, and has stored all entries before it.
    pub(crate) fn is_current(&self, node: NodeId, task: &AdminTask) -> bool {
        self.progress.get(&node).is_some_and(|follower| {
            follower.confirmed >= task.first_id && follower.matched >= task.last_index
        })
    }

    /// Waits for a node that is not current.
    pub(crate) fn await_node(&self, node: NodeId, cx: &Cx) -> AdminStep {
        AdminStep::Wait(match self.progress.get(&node) {
            Some(follower) if follower.is_reachable(cx) => StoreResponse::CatchingUp,
            _ => StoreResponse::Declined(DeclineReason::Unreachable(node)),
        })
    }
}

impl Raft {
    pub(crate) fn begin_task(&mut self, goal: AdminGoal, reply: ReplyTo, cx: &mut Cx) {
        let leader = match &mut self.role {
            RaftRole::Leader(leader) if leader.tasks.len() < MAX_TASKS => leader,
            _ => return self.refuse(reply, cx),
        };
        let (last_index, deadline) = (self.storage.state().last().index, cx.now.monotonic + PATIENCE);
        if let AdminGoal::Member(node) | AdminGoal::NoMember(node) = goal {
            leader.keep_informed(node, matches!(goal, AdminGoal::Member(_)), last_index, cx);
        }
        let first_id = leader.last_id + 1;
        leader.tasks.push(AdminTask {
            goal,
            reply,
            first_id,
            last_index,
            deadline,
            stage: AdminStage::Waiting,
        });
        leader.on_heartbeat(cx);
    }

    pub(crate) fn advance_tasks(&mut self, cx: &mut Cx) {
        let mut place = 0;
        while let RaftRole::Leader(leader) = &self.role
            && let Some(task) = leader.tasks.get(place)
        {
            let step = self.next_step(leader, task, cx);
            let (term, next_index) = (self.storage.state().term, self.storage.state().last().index + 1);
            let RaftRole::Leader(leader) = &mut self.role else { return };
            let task = &mut leader.tasks[place];
            match step {
                AdminStep::Wait(_) if cx.now.monotonic < task.deadline => {}
                AdminStep::Wait(response) | AdminStep::Respond(response) => {
                    cx.respond(leader.tasks.remove(place).reply, &response);
                    continue;
                }
                AdminStep::Propose(members) => {
                    task.stage = AdminStage::Proposed(next_index);
                    self.propose(Some(RaftCommand::Members(members)), cx);
                }
                AdminStep::Drain => {
                    task.stage = AdminStage::Draining;
                    continue;
                }
                AdminStep::HandOver(successor) => {
                    task.stage = AdminStage::HandedOver;
                    cx.send(successor, &RaftMessage::TimeoutNow { term });
                }
            }
            place += 1;
        }
    }

    fn next_step(&self, leader: &RaftLeader, task: &AdminTask, cx: &Cx) -> AdminStep {
        let state = self.storage.state();
        match task.stage {
            AdminStage::Proposed(index) if state.commit >= index => {
                return AdminStep::Respond(StoreResponse::Done);
            }
            AdminStage::Proposed(_) | AdminStage::HandedOver => {
                return AdminStep::Wait(StoreResponse::InDoubt);
            }
            AdminStage::Waiting | AdminStage::Draining => {}
        }
        // As for a read: a deposed leader must not report that the goal has been reached.
        let is_confirmed =
            leader.reached_by_majority(self.members(cx), |follower| follower.confirmed) >= task.first_id;
        let awaits_handover = task.stage == AdminStage::Waiting && leader.is_handing_over();
        if !is_confirmed || !self.are_members_settled(cx) || awaits_handover {
            return BUSY;
        }
        if let Some(node) = leader.outdated_node(cx) {
            return AdminStep::Wait(StoreResponse::Declined(DeclineReason::NeedsUpgrade(node)));
        }
        match task.goal {
            AdminGoal::Member(node) => leader.add_node(node, task, state, cx),
            AdminGoal::NoMember(node) if node == cx.node => leader.remove_self(task, state, cx),
            AdminGoal::NoMember(node) => leader.change_members(cx.nodes.without(node), task, cx),
            AdminGoal::Leader(node) => leader.hand_over(node, task, state, cx),
        }
    }
}
