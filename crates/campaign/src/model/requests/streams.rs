//! Follows one direction of a client's stream through its chunks, which may be cut anywhere, lost and repeated.

use super::attempts::AttemptHandle;
use seedfast_sim::BTreeMap;
use seedfast_sim::otlp::{ExportDecoder, StreamBytes, StreamValue};
use seedfast_sim::stream::StreamChunk;
use std::collections::VecDeque;
use std::ops::Range;

/// A value whose last byte has been sent.
pub(super) struct SentValue {
    pub(super) value: StreamValue,
    /// Its bytes, with their framing.
    pub(super) bytes: Vec<u8>,
    /// When its first byte was sent.
    pub(super) at: u64,
    /// The offset of its end.
    pub(super) end: u64,
}

#[derive(Default)]
pub(super) struct StreamDirection {
    /// The offset up to which bytes were sent.
    sent: u64,
    /// The last of those bytes, which are no whole value yet, and when the first of them was sent.
    undecoded: Vec<u8>,
    began: u64,
    values: u64,
    /// The offset up to which all bytes have arrived.
    received: u64,
    /// The ends of the chunks that have arrived after a gap, by their offsets.
    ahead: BTreeMap<u64, u64>,
    /// The attempts whose values have not arrived, each with the offset of its end.
    pub(super) in_transit: VecDeque<(u64, AttemptHandle)>,
}

impl StreamDirection {
    /// Returns the values that a chunk completes when it is sent.
    pub(super) fn send(
        &mut self,
        chunk: &StreamChunk<'_>,
        at: u64,
        is_from_client: bool,
        decoder: &dyn ExportDecoder,
    ) -> Vec<SentValue> {
        let new = self.sent.checked_sub(chunk.at).and_then(|repeated| chunk.payload.get(repeated as usize..));
        let Some(new @ [_, ..]) = new else { return Vec::new() };
        if self.undecoded.is_empty() {
            self.began = at;
        }
        self.undecoded.extend_from_slice(new);
        self.sent += new.len() as u64;
        let mut values = Vec::new();
        while let Some(value) = decoder.first_value(StreamBytes {
            port: chunk.port,
            is_from_client,
            position: self.values,
            bytes: &self.undecoded,
        }) {
            let bytes = self.undecoded.drain(..value.length).collect();
            values.push(SentValue {
                value,
                bytes,
                at: self.began,
                end: self.sent - self.undecoded.len() as u64,
            });
            self.values += 1;
            self.began = at;
        }
        // Ended streams are kept, because a late chunk may still arrive, so they must not keep their buffers.
        if self.undecoded.is_empty() {
            self.undecoded = Vec::new();
        }
        values
    }

    /// Returns the attempts whose values a chunk with these offsets completes when it arrives.
    pub(super) fn receive(&mut self, offsets: Range<u64>) -> Vec<AttemptHandle> {
        let end = self.ahead.entry(offsets.start).or_default();
        *end = (*end).max(offsets.end);
        while self.ahead.first_key_value().is_some_and(|(at, _)| *at <= self.received) {
            self.received = self.ahead.pop_first().map_or(0, |(_, end)| end).max(self.received);
        }
        let whole = self.in_transit.partition_point(|(end, _)| *end <= self.received);
        self.in_transit.drain(..whole).map(|(_, attempt)| attempt).collect()
    }
}
