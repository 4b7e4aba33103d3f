//! Paces the requests to a process that does not estimate its responses, by the sizes of its earlier ones.
//!
//! A process may respond to all pending requests in one later turn, so their number must be small if the responses are
//! large, and large if pipelines are to be fast. Each kind of request therefore has a window, as a TCP connection does.
//! The kind is the first byte, which is the variant of an enum. A window starts small, grows with each response while
//! it is in use, and shrinks at once to as many responses of the last size as fit the budget. Kinds are
//! independent; the limits of a turn and of a burst bound their sum.
//!
//! [Parked](super::pending) requests do not count, because they may wait for any time, and even for a later request.
//! If their responses exceed the limits, evictions bound the memory.
//!
//! Requests for large responses wait for clients to read, but if none does they pass, and cause evictions.

use super::limits::is_large;
use super::pending::PendingOfKind;
use crate::time::{Duration, Instant};
use alloc::collections::VecDeque;
use alloc::vec;
use alloc::vec::Vec;

/// The first window. That many responses of the maximum length fit into the total limit.
const INITIAL_WINDOW: usize = 5;
/// Interval in which the time is counted while requests are held back.
const PERIOD: Duration = Duration::from_millis(100);
/// Number of such intervals for which requests wait until clients read.
const READING_PERIODS: u32 = 10;

/// A request that the process has received and not responded to.
pub(super) struct ForecastRequest {
    kind: u8,
    sequence: u64,
    admitted_at: Instant,
}

#[derive(Clone, Default)]
struct KindWindow {
    pending: PendingOfKind,
    /// Maximum number of requests in production.
    window: usize,
    /// The number of the last poll in which the window held back a request.
    held_back_in: u64,
    /// Number of requests that were parked since the last response, while every poll held back others.
    newly_parked: usize,
    /// Bytes of the largest recent response.
    largest: usize,
}

impl KindWindow {
    /// Without responses, as many requests may follow as were parked, so their number doubles with each timeout.
    #[inline]
    fn is_full(&self) -> bool {
        self.pending.producing >= self.window.max(self.newly_parked)
    }

    /// Sets the window to `wanted`, as far as responses of the recent size fit the budget.
    fn resize(&mut self, wanted: usize, budget: usize) {
        self.window = wanted.min(budget / self.largest.max(1)).max(1);
    }
}

/// The last time that the loop collected requests.
#[derive(Default)]
struct LastPoll {
    number: u64,
    now: Instant,
    /// Number of requests that all connections had in flight.
    in_flight: usize,
}

pub(super) struct ResponseForecast {
    /// The limit for the bytes that one kind reserves, and also for those that clients have not read.
    budget: usize,
    kinds: Vec<KindWindow>,
    poll: LastPoll,
    /// When parking makes room in a window that has held back a request in that poll.
    next_parking: Option<Instant>,
    /// Bytes of responses that clients have not read.
    unread: usize,
    /// The most of them that may be responses to waiters. These were not paced, and hold back no request.
    unread_by_waiters: usize,
    /// Number of periods that requests have waited since `unread` was last within the budget.
    unread_periods: u32,
    /// Whether a request was held back since the last call of [`deadline`](Self::deadline).
    has_held_back: bool,
    deadline: Option<Instant>,
}

impl ResponseForecast {
    pub(super) fn new(total: usize) -> Self {
        let budget = total.div_ceil(4);
        let kind = KindWindow { window: INITIAL_WINDOW, ..KindWindow::default() };
        let kinds = vec![kind; 256];
        ResponseForecast {
            budget,
            kinds,
            poll: LastPoll::default(),
            next_parking: None,
            unread: 0,
            unread_by_waiters: 0,
            unread_periods: 0,
            has_held_back: false,
            deadline: None,
        }
    }

    /// Whether a request may be passed to the process now.
    #[inline]
    pub(super) fn admits(&mut self, request: &[u8]) -> bool {
        let index = usize::from(kind_of(request));
        self.park(index);
        let kind = &self.kinds[index];
        let awaits_readers =
            self.has_slow_readers() && self.unread_periods < READING_PERIODS && is_large(kind.largest);
        let admits = !kind.is_full() && !awaits_readers;
        self.has_held_back |= !admits;
        admits
    }

