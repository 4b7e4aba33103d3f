//! Decides whether a run has failed only because a deployed setting makes the protocol slow.
//!
//! Deadlines suit the simulated ranges of the settings. A deployed value may be far outside of its range, and no timer
//! shows that if the protocol counts ticks. So control runs decide, all with the same seed and plan:
//!
//! 1. The values are moved into their ranges. If the failure remains, the deployed values are not its cause.
//! 2. The deployed values stay, and the final checks come later. This run is the same until the faults have ended, so a
//!    write that it still lacks is lost, and one that it has was only late. After a stall, its clients also wait longer
//!    for each response, and it has to complete all that it waits for.
//! 3. If so long a wait cannot be simulated, the values move only part of the way. The first ones that fail show
//!    whether these settings cause a delay, or a loss or a permanent stall.
//!
//! An exceeded budget needs only the first, because its requests have completed. A failure that no time can explain, such
//! as a false invariant, gets none.

use crate::definition::ProtocolSetting;
use crate::simulation::statements::ProtocolPlanner;
use crate::simulation::statements::nanos;
use crate::simulation::statements::settings::is_deployed;
use seedfast_harness::reporting::add_note;
use seedfast_harness::sampler::SECOND;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::trace::TraceSink;
use seedfast_sim::{
    BTreeMap, BTreeSet, FailureIdentity, FailureName, FailureRecord, Nanos, Plan, PlanKey, RunRequest, World,
    run_plan,
};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

/// The length of the trace at which a control run is stopped. It takes about a second of CPU time.
const MAX_TRACE: usize = 32 << 20;
/// The factor between the waits or the values of two control runs. All together then cost little more than the last.
const STEP: u64 = 4;
/// The least wait before a write counts as lost. A setting such as an exponent slows a protocol by more than its ratio.
const MIN_WAIT: Nanos = 600 * SECOND;

/// The way in which a failure may depend on time.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum TimeDependence {
    /// Something has happened, but too late.
    Late,
    /// Something has not happened by a deadline, and may never happen.
    Stall,
    /// Something is missing at the end of the run, and may be lost or late.
    Missing,
}

/// The deployed value of a setting, and the nearest one within its simulated range.
#[derive(Clone, Copy)]
pub(super) struct OutlyingValue {
    pub(super) deployed: u64,
    pub(super) nearest: u64,
}

impl OutlyingValue {
    /// Returns the factor by which it can slow a protocol, as an interval or as a rate.
    fn ratio(self) -> u64 {
        let low = self.deployed.min(self.nearest);
        let high = self.deployed.max(self.nearest);
        high.div_ceil(low.max(1))
    }

    /// Returns the value that is this factor away from the range, but not beyond the deployed one.
    fn scaled(self, factor: u64) -> u64 {
        if self.deployed > self.nearest {
            self.nearest.max(1).saturating_mul(factor).min(self.deployed)
        } else {
            (self.nearest / factor).max(self.deployed)
        }
    }
}

/// The differences of a control run from the run that has failed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct ControlChanges {
    /// The values that replace the deployed ones, in the order of their names.
    values: Vec<(&'static str, u64)>,
    /// The further time before the final checks.
    wait: Nanos,
    /// Whether each request gets that time too, and only stalls are judged.
    is_patient: bool,
}

enum ControlOutcome {
    /// It has reached its final checks, with these failures.
    Complete(Vec<FailureIdentity>),
    /// These failures have ended it before its final checks.
    Aborted(Vec<FailureIdentity>),
    /// It was stopped at the limit of its length.
    TooLong,
}

impl ControlOutcome {
    fn failures(&self) -> &[FailureIdentity] {
        match self {
            Self::Complete(failures) | Self::Aborted(failures) => failures,
            Self::TooLong => &[],
        }
    }

    fn has_held(&self) -> bool {
        matches!(self, Self::Complete(failures) if failures.is_empty())
    }

    fn violates(&self, judge: &FailureName) -> bool {
        self.failures().iter().any(|failure| failure.invariant == *judge)
    }

