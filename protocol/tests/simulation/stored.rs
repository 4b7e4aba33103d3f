//! Bundles that release 0.1.7 has written. A change of their protocols would change their traces.

mod task;

use crate::commands::command;
use crate::lease::{LeaseHolder, leases};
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

/// Unlike the plan of a seed, that of an exploration does not have the setting `seedfast-ends-ready`.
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
fn a_bundle_that_ran_with_the_real_clocks_of_std_keeps_its_trace() {
    let few_ticks = |nodes: &[&LeaseHolder]| nodes.iter().all(|node| node.ticks < 15);
    assert_pinned(leases().invariant("few ticks", few_ticks), "real-clocks-0.1.7.repro");
}
