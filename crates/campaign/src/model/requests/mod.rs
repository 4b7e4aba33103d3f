//! Follows each attempt of a request to its response.
//!
//! Nothing on the wire says which request a message serves, so the turns between the two are found backwards: from the
//! turn that responded, along the trigger of each turn, to the request. `turns` keeps the triggers, `attempts` pairs
//! responses with requests, and `streams` finds both in the byte streams of the full stack. An attempt is returned when
//! it ends, and a turn is kept only while an earlier request waits.

mod attempts;
mod label;
mod streams;
mod turns;

pub(crate) use attempts::TracedAttempt;
pub(crate) use label::SpanLabel;
pub use label::{LabelPolicy, MAX_UNMASKED_TEXT};
pub(crate) use turns::{CriticalPath, TracedTurn, TurnOutput};

use super::{
    Descriptions, MessageDelivery, MessageKind, ModelEvent, OperationKind, RunFact, RunMessage, TurnInput,
};
use attempts::{AttemptHandle, AttemptSender, OpenAttempts, RequestChannel};
use seedfast_boundary::ObservationKind;
use seedfast_sim::otlp::{ExportDecoder, RequestKey};
use seedfast_sim::stream::{StreamChunk, flag};
use seedfast_sim::trace::Actor;
use seedfast_sim::{BTreeMap, Nanos};
use std::ops::Range;
use std::rc::Rc;
use streams::{SentValue, StreamDirection};
use turns::{TurnLog, TurnTrigger};

/// Maximum number of steps of one name in a row. A batch has a step for each entry, and is on the path of each.
const MAX_REPEATED_STEPS: usize = 8;
/// The same for logged lines.
const MAX_LINES: usize = 128;

/// A response of this node has no sequence number, and several requests wait on its connection.
pub(crate) struct AmbiguousResponse(pub(crate) u8);

/// Returns why a judge has rejected the request that a client sends with a key, at a time and with a description.
pub(crate) type RejectionFinder = Box<dyn FnMut(u8, RequestKey, Nanos, &Option<String>) -> Option<String>>;

/// What a message carries on behalf of requests.
#[derive(Clone)]
pub(super) enum MessageContents {
    /// A frame, with the turn that sent it.
    Frame(TurnOutput),
    /// A request or a response.
    Attempt(AttemptHandle),
    /// A chunk of a client's stream.
    Chunk { channel: RequestChannel, offsets: Range<u64>, is_last: bool },
}

pub(crate) struct RequestTracker {
    policy: LabelPolicy,
    decoder: Option<Rc<dyn ExportDecoder>>,
    has_streams: bool,
    pub(crate) rejection: RejectionFinder,
    turns: TurnLog,
    attempts: OpenAttempts,
    /// By their channel, and whether the client sends on them.
    streams: BTreeMap<(RequestChannel, bool), StreamDirection>,
    /// What is added to the time of each event.
    pub(crate) start: u64,
    /// The time of the present event.
    pub(crate) now: u64,
}

fn carry(message: &RunMessage, contents: MessageContents) {
    message.contents.get_or_init(|| contents);
}

fn is_last(chunk: &StreamChunk<'_>) -> bool {
    chunk.has(flag::END | flag::RESET)
}

/// Describes a value of a stream. The processes of the full stack describe only chunks.
fn describe_value(sent: &SentValue, message: &RunMessage, words: &Descriptions) -> Option<String> {
    sent.value.description.clone().or_else(|| {
        let mut chunk = Vec::new();
        StreamChunk { payload: &sent.bytes, ..StreamChunk::default() }.encode(&mut chunk);
        words.of_message(message.kind, message.from, message.to, &chunk)
    })
}

impl RequestTracker {
    pub(crate) fn new(policy: LabelPolicy, decoder: Option<Rc<dyn ExportDecoder>>) -> Self {
        RequestTracker {
            policy,
            has_streams: decoder.as_ref().is_some_and(|decoder| decoder.has_streams()),
            decoder,
            rejection: Box::new(|_, _, _, _| None),
            turns: TurnLog::default(),
            attempts: OpenAttempts::default(),
            streams: BTreeMap::new(),
            start: 0,
            now: 0,
        }
    }

