//! The `show` command: one run as a picture, in one HTML file that opens from disk.
//!
//! [`picture`] collects the events of the run's model ([`messages`] on their lanes, [`causes`] for the happens-before
//! relation, [`spans`] of faults, [`steps`] of the protocol as the scene describes them), [`columns`] encodes it
//! compactly, and [`page`] inserts it into the template of `crates/campaign/assets/`.

mod actions;
pub(crate) mod anomaly;
mod causes;
pub(crate) mod columns;
mod decisions;
mod excerpt;
pub(crate) mod mentions;
pub(crate) mod messages;
pub(crate) mod otlp;
pub(crate) mod page;
pub(crate) mod picture;
mod record;
pub(crate) mod recorded;
mod spans;
mod states;
mod steps;
mod story;
#[cfg(test)]
mod tests;

use crate::base::files;
use crate::base::identity::BuildIdentity;
use crate::base::text::{Console, violation_text};
use crate::base::user_error::UserError;
use crate::base::watchdog;
use crate::base::{panics, secrets};
use crate::explain;
use crate::explain::faults;
use crate::explain::operations::{self, PlottedOperation};
use crate::model::faults::InjectedFault;
use crate::model::{self, Descriptions, RunFact};
use crate::options::Show;
use crate::run::execute;
use crate::run::failure_kind::FailureKind;
use crate::run::known;
use crate::run::replayed::final_states;
use crate::run::trial::Trial;
use crate::store::bundle;
use crate::store::origin::RunOrigin;
use crate::store::target;
use picture::{MOST_RECORDS, Picture, PictureUse, RunResults};
use seedfast_boundary::ObservationKind;
use seedfast_sim::explanation::{Explanation, ExplanationRequest};
use seedfast_sim::trace::Memory;
use seedfast_sim::{
    FailureName, Nanos, NoTrace, Outcome, Plan, RunOutput, RunRequest, Scenario, StateChange, World,
    with_state_changes,
};
use serde_json::{Value, json};
use std::time::Duration;

/// Number of records that a timeline examines of a storm or a stall, which only repeat themselves.
const REPEATING_RECORDS: usize = 3_000;

