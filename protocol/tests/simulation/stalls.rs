//! A deployed value excuses a stall only if a control run with more patience completes.

use crate::{run, seeds_with};
use seedfast_protocol::prelude::*;
use seedfast_sim::PlanKey;

const TICK_MILLIS: u64 = 50;
const DAY_MILLIS: u64 = 86_400_000;

/// A node that works in batches. It counts ticks, so no timer shows its interval.
struct Batcher {
    /// The deployed value may not fit, and the node then never works.
    window: u8,
    interval: u64,
    waited: u64,
    has_worked: bool,
    pending: Vec<ReplyTo>,
}

impl TypedProcess for Batcher {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.set_timer(TimerId(0), Duration::from_millis(TICK_MILLIS));
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        cx.set_timer(id, Duration::from_millis(TICK_MILLIS));
        self.waited += TICK_MILLIS;
        if self.waited >= self.interval && self.window > 0 {
            self.waited = 0;
            self.has_worked = true;
            cx.log(format_args!("worked"));
            self.pending.drain(..).for_each(|reply| cx.respond(reply, &()));
        }
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn check_readiness(&self, _: Instant) -> Result<(), String> {
        if self.has_worked { Ok(()) } else { Err("no batch yet".to_owned()) }
    }
}

impl TypedService for Batcher {
    type Request = u64;
    type Response = ();

    fn request(&mut self, _: u64, reply: ReplyTo, _: &mut Context<'_, Self>) {
        self.pending.push(reply);
    }
}

fn batcher(window: u64, interval: u64) -> Protocol<Batcher> {
    let node = |config: &NodeConfig| Batcher {
        window: config.setting("window") as u8,
        interval: config.setting("interval"),
        waited: 0,
        has_worked: false,
        pending: Vec::new(),
    };
    Protocol::new("batcher", 2, node)
        .setting("window", window, 8..=64)
        .setting("interval", interval, 50..=100)
        .faults(&[FaultFamily::Messages, FaultFamily::Partitions])
}

/// Requires that a judge fails the values that never work, and none that are only slow.
#[track_caller]
fn needs_a_witness(judge: &str, add_judge: fn(Protocol<Batcher>) -> Protocol<Batcher>) {
    for (window, interval, expected) in
        [(1_024, 100, Some(judge)), (200, 60_000, None), (200, DAY_MILLIS, None)]
    {
        let protocol = add_judge(batcher(window, interval));
        for seed in seeds_with(&protocol, PlanKey::DeployedSettings).take(3) {
            let outcome = run(&protocol, seed);
            let violated = outcome.broken.as_ref().map(|broken| broken.violation.invariant.as_str());
            assert_eq!(violated, expected, "window {window}, interval {interval}, seed {seed}");
        }
    }
}

#[test]
fn requests_have_to_complete() {
    needs_a_witness("progress", |protocol| {
        protocol.clients(2, ClientWorkload::unchecked(|draw| draw.unique).operations(6))
    });
}

#[test]
fn members_have_to_become_ready() {
    needs_a_witness("readiness", |protocol| protocol);
}

#[test]
fn a_line_with_a_deadline_has_to_appear() {
    needs_a_witness("works", |protocol| {
        protocol
            .eventually("works", |log| log.lines().iter().any(|line| line.text == "worked"))
            .within(Duration::from_secs(1))
    });
}