    /// Makes room in a window if it is full, or notes when that will be possible.
    fn park(&mut self, index: usize) {
        let kind = &mut self.kinds[index];
        // Waiters that came earlier show nothing about the requests that come now.
        let is_holding_back = kind.held_back_in + 1 >= self.poll.number;
        if !is_holding_back {
            kind.newly_parked = 0;
        }
        let count = if kind.is_full() { kind.pending.park_expired(self.poll.now) } else { 0 };
        if count > 0 {
            kind.newly_parked += if is_holding_back { count } else { 0 };
            // The requests that are held back may all be parked too.
            kind.resize(kind.window.max(2 * self.poll.in_flight), self.budget);
        }
        if kind.is_full() {
            kind.held_back_in = self.poll.number;
            self.next_parking =
                self.next_parking.into_iter().chain(kind.pending.next_expiry(self.poll.now)).min();
        }
    }

    /// Reserves room for the response to a request.
    #[inline]
    pub(super) fn reserve(&mut self, request: &[u8], sequence: u64) -> ForecastRequest {
        self.kinds[usize::from(kind_of(request))].pending.add(self.poll.now);
        ForecastRequest { kind: kind_of(request), sequence, admitted_at: self.poll.now }
    }

    /// Releases that room.
    #[inline]
    pub(super) fn release(&mut self, request: ForecastRequest) {
        self.kinds[usize::from(request.kind)].pending.remove(request.admitted_at);
    }

    /// Learns from a response to one of the `pending` requests of a connection, and removes that request.
    pub(super) fn responded(&mut self, pending: &mut VecDeque<ForecastRequest>, response: &[u8]) {
        let sequence = sequence_of(response);
        let place = pending.iter().position(|request| request.sequence == sequence);
        let Some(request) = pending.remove(place.unwrap_or(0)) else { return };
        let kind = &mut self.kinds[usize::from(request.kind)];
        kind.newly_parked = 0;
        if kind.pending.has_expired(request.admitted_at, self.poll.now) {
            self.unread_by_waiters += response.len();
        }
        kind.pending.note_response(request.admitted_at, self.poll.now);
        kind.largest = response.len().max(kind.largest - kind.largest / 64);
        // Requests that come one at a time show nothing about a thousand at once.
        let is_in_use = kind.pending.producing > kind.window / 4;
        if is_in_use || response.len().saturating_mul(kind.window) > self.budget {
            kind.resize(kind.window + 1, self.budget);
        }
        self.release(request);
    }

    #[inline]
    fn has_slow_readers(&self) -> bool {
        self.unread > self.budget + self.unread_by_waiters
    }

    /// Records a change in the unread bytes of a connection. Returns whether requests have stopped waiting for readers.
    #[inline]
    pub(super) fn change_unread(&mut self, before: usize, after: usize) -> bool {
        let was_full = self.has_slow_readers();
        self.unread = self.unread - before + after;
        self.unread_by_waiters = self.unread_by_waiters.min(self.unread);
        let has_room_again = was_full && !self.has_slow_readers();
        if has_room_again {
            self.unread_periods = 0;
        }
        has_room_again
    }

    /// Returns when [`advance`](Self::advance) is due, if the last poll has held back a request.
    pub(super) fn deadline(&mut self, now: impl Fn() -> Instant) -> Option<Instant> {
        let is_waiting = core::mem::take(&mut self.has_held_back);
        self.deadline = is_waiting.then(|| self.deadline.unwrap_or_else(|| now() + PERIOD));
        self.deadline.into_iter().chain(self.next_parking.take()).min()
    }

    /// Begins a poll, at which all connections have `in_flight` requests.
    pub(super) fn advance(&mut self, now: Instant, in_flight: usize) {
        self.poll = LastPoll { number: self.poll.number + 1, now, in_flight };
        if self.deadline.take_if(|deadline| *deadline <= now).is_some() {
            self.unread_periods += u32::from(self.has_slow_readers());
        }
    }
}

#[inline]
fn kind_of(request: &[u8]) -> u8 {
    request.first().copied().unwrap_or(0)
}

/// A typed response begins with the sequence number of its request, in seven bits to a byte. Any other response
/// matches no request, and counts for the oldest one.
fn sequence_of(response: &[u8]) -> u64 {
    let mut sequence = 0;
    for (index, byte) in response.iter().take(10).enumerate() {
        sequence |= u64::from(byte & 0x7f) << (7 * index);
        if *byte < 0x80 {
            break;
        }
    }
    sequence
}
