//! The messages of connections, as timelines show them.

use std::ops::Range;

/// The bytes with which a client begins a connection of HTTP/2.
pub(crate) const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A request or a reply.
pub(crate) struct WireMessage {
    /// Its bytes in the stream of its sender.
    pub(crate) range: Range<usize>,
    /// What timelines show of it.
    pub(crate) text: String,
}

/// A request with its reply, or a message that the server sent by itself.
#[derive(Default)]
pub(crate) struct TrafficExchange<Meaning = DataAccess> {
    /// The client's message, unless the server sent by itself.
    pub(crate) request: Option<WireMessage>,
    /// What is known of the request besides its text.
    pub(crate) typed: Meaning,
    /// The server's message, if there is one.
    pub(crate) reply: Option<WireMessage>,
    /// The properties by which a report selects exchanges.
    pub(crate) traits: ExchangeTraits,
}

/// The properties of an exchange that do not depend on its protocol.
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

impl<Meaning: Default> TrafficExchange<Meaning> {
    /// Creates an exchange of a request that has no reply yet.
    pub(crate) fn of_request(range: Range<usize>, text: String) -> Self {
        TrafficExchange { request: Some(WireMessage { range, text }), ..Self::default() }
    }

    /// Creates an exchange of a message that the server sent by itself.
    pub(crate) fn of_server(range: Range<usize>, text: String) -> Self {
        let traits = ExchangeTraits { is_one_way: true, ..ExchangeTraits::default() };
        TrafficExchange { reply: Some(WireMessage { range, text }), traits, ..Self::default() }
    }
}

/// The family of protocols to which an exchange belongs.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum WireProtocol {
    /// Neither of the others.
    #[default]
    Unknown,
    /// HTTP, and the protocols over it.
    Http,
    /// The protocol of a database.
    Database,
}

/// What a request does to the server's data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DataAccess {
    /// It is a login or the like.
    Routine,
    /// It only reads.
    Read,
    /// It writes, or is not known to read.
    #[default]
    Write,
    /// It writes, and a repetition has its effect again.
    Cumulative,
}

/// Names a protocol that no decoder has read and whose bytes would mean nothing to a reader, by the client's first ones.
pub(crate) fn unreadable(client: &[u8]) -> Option<&'static str> {
    // A client of PostgreSQL first sends one or two requests of 8 bytes, and one of MySQL a packet of 36.
    let has_hello_at = |at| matches!(client.get(at..), Some([22, 3, 0..=3, _, _, 1, 0, ..]));
    // The beginning of a long run is discarded, so a stream may begin with application data.
    if [0, 8, 16, 36].into_iter().any(has_hello_at) || client.starts_with(&[23, 3, 3]) {
        return Some("TLS (encrypted: turn it off to see the requests)");
    }
    client.starts_with(HTTP2_PREFACE).then_some("HTTP/2 (not decoded: it is malformed or too long)")
}
