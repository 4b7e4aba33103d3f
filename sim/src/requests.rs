//! Faults at one request between two programs, and the traffic in which an exploration finds their places.
//!
//! A place is a TCP connection and offsets in its two streams, so that a kernel needs to know no protocol.

use crate::decoded::DecodedFault;
use crate::scene::Plan;
use crate::schedule::Nanos;
use serde::{Deserialize, Serialize};

/// The number of a plan that makes its run report [`Conversation`]s, if it is 1. It has no effect on the trace.
pub const RECORDS_TRAFFIC: &str = "record-traffic";

/// What happens to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RequestFault {
    /// The server receives the bytes before the request, and then both ends get a reset.
    LostRequest,
    /// Both ends get a reset when the server writes the reply, of which the caller receives nothing.
    LostReply,
    /// The reply, and all that follows it on the connection, arrives this much later.
    HeldReply(Nanos),
    /// The server's program is killed when it writes the reply, of which the caller receives nothing.
    ServerKilled,
    /// The caller's program is killed after the server has written the reply, and before it can read it.
    CallerKilled,
}

/// Where a request and its reply are in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RequestPlace {
    /// The node that has opened the connection.
    pub caller: u8,
    /// The node that has accepted it, which may be the same.
    pub server: u8,
    /// The connection, as in [`SocketChannel::stream`](crate::explanation::SocketChannel::stream).
    pub stream: u64,
    /// The number of bytes that the caller writes before the request.
    pub request: u64,
    /// The number of bytes that the server writes before the reply.
    pub reply: u64,
}

/// What a report calls a request. It has no effect on the trace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RequestLabel {
    /// The request without its values: `RPUSH`, `INSERT INTO jobs`.
    pub shape: String,
    /// The line of the user's code that sends it, if that is known: `rq/queue.py:412`.
    pub line: String,
    /// The function of that line.
    pub function: String,
    /// A digest of the test and the error that the fault has caused, by which a later run recognises them.
    pub symptom: String,
}

/// One fault at one request. The run before it is that without the fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RequestDeviation {
    /// What happens.
    pub fault: RequestFault,
    /// Where it happens.
    pub place: RequestPlace,
    /// The request in words.
    #[serde(default)]
    pub label: RequestLabel,
}

impl RequestDeviation {
    /// Returns the first one of a plan.
    pub fn of_plan(plan: &Plan) -> Option<Self> {
        plan.schedule.faults.iter().find_map(|timed| match DecodedFault::of(&timed.fault) {
            DecodedFault::Request(deviation) => Some(deviation),
            _ => None,
        })
    }

    /// Describes it as a clause, with the names of the nodes: ``the reply to `RPUSH` at queue.py:412 is lost``.
    pub fn clause(&self, names: &[String]) -> String {
        let name = |node: u8| names.get(usize::from(node)).cloned().unwrap_or_else(|| format!("n{node}"));
        let RequestLabel { shape, line, .. } = &self.label;
        let mut request = match shape.as_str() {
            "" => format!("a request from {} to {}", name(self.place.caller), name(self.place.server)),
            shape => format!("`{shape}`"),
        };
        if !line.is_empty() {
            request += &format!(" at {line}");
        }
        match self.fault {
            RequestFault::LostRequest => format!("the connection is reset before {request} arrives"),
            RequestFault::LostReply => format!("the reply to {request} is lost"),
            RequestFault::HeldReply(hold) => {
                format!("the reply to {request} is {:?} late", core::time::Duration::from_nanos(hold))
            }
            RequestFault::ServerKilled => {
                format!("{} is killed before it replies to {request}", name(self.place.server))
            }
            RequestFault::CallerKilled => {
                format!("{} is killed before it reads the reply to {request}", name(self.place.caller))
            }
        }
    }
}

/// One write to a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamWrite {
    /// Its time, on the monotonic clock of its node.
    pub at: Nanos,
    /// The number of bytes that this side had written before.
    pub written: u64,
    /// The number of bytes that it had read.
    pub read: u64,
}

/// The traffic of one TCP connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conversation {
    /// The connection, with the lengths of its two streams as the offsets.
    pub end: RequestPlace,
    /// The server's port.
    pub port: u16,
    /// Whether the caller's program, and the server's, is restarted after a kill.
    pub restarts: [bool; 2],
    /// What the caller and the server have written; only the beginning if that is very much.
    pub bytes: [Vec<u8>; 2],
    /// The writes of the caller and of the server.
    pub writes: [Vec<StreamWrite>; 2],
    /// When the caller closed its socket.
    pub closed: Option<Nanos>,
}
