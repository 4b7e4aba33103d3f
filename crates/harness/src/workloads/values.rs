//! The values that a workload writes. If they only rose, a register that keeps the greater of two values would pass.

use crate::sampler::Draws;

/// A permutation that turns the number of a write into its value. It shuffles only the low bits, so a run with fewer such
/// bits has smaller values, and one with none has the numbers themselves.
#[derive(Clone, Copy)]
pub struct ValueOrder {
    bits: u32,
    /// They are odd, so that a multiplication modulo a power of two is a bijection.
    factors: [u64; 2],
}

impl ValueOrder {
    /// The bits of the values of protocols, which fit the signed integers of histories.
    pub const MAX_BITS: u64 = 63;
    /// The bits of the values of adapters, which fit an `INTEGER` of SQL and a number of JavaScript.
    pub const ADAPTER_BITS: u64 = 31;

    /// Draws the order of one run.
    pub fn new(bits: u64, draws: &Draws) -> Self {
        let mut draw = draws.of("value order");
        let factors = std::array::from_fn(|_| draw.between(0, u64::MAX) | 1);
        ValueOrder { bits: bits.min(Self::MAX_BITS) as u32, factors }
    }

    /// Returns the value of a write. Only the number 0 gets the value 0, which adapters may take for an absent one.
    pub fn value(self, number: u64) -> u64 {
        let mask = (1 << self.bits) - 1;
        let mut low = number & mask;
        for factor in self.factors {
            low = low.wrapping_mul(factor) & mask;
            low ^= low >> self.bits.div_ceil(2);
        }
        (number & !mask) | low
    }
}

/// The values that no write of a run has had yet.
#[derive(Clone, Copy)]
pub struct UniqueValues {
    order: ValueOrder,
    pub(super) taken: u64,
}

impl UniqueValues {
    /// Returns the values after those of the first writes.
    pub fn after(writes: u64, order: ValueOrder) -> Self {
        UniqueValues { order, taken: writes }
    }

    /// Returns the next value.
    pub fn take(&mut self) -> u64 {
        self.taken += 1;
        self.order.value(self.taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn values(bits: u64, seed: u64) -> Vec<u64> {
        let order = ValueOrder::new(bits, &Draws::new("values", seed));
        (1..1024).map(|number| order.value(number)).collect()
    }

    #[test]
    fn values_are_unique_positive_and_within_their_bits() {
        for bits in 0..=ValueOrder::MAX_BITS {
            let values = BTreeSet::from_iter(values(bits, bits));
            assert_eq!(values.len(), 1023, "{bits}");
            assert!(values.iter().all(|value| (1..1 << bits.max(10)).contains(value)), "{bits}");
        }
    }

    #[test]
    fn values_rise_only_without_bits() {
        assert!(values(0, 7).into_iter().eq(1..1024));
        for seed in 0..20 {
            let values = values(ValueOrder::ADAPTER_BITS, seed);
            let falls = values.windows(2).filter(|pair| pair[1] < pair[0]).count();
            assert!((400..620).contains(&falls), "{seed}: {falls}");
        }
    }
}
