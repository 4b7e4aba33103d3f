//! The minimal schedules of `docs/simulating/found.md` still show their defects, and the careful application holds.

use example_openraft::scenarios::{careful, early_purge, stale_read};
use seedfast_host::prelude::*;

#[test]
fn every_minimal_schedule_breaks_its_invariant() {
    let scenarios =
        [stale_read(), early_purge()].map(|cluster| &*Box::leak(Box::new(cluster)) as &dyn Scenario);
    for (text, invariant) in [
        (include_str!("../schedules/14-stale-read.repro"), "linearizable"),
        (include_str!("../schedules/15-early-purge.repro"), "crash loop"),
    ] {
        let outcome = seedfast::judge_bundle(&scenarios, text).unwrap();
        let broken = outcome.broken.expect("a change of timing has moved the defect: shrink a new bundle");
        assert_eq!(broken.violation.invariant, invariant);
    }
}

#[seedfast::test(seeds = 50)]
fn the_careful_application_holds() -> impl Scenario {
    careful()
}
