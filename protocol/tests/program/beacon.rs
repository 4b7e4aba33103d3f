//! A node whose requests decide what it reports to monitoring.

use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Order {
    /// Makes this the node's state, a label, and the reason why it is not ready.
    Complain(String),
    /// Writes a checkpoint that takes this percentage of its limit.
    Checkpoint(usize),
    Members(u64, PeerSet),
    /// Makes all methods for monitoring panic.
    Break,
    Ignore(String),
    Halt,
    Panic,
    /// Appends records until the log is full.
    Fill,
}

#[derive(Default)]
pub(crate) struct Beacon {
    log: TypedLog<String, String>,
    orders: u64,
    complaint: Option<String>,
    is_broken: bool,
}

pub(crate) fn beacon() -> Protocol<Beacon> {
    let new = |config: &NodeConfig| Beacon { orders: config.setting("orders"), ..Beacon::default() };
    Protocol::new("tally", 3, new).setting("orders", 0, 0..=0).changes_members()
}

impl TypedProcess for Beacon {
    type Message = ();

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let _ = self.log.input(&input, cx.out);
    }

    fn describe_state(&self) -> Option<String> {
        assert!(!self.is_broken, "broken");
        Some(self.complaint.clone().unwrap_or("calm".into()))
    }

    fn report_metrics(&self, metrics: &mut MetricSet) {
        metrics.gauge("beacon_level", "A level.", -0.5).label("why", "none");
        metrics.counter("beacon_orders_total", "Orders\nof clients.", self.orders);
        if let Some(complaint) = &self.complaint {
            metrics.gauge("beacon_level", "A level.", f64::INFINITY).label("why", complaint);
            metrics.gauge(complaint, "A name that a client chose.", true);
        }
        assert!(!self.is_broken, "broken");
    }

    fn check_readiness(&self, _: Instant) -> Result<(), String> {
        assert!(!self.is_broken, "broken");
        self.complaint.clone().map_or(Ok(()), Err)
    }
}

impl TypedService for Beacon {
    type Request = Order;
    type Response = ();

    fn request(&mut self, order: Order, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        self.orders += 1;
        match order {
            Order::Complain(text) => self.complaint = Some(text),
            Order::Checkpoint(percent) => {
                let _ =
                    self.log.checkpoint(&"x".repeat(self.log.limits().unwrap().checkpoint * percent / 100));
            }
            Order::Fill => while self.log.append("x".repeat(1000)).is_ok() {},
            Order::Members(version, members) => cx.set_members(version, members),
            Order::Break => self.is_broken = true,
            Order::Ignore(_) => {}
            Order::Halt => return cx.out.halt("as requested"),
            Order::Panic => panic!("as requested"),
        }
        cx.respond(reply, &());
    }
}
