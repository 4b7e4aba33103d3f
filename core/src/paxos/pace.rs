//! Limits what a leader has in flight to what its links carry.
//!
//! If clients write more than that, proposals queue in front of the links. The queue never shrinks, because clients
//! that give up send their commands again, so soon every response arrives too late. Heartbeats wait in the same queue,
//! so the time until a quorum confirms one shows its length. When a heartbeat is late, the leader halves the number of
//! bytes that it keeps in flight. While heartbeats are in time, a limit that is reached grows by a quarter.

use crate::time::{Duration, Instant};

/// The lowest limit in bytes. A leader with less than this in flight causes no queue: a longer round trip is then the
/// distance to its peers, and a single late heartbeat has other reasons, such as a busy processor.
const LEAST: u64 = 8 << 10;

pub(crate) struct Pace {
    measured: Option<TimedRound>,
    /// The shortest round trip, which is the one without a queue.
    shortest: Option<Duration>,
    /// The longest delay that a queue may cause.
    delay: Duration,
    /// Maximum number of bytes in flight.
    limit: Option<u64>,
    /// Since when the limit has kept batches back, or heartbeats were late all the same.
    limited_since: Option<Instant>,
    /// Whether the limit kept a batch back since the last measurement.
    is_reached: bool,
}

/// The heartbeat round whose confirmation is awaited.
struct TimedRound {
    round: u64,
    begun: Instant,
    is_late: bool,
}

impl Pace {
    /// Creates a pace without a limit. Queues may delay heartbeats by `delay`.
    pub(crate) fn new(delay: Duration) -> Self {
        Pace { measured: None, shortest: None, delay, limit: None, limited_since: None, is_reached: false }
    }

    /// Maximum number of bytes in flight, if there is a limit. There is always room for one batch.
    pub(crate) fn limit(&self) -> u64 {
        self.limit.unwrap_or(u64::MAX)
    }

    /// Since when the links have carried less than the clients write, if they do.
    pub(crate) fn limited_since(&self) -> Option<Instant> {
        self.limited_since
    }

    /// Whether a round is being timed that no quorum has confirmed yet.
    pub(crate) fn is_measuring(&self) -> bool {
        self.measured.is_some()
    }

    /// Records that the limit kept a batch back.
    pub(crate) fn reached(&mut self) {
        self.is_reached = true;
    }

    /// Records that a heartbeat round begins, while `in_flight` bytes are proposed and not decided.
    pub(crate) fn begun(&mut self, now: Instant, round: u64, in_flight: u64) {
        self.look(now, in_flight);
        self.measured.get_or_insert(TimedRound { round, begun: now, is_late: false });
    }

    /// Lowers the limit if the measured round is late. Each round lowers it only once.
    fn look(&mut self, now: Instant, in_flight: u64) {
        let most = self.shortest.unwrap_or(self.delay) + self.delay;
        let Some(measured) = self.measured.as_mut().filter(|measured| !measured.is_late) else { return };
        if measured.begun + most < now {
            measured.is_late = true;
            if in_flight > LEAST {
                self.limited_since.get_or_insert(now);
                self.limit = Some((self.limit().min(in_flight) / 2).max(LEAST));
            }
        }
    }

