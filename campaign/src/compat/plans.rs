//! Converts what released hooks and fields hold into the types of the engine.

use crate::store::bundle::Bundle;
use seedfast_sim::__private::{
    CommandReceiver, PlanKey, PlanNumbers, RunFault, RunPlan, TimedFault, typed_numbers,
};
use seedfast_sim::Scenario;
use seedfast_sim::scope::ExplorationScope;

/// Returns the numbers of a scenario's simplest run.
pub(crate) fn calm_numbers(scenario: &dyn Scenario) -> PlanNumbers {
    typed_numbers(&scenario.calm())
}

/// Returns the numbers that shrinking must not change.
pub(crate) fn pinned_keys(scenario: &dyn Scenario) -> Vec<PlanKey> {
    scenario.pinned().into_iter().map(PlanKey::named).collect()
}

/// Returns the entry that makes the kernels of a scope offer their crashes.
pub(crate) fn request_for_offers(scope: &ExplorationScope) -> Option<TimedFault> {
    let request = scope.request_for_offers.as_ref()?;
    Some(TimedFault::new(request.at, RunFault::of_released(&request.fault, CommandReceiver::Kernel)))
}

impl Bundle {
    pub(crate) fn run_plan(&self) -> RunPlan {
        RunPlan::of_released(&self.plan)
    }
}
