//! What a report says about the faults and the settings of a run.

mod lasting;
mod ranking;
mod settings;

pub(crate) use lasting::{clock_corrections, wrong_clocks};
pub use ranking::FailureClue;
pub(crate) use ranking::{is_same_kind, most_relevant};
pub(crate) use settings::{is_fault_setting, of_setting};

use crate::model::faults::{FaultWording, InjectedFault, RunPeriods};
use seedfast_sim::explanation::{ActionKind, Explanation};
use seedfast_sim::{Scenario, Schedule, Timed};
use std::collections::HashMap;

/// Returns the labels of the faults of programs, by the indices of their events. The author of a protocol needs the
/// trace's own text, with its devices and turns.
pub(crate) fn labels(scenario: &dyn Scenario, schedule: &Schedule, trace: &[u8]) -> HashMap<u64, String> {
    if scenario.executor().is_none() {
        return HashMap::new();
    }
    let all = RunPeriods::of(schedule, trace, &FaultWording::new(scenario, schedule)).faults;
    all.iter().map(|fault| (fault.event, fault.label(fault.recorded))).collect()
}

/// Whether a plan places a fault in the code and not in time, as it does a thread switch. No trace records those.
pub(crate) fn is_placed(scenario: &dyn Scenario, timed: &Timed) -> bool {
    scenario.executor().is_some() && timed.fault.is_placed()
}

/// Gives the actions of those `faults` that took effect their wording, and hides all others by an empty text.
pub(crate) fn reword(explanation: &mut Explanation, faults: &[InjectedFault]) {
    for action in explanation.actions.iter_mut().filter(|action| action.kind == ActionKind::Fault) {
        let fault = faults.iter().find(|fault| fault.shown_at == action.event && fault.has_effect);
        action.text = fault.map(|fault| fault.label(action.at)).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::rerun::Subject;
    use seedfast_scenarios::toy::TOY;
    use seedfast_sim::{Cut, Fault, ProgramFault, Target, World};

    #[test]
    fn a_command_of_a_protocol_is_never_placed() {
        assert!(!is_placed(&TOY, &ProgramFault::OfferCrashPoints.timed(0, 0)));
    }

    #[test]
    fn a_crash_that_never_finds_its_write_has_not_struck() {
        let fault = Fault::Crash {
            target: Target::Node(1),
            loss: seedfast_sim::Loss::Power,
            cut: Cut::AfterWrite,
            restart_after: Some(2_000_000),
        };
        let mut plan = TOY.plan(1);
        // A node writes only its vote, early in the run.
        plan.schedule.faults = [1, 200_000_000].map(|at| Timed::new(at, fault.clone())).into();
        let (_, trace) = Subject { scenario: &TOY, seed: 1, plan: &plan }.record(&mut World::new()).unwrap();
        let found = RunPeriods::of(&plan.schedule, &trace, &FaultWording::new(&TOY, &plan.schedule)).faults;
        let [only, idle] = &found[..] else { panic!("{} faults", found.len()) };
        assert_eq!(only.sentence, "n1 loses power with a write in flight; the node is back after 2 ms");
        assert_eq!(idle.label(idle.at), "armed without effect: n1 loses power with a write in flight");
        assert!(only.at > 1 && only.end == only.at + 2_000_000);
    }
}
