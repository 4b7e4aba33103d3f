//! A ready-made scenario for any process: equal nodes with one disk each, the generic faults, and judges over the
//! lines that the nodes log.

use crate::judges::{Judged, Judges};
use crate::process_spec::{ProcessObserver, ProcessSpec, SettingRanges};
use crate::rules::triggers::draw_pace;
use crate::rules::{FaultRole, FaultRule};
use crate::sampler::Draws;
use crate::sampler::generic::{FaultFamily, bound_delays};
use seedfast_boundary::{Geometry, Incarnation, Instant, NodeId, PeerSet, Process};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::strike::PlannedStrike;
use seedfast_sim::{
    FailureRecord, Formatted, KnownFailures, Plan, PlanKey, PlanNumbers, Scenario, Scene, SceneOptions,
    SceneReport, Schedule, ScheduleSteering, Seen, StormThreshold, Violation,
};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Capacity of each node's disk.
const CAPACITY: u64 = 16 << 20;

/// What a [`ProcessCluster`] passes to the function that creates its processes.
#[derive(Clone, Debug)]
pub struct ProcessSetup {
    /// All nodes. Shrinking may leave fewer than the scenario has.
    pub nodes: PeerSet,
    numbers: PlanNumbers,
}

impl ProcessSetup {
    /// Returns the value of a [setting](ProcessCluster::setting) in this run.
    ///
    /// # Panics
    /// If the scenario has no such setting.
    pub fn setting(&self, name: &str) -> u64 {
        *self
            .numbers
            .get(&PlanKey::named(name))
            .unwrap_or_else(|| panic!("the scenario has no setting `{name}`: add it"))
    }
}

type ProcessFactory = Arc<dyn Fn(&ProcessSetup) -> Box<dyn Process> + Send + Sync>;
type ScheduleEdit = Arc<dyn Fn(&mut Schedule) + Send + Sync>;

/// A cluster of equal processes. Faults strike for three seconds; the run ends a second after the last deadline of its
/// judges.
#[derive(Clone)]
pub struct ProcessCluster {
    spec: ProcessSpec,
    nodes: u8,
    factory: ProcessFactory,
    settings: SettingRanges,
    edits: Vec<ScheduleEdit>,
    allows_storms: bool,
    has_deep_values: bool,
}

impl fmt::Debug for ProcessCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProcessCluster")
            .field("name", &self.spec.name)
            .field("nodes", &self.nodes)
            .finish_non_exhaustive()
    }
}

impl ProcessCluster {
    /// Creates a scenario of `nodes` nodes, on which `process` is called for every incarnation.
    pub fn new<P: Process + 'static>(
        name: &'static str,
        nodes: u8,
        process: impl Fn(&ProcessSetup) -> P + Send + Sync + 'static,
    ) -> Self {
        ProcessCluster {
            spec: ProcessSpec::new(name, "a cluster of equal processes"),
            nodes,
            factory: Arc::new(move |setup| Box::new(process(setup))),
            settings: BTreeMap::new(),
            edits: Vec::new(),
            allows_storms: false,
            has_deep_values: false,
        }
    }

    /// Sets the description in the list of scenarios.
    #[must_use]
    pub fn described(mut self, about: &'static str) -> Self {
        self.spec.about = about;
        self
    }

    /// Draws faults from these families instead of [`FaultFamily::DEFAULT`].
    #[must_use]
    pub fn faults(mut self, families: &[FaultFamily]) -> Self {
        self.spec.faults.families = families.to_vec();
        self
    }

    /// Adds a rule for faults. The nodes are named `n0` and up.
    #[must_use]
    pub fn rule(mut self, name: impl Into<String>, rule: FaultRule) -> Self {
        self.spec.faults.add_rule(name.into(), rule);
        self
    }

    /// Defines a role that rules can strike.
    #[must_use]
    pub fn role(mut self, name: impl Into<String>, role: FaultRole) -> Self {
        self.spec.faults.add_role(name.into(), role);
        self
    }

    /// Lets these families strike a node only by a rule that names it.
    #[must_use]
    pub fn spare(mut self, node: &str, families: impl IntoIterator<Item = FaultFamily>) -> Self {
        self.spec.faults.spare(node, families);
        self
    }

    /// Adds or replaces a number that each seed draws from `range`, and that shrinking moves towards its start. A range
    /// of one number pins it.
    #[must_use]
    pub fn setting(mut self, name: &'static str, range: RangeInclusive<u64>) -> Self {
        self.settings.insert(name, range);
        self
    }

    /// Makes every warning fail a campaign, also one that few seeds can have by chance, such as that of a rule that injected nothing.
    #[must_use]
    pub fn strict(mut self) -> Self {
        self.spec.warnings.is_strict = true;
        self
    }

    /// Leaves out the warnings of a kind, or with `"SUBJECT: KIND"` only that of one subject.
    #[must_use]
    pub fn allow_warning(mut self, warning: &'static str) -> Self {
        self.spec.warnings.allowed.push(warning);
        self
    }

    /// Lets a run continue although its messages multiply, for processes that stream with a growing window.
    /// Otherwise it fails as a storm after a million deliveries of such messages.
    #[must_use]
    pub fn allow_storms(mut self) -> Self {
        self.allows_storms = true;
        self
    }

    /// Gives typed processes the limit of nesting and the stack that `Protocol::deep_values` gives to a protocol.
    #[must_use]
    pub fn deep_values(mut self) -> Self {
        self.has_deep_values = true;
        self
    }

    /// Counts the failures whose kind contains `pattern`, without failing or stopping the campaign. A report prints the
    /// call for its failure.
    ///
    /// # Panics
    /// If the reason or the pattern is empty.
    #[must_use]
    #[track_caller]
    pub fn known(mut self, reason: &str, pattern: &str) -> Self {
        self.spec.known = self.spec.known.known(reason, pattern);
        self
    }

    /// Lets each message arrive within this time or never, for a protocol that assumes so. See [`bound_delays`].
    #[must_use]
    pub fn max_message_delay(self, longest: std::time::Duration) -> Self {
        self.edit_schedule(move |schedule| bound_delays(schedule, longest))
    }

    /// Changes every schedule after it was drawn. The limits of triggers are [listed](Schedule::list_limits) among its faults.
    #[must_use]
    pub fn edit_schedule(mut self, edit: impl Fn(&mut Schedule) + Send + Sync + 'static) -> Self {
        self.edits.push(Arc::new(edit));
        self
    }
}

