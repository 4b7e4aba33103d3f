//! Seeds in which all nodes keep working, while their messages overtake each other throughout.
//!
//! A race between two proposers or coordinators needs both of them active, and several messages in an unusual order. Outages
//! and losses make that rarer, so these seeds have neither.

use super::drawing::ScheduleDraft;
use crate::sampler::{Draw, MILLI};
use seedfast_sim::{Nanos, Network, Ppm};

/// The shares of the messages that are delayed. The others stay fast, so that a whole round can overtake one message.
const DELAYED: [Ppm; 3] = [300_000, 400_000, 500_000];
/// The longest delays: several round trips with a sync, but within the bound of a test without partitions.
const DELAYS: [Nanos; 4] = [20 * MILLI, 40 * MILLI, 80 * MILLI, 160 * MILLI];
/// A phase lasts at least this many of the longest delays.
const DELAYS_PER_PHASE: u64 = 8;

impl ScheduleDraft<'_> {
    /// Delays a share of the messages in each phase. Returns false if the scenario does not allow that.
    pub(super) fn add_reordering(&mut self, draw: &mut Draw) -> bool {
        if !self.surface.allows_latency() {
            return false;
        }
        for phase in self.phases {
            let tail_max = draw.one_of(&DELAYS).min((phase.end - phase.start) / DELAYS_PER_PHASE);
            let network = Network { tail: draw.one_of(&DELAYED), tail_max, ..self.schedule.network };
            // What is delayed has to arrive within the phase.
            self.degrade_network(network, phase.start..phase.end - tail_max);
        }
        true
    }
}
