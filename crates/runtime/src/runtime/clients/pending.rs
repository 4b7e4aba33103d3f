//! Separates the pending requests of one kind whose responses are in production from those that are *parked*, such as
//! watches and the waiters of a lock.
//!
//! Only time shows the difference, so a request is parked after a timeout. That is long at first, because a response may need
//! a disk or a peer. A response that overtakes an earlier request shows how long production takes, and shortens it, as
//! in TCP's detection of losses by time (RACK, RFC 8985).

use crate::time::{Duration, Instant};
use alloc::collections::VecDeque;

const MAX_TIMEOUT: Duration = Duration::from_millis(100);
const MIN_TIMEOUT: Duration = Duration::from_millis(1);
/// The timeout is this multiple of the latency of the fastest response that has overtaken a request.
const LATENCY_FACTOR: u64 = 4;
/// Time for which a shortened timeout lasts without a further such response. Production may have become slower.
const TIMEOUT_LIFETIME: Duration = Duration::from_secs(10);

/// Requests that were passed to the process at one instant.
#[derive(Clone)]
struct Cohort {
    admitted_at: Instant,
    count: usize,
}

#[derive(Clone, Default)]
pub(super) struct PendingOfKind {
    /// The requests in production, oldest first. No cohort is empty.
    cohorts: VecDeque<Cohort>,
    /// Number of those requests.
    pub(super) producing: usize,
    parked: usize,
    short_timeout: Duration,
    short_timeout_until: Instant,
}

impl PendingOfKind {
    #[inline]
    pub(super) fn add(&mut self, now: Instant) {
        self.producing += 1;
        match self.cohorts.back_mut() {
            Some(last) if last.admitted_at == now => last.count += 1,
            _ => self.cohorts.push_back(Cohort { admitted_at: now, count: 1 }),
        }
    }

    pub(super) fn remove(&mut self, admitted_at: Instant) {
        let Ok(index) = self.cohorts.binary_search_by_key(&admitted_at, |cohort| cohort.admitted_at) else {
            self.parked -= 1;
            return;
        };
        self.producing -= 1;
        self.cohorts[index].count -= 1;
        if self.cohorts[index].count == 0 {
            self.cohorts.remove(index);
        }
    }

    /// Learns from the response to a request that has not been removed yet.
    pub(super) fn note_response(&mut self, admitted_at: Instant, now: Instant) {
        let latency = now.since(admitted_at);
        let timeout = self.timeout(now);
        let overtakes =
            self.parked > 0 || self.cohorts.front().is_some_and(|oldest| oldest.admitted_at < admitted_at);
        if overtakes && latency < timeout {
            self.short_timeout = latency.times(LATENCY_FACTOR).clamp(MIN_TIMEOUT, timeout);
            self.short_timeout_until = now + TIMEOUT_LIFETIME;
        }
    }

    /// Parks the requests whose timeout has expired, and returns their number.
    pub(super) fn park_expired(&mut self, now: Instant) -> usize {
        let timeout = self.timeout(now);
        let mut count = 0;
        while let Some(oldest) = self.cohorts.pop_front_if(|oldest| oldest.admitted_at + timeout <= now) {
            count += oldest.count;
        }
        self.producing -= count;
        self.parked += count;
        count
    }

    /// Whether a request has been pending for long enough to be parked.
    pub(super) fn has_expired(&self, admitted_at: Instant, now: Instant) -> bool {
        admitted_at + self.timeout(now) <= now
    }

    /// Returns when the next timeout expires.
    pub(super) fn next_expiry(&self, now: Instant) -> Option<Instant> {
        Some(self.cohorts.front()?.admitted_at + self.timeout(now))
    }

    fn timeout(&self, now: Instant) -> Duration {
        if now < self.short_timeout_until { self.short_timeout } else { MAX_TIMEOUT }
    }
}
