//! How a run relates to its seed. Only the seed's own run can be replayed by its number.

use super::bundle::Bundle;
use crate::run::execute;
use seedfast_sim::Scenario;
use std::fmt;

/// Where the plan of a run comes from. Each variant has the seed that a user knows the run by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunOrigin {
    /// The seed has drawn the plan.
    Seed(u64),
    /// The plan of the seed is shrunk, or that of a `schedule` of its exploration.
    Shrunk {
        seed: u64,
        schedule: Option<u64>,
    },
    Explored {
        seed: u64,
        schedule: u64,
    },
    /// The seed draws another plan: this one is from a game, a directed test, an edit or another build.
    Variation(u64),
}

impl RunOrigin {
    pub(crate) fn of(bundle: &Bundle, scenario: &dyn Scenario) -> Self {
        let seed = bundle.original_seed();
        if seed == bundle.seed && execute::plan(scenario, seed).is_ok_and(|drawn| drawn == bundle.plan) {
            return Self::Seed(seed);
        }
        // Up to 0.1.7, a shrunk bundle named its origin only if that was another seed.
        let is_shrunk = bundle.inputs.as_ref().is_some_and(|inputs| inputs.has_origin())
            || bundle.variation_rate.is_some();
        match bundle.explored {
            _ if bundle.is_edited() => Self::Variation(seed),
            schedule if is_shrunk => Self::Shrunk { seed, schedule },
            Some(schedule) => Self::Explored { seed, schedule },
            None => Self::Variation(seed),
        }
    }
}

impl fmt::Display for RunOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Seed(seed) => write!(f, "seed {seed}"),
            Self::Shrunk { seed, schedule: None } => write!(f, "the shrunk run of seed {seed}"),
            Self::Shrunk { seed, schedule: Some(schedule) } => {
                write!(f, "the shrunk run of {}", Self::Explored { seed, schedule })
            }
            Self::Explored { seed, schedule } => write!(f, "explored schedule {schedule} of seed {seed}"),
            Self::Variation(seed) => write!(f, "a variation of seed {seed}"),
        }
    }
}
