//! A [`Protocol`] as a scenario. It passes each call to its planner, which does not know its types.

use crate::Protocol;
use seedfast_protocol_core::simulation::ProtocolPlanner;
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::{Canary, CanaryRun, KnownFailures, Plan, PlanNumbers, Probe, Scenario, Scene};
use std::borrow::Cow;
use std::collections::BTreeMap;

impl<S> Protocol<S> {
    pub(super) fn planner(&self) -> ProtocolPlanner<'_> {
        ProtocolPlanner {
            definition: Cow::Borrowed(&self.definition),
            simulation: Cow::Borrowed(&self.simulation),
        }
    }
}

impl<S> Scenario for Protocol<S> {
    fn name(&self) -> &'static str {
        self.planner().name()
    }

    fn about(&self) -> &'static str {
        self.planner().about()
    }

    fn probes(&self) -> Vec<Probe> {
        self.planner().probes()
    }

    fn known_failures(&self) -> KnownFailures {
        self.planner().known_failures()
    }

    fn calm(&self) -> PlanNumbers {
        self.planner().calm()
    }

    fn pinned(&self) -> Vec<&'static str> {
        self.planner().pinned()
    }

    fn with_parameters(
        &self,
        name: &'static str,
        values: &BTreeMap<&str, &str>,
    ) -> Option<Result<Box<dyn Scenario>, String>> {
        self.planner().with_parameters(name, values)
    }

    fn plan(&self, seed: u64) -> Plan {
        self.planner().plan(seed)
    }

    fn situations(&self, plan: &Plan) -> Vec<&'static str> {
        self.planner().situations(plan)
    }

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        self.planner().exploration_scope(seed)
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        self.planner().scene(plan, seed)
    }

    fn has_deep_values(&self) -> bool {
        self.planner().has_deep_values()
    }

    fn canaries(&self) -> Vec<Canary> {
        self.planner().canaries()
    }

    fn run_canary(&self, canary: Canary, seed: u64) -> CanaryRun {
        self.planner().run_canary(canary, seed)
    }
}
