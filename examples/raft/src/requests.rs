//! The requests of clients (section 8). A write waits until it is committed, and a read until the leadership is confirmed.

use crate::admin::{AdminGoal, DeclineReason};
use crate::messages::RaftCommand;
use crate::state::RaftState;
use crate::{Cx, Raft, RaftRole};
use seedfast::RaftStep;
use seedfast::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of waiting reads. A leader that is cut off would collect them without end.
const MAX_READS: usize = 4096;

/// A client's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreRequest {
    /// Reads a key.
    Get(u64),
    /// Sets a key to a value.
    Put(u64, u64),
    /// Sets a key to the second value if it has the first.
    Cas(u64, u64, u64),
    /// Makes a running node a member, once it has caught up.
    AddNode(NodeId),
    /// Ends the membership of a node, which may be down or the leader.
    RemoveNode(NodeId),
    /// Makes a member the leader.
    HandOver(NodeId),
    /// Makes the node that receives it write a checkpoint.
    Snapshot,
}

/// A node's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreResponse {
    /// The value of the key, if it has one.
    Value(Option<u64>),
    /// The write is committed.
    Written,
    /// The key has another value than the compare-and-set expects.
    Mismatch,
    /// The smallest device has no room for another key. `grow` enlarges it.
    Full,
    /// This node cannot serve the request now, and has not executed it. It names the leader if it can.
    Refused(Option<u8>),
    /// The node has lost its leadership, and its successor may still commit the write.
    InDoubt,
    /// What the administrator has asked for holds.
    Done,
    /// The node that the administrator has named is still receiving the log. The client asks again.
    CatchingUp,
    /// What the administrator has asked for is unsafe or impossible.
    Declined(DeclineReason),
}

impl TypedService for Raft {
    type Request = StoreRequest;
    type Response = StoreResponse;

    fn request(&mut self, request: StoreRequest, reply: ReplyTo, cx: &mut Cx) {
        match request {
            StoreRequest::Get(key) => self.read(key, reply, cx),
            StoreRequest::Put(key, value) => self.write(RaftCommand::Put(key, value), reply, cx),
            StoreRequest::Cas(key, old, new) => self.write(RaftCommand::Cas(key, old, new), reply, cx),
            StoreRequest::AddNode(node) => self.begin_task(AdminGoal::Member(node), reply, cx),
            StoreRequest::RemoveNode(node) => self.begin_task(AdminGoal::NoMember(node), reply, cx),
            StoreRequest::HandOver(node) => self.begin_task(AdminGoal::Leader(node), reply, cx),
            StoreRequest::Snapshot => self.storage.request_checkpoint(reply, cx),
        }
    }

    fn disposition(response: &StoreResponse) -> Disposition {
        match response {
            StoreResponse::Refused(leader) => Disposition::Redirect(leader.map(NodeId)),
            StoreResponse::CatchingUp => Disposition::Redirect(None),
            StoreResponse::InDoubt => Disposition::InDoubt,
            _ => Disposition::Completed,
        }
    }

    fn is_idempotent(request: &StoreRequest) -> bool {
        !matches!(request, StoreRequest::Put(..) | StoreRequest::Cas(..))
    }

    fn is_administrative(request: &StoreRequest) -> bool {
        !matches!(request, StoreRequest::Get(_) | StoreRequest::Put(..) | StoreRequest::Cas(..))
    }
}

impl Raft {
    fn read(&mut self, key: u64, reply: ReplyTo, cx: &mut Cx) {
        match &mut self.role {
            RaftRole::Leader(leader) if leader.requests.reads.len() < MAX_READS => {
                // Another leader may have been elected, unless a majority acknowledges a message that is sent from now on.
                let first_id = leader.last_id + 1;
                cx.step(|| RaftStep::BeginsRead { id: first_id });
                leader.requests.reads.push_back(UnconfirmedRead { key, reply, first_id });
            }
            _ => self.refuse(reply, cx),
        }
    }

    fn write(&mut self, command: RaftCommand, reply: ReplyTo, cx: &mut Cx) {
        let is_member = self.members(cx).contains(cx.node);
        let RaftRole::Leader(leader) = &mut self.role else { return self.refuse(reply, cx) };
        let (last, commit) = (self.storage.state().last().index, self.storage.state().commit);
        let is_leaving = !is_member || leader.is_handing_over();
        if is_leaving || last - commit >= leader.max_uncommitted || self.storage.is_behind() {
            return self.refuse(reply, cx);
        }
        leader.requests.writes.insert(last + 1, reply);
        self.propose(Some(command), cx);
    }

    pub(crate) fn refuse(&self, reply: ReplyTo, cx: &mut Cx) {
        let leader = if let RaftRole::Follower { leader } = self.role { leader } else { None };
        cx.respond(reply, &StoreResponse::Refused(leader.map(|node| node.0)));
    }
}

struct UnconfirmedRead {
    key: u64,
    reply: ReplyTo,
    /// The id of the first message that can confirm it.
    first_id: u64,
}

/// The requests to which a leader has not responded yet.
#[derive(Default)]
pub(crate) struct WaitingRequests {
    /// By the indexes of their entries.
    writes: BTreeMap<u64, ReplyTo>,
    reads: VecDeque<UnconfirmedRead>,
}

impl WaitingRequests {
    /// Returns the id that a follower has to acknowledge to confirm all reads.
    pub(crate) fn awaited_id(&self) -> u64 {
        self.reads.back().map_or(0, |read| read.first_id)
    }

    pub(crate) fn complete_write(&mut self, index: u64, response: StoreResponse, cx: &mut Cx) {
        if let Some(reply) = self.writes.remove(&index) {
            cx.respond(reply, &response);
        }
    }

    /// Serves the reads that arrived before the message `confirmed`, which a majority has acknowledged.
    pub(crate) fn complete_reads(&mut self, confirmed: u64, state: &RaftState, cx: &mut Cx) {
        // Until it has committed an entry of its own, a leader may not have applied all writes of its predecessor.
        if state.last_committed().term != state.term {
            return;
        }
        while let Some(read) = self.reads.pop_front_if(|read| read.first_id <= confirmed) {
            cx.step(|| RaftStep::GrantsRead { id: read.first_id, index: state.commit });
            cx.respond(read.reply, &StoreResponse::Value(state.store.get(read.key)));
        }
    }

    /// Responds to all requests after the leadership was lost.
    pub(crate) fn abandon(self, cx: &mut Cx) {
        for reply in self.writes.into_values() {
            cx.respond(reply, &StoreResponse::InDoubt);
        }
        for read in self.reads {
            cx.respond(read.reply, &StoreResponse::Refused(None));
        }
    }
}
