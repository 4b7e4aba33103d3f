//! Nodes that spread the highest number that any has received.

use seedfast_protocol::prelude::*;

const TICK: TimerId = TimerId(0);
const IDLE: TimerId = TimerId(1);

#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Quirk {
    #[default]
    None,
    /// It sends its number only after a request.
    Lazy,
    /// It refuses requests in two ticks of five.
    Flapping,
    /// It has a timer of a second without any effect.
    IdleTimer,
    /// It sends only at every twentieth tick.
    CountsTicks,
    /// It doubles its period at each tick, until it receives a message.
    BacksOff,
    /// This node sends each number twice.
    Loud(u8),
}

#[derive(Default)]
pub(crate) struct Gossip {
    quirk: Quirk,
    is_loud: bool,
    period: Duration,
    doublings: u32,
    pub(crate) ticks: u64,
    pub(crate) highest: u64,
}

pub(crate) fn unjudged_gossip(quirk: Quirk, millis: u64) -> Protocol<Gossip> {
    let period = Duration::from_millis(millis);
    Protocol::new("gossip", 3, move |_| Gossip { quirk, period, ..Gossip::default() })
        .clients(2, ClientWorkload::unchecked(|draw| draw.unique))
}

pub(crate) fn gossip(quirk: Quirk, millis: u64) -> Protocol<Gossip> {
    unjudged_gossip(quirk, millis)
        .converges("equal", |nodes: &[&Gossip]| nodes.iter().all(|node| node.highest == nodes[0].highest))
}

impl TypedProcess for Gossip {
    type Message = u64;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.is_loud = self.quirk == Quirk::Loud(start.node.0);
        cx.set_timer(TICK, self.period);
        if self.quirk == Quirk::IdleTimer {
            self.timer(IDLE, cx);
        }
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        if id == IDLE {
            return cx.set_timer(IDLE, Duration::from_secs(1));
        }
        self.ticks += 1;
        cx.set_timer(TICK, Duration::from_nanos(self.period.as_nanos() << self.doublings.min(20)));
        self.doublings += u32::from(self.quirk == Quirk::BacksOff);
        if self.quirk == Quirk::CountsTicks && !self.ticks.is_multiple_of(20) {
            return;
        }
        cx.observe(|| self.ticks);
        if self.is_loud {
            cx.broadcast(&self.highest);
        }
        if self.quirk != Quirk::Lazy {
            cx.broadcast(&self.highest);
        }
    }

    fn receive(&mut self, _: NodeId, number: u64, cx: &mut Context<'_, Self>) {
        self.doublings = 0;
        // The request may have gone to a node that is behind.
        if self.quirk == Quirk::Lazy && number < self.highest {
            cx.broadcast(&self.highest);
        }
        self.highest = self.highest.max(number);
    }
}

impl TypedService for Gossip {
    type Request = u64;
    type Response = bool;

    fn request(&mut self, number: u64, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        let is_served = self.quirk != Quirk::Flapping || self.ticks % 5 < 3;
        if is_served {
            self.highest = self.highest.max(number);
            cx.broadcast(&self.highest);
        }
        cx.respond(reply, &is_served);
    }

    fn disposition(is_served: &bool) -> Disposition {
        if *is_served { Disposition::Completed } else { Disposition::Redirect(None) }
    }
}
