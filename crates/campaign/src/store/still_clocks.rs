//! Keeps the runs of bundles that were written when the clocks of std did not follow the seed of a protocol.
//!
//! Up to release 0.1.7, that was a feature of the build, which no file records. Without it those clocks were real, and
//! hardly moved during a run. Only the hash of the trace shows which clocks a bundle had.

use super::bundle::{Bundle, hash, plan_hash};
use super::caught_panics::is_of_protocol;
use crate::base::watchdog::within_watchdog;
use crate::run::execute::execute;
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{Plan, PlanKey, Scenario, World};

/// The first format whose runs always had seeded clocks.
const FORMAT_WITH_SEEDED_CLOCKS: i64 = 9;

impl Bundle {
    /// Adds [`PlanKey::StillClocks`] to the plan of an earlier bundle, if only that gives the recorded trace.
    pub(crate) fn with_its_clocks(self, scenario: &'static dyn Scenario) -> Self {
        let is_unknown = self.format < FORMAT_WITH_SEEDED_CLOCKS && is_of_protocol(&self.plan);
        if !is_unknown
            || self.is_edited()
            || self.verdict.is_none()
            || self.has_trace_of(scenario, &self.plan)
        {
            return self;
        }
        let mut plan = self.plan.clone();
        plan.set(PlanKey::StillClocks, 0);
        match plan_hash(&self.scenario, self.seed, &plan) {
            Ok(plan_hash) if self.has_trace_of(scenario, &plan) => Bundle { plan, plan_hash, ..self },
            Ok(_) | Err(_) => self,
        }
    }

    fn has_trace_of(&self, scenario: &'static dyn Scenario, plan: &Plan) -> bool {
        let seed = self.seed;
        let plan = plan.clone();
        let run = move || execute(&mut World::new(), scenario, seed, &plan, &mut NoTrace).ok();
        let both = within_watchdog(run).flatten().zip(self.verdict.as_ref());
        both.is_some_and(|(outcome, verdict)| hash(outcome.trace_hash) == verdict.trace_hash)
    }
}
