//! A ready-made scenario for any process: equal nodes with one disk each, the generic faults, and judges over the
//! lines that the nodes log.

use crate::judges::{Judged, Judges, LogJudge, LogLine};
use crate::rules::{FaultRole, FaultRule, FaultSurface, RuleBook, StrikeTracker};
use crate::sampler::generic::{FaultFamily, FaultMix, bound_delays};
use crate::sampler::{Draws, MILLI, SECOND};
use crate::warnings::{FAULTS, WarningPolicy, idle_faults};
use seedfast_boundary::{Geometry, Incarnation, Instant, NodeId, ObservationKind, PeerSet, Process};
use seedfast_sim::__private::FailureRecord;
use seedfast_sim::KnownFailures;
use seedfast_sim::evidence::{Doubt, Evidence};
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::sorting::CollectTree;
use seedfast_sim::strike::PlannedStrike;
use seedfast_sim::{Formatted, Nanos, Plan, Scenario, Scene, Schedule, Seen, Violation};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Capacity of each node's disk.
const CAPACITY: u64 = 16 << 20;

/// What a [`ProcessCluster`] passes to the function that creates its processes.
#[derive(Clone, Debug)]
pub struct ProcessSetup {
    /// All nodes. Shrinking may leave fewer than the scenario has.
    pub nodes: PeerSet,
    workload: BTreeMap<String, u64>,
}

impl ProcessSetup {
    /// Returns the value of a [setting](ProcessCluster::setting) in this run.
    ///
    /// # Panics
    /// If the scenario has no such setting.
    pub fn setting(&self, name: &str) -> u64 {
        *self.workload.get(name).unwrap_or_else(|| panic!("the scenario has no setting `{name}`: add it"))
    }
}

/// The entry of a workload by which each storage operation has its own draws. Stored plans without it keep their runs.
const OWN_DRAWS: &str = "own-disk-draws";

type ProcessFactory = Arc<dyn Fn(&ProcessSetup) -> Box<dyn Process> + Send + Sync>;
type ScheduleEdit = Arc<dyn Fn(&mut Schedule) + Send + Sync>;

/// A cluster of equal processes. Faults strike for three seconds; the run ends a second after the last deadline of its
/// judges.
#[derive(Clone)]
pub struct ProcessCluster {
    pub(crate) name: &'static str,
    about: &'static str,
    pub(crate) nodes: u8,
    pub(crate) faults_for: Nanos,
    factory: ProcessFactory,
    families: Vec<FaultFamily>,
    settings: BTreeMap<&'static str, RangeInclusive<u64>>,
    edits: Vec<ScheduleEdit>,
    judges: Judges,
    book: RuleBook,
    warnings: WarningPolicy,
    known: KnownFailures,
}

