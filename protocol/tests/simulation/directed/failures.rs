//! The reports and bundles of directed tests, and the export of events.

use super::SECOND;
use super::relay::RelayRequest::{ObservePairs, Spread};
use super::relay::{Relay, relay};
use crate::commands::command;
use crate::gossip::{Gossip, Quirk, gossip};
use crate::primary::{Bug, Request, primary, with_registers};
use seedfast_campaign::panics::quietly;
use seedfast_protocol::prelude::*;
use seedfast_protocol::simulation::DirectedTest;
use seedfast_sim::{Cut, Fault, Loss, PlanKey, Target};
use serde_json::{Value, json};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};

/// Returns the report of a test that has to fail with these words.
#[track_caller]
pub(crate) fn fails<S: TypedService>(
    test: DirectedTest<S>,
    words: &str,
    script: fn(&mut DirectedCluster<S>),
) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| test.run(script))).expect_err("the test fails");
    let report = *panic.downcast::<String>().unwrap();
    assert!(report.contains(words), "{report}");
    report
}

fn bundle_of(report: &str) -> &str {
    report.lines().find_map(|line| line.strip_prefix("  its bundle")).unwrap().trim().trim_matches('\'')
}

#[track_caller]
pub(crate) fn replays(protocol: impl Scenario + 'static, report: &str) {
    let replay = command(protocol, "replay", bundle_of(report), 1);
    assert!(replay.contains("recorded the same trace and the same verdict"), "{replay}");
}

fn exported(protocol: impl Scenario + 'static, run: &str, code: u8) -> Vec<Value> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("events");
    command(protocol, &format!("replay {run} --events"), path.to_str().unwrap(), code);
    std::fs::read_to_string(path).unwrap().lines().map(|line| line.parse().unwrap()).collect()
}

#[test]
fn a_failed_assertion_replays_without_the_test() {
    let report = fails(relay().directed().seed(7).set("offset", 100), "n1: has [102, 101]", |cluster| {
        cluster.cut([0], [2]);
        let first = cluster.hold(|_, _, number| *number == 101);
        cluster.call(Spread(1));
        cluster.heal();
        cluster.call(Spread(2));
        cluster.lose_power(0);
        cluster.release(first);
        assert_eq!(cluster.node(1).received, [101, 102]);
    });
    for part in
        ["right: [101, 102]", "failures.rs:", "the test holds 101 from n0 to n1", "requests Spread(2)"]
    {
        assert!(report.contains(part), "{report}");
    }
    replays(relay(), &report);

    let bundle = bundle_of(&report);
    let folder = tempfile::tempdir().unwrap();
    let picture = folder.path().join("run.html");
    command(relay(), &format!("show --out {}", picture.display()), bundle, 0);
    assert!(std::fs::read(picture).unwrap() == std::fs::read(bundle.replace(".repro", ".html")).unwrap());
    for name in ["shrink", "why", "fixed", "keep"] {
        assert!(command(relay(), name, bundle, 2).contains("is from a directed test"));
    }

    let text = std::fs::read_to_string(bundle).unwrap();
    for (old, new, error) in [
        ("client = 0", "client = 1", "there is no client 1"),
        ("bytes = \"", "bytes = \"ü", "hexadecimal"),
        ("from = 0", "from = 9", "there is no endpoint 9"),
    ] {
        let edited = folder.path().join("edited.repro");
        std::fs::write(&edited, text.replacen(old, new, 1)).unwrap();
        assert!(command(relay(), "replay", edited.to_str().unwrap(), 2).contains(error));
    }
}

#[test]
fn a_judge_or_the_panic_of_a_node_ends_the_script() {
    let judged = || {
        relay().invariant("no 13", |nodes: &[&Relay]| nodes.iter().all(|node| !node.received.contains(&13)))
    };
    let report = fails(judged().directed(), "no 13", |cluster| {
        cluster.call(Spread(13));
        cluster.crash(9);
    });
    replays(judged(), &report);
    let report =
        fails(relay().directed(), "n1: the number is too large", |cluster| cluster.call(Spread(u64::MAX)));
    replays(relay(), &report);
}

#[test]
fn the_cluster_has_to_recover_after_the_script() {
    fn miss_a_number(cluster: &mut DirectedCluster<Gossip>) {
        cluster.isolate(2);
        cluster.call(5);
    }
    gossip(Quirk::None, 500).directed().run(miss_a_number);
    let lazy = || gossip(Quirk::Lazy, 500);
    replays(lazy(), &fails(lazy().directed(), "without faults or requests", miss_a_number));
    lazy().directed().without_recovery().run(miss_a_number);
    lazy().directed().run(|cluster| {
        cluster.hold(|_, _, _| true);
        cluster.call(5);
    });
}

#[test]
fn the_history_of_a_workload_is_judged() {
    let script = |cluster: &mut DirectedCluster<_>| {
        cluster.run_for(SECOND.times(5));
        cluster.crash(0);
    };
    with_registers(Bug::None).directed().with_workload().run(script);
    let report = fails(with_registers(Bug::Amnesia).directed().with_workload(), "linearizable", script);
    replays(with_registers(Bug::Amnesia), &report);
}

