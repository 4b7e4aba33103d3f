//! Decodes the requests, the responses and the steps of replicas, for the export of their traces.

use crate::full_stack::server::RESP;
use crate::oracles::ProtocolStep;
use crate::words::{self, Notation};
use seedfast_core::ObservationKind;
use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_core::codec::Reader;
use seedfast_kv::resp::answer::{self, RespValue};
use seedfast_kv::resp::{Limits, Parser, ask};
use seedfast_kv::{Command, Reply};
use seedfast_sim::otlp::{ExportDecoder, RequestKey, StreamBytes, StreamValue};
use std::fmt::Write as _;

/// Maximum number of arguments or elements that a description has.
const MAX_PARTS: usize = 16;
/// Maximum number of bytes that it has of each.
const MAX_BYTES: usize = 200;

/// The traffic of replicas. By default they have one group with the store, and get whole requests.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplicaTraffic {
    pub(crate) notation: Notation,
    pub(crate) has_streams: bool,
    /// Whether a request ends with the number of its group, and an observation begins with it.
    pub(crate) has_groups: bool,
}

fn add_quoted(text: &mut String, bytes: &[u8]) {
    let cut = if bytes.len() > MAX_BYTES { ".." } else { "" };
    _ = write!(text, " \"{}{cut}\"", bytes[..bytes.len().min(MAX_BYTES)].escape_ascii());
}

/// Describes the first request in RESP as `SET "key" "value"`, and returns its length.
fn redis_request(bytes: &[u8]) -> Option<(String, usize)> {
    let mut parser = Parser::new(Limits::DEFAULT);
    let (arguments, length) = parser.next(bytes).ok()?;
    let arguments = arguments?;
    let mut text = arguments.get(0).escape_ascii().to_string().to_ascii_uppercase();
    arguments.from(1).take(MAX_PARTS).for_each(|argument| add_quoted(&mut text, argument));
    Some((text, length))
}

fn add_redis_reply(text: &mut String, reply: &RespValue) {
    match reply {
        RespValue::Line(line) | RespValue::Error(line) => _ = write!(text, " {line}"),
        RespValue::Integer(number) => _ = write!(text, " {number}"),
        RespValue::Bytes(bytes) => add_quoted(text, bytes),
        RespValue::Null => text.push_str(" null"),
        RespValue::Row(row) => row.iter().take(MAX_PARTS).for_each(|part| add_redis_reply(text, part)),
    }
}

/// Describes the first reply in RESP, and returns its length.
fn redis_reply(bytes: &[u8]) -> Option<(String, usize)> {
    let mut rest = bytes.to_vec();
    let mut text = String::new();
    add_redis_reply(&mut text, &answer::take(&mut rest).ok()??);
    Some((text.trim_start().to_owned(), bytes.len() - rest.len()))
}

impl ExportDecoder for ReplicaTraffic {
    fn response_key(&self, response: &[u8]) -> Option<RequestKey> {
        let response = Response::decode(response).ok()?;
        Some(RequestKey { session: response.session.0, sequence: response.sequence })
    }

    fn describe_step(&self, kind: ObservationKind, bytes: &[u8]) -> Option<String> {
        let step = ProtocolStep::decode(kind, bytes.get(usize::from(self.has_groups)..)?).ok()??;
        Some(format!("{step:?}"))
    }

    fn describe_request(&self, request: &[u8]) -> Option<String> {
        let length = request.len().checked_sub(self.has_groups.into())?;
        let Request { verb, payload, .. } = Request::decode(&request[..length]).ok()?;
        if let (Notation::Store, Ok(command)) = (self.notation, Command::decode(payload)) {
            let mut bytes = Vec::new();
            ask::request(&command, &mut bytes);
            if let Some((text, _)) = redis_request(&bytes) {
                return Some(text);
            }
        }
        let mut text = format!("{verb:?}");
        if verb != Verb::OpenSession {
            add_quoted(&mut text, payload);
        }
        Some(text)
    }

    fn describe_response(&self, response: &[u8]) -> Option<String> {
        let Response { status, payload, .. } = Response::decode(response).ok()?;
        let mut text = format!("{status:?}");
        let is_reply = matches!(self.notation, Notation::Store) && status == Status::Done;
        if is_reply && payload.len() <= MAX_BYTES && Reply::decode(payload).is_ok() {
            _ = write!(text, " {}", words::reply(payload));
        } else if !payload.is_empty() {
            add_quoted(&mut text, payload);
        }
        Some(text)
    }

    /// A recording has decoded commands, and their descriptions begin with words of this program.
    fn is_name(&self, _: &str) -> bool {
        true
    }

    fn has_streams(&self) -> bool {
        self.has_streams
    }

    fn first_value(&self, stream: StreamBytes<'_>) -> Option<StreamValue> {
        let StreamBytes { port, is_from_client, position, bytes } = stream;
        if port == RESP {
            let (text, length) = if is_from_client { redis_request(bytes) } else { redis_reply(bytes) }?;
            // RESP has no sequence numbers, because it replies in order.
            let key = RequestKey { session: 0, sequence: position + 1 };
            return Some(StreamValue { length, key: Some(key), description: Some(text) });
        }
        let mut reader = Reader::new(bytes);
        let frame = reader.block().ok()?;
        let (key, description) = if is_from_client {
            let mut fields = Reader::new(frame);
            let key = RequestKey { session: fields.u64().ok()?, sequence: fields.u64().ok()? };
            (Some(key), self.describe_request(&frame[fields.position()..]))
        } else {
            (self.response_key(frame), self.describe_response(frame))
        };
        Some(StreamValue { length: reader.position(), key, description })
    }
}
