//! OTLP's JSON lines: each line is one `TracesData`.
//!
//! The encoding is that of the section "JSON Protobuf Encoding" of OTLP's specification: ids are hexadecimal, enums are
//! integers, and 64-bit numbers are strings. A file repeats the same keys and the texts of a batch very often, so each
//! text is escaped once, and a span is assembled from pieces.

use crate::base::markup::JsonString;
use seedfast_sim::trace::Actor;
use std::collections::BTreeMap;
use std::fmt::NumBuffer;
use std::io::{self, Write};
use std::ops::Range;

/// The size in bytes from which a line ends after a trace. Receivers commonly accept 4 MiB.
const LINE_BYTES: usize = 1 << 20;
/// The size from which it ends within a trace.
const MAX_LINE_BYTES: usize = 2 << 20;
/// Maximum number of events of a span, as in OpenTelemetry's SDKs.
const MAX_EVENTS: usize = 128;

/// The values of OTLP's `SpanKind`.
#[derive(Clone, Copy)]
pub(super) enum SpanKind {
    Internal = 1,
    Server = 2,
    Client = 3,
    Consumer = 5,
}

#[derive(Clone, Copy)]
pub(super) enum AttributeValue<'a> {
    Text(&'a JsonString),
    /// A text that needs no escapes.
    Name(&'a str),
    Number(u64),
}

/// A key, and its value if it has one.
pub(super) type SpanAttribute<'a> = (&'static str, Option<AttributeValue<'a>>);

#[derive(Clone, Copy)]
pub(super) struct SpanAddress {
    pub(super) trace: [u64; 2],
    pub(super) span: u64,
}

pub(super) struct OtlpSpan<'a> {
    pub(super) service: Actor,
    pub(super) address: SpanAddress,
    pub(super) parent: Option<u64>,
    /// The pieces of its name, which need no escapes.
    pub(super) name: &'a [&'a str],
    pub(super) kind: SpanKind,
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) attributes: &'a [SpanAttribute<'a>],
    pub(super) link: Option<SpanAddress>,
    pub(super) error: Option<&'a JsonString>,
    /// Spans with equal keys differ only in their ids, as those of a batch do in the traces of its requests.
    pub(super) key: Option<[u64; 4]>,
}

/// The spans of one service, without the brackets of their array.
#[derive(Default)]
struct JsonBuffer(Vec<u8>);

impl JsonBuffer {
    fn raw(&mut self, piece: &str) -> &mut Self {
        self.0.extend_from_slice(piece.as_bytes());
        self
    }

    fn decimal(&mut self, number: u64) -> &mut Self {
        self.raw(number.format_into(&mut NumBuffer::new()))
    }

    fn hex(&mut self, number: u64) -> &mut Self {
        let mut digits = [0; 16];
        for (place, digit) in digits.iter_mut().enumerate() {
            *digit = b"0123456789abcdef"[(number >> (60 - 4 * place)) as usize & 15];
        }
        self.0.extend_from_slice(&digits);
        self
    }

    /// Adds a comma, unless an array has just begun.
    fn separate(&mut self) -> &mut Self {
        if self.0.last().is_some_and(|last| *last != b'[') { self.raw(",") } else { self }
    }