impl ProcessCluster {
    /// Creates a scenario of `nodes` nodes, on which `process` is called for every incarnation.
    pub fn new<P: Process + 'static>(
        name: &'static str,
        nodes: u8,
        process: impl Fn(&ProcessSetup) -> P + Send + Sync + 'static,
    ) -> Self {
        ProcessCluster {
            name,
            about: "a cluster of equal processes",
            nodes,
            faults_for: 3 * SECOND,
            factory: Arc::new(move |setup| Box::new(process(setup))),
            families: FaultFamily::DEFAULT.to_vec(),
            settings: BTreeMap::new(),
            edits: Vec::new(),
            judges: Judges::default(),
            book: RuleBook::default(),
            warnings: WarningPolicy::default(),
            known: KnownFailures::default(),
        }
    }

    /// Sets the description in the list of scenarios.
    #[must_use]
    pub fn described(self, about: &'static str) -> Self {
        ProcessCluster { about, ..self }
    }

    /// Draws faults from these families instead of [`FaultFamily::DEFAULT`].
    #[must_use]
    pub fn faults(self, families: &[FaultFamily]) -> Self {
        ProcessCluster { families: families.to_vec(), ..self }
    }

    /// Adds a rule for faults. The nodes are named `n0` and up.
    #[must_use]
    pub fn rule(mut self, name: impl Into<String>, rule: FaultRule) -> Self {
        self.book.rules.push((name.into(), rule));
        self
    }

    /// Defines a role that rules can strike.
    #[must_use]
    pub fn role(mut self, name: impl Into<String>, role: FaultRole) -> Self {
        self.book.roles.push((name.into(), role));
        self
    }

    /// Lets these families strike a node only by a rule that names it.
    #[must_use]
    pub fn spare(mut self, node: &str, families: impl IntoIterator<Item = FaultFamily>) -> Self {
        self.book.spared.extend(families.into_iter().map(|family| (node.to_owned(), family)));
        self
    }

    fn surface(&self) -> FaultSurface<'_> {
        let targets = &Vec::from_iter(0..self.nodes);
        let settle = self.judges.longest_wait().as_nanos() as u64 + SECOND;
        let recovery = self.judges.longest_recovery();
        // A quiet stretch does not count towards the time of the faults.
        let window = MILLI..self.faults_for + recovery.unwrap_or_default().as_nanos() as u64;
        let mix = FaultMix { nodes: self.nodes, targets, families: &self.families, window, settle };
        FaultSurface { recovery, ..FaultSurface::of_processes(&mix, &self.families, &self.book) }
    }

    /// Adds or replaces a number that each seed draws from `range`, and that shrinking moves towards its start. A range
    /// of one number pins it.
    #[must_use]
    pub fn setting(mut self, name: &'static str, range: RangeInclusive<u64>) -> Self {
        self.settings.insert(name, range);
        self
    }

    /// Makes a campaign fail if it ends with a warning, such as that of a judge that matched no line.
    #[must_use]
    pub fn strict(mut self) -> Self {
        self.warnings.is_strict = true;
        self
    }

    /// Leaves out the warnings of a kind, or with `"SUBJECT: KIND"` only that of one subject.
    #[must_use]
    pub fn allow_warning(mut self, warning: &'static str) -> Self {
        self.warnings.allowed.push(warning);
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
        self.known = self.known.known(reason, pattern);
        self
    }

    /// Lets each message arrive within this time or never, for a protocol that assumes so. See [`bound_delays`].
    #[must_use]
    pub fn max_message_delay(self, longest: std::time::Duration) -> Self {
        self.edit_schedule(move |schedule| bound_delays(schedule, longest))
    }

    /// Changes every schedule after it was drawn.
    #[must_use]
    pub fn edit_schedule(mut self, edit: impl Fn(&mut Schedule) + Send + Sync + 'static) -> Self {
        self.edits.push(Arc::new(edit));
        self
    }
}

impl Judged for ProcessCluster {
    fn judges(&mut self) -> &mut Judges {
        &mut self.judges
    }
}

