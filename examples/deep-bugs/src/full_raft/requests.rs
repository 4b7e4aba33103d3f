//! How a node handles the requests of clients and of the operator.

use super::{FullRaft, FullRaftBug, FullRaftRole, FullRaftTurn, LoggedCommand};
use crate::registers::{RegisterRequest, RegisterResponse};
use seedfast_protocol::RaftStep;
use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum FullRaftRequest {
    Put(u64, u64),
    Get(u64),
    Add(u8),
    Remove(u8),
    HandOver(u8),
}

pub fn operator() -> Operator<FullRaftRequest, RegisterResponse> {
    Operator::members(|node| FullRaftRequest::Add(node.0), |node| FullRaftRequest::Remove(node.0))
        .action("hand over", |node| FullRaftRequest::HandOver(node.0))
}

impl TypedService for FullRaft {
    crate::registers::service!(FullRaftRequest);

    fn is_administrative(request: &FullRaftRequest) -> bool {
        !matches!(request, FullRaftRequest::Put(..) | FullRaftRequest::Get(_))
    }

    fn request(&mut self, request: FullRaftRequest, reply: ReplyTo, cx: FullRaftTurn) {
        if self.has(FullRaftBug::AddAtSpare) && matches!(request, FullRaftRequest::Add(_)) {
            assert!(!self.is_observer || !self.disk.state.changes.is_empty(), "there is no configuration");
        }
        if self.role != FullRaftRole::Leader || self.quota < 8 || self.successor.is_some() || self.has_left()
        {
            return cx.respond(reply, &RegisterResponse::Refused(self.leader));
        }
        let response = match request {
            FullRaftRequest::Put(key, value) => {
                return self.serve(RegisterRequest::Put(key, value), reply, cx);
            }
            FullRaftRequest::Get(key) => return self.serve(RegisterRequest::Get(key), reply, cx),
            FullRaftRequest::Add(node) => self.change(self.members().with(NodeId(node)), cx),
            FullRaftRequest::Remove(node) => self.change(self.members().without(NodeId(node)), cx),
            FullRaftRequest::HandOver(node) => {
                self.successor =
                    Some(NodeId(node)).filter(|node| self.members().without(cx.node).contains(*node));
                RegisterResponse::Written
            }
        };
        cx.respond(reply, &response);
    }
}

impl FullRaft {
    fn serve(&mut self, request: RegisterRequest, reply: ReplyTo, cx: FullRaftTurn) {
        if matches!(request, RegisterRequest::Get(_)) && self.options.leases && self.has_lease(cx) {
            cx.step(|| RaftStep::BeginsRead { id: 0 });
            cx.step(|| RaftStep::GrantsRead { id: 0, index: self.commit as u64 });
            return cx.respond(reply, &self.store.apply(request));
        }
        self.quota -= 8;
        self.propose(LoggedCommand::Do(request), cx);
        self.waiting.insert(self.last().1, reply);
    }

    /// Its response only says that the change was proposed.
    fn change(&mut self, members: PeerSet, cx: FullRaftTurn) -> RegisterResponse {
        let is_established = self.at(self.commit).0 == self.term() || self.has(FullRaftBug::EarlyChange);
        if self.is_changing() || !is_established || members.is_empty() {
            return RegisterResponse::Refused(None);
        }
        if members != self.members() {
            cx.log(format_args!("proposes members {:05b}", members.0));
            self.propose(LoggedCommand::Members(members.0), cx);
        }
        RegisterResponse::Written
    }
}
