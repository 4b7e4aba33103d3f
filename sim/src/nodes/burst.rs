//! Bursts: the inputs of a node between one [`EndOfBurst`](seedfast_boundary::Input::EndOfBurst) and the next.
//!
//! After the first input of a burst the seed draws whether the burst ends at once, that is as soon as no more input
//! is waiting, or stays open for a while. It ends after 64 inputs at the latest.

use crate::context::{QueuedEvent, WorldContext};
use crate::draw::KeyedDraws;
use crate::schedule::Turns;

/// Maximum number of inputs in a burst, even if more are waiting.
const MAX_BURST: u32 = 64;

/// The current burst of a node.
#[derive(Default)]
pub(super) struct InputBurst {
    key: u64,
    /// Whether the burst lasts until its queued end.
    is_open: bool,
    /// Number of the open burst, so that the end of an earlier one does not close it.
    number: u32,
    /// When the last burst began, and how many had begun before it at that instant. Together they key its draws.
    began_at: u64,
    ordinal: u64,
    /// Whether the burst ends as soon as the inbox is empty.
    is_close_due: bool,
    /// Number of inputs in this burst so far.
    inputs: u32,
}

impl InputBurst {
    pub(super) fn new(key: u64) -> Self {
        InputBurst { key, began_at: u64::MAX, ..InputBurst::default() }
    }

    pub(super) fn rekey(&mut self, key: u64) {
        self.key = key;
    }

    /// Counts an input of `node`, and decides when the burst ends if that is its first.
    #[inline(always)]
    pub(super) fn add_input(&mut self, node: u8, turns: &Turns, cx: &mut WorldContext) {
        self.inputs += 1;
        if !self.is_open && !self.is_close_due {
            self.is_close_due = true;
            if turns.burst != 0 {
                self.draw_end(node, turns, cx);
            }
        }
    }

    #[inline(never)]
    fn draw_end(&mut self, node: u8, turns: &Turns, cx: &mut WorldContext) {
        let now = cx.now();
        self.ordinal = if self.began_at == now { self.ordinal + 1 } else { 0 };
        self.began_at = now;
        let draws = KeyedDraws::of(self.key, now.rotate_left(20) ^ self.ordinal);
        if draws.chance(0, turns.burst) {
            self.is_close_due = false;
            self.is_open = true;
            self.number = self.number.wrapping_add(1);
            let at = now + draws.below(1, turns.burst_max) + 1;
            cx.timeline.push(at, QueuedEvent::BurstEnd { node, burst: self.number });
        }
    }

    /// Handles the queued end of burst `number`. Returns whether that burst was still open.
    #[inline]
    pub(super) fn expire(&mut self, number: u32) -> bool {
        let is_current = self.is_open && self.number == number;
        if is_current {
            (self.is_open, self.is_close_due) = (false, true);
        }
        is_current
    }

    #[inline(always)]
    pub(super) fn is_full(&self) -> bool {
        self.inputs >= MAX_BURST
    }

    /// Whether the burst ends unless it takes another input that is waiting.
    #[inline(always)]
    pub(super) fn is_due(&self) -> bool {
        self.is_close_due || self.is_full()
    }

    #[inline(always)]
    pub(super) fn close(&mut self) {
        (self.is_close_due, self.is_open, self.inputs) = (false, false, 0);
    }
}
