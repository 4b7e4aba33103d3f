//! Behaviours: a measure of what runs have reached, which needs no knowledge of the protocol and is no part of the trace.
//!
//! The signature of a turn is the class of its input, the set of the classes of its outputs, and whether a write was in
//! flight. A behaviour is the signatures of two successive turns of one node, also across a restart. Like the edges of a
//! coverage-guided fuzzer, behaviours are hashed into a table of a fixed size, in which some collide.

use crate::class::EventClass;
use seedfast_boundary::{Completion, Input, ObservationKind, Output};

/// The hash of a behaviour.
pub type BehaviourId = u16;
/// Number of behaviours that can be distinguished.
pub const MAX_BEHAVIOURS: usize = 1 << BehaviourId::BITS;
/// A campaign's curve is flat after this many successive seeds without a new behaviour.
pub const FLAT_SEEDS: u64 = 1_000;

/// Kinds of messages, timers and probes each fall into this many classes, because a kind or an id may be a counter.
const FOLD: u32 = 16;

// The positions in a signature.
const SENDS: u32 = 0;
const PROBES: u32 = SENDS + FOLD;
const LINE: u32 = PROBES + FOLD;
const WRITE: u32 = LINE + 1;
const RESPONSE: u32 = WRITE + 1;
const WRITE_IN_FLIGHT: u32 = RESPONSE + 1;
const INPUT: u32 = WRITE_IN_FLIGHT + 1;

/// Inputs that differ only in their values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct InputClass(u32);

impl InputClass {
    const START: Self = Self(0);
    const END_OF_BURST: Self = Self(1);
    const REQUEST: Self = Self(2);
    const READ: Self = Self(3);
    const WRITTEN: Self = Self(4);
    const FAILED: Self = Self(5);
    const OTHER: Self = Self(6);

    #[inline(always)]
    pub(crate) fn of(input: &Input) -> Self {
        match input {
            Input::Start(_) => Self::START,
            Input::EndOfBurst => Self::END_OF_BURST,
            Input::Request { .. } => Self::REQUEST,
            Input::Completed { result: Completion::Data(_), .. } => Self::READ,
            Input::Completed { result: Completion::Done, .. } => Self::WRITTEN,
            Input::Completed { .. } => Self::FAILED,
            Input::Receive { kind, .. } => Self(FOLD + u32::from(kind.0) % FOLD),
            Input::Timer { id } => Self(2 * FOLD + u32::from(id.0) % FOLD),
            _ => Self::OTHER,
        }
    }
}

/// A set of behaviours.
#[derive(Clone)]
pub struct BehaviourSet(Box<[u64; MAX_BEHAVIOURS / 64]>);

impl Default for BehaviourSet {
    fn default() -> Self {
        BehaviourSet(Box::new([0; _]))
    }
}

impl BehaviourSet {
    /// Adds a behaviour, and returns whether it is new.
    #[inline]
    pub fn insert(&mut self, id: BehaviourId) -> bool {
        let word = &mut self.0[usize::from(id / 64)];
        let bit = 1 << (id % 64);
        let is_new = *word & bit == 0;
        *word |= bit;
        is_new
    }
}

#[derive(Clone, Copy, Default)]
struct LastTurn {
    signature: u64,
    writes_in_flight: u32,
}

/// Finds the behaviours of one run that a set lacks.
pub(crate) struct BehaviourTracker {
    seen: BehaviourSet,
    new: Vec<BehaviourId>,
    /// By node.
    last_turns: Box<[LastTurn; 256]>,
}

impl BehaviourTracker {
    pub(crate) fn new(seen: BehaviourSet) -> Self {
        BehaviourTracker { seen, new: Vec::new(), last_turns: Box::new([LastTurn::default(); _]) }
    }

    /// Returns the set, and the behaviours that were added to it.
    pub(crate) fn finish(self) -> (BehaviourSet, Vec<BehaviourId>) {
        (self.seen, self.new)
    }

    #[inline(always)]
    pub(crate) fn add_turn(&mut self, node: u8, input: InputClass, outputs: &[Output]) {
        // Such a turn follows nearly every other one, and would separate the two of each pair.
        if input == InputClass::END_OF_BURST && outputs.is_empty() {
            return;
        }
        let last = &mut self.last_turns[usize::from(node)];
        last.writes_in_flight = match input {
            InputClass::START => 0,
            InputClass::WRITTEN | InputClass::FAILED => last.writes_in_flight.saturating_sub(1),
            _ => last.writes_in_flight,
        };
        let mut signature =
            u64::from(input.0) << INPUT | u64::from(last.writes_in_flight > 0) << WRITE_IN_FLIGHT;
        for position in outputs.iter().filter_map(position_of) {
            signature |= 1 << position;
            last.writes_in_flight += u32::from(position == WRITE);
        }
        let id = hash(last.signature, signature);
        last.signature = signature;
        if self.seen.insert(id) {
            self.new.push(id);
        }
    }
}

/// Returns the position of an output's class in a signature.
#[inline(always)]
fn position_of(output: &Output) -> Option<u32> {
    // Unlike the name of a probe, a line may have new words in every run.
    if matches!(output, Output::Observe { kind: ObservationKind::LOG, .. }) {
        return Some(LINE);
    }
    match EventClass::of(output)? {
        EventClass::Send(kind) => Some(SENDS + u32::from(kind) % FOLD),
        EventClass::Line(probe) => Some(PROBES + probe % FOLD),
        EventClass::Write => Some(WRITE),
        EventClass::Response => Some(RESPONSE),
        EventClass::Start => None,
    }
}

/// Hashes two signatures by multiplying with odd constants, and keeping the highest bits.
#[inline(always)]
fn hash(first: u64, second: u64) -> BehaviourId {
    let mixed = (first.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ second).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    (mixed >> (u64::BITS - BehaviourId::BITS)) as BehaviourId
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::{Buffer, DeviceId, Durability, GroupId, Incarnation, Kind, OperationId, PeerSet};

    fn send(kind: u8) -> Output {
        Output::Send { to: PeerSet::first(2), kind: Kind(kind), group: GroupId(0), frame: Buffer::new() }
    }

    /// Counts the behaviours of a node that handles one request with each list of outputs.
    fn count(turns: impl IntoIterator<Item = Vec<Output>>) -> usize {
        let mut tracker = BehaviourTracker::new(BehaviourSet::default());
        for outputs in turns {
            tracker.add_turn(0, InputClass::REQUEST, &outputs);
            tracker.add_turn(0, InputClass::END_OF_BURST, &[]);
        }
        tracker.finish().1.len()
    }

    #[test]
    fn the_order_of_turns_and_a_write_in_flight_make_a_difference() {
        assert_eq!(count([1, 1, 1, 1].map(|kind| vec![send(kind)])), 2);
        assert_eq!(count([1, 1, 2, 1].map(|kind| vec![send(kind)])), 4);
        let op = OperationId { incarnation: Incarnation(1), number: 0 };
        let write = Output::Submit {
            op,
            device: DeviceId(0),
            chain: Default::default(),
            durability: Durability::Durable,
        };
        assert_eq!(count([vec![], vec![], vec![write], vec![], vec![]]), 5);
    }

    #[test]
    fn counters_and_random_words_add_few_behaviours() {
        assert_eq!(count((0..=255).map(|kind| vec![send(kind)])), 17);
        assert_eq!(count((1..100).map(|copies| vec![send(1); copies])), 2);
        let line = |letter| vec![Output::Observe { kind: ObservationKind::LOG, bytes: vec![letter].into() }];
        assert_eq!(count((b'a'..=b'z').map(line)), 2);
    }
}
