//! Translates a client's stream to one node into RESP. Requests are sent as a Redis client sends them, and replies,
//! including errors, are translated into the responses that the native protocol would give.
//!
//! Such a client has no session: requests to open one are answered here, and its commands must be of the kind that
//! replicas do not deduplicate. Between them it sends commands that the node answers itself, which checks that replies
//! arrive in order.

use super::limits::is_timeout;
use super::server::resp_address;
use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_core::{Buffer, NodeId, SessionId};
use seedfast_kv::resp::answer::{RespValue, take};
use seedfast_kv::resp::ask;
use seedfast_kv::resp::reply::words;
use seedfast_kv::{Command, Error, Reply};
use std::collections::VecDeque;

/// The request that the next reply belongs to.
enum AwaitedReply {
    Hello,
    Echo(Vec<u8>),
    /// A simple string with this text.
    Line(&'static str),
    Request {
        session: SessionId,
        sequence: u64,
        shape: ReplyType,
    },
}

/// The type of a reply, which RESP does not encode.
enum ReplyType {
    Plain,
    /// Null means that the condition of a set did not hold.
    Set,
    /// An array holds the replies to a transaction's commands.
    Transaction(Vec<ReplyType>),
}

impl ReplyType {
    fn of(command: &Command<'_>) -> Self {
        match command {
            Command::Set { return_old: false, .. } => ReplyType::Set,
            Command::Transaction { commands, .. } => {
                let part = |part| Command::decode(part).map_or(ReplyType::Plain, |part| ReplyType::of(&part));
                ReplyType::Transaction(commands.iter().map(part).collect())
            }
            _ => ReplyType::Plain,
        }
    }
}

/// The requests of one stream that have no reply yet, in order.
pub struct Dialogue {
    pending: VecDeque<AwaitedReply>,
    nodes: u8,
    echoes: u64,
}

impl Dialogue {
    /// Begins a stream in version 2 of the protocol, or requests version 3 if `third` is set.
    pub fn new(nodes: u8, third: bool, out: &mut Vec<u8>) -> Self {
        let mut dialogue = Dialogue { pending: VecDeque::new(), nodes, echoes: 0 };
        if third {
            ask::words(&[b"HELLO", b"3"], out);
            dialogue.pending.push_back(AwaitedReply::Hello);
        }
        dialogue
    }

    /// Sends a command that the node answers itself.
    pub fn echo(&mut self, out: &mut Vec<u8>) {
        self.echoes += 1;
        let word = self.echoes.to_string().into_bytes();
        ask::words(&[b"ECHO", &word], out);
        self.pending.push_back(AwaitedReply::Echo(word));
    }

    /// Encodes a request in RESP, or returns its response if RESP has no equivalent.
    pub fn put(
        &mut self,
        session: SessionId,
        sequence: u64,
        bytes: &[u8],
        out: &mut Vec<u8>,
    ) -> Option<Buffer> {
        let request = Request::decode(bytes).expect("this process encoded it");
        if request.verb == Verb::OpenSession {
            // The session id is never used, because commands are sent without a session.
            return Some(answer(Status::Done, None, SessionId(1), sequence, &[]));
        }
        assert!(request.verb != Verb::Command, "RESP has no sessions");
        let command = Command::decode(request.payload).expect("this process encoded it");
        ask::request(&command, out);
        let shape = ReplyType::of(&command);
        if let ReplyType::Transaction(parts) = &shape {
            self.pending.push_back(AwaitedReply::Line("OK"));
            self.pending.extend(parts.iter().map(|_| AwaitedReply::Line("QUEUED")));
        }
        self.pending.push_back(AwaitedReply::Request { session, sequence, shape });
        None
    }

