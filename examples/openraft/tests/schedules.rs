//! The minimal schedules of `docs/simulating/found.md` still show their defects, and the careful application holds.

use example_openraft::scenarios::{careful, early_purge, stale_read};
use seedfast_host::prelude::*;
use seedfast_testkit::pins::{Pin, assert_pinned};

#[test]
fn every_minimal_schedule_breaks_its_invariant() {
    let scenarios =
        [stale_read(), early_purge()].map(|cluster| &*Box::leak(Box::new(cluster)) as &dyn Scenario);
    for (name, text) in [
        ("14-stale-read", include_str!("../schedules/14-stale-read.repro")),
        ("15-early-purge", include_str!("../schedules/15-early-purge.repro")),
    ] {
        let outcome = seedfast::judge_bundle(&scenarios, text).unwrap();
        let pin = Pin { invariant: outcome.broken.map(|broken| broken.violation.invariant.to_string()) };
        assert_pinned([(format!("examples/openraft/{name}").as_str(), &pin)]);
    }
}

#[seedfast::test(seeds = 50)]
fn the_careful_application_holds() -> impl Scenario {
    careful()
}
