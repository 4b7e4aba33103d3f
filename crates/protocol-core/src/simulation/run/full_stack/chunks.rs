//! Describes a chunk of a stream by the protocol's values in it. One that begins within a value has only its length.

use seedfast_boundary::Process;
use seedfast_boundary::codec::Reader;
use seedfast_runtime::transport::{HEADER, peek};
use seedfast_runtime_sim::{StreamChunk, flag};

/// Describes the value with which some bytes begin, and returns its length with its framing.
type FirstValue<'a> = &'a dyn Fn(&[u8]) -> Option<(String, usize)>;

pub(super) fn messages(protocol: &dyn Process, chunk: &[u8]) -> Option<String> {
    describe(chunk, &|bytes| {
        let (kind, _, frame, _) = peek(bytes)?;
        Some((protocol.describe(kind, frame)?, HEADER + frame.len()))
    })
}

pub(super) fn requests(protocol: &dyn Process, chunk: &[u8]) -> Option<String> {
    describe(chunk, &|bytes| {
        let mut reader = Reader::new(bytes);
        // A session and a sequence number come first.
        let request = reader.block().ok()?.get(2 * size_of::<u64>()..)?;
        Some((protocol.describe_request(request)?, reader.position()))
    })
}

pub(super) fn responses(protocol: &dyn Process, chunk: &[u8]) -> Option<String> {
    describe(chunk, &|bytes| {
        let mut reader = Reader::new(bytes);
        Some((protocol.describe_response(reader.block().ok()?)?, reader.position()))
    })
}

fn describe(chunk: &[u8], first_value: FirstValue<'_>) -> Option<String> {
    let chunk = StreamChunk::decode(chunk).ok()?;
    let (mut values, mut rest) = (Vec::new(), chunk.payload);
    while let Some((text, length)) = first_value(rest) {
        values.push(text);
        rest = &rest[length..];
    }
    match rest.len() {
        0 if !values.is_empty() => {}
        0 if chunk.has(flag::RESET) => values.push("TCP reset".to_owned()),
        0 if chunk.has(flag::OPEN) => values.push("TCP connect".to_owned()),
        0 if chunk.has(flag::END) => values.push("TCP close".to_owned()),
        0 => values.push("TCP ack".to_owned()),
        length => values.push(format!("TCP segment of {length} bytes")),
    }
    Some(values.join(", "))
}
