//! The state that [`Clients`](super::Clients) keeps for one connection.

use super::forecast::ForecastRequest;
use super::limits::Limits;
use crate::buffer::Buffer;
use crate::id::SessionId;
use crate::process::Room;
use crate::time::Instant;
use alloc::collections::VecDeque;
use core::task::Waker;

/// An empty queue with a capacity above this number of entries is deallocated.
const KEPT: usize = 128;

/// A request that waits for the process.
pub(super) struct QueuedRequest {
    /// The index of the gate of its group.
    pub(super) gate: usize,
    pub(super) session: SessionId,
    pub(super) sequence: u64,
    pub(super) bytes: Buffer,
}

impl QueuedRequest {
    /// The bytes that the request counts towards the limits.
    pub(super) fn weight(&self) -> usize {
        self.bytes.len() + Room::EACH
    }
}

/// Bytes that a connection's task buffers for its client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BufferedBytes {
    /// Received bytes that have not been passed on as requests yet.
    pub received: usize,
    /// Bytes of responses that the network has not accepted yet.
    pub unsent: usize,
    /// Bytes of responses that wait until an earlier request has its response.
    pub behind: usize,
    /// The number on this connection of a partially received request, if there is one.
    pub partial: Option<u64>,
}

/// Why a connection is closed by this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evicted {
    /// All connections together exceeded [`Limits::total`]. Among those that held at least an equal share, this one
    /// had gone longest without completing a request or accepting a response.
    Memory,
    /// A request was not complete within [`Limits::patience`].
    HalfSent,
}

/// Scheduling state of a connection's requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Scheduling {
    /// No request is waiting.
    #[default]
    Idle,
    /// The connection is queued for its turn.
    Queued,
    /// The next request waits until the client has read responses. Its own response is expected to have this many
    /// bytes.
    Blocked(usize),
}

/// Result of a connection's turn.
pub(super) enum DispatchResult {
    /// All requests that may be passed on now were.
    All,
    /// The batch is full, or the responses in production have reached their limit. The connection has more requests, and the others take their turns first.
    Most,
    /// The next request has to wait, but those of other connections may pass.
    NoRoom,
    /// The responses that are being produced have reached their limit.
    Busy,
}

/// One connection. Its index is reused with a new generation, so that a response to a closed connection never reaches
/// a later one.
#[derive(Default)]
pub(super) struct ConnectionState {
    pub(super) generation: u32,
    pub(super) open: bool,
    /// Whether a task of the server has opened it, and no client.
    pub(super) is_internal: bool,
    pub(super) in_flight: usize,
    pub(super) requests: VecDeque<QueuedRequest>,
    /// Bytes of `requests`.
    pub(super) waiting: usize,
    /// The expected sizes of the responses that the process has yet to send, in the order of the requests.
    pub(super) expected: VecDeque<u32>,
    /// The same requests, if their responses are forecast.
    pub(super) forecast: VecDeque<ForecastRequest>,
    /// The sum of `expected`.
    pub(super) producing: usize,
    pub(super) responses: VecDeque<Buffer>,
    /// Bytes of `responses`.
    pub(super) delivered: usize,
    pub(super) held: BufferedBytes,
    pub(super) turn: Scheduling,
    /// The value of `ClientTable::steps` when the client last completed a request or accepted a response.
    pub(super) active: u64,
    /// The number of a partially received request, and when [`expire`](super::Clients::expire) first found it.
    pub(super) half_sent: Option<(u64, Instant)>,
    pub(super) evicted: Option<Evicted>,
    pub(super) task: Option<Waker>,
}

impl ConnectionState {
    /// Bytes of responses that the client has not read yet.
    pub(super) fn ahead(&self) -> usize {
        self.readable() + self.held.behind
    }

    /// Those of them that the client can read without another request being passed to the process.
    fn readable(&self) -> usize {
        self.producing + self.delivered + self.held.unsent
    }

    /// Bytes of responses that exist, and that the network has not accepted.
    #[inline]
    pub(super) fn unread(&self) -> usize {
        if self.evicted.is_some() { 0 } else { self.delivered + self.held.unsent }
    }

    /// All bytes that the connection counts towards [`Limits::total`].
    pub(super) fn bytes(&self) -> usize {
        if self.evicted.is_some() { 0 } else { self.waiting + self.held.received + self.ahead() }
    }

    /// Whether another response of about `response` bytes may be produced. If the client has nothing to read, it may
    /// have any size: responses that wait behind it cannot make room.
    pub(super) fn takes(&self, response: usize, limits: &Limits) -> bool {
        self.readable() == 0 || self.ahead() + response <= limits.responses
    }

    pub(super) fn wake(&mut self) {
        if let Some(task) = self.task.take() {
            task.wake();
        }
    }

    /// Releases the memory that a long pipeline of requests needed.
    pub(super) fn shrink(&mut self) {
        release_capacity(&mut self.requests);
        release_capacity(&mut self.expected);
        release_capacity(&mut self.forecast);
        release_capacity(&mut self.responses);
    }
}

fn release_capacity<T>(queue: &mut VecDeque<T>) {
    if queue.is_empty() && queue.capacity() > KEPT {
        *queue = VecDeque::new();
    }
}
