//! A node whose lease expires by the clock of std.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "that is its purpose")]

use seedfast_protocol::prelude::*;

pub(crate) struct LeaseHolder {
    since: std::time::Instant,
    pub(crate) has_expired: bool,
    pub(crate) ticks: u32,
}

impl TypedProcess for LeaseHolder {
    type Message = bool;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.set_timer(TimerId(0), Duration::from_millis(100));
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        self.has_expired = self.since.elapsed().as_secs() >= 1;
        self.ticks += 1;
        cx.broadcast(&self.has_expired);
        cx.set_timer(id, Duration::from_millis(100));
    }

    fn receive(&mut self, _: NodeId, _: bool, _: &mut Context<'_, Self>) {}
}

pub(crate) fn leases() -> Protocol<NoClients<LeaseHolder>> {
    let holder =
        |_: &NodeConfig| LeaseHolder { since: std::time::Instant::now(), has_expired: false, ticks: 0 };
    Protocol::without_clients("leases", 2, holder).faults(&[])
}
