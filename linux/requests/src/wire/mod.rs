//! Decodes the two byte streams of a connection into requests and their replies.
//!
//! A protocol is recognised by its first bytes. The streams may end anywhere, because a fault may have cut them.

mod amqp;
mod compression;
mod fields;
#[cfg(test)]
mod fuzz;
mod http;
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
#[cfg(test)]
mod value_tests;

use std::ops::Range;

pub(crate) use request::TypedRequest;
pub(crate) use scripts::ScriptNames;
pub(crate) use seedfast_campaign::traffic::*;

/// An exchange with all that a decoder has understood of its request.
pub(crate) type WireExchange = TrafficExchange<TypedRequest>;

fn sql_exchange(range: Range<usize>, sql::SqlRequest { text, typed }: sql::SqlRequest) -> WireExchange {
    let is_routine = typed.access == DataAccess::Routine;
    let traits = ExchangeTraits { is_routine, ..ExchangeTraits::default() };
    WireExchange { typed, traits, ..WireExchange::of_request(range, text) }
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
