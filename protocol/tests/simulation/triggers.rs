//! The commands of the simulator on a failure that a trigger has found.

use crate::commands::command;
use crate::operator::run_with_trace;
use crate::run;
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_protocol::prelude::*;
use seedfast_sim::Timed;
use seedfast_sim::deviation::Deviation;
use seedfast_sim::trace::TraceReader;
use seedfast_typed::Typed;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum CountMessage {
    Count(u64),
}

/// Announces rising numbers. With the bug, it does so before they are durable.
#[derive(Default)]
pub(crate) struct CountingNode {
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
    let has_triggers = |seed: &u64| cluster.plan(*seed).schedule.has_triggers();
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
fn stored_triggers_still_fire() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/strikes-3.repro");
    let replay = command(counting(false), "replay --verbose --kind fault", path, 0);
    assert!(replay.contains("n0 with n1 is held back for 0.100s right after n0 sends Count"), "{replay}");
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

/// The fields of a rule that may isolate node 0 for two seconds, and those of its limit.
const RULE: &str = r#"lasts = 2000000000, ticks = 1, armed = 1000000, actions = ["isolate"], interval = 300, times = { outage = 500 }"#;
const LIMIT: &str = r#"kind = "isolate", target = { node = 0 }, clients_too = false, lasts = 1000000000"#;

/// Replays a bundle with these faults, and returns the output.
fn replay_written(format: u8, faults: &str, code: u8) -> String {
    let stored =
        include_str!("../fixtures/strikes-3.repro").replace("format = 5", &format!("format = {format}"));
    let head = &stored[..stored.find("\n[plan").unwrap()];
    let world = "nodes = 2\nclients = 0\nend = 4000000000\nturns = {}\nnetwork = { latency_min = 1, latency_max = 9 }\n\
                 disk = { write_min = 1, write_max = 9, sync_min = 1, sync_max = 9 }";
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("written.repro").display().to_string();
    std::fs::write(&path, format!("{head}\n[plan.schedule]\n{world}\nfault = [{faults}]")).unwrap();
    command(counting(false), "replay --verbose --kind fault", &path, code)
}

#[test]
fn a_rule_keeps_its_limits_wherever_it_begins_and_takes_no_other_fault_for_one() {
    for at in ["1s", "999.999999ms"] {
        let rule =
            format!(r#"{{ at = "{at}", kind = "triggers", node = 0, {RULE}, limits = [{{ {LIMIT} }}] }}"#);
        let freeze = r#"{ at = "3s", kind = "freeze", target = { node = 1 }, lasts = "1ms" }"#;
        let replay = replay_written(7, &format!("{rule}, {freeze}"), 0);
        assert!(replay.contains("right after n0") && replay.contains("freeze the clocks of n1"), "{replay}");
    }
}

#[test]
fn a_rule_that_can_inject_nothing_is_refused() {
    let released = |at: u64| {
        let effect = format!("effect = {{ triggers = {{ {RULE}, limits = 1 }} }}");
        format!(
            r#"{{ at = {at}, kind = "strike", version = 3, node = 0, {effect} }}, {{ at = 3000000000, {LIMIT} }}"#
        )
    };
    assert!(replay_written(5, &released(1_000_000_000), 0).contains("right after n0"));
    assert!(replay_written(5, &released(999_999_999), 2).contains("move them to 2999999999 ns"));

    for (limit, expected) in [
        (
            r#"kind = "pause", target = { node = 0 }, sampled = false, lasts = "1s""#,
            "permit none of its `actions`",
        ),
        (r#"kind = "heal""#, "a limit is a plain fault, and neither the heal nor a command"),
        (&LIMIT.replace("node = 0", "node = 2"), "there is no node 2"),
    ] {
        let rule =
            format!(r#"{{ at = "1s", kind = "triggers", node = 0, {RULE}, limits = [{{ {limit} }}] }}"#);
        let refusal = replay_written(7, &rule, 2);
        assert!(refusal.contains(expected), "{refusal}");
    }
}

pub(crate) fn counting_protocol() -> Protocol<NoClients<CountingNode>> {
    Protocol::without_clients("counting", 3, |_| CountingNode { has_bug: true, ..CountingNode::default() })
        .formatted_with(|_, _, _| Ok::<_, String>(Vec::new()))
}

#[test]
fn listing_the_triggers_keeps_a_run_with_early_timers() {
    let protocol = counting_protocol();
    let mut compared = 0;
    for seed in 0..60 {
        let mut plan = protocol.plan(seed);
        let Some(heal) = plan.schedule.heal_time().filter(|_| plan.schedule.has_triggers()) else { continue };
        for (number, at) in (1..heal).step_by(heal as usize / 100).enumerate() {
            plan.schedule.faults.push(Timed::new(at, Deviation::Timer { node: number as u8 % 3, id: 0 }));
        }
        plan.schedule.faults.sort_by_key(|timed| timed.at);
        let (outcome, trace) = run_with_trace(&protocol, seed, &plan);
        plan.list_drawn_strikes(&mut TraceReader::new(&trace).unwrap().map(Result::unwrap));
        assert_eq!(run_with_trace(&protocol, seed, &plan).0.events, outcome.events, "seed {seed}");
        compared += 1;
    }
    assert!(compared > 10, "{compared}");
}
