//! Detects messages that multiply, before their run takes minutes and gigabytes.
//!
//! The volume of messages proves nothing: a correct protocol may gossip all of its keys at every tick, or pass a token for
//! ever. The first is driven by timers, and the second keeps a constant number of messages in flight. A storm does neither.
//!
//! The *depth* of a message is the number of deliveries that lie between it and a timer or a request. A *surge* lasts while
//! most deliveries are deep. It is a storm once it is long, and the number of messages in flight has risen again and again.
//! That number, unlike a rate, does not depend on the latency, which faults change.
//!
//! A node may hold messages until a sync, and release them in one *pulse*, which hides their causes. A timer has no reason
//! to send a peer the same bytes twice in a row, so such a *repeat* counts as the reply to a delivery that has had none.
//! The rest of a pulse is *doubtful* soon after a timer or a request, and a surge with much of that is no storm.
//!
//! A flood that does not grow, or that passes through timers, is ended by a plain limit on the inputs of a run.

use super::timeline::Timeline;
use seedfast_boundary::checksum::xxh3_64_with_seed;
use std::sync::atomic::{AtomicU64, Ordering};

/// The depth from which a message is deep. The phases of an election and a commit together have fewer steps.
const DEEP: u8 = 8;
/// Number of deep deliveries from which the number of messages in flight is estimated once.
const SAMPLE: usize = 1_000;
/// Maximum number of deliveries and timers in a run. Timers count because they deliver a node's messages to itself.
const MAX_INPUTS: u64 = 20_000_000;
/// A storm has at least this many rises by an eighth, and messages in flight for each node.
const MIN_RISES: u32 = 7;
const MIN_IN_FLIGHT: u64 = 4;
/// A surge has ended if the messages in flight fall by this factor, unless it consists of repeats.
const COLLAPSE: u64 = 4;
/// Broadcasts that cause broadcasts exhaust the memory before they are deep. So this many queued events, plus some for
/// each link, are a storm at any depth.
const MAX_BACKLOG: usize = 500_000;
const MAX_BACKLOG_PER_LINK: usize = 500;
/// Number of messages, the latest ones, whose depths are kept.
const KEPT_DEPTHS: u64 = 1 << 20;
/// A held message leaves before this many completions: of the write under way, of its own, and of a checkpoint.
const HELD_COMPLETIONS: u8 = 6;
/// A run with this many inputs is a flood, and reports its progress at this interval.
const FLOOD_INPUTS: u64 = 50_000;
const PROGRESS_INTERVAL: u64 = 4_096;

/// No run reads this, so it cannot change a verdict.
static FLOOD_PROGRESS: AtomicU64 = AtomicU64::new(0);

/// Returns a number that changes while any flood of this process advances towards the limit on its inputs.
pub fn flood_progress() -> u64 {
    FLOOD_PROGRESS.load(Ordering::Relaxed)
}

/// How long a surge has to be to count as a storm.
#[derive(Clone, Copy, Debug, Default)]
pub enum StormThreshold {
    /// The threshold of protocols.
    Strict,
    /// The threshold of bare processes.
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
    /// Empty if the run is not watched.
    nodes: Vec<SenderDepths>,
    /// For each link, the hash of the last message that was part of a pulse.
    released: Vec<u64>,
    /// The depths of messages, by their identifiers modulo [`KEPT_DEPTHS`].
    depths: Vec<u8>,
    last_sent: u64,
    /// For each deep delivery of this sample, the number of messages that were sent while it was in flight.
    sample: Vec<u64>,
    /// Number of the other deliveries during this sample.
    shallow: usize,
    surge: Option<MessageSurge>,
}

#[derive(Clone, Default)]
struct SenderDepths {
    /// The depth of what the node sends now.
    depth: u8,
    /// The depths that replies would have to the deliveries after which it has sent nothing. [`MAX_INPUTS`] bounds them.
    unanswered: Vec<u8>,
    /// Whether it has sent nothing since its last input, which was a delivery.
    owes_reply: bool,
    /// Identifies the pulse, if its last input was a completion.
    pulse: Option<u64>,
    /// Number of completions since its last timer or request.
    completions: u8,
}

struct MessageSurge {
    began: u64,
    deliveries: usize,
    /// Number of messages that were sent during it, and of the repeats and the doubtful ones among them.
    sent: u64,
    repeats: u64,
    doubtful: u64,
    rises: u32,
    /// The messages in flight at its beginning, and at its last rise.
    first: u64,
    peak: u64,
}

