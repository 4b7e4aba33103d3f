//! A node that takes randomness and time from the machine, as a library would.
#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "that is its purpose")]

use seedfast_protocol::boundary::random::Random;
use seedfast_protocol::prelude::*;
use std::cell::RefCell;
use std::collections::HashSet;
use std::time::{Instant, UNIX_EPOCH};

/// A number from each source of randomness, and the wall clock in nanoseconds.
pub(crate) type Sample = ([u64; 4], u64);

pub(crate) fn sample() -> Sample {
    // This is how `thread_rng` works.
    thread_local!(static GENERATOR: RefCell<Random> = Random::from_seed(super::entropy()[0]).into());
    let order = (0..16).collect::<HashSet<u64>>().into_iter().fold(0, |order, digit| order << 4 | digit);
    let [one, other] = super::entropy();
    (
        [order, one, other, GENERATOR.with_borrow_mut(Random::next)],
        UNIX_EPOCH.elapsed().unwrap().as_nanos() as u64,
    )
}

pub(crate) struct Gambler {
    pub(crate) first: Sample,
    created: Instant,
}

impl Gambler {
    pub(crate) fn new(_: &NodeConfig) -> Self {
        Gambler { first: sample(), created: Instant::now() }
    }
}

impl TypedProcess for Gambler {
    type Message = Sample;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.broadcast(&self.first);
        self.timer(TimerId(0), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        tracing::trace!("only a replay creates {:?}", HashSet::from([id.0]));
        let sample = sample();
        cx.observe(|| (sample.1 as i64, self.created.elapsed().as_nanos() as u64));
        cx.broadcast(&sample);
        cx.set_timer(id, Duration::from_millis(100 + sample.0[3] % 400));
    }

    fn receive(&mut self, _: NodeId, _: Sample, _: &mut Context<'_, Self>) {}

    fn describe_state(&self) -> Option<String> {
        Some(HashSet::from(self.first.0).len().to_string())
    }
}

impl TypedService for Gambler {
    type Request = u64;
    type Response = Sample;

    fn request(&mut self, _: u64, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        cx.respond(reply, &self.first);
    }
}
