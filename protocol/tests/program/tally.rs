//! A durable sum on node 0, with requests that make a node misbehave.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Add {
        amount: u64,
    },
    /// Returns the nodes from which a message has arrived.
    Senders,
    Length(String),
    Twice,
    /// Gets its response after that of the next `Release`, unless another `Hold` replaces it.
    Hold,
    Release,
    Halt,
    Panic,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Response {
    Number(u64),
    Senders(Vec<u8>),
    Done,
    NotPrimary,
}

#[derive(Default)]
pub(crate) struct Tally {
    factor: u64,
    sum: u64,
    log: TypedLog<u64>,
    adding: VecDeque<ReplyTo>,
    held: Option<ReplyTo>,
    holds: u64,
    senders: BTreeSet<u8>,
}

impl Tally {
    pub(crate) fn new(config: &NodeConfig) -> Self {
        Tally { factor: config.setting("factor"), ..Tally::default() }
    }
}

impl TypedProcess for Tally {
    type Message = ();

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
        self.timer(TimerId(0), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        cx.broadcast(&());
        cx.set_timer(id, Duration::from_millis(100));
    }

    fn receive(&mut self, from: NodeId, (): (), _: &mut Context<'_, Self>) {
        self.senders.insert(from.0);
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let Some(event) = self.log.input(&input, cx.out) else { return };
        for amount in event.records {
            self.sum += amount;
            if let Some(reply) = self.adding.pop_front() {
                cx.log(format_args!("the sum is {}", self.sum));
                cx.respond(reply, &Response::Number(self.sum));
            }
        }
    }
}

impl TypedService for Tally {
    type Request = Request;
    type Response = Response;

    fn request(&mut self, request: Request, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        match request {
            Request::Add { amount } => {
                if cx.node == NodeId(0) && self.log.append(amount * self.factor).is_ok() {
                    self.adding.push_back(reply);
                } else {
                    cx.respond(reply, &Response::NotPrimary);
                }
            }
            Request::Senders => cx.respond(reply, &Response::Senders(self.senders.iter().copied().collect())),
            Request::Length(text) => cx.respond(reply, &Response::Number(text.len() as u64)),
            Request::Twice => (0..2).for_each(|_| cx.respond(reply, &Response::Done)),
            Request::Hold => {
                self.held = Some(reply);
                self.holds += 1;
            }
            Request::Release => {
                cx.respond(reply, &Response::Number(self.holds));
                if let Some(held) = self.held.take() {
                    cx.respond(held, &Response::Done);
                }
            }
            Request::Halt => cx.out.halt("as requested"),
            Request::Panic => panic!("as requested"),
        }
    }

    fn disposition(response: &Response) -> Disposition {
        match response {
            Response::NotPrimary => Disposition::Redirect(Some(NodeId(0))),
            _ => Disposition::Completed,
        }
    }
}
