//! The commands of the simulator on a failure that a trigger has found.

use crate::commands::command;
use crate::run;
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_protocol::prelude::*;
use seedfast_sim::__private::planned_triggers;
use seedfast_typed::Typed;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
enum CountMessage {
    Count(u64),
}

/// Announces rising numbers. With the bug, it does so before they are durable.
#[derive(Default)]
struct CountingNode {
    has_bug: bool,
    count: u64,
    wal: TypedWal<u64>,
}

impl CountingNode {
    fn announce(&self, cx: &mut Context<'_, Self>) {
        cx.broadcast(&CountMessage::Count(self.count));
        cx.log(format!("announces {}-{}", cx.node, self.count));
    }
}

impl TypedProcess for CountingNode {
    type Message = CountMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.wal.open(start, DeviceId(0), cx.out);
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        self.count += 1;
        self.wal.append(self.count);
        if self.has_bug {
            self.announce(cx);
        }
    }

    fn receive(&mut self, _: NodeId, _: CountMessage, _: &mut Context<'_, Self>) {}

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let Some(event) = self.wal.input(&input, cx.out) else { return };
        self.count = event.records.last().copied().unwrap_or_default();
        if !event.is_recovery && !self.has_bug {
            self.announce(cx);
        }
        cx.set_timer(TimerId(0), Duration::from_millis(300));
    }
}

fn counting(has_bug: bool) -> ProcessCluster {
    ProcessCluster::new("counting", 2, move |setup| {
        Typed::new(CountingNode { has_bug, ..CountingNode::default() }, setup.nodes)
    })
    .faults(&[FaultFamily::PowerLosses])
    .unique("once", |line| line.after("announces "))
}

/// Returns a seed that fails after its only power loss, which is thus the cause.
fn triggered_failure() -> u64 {
    let cluster = counting(true);
    let has_triggers = |seed: &u64| !planned_triggers(&cluster.plan(*seed).schedule).is_empty();
    let fails_after_one = |seed: &u64| {
        let outcome = run(&cluster, *seed);
        outcome.broken.is_some() && outcome.effects.get("power-loss") == Some(&1)
    };
    (0..1_000).filter(has_triggers).find(fails_after_one).unwrap()
}

#[test]
fn a_fired_trigger_is_shrunk_explained_and_replayed() {
    let seed = triggered_failure();
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();

    let shrunk = command(counting(true), &format!("shrink counting {seed} --out"), &path("small.repro"), 0);
    assert!(shrunk.contains("and 1 fault.") && shrunk.contains(" right after it "), "{shrunk}");
    let why = command(counting(true), &format!("why counting {seed} --runs 300 --out"), &path("why.html"), 0);
    assert!(why.contains("loses power right after") && why.contains("> marks a window"), "{why}");
    command(counting(true), "fixed", &path("small.repro"), 1);
    command(counting(true), "replay", &path("small.repro"), 1);
}

#[test]
fn stored_triggers_fire_as_they_did() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/strikes-3.repro");
    let replay = command(counting(false), "replay --verbose --kind fault", path, 0);
    assert!(replay.contains("n0 with n1 is held back for 0.100s right after n0 sends Count"), "{replay}");
    assert!(replay.contains("fd0d6ff3bb48ba6c76ae47af41416971"), "the trace has changed:\n{replay}");
}

#[test]
fn a_shrunk_fault_is_injected_although_its_event_was_renamed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("small.repro").display().to_string();
    command(counting(true), &format!("shrink counting {} --out", triggered_failure()), &path, 0);

    let text = std::fs::read_to_string(&path).unwrap();
    let renamed = text.replace("class = ", "class = 77");
    assert_ne!(renamed, text);
    std::fs::write(&path, renamed).unwrap();
    let replay = command(counting(true), "replay --verbose --kind fault", &path, 1);
    assert!(replay.contains("(at its deadline") && !replay.contains("right after"), "{replay}");
}
