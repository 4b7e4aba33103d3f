//! The requests of clients (section 8). A write waits until it is committed, and a read until the leadership is confirmed.

use crate::storage::RaftState;
use crate::store::{StoreRequest, StoreResponse};
use crate::{Cx, Raft, RaftRole};
use seedfast::prelude::*;
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of uncommitted entries and waiting reads. A leader that is cut off would collect them without end.
const MAX_WAITING: u64 = 4096;

impl TypedService for Raft {
    type Request = StoreRequest;
    type Response = StoreResponse;

    fn request(&mut self, request: StoreRequest, reply: ReplyTo, cx: &mut Cx) {
        let state = self.storage.state();
        let uncommitted = state.last().index - state.commit;
        let leader = match &mut self.role {
            RaftRole::Leader(leader) if uncommitted + (leader.requests.reads.len() as u64) < MAX_WAITING => {
                leader
            }
            RaftRole::Follower { leader: Some(leader) } => {
                return cx.respond(reply, &StoreResponse::Refused(Some(leader.0)));
            }
            _ => return cx.respond(reply, &StoreResponse::Refused(None)),
        };
        if let StoreRequest::Get(key) = request {
            // Another leader may have been elected, unless a majority acknowledges a message that is sent from now on.
            leader.requests.reads.push_back(UnconfirmedRead { key, reply, first_id: leader.last_id + 1 });
        } else {
            leader.requests.writes.insert(state.last().index + 1, reply);
            self.propose(Some(request), cx);
        }
    }

    fn disposition(response: &StoreResponse) -> Disposition {
        match response {
            StoreResponse::Refused(leader) => Disposition::Redirect(leader.map(NodeId)),
            StoreResponse::InDoubt => Disposition::InDoubt,
            _ => Disposition::Completed,
        }
    }

    fn is_idempotent(request: &StoreRequest) -> bool {
        matches!(request, StoreRequest::Get(_))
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
            cx.respond(read.reply, &state.store.read(read.key));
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