impl MessageSurge {
    fn has_collapsed(&self, in_flight: u64) -> bool {
        // Between pulses the messages wait in the nodes. The equal acknowledgements of a transfer are only half of it.
        let is_pulsing = 3 * self.repeats > 2 * self.sent;
        in_flight < self.peak / COLLAPSE && !is_pulsing
    }
}

impl StormDetector {
    pub(crate) fn watch(&mut self, nodes: u8, threshold: StormThreshold) {
        self.threshold = threshold;
        self.nodes = vec![SenderDepths::default(); nodes.into()];
        self.released = vec![0; usize::from(nodes).pow(2)];
    }

    /// Notes that a node receives a timer or a request.
    #[inline]
    pub(crate) fn prompted(&mut self, node: usize) {
        if let Some(node) = self.nodes.get_mut(node) {
            (node.depth, node.owes_reply, node.pulse) = (0, false, None);
            node.completions = 0;
        }
    }

    /// Notes that a node receives the completion of an operation.
    pub(crate) fn completed(&mut self, node: usize) {
        if let Some(node) = self.nodes.get_mut(node) {
            node.pulse = Some(self.last_sent);
            node.completions = node.completions.saturating_add(1);
        }
    }

    /// Counts a delivery or a timer, and returns a storm if it is one too many.
    #[inline]
    pub(crate) fn count_input(&mut self) -> Option<String> {
        self.inputs += 1;
        if self.inputs >= FLOOD_INPUTS
            && self.inputs.is_multiple_of(PROGRESS_INTERVAL)
            && !self.nodes.is_empty()
        {
            FLOOD_PROGRESS.fetch_add(1, Ordering::Relaxed);
        }
        (self.inputs > MAX_INPUTS && !self.nodes.is_empty())
            .then(|| format!("the nodes received more than {MAX_INPUTS} messages and timers in one run"))
    }

    #[inline]
    pub(crate) fn sent(&mut self, from: usize, to: usize, id: u64, frame: &[u8]) {
        let link = from * self.nodes.len() + to;
        let Some(node) = self.nodes.get_mut(from) else { return };
        let is_reply = std::mem::take(&mut node.owes_reply) || node.pulse.is_some();
        let answered = if is_reply { node.unanswered.pop() } else { None };
        let is_repeat = node.pulse.is_some_and(|pulse| {
            let hash = xxh3_64_with_seed(frame, pulse);
            std::mem::replace(&mut self.released[link], hash) == hash
        });
        let depth = node.depth.max(answered.filter(|_| is_repeat).unwrap_or(0));
        if let Some(surge) = &mut self.surge {
            surge.sent += 1;
            surge.repeats += u64::from(is_repeat);
            surge.doubtful +=
                u64::from(node.pulse.is_some() && !is_repeat && node.completions < HELD_COMPLETIONS);
        }

        let place = (id % KEPT_DEPTHS) as usize;
        if place >= self.depths.len() {
            self.depths.resize((place + SAMPLE).next_power_of_two(), 0);
        }
        self.depths[place] = depth;
        self.last_sent = id;
    }

    /// Notes a delivery, and returns the storm that it proves.
    #[inline]
    pub(crate) fn delivered(&mut self, to: usize, id: u64, timeline: &Timeline) -> Option<String> {
        let depth = *self.depths.get((id % KEPT_DEPTHS) as usize)?;
        if let Some(storm) = self.count_input() {
            return Some(storm);
        }
        let node = &mut self.nodes[to];
        (node.depth, node.owes_reply, node.pulse) = (depth.saturating_add(1), true, None);
        node.unanswered.push(node.depth);
        if depth >= DEEP {
            self.sample.push(self.last_sent - id + 1);
        } else {
            self.shallow += 1;
        }
        if self.sample.len().max(self.shallow) < SAMPLE {
            return None;
        }
        self.end_sample(timeline)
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
        self.surge.take_if(|surge| median.is_none_or(|in_flight| surge.has_collapsed(in_flight)));

        let (in_flight, now) = (median?, timeline.now());
        let surge = self.surge.get_or_insert(MessageSurge {
            began: now,
            deliveries: 0,
            sent: 0,
            repeats: 0,
            doubtful: 0,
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
            && surge.doubtful <= surge.sent / 4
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