impl Scenario for ProcessCluster {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }

    fn plan(&self, seed: u64) -> Plan {
        let draws = Draws::new(self.name, seed);
        // A process that halts after an error of its disk is restarted, as a service manager would do.
        let mut schedule = Schedule {
            restart_halted_after: Some(100 * MILLI),
            ..self.surface().schedule_of_processes(&draws)
        };
        self.edits.iter().for_each(|edit| edit(&mut schedule));
        let workload = self.settings.iter().map(|(name, range)| {
            ((*name).to_owned(), draws.of(&format!("setting {name}")).between(*range.start(), *range.end()))
        });
        Plan { workload: workload.chain([(OWN_DRAWS.to_owned(), 1)]).collect_map(), schedule }
    }

    fn known_failures(&self) -> KnownFailures {
        self.warnings.apply_to_known(self.known.clone())
    }

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        let mut scope = ExplorationScope::without_faults(self.plan(seed));
        scope.kinds = self.families.iter().flat_map(FaultFamily::deviations).copied().collect();
        scope
    }

    fn calm(&self) -> BTreeMap<String, u64> {
        let settings = self.settings.iter().map(|(name, range)| ((*name).to_owned(), *range.start()));
        settings.chain([(OWN_DRAWS.to_owned(), 1)]).collect_map()
    }

    fn scene(&self, plan: &Plan, _seed: u64) -> Result<Box<dyn Scene>, String> {
        for (name, range) in &self.settings {
            if !plan.workload.get(*name).is_some_and(|value| range.contains(value)) {
                return Err(format!("the setting `{name}` must be in {range:?}"));
            }
        }
        let nodes = PeerSet::first(plan.schedule.nodes.into());
        Ok(Box::new(ProcessClusterScene {
            factory: self.factory.clone(),
            setup: ProcessSetup { nodes, workload: plan.workload.clone() },
            judge: LogJudge::new(&self.judges),
            failures: Vec::new(),
            strikes: StrikeTracker::new(&self.surface(), &plan.schedule)?,
            end: Instant::from_nanos(plan.schedule.end),
            // An edit may add any fault.
            idle_faults: idle_faults(&self.families, nodes.len(), nodes.len())
                .filter(|_| self.edits.is_empty()),
            warnings: self.warnings.clone(),
        }))
    }
}

struct ProcessClusterScene {
    factory: ProcessFactory,
    setup: ProcessSetup,
    judge: LogJudge,
    failures: Vec<FailureRecord>,
    strikes: StrikeTracker,
    end: Instant,
    idle_faults: Option<Doubt>,
    warnings: WarningPolicy,
}

impl Scene for ProcessClusterScene {
    fn process(&mut self, _node: NodeId) -> Box<dyn Process> {
        (self.factory)(&self.setup)
    }

    fn devices(&mut self, _node: NodeId) -> Formatted {
        vec![(Geometry::disk(CAPACITY), Vec::new())]
    }

    fn reuses_operation_numbers(&self) -> bool {
        self.setup.workload.get(OWN_DRAWS) == Some(&1)
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        let Seen { at, node, incarnation, kind: ObservationKind::LOG, bytes, .. } = seen else {
            return Ok(());
        };
        // The strict conversion is much faster on ASCII.
        let text =
            str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes).into_owned(), str::to_owned);
        let line = LogLine { at, node, name: node.to_string(), incarnation, text };
        self.strikes.line(&line);
        if self.failures.is_empty() {
            self.failures = self.judge.failures_by(line);
        }
        FailureRecord::verdict(&self.failures)
    }

    fn lifecycle(&mut self, _at: Instant, node: NodeId, _incarnation: Incarnation, _up: bool) {
        self.strikes.ended(node);
    }

    fn aim(&mut self, at: Instant, number: u32, strike: &PlannedStrike) -> Option<NodeId> {
        if let Some(lasts) = self.strikes.quiet_time(at, strike) {
            self.judge.quiet(at, lasts);
        }
        self.strikes.aim(at, number, strike)
    }

    fn due_strike(&mut self) -> Option<(u32, NodeId)> {
        self.strikes.due_strike()
    }

    fn struck(&mut self, _at: Instant, strike: &PlannedStrike) {
        self.strikes.struck(strike);
    }

    fn healed(&mut self, at: Instant) {
        self.strikes.cancel();
        self.judge.healed(at);
    }

    fn finish(&mut self, _at: Instant) -> Result<(), Violation> {
        self.judge.add_final_failures(self.end, &mut self.failures);
        FailureRecord::verdict(&self.failures)
    }

    fn take_failures(&mut self) -> Vec<FailureRecord> {
        std::mem::take(&mut self.failures)
    }

    fn evidence(&self, _at: Instant, evidence: &mut Evidence) {
        self.judge.evidence(evidence);
        // A scene does not see the operations of devices.
        self.strikes.evidence(evidence, &|_, _| true);
        if let Some(doubt) = &self.idle_faults {
            evidence.of(FAULTS).warn("idle-faults", doubt.clone());
        }
        self.warnings.apply(evidence);
    }
}
