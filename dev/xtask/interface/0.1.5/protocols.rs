//! Small correct protocols that use only the interface of 0.1.5, and hold there. `CASE` selects one.

use seedfast::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

#[derive(Debug, Serialize, Deserialize)]
enum SetRequest {
    Add(u64),
    Read,
}

/// The set of the guide "Writing a node", with its interval as a setting.
struct Gossip {
    elements: BTreeSet<u64>,
    interval: u64,
    /// The timer fires this often, and the node counts up to its interval.
    tick: u64,
    waited: u64,
}

impl TypedProcess for Gossip {
    type Message = BTreeSet<u64>;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        self.timer(TimerId(0), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        self.waited += self.tick;
        if self.waited >= self.interval {
            self.waited = 0;
            cx.broadcast(&self.elements);
        }
        cx.set_timer(id, Duration::from_millis(self.tick));
    }

    fn receive(&mut self, _: NodeId, elements: BTreeSet<u64>, _: &mut Context<'_, Self>) {
        self.elements.extend(elements);
    }
}

impl TypedService for Gossip {
    type Request = SetRequest;
    type Response = Vec<u64>;

    fn request(&mut self, request: SetRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        if let SetRequest::Add(element) = request {
            self.elements.insert(element);
        }
        cx.respond(reply, &self.elements.iter().copied().collect());
    }
}

fn gossip(counts_ticks: bool) -> ExitCode {
    let node = move |config: &NodeConfig| {
        let interval = config.setting("interval-ms");
        Gossip { elements: BTreeSet::new(), interval, tick: if counts_ticks { 50 } else { interval }, waited: 0 }
    };
    let elements = |set: &Vec<u64>| Returned::Elements(set.clone());
    Protocol::new("gossip", 3, node)
        .setting("interval-ms", number("DEPLOYED_MS", 5000), 50..=200)
        .clients(3, ClientWorkload::set(SetRequest::Add, || SetRequest::Read, elements).operations(30))
        .faults(&[FaultFamily::Messages, FaultFamily::Partitions])
        .main()
}

/// Each node announces itself once. Its author has turned all faults off.
#[derive(Default)]
struct Announcer(PeerSet);

impl TypedProcess for Announcer {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.broadcast(&());
    }

    fn receive(&mut self, from: NodeId, _: (), _: &mut Context<'_, Self>) {
        self.0 = self.0.with(from);
    }
}

impl TypedService for Announcer {
    type Request = ();
    type Response = ();

    fn request(&mut self, _: (), reply: ReplyTo, cx: &mut Context<'_, Self>) {
        cx.respond(reply, &());
    }
}

/// A chain of signed statements, each of which wraps the one before.
#[derive(Debug, Serialize, Deserialize)]
struct Chain(u8, Option<Box<Chain>>);

#[derive(Default)]
struct Chained(bool);

impl TypedProcess for Chained {
    type Message = Chain;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.set_timer(TimerId(0), Duration::from_millis(500));
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        cx.broadcast(&(0..600).fold(Chain(0, None), |inner, _| Chain(0, Some(Box::new(inner)))));
        cx.set_timer(id, Duration::from_millis(500));
    }

    fn receive(&mut self, _: NodeId, _: Chain, _: &mut Context<'_, Self>) {
        self.0 = true;
    }
}

impl TypedService for Chained {
    type Request = ();
    type Response = ();

    fn request(&mut self, _: (), reply: ReplyTo, cx: &mut Context<'_, Self>) {
        cx.respond(reply, &());
    }
}

fn main() -> ExitCode {
    match std::env::var("CASE").unwrap_or_default().as_str() {
        "ticks" => gossip(true),
        "timer" => gossip(false),
        "announcer" => Protocol::new("announcer", 3, |_| Announcer::default())
            .faults(&[])
            .converges("all are known", |nodes: &[&Announcer]| nodes.iter().all(|node| node.0.len() == 2))
            .main(),
        "chain" => Protocol::new("chain", 3, |_| Chained::default())
            .converges("all have one", |nodes: &[&Chained]| nodes.iter().all(|node| node.0))
            .main(),
        _ => panic!("set CASE"),
    }
}
