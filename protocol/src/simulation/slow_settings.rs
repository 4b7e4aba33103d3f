//! Decides whether a run has failed only because a deployed setting makes the protocol slow.
//!
//! Deadlines suit the simulated ranges of the settings. A deployed value may be far outside of its range, and no timer
//! shows that if the protocol counts ticks. So two kinds of control runs decide, both with the same seed and plan:
//!
//! 1. The values are moved into their ranges. If the failure remains, the deployed values are not its cause.
//! 2. The deployed values stay, and the final checks come later. This run is the same until the faults have ended, so a
//!    write that it still lacks is lost, and one that it has was only late.
//!
//! A missed deadline needs only the first. A failure that no time can explain, such as a false invariant, gets neither.

use super::nanos;
use crate::Protocol;
use seedfast_campaign::__private::add_note;
use seedfast_harness::sampler::SECOND;
use seedfast_sim::__private::{FailureRecord, PlanRun, RunPlan, run_plan};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::trace::TraceSink;
use seedfast_sim::{Nanos, World};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

/// The length of the trace at which a control run is given up. It takes about a second of CPU time.
const MAX_TRACE: usize = 32 << 20;
/// Each control run waits this many times as long as the one before, so that all together cost little more than the last.
const WAIT_FACTOR: u64 = 4;
/// The least wait before a write counts as lost. A setting such as an exponent slows a protocol by more than its ratio.
const MIN_WAIT: Nanos = 600 * SECOND;

/// The way in which a failure may depend on time.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum TimeDependence {
    /// Something has not happened by a deadline.
    Deadline,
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
}

/// The differences of a control run from the run that has failed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct ControlChanges {
    /// The settings that get their nearest simulated values.
    moved: Vec<&'static str>,
    /// The further time before the final checks.
    wait: Nanos,
}

struct ControlOutcome {
    /// The names of the judges that have failed it.
    violated: Vec<String>,
    /// Whether it has reached its final checks.
    is_complete: bool,
    /// Whether the clients still wait for their final writes.
    is_behind: bool,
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
    protocol: Arc<Protocol<()>>,
    plan: RunPlan,
    seed: u64,
    /// The time without progress that the simulated values may take.
    recovery: Nanos,
    outlying: BTreeMap<&'static str, OutlyingValue>,
    /// The control runs so far; `None` for one that was given up.
    controls: BTreeMap<ControlChanges, Option<ControlOutcome>>,
    /// The settings because of which a failure was excused.
    responsible: BTreeSet<&'static str>,
}

impl SlowSettings {
    pub(super) fn new(
        protocol: Arc<Protocol<()>>,
        plan: &RunPlan,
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
        }
    }

    /// Whether only the slowness of deployed values has caused this failure.
    pub(super) fn excuses(&mut self, failure: &FailureRecord, dependence: TimeDependence) -> bool {
        let judge = &failure.identity.invariant;
        let all: Vec<&str> = self.outlying.keys().copied().collect();
        if self.with_moved(all.clone()).is_some_and(|outcome| outcome.violated.contains(judge)) {
            return false;
        }
        // The report names one setting if that alone makes the difference.
        let sufficient = all
            .iter()
            .find(|name| self.with_moved(vec![name]).is_some_and(|outcome| outcome.violated.is_empty()));
        let settings = sufficient.map_or(all.clone(), |name| vec![name]);
        if dependence == TimeDependence::Missing && !self.is_only_late(&settings, judge) {
            return false;
        }
        self.responsible.extend(settings);
        true
    }

    pub(super) fn has_excused(&self) -> bool {
        !self.responsible.is_empty()
    }

    fn with_moved(&mut self, moved: Vec<&'static str>) -> Option<&ControlOutcome> {
        self.control(ControlChanges { moved, wait: 0 })
    }

    /// Whether what a judge misses appears within the time that these settings can explain.
    fn is_only_late(&mut self, settings: &[&'static str], judge: &String) -> bool {
        let slowdown = settings.iter().map(|name| self.outlying[name].ratio()).fold(1, u64::saturating_mul);
        let max_wait = nanos(Duration::from_nanos(self.recovery.saturating_mul(slowdown))).max(MIN_WAIT);
        let mut wait = self.recovery.max(SECOND);
        let mut was_behind = true;
        while wait < max_wait {
            wait = max_wait.min(wait * WAIT_FACTOR);
            match self.control(ControlChanges { moved: Vec::new(), wait }) {
                Some(outcome) if !outcome.is_complete || outcome.violated.contains(judge) => {
                    was_behind = outcome.is_behind
                }
                Some(_) => return true,
                // No longer wait is affordable. A cluster that has spread the final writes would have spread the older ones too.
                None => return was_behind,
            }
        }
        false
    }

    fn control(&mut self, changes: ControlChanges) -> Option<&ControlOutcome> {
        if !self.controls.contains_key(&changes) {
            let outcome = self.run_control(&changes);
            self.controls.insert(changes.clone(), outcome);
        }
        self.controls[&changes].as_ref()
    }

    fn run_control(&self, changes: &ControlChanges) -> Option<ControlOutcome> {
        let mut protocol: Protocol<()> = self.protocol.retyped();
        let pins = &mut protocol.simulation.pins;
        pins.values.extend(changes.moved.iter().map(|name| (*name, self.outlying[name].nearest)));
        pins.final_wait = changes.wait;
        let mut plan = self.plan.clone();
        plan.schedule_mut().end += changes.wait;

        let mut scene = protocol.protocol_scene(&plan, self.seed).ok()?;
        let mut trace = TraceBudget(0);
        let run = run_plan(&mut World::new(), PlanRun::whole(self.seed, &plan), None, &mut scene, &mut trace);
        if trace.0 >= MAX_TRACE || scene.running.is_cut_short() {
            return None;
        }
        Some(ControlOutcome {
            is_complete: run.is_judged_at_end || run.outcome.broken.is_none(),
            violated: run.outcome.failures.into_iter().map(|failure| failure.identity.invariant).collect(),
            is_behind: scene.clients.is_some_and(|clients| clients.unfinished().is_some()),
        })
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        for name in &self.responsible {
            let value = self.outlying[name].deployed;
            let text = format!(
                "deadlines are missed only with its deployed value {value}, which is no failure; `always_drawn` omits that value"
            );
            add_note(evidence, &format!("setting `{name}`"), &text).count("seeds", 1);
        }
    }
}
