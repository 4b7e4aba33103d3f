//! Paces the requests to a process that does not estimate its responses, by the sizes of its earlier ones.
//!
//! A process may respond to all pending requests in one later turn, so their number must be small if the responses are
//! large, and large if pipelines are to be fast. Each kind of request therefore has a window, as a TCP connection does.
//! The kind is the first byte, which is the variant of an enum. A window starts small, grows with each response while
//! it is in use, and shrinks at once to as many responses of the last size as fit the budget.
//!
//! No request waits forever. A process may need further requests before it responds, so windows also open with time.
//! Requests for large responses wait for clients to read, but if none does they pass, and cause evictions.

use super::limits::is_large;
use crate::time::{Duration, Instant};
use alloc::collections::VecDeque;
use alloc::vec;
use alloc::vec::Vec;

/// The first window. That many responses of the maximum length fit into the total limit.
const INITIAL_WINDOW: usize = 5;
/// Interval at which the windows open while requests wait.
const PERIOD: Duration = Duration::from_millis(500);
/// Number of such intervals for which requests wait until clients read.
const READING_PERIODS: u32 = 4;

/// A request that the process has received and not responded to.
pub(super) struct ForecastRequest {
    kind: u8,
    sequence: u64,
}

#[derive(Clone)]
struct KindWindow {
    /// Number of requests in the process.
    pending: usize,
    /// Maximum number of such requests.
    window: usize,
    /// Bytes that each of them reserves: the budget divided by the window.
    share: usize,
    /// Bytes of the largest recent response.
    largest: usize,
}

pub(super) struct ResponseForecast {
    /// The limit for the bytes that one kind reserves, and also for those that clients have not read.
    budget: usize,
    kinds: Vec<KindWindow>,
    /// Bytes that all kinds reserve. The limit is twice the budget, so that one kind does not hold up the others.
    reserved: usize,
    /// Bytes of responses that clients have not read.
    unread: usize,
    /// Number of periods that requests have waited since `unread` was last within the budget.
    unread_periods: u32,
    /// Whether a request was held back since the last call of [`deadline`](Self::deadline).
    has_held_back: bool,
    deadline: Option<Instant>,
}

impl ResponseForecast {
    pub(super) fn new(total: usize) -> Self {
        let budget = total.div_ceil(4);
        let kind =
            KindWindow { pending: 0, window: INITIAL_WINDOW, share: budget / INITIAL_WINDOW, largest: 0 };
        let kinds = vec![kind; 256];
        ResponseForecast {
            budget,
            kinds,
            reserved: 0,
            unread: 0,
            unread_periods: 0,
            has_held_back: false,
            deadline: None,
        }
    }

    /// Whether a request may be passed to the process now.
    #[inline]
    pub(super) fn admits(&mut self, request: &[u8]) -> bool {
        let kind = &self.kinds[usize::from(kind_of(request))];
        let awaits_readers =
            self.unread > self.budget && self.unread_periods < READING_PERIODS && is_large(kind.largest);
        let admits = kind.pending < kind.window && self.reserved <= 2 * self.budget && !awaits_readers;
        self.has_held_back |= !admits;
        admits
    }

    /// Reserves room for the response to a request.
    #[inline]
    pub(super) fn reserve(&mut self, request: &[u8], sequence: u64) -> ForecastRequest {
        let kind = &mut self.kinds[usize::from(kind_of(request))];
        kind.pending += 1;
        self.reserved += kind.share;
        ForecastRequest { kind: kind_of(request), sequence }
    }

    /// Releases that room.
    #[inline]
    pub(super) fn release(&mut self, request: ForecastRequest) {
        let kind = &mut self.kinds[usize::from(request.kind)];
        kind.pending -= 1;
        self.reserved -= kind.share;
    }

    /// Learns from a response to one of the `pending` requests of a connection, and removes that request.
    pub(super) fn responded(&mut self, pending: &mut VecDeque<ForecastRequest>, response: &[u8]) {
        let sequence = sequence_of(response);
        let place = pending.iter().position(|request| request.sequence == sequence);
        let Some(request) = pending.remove(place.unwrap_or(0)) else { return };
        let index = usize::from(request.kind);
        let kind = &mut self.kinds[index];
        kind.largest = response.len().max(kind.largest - kind.largest / 64);
        // Requests that come one at a time show nothing about a thousand at once.
        let is_in_use = kind.pending > kind.window / 4 || self.reserved > self.budget;
        if is_in_use || response.len() > kind.share {
            let window = kind.window + 1;
            self.resize(index, window);
        }
        self.release(request);
    }

    /// Sets a window to `wanted`, as far as responses of the recent size fit.
    fn resize(&mut self, index: usize, wanted: usize) {
        let kind = &mut self.kinds[index];
        self.reserved -= kind.pending * kind.share;
        kind.window = wanted.min(self.budget / kind.largest.max(1)).max(1);
        kind.share = self.budget / kind.window;
        self.reserved += kind.pending * kind.share;
    }

    /// Records a change in the unread bytes of a connection. Returns whether requests have stopped waiting for readers.
    #[inline]
    pub(super) fn change_unread(&mut self, before: usize, after: usize) -> bool {
        let was_full = self.unread > self.budget;
        self.unread = self.unread - before + after;
        let has_room_again = was_full && self.unread <= self.budget;
        if has_room_again {
            self.unread_periods = 0;
        }
        has_room_again
    }

    /// Returns when [`widen`](Self::widen) is due, if the last poll has held back a request.
    pub(super) fn deadline(&mut self, now: impl Fn() -> Instant) -> Option<Instant> {
        let is_waiting = core::mem::take(&mut self.has_held_back);
        self.deadline = is_waiting.then(|| self.deadline.unwrap_or_else(|| now() + PERIOD));
        self.deadline
    }

    /// Opens the windows for the `in_flight` requests of all connections, if some have waited for a period.
    pub(super) fn widen(&mut self, now: Instant, in_flight: usize) {
        if self.deadline.take_if(|deadline| *deadline <= now).is_none() {
            return;
        }
        self.unread_periods += u32::from(self.unread > self.budget);
        for index in 0..self.kinds.len() {
            let kind = &mut self.kinds[index];
            if kind.pending >= kind.window || (kind.pending > 0 && self.reserved > self.budget * 2) {
                // Large responses are forgotten slowly, because the process may only be waiting for an election.
                kind.largest -= kind.largest / 8;
                let window = kind.window.max(2 * in_flight);
                self.resize(index, window);
            }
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
