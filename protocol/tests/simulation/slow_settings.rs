//! A deployed value that makes a protocol slow fails no seed, and one that loses a write or stalls permanently does.

use crate::commands::command;
use crate::{run, seeds_with, violations};
use seedfast_protocol::prelude::*;
use seedfast_sim::PlanKey;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const TICK_MILLIS: u64 = 100;
const DAY_MILLIS: u64 = 86_400_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum SetRequest {
    Add(u64),
    Read,
}

/// A set whose nodes send each other all elements at an interval.
struct SlowSet {
    elements: BTreeSet<u64>,
    /// The node drops its lowest elements beyond this number.
    capacity: usize,
    interval: u64,
    /// The period of its timer. No timer shows the interval unless the two are equal.
    tick: u64,
    waited: u64,
}

impl SlowSet {
    fn add(&mut self, elements: impl IntoIterator<Item = u64>) {
        self.elements.extend(elements);
        while self.elements.len() > self.capacity {
            self.elements.pop_first();
        }
    }
}

impl TypedProcess for SlowSet {
    type Message = BTreeSet<u64>;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.set_timer(TimerId(0), Duration::from_millis(self.tick));
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        self.waited += self.tick;
        if self.waited >= self.interval {
            self.waited = 0;
            cx.log(format_args!("exchanged"));
            cx.broadcast(&self.elements);
        } else if self.waited == 5_000 {
            cx.log(format_args!("still waiting"));
        }
        cx.set_timer(id, Duration::from_millis(self.tick));
    }

    fn receive(&mut self, _: NodeId, elements: BTreeSet<u64>, _: &mut Context<'_, Self>) {
        self.add(elements);
    }
}

impl TypedService for SlowSet {
    type Request = SetRequest;
    type Response = Vec<u64>;

    fn request(&mut self, request: SetRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        if let SetRequest::Add(element) = request {
            self.add([element]);
        }
        cx.respond(reply, &self.elements.iter().copied().collect());
    }
}

/// Describes the set with these deployed values. Without a `tick`, its timer has the whole interval.
fn slow_set(interval: u64, capacity: u64, tick: Option<u64>) -> Protocol<SlowSet> {
    let node = move |config: &NodeConfig| SlowSet {
        elements: BTreeSet::new(),
        capacity: config.setting("capacity") as usize,
        interval: config.setting("interval"),
        tick: tick.unwrap_or(config.setting("interval")),
        waited: 0,
    };
    Protocol::new("set", 3, node)
        .setting("interval", interval, 100..=200)
        .setting("capacity", capacity, 500..=1_000)
        .faults(&[FaultFamily::Messages, FaultFamily::Partitions])
}

fn with_set_clients(protocol: Protocol<SlowSet>) -> Protocol<SlowSet> {
    let elements = |set: &Vec<u64>| Returned::Elements(set.clone());
    protocol.clients(3, ClientWorkload::set(SetRequest::Add, || SetRequest::Read, elements).operations(20))
}

fn report(protocol: Protocol<SlowSet>, flags: &str, code: u8) -> String {
    let folder = tempfile::tempdir().unwrap();
    let line = format!("run --jobs 1 --no-shrink --seeds 0..16 {flags} --out");
    command(protocol, &line.replace("  ", " "), folder.path().to_str().unwrap(), code)
}

/// Requires that the protocol holds, and that its report names the interval alone.
#[track_caller]
fn is_only_slow(protocol: Protocol<SlowSet>) {
    let text = report(protocol, "--strict", 0);
    // The faults may have lost messages, and a canary may have lost a write.
    let mut of_judges = text.lines().skip_while(|line| !line.starts_with("  checked"));
    assert!(of_judges.all(|line| !line.contains("lost") || line.contains("lost disks")), "{text}");
    assert!(text.contains("setting `interval` (") && !text.contains("setting `capacity`"), "{text}");
}

#[test]
fn a_late_write_is_not_lost_and_the_report_names_its_setting() {
    is_only_slow(with_set_clients(slow_set(60_000, 1 << 20, Some(TICK_MILLIS))));
    is_only_slow(with_set_clients(slow_set(30 * DAY_MILLIS, 1 << 20, None)));
}

#[test]
fn an_excused_run_is_no_evidence_of_a_fix() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let set = |interval, capacity| with_set_clients(slow_set(interval, capacity, Some(TICK_MILLIS)));
    command(set(150, 3), "run --jobs 1 --no-shrink --seeds 0..16 --out", out, 1);
    let mut files = std::fs::read_dir(out).unwrap().map(|entry| entry.unwrap().path());
    let bundle = files.find(|path| path.extension().is_some_and(|ending| ending == "repro")).unwrap();
    let line = format!("fixed {} --jobs 1 --variations 4 --rate 1/2 --out", bundle.display());
    let text = command(set(60_000, 1_000), &line, out, 2);
    assert!(text.contains("had an excused failure") && text.contains("now excused"), "{text}");
    command(set(150, 1_000), &line, out, 0);
}

