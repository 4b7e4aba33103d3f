//! Decodes the two byte streams of a connection into requests and their replies.
//!
//! A protocol is recognised by its first bytes. The streams may end anywhere, because a fault may have cut them.
//!
//! | protocol | example |
//! |---|---|
//! | HTTP/1; HTTP/2, with prior knowledge or after an upgrade | `POST /pay a=1 [Idempotency-Key: 7]  => 201 charged` |
//! | gRPC | `gRPC /shop.Pay/Charge {1: "order-7", 2: 300}  => ABORTED: try again` |
//! | RESP 2 and 3 | `MULTI; INCR a; GET b; EXEC  => [1, nil]` |
//! | PostgreSQL, MySQL, MariaDB | `SELECT n FROM t WHERE day = '2026-03-01'  => 1 row: -7` |
//! | a script of Redis, by its first comment or else its commands | `EVALSHA <GET, DEL> 1 lock 7  => 1` |
//! | MongoDB, unless it uses snappy or zstd | `insert orders {documents: [{_id: 7}]}  => {n: 1}` |
//! | AMQP 0-9-1 (RabbitMQ) | `basic.publish jobs, transient: order-7  => basic.ack tag 1` |
//! | TLS, also after the upgrade of a database connection | one row for the connection: `TLS (encrypted: turn it off to see the requests)` |
//! | any other, and MySQL with compression | the text of each write; of binary data, its size and readable parts |
//!
//! Headers, trailers and metadata stand in brackets, except the routine ones. Those whose name suggests a secret, or
//! that HTTP/2 marks as sensitive, show `***`, as do such fields of documents.
//!
//! # gRPC
//!
//! There is no schema, so fields have numbers, and you must know their types:
//!
//! | type | appears as |
//! |---|---|
//! | a field with its default value | usually nothing |
//! | a negative integer, or an unsigned one from 2^63 | both readings: `-3 (or 18446744073709551613)` |
//! | `float`, `double`, `fixed32`, `fixed64` | the float and the signed integer, the likelier first: `12.5 (or 1095237632)` |
//! | `sint32`, `sint64` | its zigzag code: 5 for -3, 6 for 3 |
//! | `string`, `bytes`, a message, a packed array | a string if the bytes are text, else a message if they parse as one, else escaped bytes |
//!
//! # SQL
//!
//! Parameters stand in their statement. Binary values of these types are shown as text:
//!
//! | server | types |
//! |---|---|
//! | PostgreSQL | numbers, strings, `bytea`, JSON, `uuid`, dates, times, intervals, addresses, bits, geometry; arrays, records and ranges of these. A `timestamptz` is in UTC, and `money` in minor units |
//! | MySQL, MariaDB | numbers, strings, blobs, JSON, dates, times and bits |
//!
//! Any other value, such as that of a PostgreSQL enum, reads `(unknown type 16390, bytes 'glad')`. So does a binary
//! parameter whose type neither side states.
//!
//! # Limits
//!
//! | what | limit | beyond it |
//! |---|---|---|
//! | a value, statement, body or message | 16 KiB | `.. (cut)`. A row shortens it further, with `..` |
//! | a body or message in gzip or deflate | 1 MiB, decompressed | its beginning, and `.. (cut: the gzip holds more than 1 MiB)` |
//! | another coding | | `(47 bytes of br)` |
//! | headers in HTTP/2, decompressed | 256 KiB in a message, 64 MiB in a connection | the connection is one row, `not decoded` |
//! | what a node sends | 16 MiB | 256 bytes of each later write are kept, and a connection that loses bytes so is not decoded |
//!
//! Server push, gRPC-Web, WebSocket frames and the rows of a binary `COPY` are not decoded.

mod amqp;
mod compression;
mod exchange;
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
pub(crate) mod text;
pub(crate) mod timeline;
#[cfg(test)]
mod value_tests;

use std::ops::Range;

pub(crate) use exchange::{
    DataAccess, ExchangeTraits, HTTP2_PREFACE, TrafficExchange, WireMessage, WireProtocol, unreadable,
};
pub(crate) use request::TypedRequest;
pub(crate) use scripts::ScriptNames;
pub(crate) use text::{CUT_MARK, printable};

/// The first word of the names of requests over AMQP.
pub(crate) const AMQP: &str = "AMQP";
/// The first word of the names of requests to MongoDB.
pub(crate) const MONGODB: &str = "MongoDB";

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
