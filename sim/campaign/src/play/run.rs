//! The run of a game's plan, with all moves so far, and its picture.

use super::level::{Level, LevelGoal};
use super::outages::{self, Outage};
use crate::base::user_error::UserError;
use crate::base::watchdog;
use crate::explain::{self, faults::FaultWording};
use crate::run::events::{self, Descriptions};
use crate::run::execute;
use crate::show;
use crate::show::picture::{Picture, RunResults};
use seedfast_sim::explanation::{ActionKind, ExplanationRequest, ProgramAction};
use seedfast_sim::trace::Memory;
use seedfast_sim::{DescribedWrite, Nanos, NoTrace, Plan, ProgramFault, RunOutput, RunRequest, World};
use serde_json::{Value, json};
use std::time::Duration;

/// Maximum number of records in a picture, which is made again after every move. Half of them lie ahead of the player.
const WINDOW: usize = 60_000;

/// A whole run: what has happened, and what will happen unless the player moves again.
pub(super) struct PlayedRun {
    pub(super) plan: Plan,
    pub(super) output: RunOutput,
    pub(super) trace: Vec<u8>,
    pub(super) outages: Vec<Outage>,
    /// The preemptions of threads, if the plan lists any.
    pub(super) preemptions: Vec<ProgramAction>,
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
            let mut preemptions = Vec::new();
            let mut of_programs = plan.schedule.faults.iter().filter_map(|timed| timed.fault.program());
            if of_programs.any(|fault| matches!(fault, ProgramFault::Preemption { .. }))
                && let Some(explanation) =
                    explain::explain(scenario, ExplanationRequest::of(request), &mut NoTrace)?
            {
                preemptions = explanation.actions;
                preemptions.retain(|action| action.kind == ActionKind::Switch);
            }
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
        let ahead = events::read(&self.trace).skip_while(|event| event.at.as_nanos() <= now).nth(WINDOW / 2);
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

/// Runs a scenario's code under the watchdog.
pub(super) fn watched<T: Send + 'static>(
    watchdog: Duration,
    work: impl FnOnce() -> Result<T, UserError> + Send + 'static,
) -> Result<T, UserError> {
    watchdog::guarded(watchdog, work)?.ok_or_else(|| {
        UserError::new(format!("the run took longer than {watchdog:?}; use a longer --watchdog"))
    })?
}