    /// Decodes the first response in the received bytes, if it is complete. An invalid reply gives an empty response.
    pub fn take(&mut self, received: &mut Vec<u8>) -> Option<Buffer> {
        loop {
            let reply = match take(received) {
                // The end of the stream follows.
                Ok(Some(reply)) if is_timeout(&reply) => return None,
                Ok(Some(reply)) => reply,
                Ok(None) => return None,
                Err(_) => {
                    received.clear();
                    return Some(Buffer::new());
                }
            };
            match (self.pending.pop_front(), reply) {
                (Some(AwaitedReply::Hello), RespValue::Row(_)) => {}
                (Some(AwaitedReply::Echo(word)), RespValue::Bytes(bytes)) if word == bytes => {}
                (Some(AwaitedReply::Line(text)), RespValue::Line(line)) if text == line => {}
                (Some(AwaitedReply::Request { session, sequence, shape }), reply) => {
                    return Some(self.meaning(session, sequence, &shape, &reply));
                }
                _ => return Some(Buffer::new()),
            }
        }
    }

    fn meaning(&self, session: SessionId, sequence: u64, shape: &ReplyType, reply: &RespValue) -> Buffer {
        let refused = |status, leader| answer(status, leader, session, sequence, &[]);
        if let RespValue::Error(text) = reply {
            match text.split(' ').next() {
                Some("MOVED") => {
                    let to = text.rsplit(' ').next();
                    let leader = (0..self.nodes).map(NodeId).find(|node| to == Some(&*resp_address(*node)));
                    // A redirect that names no known node is invalid.
                    return if leader.is_some() { refused(Status::NotLeader, leader) } else { Buffer::new() };
                }
                Some("CLUSTERDOWN") => return refused(Status::NotLeader, None),
                Some("BUSY") => return refused(Status::Overloaded, None),
                Some("UNKNOWN") => return refused(Status::InDoubt, None),
                _ => {}
            }
        }
        match encoded(reply, shape) {
            Some(payload) => answer(Status::Done, None, session, sequence, &payload),
            None => Buffer::new(),
        }
    }
}

/// Encodes a reply as the store does. Returns `None` if the store never gives such a reply.
fn encoded(reply: &RespValue, shape: &ReplyType) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    let mut write = |reply: &Reply<'_>| reply.encode(&mut out);
    match (reply, shape) {
        // The store refused the command because of its size.
        (RespValue::Error(text), _) => {
            let text = match shape {
                ReplyType::Transaction(_) => {
                    text.strip_prefix("EXECABORT Transaction discarded because of: ")?
                }
                _ => text,
            };
            let error = [Error::TooLarge, Error::Full].into_iter().find(|error| text == words(*error))?;
            write(&Reply::Error(error));
        }
        (RespValue::Line(text), _) if text == "OK" => write(&Reply::Ok),
        (RespValue::Line(_), _) => return None,
        (RespValue::Integer(number), _) => write(&Reply::Integer(*number)),
        (RespValue::Bytes(bytes), _) => write(&Reply::Bytes(bytes)),
        (RespValue::Null, ReplyType::Set) => write(&Reply::NotSwapped),
        (RespValue::Null, _) => write(&Reply::Nil),
        (RespValue::Row(items), ReplyType::Transaction(shapes)) if items.len() == shapes.len() => {
            let parts = items.iter().zip(shapes).map(|(item, shape)| encoded(item, shape));
            let parts: Vec<Vec<u8>> = parts.collect::<Option<_>>()?;
            let parts: Result<Vec<Reply<'_>>, _> = parts.iter().map(|part| Reply::decode(part)).collect();
            write(&Reply::Several(parts.ok()?));
        }
        (RespValue::Row(items), _) => {
            let item = |item: &RespValue| match item {
                RespValue::Bytes(bytes) => Some(bytes.clone()),
                _ => None,
            };
            let items: Vec<_> = items.iter().map(item).collect();
            write(&Reply::List(items.iter().map(Option::as_deref).collect()));
        }
    }
    Some(out)
}

fn answer(
    status: Status,
    leader: Option<NodeId>,
    session: SessionId,
    sequence: u64,
    payload: &[u8],
) -> Buffer {
    let mut bytes = Vec::new();
    Response { status, leader, session, sequence, payload }.encode(&mut bytes);
    Buffer::from(bytes)
}
