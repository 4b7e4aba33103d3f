//! Nodes that pass each number to the others once, and log all that they receive.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum RelayRequest {
    Spread(u64),
    SetMembers(PeerSet),
    ObservePairs,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum RelayEvent {
    Received { from: NodeId, number: u64 },
    Pairs(BTreeMap<(u8, u8), u8>),
}

pub(super) struct Relay {
    pub(super) origin: NodeOrigin,
    pub(super) received: Vec<u64>,
    offset: u64,
    log: TypedLog<u64>,
}

impl Relay {
    pub(super) fn new(origin: NodeOrigin, offset: u64) -> Self {
        Relay { origin, received: Vec::new(), offset, log: TypedLog::default() }
    }
}

pub(super) fn relay() -> Protocol<Relay> {
    Protocol::new("relay", 3, |config| Relay::new(config.origin, config.setting("offset"))).setting(
        "offset",
        0,
        1..=2,
    )
}

impl TypedProcess for Relay {
    type Message = u64;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        cx.log("is \"up\"");
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn receive(&mut self, from: NodeId, number: u64, cx: &mut Context<'_, Self>) {
        assert!(number != u64::MAX, "the number is too large");
        cx.observe(|| RelayEvent::Received { from, number });
        self.received.push(number);
        _ = self.log.append(number);
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if let Some(event) = self.log.input(&input, cx.out).filter(|event| event.is_recovery) {
            self.received.extend(event.records);
        }
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("has {:?}", self.received))
    }
}

impl TypedService for Relay {
    type Request = RelayRequest;
    type Response = ();

    fn request(&mut self, request: RelayRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        match request {
            RelayRequest::Spread(number) => cx.broadcast(&(number + self.offset)),
            RelayRequest::SetMembers(members) => cx.set_members(1, members),
            RelayRequest::ObservePairs => cx.observe(|| RelayEvent::Pairs([((1, 2), 3)].into())),
        }
        cx.respond(reply, &());
    }
}