/// Writes the picture and returns the exit code: 0, whatever the verdict on the run.
pub(crate) fn show(
    scenarios: &[&'static dyn Scenario],
    options: &Show,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    let case = target::find(scenarios, &options.what, options.seed.as_deref(), "show")?;
    if let Some(bundle) = &case.bundle {
        target::warn(case.scenario, bundle, console);
    }
    if let Some(path) = &options.traces.otlp {
        return otlp::export(&case, path, options, console).map(|()| 0);
    }
    let (scenario, seed, drawing) = (case.scenario, case.seed, Drawing::of(&case, options.watchdog)?);
    let (page, outcome) = (drawing.page(None), &drawing.outcome);
    let (records, left_out) = (drawing.picture.records.len(), drawing.picture.left_out);
    let path = options
        .out
        .clone()
        .unwrap_or_else(|| format!("{}.html", bundle::file_stem(scenario.name(), seed)).into());
    files::write(&path, page.as_bytes())?;

    let paint = console.paint();
    let mut text = match &outcome.broken {
        Some(broken) => {
            let violation =
                violation_text(&outcome.failed_check().unwrap_or_default(), &broken.violation.what, paint);
            format!("{}  {}\n\n{violation}", paint.bad("BROKEN"), drawing.title())
        }
        None if target::vanished_failure(&case, outcome).is_some() => {
            format!("{}  {}\n\n", paint.bad("NOT REPRODUCED"), drawing.title())
        }
        None => format!("{}  {}\n\n", paint.good("HELD"), drawing.title()),
    };
    let kib = page.len().div_ceil(1024);
    text.push_str(&format!("  the picture  {} ({records} events, {kib} KiB)\n", path.display()));
    if left_out > 0 {
        text.push_str(&format!("  left out     the first {left_out} events: a page holds {MOST_RECORDS}\n"));
    }
    if let Some(verdict) = target::recorded(&case)
        && verdict.trace_hash != bundle::hash(outcome.trace_hash)
    {
        text.push_str("  the bundle   recorded another trace: `replay` shows the reason\n");
    }
    console.print(&text)?;
    Ok(0)
}

/// A run with the contents of its picture.
pub(crate) struct Drawing {
    pub(crate) outcome: Outcome,
    pub(crate) is_judged_at_end: bool,
    /// The distinct times of all events, also of those that the picture leaves out. A timeline has none.
    pub(crate) instants: Vec<Nanos>,
    picture: Picture,
    /// What the programs did; `None` for a protocol.
    explanation: Option<Explanation>,
    names: Vec<String>,
    state_changes: Vec<StateChange>,
    /// How each process describes its state at the end.
    states: Vec<Option<String>>,
    pub(crate) operations: Vec<PlottedOperation>,
    scenario: &'static str,
    pub(crate) origin: RunOrigin,
    head: Value,
}

impl Drawing {
    /// Runs and draws a case.
    pub(crate) fn of(case: &target::ReplayTarget, watchdog: Duration) -> Result<Self, UserError> {
        let (scenario, seed, plan) = (case.scenario, case.seed, case.plan.clone());
        let kind = case.kind();
        let drawing = watchdog::guarded(watchdog, move || draw(scenario, seed, &plan, kind, MOST_RECORDS, PictureUse::Page))?.ok_or_else(|| {
            UserError::new(format!(
                "seed {seed} of scenario `{}` took longer than {watchdog:?}, so there is no complete run to draw; use \
                 a longer --watchdog, or see how far it gets with replay --until",
                scenario.name(),
            ))
        })??;
        let mut drawing = Drawing { origin: case.origin(), ..drawing };
        if let Some(invariant) = target::vanished_failure(case, &drawing.outcome) {
            drawing.head["vanished"] = invariant.into();
        }
        Ok(drawing)
    }

    /// Returns the name of the run.
    pub(crate) fn title(&self) -> String {
        format!("{}, {}", self.scenario, self.origin)
    }

    pub(crate) fn faults(&self) -> &[InjectedFault] {
        &self.picture.faults
    }

    /// Returns the page, with the result of `why` if there is one.
    pub(crate) fn page(&self, why: Option<&Value>) -> String {
        let mut data = self.data(why);
        secrets::mask_json(&mut data);
        page::page(&secrets::mask(&self.title()), &data)
    }

    fn data(&self, why: Option<&Value>) -> Value {
        let mut data = columns::encode(&self.picture, &self.head);
        let none = Explanation::default();
        let explanation = self.explanation.as_ref().unwrap_or(&none);
        data["actions"] = json!(actions::of(explanation, &self.picture));
        data["programs"] = json!(explanation.nodes);
        data["head"]["title"] = self.title().into();
        data["why"] = why.cloned().into();
        data
    }
}

/// Draws a run for a report. A campaign never asks a scene for its history and its steps, so a panic there must not
/// cost the verdict.
pub(crate) fn draw_guarded(
    scenario: &'static dyn Scenario,
    trial: Trial,
    kind: Option<FailureKind>,
    most: usize,
    purpose: PictureUse,
    limit: Duration,
) -> Result<Drawing, UserError> {
    let work = move || {
        panics::quietly(|| draw(scenario, trial.seed, &trial.plan, kind, most, purpose))
            .map_err(UserError::new)?
    };
    watchdog::guarded(limit.saturating_mul(watchdog::DIAGNOSIS_SLOWDOWN), work)?
        .ok_or_else(|| UserError::new("the replay was interrupted, or took too long"))?
}

/// Runs a plan and draws at most its last `most` records. Of several failures, it shows that of `kind`.
fn draw(
    scenario: &'static dyn Scenario,
    seed: u64,
    plan: &Plan,
    kind: Option<FailureKind>,
    most: usize,
    purpose: PictureUse,
) -> Result<Drawing, UserError> {
    let mut memory = Memory::default();
    let request = RunRequest { events: true, history: true, ..RunRequest::whole(seed, plan) };
    let mut world = World::new();
    let mut run = |world: &mut World| execute::run_described(world, scenario, request, &mut memory);
    let (described, state_changes) = match purpose {
        PictureUse::Page => (run(&mut world), Vec::new()),
        PictureUse::Timeline => with_state_changes(&mut world, run),
    };
    let (RunOutput { mut outcome, events: lines, history, is_judged_at_end, .. }, writes) = described?;
    let kind = known::select(scenario, kind.as_ref(), &mut outcome);
    let words = Descriptions::of(scenario, seed, plan).with_writes(writes);
    let ran = RunResults {
        scenario,
        trace: &memory.0,
        lines: &lines,
        plan,
        words: &words,
        broken: outcome.broken.as_ref(),
        is_judged_at_end,
    };
    let focus = anomaly::end(&outcome).filter(|_| is_judged_at_end && scenario.executor().is_none());
    let total = outcome.events as usize;
    let (most, total) = match purpose {
        PictureUse::Timeline if is_storm(&outcome) => (REPEATING_RECORDS, total),
        PictureUse::Timeline if is_judged_at_end && focus.is_none() => {
            (most, total.min(last_news(&memory.0, &state_changes) + REPEATING_RECORDS))
        }
        _ => (most, total),
    };
    let picture =
        Picture::around(&ran, most, (purpose == PictureUse::Timeline).then_some(total), focus, purpose);
    let mut operations = operations::of_history(&history);
    let mut explanation = explain::explain(scenario, ExplanationRequest::of(request), &mut NoTrace)?
        .filter(|explanation| explanation.trace_hash == outcome.trace_hash);
    if let Some(explanation) = &mut explanation {
        if let Some(kind) = kind {
            kind.select_explained(explanation);
        }
        faults::reword(explanation, &picture.faults);
        if operations.is_empty() {
            operations = explain::programs::program_views().client_requests(explanation);
        }
    }
    let mut instants = Vec::new();
    if purpose == PictureUse::Page {
        instants.extend(model::records(&memory.0).map(|record| record.at.as_nanos()));
        instants.dedup();
    }
    let head = head(scenario, seed, plan, &outcome, is_judged_at_end);
    Ok(Drawing {
        outcome,
        is_judged_at_end,
        instants,
        picture,
        explanation,
        names: scenario.node_names(),
        state_changes,
        states: final_states(&world, plan),
        operations,
        scenario: scenario.name(),
        origin: RunOrigin::Seed(seed),
        head,
    })
}

fn is_storm(outcome: &Outcome) -> bool {
    outcome.failed_check() == Some(FailureName::Storm)
}

/// Returns the number of the last event that is a fault, a line, a step of the protocol or a change of a state.
fn last_news(trace: &[u8], state_changes: &[StateChange]) -> usize {
    let mut last = state_changes.last().map_or(0, |change| change.event);
    for event in model::read(trace) {
        match event.fact {
            RunFact::Observe { kind: ObservationKind::PROBE, .. } => {}
            RunFact::Observe { .. } | RunFact::Fault { .. } | RunFact::Stop { .. } => {
                last = last.max(event.index)
            }
            _ => {}
        }
    }
    last as usize
}

/// Returns the data that identify the run and its outcome. Nothing here depends on where the file is or how the program
/// was started.
pub(crate) fn head(
    scenario: &dyn Scenario,
    seed: u64,
    plan: &Plan,
    outcome: &Outcome,
    at_end: bool,
) -> Value {
    let identity = BuildIdentity::current();
    let links =
        outcome.failures.iter().take(1).flat_map(|failure| failure.cycle.iter().zip(&failure.operations));
    let cycle = Vec::from_iter(links.map(|(link, operation)| {
        let mut link = json!(link);
        link["node"] = operation.node.into();
        link["at"] = operation.completed.unwrap_or(operation.invoked).into();
        link
    }));
    let broken = outcome.broken.as_ref().map(|broken| {
        json!({
            "cycle": cycle,
            "invariant": broken.violation.invariant,
            "what": broken.violation.what,
            "at": broken.at,
            "event": broken.event,
            "atEnd": at_end,
        })
    });
    json!({
        "program": identity.program,
        "version": env!("CARGO_PKG_VERSION"),
        "commit": identity.short_commit(),
        "scenario": scenario.name(),
        "about": scenario.about(),
        "names": scenario.node_names(),
        "planted": scenario.planted(),
        // JavaScript cannot represent every 64-bit number.
        "seed": seed.to_string(),
        "hash": bundle::hash(outcome.trace_hash),
        "events": outcome.events,
        "delivered": outcome.delivered,
        "effects": outcome.effects,
        "broken": broken,
        "latencyMax": plan.schedule.network.latency_max,
    })
}
