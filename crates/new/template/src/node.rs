//! Linearizable registers without a leader, after Attiya, Bar-Noy and Dolev (ABD).
//!
//! Any node coordinates a request in two rounds: it queries a majority for the newest value, and stores a value on a majority.

use seedfast::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const RESEND: TimerId = TimerId(0);
const RESEND_INTERVAL: Duration = Duration::from_millis(100);
/// Number of resends after which a node gives a request up.
const MAX_RESENDS: u32 = 10;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum NodeRequest {
    Put(u64, u64),
    Get(u64),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum NodeResponse {
    Written,
    Value(Option<u64>),
    NoMajority,
}

/// The contents of a register. Concurrent writes may get the same version, and the greater value then counts as newer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct VersionedValue {
    version: u64,
    pub(crate) value: Option<u64>,
}

impl VersionedValue {
    /// Returns the contents after a write. Its contract: they are newer, whatever the two values are.
    pub(crate) fn overwritten(self, value: u64) -> Self {
        let next = VersionedValue { version: self.version + 1, value: Some(value) };
        ensures!("newer", next > self, "{next:?} would not replace {self:?}");
        next
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum QuorumMessage {
    Query { round: u64, key: u64 },
    Store { round: u64, key: u64, contents: VersionedValue },
    Reply { round: u64, contents: VersionedValue },
}

/// The steps of the algorithm, which the specification in `simulation.rs` checks.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum AbdStep {
    /// The node has these contents, or newer ones, on its device.
    Stores { key: u64, contents: VersionedValue },
    /// The node responds to a client that has written or read these contents.
    Responds { key: u64, contents: VersionedValue },
    /// The node has read its registers from its device.
    Recovers { registers: BTreeMap<u64, VersionedValue> },
}

/// A round that waits for a majority.
struct QuorumRound {
    request: NodeRequest,
    client: ReplyTo,
    is_storing: bool,
    contents: VersionedValue,
    replied: PeerSet,
    resends: u32,
}

impl QuorumRound {
    fn send(&self, round: u64, cx: &mut Context<'_, RegisterNode>) {
        let (NodeRequest::Put(key, _) | NodeRequest::Get(key)) = self.request;
        let message = match self.is_storing {
            true => QuorumMessage::Store { round, key, contents: self.contents },
            false => QuorumMessage::Query { round, key },
        };
        for node in cx.nodes.iter().filter(|node| !self.replied.contains(*node)) {
            cx.send(node, &message);
        }
    }
}

#[derive(Default)]
pub(crate) struct RegisterNode {
    pub(crate) registers: BTreeMap<u64, VersionedValue>,
    log: TypedLog<(u64, VersionedValue), BTreeMap<u64, VersionedValue>>,
    rounds: BTreeMap<u64, QuorumRound>,
}

impl RegisterNode {
    fn begin(&mut self, round: QuorumRound, cx: &mut Context<'_, Self>) {
        // A counter would begin again after a restart, and a late reply could then count for the wrong round.
        let id = cx.random.next();
        round.send(id, cx);
        self.rounds.insert(id, round);
    }

    fn count_reply(&mut self, from: NodeId, id: u64, contents: VersionedValue, cx: &mut Context<'_, Self>) {
        let Some(mut round) = self.rounds.remove(&id) else { return };
        round.replied = round.replied.with(from);
        round.contents = round.contents.max(contents);
        if round.replied.len() <= cx.nodes.len() / 2 {
            self.rounds.insert(id, round);
            return;
        }
        if round.is_storing {
            let (NodeRequest::Put(key, _) | NodeRequest::Get(key)) = round.request;
            cx.step(|| AbdStep::Responds { key, contents: round.contents });
        }
        let contents = match round.request {
            NodeRequest::Put(..) if round.is_storing => {
                return cx.respond(round.client, &NodeResponse::Written);
            }
            NodeRequest::Get(_) if round.is_storing => {
                return cx.respond(round.client, &NodeResponse::Value(round.contents.value));
            }
            NodeRequest::Put(_, value) => round.contents.overwritten(value),
            // A read stores what it has found, or a later read could return an older value.
            NodeRequest::Get(_) => round.contents,
        };
        self.begin(QuorumRound { is_storing: true, contents, replied: PeerSet::EMPTY, ..round }, cx);
    }

    fn contents(&self, key: u64) -> VersionedValue {
        self.registers.get(&key).copied().unwrap_or_default()
    }
}

impl TypedProcess for RegisterNode {
    type Message = QuorumMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
        cx.set_timer(RESEND, RESEND_INTERVAL);
    }

    fn receive(&mut self, from: NodeId, message: QuorumMessage, cx: &mut Context<'_, Self>) {
        match message {
            QuorumMessage::Reply { round, contents } => self.count_reply(from, round, contents, cx),
            // The coordinator resends what gets no reply.
            _ if !self.log.is_ready() => {}
            QuorumMessage::Query { round, key } => {
                cx.send(from, &QuorumMessage::Reply { round, contents: self.contents(key) });
            }
            QuorumMessage::Store { round, key, contents } => {
                if contents > self.contents(key) {
                    if let Err(error) = self.log.append((key, contents)) {
                        return cx.log(error);
                    }
                    self.registers.insert(key, contents);
                }
                self.log.step_when_durable(|| AbdStep::Stores { key, contents }, cx);
                self.log.send_when_durable(from, &QuorumMessage::Reply { round, contents }, cx);
            }
        }
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        for (_, round) in self.rounds.extract_if(.., |_, round| round.resends == MAX_RESENDS) {
            cx.respond(round.client, &NodeResponse::NoMajority);
        }
        for (id, round) in &mut self.rounds {
            round.resends += 1;
            round.send(*id, cx);
        }
        cx.set_timer(RESEND, RESEND_INTERVAL);
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let Some(event) = self.log.input(&input, cx.out) else { return };
        if event.is_recovery {
            self.registers = event.checkpoint.unwrap_or_default();
            self.registers.extend(event.records);
            cx.step(|| AbdStep::Recovers { registers: self.registers.clone() });
        }
        if self.log.needs_checkpoint()
            && let Err(error) = self.log.checkpoint(&self.registers)
        {
            cx.log(error);
        }
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("{:?}", self.registers))
    }
}

impl TypedService for RegisterNode {
    type Request = NodeRequest;
    type Response = NodeResponse;

    fn request(&mut self, request: NodeRequest, client: ReplyTo, cx: &mut Context<'_, Self>) {
        let contents = VersionedValue::default();
        self.begin(
            QuorumRound { request, client, is_storing: false, contents, replied: PeerSet::EMPTY, resends: 0 },
            cx,
        );
    }

    fn disposition(response: &NodeResponse) -> Disposition {
        match response {
            NodeResponse::NoMajority => Disposition::InDoubt,
            _ => Disposition::Completed,
        }
    }

    fn is_idempotent(request: &NodeRequest) -> bool {
        matches!(request, NodeRequest::Get(_))
    }
}
