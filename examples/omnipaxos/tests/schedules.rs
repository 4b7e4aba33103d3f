//! The minimal schedules of `docs/simulating/found.md` still show their defects.

use seedfast::prelude::Scenario;

#[test]
fn every_minimal_schedule_breaks_as_it_was_recorded() {
    let scenarios = example_omnipaxos::scenarios().leak();
    let scenarios: Vec<_> = scenarios.iter().map(|scenario| scenario as &dyn Scenario).collect();
    let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/schedules")).unwrap();
    let paths: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    assert_eq!(paths.len(), 3);
    for path in paths {
        let text = std::fs::read_to_string(&path).unwrap();
        let recorded = seedfast::bundle::Bundle::read(&path).unwrap().verdict.unwrap();
        let outcome = seedfast::judge_bundle(&scenarios, &text).unwrap();
        assert_eq!(outcome.broken.map(|broken| broken.violation.what), recorded.what, "{path:?}");
    }
}
