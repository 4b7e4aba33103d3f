//! Draws plans from seeds. All draws are integers, and each purpose has its own random stream, so that a change in one
//! place does not change the other draws.
//!
//! - [`Draws`] and [`Draw`] are the streams
//! - [`environment`] draws networks, disks, bursts and clocks; [`generic`] draws faults

pub mod environment;
pub mod generic;

use seedfast_boundary::random::{Random, mix};
use seedfast_sim::Nanos;
use std::ops::Range;

/// A microsecond in nanoseconds.
pub const MICRO: Nanos = 1_000;
/// A millisecond in nanoseconds.
pub const MILLI: Nanos = 1_000_000;
/// A second in nanoseconds.
pub const SECOND: Nanos = 1_000_000_000;

/// The random streams of one seed.
#[derive(Clone, Copy, Debug)]
pub struct Draws {
    seed: u64,
}

/// The random stream for one purpose.
#[derive(Clone, Debug)]
pub struct Draw(Random);

impl Draws {
    /// Creates the streams of `seed`. They are independent of those of other scenarios.
    pub fn new(scenario: &str, seed: u64) -> Self {
        Draws { seed: mix(seed ^ name(scenario)) }
    }

    /// Returns the stream for one purpose.
    pub fn of(&self, purpose: &str) -> Draw {
        let mut entropy = [0; 32];
        entropy[..8].copy_from_slice(&self.seed.to_le_bytes());
        entropy[8..16].copy_from_slice(&name(purpose).to_le_bytes());
        Draw(Random::new(&entropy))
    }
}

/// Hashes a name with 64-bit FNV-1a.
fn name(text: &str) -> u64 {
    text.bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

impl Draw {
    /// Creates a stream from the entropy that a simulated client receives.
    pub fn new(entropy: &[u8; 32]) -> Self {
        Draw(Random::new(entropy))
    }

    /// Draws a number from `low` to `high`, both inclusive.
    ///
    /// # Panics
    /// If `low` is above `high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        assert!(low <= high, "no number can be drawn from the empty range {low}..={high}");
        match (high - low).checked_add(1) {
            Some(count) => low + self.0.below(count),
            None => self.0.next(),
        }
    }

    /// Returns true with a probability of `percent` in a hundred.
    pub fn percent(&mut self, percent: u64) -> bool {
        self.0.below(100) < percent
    }

    /// Draws one of the choices.
    pub fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.0.below(choices.len() as u64) as usize]
    }

    /// Draws a number from `-most` to `most`.
    pub fn around_zero(&mut self, most: u64) -> i64 {
        self.between(0, 2 * most) as i64 - most as i64
    }

    /// Draws one of the first `nodes` nodes.
    pub fn node(&mut self, nodes: u8) -> u8 {
        self.0.below(nodes.into()) as u8
    }

    /// Draws a time in `when`, or its start if it is empty.
    pub fn time(&mut self, when: &Range<Nanos>) -> Nanos {
        self.between(when.start, when.end.max(when.start + 1) - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn purposes_scenarios_and_seeds_have_independent_streams() {
        let first = |scenario, seed, purpose| Draws::new(scenario, seed).of(purpose).between(0, u64::MAX - 1);
        assert_eq!(first("a", 1, "x"), first("a", 1, "x"));
        assert_ne!(first("a", 1, "x"), first("a", 1, "y"));
        assert_ne!(first("a", 1, "x"), first("a", 2, "x"));
        assert_ne!(first("a", 1, "x"), first("b", 1, "x"));
    }

    #[test]
    fn ranges_reach_both_ends() {
        let mut draw = Draws::new("a", 1).of("x");
        let seen: std::collections::BTreeSet<u64> = (0..100).map(|_| draw.between(3, 5)).collect();
        assert_eq!(seen.into_iter().collect::<Vec<_>>(), [3, 4, 5]);
        let signs: std::collections::BTreeSet<i64> = (0..100).map(|_| draw.around_zero(1)).collect();
        assert_eq!(signs.into_iter().collect::<Vec<_>>(), [-1, 0, 1]);
        assert!((0..100).any(|_| draw.between(0, u64::MAX) >> 63 == 1));
        assert!(draw.node(3) < 3 && draw.one_of(&[7]) == 7);
        assert!((0..100).all(|_| draw.percent(100) && !draw.percent(0)));
    }
}
