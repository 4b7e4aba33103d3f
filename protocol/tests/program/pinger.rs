//! Two types of nodes that number their messages on ordered links, in an old and a new build. They have no clients.

use seedfast_protocol::NoClients;
use seedfast_protocol::prelude::*;
use std::collections::BTreeMap;

pub(crate) struct Pinger<const TYPE: u8> {
    /// What the old build does wrong.
    trouble: u64,
    sent: u64,
    /// The last number of each present connection.
    received: BTreeMap<NodeId, u64>,
}

impl<const TYPE: u8> TypedProcess for Pinger<TYPE> {
    type Message = u64;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.set_timer(TimerId(0), Duration::from_millis(200));
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        match self.trouble {
            1 => panic!("the timer is early"),
            2 => _ = std::panic::catch_unwind(|| panic!("a task has failed")),
            3 => std::process::exit(7),
            4 => println!("\0\0\0\0noise"),
            _ => {}
        }
        self.sent += 1;
        cx.observe(|| self.sent);
        cx.broadcast(&self.sent);
        cx.set_timer(id, Duration::from_millis(200));
    }

    fn receive(&mut self, from: NodeId, number: u64, _: &mut Context<'_, Self>) {
        let last = self.received.insert(from, number);
        assert!(last.is_none_or(|last| last + 1 == number), "{number} follows {last:?}");
    }

    fn on_link_down(&mut self, peer: NodeId, _: &mut Context<'_, Self>) {
        self.received.remove(&peer);
    }

    fn state_digest(&self) -> Option<u64> {
        Some(u64::from(TYPE) + u64::from(self.trouble == 5))
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("has sent {}", self.sent))
    }
}

fn pingers(trouble: fn(&NodeConfig) -> u64) -> Protocol<NoClients<Pinger<0>>> {
    Protocol::without_clients("pingers", 2, move |config| Pinger {
        trouble: trouble(config),
        sent: 0,
        received: BTreeMap::new(),
    })
    .nodes(1, |_| Pinger::<1> { trouble: 0, sent: 0, received: BTreeMap::new() })
    .ordered_links()
}

pub(crate) fn old() -> Protocol<NoClients<Pinger<0>>> {
    pingers(|config| config.setting("trouble")).setting("trouble", 0, 0..=0)
}

pub(crate) fn new() -> Protocol<NoClients<Pinger<0>>> {
    let protocol = pingers(|_| 0);
    // It is true of the whole cluster, and of no part of it.
    #[cfg(feature = "sim")]
    let protocol = protocol.converges("two of the first type", |nodes: &[&Pinger<0>]| nodes.len() == 2);
    protocol
}
