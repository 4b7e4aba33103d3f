//! A database with the operations of every workload. Node 0 logs and executes all requests, and the others redirect.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Put(u64, u64),
    Get(u64),
    Cas(u64, u64, u64),
    Add(u64),
    Push(u64),
    Pop,
    List,
    Poll(Option<u64>),
    Open(Vec<u64>),
    Transfer(u64, u64, u64),
    Txn(Vec<(u64, Option<u64>)>),
    /// Executed once for each client and sequence number.
    Once(u64, u64, Box<Request>),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Response {
    Done,
    Mismatch,
    Value(Option<u64>),
    List(Vec<u64>),
    Records(Vec<(u64, u64)>),
    Lists(Vec<Vec<u64>>),
    NotPrimary,
}

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Database {
    pub(crate) registers: BTreeMap<u64, u64>,
    items: VecDeque<u64>,
    lists: BTreeMap<u64, Vec<u64>>,
    responses: BTreeMap<(u64, u64), Response>,
}

impl ReferenceModel for Database {
    type Request = Request;
    type Response = Response;

    fn apply(&mut self, request: &Request) -> Response {
        match request.clone() {
            Request::Get(key) => return Response::Value(self.registers.get(&key).copied()),
            Request::Cas(key, old, _) if self.registers.get(&key) != Some(&old) => return Response::Mismatch,
            Request::Put(key, value) | Request::Cas(key, _, value) => _ = self.registers.insert(key, value),
            Request::Add(amount) => {
                *self.registers.entry(0).or_default() += amount;
                return self.apply(&Request::Get(0));
            }
            Request::Push(item) => self.items.push_back(item),
            Request::Pop => return Response::Value(self.items.pop_front()),
            Request::List => return Response::List(self.items.clone().into()),
            Request::Poll(after) => {
                let records = (0..).zip(self.items.clone()).filter(|(offset, _)| Some(*offset) > after);
                return Response::Records(records.take(20).collect());
            }
            Request::Open(balances) if self.items.is_empty() => self.items = balances.into(),
            Request::Open(_) => {}
            Request::Transfer(from, _, amount) if self.items.get(from as usize) < Some(&amount) => {
                return Response::Mismatch;
            }
            Request::Transfer(from, to, amount) => {
                self.items[from as usize] -= amount;
                self.items[to as usize] += amount;
            }
            Request::Txn(steps) => {
                let reads = steps.into_iter().filter_map(|(key, write)| {
                    let list = self.lists.entry(key).or_default();
                    list.extend(write);
                    write.is_none().then(|| list.clone())
                });
                return Response::Lists(reads.collect());
            }
            Request::Once(client, sequence, request) => {
                let earlier = self.responses.get(&(client, sequence)).cloned();
                let response = earlier.unwrap_or_else(|| self.apply(&request));
                self.responses.insert((client, sequence), response.clone());
                return response;
            }
        }
        Response::Done
    }
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Bug {
    #[default]
    None,
    /// Recovery ignores the log.
    Amnesia,
    /// The other nodes serve reads from their empty databases.
    StaleRead,
    /// A node that has found records in its log never responds again.
    Stall,
    WrongType,
}

#[derive(Default)]
pub(crate) struct Primary {
    bug: Bug,
    is_stalled: bool,
    pub(crate) database: Database,
    log: TypedLog<Request>,
    waiting: VecDeque<ReplyTo>,
}

pub(crate) fn primary(bug: Bug) -> Protocol<Primary> {
    Protocol::new("primary", 2, move |_| Primary { bug, ..Primary::default() })
}

impl TypedProcess for Primary {
    type Message = ();

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        if cx.node == NodeId(0) {
            cx.log("is primary");
            self.log.open(start, DeviceId(0), cx.out);
        }
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let Some(event) = self.log.input(&input, cx.out) else { return };
        for request in event.records {
            if !event.is_recovery {
                let response = self.database.apply(&request);
                cx.observe(|| self.database.registers.len());
                cx.respond(self.waiting.pop_front().unwrap(), &response);
            } else if self.bug != Bug::Amnesia {
                self.database.apply(&request);
                self.is_stalled = self.bug == Bug::Stall;
            }
        }
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("{} keys", self.database.registers.len()))
    }
}

impl TypedService for Primary {
    type Request = Request;
    type Response = Response;

    fn request(&mut self, request: Request, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        match (self.bug, &request) {
            _ if self.is_stalled => {}
            (Bug::WrongType, _) => reply.respond(&"a string", cx.out),
            (Bug::StaleRead, Request::Get(_)) if cx.node != NodeId(0) => {
                cx.respond(reply, &Response::Value(None))
            }
            _ => match self.log.append(request) {
                Ok(()) => self.waiting.push_back(reply),
                Err(_) => cx.respond(reply, &Response::NotPrimary),
            },
        }
    }

    fn disposition(response: &Response) -> Disposition {
        match response {
            Response::NotPrimary => Disposition::Redirect(Some(NodeId(0))),
            _ => Disposition::Completed,
        }
    }

    fn is_idempotent(request: &Request) -> bool {
        matches!(request, Request::Get(_) | Request::Once(..))
    }
}

pub(crate) fn returned(response: &Response) -> Returned {
    match response.clone() {
        Response::Done => Returned::Done,
        Response::Mismatch | Response::NotPrimary => Returned::Mismatch,
        Response::Value(value) => Returned::Value(value),
        Response::List(items) => Returned::Elements(items),
        Response::Records(records) => Returned::Records(records),
        Response::Lists(lists) => Returned::Lists(lists),
    }
}

pub(crate) fn with_registers(bug: Bug) -> Protocol<Primary> {
    primary(bug).clients(2, ClientWorkload::registers(Request::Put, Request::Get, returned).operations(40))
}
