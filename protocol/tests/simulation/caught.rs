//! Panics that a node catches, and remedies that fit a protocol.

use crate::commands::command;
use crate::regressions::is_isolated;
use seedfast_protocol::prelude::*;
use std::panic::catch_unwind;

/// It runs a task at each tick, and ignores how that ends.
struct TaskRunner {
    task: fn(NodeId),
    has_failed: bool,
    ticks: u64,
}

impl TypedProcess for TaskRunner {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.set_timer(TimerId(0), Duration::from_millis(100));
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        let (task, node) = (self.task, cx.node);
        self.ticks += 1;
        if self.ticks == 3 {
            self.has_failed = catch_unwind(|| task(node)).is_err();
        }
        cx.broadcast(&());
        cx.set_timer(id, Duration::from_millis(100));
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
}

type Runners = Protocol<NoClients<TaskRunner>>;

fn runners(task: fn(NodeId)) -> Runners {
    Protocol::without_clients("tasks", 2, move |_| TaskRunner { task, has_failed: false, ticks: 0 })
        .faults(&[])
        .invariant("nodes exist", |nodes: &[&TaskRunner]| !nodes.is_empty())
}

fn asserts(node: NodeId) {
    assert!(node != NodeId(1), "the task's assertion");
}

fn report(protocol: Runners, code: u8) -> String {
    let folder = tempfile::tempdir().unwrap();
    command(protocol, "run --jobs 1 --seeds 0..4 --strict --out", folder.path().to_str().unwrap(), code)
}

#[test]
fn a_caught_panic_fails_the_seed_in_both_worlds() {
    for percent in [0, 100] {
        let text = report(runners(asserts).full_stack_percent(percent), 1);
        assert!(text.contains("panic  n1: the task's assertion (caught.rs:"), "{text}");
        assert!(text.contains("`allow_caught_panics`"), "{text}");
    }
}

#[test]
fn a_caught_contract_keeps_its_name() {
    let task = |node| invariant!("in-a-task", node != NodeId(1), "it is false");
    let text = report(runners(task), 1);
    assert!(text.contains("in-a-task  n1: contract in-a-task"), "{text}");
}

#[test]
fn a_panic_that_a_constructor_catches_counts_too() {
    let protocol = Protocol::without_clients("tasks", 2, |config| {
        let node = config.node;
        TaskRunner { task: |_| (), has_failed: catch_unwind(|| asserts(node)).is_err(), ticks: 0 }
    });
    assert!(report(protocol, 1).contains("n1: the task's assertion"));
}

#[test]
fn an_allowed_one_is_a_note_that_changes_neither_the_verdict_nor_the_trace() {
    let hash = |protocol: Runners| {
        let text = command(protocol, "replay tasks", "1", 0);
        text.lines().find(|line| line.starts_with("  trace")).unwrap().to_owned()
    };
    let protocol = runners(asserts).allow_caught_panics();
    assert_eq!(hash(protocol.clone()), hash(runners(|_| ())));
    let text = report(protocol.clone(), 0);
    assert!(text.contains("caught panic (4 seeds): n1: the task's assertion"), "{text}");
    let events = command(protocol, "replay tasks 1", "--verbose", 0);
    assert!(events.contains("PANIC caught in n1: the task's assertion"), "{events}");
    assert!(!report(runners(|_| ()), 0).contains("panic"));
}

#[test]
fn allowing_a_caught_panic_does_not_fix_it() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    command(runners(asserts), "run --jobs 1 --no-shrink --seeds 0..1 --out", out, 1);
    let line = format!("fixed {out}/tasks-0.repro --jobs 1 --variations 2 --rate 1/2 --out");
    let text = command(runners(asserts).allow_caught_panics(), &line, out, 2);
    assert!(text.contains("now excused"), "{text}");
    command(runners(|_| ()).allow_caught_panics(), &line, out, 0);
}

#[test]
fn the_report_of_a_later_symptom_shows_the_panic_and_keeps_its_kind() {
    let is_fine = |nodes: &[&TaskRunner]| nodes.iter().all(|node| !node.has_failed || node.ticks < 25);
    let text = report(runners(asserts).allow_caught_panics().invariant("tasks run", is_fine), 1);
    assert!(text.contains("note: a panic was caught earlier, in n1: the task's assertion"), "{text}");
    assert!(text.contains("logs: PANIC caught in n1"), "{text}");

    let known =
        runners(asserts).allow_caught_panics().invariant("tasks run", is_fine).known("a test", "assertion");
    report(known, 1);
}

#[test]
fn a_regression_fails_at_a_caught_panic_that_its_protocol_no_longer_allows() {
    if !is_isolated("a_regression_fails_at_a_caught_panic_that_its_protocol_no_longer_allows") {
        return;
    }
    let is_fine = |nodes: &[&TaskRunner]| nodes.iter().all(|node| !node.has_failed || node.ticks < 25);
    let protocol = runners(asserts).invariant("tasks run", is_fine);
    command(protocol.clone().allow_caught_panics(), "run --no-shrink --seeds", "0..1", 1);
    command(protocol.clone().allow_caught_panics(), "keep", "seedfast-failures/tasks-0.repro", 0);
    let report = command(protocol, "run --no-shrink --seeds", "0..1", 1);
    assert!(report.contains("regressions  1 failed"), "{report}");
    assert!(!report.contains("note: a panic was caught earlier"), "{report}");
}

#[test]
fn a_panic_that_ends_the_turn_names_the_one_before_it() {
    let protocol = Protocol::without_clients("tasks", 2, |config| {
        let node = config.node;
        assert!(catch_unwind(|| asserts(node)).is_ok(), "the task has ended");
        TaskRunner { task: |_| (), has_failed: false, ticks: 0 }
    });
    let text = report(protocol, 1);
    assert!(
        text.contains("the task has ended") && text.contains("just before: the task's assertion"),
        "{text}"
    );
}

#[test]
fn no_remedy_asks_a_protocol_to_print() {
    let text = report(runners(|_| ()).never("no error", |line| line.contains("error")), 1);
    assert!(text.contains("no-output") && text.contains("`cx.log`") && !text.contains("print"), "{text}");
}
