//! The statements with which a protocol rules out an age of its cluster (`docs/protocols/worlds.md`).

use crate::sampler::SECOND;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{Nanos, OperatorVerb, Plan, PlanKey};

/// The greatest uptime in a cluster that is not aged.
pub const MAX_USUAL_UPTIME: Nanos = 30 * 24 * 3600 * SECOND;

/// A property of a new cluster that an aged one may lack. A protocol that relies on it states it with `Protocol::assumes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ClusterAssumption {
    /// Ids have no gaps: the spares have those that follow the founders'.
    ConsecutiveIds,
    /// The devices of all nodes have the same size, and none ever grows.
    EqualDevices,
    /// No process runs for longer than 30 days, so a monotonic clock in milliseconds fits into 32 bits.
    ShortUptimes,
}

impl ClusterAssumption {
    /// All assumptions.
    pub const ALL: &[Self] = &[Self::ConsecutiveIds, Self::EqualDevices, Self::ShortUptimes];

    /// Returns the name that reports give the age which it rules out.
    pub fn age(self) -> &'static str {
        match self {
            Self::ConsecutiveIds => "sparse ids",
            Self::EqualDevices => "unequal devices",
            Self::ShortUptimes => "long uptimes",
        }
    }

    /// Whether the cluster of a plan has that age at any time.
    pub fn is_violated_by(self, plan: &Plan) -> bool {
        match self {
            Self::ConsecutiveIds => !plan.vacant_ids().is_empty(),
            Self::EqualDevices => has_larger_device(plan) || has_growth(plan),
            Self::ShortUptimes => {
                plan.schedule.clocks.iter().any(|clock| clock.monotonic_offset > MAX_USUAL_UPTIME)
            }
        }
    }
}

fn has_larger_device(plan: &Plan) -> bool {
    plan.workload.iter().any(|(key, factor)| matches!(key, PlanKey::DeviceFactor(_)) && *factor > 1)
}

fn has_growth(plan: &Plan) -> bool {
    let mut effects = plan.schedule.faults.iter().filter_map(|timed| timed.fault.effect());
    effects.any(|effect| matches!(effect, StrikeEffect::Operator(step) if step.does == OperatorVerb::Grow))
}