    fn address(&mut self, SpanAddress { trace: [high, low], span }: SpanAddress) -> &mut Self {
        self.raw(r#""traceId":""#).hex(high).hex(low).raw(r#"","spanId":""#).hex(span).raw("\"")
    }

    fn attribute(&mut self, key: &str, value: AttributeValue<'_>) {
        self.separate().raw(r#"{"key":""#).raw(key).raw(r#"","value":{"stringValue":"#);
        match value {
            AttributeValue::Text(text) => self.raw(&text.0),
            AttributeValue::Name(name) => self.raw("\"").raw(name).raw("\""),
            // An `intValue` is signed, and seeds and sequence numbers use all 64 bits.
            AttributeValue::Number(number) => self.raw("\"").decimal(number).raw("\""),
        };
        self.raw("}}");
    }

    fn attributes(&mut self, attributes: &[SpanAttribute<'_>]) -> &mut Self {
        if attributes.iter().all(|(_, value)| value.is_none()) {
            return self;
        }
        self.raw(r#","attributes":["#);
        for (key, value) in attributes {
            value.inspect(|value| self.attribute(key, *value));
        }
        self.raw("]")
    }
}

/// A span that takes events until it ends.
pub(super) struct OpenSpan<'a> {
    json: &'a mut JsonBuffer,
    events: usize,
    /// The number of events that are only counted.
    pub(super) dropped: u64,
}

impl<'a> OpenSpan<'a> {
    /// Appends the fields after the ids.
    fn new(json: &'a mut JsonBuffer, span: &OtlpSpan<'_>) -> Self {
        json.raw(r#","name":""#);
        for piece in span.name {
            json.raw(piece);
        }
        json.raw(r#"","kind":"#).decimal(span.kind as u64);
        json.raw(r#","startTimeUnixNano":""#).decimal(span.start);
        json.raw(r#"","endTimeUnixNano":""#).decimal(span.end.max(span.start)).raw("\"");
        json.attributes(span.attributes);
        if let Some(link) = span.link {
            json.raw(r#","links":[{"#).address(link).raw("}]");
        }
        if let Some(error) = span.error {
            json.raw(r#","status":{"code":2,"message":"#).raw(&error.0).raw("}");
        }
        OpenSpan { json, events: 0, dropped: 0 }
    }

    pub(super) fn add_event(&mut self, at: u64, name: &str, attributes: &[SpanAttribute<'_>]) {
        if self.events == MAX_EVENTS {
            self.dropped += 1;
            return;
        }
        self.json.raw(if self.events == 0 { r#","events":["# } else { "," });
        self.json.raw(r#"{"timeUnixNano":""#).decimal(at).raw(r#"","name":""#).raw(name).raw("\"");
        self.json.attributes(attributes).raw("}");
        self.events += 1;
    }

    fn end(self) {
        if self.events > 0 {
            self.json.raw("]");
        }
        if self.dropped > 0 {
            self.json.raw(r#","droppedEventsCount":"#).decimal(self.dropped);
        }
        self.json.raw("}");
    }
}

pub(super) struct OtlpLines {
    out: Box<dyn Write>,
    /// The attributes that the resources of all services have.
    resource: Vec<(&'static str, JsonString)>,
    services: BTreeMap<Actor, JsonBuffer>,
    /// Where the buffer of a service has the fields after the ids, by the key of their span.
    bodies: BTreeMap<[u64; 4], Range<usize>>,
    /// The size of the spans that are not written yet, in bytes.
    size: usize,
    pub(super) spans: u64,
}

impl OtlpLines {
    pub(super) fn new(out: Box<dyn Write>, resource: Vec<(&'static str, JsonString)>) -> Self {
        OtlpLines { out, resource, services: BTreeMap::new(), bodies: BTreeMap::new(), size: 0, spans: 0 }
    }

    pub(super) fn add_span(
        &mut self,
        span: &OtlpSpan<'_>,
        add_events: impl FnOnce(&mut OpenSpan<'_>),
    ) -> io::Result<()> {
        let json = self.services.entry(span.service).or_default();
        let before = json.0.len();
        json.separate().raw("{").address(span.address);
        if let Some(parent) = span.parent {
            json.raw(r#","parentSpanId":""#).hex(parent).raw("\"");
        }
        if let Some(body) = span.key.and_then(|key| self.bodies.get(&key)) {
            json.0.extend_from_within(body.clone());
        } else {
            let start = json.0.len();
            let mut open = OpenSpan::new(json, span);
            add_events(&mut open);
            open.end();
            self.bodies.extend(span.key.map(|key| (key, start..json.0.len())));
        }
        self.size += json.0.len() - before;
        self.spans += 1;
        self.end_line_from(MAX_LINE_BYTES)
    }

    pub(super) fn end_trace(&mut self) -> io::Result<()> {
        self.end_line_from(LINE_BYTES)
    }

    pub(super) fn finish(&mut self) -> io::Result<()> {
        self.end_line_from(1)?;
        self.out.flush()
    }

    fn end_line_from(&mut self, size: usize) -> io::Result<()> {
        if self.size < size {
            return Ok(());
        }
        let mut envelope = JsonBuffer::default();
        envelope.raw(r#"{"resourceSpans":["#);
        for (service, spans) in self.services.iter_mut().filter(|(_, spans)| !spans.0.is_empty()) {
            envelope.separate().raw(r#"{"resource":{"attributes":["#);
            envelope.attribute("service.name", AttributeValue::Name(&service.to_string()));
            self.resource.iter().for_each(|(key, text)| envelope.attribute(key, AttributeValue::Text(text)));
            envelope.raw(r#"]},"scopeSpans":[{"scope":{"name":"seedfast"},"spans":["#);
            self.out.write_all(&envelope.0)?;
            self.out.write_all(&spans.0)?;
            spans.0.clear();
            envelope.0.clear();
            envelope.raw("]}]}");
        }
        self.size = 0;
        self.bodies.clear();
        self.out.write_all(&envelope.raw("]}\n").0)
    }
}
