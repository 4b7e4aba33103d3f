//! A node whose first run in a process differs from all later ones.
#![expect(clippy::disallowed_types, reason = "that is its purpose")]

use seedfast_protocol::prelude::*;
use std::collections::HashSet;
use std::sync::LazyLock;

/// It is constant, but its creation changes the order of the next map.
static DIGITS: LazyLock<HashSet<u64>> = LazyLock::new(|| (0..16).collect());

pub(crate) struct LazyMapUser;

impl TypedProcess for LazyMapUser {
    type Message = Vec<u64>;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        let digits: HashSet<u64> = (0..DIGITS.len() as u64).collect();
        cx.broadcast(&digits.into_iter().collect());
        cx.set_timer(TimerId(0), Duration::from_millis(100));
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        assert!(cx.random.below(20) > 0, "bad luck");
    }

    fn receive(&mut self, _: NodeId, _: Vec<u64>, _: &mut Context<'_, Self>) {}
}

pub(crate) fn lazy_maps() -> Protocol<NoClients<LazyMapUser>> {
    Protocol::without_clients("lazy-maps", 2, |_| LazyMapUser).faults(&[])
}
