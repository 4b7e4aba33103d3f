//! A suite in the builder. The tests of the command have the runners.

use seedfast_host::prelude::*;
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{PlanExecutor, RunRequest, Scenario};

/// Behaves as a test binary of Go.
const BINARY: &str = r#"#!/bin/sh
case $1 in
    -test.list*) echo TestGood; echo TestBad ;;
    *Good*) sleep 1; echo '--- PASS: TestGood (1.00s)'; echo PASS ;;
    *) echo '--- FAIL: TestBad (0.00s)'; exit 1 ;;
esac
"#;

#[test]
fn each_seed_runs_a_test_that_passes_without_faults() {
    let cluster = || Cluster::new().suite("tests", ["./shop.test"]).file("shop.test", BINARY);
    for cluster in [cluster(), cluster().suite_runner(SuiteRunner::Go).warm_up_until_ready().unwrap()] {
        for seed in 0..4 {
            let plan = cluster.plan(seed);
            let outcome = cluster.execute(RunRequest::whole(seed, &plan), &mut NoTrace).unwrap().outcome;
            assert!(outcome.failures.is_empty(), "{:?}", outcome.failures);
            assert_eq!(outcome.activity.tests[0].test.name, "shop::TestGood");
        }
    }
}
