//! The attempts that have not ended, and the pairing of each response with its request.

use super::AmbiguousResponse;
use super::label::SpanLabel;
use super::turns::{CriticalPath, TracedTurn, TurnLog};
use seedfast_sim::otlp::RequestKey;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;

/// What carries requests to a node, and their responses back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestChannel {
    /// The node.
    pub(crate) node: u8,
    /// The connection, as the world or the node's runtime numbers it.
    pub(crate) connection: u64,
    /// In the full stack, the stream on that connection; otherwise 0.
    pub(crate) stream: u64,
}

/// Identifies an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AttemptHandle {
    pub(crate) channel: RequestChannel,
    pub(crate) sequence: u64,
    /// It counts the attempts of the run.
    pub(crate) number: u64,
}

/// The client's side of an attempt.
pub(crate) struct AttemptSender {
    /// The number of the client.
    pub(crate) client: u8,
    /// When it sent the request.
    pub(crate) at: u64,
    /// Why a judge has rejected the operation, if one has.
    pub(crate) rejection: Option<String>,
}

pub(crate) struct TracedResponse {
    pub(crate) at: u64,
    pub(crate) label: SpanLabel,
    pub(crate) path: CriticalPath,
}

pub(crate) struct TracedAttempt {
    pub(crate) handle: AttemptHandle,
    session: u64,
    pub(crate) request: SpanLabel,
    pub(crate) sender: Option<AttemptSender>,
    pub(crate) arrival: Option<Rc<TracedTurn>>,
    pub(crate) response: Option<TracedResponse>,
    /// When the response reached the client.
    pub(crate) delivered: Option<u64>,
    /// When the client closed the connection, or sent the request on it again.
    pub(crate) given_up: Option<u64>,
    /// When the node lost the request, with its connection or in a crash.
    pub(crate) abandoned: Option<u64>,
}

impl TracedAttempt {
    /// Returns the turn of its request, while the node may respond to it.
    fn waiting_turn(&self) -> Option<&TracedTurn> {
        self.arrival.as_deref().filter(|_| self.response.is_none() && self.abandoned.is_none())
    }
}

#[derive(Default)]
pub(super) struct OpenAttempts {
    open: BTreeMap<AttemptHandle, Box<TracedAttempt>>,
    ended: Vec<AttemptHandle>,
    count: u64,
}

/// Returns the range of the handles with these parts. `None` stands for any, and so must all parts after it.
fn handles(
    node: u8,
    connection: Option<u64>,
    stream: Option<u64>,
    sequence: Option<u64>,
) -> RangeInclusive<AttemptHandle> {
    let bound = |any| AttemptHandle {
        channel: RequestChannel {
            node,
            connection: connection.unwrap_or(any),
            stream: stream.unwrap_or(any),
        },
        sequence: sequence.unwrap_or(any),
        number: any,
    };
    bound(0)..=bound(u64::MAX)
}

impl RequestChannel {
    fn handles(self, sequence: Option<u64>) -> RangeInclusive<AttemptHandle> {
        handles(self.node, Some(self.connection), Some(self.stream), sequence)
    }
}

impl OpenAttempts {
    pub(super) fn begin(
        &mut self,
        channel: RequestChannel,
        key: RequestKey,
        request: SpanLabel,
        sender: Option<AttemptSender>,
    ) -> AttemptHandle {
        if let Some(sender) = &sender {
            let earlier = self.open.range_mut(channel.handles(Some(key.sequence)));
            for (_, retried) in earlier.filter(|(_, attempt)| attempt.session == key.session) {
                retried.given_up.get_or_insert(sender.at);
            }
        }
        let handle = AttemptHandle { channel, sequence: key.sequence, number: self.count };
        self.count += 1;
        let attempt = TracedAttempt {
            handle,
            session: key.session,
            request,
            sender,
            arrival: None,
            response: None,
            delivered: None,
            given_up: None,
            abandoned: None,
        };
        self.open.insert(handle, Box::new(attempt));
        handle
    }

    pub(super) fn arrive(&mut self, handle: AttemptHandle, turns: &mut TurnLog) {
        if let Some(attempt) = self.open.get_mut(&handle) {
            attempt.arrival = turns.add_request(handle.channel.node, handle.number);
        }
    }

    /// Returns the attempt to which a response in the present turn belongs.
    fn find(
        &self,
        channel: RequestChannel,
        key: Option<RequestKey>,
        turns: &TurnLog,
    ) -> Result<Option<AttemptHandle>, AmbiguousResponse> {
        let candidates = self.open.range(channel.handles(key.map(|key| key.sequence)));
        let mut waiting = candidates.map(|(_, attempt)| attempt).filter(|one| one.waiting_turn().is_some());
        let present = turns.latest(channel.node).map(|turn| turn.number);
        let certain = waiting.clone().find(|attempt| match key {
            Some(key) => attempt.session == key.session,
            None => attempt.waiting_turn().map(|turn| turn.number) == present,
        });
        let oldest = waiting.next();
        if certain.is_none() && key.is_none() && waiting.next().is_some() {
            return Err(AmbiguousResponse(channel.node));
        }
        Ok(certain.or(oldest).map(|attempt| attempt.handle))
    }

    pub(super) fn respond(
        &mut self,
        channel: RequestChannel,
        key: Option<RequestKey>,
        at: u64,
        label: SpanLabel,
        turns: &TurnLog,
    ) -> Result<Option<AttemptHandle>, AmbiguousResponse> {
        let Some(handle) = self.find(channel, key, turns)? else { return Ok(None) };
        let attempt = self.open.get_mut(&handle).expect("it was just found");
        let request = attempt.waiting_turn().expect("only such attempts are found");
        request.waiting.update(|count| count - 1);
        attempt.response = Some(TracedResponse { at, label, path: turns.path_to(request) });
        if attempt.sender.is_none() {
            self.ended.push(handle);
        }
        Ok(Some(handle))
    }

    pub(super) fn deliver(&mut self, handle: AttemptHandle, at: u64) {
        if let Some(attempt) = self.open.get_mut(&handle) {
            attempt.delivered = Some(at);
            self.ended.push(handle);
        }
    }

    /// The attempts stay open, because their requests may still arrive and take effect.
    pub(super) fn give_up(&mut self, node: u8, connection: u64, stream: Option<u64>, at: u64) {
        for (_, attempt) in self.open.range_mut(handles(node, Some(connection), stream, None)) {
            attempt.given_up.get_or_insert(at);
        }
    }

    pub(super) fn abandon(&mut self, node: u8, connection: Option<u64>, at: u64) {
        for (handle, attempt) in self.open.range_mut(handles(node, connection, None, None)) {
            let Some(request) = attempt.waiting_turn() else { continue };
            request.waiting.update(|count| count - 1);
            attempt.abandoned = Some(at);
            if attempt.sender.is_none() {
                self.ended.push(*handle);
            }
        }
    }

    pub(super) fn take_ended(&mut self) -> impl Iterator<Item = TracedAttempt> {
        self.ended.drain(..).filter_map(|handle| Some(*self.open.remove(&handle)?))
    }

    pub(super) fn into_remaining(self) -> impl Iterator<Item = TracedAttempt> {
        self.open.into_values().map(|attempt| *attempt)
    }
}