    /// Records that a quorum has confirmed `round`. Without a limit, a leader may have `most` bytes in flight.
    pub(crate) fn confirmed(&mut self, now: Instant, round: u64, in_flight: u64, most: u64) {
        self.look(now, in_flight);
        let Some(TimedRound { begun, is_late, .. }) =
            self.measured.take_if(|measured| measured.round <= round)
        else {
            return;
        };
        let (round_trip, is_least) = (now.since(begun), self.limit == Some(LEAST));
        let known = self.shortest.filter(|_| !is_least);
        self.shortest = Some(known.map_or(round_trip, |shortest| shortest.min(round_trip)));
        match (core::mem::take(&mut self.is_reached), is_late) {
            (_, true) => {}
            (true, false) => {
                self.limit = self.limit.map(|limit| limit + limit / 4).filter(|limit| *limit < most)
            }
            (false, false) => self.limited_since = None,
        }
        if self.limit.is_none() {
            self.limited_since = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    const MOST: u64 = 64_000;

    /// Runs a leader for `seconds` whose clients always have more to write, over links with a capacity of `rate` bytes
    /// per second and a latency of 100 ms in both directions together. Returns the pace and the longest queue of the
    /// last second.
    fn run(rate: u64, seconds: u64) -> (Pace, Duration) {
        let at = |millis: u64| Instant::ZERO + Duration::from_millis(millis);
        let mut pace = Pace::new(Duration::from_millis(150));
        // When the link has sent everything, and when each batch and each heartbeat is confirmed.
        let (mut free, mut batches, mut rounds) = (0, Vec::new(), Vec::new());
        let mut longest = 0;
        for now in 0..seconds * 1_000 {
            batches.retain(|(confirmed, _)| *confirmed > now);
            let in_flight = |batches: &[(u64, u64)]| batches.iter().map(|(_, bytes)| bytes).sum::<u64>();
            if let Some((_, round)) = rounds.extract_if(.., |(confirmed, _)| *confirmed <= now).last() {
                pace.confirmed(at(now), round, in_flight(&batches), MOST);
            }
            while batches.is_empty() || in_flight(&batches) < pace.limit().min(MOST) {
                free = free.max(now) + 1_000 * 1_000 / rate;
                batches.push((free + 100, 1_000));
            }
            pace.reached();
            if now % 50 == 0 {
                pace.begun(at(now), now, in_flight(&batches));
                rounds.push((free.max(now) + 100, now));
            }
            if now >= (seconds - 1) * 1_000 {
                longest = longest.max(free.saturating_sub(now));
            }
        }
        (pace, Duration::from_millis(longest))
    }

    #[test]
    fn a_narrow_link_gets_a_short_queue() {
        let (pace, queue) = run(40_000, 20);
        assert!(queue < Duration::from_millis(500), "{queue}; without a limit it is 1.6 s");
        assert!(pace.limited_since().is_some_and(|since| since < Instant::ZERO + Duration::from_secs(1)));
    }

    #[test]
    fn a_wide_link_gets_no_limit() {
        let (pace, queue) = run(1_000_000, 5);
        assert!(queue < Duration::from_millis(100), "{queue}");
        assert_eq!((pace.limit(), pace.limited_since()), (u64::MAX, None));
    }

    #[test]
    fn a_longer_distance_is_no_queue() {
        let at = |millis: u64| Instant::ZERO + Duration::from_millis(millis);
        let mut pace = Pace::new(Duration::from_millis(150));
        // The route changes: a round trip takes 1 ms at first, and a second later on.
        let mut now = 0;
        for round in 0..40 {
            let in_flight = pace.limit().min(20_000);
            pace.begun(at(now), round, in_flight);
            now += if round < 3 { 1 } else { 1_000 };
            pace.reached();
            pace.confirmed(at(now), round, in_flight, MOST);
        }
        assert_eq!(pace.limit(), u64::MAX, "the limit disappeared after it had no effect");
    }

    #[test]
    fn a_late_heartbeat_without_much_in_flight_is_no_queue() {
        let mut pace = Pace::new(Duration::from_millis(150));
        let at = |millis: u64| Instant::ZERO + Duration::from_millis(millis);
        pace.begun(at(0), 1, 2_000);
        pace.confirmed(at(1_000), 1, 2_000, MOST);
        pace.begun(at(1_000), 2, 50_000);
        pace.confirmed(at(3_000), 2, 50_000, MOST);
        assert_eq!((pace.limit(), pace.limited_since()), (25_000, Some(at(3_000))));
        // Later on, the clients write less than the limit.
        pace.begun(at(3_000), 3, 9_000);
        pace.confirmed(at(3_010), 3, 9_000, MOST);
        assert_eq!(pace.limited_since(), None);
    }
}
