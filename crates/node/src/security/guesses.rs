//! Slows and logs wrong passwords.
//!
//! A delay of only the refusals would slow no guesser, which can take the lack of a prompt reply for a refusal. So
//! after a wrong password, every verdict for that source address is delayed, also that of a right password. The delay
//! is constant, and connections do not queue behind each other: otherwise a guesser could lock out the clients that
//! share its address.

use seedfast_boundary::{Duration, Instant};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use tracing::warn;

/// The delay of a verdict. A client may try two spellings within one attempt, which by default lasts 1 s or more.
const DELAY: Duration = Duration::from_millis(250);
/// For how long after a wrong password the verdicts for its source are delayed.
const PENALTY: Duration = Duration::from_secs(10);
/// Number of buckets into which sources are hashed. A collision only delays a client.
const BUCKETS: usize = 4096;
/// Minimum interval between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The recent wrong passwords of a node's clients.
pub(super) struct GuessThrottle {
    hasher: RandomState,
    /// For each bucket, the end of its penalty.
    penalties: Vec<Instant>,
    /// Number of wrong passwords since the last warning.
    unlogged: u64,
    last_source: Option<IpAddr>,
    next_warning: Instant,
}

impl GuessThrottle {
    pub(super) fn new(now: Instant) -> Self {
        GuessThrottle {
            hasher: RandomState::new(),
            penalties: vec![now; BUCKETS],
            unlogged: 0,
            last_source: None,
            next_warning: now,
        }
    }

    /// Records an attempt, and returns the time until which its verdict has to be withheld.
    pub(super) fn record(&mut self, source: Option<IpAddr>, is_right: bool, now: Instant) -> Option<Instant> {
        let bucket = self.hasher.hash_one(source.map(network)) as usize % BUCKETS;
        if !is_right {
            self.penalties[bucket] = now + PENALTY;
            self.unlogged += 1;
            self.last_source = source;
            self.log(now);
        }
        (now < self.penalties[bucket]).then(|| now + DELAY)
    }

    /// Logs the wrong passwords since the last warning, unless that was recent.
    pub(super) fn log(&mut self, now: Instant) {
        if self.unlogged > 0 && now >= self.next_warning {
            self.next_warning = now + WARNING_INTERVAL;
            let count = std::mem::take(&mut self.unlogged);
            let last_from = self.last_source.map(tracing::field::display);
            warn!(
                count,
                last_from, "wrong passwords were refused: correct that client, or block its address"
            );
        }
    }
}

/// Returns the part of an address that its holder cannot vary. An IPv6 host usually has a whole /64.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6((address.to_bits() >> 64 << 64).into()),
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Instant = Instant::from_nanos(0);

    fn source(address: &str) -> Option<IpAddr> {
        Some(address.parse().expect("it is an address"))
    }

    #[test]
    fn after_any_number_of_guesses_right_and_wrong_passwords_wait_equally_long() {
        let (mut throttle, guesser) = (GuessThrottle::new(START), source("192.0.2.1"));
        assert_eq!(throttle.record(guesser, true, START), None);
        for is_right in [false, false, true].repeat(1000) {
            assert_eq!(throttle.record(guesser, is_right, START), Some(START + DELAY));
        }
        assert_eq!(throttle.record(guesser, true, START + PENALTY), None);
    }

    #[test]
    fn a_penalty_covers_the_network_of_the_guesser_and_spares_others() {
        let mut throttle = GuessThrottle::new(START);
        for (guesser, same) in [("2001:db8::1", "2001:db8::2:3"), ("192.0.2.1", "::ffff:192.0.2.1")] {
            throttle.record(source(guesser), false, START);
            assert!(throttle.record(source(same), true, START).is_some());
        }
        let others = (0..200).map(|host| source(&format!("::ffff:198.51.100.{host}")));
        // A few may share a bucket with a guesser.
        assert!(others.filter_map(|other| throttle.record(other, true, START)).count() < 20);
    }
}
