//! gRPC over a stream of HTTP/2. The messages of a streaming call can be far apart in time, so each is shown by itself.

use super::frames::HalfStream;
use crate::wire::compression::decompressed;
use crate::wire::request::{RequestSubject, TypedRequest};
use crate::wire::text::{described, escaped};
use crate::wire::{WireCursor, WireExchange, WireMessage, protobuf};
use percent_encoding::percent_decode_str;
use seedfast_campaign::text::count;

const STATUSES: &str = "OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS \
    PERMISSION_DENIED RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE \
    DATA_LOSS UNAUTHENTICATED";
/// The statuses with which a working service answers, as it does with those of HTTP below 500.
const ORDINARY_STATUSES: [&str; 6] =
    ["OK", "INVALID_ARGUMENT", "NOT_FOUND", "ALREADY_EXISTS", "FAILED_PRECONDITION", "OUT_OF_RANGE"];

/// Returns what follows `application/grpc` in the media type, such as `+json`.
fn codec(half: &HalfStream) -> Option<&str> {
    let suffix = half.fields.get("content-type")?.split(';').next()?.strip_prefix("application/grpc")?;
    (suffix.is_empty() || suffix.starts_with('+')).then_some(suffix)
}

pub(super) fn is_grpc(half: &HalfStream) -> bool {
    codec(half).is_some() || (half.body.is_empty() && half.fields.get("grpc-status").is_some())
}

fn messages(half: &HalfStream) -> Vec<WireMessage> {
    let show = if matches!(codec(half), Some("" | "+proto")) { protobuf::message } else { escaped };
    let coding =
        half.fields.get("grpc-encoding").filter(|name| *name != "identity").unwrap_or("compressed data");
    let read = |from: &mut WireCursor<'_>| {
        let is_compressed = from.byte()? != 0;
        let length = from.big_endian(4)?;
        Some(decompressed(from.take(length)?, if is_compressed { coding } else { "" }, show))
    };
    let mut from = WireCursor::new(&half.body);
    let mut messages = Vec::new();
    while !from.rest.is_empty() {
        let start = from.at;
        let text = read(&mut from).unwrap_or_else(|| {
            from.take_up_to(usize::MAX);
            described(&half.body[start..], "an incomplete message")
        });
        messages
            .push(WireMessage { range: half.frame_of(start).start..half.frame_of(from.at - 1).end, text });
    }
    messages
}

pub(super) fn typed(path: &str) -> TypedRequest {
    TypedRequest::new("gRPC", RequestSubject::Procedure(path.to_owned()))
}

/// Returns the call with its first message, and adds the others to `streamed`.
pub(super) fn request(
    path: &str,
    half: &HalfStream,
    streamed: &mut Vec<WireExchange>,
) -> Option<WireMessage> {
    let mut call = WireMessage { range: half.frames.first()?.0.clone(), text: format!("gRPC {path}") };
    let mut messages = messages(half).into_iter();
    if let Some(first) = messages.next() {
        call.range.end = first.range.end;
        call.text += &format!(" {}", first.text);
    }
    if messages.len() > 0 {
        call.text += &format!(" (the first of {} messages)", messages.len() + 1);
    }
    call.text += &half.fields.text();
    for WireMessage { range, text } in messages {
        let exchange =
            streamed.push_mut(WireExchange::of_request(range, format!("gRPC {path} streams {text}")));
        exchange.typed = typed(path);
        exchange.traits.is_one_way = true;
    }
    Some(call)
}

/// Sets the reply to the status and the only message. Several messages are added to `streamed`.
pub(super) fn add_response(
    exchange: &mut WireExchange,
    path: &str,
    half: &HalfStream,
    streamed: &mut Vec<WireExchange>,
) {
    let messages = messages(half);
    let mut text = match half.fields.get("grpc-status") {
        Some(code) => {
            let name = code.parse().ok().and_then(|code| STATUSES.split(' ').nth(code));
            exchange.traits.is_error = name.is_none_or(|name| !ORDINARY_STATUSES.contains(&name));
            name.map_or_else(|| format!("status {code}"), str::to_owned)
        }
        // A server may send its headers long before it has a result.
        None if messages.is_empty() && !half.is_ended => return,
        None => {
            exchange.traits.is_error = half.is_ended;
            "(no status)".into()
        }
    };
    if let Some(details) =
        half.fields.get("grpc-message").filter(|details| !details.is_empty() && *details != text)
    {
        text += &format!(": {}", escaped(&percent_decode_str(details).collect::<Vec<_>>()));
    }
    match &messages[..] {
        [] => {}
        [only] => text += &format!(" {}", only.text),
        _ => {
            text += &format!(" after {}", count(messages.len() as u64, "message"));
            let alone = |WireMessage { range, text }| {
                WireExchange::of_server(range, format!("gRPC {path} streams {text}"))
            };
            streamed.extend(messages.into_iter().map(alone));
        }
    }
    exchange.reply = half.range().map(|range| WireMessage { range, text: text + &half.fields.text() });
}
