//! Messages that multiply fail their seed, and those that are merely many do not.

use crate::commands::command;
use crate::run;
use seedfast_protocol::prelude::*;
use seedfast_protocol::simulation::ProcessCluster;
use seedfast_sim::Network;
use seedfast_typed::Typed;

#[derive(Clone, Copy, PartialEq)]
enum EchoPattern {
    /// Each tick begins an endless exchange.
    Accumulating,
    /// Each message causes a broadcast.
    Exploding,
    /// A fixed number of exchanges continue for ever.
    Window,
    /// Each tick sends more messages than the last, and each gets one reply.
    Gossip,
}

struct EchoingNode {
    pattern: EchoPattern,
    ticks: u64,
}

impl TypedProcess for EchoingNode {
    /// Whether it wants a reply.
    type Message = bool;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        self.timer(TimerId(0), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        self.ticks += 1;
        let messages = match self.pattern {
            EchoPattern::Window if self.ticks > 1 => 0,
            EchoPattern::Window => 40,
            EchoPattern::Gossip => 20 * self.ticks,
            _ => 1,
        };
        (0..messages).for_each(|_| cx.broadcast(&true));
        cx.set_timer(id, Duration::from_millis(50));
    }

    fn receive(&mut self, from: NodeId, wants_reply: bool, cx: &mut Context<'_, Self>) {
        if self.pattern == EchoPattern::Exploding {
            cx.broadcast(&true);
        } else if wants_reply {
            cx.send(from, &(self.pattern != EchoPattern::Gossip));
        }
    }
}

impl TypedService for EchoingNode {
    type Request = ();
    type Response = ();

    fn request(&mut self, (): (), _: ReplyTo, _: &mut Context<'_, Self>) {}
}

fn echoing(pattern: EchoPattern, nodes: u8) -> Protocol<EchoingNode> {
    Protocol::new("echo", nodes, move |_| EchoingNode { pattern, ticks: 0 })
        .faults(&[])
        .faults_for(Duration::from_secs(3))
        .edit_schedule(|schedule, _| schedule.network = Network::between(500_000, 2_000_000))
}

#[test]
fn a_storm_has_a_bundle_and_a_short_report_and_the_campaign_goes_on() {
    let folder = tempfile::tempdir().unwrap();
    let line = "run --seeds 0..2 --keep-going --no-shrink --out";
    let report =
        command(echoing(EchoPattern::Accumulating, 2).sizes([2]), line, folder.path().to_str().unwrap(), 1);
    assert!(report.contains("BROKEN  2 of 2 seeds: storm in echo"), "{report}");
    assert!((1..8).contains(&report.matches("sends true").count()), "{report}");
    assert!(folder.path().join("echo-0.repro").exists());
}

#[test]
fn an_explosion_ends_early_at_any_factor() {
    for nodes in [3, 20] {
        let outcome = run(&echoing(EchoPattern::Exploding, nodes), 0);
        assert_eq!(outcome.broken.unwrap().violation.invariant, "storm");
        assert!(outcome.delivered < 600_000, "{}", outcome.delivered);
    }
}

#[test]
fn chatty_protocols_hold() {
    let allowed = echoing(EchoPattern::Accumulating, 2).allow_storms();
    for protocol in [echoing(EchoPattern::Window, 2), echoing(EchoPattern::Gossip, 2), allowed] {
        let outcome = run(&protocol, 0);
        assert_eq!(outcome.broken, None);
        assert!(outcome.delivered > 150_000, "{}", outcome.delivered);
    }
}

#[test]
fn a_protocol_without_assumptions_has_storms() {
    let outcome = run(&echoing(EchoPattern::Accumulating, 2), 0);
    assert!(outcome.broken.unwrap().violation.what.contains(" 100000 were caused only by other messages"));
}

#[test]
fn an_exploration_has_the_threshold_of_a_seed() {
    let folder = tempfile::tempdir().unwrap();
    let protocol = echoing(EchoPattern::Accumulating, 2);
    let line = format!("explore {} --bound 0 --deviations loss --no-shrink --out", protocol.name());
    let report = command(protocol, &line, folder.path().to_str().unwrap(), 1);
    assert!(report.contains(" 100000 were caused only by other messages"), "{report}");
}

#[test]
fn a_cluster_of_processes_has_storms_unless_it_allows_them() {
    let cluster = ProcessCluster::new("echo", 2, |setup| {
        Typed::new(EchoingNode { pattern: EchoPattern::Accumulating, ticks: 0 }, setup.nodes)
    })
    .faults(&[])
    .edit_schedule(|schedule| schedule.network = Network::between(50_000, 200_000));
    assert_eq!(run(&cluster, 0).broken.unwrap().violation.invariant, "storm");
    assert_eq!(run(&cluster.allow_storms(), 0).broken, None);
}

/// Writes all the time, so that each message waits for a sync, and a timer fires meanwhile.
struct HoldingNode {
    pattern: EchoPattern,
    ticks: u64,
    log: TypedLog<(), ()>,
}

impl TypedProcess for HoldingNode {
    /// A key, or an acknowledgement.
    type Message = Option<u64>;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        self.ticks += 1;
        self.log.append(()).unwrap();
        let messages = match self.pattern {
            EchoPattern::Window if self.ticks > 1 => 0,
            EchoPattern::Window => 1_000,
            EchoPattern::Gossip => self.ticks / 4,
            _ => 4,
        };
        for key in 0..messages {
            let message = (self.pattern == EchoPattern::Gossip).then_some(key);
            self.log.send_when_durable(NodeId(1 - cx.node.0), &message, cx);
        }
        cx.set_timer(id, Duration::from_millis(5));
    }

    fn receive(&mut self, from: NodeId, key: Option<u64>, cx: &mut Context<'_, Self>) {
        if self.log.is_ready() && (key.is_some() || self.pattern != EchoPattern::Gossip) {
            self.log.send_when_durable(from, &None, cx);
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if self.log.input(&input, cx.out).is_some_and(|event| event.is_recovery) {
            self.timer(TimerId(0), cx);
        }
    }
}

impl TypedService for HoldingNode {
    type Request = ();
    type Response = ();

    fn request(&mut self, (): (), _: ReplyTo, _: &mut Context<'_, Self>) {}
}

#[test]
fn messages_that_wait_for_syncs_are_a_storm_only_if_they_multiply() {
    use EchoPattern::{Accumulating, Gossip, Window};
    for (pattern, sync) in
        [(Accumulating, 5_000_000), (Window, 5_000_000), (Gossip, 5_000_000), (Gossip, 1_000_000)]
    {
        let protocol =
            Protocol::new("held", 2, move |_| HoldingNode { pattern, ticks: 0, log: TypedLog::default() })
                .sizes([2])
                .faults(&[])
                .faults_for(Duration::from_secs(3))
                .edit_schedule(move |schedule, _| {
                    schedule.network = Network::between(500_000, 2_000_000);
                    (schedule.disk.sync_min, schedule.disk.sync_max) = (sync, 3 * sync);
                });
        let outcome = run(&protocol, 0);
        let invariant = outcome.broken.map(|broken| broken.violation.invariant);
        assert_eq!(invariant.as_deref(), (pattern == Accumulating).then_some("storm"));
        assert_eq!(outcome.delivered < 120_000, invariant.is_some(), "{}", outcome.delivered);
    }
}
