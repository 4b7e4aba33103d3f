//! Decodes the two byte streams of a connection into requests and their replies.
//!
//! A protocol is recognised by its first bytes. The streams may end anywhere, because a fault may have cut them.

mod http;
mod lua;
mod mysql;
mod postgres;
mod resp;
pub(crate) mod shape;
mod sql;
#[cfg(test)]
mod tests;

use std::ops::Range;

/// Maximum number of bytes of a value or a body that become text.
const LONGEST_TEXT: usize = 16 << 10;
/// The least number of printable bytes in a row that count as text within binary data.
const SHORTEST_TEXT: usize = 3;
/// Maximum number of bytes of binary data that are shown one by one.
const SHORT_BINARY: usize = 24;

/// A request or a reply.
pub(crate) struct WireMessage {
    /// Its bytes in the stream of its sender.
    pub(crate) range: Range<usize>,
    pub(crate) text: String,
}

/// A request with its reply, or a message that the server sent by itself.
#[derive(Default)]
pub(crate) struct WireExchange {
    pub(crate) request: Option<WireMessage>,
    pub(crate) reply: Option<WireMessage>,
    pub(crate) traits: ExchangeTraits,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct ExchangeTraits {
    /// Whether no reply is due, or it is unknown which message would be the reply.
    pub(crate) is_one_way: bool,
    /// Whether the reply reports an error.
    pub(crate) is_error: bool,
    /// Whether it is a login or the like, which matters only if it fails.
    pub(crate) is_routine: bool,
    /// Whether a transaction is open after the reply.
    pub(crate) is_in_transaction: bool,
    /// Whether the connection continues in another protocol.
    pub(crate) is_upgrade: bool,
}

impl WireExchange {
    pub(crate) fn of_request(range: Range<usize>, text: String) -> Self {
        WireExchange { request: Some(WireMessage { range, text }), ..Self::default() }
    }

    pub(crate) fn of_server(range: Range<usize>, text: String) -> Self {
        let traits = ExchangeTraits { is_one_way: true, ..ExchangeTraits::default() };
        WireExchange { request: None, reply: Some(WireMessage { range, text }), traits }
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
    let of_sql = postgres::decode(client, server).or_else(|| mysql::decode(client, server));
    Some((WireProtocol::Database, of_sql.or_else(|| resp::decode(client, server, port))?))
}

/// Returns text as one line, and of binary data what can be read.
pub(crate) fn printable(all: &[u8]) -> String {
    let bytes = &all[..all.len().min(LONGEST_TEXT)];
    let text = String::from_utf8_lossy(bytes);
    let is_binary = |c: char| c == char::REPLACEMENT_CHARACTER || (c.is_control() && !"\r\n\t".contains(c));
    if !text.contains(is_binary) {
        return text.trim_end_matches(['\r', '\n']).replace('\r', "").replace('\n', "\\n").replace('\t', " ");
    }
    if bytes.len() <= SHORT_BINARY || 10 * text.matches(is_binary).count() <= bytes.len() {
        return bytes.escape_ascii().to_string().replace("\\\"", "\"");
    }
    if matches!(bytes, [20..=23, 3, 1..=4, ..]) {
        return format!("({} bytes of TLS)", all.len());
    }
    if bytes.starts_with(b"\x1f\x8b") {
        return format!("({} bytes of gzip)", all.len());
    }
    let runs =
        text.split(|c: char| !c.is_ascii_graphic() && c != ' ').filter(|run| run.len() >= SHORTEST_TEXT);
    match Vec::from_iter(runs).join(" .. ") {
        runs if runs.is_empty() => {
            format!("({} bytes) {}..", all.len(), bytes[..SHORT_BINARY / 2].escape_ascii())
        }
        runs => format!("({} bytes) {runs}", all.len()),
    }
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
