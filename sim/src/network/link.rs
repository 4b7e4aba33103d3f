//! A directed link, which decides the fate of each message.
//!
//! What may happen: a message between nodes is lost, late, duplicated, reordered, or damaged. What can never happen:
//! a message that, apart from damage, was not sent; a message from a node that did not send it; a message before its
//! minimum latency. Client connections use the same latencies, losses and cuts, but are streams: see `clients.rs`.

use crate::draw::{KeyedDraws, hits, scale, threshold};
use crate::faults::LinkCondition;
use crate::schedule::Network;
use crate::timers::NEVER;

/// Fate of a message when it is sent; a cut or a clog may still stop its delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkDecision {
    Lost,
    /// The message arrives once and unchanged, at this time.
    Deliver(u64),
    Disturbed(Delivery),
}

/// Time and faults of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Delivery {
    pub(super) at: u64,
    /// When a second copy arrives; `NEVER` if there is none.
    pub(super) copy: u64,
    pub(super) corrupt: bool,
    pub(super) corrupt_copy: bool,
    pub(super) held_back: bool,
    pub(super) late: bool,
    pub(super) throttled: bool,
}

/// One directed link, with its [`Network`] precomputed for speed.
#[derive(Clone, Debug, Default)]
pub(super) struct Link {
    key: u64,
    /// The latency that is added to that of every [`Network`].
    pub(super) distance: u64,
    min: u64,
    span: u64,
    /// Whether any of the probabilities is above zero.
    rare: bool,
    loss: u64,
    tail: u64,
    tail_max: u64,
    duplication: u64,
    reordering: u64,
    corruption: u64,
    throttle: u64,
    busy_until: u64,
    last_send: u64,
    ordinal: u64,
    /// The highest message id delivered so far.
    newest: u64,
    /// Whether the link is cut, clogged, flapping or intercepted, which selects the slow path.
    is_faulty: bool,
    is_cut: bool,
    is_clogged: bool,
    /// Whether a deviation was aimed at one of its messages.
    is_intercepted: bool,
}

/// How much longer than the ordinary maximum a held-back message takes, in multiples of that maximum.
const HOLD_BACK: u64 = 3;

impl Link {
    /// Resets the link to its state at the beginning of a run.
    pub(super) fn reset(&mut self, key: u64) {
        *self = Link { key, last_send: NEVER, ..Link::default() };
    }

    pub(super) fn rekey(&mut self, key: u64) {
        self.key = key;
    }

    /// Makes the link behave like `network` from now on. Messages in transit are not affected.
    pub(super) fn configure(&mut self, network: &Network) {
        self.min = network.latency_min;
        self.span = network.latency_max.saturating_sub(network.latency_min).saturating_add(1);
        self.loss = threshold(network.loss);
        self.tail = threshold(network.tail);
        self.tail_max = network.tail_max;
        self.duplication = threshold(network.duplication);
        self.reordering = threshold(network.reordering);
        self.corruption = threshold(network.corruption);
        self.throttle = network.throttle;
        self.rare = self.loss | self.tail | self.duplication | self.reordering | self.corruption != 0;
    }

    /// Makes the link behave as the active faults require.
    pub(super) fn set_condition(&mut self, condition: &LinkCondition) {
        self.configure(&condition.network);
        (self.is_cut, self.is_clogged) = (condition.cut, condition.clogged);
        self.is_faulty = condition.cut | condition.clogged | condition.flapping | self.is_intercepted;
    }

    /// Selects the slow path for the rest of the run.
    pub(super) fn intercept(&mut self) {
        (self.is_intercepted, self.is_faulty) = (true, true);
    }

    #[inline(always)]
    pub(super) fn is_faulty(&self) -> bool {
        self.is_faulty
    }

    /// Whether the link is cut for as long as its condition lasts, as opposed to flapping.
    pub(super) fn is_cut(&self) -> bool {
        self.is_cut
    }

    pub(super) fn is_clogged(&self) -> bool {
        self.is_clogged
    }

    /// Records the delivery of a message. Returns whether one that was sent later has been delivered before it.
    #[inline(always)]
    pub(super) fn record_delivery(&mut self, id: u64) -> bool {
        self.newest = self.newest.max(id);
        id < self.newest
    }

    /// Returns the draws for a message sent at `now`. Its identity is the instant and its position among the messages
    /// sent at that instant.
    #[inline]
    pub(super) fn identify(&mut self, now: u64) -> KeyedDraws {
        self.ordinal = if self.last_send == now { self.ordinal + 1 } else { 0 };
        self.last_send = now;
        KeyedDraws::of(self.key, now.rotate_left(20) ^ self.ordinal)
    }

    #[inline]
    fn base_latency(&self, bits: u64) -> u64 {
        self.distance + self.min + scale(bits, self.span)
    }

    /// Returns the time at which the last byte of `length` bytes is transmitted.
    #[inline]
    fn transmit(&mut self, now: u64, length: usize) -> u64 {
        let needed = (length as u64).saturating_mul(1_000_000_000) / self.throttle;
        self.busy_until = self.busy_until.max(now).saturating_add(needed);
        self.busy_until
    }

