//! What `ProcessCluster` and `Protocol` have in common: their faults, their settings, and the judges of logged lines.

use crate::judges::doubts::LineOrigin;
use crate::judges::{Judges, LogJudge, LogLine};
use crate::rules::drawing::RuleSurface;
use crate::rules::search::ProtocolSearch;
use crate::rules::spec::FaultSpec;
use crate::rules::{FaultHost, HostKind, StrikeTracker};
use crate::sampler::{Draws, MILLI, SECOND};
use crate::warnings::{FAULTS, WarningPolicy, idle_faults};
use seedfast_boundary::{Instant, NodeId, ObservationKind, PeerSet};
use seedfast_sim::evidence::{Doubt, Evidence, SubjectKind, WarningKind};
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::sorting::CollectTree;
use seedfast_sim::strike::PlannedStrike;
use seedfast_sim::{FailureRecord, KnownFailures, Nanos, Plan, PlanKey, PlanNumbers, Seen};
use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

/// The ranges from which each seed draws the user's settings.
pub type SettingRanges = BTreeMap<&'static str, RangeInclusive<u64>>;

/// The description of a scenario of processes, apart from the processes.
#[derive(Clone)]
pub struct ProcessSpec {
    /// The name of the scenario, which is also a key of its draws.
    pub name: &'static str,
    /// Its line in the list of scenarios.
    pub about: &'static str,
    /// Its faults.
    pub faults: FaultSpec,
    /// The judges of logged lines.
    pub judges: Judges,
    /// The warnings that it allows.
    pub warnings: WarningPolicy,
    /// The failures that campaigns only count.
    pub known: KnownFailures,
}

impl ProcessSpec {
    /// Describes a scenario with three seconds of default faults, and no judges.
    pub fn new(name: &'static str, about: &'static str) -> Self {
        ProcessSpec {
            name,
            about,
            faults: FaultSpec::new(Duration::from_secs(3)),
            judges: Judges::default(),
            warnings: WarningPolicy::default(),
            known: KnownFailures::default(),
        }
    }

    fn surface(&self, nodes: u8) -> RuleSurface<'_> {
        self.surface_during(nodes, MILLI..self.faults.duration.as_nanos() as u64)
    }

    fn surface_during(&self, nodes: u8, window: Range<Nanos>) -> RuleSurface<'_> {
        let hosts = (0..nodes).map(|node| FaultHost::of_process(node, HostKind::Server)).collect();
        let settle = self.judges.longest_wait().as_nanos() as u64 + SECOND;
        // A quiet stretch does not count towards the time of the faults.
        let heal = window.end + self.judges.longest_recovery().unwrap_or_default().as_nanos() as u64;
        self.faults.surface(hosts, window.start..heal, settle, &self.judges)
    }

    /// Whether a rule has a fixed time.
    pub fn has_timed_rule(&self) -> bool {
        self.faults.book.rules.iter().any(|(_, rule)| rule.at.is_some())
    }

    /// Whether the rules are valid with another time of the faults.
    pub fn allows_window(&self, nodes: u8, window: Range<Nanos>) -> bool {
        self.surface_during(nodes, window).check().is_ok()
    }

    /// Draws a plan without clients.
    pub fn plan(
        &self,
        nodes: u8,
        settings: &SettingRanges,
        search: Option<&ProtocolSearch<'_>>,
        seed: u64,
    ) -> Plan {
        let draws = Draws::new(self.name, seed);
        let surface = match search {
            Some(search) => self.surface_during(nodes, search.window.clone()),
            None => self.surface(nodes),
        };
        let (mut schedule, kind) = surface.schedule_of_seed(search, &draws);
        // A process that halts after an error of its disk is restarted, as a service manager would do.
        schedule.restart_halted_after = Some(100 * MILLI);
        let parameters = settings.iter().map(|(name, range)| {
            (PlanKey::named(name), draws.of(&format!("setting {name}")).between(*range.start(), *range.end()))
        });
        let mut plan = Plan::new(schedule, parameters.collect_map());
        if search.is_some() {
            plan.set(PlanKey::of_seed_kind(kind.name), 0);
        }
        plan
    }

    /// Returns the numbers towards which shrinking moves those of a plan.
    pub fn calm(settings: &SettingRanges) -> PlanNumbers {
        settings.iter().map(|(name, range)| (PlanKey::named(name), *range.start())).collect_map()
    }

    /// Returns the known failures, under the policy for warnings.
    pub fn known_failures(&self) -> KnownFailures {
        self.warnings.apply_to_known(self.known.clone())
    }

    /// Returns the deviations from a plan that its families allow.
    pub fn exploration_scope(&self, plan: &Plan) -> ExplorationScope {
        let mut scope = ExplorationScope::without_faults(plan.clone());
        scope.kinds = self.faults.deviations();
        scope
    }

    /// Prepares one run.
    ///
    /// # Errors
    /// If the plan lacks a setting, or does not fit the rules.
    pub fn observer(
        &self,
        nodes: u8,
        settings: &SettingRanges,
        has_edits: bool,
        plan: &Plan,
    ) -> Result<ProcessObserver, String> {
        for (name, range) in settings {
            if !plan.get(&PlanKey::named(name)).is_some_and(|value| range.contains(&value)) {
                return Err(format!("the setting `{name}` must be in {range:?}"));
            }
        }
        let running = plan.schedule.nodes.into();
        Ok(ProcessObserver {
            strikes: StrikeTracker::of_run(&self.surface(nodes), &plan.schedule)?,
            grace: 0,
            judge: LogJudge::new(&self.judges),
            end: Instant::from_nanos(plan.schedule.end),
            // An edit may add any fault.
            idle_faults: idle_faults(&self.faults.families, running, running).filter(|_| !has_edits),
            warnings: self.warnings.clone(),
        })
    }
}

