//! The thread switches that a plan asks for.

use seedfast_sim::BTreeMap;
pub(crate) use seedfast_sim::{SwitchTrigger, ThreadSwitch};
use serde::{Deserialize, Serialize};

pub const REACHES_WAKES: u64 = 2;
/// The first point of those switches. The address of a breakpoint or the kind of an event is added to it. After an event,
/// the depth of a trigger is the number of that event, and its pass the number of steps or sites since.
pub(crate) const BETWEEN_CALLS: usize = 1_000_000_000_000_000;

/// A call after which a thread of an executable makes no other unless it is preempted.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct CountingLoop {
    pub(crate) node: u8,
    /// The turn, and a number that grows with each of its calls.
    pub(crate) from: (u64, i32),
    /// The instruction pointer and the stack pointer.
    pub(crate) place: [usize; 2],
}

impl CountingLoop {
    /// Whether another is the same call or a repetition, which probably leads into the same loop.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        self.node == other.node && self.place == other.place && self.from <= other.from
    }
}

/// The switches of one run, which its kernels share.
#[derive(Clone, Default)]
pub struct SwitchPlan {
    pub percent: u64,
    pub reach: u64,
    /// The nodes whose threads are preempted after single steps.
    pub stepped_nodes: Vec<u8>,
    /// The loops that earlier attempts of the run have found.
    pub loops: Vec<CountingLoop>,
    pub listed: BTreeMap<SwitchTrigger, ThreadSwitch>,
    /// Whether the switches that happen are recorded.
    pub is_recorded: bool,
}
