//! A seed with its explicit plan.

use seedfast_sim::Plan;

/// One run that can be tried: the seed of the draws below the plan, and the plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trial {
    /// The seed of the draws below the plan.
    pub seed: u64,
    /// The faults and the workload.
    pub plan: Plan,
}
