//! A durable sum on node 0, with requests that make a node misbehave.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};
use std::hint::black_box;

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
    Spin,
    Recurse,
    Allocate,
    Exit,
    /// Takes this many milliseconds.
    Sleep(u64),
    /// Logs the text, and halts with it.
    Complain(String),
    /// Returns this many bytes.
    Read(usize),
    /// The same at the end of the burst.
    ReadLater(usize),
    /// Returns the number of `Hold`s so far.
    Holds,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Response {
    Number(u64),
    Senders(Vec<u8>),
    Done,
    NotPrimary,
    Text(String),
}

#[derive(Default)]
pub(crate) struct Tally {
    factor: u64,
    sum: u64,
    log: TypedLog<u64>,
    adding: VecDeque<ReplyTo>,
    held: Option<ReplyTo>,
    holds: u64,
    reads: Vec<(ReplyTo, usize)>,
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
        for (reply, length) in self.reads.drain(..) {
            cx.respond(reply, &Response::Text("x".repeat(length)));
        }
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
            Request::Holds => cx.respond(reply, &Response::Number(self.holds)),
            Request::Halt => cx.out.halt("as requested"),
            Request::Panic => panic!("as requested"),
            Request::Spin => sleep(u64::MAX),
            Request::Recurse => _ = black_box(recurse(0)),
            Request::Allocate => _ = black_box(Vec::<u8>::with_capacity(1 << 60)),
            Request::Exit => std::process::exit(9),
            Request::Sleep(millis) => {
                sleep(millis);
                cx.respond(reply, &Response::Done);
            }
            Request::Complain(text) => {
                cx.log(&text);
                cx.out.halt(&text);
            }
            Request::Read(length) => cx.respond(reply, &Response::Text("x".repeat(length))),
            Request::ReadLater(length) => self.reads.push((reply, length)),
        }
    }

    fn disposition(response: &Response) -> Disposition {
        match response {
            Response::NotPrimary => Disposition::Redirect(Some(NodeId(0))),
            _ => Disposition::Completed,
        }
    }
}

fn recurse(depth: u64) -> u64 {
    if black_box(depth) == u64::MAX { 0 } else { black_box(recurse(depth + 1)) + 1 }
}

#[expect(clippy::disallowed_methods, reason = "it stands for a long computation")]
fn sleep(millis: u64) {
    std::thread::sleep(std::time::Duration::from_millis(millis));
}