    /// Whether it shows that what a judge has missed was only late.
    fn is_witness(&self, judge: &FailureName, is_stall: bool) -> bool {
        // A run reports only its first stall, which may hide that of this judge.
        if is_stall { self.has_held() } else { matches!(self, Self::Complete(_)) && !self.violates(judge) }
    }
}

/// Counts the bytes of a trace, and ends the run at their limit.
struct TraceBudget(usize);

impl TraceSink for TraceBudget {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        self.0 += bytes.len();
        if self.0 < MAX_TRACE { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }
}

/// The control runs of one run in which some deployed values are outside of their simulated ranges.
pub(super) struct SlowSettings {
    /// The protocol with the deployed values pinned, so that a control run has no control runs itself.
    protocol: Arc<ProtocolPlanner<'static>>,
    plan: Plan,
    seed: u64,
    /// The time without progress that the simulated values may take.
    recovery: Nanos,
    outlying: BTreeMap<&'static str, OutlyingValue>,
    /// The control runs so far. The failures of one run share them.
    controls: BTreeMap<ControlChanges, ControlOutcome>,
    /// The settings because of which a failure was excused.
    responsible: BTreeSet<&'static str>,
    /// The judges of those failures.
    excused: BTreeSet<FailureName>,
}

/// Prepares the control runs of a run, if some of its values are outside of their simulated ranges.
pub(super) fn of_run(
    planner: &ProtocolPlanner<'_>,
    plan: &Plan,
    seed: u64,
    recovery: Nanos,
) -> Option<SlowSettings> {
    // The script of a directed test was written for the values that it has.
    if !is_deployed(plan) || plan.has(&PlanKey::Directed) {
        return None;
    }
    let mut outlying = BTreeMap::new();
    for (name, ProtocolSetting { default, simulated, .. }) in planner.deployable_settings() {
        if !simulated.contains(default) {
            let nearest = *default.clamp(simulated.start(), simulated.end());
            outlying.insert(name, OutlyingValue { deployed: *default, nearest });
        }
    }
    (!outlying.is_empty())
        .then(|| SlowSettings::new(planner.deployed().clone(), plan, seed, recovery, outlying))
}

impl SlowSettings {
    pub(super) fn new(
        protocol: Arc<ProtocolPlanner<'static>>,
        plan: &Plan,
        seed: u64,
        recovery: Nanos,
        outlying: BTreeMap<&'static str, OutlyingValue>,
    ) -> Self {
        let plan = plan.clone();
        SlowSettings {
            protocol,
            plan,
            seed,
            recovery,
            outlying,
            controls: BTreeMap::new(),
            responsible: BTreeSet::new(),
            excused: BTreeSet::new(),
        }
    }

    /// Whether only the slowness of deployed values has caused this failure.
    pub(super) fn excuses(&mut self, failure: &FailureRecord, dependence: TimeDependence) -> bool {
        let FailureIdentity { invariant: judge, rule, .. } = &failure.identity;
        let all: Vec<&str> = self.outlying.keys().copied().collect();
        let in_range = self.within_ranges(&all).failures();
        if in_range.iter().any(|other| other.invariant == *judge && other.rule == *rule) {
            return false;
        }
        // The report names one setting if that alone makes the difference.
        let settings = match all.iter().find(|name| self.within_ranges(&[name]).has_held()) {
            Some(name) => vec![*name],
            None => all,
        };
        let is_excused = match dependence {
            TimeDependence::Late => true,
            TimeDependence::Stall => self.is_only_late(&settings, judge, true),
            TimeDependence::Missing => self.is_only_late(&settings, judge, false),
        };
        if is_excused {
            self.responsible.extend(settings);
            self.excused.insert(judge.clone());
        }
        is_excused
    }

    pub(super) fn has_excused(&self) -> bool {
        !self.responsible.is_empty()
    }

