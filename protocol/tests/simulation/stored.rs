//! Bundles that release 0.1.7 has written. They run under the present engine, with every judge.

mod task;

use crate::commands::command;
use crate::lease::{LeaseHolder, leases};
use seedfast_campaign::bundle::Bundle;
use seedfast_protocol::prelude::*;
use seedfast_testkit::pins::assert_replay_pinned;
use std::panic::catch_unwind;

/// Node 1 catches a panic of its task at the third tick, and does not run the task again.
#[derive(Default)]
struct TaskOwner {
    ticks: u64,
    completed_tasks: u64,
}

impl TypedProcess for TaskOwner {
    type Message = u64;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.set_timer(TimerId(0), Duration::from_millis(100));
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        let is_running = self.completed_tasks == self.ticks;
        self.ticks += 1;
        let fails = cx.node == NodeId(1) && self.ticks == 3;
        if is_running && catch_unwind(|| task::run(fails)).is_ok() {
            self.completed_tasks += 1;
        }
        cx.broadcast(&self.ticks);
        cx.set_timer(id, Duration::from_millis(100));
    }

    fn receive(&mut self, _: NodeId, _: u64, _: &mut Context<'_, Self>) {}
}

fn tasks() -> Protocol<NoClients<TaskOwner>> {
    Protocol::without_clients("tasks", 2, |_| TaskOwner::default())
        .full_stack_percent(0)
        .invariant("tasks run", |nodes: &[&TaskOwner]| {
            nodes.iter().all(|node| node.ticks < node.completed_tasks + 10)
        })
}

#[track_caller]
fn assert_pinned(protocol: impl Scenario + 'static, file: &str) {
    let path = format!("{}/tests/fixtures/{file}", env!("CARGO_MANIFEST_DIR"));
    assert_replay_pinned(&format!("protocol/{file}"), &command(protocol, "replay", &path, 1));
}

/// The plan of a seed shows that its program counted a caught panic as a failure. Of an exploration, only the verdict does.
#[test]
fn a_bundle_that_ended_at_a_caught_panic_still_does() {
    for file in ["caught-panic-0.1.7.repro", "caught-panic-explored-0.1.7.repro"] {
        assert_pinned(tasks(), file);
    }
}

/// The program that wrote this bundle did not count a caught panic as a failure.
#[test]
fn a_bundle_that_ran_past_a_caught_panic_keeps_its_later_failure() {
    assert_pinned(tasks(), "tolerated-panic-0.1.7.repro");
}

/// The program that wrote this bundle read the real clock, by which no lease expired.
#[test]
fn a_bundle_that_ran_with_the_real_clocks_of_std_keeps_its_failure() {
    let few_ticks = |nodes: &[&LeaseHolder]| nodes.iter().all(|node| node.ticks < 15);
    assert_pinned(leases().invariant("few ticks", few_ticks), "real-clocks-0.1.7.repro");
}

fn fixture(file: &str) -> String {
    std::fs::read_to_string(format!("{}/tests/fixtures/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn replay(protocol: impl Scenario + 'static, text: &str, code: u8) -> String {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("stored.repro");
    std::fs::write(&path, text).unwrap();
    command(protocol, "replay", path.to_str().unwrap(), code)
}

#[test]
fn a_failure_that_has_vanished_is_no_pass_and_names_its_release() {
    let stored = fixture("real-clocks-0.1.7.repro");
    let report = replay(leases(), &stored, 3);
    assert!(report.starts_with("NOT REPRODUCED") && !report.contains("HELD"), "{report}");
    assert!(report.contains("(few ticks)") && report.contains("written by   release 0.1.7;"), "{report}");
}

#[test]
fn a_bundle_that_held_fails_a_newer_judge_which_the_report_names() {
    let stored = fixture("tolerated-panic-0.1.7.repro");
    let failure = stored.find("invariant = ").unwrap()..stored.find("trace_hash = ").unwrap();
    let held = stored.replace(&stored[failure], "");
    let report = replay(tasks(), &held, 1);
    assert!(report.contains("release 0.1.7, which may lack the judge `panic`"), "{report}");
}

#[test]
fn the_conditions_of_a_plan_from_before_0_1_7_still_spare_the_first_turns() {
    let first_time = |text: &str| {
        let starve = r#"fault = [{ at = "0s", kind = "starve", message = 1, lasts = "1s" },"#;
        let text = text.replacen("fault = [", starve, 1);
        Bundle::from_text(&text, "it").unwrap().plan.schedule.faults[0].at
    };
    let stored = fixture("real-clocks-0.1.7.repro");
    assert_eq!(first_time(&stored), 0);
    assert_eq!(first_time(&stored.replace("seedfast-conditions-first = 0\n", "")), 1);
}
