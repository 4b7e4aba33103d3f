//! Shows the progress of a search, and keeps its simplest case if a signal ends it.

use super::case::{Trial, time};
use super::search::SearchProgress;
use super::{ShrinkError, ShrinkResources, Shrunk, shrink_case};
use crate::base::progress::Meter;
use crate::base::text::{Console, count, grouped};
use crate::base::{interrupt, watchdog};
use crate::run::failure_kind::FailureKind;
use crate::store::bundle::Bundle;
use seedfast_sim::{Fault, Scenario};
use std::sync::mpsc;
use std::time::Duration;

fn describe(progress: &SearchProgress) -> String {
    let (case, seen) = &*progress.best;
    let schedule = &case.plan.schedule;
    let faults = schedule.faults.iter().filter(|timed| timed.fault != Fault::Heal).count();
    let left = match progress.left.as_secs() {
        0 => "finishing".to_owned(),
        seconds => format!("at most {} s more", grouped(seconds)),
    };
    format!(
        "shrinking: {}, {} left, {}, breaks at {}, {left}",
        count(progress.looked_at, "case"),
        count(faults as u64, "fault"),
        count(schedule.nodes.into(), "node"),
        time(seen.at),
    )
}

/// Calls [`shrink_case`] on a thread of its own, so that a signal does not have to wait for a long run.
pub(crate) fn shrink_attended(
    scenario: &'static dyn Scenario,
    original: &Trial,
    wanted: Option<FailureKind>,
    resources: ShrinkResources,
    console: &mut Console<'_>,
) -> Result<Shrunk, ShrinkError> {
    let (sender, reports) = mpsc::channel();
    let mut meter = Meter::new("shrinking: reproducing the failure");
    meter.scenarios.push(scenario.name());
    let mut latest = None;
    let mut tick = || {
        latest = reports.try_iter().last().or(latest.take());
        if let Some(progress) = &latest {
            meter.show_text(describe(progress), console);
        }
        interrupt::received().is_none()
    };
    let case = original.clone();
    let search =
        move || shrink_case(scenario, case, wanted, resources, &mut |progress| _ = sender.send(progress));
    if let Some(result) = interrupt::deferred(|| watchdog::attended(Duration::MAX, &mut tick, search))? {
        return result;
    }
    let best = latest.as_ref().map(|progress| &*progress.best);
    let Some((case, seen)) = best.filter(|(case, _)| case.plan != original.plan) else {
        return Err(ShrinkError::Interrupted(None));
    };
    let bundle = Bundle::new(scenario.name(), case.seed, case.plan.clone(), None)?.with_inputs(scenario);
    let bundle = Bundle { verdict: Some(seen.verdict.clone()), ..bundle };
    Err(ShrinkError::Interrupted(Some(Box::new(bundle))))
}
