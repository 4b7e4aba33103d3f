//! Passes the events of a simulated run to the exporter.

use super::messages::{LateArrivals, SentMessages};
use super::rejected::RejectedOperations;
use super::spool::TracePiece;
use super::streams::{SentValue, StreamDirection};
use crate::otlp::{
    AttemptHandle, AttemptSender, ExportDecoder, ExportError, ExportSummary, RequestChannel, RequestKey,
    TraceExporter, TurnOutput, TurnTrigger, storage_name,
};
use crate::run::events::Descriptions;
use seedfast_boundary::{OWN_MESSAGES, ObservationKind};
use seedfast_sim::BTreeMap;
use seedfast_sim::stream::{StreamChunk, flag};
use seedfast_sim::trace::{Actor, Event, EventKind, TurnCause};
use std::ops::Range;
use std::rc::Rc;

/// What a message of the world carries.
#[derive(Clone)]
enum MessageContents {
    Frame(Option<TurnOutput>, Rc<[u8]>),
    /// A request or a response.
    Attempt(AttemptHandle),
    /// A chunk of a client's stream.
    Chunk {
        channel: RequestChannel,
        offsets: Range<u64>,
        is_last: bool,
    },
}

pub(super) struct SimulatedExport {
    exporter: TraceExporter,
    words: Descriptions,
    decoder: Option<Rc<dyn ExportDecoder>>,
    has_streams: bool,
    rejected: RejectedOperations,
    messages: SentMessages<MessageContents>,
    /// The node of each connection.
    servers: BTreeMap<u64, u8>,
    /// By their channel, and whether the client sends on them.
    streams: BTreeMap<(RequestChannel, bool), StreamDirection>,
    /// The index of each node's latest turn.
    turns: Vec<u64>,
    /// The index of the present event.
    event: u64,
    /// The time of the export at true time 0, and at the present event.
    start: u64,
    now: u64,
}

impl SimulatedExport {
    pub(super) fn new(
        exporter: TraceExporter,
        words: Descriptions,
        decoder: Option<Rc<dyn ExportDecoder>>,
        rejected: RejectedOperations,
        arrivals: LateArrivals,
        start: u64,
    ) -> Self {
        SimulatedExport {
            exporter,
            words,
            has_streams: decoder.as_ref().is_some_and(|decoder| decoder.has_streams()),
            decoder,
            rejected,
            messages: SentMessages::new(arrivals),
            servers: BTreeMap::new(),
            streams: BTreeMap::new(),
            turns: Vec::new(),
            event: 0,
            start,
            now: 0,
        }
    }

