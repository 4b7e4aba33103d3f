//! Seeds find each defect, and the application with all workarounds holds.

use example_omnipaxos::OmniDefect::{OldPromise, StopSign};
use example_omnipaxos::simulation::simulated;
use seedfast::prelude::*;

#[seedfast::test(seeds = 30)]
fn the_careful_application_holds() -> impl Scenario {
    simulated::<false>(None)
}

/// Panics with the report of the first seed that fails.
fn search(scenario: impl Scenario + 'static) {
    seedfast::check(scenario).seeds(1_000).shrink_for(std::time::Duration::ZERO).run();
}

#[test]
#[should_panic(expected = "logged \"has {")]
fn defect_11_loses_decided_values() {
    search(simulated::<true>(None));
}

#[test]
#[should_panic(expected = "contract readable")]
fn defect_12_hides_decided_entries() {
    search(simulated::<false>(Some(StopSign)));
}

#[test]
#[should_panic(expected = "would overwrite decided entries")]
fn defect_13_fails_an_assertion() {
    search(simulated::<false>(Some(OldPromise)));
}
