//! Each bug of a program has a kind of its own, whatever the values of a run.

use crate::compose::{project, run};
use crate::fakes::Scratch;
use std::process::Command;

/// Returns the kinds of a cluster without faults, whose seeds draw `N` from 0 to 3.
fn kinds_in(scratch: &Scratch, tables: &str) -> Vec<String> {
    scratch.put(
        "c.toml",
        format!("faults = []\nfaults_for = '10ms'\nsettle = '20s'\nnumbers.N = [0, 3]\n{tables}"),
    );
    let report = run(scratch, "run c.toml --seeds 0..10 --jobs 1 --rerun 0 --keep-going --no-shrink --json")
        .exits(1)
        .json();
    let signatures = report["signatures"].as_array().unwrap();
    let mut kinds = Vec::from_iter(signatures.iter().map(|one| one["kind"].as_str().unwrap().to_owned()));
    kinds.sort();
    kinds
}

fn kinds(tables: &str) -> Vec<String> {
    kinds_in(&project(&[]), tables)
}

#[test]
fn a_test_that_always_fails_hides_no_other() {
    let suite = "test.suite.command = '''echo FAILED shop.py::test_ping - ConnectionError
        [ $N -lt 2 ] || echo FAILED shop.py::test_charge - AssertionError: charged $N times; false'''";
    assert_eq!(
        kinds(suite),
        ["suite: test_charge: AssertionError: charged # times", "suite: test_ping: ConnectionError"]
    );
}

#[test]
fn crash_loops_differ_by_their_errors() {
    let tables = "client.c.command = 'sleep 19'
        server.db.command = '[ $N -lt 2 ] && echo fatal: log $N is corrupt || echo fatal: no identity; exit 1'";
    assert_eq!(
        kinds(tables),
        ["crash loop: db: fatal: log # is corrupt", "crash loop: db: fatal: no identity"]
    );
}

#[test]
fn judges_report_all_that_they_find() {
    let tables = "judges.clean.never = 'ERROR'
        judges.ends.at_end = 'finished'
        judges.pays.at_end = 'paid'
        client.c.command = 'case $N in 0) echo ERROR torn;; 1|2) echo ERROR lost $N;; esac'";
    assert_eq!(kinds(tables), ["clean: ERROR lost #", "clean: ERROR torn", "ends", "pays"]);
}

#[test]
fn crashes_and_hangs_differ_by_their_functions_and_not_by_their_lines() {
    const PROGRAM: &str = "#include <stdlib.h>\n#include <unistd.h>
        void load(void) { *(volatile int *)0 = 1; }
        void store(void) { *(volatile int *)0 = 2; }
        void take(void) { pause(); }
        void give(void) { pause(); }
        int main(void) { void (*all[])(void) = {load, store, take, give}; all[atoi(getenv(\"N\"))](); }";
    let scratch = project(&[]);
    let compile = |head: &str| {
        let source = scratch.put("p.c", format!("{head}{PROGRAM}"));
        assert!(
            Command::new("cc").args(["-g", &source, "-o", &scratch.file("p")]).status().unwrap().success()
        );
    };
    for head in ["", "int moved(void) { return 1; }\n"] {
        compile(head);
        assert_eq!(
            kinds_in(&scratch, "client.c.command = './p'"),
            [
                "clients finish: c at give",
                "clients finish: c at take",
                "crash (SIGSEGV): c at load, main",
                "crash (SIGSEGV): c at store, main"
            ]
        );
    }
}

#[test]
fn each_stuck_program_and_each_silent_status_is_a_kind() {
    let stuck = "client.a.command = 'sleep 99999'\nclient.b.command = 'sleep 99999'";
    assert_eq!(kinds(stuck), ["clients finish: a", "clients finish: b"]);
    assert_eq!(kinds("test.t.command = 'exit $((N % 2 + 1))'").len(), 2);
}

#[test]
fn assertions_of_one_function_and_callers_of_one_helper_differ() {
    const PROGRAM: &str = "#include <assert.h>\n#include <stdlib.h>\n#include <unistd.h>
        void await(void) { pause(); }
        void take(void) { await(); }
        void give(void) { await(); }
        int main(void) { int n = atoi(getenv(\"N\")); assert(n); assert(n > 1); n == 2 ? take() : give(); }";
    let scratch = project(&[]);
    let source = scratch.put("p.c", PROGRAM);
    assert!(Command::new("cc").args(["-g", &source, "-o", &scratch.file("p")]).status().unwrap().success());
    assert_eq!(
        kinds_in(&scratch, "client.c.command = './p'"),
        [
            "clients finish: c at await < give",
            "clients finish: c at await < take",
            "crash (SIGABRT): c: Assertion `n > #' failed. at main",
            "crash (SIGABRT): c: Assertion `n' failed. at main"
        ]
    );
}

#[test]
fn stored_bundles_with_and_without_an_identity_keep_their_failure() {
    for (bundle, kind) in [
        (include_str!("../campaigns/identity.repro"), "t: second: KeyError"),
        (include_str!("../campaigns/unread.repro"), "seen: notes # tool #"),
    ] {
        let scratch = Scratch::new("stored-kind");
        scratch.put("b.repro", bundle);
        run(&scratch, "replay b.repro").exits(1);
        assert_eq!(run(&scratch, "shrink b.repro --jobs 1 --json").json()["kind"], kind);
    }
}
