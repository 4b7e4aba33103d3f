//! Matches responses to requests. A connection does not: a response may be late, duplicated or missing, so each one
//! repeats the sequence number of its request.

use crate::{decode, encode};
use seedfast_boundary::{Buffer, BufferMut, ConnectionId, Input, Outbox};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

/// The address of a response: what a node stores while it works on a request.
///
/// ```
/// # use seedfast_boundary::*;
/// # use seedfast_typed::*;
/// /// Responds to the clients whose writes have been committed.
/// fn acknowledge(waiting: &mut Vec<ReplyTo>, cx: &mut Context<'_, impl TypedService<Response = bool>>) {
///     for reply in waiting.drain(..) {
///         cx.respond(reply, &true);
///     }
/// }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplyTo {
    connection: ConnectionId,
    sequence: u64,
}

impl ReplyTo {
    /// Decodes an input that is a request of this type, and returns it with the address of its response.
    pub fn request<T: DeserializeOwned>(input: &Input) -> Option<(T, ReplyTo)> {
        let reply_to = ReplyTo::of(input)?;
        Some((decode(&input.bytes()).ok()?, reply_to))
    }

    /// Returns the address of the response to any request. A runtime holds room for a request until it has a response,
    /// so a malformed one needs a response too.
    pub fn of(input: &Input) -> Option<ReplyTo> {
        let Input::Request { connection, sequence, .. } = *input else { return None };
        Some(ReplyTo { connection, sequence })
    }

    /// Sends the response.
    pub fn respond(self, response: &impl Serialize, out: &mut Outbox) {
        let (connection, bytes) = self.encode(response, out);
        out.respond(connection, bytes);
    }

    pub(crate) fn encode(self, response: &impl Serialize, out: &mut Outbox) -> (ConnectionId, Buffer) {
        (self.connection, encode(&(self.sequence, response), out.buffer()))
    }
}

/// The requests of one client that have no response yet, each with a value that the client needs to process it.
#[derive(Clone, Debug)]
pub struct PendingRequests<T> {
    last: u64,
    pending: BTreeMap<u64, T>,
}

impl<T> Default for PendingRequests<T> {
    fn default() -> Self {
        PendingRequests { last: 0, pending: BTreeMap::new() }
    }
}

impl<T> PendingRequests<T> {
    /// Registers a request. Returns the sequence number and the bytes to send.
    pub fn begin(&mut self, request: &impl Serialize, value: T, buffer: BufferMut) -> (u64, Buffer) {
        self.last += 1;
        self.pending.insert(self.last, value);
        (self.last, encode(request, buffer))
    }

    /// Decodes a response and returns it with the value of its request; `None` if that request is not pending.
    pub fn finish<R: DeserializeOwned>(&mut self, bytes: &[u8]) -> Option<(T, R)> {
        let (sequence, response) = decode::<(u64, R)>(bytes).ok()?;
        Some((self.pending.remove(&sequence)?, response))
    }

    /// Gives up all pending requests, so that their responses are ignored.
    pub fn abandon(&mut self) {
        self.pending.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::{GroupId, Output, SessionId};

    /// Returns the response of a node that doubles numbers.
    fn serve((sequence, bytes): (u64, Buffer)) -> Buffer {
        let (group, connection, session) = (GroupId(0), ConnectionId(1), SessionId::NONE);
        let input = Input::Request { group, connection, session, sequence, bytes };
        let (number, reply_to) = ReplyTo::request::<u32>(&input).expect("a request");
        let mut out = Outbox::new(false);
        reply_to.respond(&(number * 2), &mut out);
        let [Output::Respond { bytes, .. }] = out.outputs() else { panic!("one response") };
        bytes.clone()
    }

    #[test]
    fn late_reordered_and_duplicated_responses_are_matched() {
        let mut requests = PendingRequests::default();
        let late = serve(requests.begin(&1_u32, "abandoned", BufferMut::new()));
        requests.abandon();
        let first = serve(requests.begin(&2_u32, "first", BufferMut::new()));
        let second = serve(requests.begin(&3_u32, "second", BufferMut::new()));
        let matched = [&late, &second, &second, &first].map(|bytes| requests.finish::<u32>(bytes));
        assert_eq!(matched, [None, Some(("second", 6)), None, Some(("first", 4))]);
    }
}
