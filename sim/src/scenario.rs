//! What a campaign needs of a scenario: a plan for each seed, and a scene for each plan.

use crate::canary::{Canary, CanaryRun};
use crate::known::KnownFailures;
use crate::plan::{Plan, PlanNumbers};
use crate::scene::{Probe, Scene};
use crate::scope::ExplorationScope;
use std::collections::BTreeMap;

/// A scenario that can be run for any seed.
///
/// A `Protocol` and a `Cluster` are scenarios, which a test with `#[seedfast::test]` returns. Few programs implement it.
///
/// ```
/// # use seedfast_sim::Scenario;
/// fn title(scenario: &impl Scenario) -> String {
///     format!("{}: {}", scenario.name(), scenario.about())
/// }
/// ```
pub trait Scenario: Sync {
    /// Name of the scenario on the command line.
    fn name(&self) -> &'static str;

    /// One-line description of the scenario.
    fn about(&self) -> &'static str;

    /// The bug planted in the scenario for demonstration, if any; such a scenario is left out of `run` without
    /// arguments.
    fn planted(&self) -> Option<&'static str> {
        None
    }

    /// Whether the scenario combines what the others test one by one. It then gets about a third of the seeds of a
    /// campaign with many scenarios, instead of an equal share.
    fn is_primary(&self) -> bool {
        false
    }

    /// The factor by which a campaign of several scenarios gives this one fewer seeds, because they take that much more
    /// CPU time. It is rounded up to a power of two, and has to be a constant, so that a seed selects the same scenario on
    /// every machine.
    #[doc(hidden)]
    fn relative_cost(&self) -> u8 {
        1
    }

    /// Probes that a campaign should reach eventually; its report lists those that it did not reach.
    fn probes(&self) -> Vec<Probe> {
        Vec::new()
    }

    /// Returns the failures that a campaign only counts. They have no effect on any run.
    fn known_failures(&self) -> KnownFailures {
        KnownFailures::default()
    }

    /// Draws the plan for a seed.
    fn plan(&self, seed: u64) -> Plan;

    /// Returns what `seedfast explore` enumerates: by default all deviations from the seed's plan without its faults.
    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        ExplorationScope::without_faults(self.plan(seed))
    }

    /// Values of the workload's parameters in the simplest run, towards which shrinking moves them. A parameter that
    /// is not listed moves towards 0.
    fn calm(&self) -> PlanNumbers {
        PlanNumbers::new()
    }

    /// Returns the names of the nodes for the picture of a run. Nodes without one are shown by their numbers.
    fn node_names(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns what runs the plans, if that cannot be a world on a thread of the caller.
    #[doc(hidden)]
    fn executor(&self) -> Option<&dyn crate::PlanExecutor> {
        None
    }

    /// Names of the workload's parameters that shrinking must not change, such as one that switches a known bug off:
    /// with another value, a simpler run could break the same invariant for another reason.
    fn pinned(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// Creates the processes, clients and checks for one run of a plan.
    ///
    /// # Errors
    /// One sentence that describes what is wrong with the plan, because a saved plan can hold anything.
    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String>;

    /// Whether it states `deep_values`. That also holds for a plan which was drawn without the statement.
    #[doc(hidden)]
    fn has_deep_values(&self) -> bool {
        false
    }

    /// Returns the names of the situations that a plan has beside its faults.
    #[doc(hidden)]
    fn situations(&self, _plan: &Plan) -> Vec<&'static str> {
        Vec::new()
    }

    /// Returns the canaries that a campaign tries after it has held.
    #[doc(hidden)]
    fn canaries(&self) -> Vec<Canary> {
        Vec::new()
    }

    /// Runs a seed with one of these.
    #[doc(hidden)]
    fn run_canary(&self, _canary: Canary, _seed: u64) -> CanaryRun {
        CanaryRun::NotApplied
    }

    /// Returns this scenario under another name, with the values of `--set`; `None` if it takes none.
    #[doc(hidden)]
    fn with_parameters(
        &self,
        _name: &'static str,
        _values: &BTreeMap<&str, &str>,
    ) -> Option<Result<Box<dyn Scenario>, String>> {
        None
    }
}

/// Lets one list hold scenarios of different types.
impl Scenario for Box<dyn Scenario> {
    fn with_parameters(
        &self,
        name: &'static str,
        values: &BTreeMap<&str, &str>,
    ) -> Option<Result<Box<dyn Scenario>, String>> {
        (**self).with_parameters(name, values)
    }

    fn name(&self) -> &'static str {
        (**self).name()
    }

    fn about(&self) -> &'static str {
        (**self).about()
    }

    fn planted(&self) -> Option<&'static str> {
        (**self).planted()
    }

    fn is_primary(&self) -> bool {
        (**self).is_primary()
    }

    fn relative_cost(&self) -> u8 {
        (**self).relative_cost()
    }

    fn probes(&self) -> Vec<Probe> {
        (**self).probes()
    }

    fn known_failures(&self) -> KnownFailures {
        (**self).known_failures()
    }

    fn plan(&self, seed: u64) -> Plan {
        (**self).plan(seed)
    }

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        (**self).exploration_scope(seed)
    }

    fn calm(&self) -> PlanNumbers {
        (**self).calm()
    }

    fn node_names(&self) -> Vec<String> {
        (**self).node_names()
    }

    fn executor(&self) -> Option<&dyn crate::PlanExecutor> {
        (**self).executor()
    }

    fn pinned(&self) -> Vec<&'static str> {
        (**self).pinned()
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        (**self).scene(plan, seed)
    }

    fn has_deep_values(&self) -> bool {
        (**self).has_deep_values()
    }

    fn situations(&self, plan: &Plan) -> Vec<&'static str> {
        (**self).situations(plan)
    }

    fn canaries(&self) -> Vec<Canary> {
        (**self).canaries()
    }

    fn run_canary(&self, canary: Canary, seed: u64) -> CanaryRun {
        (**self).run_canary(canary, seed)
    }
}
