//! How often a failure occurred, and how many seeds without it show that it has become rarer.

use crate::base::user_error::UserError;
use serde::{Deserialize, Serialize};
use std::str::FromStr;

/// The share of a campaign's seeds that failed in one way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FailureRate {
    /// Number of seeds that failed in this way.
    pub failed: u64,
    /// Number of seeds of the scenario that were run.
    pub seeds: u64,
}

impl FailureRate {
    pub(crate) fn is_valid(&self) -> bool {
        (1..=self.seeds).contains(&self.failed)
    }

    /// Whether the first seed failed. A user may have begun with it for that reason, and then the rate is far too high.
    pub(crate) fn is_of_one_seed(self) -> bool {
        self.seeds == 1
    }

    /// Returns the chance that `fresh` further runs all hold if the rate is unchanged, by the test of [`Self::seeds_for`].
    pub(crate) fn chance_to_miss(self, fresh: u64) -> f64 {
        (0..self.failed)
            .map(|placed| (self.seeds - placed) as f64)
            .map(|old| old / (old + fresh as f64))
            .product()
    }

    /// Returns the number of seeds that have to hold to reject an unchanged rate with a confidence in percent.
    ///
    /// This is Fisher's exact test: at an unchanged rate, the failures could have fallen on any of the old and the new
    /// seeds. Taking `failed / seeds` as the true rate would ask for far too few seeds after one lucky find.
    pub(crate) fn seeds_for(self, confidence: f64) -> u64 {
        // The margin keeps rounding from asking for one seed more.
        let risk = (1.0 - confidence / 100.0) * (1.0 + 1e-9);
        let suffices = |fresh: u64| {
            let mut chance = 1.0;
            (0..self.failed).map(|placed| (self.seeds - placed) as f64).any(|old| {
                chance *= old / (old + fresh as f64);
                chance <= risk
            })
        };
        let (mut too_few, mut enough) = (0, u64::MAX);
        while enough - too_few > 1 {
            let middle = too_few.midpoint(enough);
            *if suffices(middle) { &mut enough } else { &mut too_few } = middle;
        }
        enough
    }
}

impl FromStr for FailureRate {
    type Err = UserError;

    fn from_str(text: &str) -> Result<Self, UserError> {
        let rate = text.split_once('/').and_then(|(failed, seeds)| {
            Some(FailureRate { failed: failed.parse().ok()?, seeds: seeds.parse().ok()? })
        });
        rate.filter(FailureRate::is_valid).ok_or_else(|| {
            UserError::new(format!("`{text}` is not a rate; write 3/200 if 3 of 200 seeds failed"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_uncertain_rate_demands_more_seeds() {
        let seeds = |rate: &str, confidence| rate.parse::<FailureRate>().unwrap().seeds_for(confidence);
        assert_eq!(seeds("1/100", 95.0), 1_900);
        assert_eq!(seeds("1/100", 99.0), 9_900);
        // For a known rate, this is the first power of 0.99 below 0.05.
        assert_eq!(seeds("10000/1000000", 95.0), 299);
    }
}
