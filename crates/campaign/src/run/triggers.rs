//! Replaces the triggers of a plan by the faults that they inject in its run.

use super::rerun::Subject;
use super::trial::Trial;
use crate::base::user_error::UserError;
use crate::model::records;
use seedfast_sim::trace::EventKind;
use seedfast_sim::{Fault, Nanos, Scenario, Schedule, Timed, World};

/// This is enough for a few elections, and leaves the fault within a run of a few seconds.
const EXTRA_WAIT: Nanos = 1_000_000_000;

fn trace_of(scenario: &'static dyn Scenario, case: &Trial) -> Result<Vec<u8>, UserError> {
    Ok(Subject { scenario, seed: case.seed, plan: &case.plan }.record(&mut World::new())?.1)
}

fn change_wait(timed: &mut Timed, change: &dyn Fn(Option<Nanos>) -> Option<Nanos>) {
    if let Fault::Strike(strike) = &mut timed.fault
        && strike.is_triggered()
        && let Some(moment) = &mut strike.moment
    {
        moment.wait_max = change(moment.wait_max);
    }
}

/// Lets no fault wait for its event longer than it did in this trace. The run stays the same, and keeps its faults
/// after an edit of the protocol that rewords a line or renumbers its messages.
pub(crate) fn add_deadlines(schedule: &mut Schedule, trace: &[u8]) {
    let indices = schedule.indices_by_number();
    for event in records(trace) {
        if let EventKind::Fault { number, .. } = event.what
            && let Some(&Some(index)) = indices.get(number as usize)
        {
            let timed = &mut schedule.faults[index];
            let wait = event.at.as_nanos().saturating_sub(timed.at);
            change_wait(timed, &|_| Some(wait));
        }
    }
}

/// Lets faults wait longer for their events, which occur at other times in a variation of the run.
pub(crate) fn extend_deadlines(schedule: &mut Schedule) {
    for timed in &mut schedule.faults {
        change_wait(timed, &|wait| wait.map(|wait| wait.saturating_add(EXTRA_WAIT)));
    }
}

/// Returns the same run with one entry for each trigger that fires, which waits for its event, and for each rare branch;
/// `None` if it draws neither.
pub(crate) fn listed(scenario: &'static dyn Scenario, case: &Trial) -> Result<Option<Trial>, UserError> {
    if !case.plan.draws_strikes() {
        return Ok(None);
    }
    let mut listed = case.clone();
    listed.plan.list_drawn_strikes(&mut records(&trace_of(scenario, case)?));
    Ok(Some(listed))
}
