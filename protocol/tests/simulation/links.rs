//! Ordered links in the fast world and in the full stack.

#[path = "../program/streamer.rs"]
mod streamer;

use crate::commands::command;
use crate::{violation_of, violations};
use seedfast_protocol::prelude::*;
use seedfast_sim::PlanKey;
use streamer::Streamer;

/// Both ends of each link come to agree on all that it has carried, which they cannot if either misses a break.
fn ordered(burst: u64) -> Protocol<NoClients<Streamer>> {
    Streamer::protocol("links", burst).ordered_links().full_stack_percent(20).converges(
        "agreement",
        |nodes: &[&Streamer]| {
            nodes.iter().zip(0..).all(|(node, id)| {
                node.ends.iter().all(|(peer, end)| {
                    let other = nodes.get(usize::from(peer.0)).and_then(|peer| peer.ends.get(&NodeId(id)));
                    end.is_up && other.is_some_and(|other| other.received == end.sent)
                })
            })
        },
    )
}

fn unbroken(nodes: &[&Streamer]) -> bool {
    nodes.iter().all(|node| node.breaks == 0)
}

#[test]
fn messages_arrive_in_order_until_both_ends_learn_of_a_break() {
    assert_eq!(violations(&ordered(0), 300).next(), None);
    violation_of(&Streamer::protocol("plain", 0), "connected");
}

#[test]
fn only_faults_break_links() {
    let with = |families| ordered(0).faults(families).invariant("unbroken", unbroken);
    assert_eq!(violations(&with(&[]), 100).next(), None);
    violation_of(&with(&[FaultFamily::Partitions]), "unbroken");
    violation_of(&with(&[FaultFamily::Crashes]), "unbroken");
}

#[test]
fn a_burst_beyond_the_queue_arrives_whole() {
    let protocol = ordered(30)
        .faults(&[])
        .full_stack_percent(50)
        .smallest_message_limit(512)
        .invariant("unbroken", unbroken);
    for seed in crate::seeds_with(&protocol, PlanKey::MessageLimit).take(20) {
        assert_eq!(crate::run(&protocol, seed).broken, None);
    }
}

#[test]
fn the_timer_of_the_links_is_not_taken_for_a_timeout() {
    assert!(ordered(0).plan(0).get(&PlanKey::LongestTimerMillis) <= Some(50));
}

#[test]
fn a_timeline_shows_messages_and_breaks_but_no_acknowledgements() {
    let folder = tempfile::tempdir().unwrap();
    let protocol =
        ordered(0).full_stack_percent(0).faults(&[FaultFamily::Partitions]).invariant("unbroken", unbroken);
    let report = command(protocol, "run --seeds 0..50 --jobs 1 --out", folder.path().to_str().unwrap(), 1);
    assert!(report.contains("sends message ") && report.contains("down (it has timed out)"), "{report}");
    assert!(!report.contains("(link)") && !report.contains("seedfast-link"), "{report}");
}

#[test]
fn a_bound_on_delays_is_refused() {
    let protocol = ordered(0).max_message_delay(Duration::from_secs(1));
    assert!(command(protocol, "replay links", "0", 2).contains("remove one of them"));
}

/// Sends the number of its connections once a record is durable.
#[derive(Default)]
struct Deferrer {
    log: TypedLog<u8, ()>,
    is_recovered: bool,
    connections: u64,
    expected: Option<u64>,
    held: u64,
}

impl TypedProcess for Deferrer {
    type Message = u64;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        self.is_recovered |= self.log.input(&input, cx.out).is_some();
    }

    fn accepts_links(&self) -> bool {
        self.is_recovered
    }

    fn on_link_up(&mut self, peer: NodeId, cx: &mut Context<'_, Self>) {
        self.connections += 1;
        self.expected = None;
        cx.send(peer, &self.connections);
        self.timer(TimerId(0), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        let _ = self.log.append(0);
        self.log.send_when_durable(NodeId(1 - cx.node.0), &self.connections, cx);
        cx.set_timer(id, Duration::from_millis(40));
    }

    fn receive(&mut self, _: NodeId, connection: u64, _: &mut Context<'_, Self>) {
        self.held += u64::from(self.expected.is_some());
        assert_eq!(connection, *self.expected.get_or_insert(connection));
    }
}

#[test]
fn a_message_that_waits_for_the_log_stays_in_its_connection() {
    let protocol = Protocol::without_clients("deferrers", 2, |_| Deferrer::default())
        .ordered_links()
        .converges("delivered", |nodes: &[&Deferrer]| nodes.iter().all(|node| node.held > 0));
    assert_eq!(violations(&protocol, 100).next(), None);
}