    /// Whether a path may contain the present turn or the next one. Otherwise they need no descriptions.
    pub(crate) fn has_waiting_request(&self) -> bool {
        self.turns.has_waiting_request()
    }

    /// Adds the next event, and returns the attempts that have ended before it.
    pub(crate) fn add(
        &mut self,
        event: &ModelEvent<'_>,
        words: &Descriptions,
    ) -> Result<Vec<TracedAttempt>, AmbiguousResponse> {
        self.now = self.start.saturating_add(event.at);
        match (event.who, &event.fact) {
            (Actor::Node(node), RunFact::Turn { input, .. }) => {
                return Ok(self.add_turn(node, input, event, words));
            }
            (Actor::Node(node), _) => self.add_output(node, event, words)?,
            (Actor::Client(client), _) => self.add_client_event(client, event, words),
            (Actor::World, _) => {}
        }
        Ok(Vec::new())
    }

    /// Returns the attempts that are left at the end of the run.
    pub(crate) fn finish(self) -> impl Iterator<Item = TracedAttempt> {
        self.attempts.into_remaining()
    }

    fn add_client_event(&mut self, client: u8, event: &ModelEvent<'_>, words: &Descriptions) {
        match event.fact {
            RunFact::Send { kind, bytes, ref messages } => {
                let message = &messages[0];
                let node = message.outcome.to;
                match kind {
                    MessageKind::Request { connection, key } => {
                        let channel = RequestChannel { node, connection, stream: 0 };
                        if self.has_streams {
                            return self.send_requests(client, channel, message, bytes, words);
                        }
                        let text = self.describe_request(bytes, event, words);
                        let attempt = self.begin_attempt(Some((client, self.now)), channel, key, text);
                        carry(message, MessageContents::Attempt(attempt));
                    }
                    MessageKind::Close { connection } => {
                        self.attempts.give_up(node, connection, None, self.now)
                    }
                    MessageKind::Frame(_) | MessageKind::Response { .. } => {}
                }
            }
            RunFact::Turn { input: TurnInput::Message(ref response), .. } => {
                for attempt in self.receive(response, false) {
                    self.attempts.deliver(attempt, self.now);
                }
            }
            RunFact::Turn { input: TurnInput::BrokenConnection(connection, Some(ends)), .. } => {
                self.attempts.give_up(ends.node, connection, None, self.now);
            }
            _ => {}
        }
    }

    fn describe_request(&self, bytes: &[u8], event: &ModelEvent<'_>, words: &Descriptions) -> Option<String> {
        let own = self.decoder.as_ref().and_then(|decoder| decoder.describe_request(bytes));
        own.or_else(|| event.description(words))
    }

    /// `sender` is the client and the time of its send. A recording has neither.
    fn begin_attempt(
        &mut self,
        sender: Option<(u8, u64)>,
        channel: RequestChannel,
        key: RequestKey,
        text: Option<String>,
    ) -> AttemptHandle {
        let sender = sender.map(|(client, at)| AttemptSender {
            client,
            at,
            rejection: (self.rejection)(client, key, at - self.start, &text),
        });
        self.attempts.begin(channel, key, self.policy.label(text, "request"), sender)
    }

    /// Returns the attempts whose requests or responses arrive with a message.
    fn receive(&mut self, delivery: &MessageDelivery, is_from_client: bool) -> Vec<AttemptHandle> {
        match delivery.message.as_ref().and_then(|message| message.contents.get()).cloned() {
            Some(MessageContents::Attempt(attempt)) => vec![attempt],
            Some(MessageContents::Chunk { channel, offsets, is_last }) => {
                if is_last && !is_from_client {
                    self.end_stream(channel);
                }
                self.streams.entry((channel, is_from_client)).or_default().receive(offsets)
            }
            Some(MessageContents::Frame(_)) | None => Vec::new(),
        }
    }

    /// Notes that a client has sent or received the last chunk of a stream.
    fn end_stream(&mut self, channel: RequestChannel) {
        self.attempts.give_up(channel.node, channel.connection, Some(channel.stream), self.now);
    }

