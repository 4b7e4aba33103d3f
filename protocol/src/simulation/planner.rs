//! The planner, which turns the statements of a [`Protocol`] into plans and scenes.
//!
//! It does not know the user's types, so it is compiled once, and not in every user's crate. `phases` draws the course of
//! a seed, `scenario` completes its plan and builds its scene, and the other modules each add their part.

use super::SimulationSpec;
use crate::Protocol;
use crate::definition::ProtocolDefinition;
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::{Canary, CanaryRun, KnownFailures, Plan, PlanNumbers, Probe, Scenario, Scene};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The statements of a protocol, without its types. It owns them if it outlives the builder or changes them, as for `--set`.
#[derive(Clone)]
pub(super) struct ProtocolPlanner<'a> {
    pub(super) definition: Cow<'a, ProtocolDefinition>,
    pub(super) simulation: Cow<'a, SimulationSpec>,
}

impl ProtocolPlanner<'_> {
    pub(super) fn into_owned(self) -> ProtocolPlanner<'static> {
        ProtocolPlanner {
            definition: Cow::Owned(self.definition.into_owned()),
            simulation: Cow::Owned(self.simulation.into_owned()),
        }
    }
}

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

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        self.planner().exploration_scope(seed)
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        self.planner().scene(plan, seed)
    }

    fn canaries(&self) -> Vec<Canary> {
        self.planner().applicable_canaries()
    }

    fn run_canary(&self, canary: Canary, seed: u64) -> CanaryRun {
        self.planner().run_canary(canary, seed)
    }
}
