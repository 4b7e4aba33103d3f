//! Decodes the two byte streams of a connection into requests and their replies.
//!
//! A protocol is recognised by its first bytes. The streams may end anywhere, because a fault may have cut them.

mod amqp;
mod compression;
mod fields;
#[cfg(test)]
mod fuzz;
mod http;
#[cfg(feature = "http2")]
mod http2;
mod lua;
mod mongodb;
mod mysql;
mod postgres;
mod protobuf;
mod request;
mod resp;
mod scripts;
pub(crate) mod sessions;
pub(crate) mod shape;
#[cfg(test)]
mod shape_tests;
mod sql;
mod statement;
#[cfg(test)]
mod tests;
mod text;
pub(crate) mod timeline;
#[cfg(test)]
mod value_tests;

use std::ops::Range;

pub(crate) use request::TypedRequest;
pub(crate) use scripts::ScriptNames;
pub(crate) use text::{CUT_MARK, printable};

const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A request or a reply.
pub(crate) struct WireMessage {
    /// Its bytes in the stream of its sender.
    pub(crate) range: Range<usize>,
    /// What timelines show of it.
    pub(crate) text: String,
}

/// A request with its reply, or a message that the server sent by itself.
#[derive(Default)]
pub(crate) struct WireExchange {
    pub(crate) request: Option<WireMessage>,
    pub(crate) typed: TypedRequest,
    pub(crate) reply: Option<WireMessage>,
    pub(crate) traits: ExchangeTraits,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct ExchangeTraits {
    /// Whether no reply is due, or it is unknown which message would be the reply.
    pub(crate) is_one_way: bool,
    /// Whether the reply reports an error.
    pub(crate) is_error: bool,
    /// The status of a response of HTTP.
    pub(crate) status: Option<u16>,
    /// Whether it is a login or the like, which matters only if it fails.
    pub(crate) is_routine: bool,
    /// Whether a transaction is open after the reply.
    pub(crate) is_in_transaction: bool,
    /// Whether the connection continues in another protocol.
    pub(crate) is_upgrade: bool,
    /// Whether other exchanges share the connection at the same time. Their bytes may then lie within its ranges.
    pub(crate) is_multiplexed: bool,
    /// The offset in the client's stream at which it has cancelled the request.
    pub(crate) cancelled_at: Option<usize>,
}

impl WireExchange {
    pub(crate) fn of_request(range: Range<usize>, text: String) -> Self {
        WireExchange { request: Some(WireMessage { range, text }), ..Self::default() }
    }

    fn of_sql(range: Range<usize>, sql::SqlRequest { text, typed }: sql::SqlRequest) -> Self {
        let is_routine = typed.access == request::DataAccess::Routine;
        let traits = ExchangeTraits { is_routine, ..ExchangeTraits::default() };
        WireExchange { typed, traits, ..Self::of_request(range, text) }
    }

    pub(crate) fn of_server(range: Range<usize>, text: String) -> Self {
        let traits = ExchangeTraits { is_one_way: true, ..ExchangeTraits::default() };
        WireExchange { reply: Some(WireMessage { range, text }), traits, ..Self::default() }
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum WireProtocol {
    #[default]
    Unknown,
    Http,
    Database,
}

/// Returns the exchanges in the order of their requests, unless the protocol is unknown or encrypted.
pub(crate) fn decode(client: &[u8], server: &[u8], port: u16) -> Option<(WireProtocol, Vec<WireExchange>)> {
    let [client, server] = [client, server].map(WireCursor::new);
    if let Some(exchanges) = http::decode(client, server) {
        return Some((WireProtocol::Http, exchanges));
    }
    let exchanges = amqp::decode(client, server)
        .or_else(|| mongodb::decode(client, server))
        .or_else(|| postgres::decode(client, server))
        .or_else(|| mysql::decode(client, server))
        .or_else(|| resp::decode(client, server, port))?;
    Some((WireProtocol::Database, exchanges))
}

/// Names a protocol that [`decode`] cannot read and whose bytes would mean nothing to a reader, by the client's first ones.
pub(crate) fn unreadable(client: &[u8]) -> Option<&'static str> {
    // A client of PostgreSQL first sends one or two requests of 8 bytes, and one of MySQL a packet of 36.
    let has_hello_at = |at| matches!(client.get(at..), Some([22, 3, 0..=3, _, _, 1, 0, ..]));
    // The beginning of a long run is discarded, so a stream may begin with application data.
    if [0, 8, 16, 36].into_iter().any(has_hello_at) || client.starts_with(&[23, 3, 3]) {
        return Some("TLS (encrypted: turn it off to see the requests)");
    }
    client.starts_with(HTTP2_PREFACE).then_some(match cfg!(feature = "http2") {
        true => "HTTP/2 (not decoded: it is malformed or too long)",
        false => "HTTP/2 (not decoded: enable the feature `http2`)",
    })
}

/// A position in a stream or a message. A read beyond the end returns `None`.
#[derive(Clone, Copy)]
struct WireCursor<'a> {
    rest: &'a [u8],
    at: usize,
}

impl<'a> WireCursor<'a> {
    fn new(rest: &'a [u8]) -> Self {
        WireCursor { rest, at: 0 }
    }

    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let taken = self.rest.split_off(..count)?;
        self.at += count;
        Some(taken)
    }

    fn take_up_to(&mut self, count: usize) -> &'a [u8] {
        self.take(count.min(self.rest.len())).unwrap_or_default()
    }

    /// Returns the bytes before the next `end`, and skips that.
    fn until(&mut self, end: u8) -> Option<&'a [u8]> {
        let length = self.rest.iter().position(|byte| *byte == end)?;
        Some(&self.take(length + 1)?[..length])
    }

    fn line(&mut self) -> Option<String> {
        self.until(b'\n').map(printable)
    }

    fn byte(&mut self) -> Option<u8> {
        Some(self.take(1)?[0])
    }

    fn big_endian(&mut self, width: usize) -> Option<usize> {
        Some(self.take(width)?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    fn little_endian(&mut self, width: usize) -> Option<u64> {
        Some(self.take(width)?.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
    }
}