#[test]
fn a_wait_in_vain_is_a_failure() {
    let test = |bug| primary(bug).directed().timeout(SECOND);
    let report = fails(test(Bug::None), "waited 1s in vain until it rains", |cluster| {
        cluster.run_until("it rains", |_| false)
    });
    assert!(report.contains("failures.rs:"), "{report}");
    replays(primary(Bug::None), &report);
    fails(test(Bug::None), "Put(1, 1) did not complete within 1s", |cluster| {
        cluster.crash(0);
        cluster.call(Request::Put(1, 1));
    });
    fails(test(Bug::Stall), "Pop is in doubt", |cluster| {
        cluster.call(Request::Push(1));
        cluster.crash(0);
        cluster.restart(0);
        cluster.call(Request::Pop);
    });
    fails(test(Bug::WrongType), "does not decode as `Response`", |cluster| _ = cluster.call(Request::Pop));
}

#[test]
fn a_mistake_in_the_script_gets_one_sentence() {
    let refuses = |words, script| {
        let protocol = relay().max_down(NodeLimit::AtMost(1), |_: &Relay| false).max_message_delay(SECOND);
        let sentence = fails(protocol.directed(), words, script);
        assert!(!sentence.contains('\n') && sentence.contains("failures.rs:"), "{sentence}");
    };
    refuses("there is no n3", |cluster| cluster.cut([0], [3]));
    refuses("there is no n200", |cluster| cluster.call_at(200, Spread(1)));
    refuses("n1 is on both sides", |cluster| cluster.cut([0, 1], 1..3));
    refuses("is empty", |cluster| cluster.cut([0], PeerSet::EMPTY.iter()));
    refuses("n0 is running", |cluster| cluster.restart(0));
    refuses("name its type", |cluster| drop(cluster.node_as::<Gossip>(0)));
    refuses("at most 300 days", |cluster| cluster.run_for(std::time::Duration::MAX));
    refuses("there is no endpoint 9", |cluster| cluster.inject(Fault::Sever { from: 0, to: 9, lasts: 1 }));
    refuses("`max_down`", |cluster| (0..2).for_each(|node| cluster.crash(node)));
    refuses("n0 is down", |cluster| (0..2).for_each(|_| cluster.crash(0)));
    refuses("`recovers_lost_data`", |cluster| {
        cluster.lose_disk(0);
        cluster.restart(0);
    });
    refuses("`max_message_delay`", |cluster| {
        let all = cluster.hold(|_, _, _| true);
        cluster.call(Spread(1));
        cluster.run_for(SECOND);
        cluster.release(all);
    });
    fails(relay().directed().nodes(0), "cannot have 0 nodes", |_| {});
    fails(relay().directed().nodes(64), "use fewer nodes", |_| {});
    assert!(quietly(|| drop(relay().directed().spares(1))).unwrap_err().contains("`changes_members`"));
    assert!(quietly(|| drop(relay().directed().set("ofset", 1))).unwrap_err().contains("failures.rs:"));
}

#[test]
fn a_run_that_does_not_replay_fails() {
    static STARTS: AtomicU64 = AtomicU64::new(0);
    let protocol = Protocol::new("counting", 2, |_| {
        Relay::new(NodeOrigin::Founder, STARTS.fetch_add(1, Ordering::Relaxed))
    });
    fails(protocol.directed(), "NOT THE SAME", |cluster| cluster.call(Spread(1)));
}

#[test]
fn the_export_has_the_events_that_took_effect() {
    let report = fails(relay().directed().nodes(2), "the end", |cluster| {
        cluster.run_for(SECOND);
        let cut = Cut::AfterOutput(0);
        cluster.inject(Fault::Crash {
            target: Target::Node(1),
            loss: Loss::Process,
            cut,
            restart_after: Some(1),
        });
        cluster.send(1, ObservePairs);
        cluster.run_for(SECOND);
        cluster.call(Spread(7));
        cluster.call(ObservePairs);
        panic!("the end");
    });
    let folder = tempfile::tempdir().unwrap();
    let bundle = folder.path().join("run.repro");
    std::fs::copy(bundle_of(&report), &bundle).unwrap();
    let lines = exported(relay(), bundle.to_str().unwrap(), 1);
    let types: Vec<_> = lines.iter().map(|line| line["type"].as_str().unwrap()).collect();
    assert_eq!(types.join(" "), "start line start line stop start line event event");
    assert_eq!(lines[1]["value"], "is \"up\"");
    let value = json!({ "Received": { "from": 0, "number": 7 } });
    assert_eq!(
        lines[7],
        json!({ "time": 2_002_000_003, "node": 1, "incarnation": 2, "type": "event", "value": value })
    );
    assert_eq!(lines[8]["error"], "key must be a string");
}

#[test]
fn a_seed_exports_its_events_with_and_without_the_full_stack() {
    let protocol = || gossip(Quirk::None, 200);
    for seed in (0..3).chain(crate::seeds_with(&protocol(), PlanKey::FullStack).take(1)) {
        let mut ticks = [0; 3];
        for line in exported(protocol(), &format!("gossip {seed}"), 0) {
            let own = &mut ticks[line["node"].as_u64().unwrap() as usize];
            *own = if line["type"] == "event" { *own + 1 } else { 0 };
            assert_eq!(line["value"].as_u64().unwrap_or_default(), *own, "seed {seed}: {line}");
        }
        assert!(ticks.iter().all(|ticks| *ticks > 0), "seed {seed}");
    }
}
