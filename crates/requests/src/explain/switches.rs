//! Finds out whether a changed program still has the places at which a bundle preempts its threads.
//!
//! The rate of a race depends on those places. Without one, such as a log line, the race may only have become rare.

use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{Trial, drawn_plan, guarded, with_listed_faults};
use seedfast_sim::{ProgramFault, Scenario, SwitchPlace, SwitchPlacePart, Timed};
use std::time::Duration;

/// Number of seeds in whose switches a place is searched, after those of the bundle.
const SEEDS: u64 = 32;

/// Parts of the names of what threads synchronise with, in lower case.
const PRIMITIVES: [&str; 9] =
    ["sync.", "sync::", "atomic", "mutex", "rwlock", "_lock", "lock_guard", "runtime.chan", "runtime.select"];

fn place(switch: &Timed) -> Option<String> {
    let ProgramFault::Preemption { remark, .. } = switch.fault.program()? else { return None };
    Some(SwitchPlace::of_remark(remark)?.0.to_owned())
}

/// Whether a switch at the place `found` does what one at `former` did.
///
/// A true fix often replaces one lock or atomic operation with another, at which its function is preempted as often.
fn replaces(found: &str, former: &str) -> bool {
    let is_primitive = |part: &SwitchPlacePart<'_>| match part {
        SwitchPlacePart::Call(call) => *call == "futex",
        SwitchPlacePart::Function(function) => {
            PRIMITIVES.iter().any(|name| function.to_lowercase().contains(name))
        }
        SwitchPlacePart::Line(_) => false,
    };
    let [found, former] = [found, former].map(|place| SwitchPlace(place).without_numbers());
    let [one, other] = [&found, &former]
        .map(|place| Vec::from_iter(SwitchPlace(place).parts().filter(|part| !is_primitive(part))));
    found.contains(&former) || one == other
}

/// Returns a place of the switches of a case at which no run preempts a thread any more.
pub(super) fn lost_place(
    scenario: &'static dyn Scenario,
    case: &Trial,
    watchdog: Duration,
) -> Result<Option<String>, UserError> {
    let case = case.clone();
    // One thread makes all runs, so that they share a boot.
    guarded(watchdog.saturating_mul(SEEDS as u32), move || search(scenario, &case))?.unwrap_or_else(|| {
        Err(UserError::new("the search for the bundle's switches took too long; raise --watchdog"))
    })
}

fn search(scenario: &dyn Scenario, case: &Trial) -> Result<Option<String>, UserError> {
    let switches = || case.plan.schedule.faults.iter().filter(|timed| place(timed).is_some());
    let mut missing = Vec::from_iter(switches().filter_map(place));
    let mut trial = case.clone();
    for seed in 0..=SEEDS {
        if missing.is_empty() {
            break;
        }
        // A run that fails to list its switches is no evidence for any of them.
        if let Ok(Some(found)) = with_listed_faults(scenario, &trial) {
            let places = Vec::from_iter(found.plan.schedule.faults.iter().filter_map(place));
            missing.retain(|place| !places.iter().any(|found| replaces(found, place)));
        }
        trial = Trial { seed, plan: drawn_plan(scenario, seed)? };
        // Only a plan that lists switches has the places of all looked up.
        trial.plan.schedule.faults.extend(switches().cloned());
    }
    Ok(missing.first().cloned())
}

#[cfg(test)]
mod tests {
    use super::replaces;

    #[test]
    fn another_primitive_in_the_same_function_replaces_a_lock_but_not_a_log_line() {
        let found = "at main.go:12 in main.redeem, inside sync.(*Map).LoadOrStore";
        assert!(replaces(found, "at main.go:15 in main.redeem, inside sync.(*Map).Store"));
        assert!(!replaces(found, "at main.go:15 in main.refund, inside sync.(*Map).Store"));
        assert!(!replaces(found, "at main.go:14 in main.redeem, inside log.Printf"));
        assert!(replaces(found, "before `futex`, at main.go:14 in main.redeem"));
        assert!(!replaces(found, "after `write`, at main.go:14 in main.redeem"));
    }
}