impl Judged for ProcessCluster {
    fn judges(&mut self) -> &mut Judges {
        &mut self.spec.judges
    }
}

impl Scenario for ProcessCluster {
    fn name(&self) -> &'static str {
        self.spec.name
    }

    fn about(&self) -> &'static str {
        self.spec.about
    }

    fn plan(&self, seed: u64) -> Plan {
        let mut plan = self.spec.plan(self.nodes, &self.settings, None, seed);
        // An edit gets the plans for which it was written.
        if self.edits.is_empty() {
            draw_pace(&mut plan.schedule, &Draws::new(self.spec.name, seed));
        } else {
            plan.schedule.edit(|schedule| self.edits.iter().for_each(|edit| edit(schedule)));
        }
        if self.has_deep_values {
            plan.set(PlanKey::DeepValues, 0);
        }
        plan
    }

    fn has_deep_values(&self) -> bool {
        self.has_deep_values
    }

    fn known_failures(&self) -> KnownFailures {
        self.spec.known_failures()
    }

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        self.spec.exploration_scope(&self.plan(seed))
    }

    fn calm(&self) -> PlanNumbers {
        ProcessSpec::calm(&self.settings)
    }

    fn scene(&self, plan: &Plan, _seed: u64) -> Result<Box<dyn Scene>, String> {
        let observer = self.spec.observer(self.nodes, &self.settings, !self.edits.is_empty(), plan)?;
        let setup = ProcessSetup {
            nodes: PeerSet::first(plan.schedule.nodes.into()),
            numbers: plan.workload.clone(),
        };
        Ok(Box::new(ProcessClusterScene {
            allows_storms: self.allows_storms,
            factory: self.factory.clone(),
            setup,
            observer,
            failures: Vec::new(),
        }))
    }
}

struct ProcessClusterScene {
    allows_storms: bool,
    factory: ProcessFactory,
    setup: ProcessSetup,
    observer: ProcessObserver,
    failures: Vec<FailureRecord>,
}

impl Scene for ProcessClusterScene {
    fn process(&mut self, _node: NodeId) -> Box<dyn Process> {
        (self.factory)(&self.setup)
    }

    fn devices(&mut self, _node: NodeId) -> Formatted {
        vec![(Geometry::disk(CAPACITY), Vec::new())]
    }

    fn reuses_operation_numbers(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        let failures = self.observer.observe(seen);
        if self.failures.is_empty() {
            self.failures = failures;
        }
        FailureRecord::verdict(&self.failures)
    }

    fn lifecycle(&mut self, _at: Instant, node: NodeId, _incarnation: Incarnation, _up: bool) {
        self.observer.strikes.ended(node);
    }

    fn healed(&mut self, at: Instant) {
        self.observer.healed(at);
    }

    fn finish(&mut self, _at: Instant) -> Result<(), Violation> {
        self.failures.extend(self.observer.final_failures());
        FailureRecord::verdict(&self.failures)
    }

    fn evidence(&self, _at: Instant, evidence: &mut Evidence) {
        self.observer.evidence(evidence);
    }

    fn options(&self) -> SceneOptions {
        let storm_threshold = (!self.allows_storms).then_some(StormThreshold::Lenient);
        SceneOptions { storm_threshold, ..SceneOptions::default() }
    }

    fn steering(&mut self) -> Option<&mut dyn ScheduleSteering> {
        Some(self)
    }

    fn report(&mut self) -> Option<&mut dyn SceneReport> {
        Some(self)
    }
}

impl ScheduleSteering for ProcessClusterScene {
    fn aim(&mut self, at: Instant, number: u32, strike: &PlannedStrike) -> Option<NodeId> {
        self.observer.aim(at, number, strike)
    }

    fn due_strike(&mut self) -> Option<(u32, NodeId)> {
        self.observer.strikes.due_strike()
    }

    fn struck(&mut self, _at: Instant, strike: &PlannedStrike) {
        self.observer.strikes.struck(strike);
    }
}

impl SceneReport for ProcessClusterScene {
    fn take_failures(&mut self) -> Vec<FailureRecord> {
        std::mem::take(&mut self.failures)
    }
}
