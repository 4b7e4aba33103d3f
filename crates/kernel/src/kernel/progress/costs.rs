//! Estimates the CPU time of programs. The unit is a system call, so that every replay measures the same.

use seedfast_sim::BTreeMap;
use std::cell::{Cell, RefCell};

/// What an outage is charged for each start of a program, beside its calls.
const START_COST: u64 = 4_000;

/// What the program of one node has cost.
#[derive(Clone, Copy, Default)]
struct NodeCost {
    /// The cost of its latest start, until it was ready.
    start: u64,
    /// The cost of the turns that its own timers have begun since the warm-up. It has these even without clients.
    background: u64,
    is_starting: bool,
}

/// What the programs of a run have cost.
#[derive(Default)]
pub struct RunCosts {
    nodes: RefCell<BTreeMap<u8, NodeCost>>,
    /// The cost since the heal was due, if a long outage has delayed it.
    pub outage: Cell<Option<u64>>,
}

impl RunCosts {
    /// The cost of creating a process.
    pub(in crate::kernel) const FORK: u64 = 500;
    /// A large executable relocates and initialises much without any call.
    pub(in crate::kernel) const CODE_BYTES_PER_CALL: u64 = 16 << 10;

    /// Returns the nodes with the cost of their latest start.
    pub fn starts(&self) -> Vec<(u8, u64)> {
        self.nodes.borrow().iter().map(|(node, own)| (*node, own.start)).collect()
    }

    /// Returns what the timers of a node have cost since the warm-up.
    pub fn background(&self, node: u8) -> u64 {
        self.nodes.borrow().get(&node).map_or(0, |own| own.background)
    }

    fn update(&self, node: u8, change: impl FnOnce(&mut NodeCost)) {
        change(self.nodes.borrow_mut().entry(node).or_default());
    }

    pub(in crate::kernel) fn begin_start(&self, node: u8) {
        self.charge(node, START_COST);
        self.update(node, |own| *own = NodeCost { start: 0, is_starting: true, ..*own });
    }

    /// Ends a start with a cost that has not been charged yet.
    pub(in crate::kernel) fn end_start(&self, node: u8, cost: u64) {
        self.update(node, |own| own.start += if std::mem::take(&mut own.is_starting) { cost } else { 0 });
    }

    pub(in crate::kernel) fn charge(&self, node: u8, cost: u64) {
        self.outage.update(|sum| sum.map(|sum| sum + cost));
        self.update(node, |own| own.start += if own.is_starting { cost } else { 0 });
    }

    pub(in crate::kernel) fn note_background(&self, node: u8, cost: u64) {
        self.update(node, |own| own.background += cost);
    }
}