#[test]
fn an_interval_that_no_control_run_can_await_is_excused() {
    let protocol = with_set_clients(slow_set(DAY_MILLIS, 1_000, Some(10))).full_stack_percent(0);
    let seed = seeds_with(&protocol, PlanKey::DeployedSettings).next().unwrap();
    let outcome = run(&protocol, seed);
    assert!(outcome.broken.is_none(), "{:?}", outcome.broken);
    assert!(outcome.evidence.subjects().keys().any(|subject| subject.contains("`interval`")));
}

#[test]
fn every_kind_of_deadline_is_excused() {
    let slow = || slow_set(60_000, 1 << 20, Some(TICK_MILLIS));
    let has_exchanged =
        |log: &seedfast_harness::judges::RunLog| log.lines().iter().any(|line| line.text == "exchanged");
    is_only_slow(slow().eventually("exchanges", has_exchanged).within(Duration::from_secs(1)));
    is_only_slow(slow().at_end("has exchanged", has_exchanged));

    let adding = ClientWorkload::unchecked(|draw| SetRequest::Add(draw.unique)).operations(20);
    let are_equal = |nodes: &[&SlowSet]| nodes.iter().all(|node| node.elements == nodes[0].elements);
    let budget = CostBudget::new().messages_per_request(1_000);
    is_only_slow(slow().clients(3, adding).converges("equal", are_equal).budget(budget));
}

#[test]
fn lines_after_an_excused_deadline_are_still_judged() {
    // The deadline passes at 4 s, and the line that shows this is forbidden itself.
    let protocol = slow_set(60_000, 1_000, Some(TICK_MILLIS))
        .faults_for(Duration::from_millis(3_500))
        .eventually("exchanges", |log| log.lines().iter().any(|line| line.text == "exchanged"))
        .within(Duration::from_millis(1_000))
        .always("no wait", |log| log.lines().iter().all(|line| line.text != "still waiting"))
        .full_stack_percent(0);
    let found: BTreeSet<String> = violations(&protocol, 60).map(|violation| violation.invariant).collect();
    assert_eq!(found, BTreeSet::from(["no wait".to_owned()]));
}

#[test]
fn a_deployed_value_that_loses_writes_is_found_also_beside_a_slow_one() {
    for interval in [200, 20_000] {
        let text = report(with_set_clients(slow_set(interval, 8, Some(TICK_MILLIS))), "", 1);
        assert!(text.contains("lacks") && text.contains("deployed"), "{text}");
    }
}

#[test]
fn nodes_that_never_converge_with_a_deployed_value_fail() {
    let adding = ClientWorkload::unchecked(|draw| SetRequest::Add(draw.unique)).operations(20);
    let has_all = |nodes: &[&SlowSet]| nodes.iter().all(|node| node.elements.len() > 8);
    let protocol = slow_set(200, 8, Some(TICK_MILLIS)).clients(3, adding).converges("has all", has_all);
    let seed = seeds_with(&protocol, PlanKey::DeployedSettings).next().unwrap();
    assert_eq!(run(&protocol, seed).broken.unwrap().violation.invariant, "has all");
}

#[test]
fn a_loss_is_found_although_no_control_run_can_wait_for_the_ratio_of_its_value() {
    let protocol = with_set_clients(slow_set(200, 0, Some(1))).full_stack_percent(0);
    let seed = seeds_with(&protocol, PlanKey::DeployedSettings).next().unwrap();
    assert!(run(&protocol, seed).broken.is_some());
}

#[test]
fn a_deadline_that_simulated_values_miss_too_fails_the_seeds_with_deployed_values() {
    let protocol = slow_set(60_000, 1_000, Some(TICK_MILLIS)).converges("never", |_: &[&SlowSet]| false);
    assert_eq!(violations(&protocol, 16).count(), 16);
}

#[test]
fn a_value_from_the_command_line_has_to_meet_the_deadlines() {
    report(with_set_clients(slow_set(60_000, 1_000, Some(TICK_MILLIS))), "--set interval=60000", 1);
}

#[test]
fn a_setting_that_is_always_drawn_never_has_its_deployed_value() {
    let protocol =
        |capacity| with_set_clients(slow_set(60_000, capacity, Some(TICK_MILLIS))).always_drawn("interval");
    assert!(!report(protocol(1_000), "--strict", 0).contains("setting `interval`"));
    report(protocol(8), "", 1);
    assert_eq!(seeds_with(&protocol(8).always_drawn("capacity"), PlanKey::DeployedSettings).count(), 0);
}

#[test]
#[should_panic(expected = "no setting `intervall`: declare it")]
fn an_unknown_setting_cannot_be_always_drawn() {
    _ = slow_set(1, 1, None).always_drawn("intervall");
}

#[test]
fn control_runs_work_within_a_seeded_run() {
    is_only_slow(with_set_clients(slow_set(60_000, 1 << 20, Some(TICK_MILLIS))));
}