    /// Decides the fate of a message between nodes.
    #[inline(always)]
    pub(super) fn decide(&mut self, draws: KeyedDraws, now: u64, length: usize) -> LinkDecision {
        let mut is_disturbed = self.throttle != 0;
        if self.rare {
            let (first, second) = (draws.bits(1), draws.bits(2));
            if hits(first >> 32, self.loss) {
                return LinkDecision::Lost;
            }
            is_disturbed |= hits(first & 0xffff_ffff, self.tail)
                || hits(second >> 32, self.duplication)
                || hits(second & 0xffff_ffff, self.reordering)
                || (self.corruption != 0 && hits(draws.bits(3) >> 32, self.corruption));
        }
        let at = now + self.base_latency(draws.bits(0));
        if is_disturbed {
            LinkDecision::Disturbed(self.disturb(draws, now, at, length))
        } else {
            LinkDecision::Deliver(at)
        }
    }

    /// Decides what happens to a message that is not lost, and would otherwise arrive at `at`.
    #[cold]
    fn disturb(&mut self, draws: KeyedDraws, now: u64, at: u64, length: usize) -> Delivery {
        let mut delivery = Delivery {
            at,
            copy: NEVER,
            corrupt: false,
            corrupt_copy: false,
            held_back: false,
            late: false,
            throttled: false,
        };
        if self.rare {
            if hits(draws.bits(1) & 0xffff_ffff, self.tail) {
                delivery.late = true;
                delivery.at += scale(draws.bits(4), self.tail_max) + 1;
            }
            let bits = draws.bits(2);
            if hits(bits >> 32, self.duplication) {
                delivery.copy = now + self.base_latency(draws.bits(6));
            }
            if hits(bits & 0xffff_ffff, self.reordering) {
                delivery.held_back = true;
                let longest = (self.min + self.span - 1).max(1).saturating_mul(HOLD_BACK);
                delivery.at += scale(draws.bits(5), longest) + 1;
            }
            if self.corruption != 0 {
                let bits = draws.bits(3);
                delivery.corrupt = length > 0 && hits(bits >> 32, self.corruption);
                delivery.corrupt_copy =
                    length > 0 && delivery.copy != NEVER && hits(bits & 0xffff_ffff, self.corruption);
            }
        }
        if self.throttle != 0 {
            let wait = self.transmit(now, length) - now;
            delivery.throttled = wait > 0;
            delivery.at = delivery.at.saturating_add(wait);
            if delivery.copy != NEVER {
                delivery.copy = delivery.copy.saturating_add(wait);
            }
        }
        delivery
    }

    /// Decides the fate of bytes on a stream: returns their earliest arrival time, or `None` if they are lost.
    pub(super) fn decide_stream(&mut self, now: u64, length: usize) -> Option<u64> {
        let draws = self.identify(now);
        match self.decide(draws, now, length) {
            LinkDecision::Lost => None,
            LinkDecision::Deliver(at) | LinkDecision::Disturbed(Delivery { at, .. }) => Some(at),
        }
    }
}

/// Damages a copy of a frame (not empty): in one case of four its end is cut off, otherwise one to three bits flip.
pub(super) fn damage(draws: KeyedDraws, second_copy: bool, bytes: &mut Vec<u8>) {
    let draws = draws.part(if second_copy { 8 } else { 7 });
    if draws.below(0, 4) == 0 {
        bytes.truncate(draws.below(1, bytes.len() as u64) as usize);
        return;
    }
    let bits = bytes.len() as u64 * 8;
    let first = draws.below(1, bits);
    bytes[(first / 8) as usize] ^= 1 << (first % 8);
    for flip in 1..=draws.below(2, 3) {
        let bit = draws.below(2 + flip, bits);
        // The first flip stays, so that the copy always differs from the original.
        if bit != first {
            bytes[(bit / 8) as usize] ^= 1 << (bit % 8);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(network: Network) -> Link {
        let mut link = Link::default();
        link.reset(99);
        link.configure(&network);
        link
    }

    #[test]
    fn messages_of_one_instant_have_separate_draws() {
        let mut link = link(Network::default());
        let (first, second) = (link.identify(5), link.identify(5));
        assert_ne!(first, second);
        assert_ne!(link.identify(6), first);
    }

    #[test]
    fn loss_does_not_change_the_latency_of_other_messages() {
        let calm = Network { latency_min: 10, latency_max: 1_000, ..Network::default() };
        let (mut calm, mut lossy) = (link(calm), link(Network { loss: 300_000, ..calm }));
        let mut lost = 0;
        for now in 0..1_000 {
            let (a, b) = (calm.identify(now), lossy.identify(now));
            match (calm.decide(a, now, 8), lossy.decide(b, now, 8)) {
                (LinkDecision::Deliver(a), LinkDecision::Deliver(b)) => assert_eq!(a, b),
                (_, LinkDecision::Lost) => lost += 1,
                other => panic!("{other:?}"),
            }
        }
        assert!((250..350).contains(&lost), "{lost}");
    }

    #[test]
    fn damage_always_changes_the_bytes() {
        for identity in 0..5_000 {
            let mut bytes = vec![0xaa; 1 + identity as usize % 9];
            let before = bytes.clone();
            damage(KeyedDraws::of(3, identity), identity % 2 == 0, &mut bytes);
            assert_ne!(bytes, before);
        }
    }

    #[test]
    fn a_throttled_link_queues() {
        let mut link = link(Network { throttle: 1_000_000, ..Network::default() });
        let at = |link: &mut Link| {
            let draws = link.identify(0);
            match link.decide(draws, 0, 1_000) {
                LinkDecision::Disturbed(delivery) => delivery.at,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!((at(&mut link), at(&mut link)), (1_000_000, 2_000_000));
    }
}
