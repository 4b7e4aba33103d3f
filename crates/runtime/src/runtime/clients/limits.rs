//! Limits on the resources that the clients of one node use.

use crate::time::Duration;

/// Whether a response of this many bytes counts towards [`Limits::producing`]. Smaller ones, such as those to writes,
/// neither wait for large ones nor hold them up. The room of the process bounds their number.
pub(super) fn is_large(response: usize) -> bool {
    response > 320
}

/// Limits on what the connections of one node hold, in bytes unless stated otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of requests of one connection without a response.
    pub in_flight: usize,
    /// Requests of one connection that wait for the process. At this limit the node stops reading from the
    /// connection.
    pub requests: usize,
    /// Responses to one connection that its client has not read yet, including those in production. At this limit
    /// further requests of the connection wait until the client reads. A single response may be larger.
    pub responses: usize,
    /// Responses in production for all connections together. The limit lets the process return to its heartbeats in
    /// time. A single response may be larger, and those of a few hundred bytes do not count.
    pub producing: usize,
    /// Total of all connections: requests, partially received requests, and responses. Above half of it, a connection
    /// may have only one request without a response; above all of it, connections are
    /// [evicted](super::Evicted::Memory).
    pub total: usize,
    /// Maximum time between the first and the last byte of a request.
    pub patience: Duration,
}

impl Limits {
    /// The defaults of the shipped server.
    pub const SHIPPED: Limits = Limits {
        in_flight: 1024,
        requests: 1 << 20,
        responses: 256 << 10,
        producing: 2 << 20,
        total: 256 << 20,
        patience: Duration::from_secs(60),
    };
}

impl Default for Limits {
    fn default() -> Self {
        Self::SHIPPED
    }
}
