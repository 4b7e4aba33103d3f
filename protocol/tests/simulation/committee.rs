//! A protocol whose node 0 decides the members, once majorities of the old and the new ones have acknowledged them.
//! That node never crashes, and refuses to leave. All other state is in memory.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};

const CHAIR: NodeId = NodeId(0);

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum CommitteeMode {
    Plain,
    /// Spares ask to join by themselves.
    Volunteers,
    /// These are bugs.
    NeverRemoves,
    ReusesVersions,
    PanicsAtReturn,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum CommitteeRequest {
    Add(NodeId),
    Remove(NodeId),
    Invite(NodeId),
    Promote(NodeId),
    Members(PeerSet),
    /// Only this node may receive it.
    Inspect(NodeId),
    /// Any member responds to it.
    Ping,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum CommitteeResponse {
    Accepted,
    Busy,
    Never,
    Elsewhere,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum CommitteeMessage {
    Decided(u64, PeerSet),
    Ack(u64),
    Join,
}

pub(crate) struct Committee {
    mode: CommitteeMode,
    origin: NodeOrigin,
    version: u64,
    proposed: Option<PeerSet>,
    acks: PeerSet,
    learners: PeerSet,
    removed: PeerSet,
}

impl Committee {
    fn propose(&mut self, members: PeerSet, cx: &mut Context<'_, Self>) -> CommitteeResponse {
        if !members.contains(CHAIR) {
            return CommitteeResponse::Never;
        }
        if self.proposed.is_some()
            || (self.mode == CommitteeMode::NeverRemoves && members.len() < cx.nodes.len())
        {
            return CommitteeResponse::Busy;
        }
        assert!(
            self.mode != CommitteeMode::PanicsAtReturn || members.and(self.removed).is_empty(),
            "a node returns"
        );
        self.proposed = Some(members).filter(|members| *members != cx.nodes);
        self.acks = PeerSet::one(CHAIR);
        CommitteeResponse::Accepted
    }
}

impl TypedProcess for Committee {
    type Message = CommitteeMessage;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        assert_eq!(
            self.origin,
            if cx.nodes.contains(cx.node) { NodeOrigin::Founder } else { NodeOrigin::Spare }
        );
        self.timer(TimerId(0), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        cx.set_timer(id, Duration::from_millis(100));
        if cx.node == CHAIR {
            cx.multicast(
                cx.nodes.or(self.proposed.unwrap_or_default()),
                &CommitteeMessage::Decided(self.version, cx.nodes),
            );
        } else if self.mode == CommitteeMode::Volunteers && !cx.nodes.contains(cx.node) {
            cx.send(CHAIR, &CommitteeMessage::Join);
        }
    }

    fn receive(&mut self, from: NodeId, message: CommitteeMessage, cx: &mut Context<'_, Self>) {
        match message {
            CommitteeMessage::Decided(version, members) if version >= self.version => {
                self.version = version;
                cx.set_members(version, members);
                cx.send(from, &CommitteeMessage::Ack(version));
            }
            CommitteeMessage::Ack(version) if version == self.version => {
                self.acks = self.acks.with(from);
                let agrees = |members: PeerSet| self.acks.and(members).len() >= members.majority();
                if let Some(members) = self.proposed.take_if(|members| agrees(*members) && agrees(cx.nodes)) {
                    self.version = if self.mode == CommitteeMode::ReusesVersions { 1 } else { version + 1 };
                    self.removed = self.removed.or(cx.nodes.and_not(members));
                    cx.set_members(self.version, members);
                }
            }
            CommitteeMessage::Join => _ = self.propose(cx.nodes.with(from), cx),
            _ => {}
        }
    }
}

impl TypedService for Committee {
    type Request = CommitteeRequest;
    type Response = CommitteeResponse;

    fn request(&mut self, request: CommitteeRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        use CommitteeRequest::*;
        let response = match request {
            Inspect(node) => {
                assert_eq!(node, cx.node);
                CommitteeResponse::Elsewhere
            }
            Ping if cx.nodes.contains(cx.node) => CommitteeResponse::Accepted,
            _ if cx.node != CHAIR => CommitteeResponse::Elsewhere,
            Invite(node) => {
                self.learners = self.learners.with(node);
                CommitteeResponse::Accepted
            }
            Promote(node) if !self.learners.contains(node) => CommitteeResponse::Busy,
            Add(node) | Promote(node) => self.propose(cx.nodes.with(node), cx),
            Remove(node) => self.propose(cx.nodes.without(node), cx),
            Members(members) => self.propose(members, cx),
            Ping => unreachable!("the chair is a member"),
        };
        cx.respond(reply, &response);
    }

    fn disposition(response: &CommitteeResponse) -> Disposition {
        match response {
            CommitteeResponse::Elsewhere => Disposition::Redirect(Some(CHAIR)),
            _ => Disposition::Completed,
        }
    }
}

/// Returns the protocol without a declaration that its members change.
pub(crate) fn fixed_committee(mode: CommitteeMode) -> Protocol<Committee> {
    let node = move |config: &NodeConfig| Committee {
        mode,
        origin: config.origin,
        version: 0,
        proposed: None,
        acks: PeerSet::EMPTY,
        learners: PeerSet::EMPTY,
        removed: PeerSet::EMPTY,
    };
    Protocol::new("committee", 3, node)
        .device_size(64 << 10)
        .spare("n0", [FaultFamily::Crashes, FaultFamily::PowerLosses])
        .sizes([3, 5])
        .tolerates(NodeLimit::Minority, &[LastingFault::Down])
        // A removed node never learns the version that has removed it.
        .converges("one version", |nodes: &[&Committee]| {
            nodes.iter().all(|node| node.version == nodes[0].version)
        })
}