    fn within_ranges(&mut self, settings: &[&'static str]) -> &ControlOutcome {
        let values = settings.iter().map(|name| (*name, self.outlying[name].nearest)).collect();
        self.control(ControlChanges { values, wait: 0, is_patient: false })
    }

    /// Whether what a judge misses appears within the time that these settings can explain.
    fn is_only_late(&mut self, settings: &[&'static str], judge: &FailureName, is_stall: bool) -> bool {
        let slowdown = settings.iter().map(|name| self.outlying[name].ratio()).fold(1, u64::saturating_mul);
        let max_wait = nanos(Duration::from_nanos(self.recovery.saturating_mul(slowdown))).max(MIN_WAIT);
        let mut wait = self.recovery.max(SECOND);
        let mut longest_complete = wait;
        while wait < max_wait {
            wait = max_wait.min(wait * STEP);
            match self.control(ControlChanges { values: Vec::new(), wait, is_patient: is_stall }) {
                outcome if outcome.is_witness(judge, is_stall) => return true,
                ControlOutcome::Complete(_) => longest_complete = wait,
                outcome @ ControlOutcome::Aborted(_) if outcome.violates(judge) => longest_complete = wait,
                // A deadline of lines may need a longer wait, and a device may be full after a shorter one.
                ControlOutcome::Aborted(_) => {}
                ControlOutcome::TooLong => break,
            }
        }
        longest_complete < max_wait && self.only_delay(settings, judge, is_stall, longest_complete)
    }

    /// Whether this wait removes the failure for the first values that have it, on the way from the ranges to the deployed ones.
    fn only_delay(
        &mut self,
        settings: &[&'static str],
        judge: &FailureName,
        is_stall: bool,
        wait: Nanos,
    ) -> bool {
        let mut factor: u64 = 1;
        // Every value has reached the deployed one before the factor overflows.
        while factor < u64::MAX {
            factor = factor.saturating_mul(STEP);
            let values: Vec<_> =
                settings.iter().map(|name| (*name, self.outlying[name].scaled(factor))).collect();
            let changes = ControlChanges { values, wait: 0, is_patient: is_stall };
            let outcome = self.control(changes.clone());
            // An earlier stall may hide that of this judge.
            if outcome.violates(judge) || (is_stall && !outcome.failures().is_empty()) {
                return self.control(ControlChanges { wait, ..changes }).is_witness(judge, is_stall);
            }
        }
        false
    }

    fn control(&mut self, changes: ControlChanges) -> &ControlOutcome {
        if !self.controls.contains_key(&changes) {
            let outcome = self.run_control(&changes);
            self.controls.insert(changes.clone(), outcome);
        }
        &self.controls[&changes]
    }

    fn run_control(&self, changes: &ControlChanges) -> ControlOutcome {
        let mut protocol = ProtocolPlanner::clone(&self.protocol);
        let pins = &mut protocol.simulation.to_mut().pins;
        pins.values.extend(changes.values.iter().copied());
        pins.final_wait = changes.wait;
        pins.is_patient = changes.is_patient;
        let mut plan = self.plan.clone();
        plan.schedule.end += changes.wait;

        let Ok(mut scene) = super::protocol_scene(&protocol, &plan, self.seed) else {
            return ControlOutcome::Aborted(Vec::new());
        };
        let mut trace = TraceBudget(0);
        let run =
            run_plan(&mut World::new(), RunRequest::whole(self.seed, &plan), None, &mut scene, &mut trace);
        if trace.0 >= MAX_TRACE || scene.running.is_cut_short() {
            return ControlOutcome::TooLong;
        }
        let failures = run.outcome.failures.into_iter().map(|failure| failure.identity).collect();
        if run.is_judged_at_end || run.outcome.broken.is_none() {
            ControlOutcome::Complete(failures)
        } else {
            ControlOutcome::Aborted(failures)
        }
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        for judge in &self.excused {
            evidence.excuse(FailureIdentity { invariant: judge.clone(), ..FailureIdentity::default() });
        }
        for name in &self.responsible {
            let value = self.outlying[name].deployed;
            let text = format!(
                "deadlines are missed only with its deployed value {value}, which is no failure; `always_drawn` omits that value"
            );
            add_note(evidence, &format!("setting `{name}`"), &text).count("seeds", 1);
        }
    }
}
