//! The minimal schedules of `docs/simulating/found.md` still show their defects, and the careful application holds.

use example_raft_rs::scenarios;
use seedfast_sim::{NoTrace, World};

#[test]
fn every_minimal_schedule_breaks_as_it_was_recorded() {
    let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/schedules")).unwrap();
    let paths: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    assert_eq!(paths.len(), 10);
    for path in paths {
        let text = std::fs::read_to_string(&path).unwrap();
        let recorded = seedfast::bundle::Bundle::read(&path).unwrap().verdict.unwrap();
        let outcome = seedfast::judge_bundle(&scenarios(), &text).unwrap();
        assert_eq!(outcome.broken.map(|broken| broken.violation.what), recorded.what, "{path:?}");
    }
}

#[test]
fn the_careful_application_holds() {
    let careful = scenarios()[0];
    for seed in 0..50 {
        let plan = careful.plan(seed);
        let outcome =
            seedfast::execute::execute(&mut World::new(), careful, seed, &plan, &mut NoTrace).unwrap();
        assert_eq!(outcome.broken, None, "seed {seed}");
    }
}
