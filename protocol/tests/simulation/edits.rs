//! An edit that removes the crashes from a schedule also removes those that triggers would inject.

use crate::operator::run_with_trace;
use crate::primary::{Bug, with_registers};
use seedfast_harness::sampler::generic::{FaultFamily, FaultMix};
use seedfast_harness::sampler::{Draw, Draws, MILLI, SECOND};
use seedfast_protocol::prelude::*;
use seedfast_sim::trace::TraceReader;
use seedfast_sim::{Fault, Schedule, list_fired_strikes};

const SEEDS: usize = 12;

fn is_crash(fault: &Fault) -> bool {
    matches!(fault, Fault::Crash { .. })
}

/// Replaces a schedule, as the example CRAQ does.
fn redraw(schedule: &mut Schedule, draw: &mut Draw) {
    let families = &FaultFamily::DEFAULT;
    let mix = FaultMix {
        nodes: schedule.nodes,
        targets: &[0, 1],
        families,
        window: MILLI..3 * SECOND,
        settle: SECOND,
    };
    *schedule = mix.schedule_with_clients(&Draws::new("edits", draw.between(0, u64::MAX)), schedule.clients);
}

/// Returns whether the first seeds with triggers have any crash, be it drawn or triggered.
fn has_crashes(edit: fn(&mut Schedule, &mut Draw)) -> bool {
    let protocol = with_registers(Bug::default()).edit_schedule(edit);
    let plans = (0..1_000).map(|seed| (seed, protocol.plan(seed)));
    let plans: Vec<_> = plans.filter(|(_, plan)| plan.schedule.has_triggers()).take(SEEDS).collect();
    assert_eq!(plans.len(), SEEDS);
    plans.into_iter().any(|(seed, mut plan)| {
        let (_, trace) = run_with_trace(&protocol, seed, &plan);
        list_fired_strikes(&mut plan.schedule, &mut TraceReader::new(&trace).unwrap().map(Result::unwrap));
        plan.schedule.has_fault(&is_crash)
    })
}

#[test]
fn removing_the_entries_of_crashes_removes_triggered_ones() {
    assert!(has_crashes(|_, _| ()));
    assert!(!has_crashes(|schedule, _| schedule.faults.retain(|timed| !is_crash(&timed.fault))));
    assert!(!has_crashes(|schedule, _| schedule.retain_faults(|fault| !is_crash(fault))));
}

#[test]
fn that_also_holds_for_a_schedule_that_the_edit_has_drawn() {
    assert!(has_crashes(redraw));
    assert!(!has_crashes(|schedule, draw| {
        redraw(schedule, draw);
        schedule.faults.retain(|timed| !is_crash(&timed.fault));
    }));
}
