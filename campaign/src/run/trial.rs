//! A seed with its explicit plan.

use seedfast_sim::Plan;

/// One run that can be tried: the seed of the draws below the plan, and the plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trial {
    pub seed: u64,
    pub plan: Plan,
}
