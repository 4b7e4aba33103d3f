//! The run of a game's plan, with all moves so far, and its picture.

use super::level::{Level, LevelGoal};
use super::outages::{self, Outage};
use crate::base::user_error::UserError;
use crate::base::watchdog;
use crate::explain;
use crate::model::faults::FaultWording;
use crate::model::{Descriptions, records};
use crate::run::execute;
use crate::run::trial::Trial;
use crate::show;
use crate::show::picture::{Picture, RunResults};
use crate::shrink::drawn;
use seedfast_sim::explanation::{ActionKind, ExplanationRequest};
use seedfast_sim::trace::Memory;
use seedfast_sim::{
    DescribedWrite, Nanos, NoTrace, Plan, ProgramFault, RunOutput, RunRequest, Scenario, SwitchTrigger,
    Target, Timed, World,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// Maximum number of records in a picture, which is made again after every move. Half of them lie ahead of the player.
const WINDOW: usize = 60_000;

/// A whole run: what has happened, and what will happen unless the player moves again.
pub(super) struct PlayedRun {
    pub(super) plan: Plan,
    pub(super) output: RunOutput,
    pub(super) trace: Vec<u8>,
    pub(super) outages: Vec<Outage>,
    /// The times of the listed preemptions that the run reaches.
    pub(super) preemptions: BTreeMap<SwitchTrigger, Nanos>,
    writes: Vec<DescribedWrite>,
    /// The time of the decision, in a level that is about delaying it.
    pub(super) decided_at: Option<Nanos>,
}

impl PlayedRun {
    pub(super) fn of(level: &Level, plan: Plan, watchdog: Duration) -> Result<Self, UserError> {
        plan.schedule.check().map_err(UserError::new)?;
        let Level { scenario, seed, goal, .. } = *level;
        watched(watchdog, move || {
            let mut memory = Memory::default();
            let request = RunRequest { events: true, ..RunRequest::whole(seed, &plan) };
            let (output, writes) = execute::run_described(&mut World::new(), scenario, request, &mut memory)?;
            let decided_at = match goal {
                LevelGoal::Delay { decided_at, .. } => decided_at(&output.events),
                LevelGoal::Violation => None,
            };
            let outages =
                outages::of(&memory.0, &plan.schedule, &FaultWording::new(scenario, &plan.schedule));
            let preemptions = preemption_times(scenario, seed, &plan)?;
            Ok(PlayedRun { plan, output, trace: memory.0, outages, preemptions, writes, decided_at })
        })
    }

    /// The time at which the game is over. A decision does not hide a later violation.
    pub(super) fn end(&self) -> Nanos {
        let outcome = &self.output.outcome;
        self.decided_at.filter(|_| outcome.broken.is_none()).unwrap_or(outcome.sim_nanos)
    }

    pub(super) fn outages_at(&self, at: Nanos) -> impl Iterator<Item = &Outage> {
        self.outages.iter().filter(move |outage| outage.is_active(at))
    }

    /// Returns the picture of the records around `now`.
    pub(super) fn picture(&self, level: &Level, now: Nanos) -> Picture {
        let ahead = records(&self.trace).skip_while(|event| event.at.as_nanos() <= now).nth(WINDOW / 2);
        let trace = ahead.as_ref().map_or(&self.trace[..], |event| &self.trace[..event.offset as usize]);
        let results = RunResults {
            scenario: level.scenario,
            trace,
            lines: &self.output.events,
            plan: &self.plan,
            words: &Descriptions::of(level.scenario, level.seed, &self.plan).with_writes(self.writes.clone()),
            broken: self.output.outcome.broken.as_ref().filter(|_| ahead.is_none()),
            is_judged_at_end: self.output.is_judged_at_end,
        };
        Picture::of(&results, WINDOW)
    }

    /// Returns a picture of it in the encoding of `show`.
    pub(super) fn encode(&self, level: &Level, picture: &Picture) -> Value {
        let RunOutput { outcome, is_judged_at_end, .. } = &self.output;
        let head = show::head(level.scenario, level.seed, &self.plan, outcome, *is_judged_at_end);
        let mut data = show::columns::encode(picture, &head);
        data["actions"] = json!([]);
        data
    }
}

/// Returns when a run reaches each preemption of its plan. A kernel reports every preemption twice and in the same
/// order: as an entry with its trigger, and as an action with its time.
fn preemption_times(
    scenario: &'static dyn Scenario,
    seed: u64,
    plan: &Plan,
) -> Result<BTreeMap<SwitchTrigger, Nanos>, UserError> {
    let trigger_of = |timed: &Timed| match timed.fault.program() {
        Some(ProgramFault::Preemption { switch, .. }) => Some(switch.trigger),
        _ => None,
    };
    let mut times = BTreeMap::new();
    if plan.schedule.faults.iter().any(|timed| trigger_of(timed).is_some())
        && let Some(reached) = drawn::listed(scenario, &Trial { seed, plan: plan.clone() })?
        && let Some(explanation) =
            explain::explain(scenario, ExplanationRequest::of(RunRequest::whole(seed, plan)), &mut NoTrace)?
    {
        for node in 0..plan.schedule.nodes {
            let entries = reached
                .plan
                .schedule
                .faults
                .iter()
                .filter(|timed| timed.fault.target() == Some(Target::Node(node)));
            let triggers = entries.filter_map(trigger_of).map(|trigger| SwitchTrigger { node, ..trigger });
            let actions = explanation
                .actions
                .iter()
                .filter(|action| (action.kind, action.node) == (ActionKind::Switch, Some(node)));
            // A kernel keeps only its latest actions, so the pairs are counted from the end.
            times.extend(triggers.rev().zip(actions.rev().map(|action| action.at)));
        }
    }
    Ok(times)
}

/// Runs a scenario's code under the watchdog.
pub(super) fn watched<T: Send + 'static>(
    watchdog: Duration,
    work: impl FnOnce() -> Result<T, UserError> + Send + 'static,
) -> Result<T, UserError> {
    watchdog::guarded(watchdog, work)?.ok_or_else(|| {
        UserError::new(format!("the run took longer than {watchdog:?}; use a longer --watchdog"))
    })?
}