    /// Returns a chunk that is sent on a client's stream, with that stream and the values that it completes.
    fn send_chunk<'a>(
        &mut self,
        connection: RequestChannel,
        is_from_client: bool,
        message: &RunMessage,
        bytes: &'a [u8],
    ) -> Option<(StreamChunk<'a>, RequestChannel, Vec<SentValue>)> {
        let chunk = StreamChunk::decode(bytes).ok()?;
        let channel = RequestChannel { stream: chunk.stream, ..connection };
        let offsets = chunk.at..chunk.at + chunk.payload.len() as u64;
        carry(message, MessageContents::Chunk { channel, offsets, is_last: is_last(&chunk) });
        let stream = self.streams.entry((channel, is_from_client)).or_default();
        Some((chunk, channel, stream.send(&chunk, self.now, is_from_client, self.decoder.as_deref()?)))
    }

    fn send_requests(
        &mut self,
        client: u8,
        connection: RequestChannel,
        message: &RunMessage,
        bytes: &[u8],
        words: &Descriptions,
    ) {
        let Some((chunk, channel, values)) = self.send_chunk(connection, true, message, bytes) else {
            return;
        };
        for sent in values {
            let Some(key) = sent.value.key else { continue };
            let text = describe_value(&sent, message, words);
            let attempt = self.begin_attempt(Some((client, sent.at)), channel, key, text);
            self.streams.entry((channel, true)).or_default().in_transit.push_back((sent.end, attempt));
        }
        if is_last(&chunk) {
            self.end_stream(channel);
        }
    }

    fn send_responses(
        &mut self,
        connection: RequestChannel,
        message: &RunMessage,
        bytes: &[u8],
        words: &Descriptions,
    ) -> Result<(), AmbiguousResponse> {
        let Some((_, channel, values)) = self.send_chunk(connection, false, message, bytes) else {
            return Ok(());
        };
        for sent in values.into_iter().filter(|sent| sent.value.key.is_some()) {
            let label = self.policy.label(describe_value(&sent, message, words), "response");
            if let Some(attempt) =
                self.attempts.respond(channel, sent.value.key, self.now, label, &self.turns)?
            {
                self.streams.entry((channel, false)).or_default().in_transit.push_back((sent.end, attempt));
            }
        }
        Ok(())
    }

    fn add_output(
        &mut self,
        node: u8,
        event: &ModelEvent<'_>,
        words: &Descriptions,
    ) -> Result<(), AmbiguousResponse> {
        match event.fact {
            RunFact::Send { kind: MessageKind::Response { connection }, bytes, ref messages } => {
                let channel = RequestChannel { node, connection, stream: 0 };
                if self.has_streams {
                    return self.send_responses(channel, &messages[0], bytes, words);
                }
                let own = self.decoder.as_ref().and_then(|decoder| decoder.describe_response(bytes));
                let label = self.policy.label(own.or_else(|| event.description(words)), "response");
                let key = self.decoder.as_ref().and_then(|decoder| decoder.response_key(bytes));
                if let Some(attempt) = self.attempts.respond(channel, key, self.now, label, &self.turns)? {
                    carry(&messages[0], MessageContents::Attempt(attempt));
                }
            }
            RunFact::Send { ref messages, .. } if let Some(output) = self.turns.output(node, self.now) => {
                messages.iter().for_each(|message| carry(message, MessageContents::Frame(output)));
            }
            RunFact::Submit(ref operation) if let Some(output) = self.turns.output(node, self.now) => {
                let name = match operation.kind {
                    OperationKind::Read => "read",
                    OperationKind::Write => "write",
                    OperationKind::Sync => "sync",
                    OperationKind::Remote => "RDMA",
                };
                let label = self.policy.named(name, || operation.description(words).map(str::to_owned));
                operation.trigger.set(Some((output, label)));
            }
            RunFact::SetTimer { id, .. } => self.turns.set_timer(node, self.now, id),
            RunFact::Observe { kind: ObservationKind::LOG, bytes } => self.add_line(node, bytes),
            RunFact::Observe { kind, bytes } if self.has_waiting_request() => {
                let step = match &self.decoder {
                    Some(decoder) => decoder.describe_step(kind, bytes),
                    None => event.description(words),
                };
                let Some(step) = step else { return Ok(()) };
                let max_repeats = if self.policy.has_values() { MAX_REPEATED_STEPS } else { 1 };
                let name = label::leading_name(&step).unwrap_or("step");
                self.turns
                    .add_event(node, name, max_repeats, || self.policy.label(Some(step.clone()), "step"));
            }
            RunFact::Stop { .. } | RunFact::Halt => self.attempts.abandon(node, None, self.now),
            _ => {}
        }
        Ok(())
    }

    fn add_line(&self, node: u8, line: &[u8]) {
        if self.has_waiting_request() && self.policy.has_values() {
            let label = || SpanLabel::new("log", Some(String::from_utf8_lossy(line).into()));
            self.turns.add_event(node, "log", MAX_LINES, label);
        }
    }

    fn add_turn(
        &mut self,
        node: u8,
        input: &TurnInput,
        event: &ModelEvent<'_>,
        words: &Descriptions,
    ) -> Vec<TracedAttempt> {
        let mut requests = Vec::new();
        let trigger = match input {
            TurnInput::Message(delivery) => match delivery.kind {
                MessageKind::Request { connection, key } => {
                    requests = self.receive(delivery, true);
                    // A real client is not recorded, so its attempt begins with the arrival.
                    if let (None, Some(bytes)) = (&delivery.message, &delivery.bytes) {
                        let text = self.describe_request(bytes, event, words);
                        let channel = RequestChannel { node, connection, stream: 0 };
                        requests.push(self.begin_attempt(None, channel, key, text));
                    }
                    if requests.is_empty() { TurnTrigger::Empty } else { TurnTrigger::External("request") }
                }
                MessageKind::Close { connection } => {
                    self.attempts.abandon(node, Some(connection), self.now);
                    TurnTrigger::External("closed connection")
                }
                MessageKind::Frame(_) | MessageKind::Response { .. } => {
                    self.frame_trigger(delivery, event.who, words)
                }
            },
            TurnInput::Timer(id) => TurnTrigger::Timer(
                *id,
                event.description(words).map(|own| self.policy.label(Some(own), "message")),
            ),
            TurnInput::Completion { operation, .. } => {
                TurnTrigger::Completion(operation.as_ref().and_then(|operation| operation.trigger.take()))
            }
            TurnInput::EndOfBurst => TurnTrigger::EndOfBurst,
            TurnInput::Start(_) => TurnTrigger::External("start"),
            TurnInput::Command(_) => TurnTrigger::External("command"),
            TurnInput::BrokenConnection(..) => TurnTrigger::External("closed connection"),
            TurnInput::SendQueue => TurnTrigger::External("send queue"),
            TurnInput::RemoteWrite => TurnTrigger::External("RDMA"),
        };
        // Only now, because a turn may log after it has responded.
        let ended = self.attempts.take_ended().collect();
        self.turns.begin(node, self.now, trigger);
        requests.into_iter().for_each(|attempt| self.attempts.arrive(attempt, &mut self.turns));
        words.library_lines(event.index).iter().for_each(|line| self.add_line(node, line.as_bytes()));
        ended
    }

    fn frame_trigger(&self, delivery: &MessageDelivery, to: Actor, words: &Descriptions) -> TurnTrigger {
        let frame = delivery.bytes.as_deref().unwrap_or_default();
        let chunk = self.has_streams.then(|| StreamChunk::decode(frame).ok()).flatten();
        let Actor::Node(from) = delivery.from else { return TurnTrigger::Empty };
        if chunk.is_some_and(|chunk| chunk.payload.is_empty()) {
            return TurnTrigger::Empty;
        }
        let describe = || {
            let text = words.of_message(delivery.kind, delivery.from, to, frame)?;
            // The position in a stream may come before the messages.
            match chunk.and_then(|chunk| text.strip_prefix(&chunk.to_string())) {
                Some(messages) => Some(messages.strip_prefix(": ")?.to_owned()),
                None => Some(text),
            }
        };
        let text = self.has_waiting_request().then(describe).flatten();
        let sent = match delivery.message.as_ref().and_then(|message| message.contents.get()) {
            Some(MessageContents::Frame(sent)) => Some(*sent),
            _ => None,
        };
        TurnTrigger::Message { from, sent, label: self.policy.label(text, "message") }
    }
}