    pub(super) fn add_piece(&mut self, piece: &mut TracePiece<'_>) -> Result<(), ExportError> {
        // The outputs of a slow turn may come in a later piece.
        self.words.retain_turns(&self.turns);
        self.words.add_writes(piece.writes());
        for event in piece.events() {
            self.event = event.index;
            self.now = self.start.saturating_add(event.at.as_nanos());
            match event.who {
                Actor::Node(node) => self.add_node_event(node, &event)?,
                Actor::Client(client) => self.add_client_event(client, &event.what),
                Actor::World => {}
            }
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Result<ExportSummary, ExportError> {
        self.exporter.finish(self.now)
    }

    fn add_client_event(&mut self, client: u8, what: &EventKind<'_>) {
        match *what {
            EventKind::ClientRequest { connection, session, sequence, sent, bytes } => {
                self.servers.insert(connection, sent.to);
                let channel = RequestChannel { node: sent.to, connection, stream: 0 };
                if self.has_streams {
                    return self.send_requests(client, channel, sent.message, bytes);
                }
                let own = self.decoder.as_ref().and_then(|decoder| decoder.describe_request(bytes));
                let text = own.or_else(|| self.words.of_request(Actor::Node(sent.to), bytes));
                let attempt =
                    self.begin_attempt(client, self.now, channel, RequestKey { session, sequence }, text);
                self.messages.send(sent.message, MessageContents::Attempt(attempt));
            }
            EventKind::ClientResponse { message, .. } => {
                for attempt in self.receive(message, false) {
                    self.exporter.deliver_response(attempt, self.now);
                }
            }
            EventKind::ClientClose { connection, .. } | EventKind::ClientClosed { connection } => {
                if let Some(node) = self.servers.get(&connection) {
                    self.exporter.give_up(*node, connection, None, self.now);
                }
            }
            _ => {}
        }
    }

    fn begin_attempt(
        &mut self,
        client: u8,
        at: u64,
        channel: RequestChannel,
        key: RequestKey,
        text: Option<String>,
    ) -> AttemptHandle {
        let sender = AttemptSender {
            client,
            at,
            rejection: self.rejected.reason(client, key, at - self.start, &text),
        };
        let label = self.exporter.label(text, "request");
        self.exporter.begin_attempt(channel, key, label, Some(sender))
    }

    /// Returns the attempts whose requests or responses arrive with a message.
    fn receive(&mut self, message: u64, is_from_client: bool) -> Vec<AttemptHandle> {
        match self.messages.arrive(message, self.event) {
            Some(MessageContents::Attempt(attempt)) => vec![attempt],
            Some(MessageContents::Chunk { channel, offsets, is_last }) => {
                if is_last && !is_from_client {
                    self.end_stream(channel);
                }
                self.streams.entry((channel, is_from_client)).or_default().receive(offsets)
            }
            Some(MessageContents::Frame(..)) | None => Vec::new(),
        }
    }

    /// Notes that a client has sent or received the last chunk of a stream.
    fn end_stream(&mut self, channel: RequestChannel) {
        self.exporter.give_up(channel.node, channel.connection, Some(channel.stream), self.now);
    }

    /// Returns a chunk that is sent on a client's stream, with that stream and the values that it completes.
    fn send_chunk<'a>(
        &mut self,
        connection: RequestChannel,
        is_from_client: bool,
        message: u64,
        bytes: &'a [u8],
    ) -> Option<(StreamChunk<'a>, RequestChannel, Vec<SentValue>)> {
        let chunk = StreamChunk::decode(bytes).ok()?;
        let channel = RequestChannel { stream: chunk.stream, ..connection };
        let offsets = chunk.at..chunk.at + chunk.payload.len() as u64;
        self.messages.send(message, MessageContents::Chunk { channel, offsets, is_last: is_last(&chunk) });
        let stream = self.streams.entry((channel, is_from_client)).or_default();
        Some((chunk, channel, stream.send(&chunk, self.now, is_from_client, self.decoder.as_deref()?)))
    }

    fn send_requests(&mut self, client: u8, connection: RequestChannel, message: u64, bytes: &[u8]) {
        let Some((chunk, channel, values)) = self.send_chunk(connection, true, message, bytes) else {
            return;
        };
        for SentValue { value, bytes, at, end } in values {
            let Some(key) = value.key else { continue };
            let server = Actor::Node(channel.node);
            let text = value.description.or_else(|| self.words.of_request(server, &whole_chunk(&bytes)));
            let attempt = self.begin_attempt(client, at, channel, key, text);
            self.streams.entry((channel, true)).or_default().in_transit.push_back((end, attempt));
        }
        if is_last(&chunk) {
            self.end_stream(channel);
        }
    }

    fn send_responses(
        &mut self,
        connection: RequestChannel,
        message: u64,
        bytes: &[u8],
    ) -> Result<(), ExportError> {
        let Some((_, channel, values)) = self.send_chunk(connection, false, message, bytes) else {
            return Ok(());
        };
        for SentValue { value, bytes, end, .. } in values.into_iter().filter(|sent| sent.value.key.is_some())
        {
            let server = Actor::Node(channel.node);
            let text = value.description.or_else(|| self.words.of_response(server, &whole_chunk(&bytes)));
            let label = self.exporter.label(text, "response");
            if let Some(attempt) = self.exporter.respond(channel, value.key, self.now, label)? {
                self.streams.entry((channel, false)).or_default().in_transit.push_back((end, attempt));
            }
        }
        Ok(())
    }

    fn add_node_event(&mut self, node: u8, event: &Event<'_>) -> Result<(), ExportError> {
        let now = self.now;
        match event.what {
            EventKind::Turn { ref reason, .. } => self.add_turn(node, event.index, reason)?,
            EventKind::Send { frame, ref messages, .. } => {
                let contents = MessageContents::Frame(self.exporter.send(node, now), frame.into());
                messages.iter().for_each(|sent| self.messages.send(sent.message, contents.clone()));
            }
            EventKind::SetTimer { id, .. } => self.exporter.set_timer(node, now, id),
            EventKind::Submit { op, .. } | EventKind::Read { op, .. } | EventKind::Remote { op, .. } => {
                let contents = || self.words.of_write(self.turns[usize::from(node)], op).map(str::to_owned);
                let label = self.exporter.named(storage_name(&event.what), contents);
                self.exporter.submit(node, now, op, label);
            }
            EventKind::Respond { connection, sent, bytes } => {
                let channel = RequestChannel { node, connection, stream: 0 };
                if self.has_streams {
                    return self.send_responses(channel, sent.message, bytes);
                }
                let own = self.decoder.as_ref().and_then(|decoder| decoder.describe_response(bytes));
                let label =
                    self.exporter.label(own.or_else(|| self.words.of_response(event.who, bytes)), "response");
                let key = self.decoder.as_ref().and_then(|decoder| decoder.response_key(bytes));
                if let Some(attempt) = self.exporter.respond(channel, key, now, label)? {
                    self.messages.send(sent.message, MessageContents::Attempt(attempt));
                }
            }
            EventKind::Observe { kind, bytes } => {
                let describe = || match &self.decoder {
                    Some(decoder) => decoder.describe_step(ObservationKind(kind), bytes),
                    None => self.words.of_step(kind, bytes),
                };
                self.exporter.observe(node, ObservationKind(kind), bytes, describe);
            }
            EventKind::Down { .. } | EventKind::Halt { .. } => self.exporter.abandon(node, None, now),
            _ => {}
        }
        Ok(())
    }

    fn add_turn(&mut self, node: u8, index: u64, reason: &TurnCause<'_>) -> Result<(), ExportError> {
        self.turns.resize(self.turns.len().max(usize::from(node) + 1), 0);
        self.turns[usize::from(node)] = index;
        let mut requests = Vec::new();
        let trigger = match *reason {
            TurnCause::Receive { message, from, kind, .. } => self.message_trigger(message, from, kind),
            TurnCause::Request { message, .. } => {
                requests = self.receive(message, true);
                if requests.is_empty() { TurnTrigger::Empty } else { TurnTrigger::External("request") }
            }
            TurnCause::Timer { id } => {
                let own = self.words.of_write(index, OWN_MESSAGES);
                TurnTrigger::Timer(id, own.map(|text| self.exporter.label(Some(text.to_owned()), "message")))
            }
            TurnCause::Closed { connection } => {
                self.exporter.abandon(node, Some(connection), self.now);
                TurnTrigger::of(reason)
            }
            _ => TurnTrigger::of(reason),
        };
        self.exporter.begin_turn(node, self.now, trigger)?;
        requests.into_iter().for_each(|attempt| self.exporter.receive_request(attempt));
        for line in self.words.library_lines(index) {
            self.exporter.log(node, line.as_bytes());
        }
        Ok(())
    }

    fn message_trigger(&mut self, message: u64, from: u8, kind: u8) -> TurnTrigger {
        let contents = self.messages.arrive(message, self.event);
        let (sent, frame) = match &contents {
            Some(MessageContents::Frame(sent, frame)) => (*sent, &frame[..]),
            _ => (None, &[][..]),
        };
        let chunk = self.has_streams.then(|| StreamChunk::decode(frame).ok()).flatten();
        if chunk.is_some_and(|chunk| chunk.payload.is_empty()) {
            return TurnTrigger::Empty;
        }
        let describe = || {
            let text = self.words.of_frame(Actor::Node(from), kind, frame)?;
            // The position in a stream may come before the messages.
            match chunk.and_then(|chunk| text.strip_prefix(&chunk.to_string())) {
                Some(messages) => Some(messages.strip_prefix(": ")?.to_owned()),
                None => Some(text),
            }
        };
        let text = self.exporter.has_waiting_request().then(describe).flatten();
        TurnTrigger::Message { from, sent, label: self.exporter.label(text, "message") }
    }
}

fn is_last(chunk: &StreamChunk<'_>) -> bool {
    chunk.has(flag::END | flag::RESET)
}

/// Returns a chunk with exactly one value, as the processes of the full stack describe it.
fn whole_chunk(value: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    StreamChunk { payload: value, ..StreamChunk::default() }.encode(&mut bytes);
    bytes
}
