//! A protocol as a scenario: its statements become a plan, and that becomes a run.

use super::plan;
use super::plan::phases::PINNED;
use super::run::{canaries, protocol_scene};
use super::statements::ProtocolPlanner;
use seedfast_harness::ProcessSpec;
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::{Canary, CanaryRun, KnownFailures, Plan, PlanNumbers, Probe, Scenario, Scene};
use seedfast_typed::Nesting;
use seedfast_worker::stack::naming_overflow;
use std::collections::BTreeMap;

impl Scenario for ProtocolPlanner<'_> {
    fn name(&self) -> &'static str {
        self.simulation.pins.name.unwrap_or(self.simulation.processes.name)
    }

    fn about(&self) -> &'static str {
        self.simulation.processes.about
    }

    fn probes(&self) -> Vec<Probe> {
        self.simulation.probes.clone()
    }

    fn known_failures(&self) -> KnownFailures {
        self.simulation.processes.known_failures()
    }

    fn calm(&self) -> PlanNumbers {
        ProcessSpec::calm(&self.setting_ranges())
    }

    fn pinned(&self) -> Vec<&'static str> {
        PINNED.iter().map(String::as_str).collect()
    }

    fn with_parameters(
        &self,
        name: &'static str,
        values: &BTreeMap<&str, &str>,
    ) -> Option<Result<Box<dyn Scenario>, String>> {
        Some(self.with_pins(name, values).map(|pinned| Box::new(pinned) as _))
    }

    fn plan(&self, seed: u64) -> Plan {
        plan::draw(self, seed)
    }

    fn situations(&self, plan: &Plan) -> Vec<&'static str> {
        plan::situations_in(plan)
    }

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        self.simulation.processes.exploration_scope(&plan::explored_plan(self, seed))
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        Ok(Box::new(protocol_scene(self, plan, seed)?))
    }

    fn has_deep_values(&self) -> bool {
        self.definition.nesting == Nesting::Deep
    }

    fn canaries(&self) -> Vec<Canary> {
        canaries::applicable(self)
    }

    fn run_canary(&self, canary: Canary, seed: u64) -> CanaryRun {
        let describe = || {
            (
                format!("a canary of `{}` with seed {seed}", self.definition.name),
                "the same command".to_owned(),
            )
        };
        let run = || self.definition.nesting.enter(|| canaries::run_with(self, canary, seed));
        naming_overflow(&describe, run).unwrap_or(CanaryRun::NotApplied)
    }
}