/// The part of a scene that follows logged lines, for its judges and for its rules.
pub struct ProcessObserver {
    /// The state of the rules.
    pub strikes: StrikeTracker,
    /// The time after the faults that no deadline counts. A quiet stretch is not judged then.
    pub grace: Nanos,
    judge: LogJudge,
    end: Instant,
    idle_faults: Option<Doubt>,
    warnings: WarningPolicy,
}

fn logged_line(seen: Seen<'_>) -> Option<LogLine> {
    let Seen { at, node, incarnation, kind: ObservationKind::LOG, bytes, .. } = seen else { return None };
    // The strict conversion is much faster on ASCII.
    let text =
        str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes).into_owned(), str::to_owned);
    Some(LogLine { at, node, name: node.to_string(), incarnation, text })
}

impl ProcessObserver {
    /// Follows an observation, and returns the failures that it shows.
    pub fn observe(&mut self, seen: Seen<'_>) -> Vec<FailureRecord> {
        let Some(line) = logged_line(seen) else { return Vec::new() };
        self.strikes.line(&line);
        self.judge.failures_by(line)
    }

    /// Drops all judges that have no deadline after the faults.
    pub fn keep_only_deadlines(&mut self) {
        self.judge.keep_only_deadlines();
    }

    /// Judges no deadline from now on. It takes the observation before which one was missed, and judges that instead.
    pub fn waive_deadlines(&mut self, seen: Seen<'_>) -> Vec<FailureRecord> {
        self.judge.waive_deadlines();
        logged_line(seen).map(|line| self.judge.failures_by(line)).unwrap_or_default()
    }

    /// Implements [`ScheduleSteering::aim`](seedfast_sim::ScheduleSteering::aim).
    pub fn aim(&mut self, at: Instant, number: u32, strike: &PlannedStrike) -> Option<NodeId> {
        if let Some(lasts) = self.strikes.quiet_time(at, strike).filter(|_| self.grace == 0) {
            self.judge.quiet(at, lasts);
        }
        self.strikes.aim(at, number, strike)
    }

    /// Implements [`Scene::healed`](seedfast_sim::Scene::healed).
    pub fn healed(&mut self, at: Instant) {
        self.strikes.cancel();
        self.judge.healed(at);
        self.judge.postpone_deadlines(Instant::from_nanos(at.as_nanos() + self.grace));
    }

    /// Shows the judges which nodes have a lasting fault.
    pub fn set_impaired(&mut self, nodes: PeerSet) {
        self.judge.set_impaired(nodes);
    }

    /// Whether a judge still waits for its condition, and has time left.
    pub fn is_waiting(&self, at: Instant) -> bool {
        self.judge.is_waiting() && self.judge.missed_deadlines(at).is_empty() && !self.judge.waives_deadlines
    }

    /// Sets the end of a run that has lasted for as long as [a judge was waiting](Self::is_waiting).
    pub fn end_early(&mut self, at: Instant) {
        // If one still waits, the world is idle, and no line follows.
        self.end = if self.is_waiting(at) { Instant::from_nanos(Nanos::MAX) } else { at };
    }

    /// Judges the end of the run.
    pub fn final_failures(&self) -> Vec<FailureRecord> {
        let mut failures = Vec::new();
        self.judge.add_final_failures(self.end, &mut failures);
        failures
    }

    /// Adds its evidence, and then removes all warnings that the scenario allows.
    pub fn evidence(&self, evidence: &mut Evidence) {
        self.judge.add_evidence(LineOrigin::Processes, evidence);
        // A scene does not see the operations of devices.
        self.strikes.add_evidence(evidence, &|_, _| true);
        if let Some(doubt) = &self.idle_faults {
            evidence.of_kind(SubjectKind::Faults, FAULTS).warn(WarningKind::IdleFaults, doubt.clone());
        }
        self.warnings.apply(evidence);
    }
}
