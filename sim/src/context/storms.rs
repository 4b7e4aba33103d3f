//! Detects messages that multiply, before their run takes minutes and gigabytes.
//!
//! The volume of messages proves nothing: a correct protocol may gossip all of its keys at every tick, or pass a token for
//! ever. The first is driven by timers, and the second keeps a constant number of messages in flight. A storm does neither.
//!
//! The *depth* of a message is the number of deliveries that lie between it and a timer or a request. A *surge* lasts while
//! most deliveries are deep. It is a storm once it is long, and the number of messages in flight has risen again and again.
//! That number, unlike a rate, does not depend on the latency, which faults change.
//!
//! A flood that does not grow, or that passes through timers, is ended by a plain limit on the inputs of a run.

use super::timeline::Timeline;
use crate::scene::Violation;

/// The invariant that a storm violates.
pub const STORM: &str = "storm";

/// The depth from which a message is deep. The phases of an election and a commit together have fewer steps.
const DEEP: u8 = 8;
/// Number of deep deliveries from which the number of messages in flight is estimated once.
const SAMPLE: usize = 1_000;
/// Maximum number of deliveries and timers in a run. Timers count because they deliver a node's messages to itself.
const MAX_INPUTS: u64 = 20_000_000;
/// A storm has at least this many rises by an eighth, and messages in flight for each node.
const MIN_RISES: u32 = 7;
const MIN_IN_FLIGHT: u64 = 4;
/// A surge has ended if the messages in flight fall by this factor.
const COLLAPSE: u64 = 4;
/// Broadcasts that cause broadcasts exhaust the memory before they are deep. So this many queued events, plus some for
/// each link, are a storm at any depth.
const MAX_BACKLOG: usize = 500_000;
const MAX_BACKLOG_PER_LINK: usize = 500;
/// Number of messages, the latest ones, whose depths are kept.
const KEPT_DEPTHS: u64 = 1 << 20;

/// How long a surge has to be to count as a storm.
#[derive(Clone, Copy, Debug, Default)]
pub enum StormThreshold {
    /// The scenario has declared an assumption or a budget.
    Strict,
    /// The scenario may be written for a release in which a short surge held.
    #[default]
    Lenient,
}

impl StormThreshold {
    fn min_deliveries(self) -> usize {
        match self {
            Self::Strict => 100_000,
            Self::Lenient => 1_000_000,
        }
    }
}

#[derive(Default)]
pub(crate) struct StormDetector {
    threshold: StormThreshold,
    /// Number of deliveries and timers so far.
    inputs: u64,
    /// The depth of what each node sends now; empty if the run is not watched.
    nodes: Vec<u8>,
    /// The depths of messages, by their identifiers modulo [`KEPT_DEPTHS`].
    depths: Vec<u8>,
    last_sent: u64,
    /// For each deep delivery of this sample, the number of messages that were sent while it was in flight.
    sample: Vec<u64>,
    /// Number of the other deliveries during this sample.
    shallow: usize,
    surge: Option<MessageSurge>,
}

struct MessageSurge {
    began: u64,
    deliveries: usize,
    rises: u32,
    /// The messages in flight at its beginning, and at its last rise.
    first: u64,
    peak: u64,
}

impl StormDetector {
    pub(crate) fn watch(&mut self, nodes: u8, threshold: StormThreshold) {
        self.threshold = threshold;
        self.nodes = vec![0; nodes.into()];
    }

    /// Notes that a node receives a timer or a request.
    #[inline]
    pub(crate) fn prompted(&mut self, node: usize) {
        if let Some(depth) = self.nodes.get_mut(node) {
            *depth = 0;
        }
    }

    /// Counts a delivery or a timer, and returns a storm if it is one too many.
    #[inline]
    pub(crate) fn count_input(&mut self) -> Option<Violation> {
        self.inputs += 1;
        (self.inputs > MAX_INPUTS && !self.nodes.is_empty()).then(|| Violation {
            invariant: STORM.to_owned(),
            what: format!("the nodes received more than {MAX_INPUTS} messages and timers in one run"),
        })
    }

    #[inline]
    pub(crate) fn sent(&mut self, from: usize, id: u64) {
        let Some(&depth) = self.nodes.get(from) else { return };
        let place = (id % KEPT_DEPTHS) as usize;
        if place >= self.depths.len() {
            self.depths.resize((place + SAMPLE).next_power_of_two(), 0);
        }
        self.depths[place] = depth;
        self.last_sent = id;
    }

    /// Notes a delivery, and returns the storm that it proves.
    #[inline]
    pub(crate) fn delivered(&mut self, to: usize, id: u64, timeline: &Timeline) -> Option<Violation> {
        let depth = *self.depths.get((id % KEPT_DEPTHS) as usize)?;
        if let Some(storm) = self.count_input() {
            return Some(storm);
        }
        self.nodes[to] = depth.saturating_add(1);
        if depth >= DEEP {
            self.sample.push(self.last_sent - id + 1);
        } else {
            self.shallow += 1;
        }
        if self.sample.len().max(self.shallow) < SAMPLE {
            return None;
        }
        self.end_sample(timeline).map(|what| Violation { invariant: STORM.to_owned(), what })
    }

    #[cold]
    fn end_sample(&mut self, timeline: &Timeline) -> Option<String> {
        let nodes = self.nodes.len();
        let limit = MAX_BACKLOG + MAX_BACKLOG_PER_LINK * nodes * nodes;
        if timeline.backlog() > limit {
            return Some(format!("messages multiply: more than {limit} are in flight at once"));
        }
        // The median ignores the messages that a fault has delayed.
        let median = (self.sample.len() == SAMPLE).then(|| *self.sample.select_nth_unstable(SAMPLE / 2).1);
        self.sample.clear();
        self.shallow = 0;
        self.surge.take_if(|surge| median.is_none_or(|in_flight| in_flight < surge.peak / COLLAPSE));

        let (in_flight, now) = (median?, timeline.now());
        let surge = self.surge.get_or_insert(MessageSurge {
            began: now,
            deliveries: 0,
            rises: 0,
            first: in_flight,
            peak: in_flight,
        });
        surge.deliveries += SAMPLE;
        if in_flight > surge.peak + surge.peak / 8 {
            surge.peak = in_flight;
            surge.rises += 1;
        }
        let MessageSurge { began, deliveries, rises, first, .. } = *surge;
        let is_storm = deliveries >= self.threshold.min_deliveries()
            && rises >= MIN_RISES
            && in_flight >= MIN_IN_FLIGHT * nodes as u64;
        is_storm.then(|| {
            format!(
                "messages multiply: within {} ms, {deliveries} were caused only by other messages, and the number in flight rose \
                 from about {first} to {in_flight}",
                (now - began) / 1_000_000
            )
        })
    }
}
